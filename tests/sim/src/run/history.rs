//! Records what the clients saw in the form that the judges of real runs take (docs/verdicts.md).
//! A put is one operation, even if it was retried. It lasts from its first request to the first
//! success that its client received. Answers that no client waits for are ignored.
//! Invariant: nothing here looks at a node, a disk or a message.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use driftkv_core::config::ClusterConfig;
use driftkv_core::effect::{Failure, Intent, Put, ReadMode, Reply, Request};
use driftkv_core::id::{Key, RequestId};
use driftkv_core::time::Time;
use driftkv_judge::judges::account::{self, CheckedHistory, Covers, NEVER, Names, OpKind, Operation, Seen, Value};
use driftkv_judge::judges::sessions::{self, Sessions};
use driftkv_judge::judges::staleness::{self, Staleness};
use driftkv_judge::run_verdict::{Promises, Property, Quorums};

/// One operation of a client.
#[derive(Debug)]
struct Call {
    client: usize,
    key: Key,
    start: Time,
    end: Option<Time>,
    attempts: u64,
    refusals: u64,
    /// The smallest quorum that it asked for.
    quorum: u32,
    /// The same of the read with which an overwrite begins. `None` if it is none.
    reads: Option<u32>,
    is_sloppy: bool,
    what: What,
}

#[derive(Debug)]
enum What {
    /// A get. `brought` is `None` if it was never answered.
    Get {
        is_monotonic: bool,
        brought: Option<BTreeSet<RequestId>>,
    },
    Put {
        request: RequestId,
        is_delete: bool,
        intent: Intent,
        seen: BTreeSet<RequestId>,
    },
}

/// All operations of a run.
#[derive(Debug, Default)]
pub struct History {
    calls: Vec<Call>,
    places: HashMap<RequestId, usize>,
    asked: HashMap<u64, usize>,
    /// N, R and W of the cluster.
    cluster: [u32; 3],
}

impl History {
    /// An empty history. Requests use the quorums of this cluster, unless they name their own.
    pub fn new(config: &ClusterConfig) -> History {
        let cluster = [config.replication_factor, config.read_quorum, config.write_quorum];
        History { cluster, ..History::default() }
    }

    /// Records a request. `seen` are the puts that the client had seen when it received its
    /// context.
    pub fn asked(&mut self, token: u64, client: usize, request: &Request, seen: &BTreeSet<RequestId>, now: Time) {
        let place = match request {
            Request::Get(get) => {
                let what = What::Get { is_monotonic: get.mode == ReadMode::Monotonic, brought: None };
                self.begin(client, get.key.clone(), now, what)
            }
            Request::Put(put) => match self.places.get(&put.request) {
                Some(place) => *place,
                None => self.put(client, put, seen.clone(), now),
            },
        };
        let [_, r, w] = self.cluster;
        let quorum = match request {
            Request::Get(get) => usual(get.r, r),
            Request::Put(put) => usual(put.w, w),
        };
        let call = &mut self.calls[place];
        (call.attempts, call.quorum) = (call.attempts + 1, call.quorum.min(quorum));
        if let Request::Put(Put { write, r: asked, .. }) = request
            && write.intent() == Some(Intent::OverwriteAll)
        {
            call.reads = call.reads.into_iter().chain([usual(*asked, r)]).min();
        }
        self.asked.insert(token, place);
    }

    fn put(&mut self, client: usize, put: &Put, seen: BTreeSet<RequestId>, now: Time) -> usize {
        let (request, is_delete, intent) =
            (put.request, put.write.is_delete(), put.write.intent().expect("histories have only values"));
        let place = self.begin(client, put.key.clone(), now, What::Put { request, is_delete, intent, seen });
        self.places.insert(request, place);
        place
    }

    fn begin(&mut self, client: usize, key: Key, start: Time, what: What) -> usize {
        let call = Call {
            client,
            key,
            start,
            end: None,
            attempts: 0,
            refusals: 0,
            quorum: u32::MAX,
            reads: None,
            is_sloppy: false,
            what,
        };
        self.calls.push(call);
        self.calls.len() - 1
    }

