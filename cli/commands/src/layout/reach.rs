//! Has the nodes try a peer address before a layout names it. A member that nobody can dial counts against
//! the majority, and only a majority can correct that.
//! The nodes dial, because the machine of this command may see another network than they do.
//! Invariant: nothing here changes a node.

use std::time::Duration;

use driftkv_admin::view::{Node, View};
use driftkv_admin::{self as admin, AdminEndpoint, Error};
use driftkv_proto::v1::{Member, ProbeRequest, Probed};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tonic::Code;

use super::progress::POLL;
use crate::error::Failure;
use crate::style::{self, one_line};

/// How long a change of the layout waits for an address to work.
const TIMEOUT: Duration = Duration::from_secs(3);

/// A node, and the members that it should be able to dial.
pub type Question = (AdminEndpoint, Vec<Member>);

/// One node cannot dial another one.
pub struct Gap {
    /// Who cannot reach whom, and why.
    pub sentence: String,
    /// Whether another node or a copy answers at the address. Waiting does not help then.
    pub is_taken: bool,
}

impl Gap {
    /// The failure of a command that stops at this gap.
    pub fn failure(&self) -> Failure {
        if self.is_taken { Failure::usage(&self.sentence) } else { Failure::unavailable(&self.sentence) }
    }
}

/// The first gap between the members that serve and a node that will be `new`, in either direction.
pub async fn of_newcomer(view: &View, (at, status): &Node, new: &Member) -> Option<Gap> {
    let new = Member { incarnation: status.incarnation, ..new.clone() };
    let mut questions: Vec<Question> = view.serving().map(|(at, _)| (at.clone(), vec![new.clone()])).collect();
    let mut members: Vec<Member> = view.layout.members.iter().filter(|m| view.serves(m.incarnation)).cloned().collect();
    // Members of older releases cannot probe. A newcomer that dials itself at least finds typing errors.
    if view.serving().all(|(_, status)| status.settings.is_empty()) {
        members.push(new);
    }
    questions.push((at.clone(), members));
    first_gap(&questions, TIMEOUT).await
}

/// The first gap from the other members that serve to `member`. A single member dials itself.
pub async fn of_member(view: &View, member: &Member) -> Option<Gap> {
    let is_alone = view.layout.members.len() == 1;
    let others = view.serving().filter(|(_, status)| is_alone || status.incarnation != member.incarnation);
    first_gap(&others.map(|(at, _)| (at.clone(), vec![member.clone()])).collect::<Vec<_>>(), TIMEOUT).await
}

/// Asks until all nodes reach their members, or `timeout` is over.
pub async fn first_gap(questions: &[Question], timeout: Duration) -> Option<Gap> {
    let deadline = Instant::now() + timeout;
    loop {
        let mut answers = questions.iter().cloned().map(ask).collect::<JoinSet<_>>().join_all().await;
        answers.sort_by(|(a, _), (b, _)| a.cmp(b));
        let (mut gaps, mut old) = (Vec::new(), Vec::new());
        for (name, answer) in answers {
            match answer {
                Ok(found) => gaps.extend(found),
                Err(Error::Call { status, .. }) if status.code() == Code::Unimplemented => old.push(name),
                Err(error) => gaps.push(Gap { sentence: error.to_string(), is_taken: false }),
            }
        }
        match gaps.into_iter().min_by_key(|gap| !gap.is_taken) {
            Some(gap) if gap.is_taken || Instant::now() >= deadline => return Some(gap),
            Some(_) => sleep(POLL).await,
            None if old.is_empty() => return None,
            None => {
                style::note(&one_line(&format!("an older release cannot try peer addresses: {}", old.join(", "))));
                return None;
            }
        }
    }
}

/// The name of the node that was asked, and its gaps.
async fn ask((at, members): Question) -> (String, Result<Vec<Gap>, Error>) {
    let request = ProbeRequest { peer_addresses: members.iter().map(|member| member.peer_address.clone()).collect() };
    let reply = admin::ask(&at, |mut client| async move { client.probe(request).await }).await;
    let gap = |(member, probed): (&Member, Probed)| {
        let is_taken = probed.incarnation != 0;
        let is_other = is_taken && probed.incarnation != member.incarnation;
        let why = if is_other { "another node answers there" } else { &probed.failure };
        let sentence = format!("{} cannot reach {} at {}: {why}", at.name, member.name, member.peer_address);
        (!why.is_empty()).then(|| Gap { sentence: one_line(&sentence), is_taken })
    };
    let gaps = reply.map(|reply| members.iter().zip(reply.results).filter_map(gap).collect());
    (at.name, gaps)
}
