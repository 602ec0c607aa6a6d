//! Performs the operations of a load whose keys are maps.
//! With `Writes::Union` a key is a plain value instead, with one member on each line. A change then
//! reads the value, merges its siblings and writes it back, as the shopping cart of Dynamo does (SOSP 2007,
//! 4.4). Both requests make one line of the history, because the judges see only the change.

use std::collections::BTreeSet;

use bytes::Bytes;
use driftkv_client::{MapUpdate, PutOptions};
use driftkv_judge::history::{Entries, Op};
use driftkv_proto::v1::{Entry, Intent, Sibling, entry};

use super::Run;
use super::perform::{Basis, Step};
use super::retry::Call;
use crate::plan::{Change, PlannedOp, Writes};

impl Run {
    /// Reads the map of `op`, or makes its change.
    pub(super) async fn on_map(&self, op: &PlannedOp, key: &Bytes) -> Step {
        let (bucket, kind) = (&self.plan.workload.bucket, Op::from(op.action));
        if self.plan.workload.writes == Writes::Union {
            return self.on_value(op, kind, key).await;
        }
        let call = match op.change {
            None => Call::GetMap { bucket, key, options: self.get_options() },
            Some(change) => {
                let options = self.put_options(op, &Basis { intent: Intent::WithContext, seen: None });
                Call::Update { bucket, key, update: update(kind, change), options }
            }
        };
        self.request(op, kind, None, &call).await
    }

    async fn on_value(&self, op: &PlannedOp, kind: Op, key: &Bytes) -> Step {
        let bucket = &self.plan.workload.bucket;
        let mut read = self.request(op, kind, None, &Call::Get { bucket, key, options: self.get_options() }).await;
        let Ok(answer) = &mut read.result else { return read };
        let mut entries = union(&std::mem::take(&mut answer.siblings));
        let Some(name) = op.change.map(|change| change.name.to_string()) else {
            answer.entries = Some(entries);
            return read;
        };
        entries.members.retain(|member| *member != name);
        entries.members.extend((kind == Op::Add).then_some(name));
        let value = Some(Bytes::from(entries.members.join("\n")));
        let options = self.put_options(op, &Basis { intent: Intent::WithContext, seen: None });
        let options = PutOptions { context: answer.context.clone(), ..options };
        let written = self.request(op, kind, None, &Call::Write { bucket, key, value, options }).await;
        Step { sent: read.sent, retried: read.retried.or(written.retried.clone()), ..written }
    }
}

fn update(kind: Op, Change { name, amount }: Change) -> MapUpdate {
    let name = name.to_string();
    match (kind, amount) {
        (_, Some(amount)) => MapUpdate::new().add(name, amount),
        (Op::Remove, None) => MapUpdate::new().remove(name),
        (_, None) => MapUpdate::new().put(name, Bytes::new()),
    }
}

/// The entries of a map as a history has them. Members have no bytes, so a field with some gets a name
/// that nobody sent.
pub fn entries(shown: &[Entry]) -> Entries {
    let mut entries = Entries::default();
    for entry in shown {
        let name = String::from_utf8_lossy(&entry.name).into_owned();
        match &entry.what {
            Some(entry::What::Count(count)) if !entries.counts.contains_key(&name) => {
                entries.counts.insert(name, *count);
            }
            Some(entry::What::Value(value)) if value.is_empty() => entries.members.push(name),
            _ => entries.members.push(format!("damaged {name}")),
        }
    }
    entries
}

/// The members that any of the siblings has.
pub fn union(siblings: &[Sibling]) -> Entries {
    let texts: Vec<_> = siblings.iter().map(|sibling| String::from_utf8_lossy(&sibling.value)).collect();
    let members: BTreeSet<&str> = texts.iter().flat_map(|text| text.lines()).collect();
    Entries { members: members.into_iter().map(str::to_owned).collect(), ..Entries::default() }
}
