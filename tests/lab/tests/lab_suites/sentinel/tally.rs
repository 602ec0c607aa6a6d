//! Compares what the clients of one store were told with what it holds at the end.
//! Only acknowledged requests count as harm. An increment of unknown outcome can hide a lost one,
//! so lost increments are a lower bound.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use driftkv_load::resp::Reply;

use super::network::Side;
use super::visits::{Kind, LIMIT, Request};
use super::{END, FAULT_FROM};

/// What came of one run on one store.
#[derive(Debug)]
pub struct Tally {
    /// Acknowledged logins and increments.
    pub writes: usize,
    /// Those of them that are missing at the end.
    pub lost_writes: usize,
    /// Acknowledged logouts.
    pub logouts: usize,
    /// Those of them whose session exists at the end.
    pub undone_logouts: usize,
    /// Those of them whose session the other side has found afterwards.
    pub hidden_logouts: usize,
    /// Hits that were admitted beyond the limit of their second.
    pub excess_hits: usize,
    /// The median time of a login before the fault.
    pub login_time: Option<Duration>,
    /// The seconds of the west, and those of the east.
    pub sides: [Vec<Second>; 2],
}

/// The requests of one side that were due in one second.
#[derive(Clone, Copy, Debug, Default)]
pub struct Second {
    pub requests: u64,
    pub answered: u64,
    /// Whether any write was acknowledged.
    pub has_service: bool,
}

impl Tally {
    /// `left` has the values of the keys that exist at the end.
    pub fn new(requests: &[Request], left: &BTreeMap<String, String>) -> Self {
        let answered = |kind| requests.iter().filter(move |request| request.kind == kind && request.reply.is_some());
        let logged_out: BTreeSet<&String> = answered(Kind::Logout).map(|request| &request.key).collect();
        let found = answered(Kind::Return).filter(|request| request.reply != Some(Reply::Nil));
        let (mut lost_hits, mut excess_hits) = (0, 0);
        for key in answered(Kind::Hit).map(|request| &request.key).collect::<BTreeSet<_>>() {
            let hits = || answered(Kind::Hit).filter(|request| request.key == *key);
            lost_hits += hits().count().saturating_sub(left.get(key).map_or(0, |count| count.parse().unwrap()));
            let admitted = hits().filter(|request| matches!(request.reply, Some(Reply::Integer(..=LIMIT))));
            excess_hits += admitted.count().saturating_sub(LIMIT as usize);
        }
        let calm = answered(Kind::Login).filter(|request| request.second < FAULT_FROM);
        let mut times: Vec<Duration> = calm.map(|request| request.took).collect();
        times.sort();
        Self {
            writes: answered(Kind::Login).count() + answered(Kind::Hit).count(),
            lost_writes: answered(Kind::Login).filter(|request| !left.contains_key(&request.key)).count() + lost_hits,
            logouts: logged_out.len(),
            undone_logouts: logged_out.iter().filter(|key| left.contains_key(**key)).count(),
            hidden_logouts: found.filter(|request| logged_out.contains(&request.key)).count(),
            excess_hits,
            login_time: times.get(times.len() / 2).copied(),
            sides: Side::BOTH.map(|side| seconds(requests, side)),
        }
    }

    /// For the west and the east, the seconds in which no write was acknowledged.
    pub fn seconds_without_service(&self) -> [usize; 2] {
        self.sides.each_ref().map(|side| side.iter().filter(|second| !second.has_service).count())
    }

    /// For the west and the east, the requests that failed.
    pub fn failures(&self) -> [u64; 2] {
        self.sides.each_ref().map(|side| side.iter().map(|second| second.requests - second.answered).sum())
    }
}

fn seconds(requests: &[Request], side: Side) -> Vec<Second> {
    let mut seconds = vec![Second::default(); END as usize];
    for request in requests.iter().filter(|request| request.side == side) {
        let second = &mut seconds[request.second as usize];
        second.requests += 1;
        second.answered += u64::from(request.reply.is_some());
        second.has_service |= request.reply.is_some() && request.kind != Kind::Return;
    }
    seconds
}

#[test]
fn only_what_was_acknowledged_counts_as_lost_or_undone() {
    let request = |kind, key: &str, reply| Request {
        side: Side::West,
        kind,
        key: key.to_owned(),
        second: 0,
        took: Duration::ZERO,
        reply,
    };
    let (ok, one) = (Some(Reply::Text("OK".into())), Some(Reply::Integer(1)));
    let mut requests = vec![
        request(Kind::Login, "kept", ok.clone()),
        request(Kind::Login, "lost", ok.clone()),
        request(Kind::Login, "refused", None),
        request(Kind::Logout, "gone", one.clone()),
        request(Kind::Return, "gone", Some(Reply::Nil)),
        request(Kind::Logout, "back", one.clone()),
        request(Kind::Return, "back", ok.clone()),
        request(Kind::Logout, "never out", None),
        request(Kind::Return, "never out", ok),
        request(Kind::Hit, "hits", Some(Reply::Integer(LIMIT + 1))),
    ];
    requests.extend(vec![request(Kind::Hit, "hits", one); LIMIT as usize + 3]);
    let left = ["kept", "back", "never out", "hits"].map(|key| (key.to_owned(), (LIMIT + 2).to_string()));
    let tally = Tally::new(&requests, &left.into());
    assert_eq!((tally.lost_writes, tally.undone_logouts, tally.hidden_logouts, tally.excess_hits), (3, 1, 1, 3));
    assert_eq!((tally.seconds_without_service(), tally.failures()), ([END as usize - 1, END as usize], [2, 0]));
}