    /// Records the answer that the client received for `token`.
    pub fn heard(&mut self, token: u64, outcome: &Result<Reply, Failure>, now: Time) {
        let Some(call) = self.asked.get(&token).map(|place| &mut self.calls[*place]) else { return };
        match outcome {
            Ok(Reply::Get { siblings, achieved, .. }) => {
                call.is_sloppy |= !achieved.is_strict;
                call.end = Some(now);
                if let What::Get { brought, .. } = &mut call.what {
                    *brought = Some(siblings.iter().map(|sibling| sibling.request).collect());
                }
            }
            Ok(Reply::Put { achieved, .. } | Reply::Map { achieved, .. } | Reply::Redis { achieved, .. }) => {
                call.is_sloppy |= call.end.is_none() && !achieved.is_strict;
                call.end = call.end.or(Some(now));
            }
            Err(failure) => call.refusals += u64::from(!failure.maybe_applied()),
        }
    }

    /// Forgets all answers from `since` on. Their puts have an unknown outcome again.
    pub fn forget(&mut self, since: Time) {
        for call in self.calls.iter_mut().filter(|call| call.end >= Some(since)) {
            call.end = None;
            if let What::Get { brought, .. } = &mut call.what {
                *brought = None;
            }
        }
    }

    /// Every promise that the judges found broken.
    pub fn broken(&self) -> Vec<String> {
        let mut broken = self.judged(|_| true, &self.promises(false));
        broken.extend(self.judged(|is_monotonic| is_monotonic, &self.promises(true)));
        broken
    }

    /// Every promise that was broken to the reads that `is_wanted` selects. A retry through another
    /// coordinator may write a replaced value again, so what seems broken is judged once more with
    /// the retries.
    fn judged(&self, is_wanted: fn(bool) -> bool, promises: &Promises) -> Vec<String> {
        let judge = |with_retries| {
            let account = self.account(is_wanted, with_retries);
            broken(&staleness::check(&account, promises), &sessions::check(&account, promises), promises)
        };
        if judge(false).is_empty() { Vec::new() } else { judge(true) }
    }

    fn promises(&self, is_monotonic: bool) -> Promises {
        let mut quorums = Quorums::default();
        for (place, call) in (0..).zip(&self.calls).filter(|(_, call)| call.end.is_some()) {
            let is_put = matches!(call.what, What::Put { .. });
            quorums.note(place, is_put, Some(call.quorum), call.is_sloppy);
            call.reads.into_iter().for_each(|reads| quorums.note_overwrite(Some(reads)));
        }
        quorums.promises(Some(self.cluster[0]), is_monotonic)
    }

    /// All writes, and the reads that `is_wanted` selects. `with_retries`: retried writes are known to
    /// be.
    fn account(&self, is_wanted: fn(bool) -> bool, with_retries: bool) -> CheckedHistory {
        let (mut names, mut keys) = (Names::default(), BTreeMap::<String, account::Key>::new());
        for (place, call) in self.calls.iter().enumerate() {
            let did = match &call.what {
                What::Get { is_monotonic, brought: Some(brought) } if is_wanted(*is_monotonic) => {
                    OpKind::Read(Seen::Many(values(&mut names, brought)))
                }
                What::Put { request, is_delete, intent, seen } if call.refusals < call.attempts => {
                    let covers = match intent {
                        Intent::OverwriteAll => Covers::Everything,
                        _ => Covers::These(values(&mut names, seen)),
                    };
                    OpKind::Replace { id: value(&mut names, *request), is_delete: *is_delete, covers }
                }
                _ => continue,
            };
            let name = String::from_utf8_lossy(call.key.key()).into_owned();
            let key = keys.entry(name.clone()).or_insert_with(|| account::Key { name, ..account::Key::default() });
            let end = call.end.map_or(NEVER, |end| end.0 as i64);
            let (process, source, start) = (call.client as u32, place as u64, call.start.0 as i64);
            if let (OpKind::Replace { id, .. }, true) = (&did, with_retries && call.attempts > 1) {
                let place = key.repeated.partition_point(|(other, _)| other < id);
                key.repeated.insert(place, (*id, u32::try_from(call.attempts).unwrap_or(u32::MAX)));
            }
            key.operations.push(Operation { process, source, start, end, did });
        }
        CheckedHistory { keys: keys.into_values().collect(), names }
    }
}

