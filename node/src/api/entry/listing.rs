//! Makes the pages of listings from core's steps.
//!
//! To read a large key whole would delay all others. So a step that needs no values defers such a key unless its
//! heads decide, and an ordinary read of its type or its first name says whether it exists.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use driftkv_core::effect::{
    AdminReply, AdminRequest, Failure, Filter, Get, List, Listed, Put, ReadMode, Reply, Request, Shown,
};
use driftkv_core::id::{Key, RequestId};
use driftkv_core::map::NameRange;
use driftkv_core::message::Wanted;
use driftkv_core::redis::{Command, Frame, Outcome, Step, Transaction, Type, Value};
use driftkv_proto::v1;
use driftkv_wire::page::Page;
use driftkv_wire::traceparent::Caller;

use super::{CallInfo, KvApi, Rejection, Reserved, Submission};
use crate::api::refusal::Refusal;
use crate::security::AuthContext;

/// After this time a page of a listing ends, however few keys it has.
const PAGE_TIME: Duration = Duration::from_secs(1);
/// How long the look-up of a deferred key may take, and the pauses while its first owner is taking over.
const LOOK_UP_TIMEOUT_MS: u32 = 2_000;
const HANDOVER_PAUSES: [Duration; 3] = [Duration::from_millis(5), Duration::from_millis(50), Duration::ZERO];

impl KvApi {
    /// Returns one page of keys.
    pub async fn list(&self, mut call: CallInfo, list: v1::ListRequest) -> Result<Reserved<v1::ListReply>, Refusal> {
        let mut page = Page::new(call.pass.permit_listing(list)?, &self.buckets)?;
        let (_turn, began) = (self.pages.take(&call.pass.user()).await.map_err(Refusal::overloaded)?, Instant::now());
        while let Some(step) = page.next_step() {
            let defers_large = step.filter.omits_values && !step.is_local;
            page.add(self.decide_step(&call.pass, with_deferral(&step, defers_large)).await?)?;
            if began.elapsed() > PAGE_TIME {
                break;
            }
        }
        let reply = page.finish()?;
        call.reserve(v1::ListReply { next_page_token: call.pass.sign(reply.next_page_token), ..reply })
    }

    /// Takes one step of a listing that the caller may make, when it is that user's turn. A deferred key shows only
    /// its type.
    pub(in crate::api) async fn list_step(&self, pass: &AuthContext, step: List) -> Result<Listed, Failure> {
        let _turn = self.pages.take(&pass.user()).await.map_err(Failure::OverShare)?;
        self.decide_step(pass, step).await
    }

    /// Takes a step, and decides its deferred keys.
    async fn decide_step(&self, pass: &AuthContext, step: List) -> Result<Listed, Failure> {
        let listed = self.take_step(step.clone()).await?;
        if listed.deferred.is_empty() {
            return Ok(listed);
        }
        for pause in HANDOVER_PAUSES {
            match self.look_up_deferred(pass, &step, &listed).await {
                Ok(decided) => return Ok(decided),
                Err(Failure::NotReady(_)) => tokio::time::sleep(pause).await,
                Err(_) => break,
            }
        }
        // A look-up may need the first owner of its key, but any R owners must be enough for a listing.
        self.take_step(with_deferral(&step, false)).await
    }

    async fn take_step(&self, step: List) -> Result<Listed, Failure> {
        match self.handle.admin(AdminRequest::List(step)).await {
            Some(AdminReply::Listed(listed)) => listed,
            _ => Err(Failure::ShuttingDown { maybe_applied: false }),
        }
    }

    /// Leaves out the deferred keys that do not exist.
    async fn look_up_deferred(&self, pass: &AuthContext, step: &List, listed: &Listed) -> Result<Listed, Failure> {
        let mut keys = Vec::with_capacity(listed.keys.len());
        for (key, shown) in listed.keys.iter().cloned() {
            if !listed.deferred.contains(&key) {
                keys.push((key, shown));
            } else if let Some(shown) = Box::pin(self.look_up(pass, key.clone(), step.r)).await? {
                keys.push((key, (!step.filter.omits_values).then_some(shown)));
            }
        }
        Ok(Listed { keys, deferred: Vec::new(), next: listed.next.clone() })
    }

    /// Returns the first names of a map, or a Redis value without its fields; `None` if the key does not exist.
    async fn look_up(&self, pass: &AuthContext, key: Key, r: u32) -> Result<Option<Shown>, Failure> {
        let (pass, request) = (&mut pass.clone(), least_read(key, r));
        let submission = Submission { name: "List", pass, request, trace: Caller::Silent, regions: Vec::new() };
        match self.submit_and_wait(submission).await {
            Ok(Reply::Map { entries, .. }) => Ok((!entries.is_empty()).then_some(Shown::Entries(entries))),
            Ok(Reply::Redis { outcome: Outcome::Ran(replies), .. }) => {
                let kind = Type::ALL.into_iter().find(|kind| replies == [Frame::Status(kind.name().into())]);
                Ok(kind.map(|kind| Shown::Redis(Some(Value::new(kind, BTreeMap::new(), None)))))
            }
            Ok(_) => Err(Failure::NotReady("the reply does not fit the request; this is a bug in driftkv".to_owned())),
            Err(Rejection::Denied(error)) => Err(Failure::InvalidArgument(error.message)),
            Err(Rejection::Failed(failure)) => Err(failure.without_effect()),
        }
    }
}

fn with_deferral(step: &List, defers_large: bool) -> List {
    List { filter: Filter { defers_large, ..step.filter.clone() }, ..step.clone() }
}

/// The cheapest read that says whether a large key exists.
fn least_read(key: Key, r: u32) -> Request {
    let Some(command) = Command::find(b"TYPE").filter(|_| key.is_redis()) else {
        let wanted = Wanted::Names(NameRange { limit: 1, ..NameRange::default() });
        return Request::Get(Get {
            key,
            mode: ReadMode::Eventual,
            max_age_ms: 0,
            r,
            timeout_ms: LOOK_UP_TIMEOUT_MS,
            wanted,
        });
    };
    let transaction = Transaction::of(Step::Command(command, Vec::new()));
    Request::Put(Put {
        r,
        timeout_ms: LOOK_UP_TIMEOUT_MS,
        ..Put::of_reads(key, &transaction, RequestId(rand::random())).at_first_owner()
    })
}