/// The quorum that a request asked for. 0 asks for the cluster's own.
fn usual(asked: u32, of_cluster: u32) -> u32 {
    if asked > 0 { asked } else { of_cluster }
}

fn value(names: &mut Names, request: RequestId) -> Value {
    names.value(&format!("{:032x}", request.0))
}

/// The values of these requests in ascending order.
fn values(names: &mut Names, requests: &BTreeSet<RequestId>) -> Box<[Value]> {
    let values: BTreeSet<Value> = requests.iter().map(|request| value(names, *request)).collect();
    values.into_iter().collect()
}

/// Every promise that was broken.
fn broken(reads: &Staleness, sessions: &Sessions, promises: &Promises) -> Vec<String> {
    let written = reads.phantom + reads.future + reads.odd;
    let fresh = reads.real_time.broken.max(reads.causal.broken).max(reads.revived_broken);
    let shown = [&reads.real_time.shown, &reads.causal.shown];
    let guarantees = [
        (Property::ReadYourWrites, &sessions.read_your_writes),
        (Property::MonotonicReads, &sessions.monotonic_reads),
        (Property::MonotonicForAll, &sessions.monotonic_for_all),
    ];
    let found = [
        (Property::Written, written, format!("{:?}", reads.strange)),
        (Property::Fresh, fresh, format!("{shown:?} {:?}", reads.revived_shown)),
    ];
    let found =
        found.into_iter().chain(guarantees.map(|(property, of)| (property, of.broken, format!("{:?}", of.shown))));
    let broken = found.filter(|(property, count, _)| *count > 0 && promises.of(*property) == Some(true));
    broken
        .map(|(property, count, shown)| format!("{} is promised but broken {count} times: {shown}", property.name()))
        .collect()
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use driftkv_core::causality::{Kind, Payload};
    use driftkv_core::effect::Write;
    use driftkv_core::effect::{Achieved, Get};

    use super::*;

    /// Client 1 overwrites everything and hears nothing. Client 2 sees that value and replaces it.
    /// Then the first value is there again.
    fn returned(is_retried: bool) -> Vec<String> {
        let mut history = History::new(&ClusterConfig::default());
        let (key, achieved) =
            (Key::new("b", "k"), Achieved { primaries: 2, fallbacks: 0, is_strict: true, nodes: Vec::new() });
        let payload = |request| Payload {
            request: RequestId(request),
            value: Some(Bytes::new()),
            expires_ms: None,
            kind: Kind::Plain,
        };
        let put = |request, intent| {
            Request::Put(
                Put {
                    ttl_ms: None,
                    key: key.clone(),
                    write: Write::value(Some(Bytes::new())),
                    request: RequestId(request),
                    is_retry: false,
                    user: Bytes::new(),
                    r: 0,
                    w: 0,
                    timeout_ms: 0,
                }
                .with_intent(intent),
            )
        };
        let get = Request::Get(Get {
            key: key.clone(),
            mode: ReadMode::Eventual,
            max_age_ms: 0,
            r: 0,
            timeout_ms: 0,
            wanted: Default::default(),
        });
        let done = Ok(Reply::Put {
            context: Bytes::new(),
            siblings: 1,
            achieved: achieved.clone(),
            was_applied: false,
            by: None,
        });
        let shows_first = Ok(Reply::Get { siblings: vec![payload(1)], context: Bytes::new(), achieved, by: None });
        let nothing = BTreeSet::new();
        history.asked(1, 1, &put(1, Intent::OverwriteAll), &nothing, Time(10));
        history.asked(2, 2, &get, &nothing, Time(20));
        history.heard(2, &shows_first, Time(30));
        history.asked(3, 2, &put(2, Intent::WithContext), &BTreeSet::from([RequestId(1)]), Time(40));
        history.heard(3, &done, Time(50));
        if is_retried {
            history.asked(4, 1, &put(1, Intent::OverwriteAll), &nothing, Time(60));
            history.heard(4, &done, Time(70));
        }
        history.asked(5, 2, &get, &nothing, Time(80));
        history.heard(5, &shows_first, Time(90));
        history.broken()
    }

    #[test]
    fn an_overwrite_that_is_retried_may_replace_what_had_replaced_it() {
        assert_eq!(returned(true), Vec::<String>::new());
        assert!(!returned(false).is_empty());
    }
}
