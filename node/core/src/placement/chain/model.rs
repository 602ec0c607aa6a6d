//! Explores schedules of a small cluster with `stateright`, shortest first: three acceptors, two proposers with
//! different proposals, and a crash. Messages are lost, doubled and late, because each one that was ever
//! sent may arrive at any time or never. A crash forgets what was not synced.
//!
//! The model runs the code of `chain`. It adds only the disk and the network. One member can crash. The
//! others sync each step at once, because a crash between the two would look like a lost message.
#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use std::collections::BTreeSet;

use bytes::Bytes;
use stateright::{Checker, Model, Property};

use super::{Acceptor, Ballot, Proposer, Vote};
use crate::base::id::Incarnation;

const NODES: usize = 3;
/// The member that syncs late and can crash. It also makes proposals.
const LATE: usize = 0;

#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
enum Message {
    Prepare(Ballot),
    Promise(usize, Ballot, Option<Vote>),
    Accept(Ballot, Bytes),
    Accepted(usize, Ballot),
}

/// One member: what its disk holds, what it has in memory, and the answers that wait for a sync.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Member {
    disk: Acceptor,
    memory: Acceptor,
    held: Vec<Message>,
    proposer: Option<Proposer>,
    last_round: u64,
    boot: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct State {
    members: Vec<Member>,
    network: BTreeSet<Message>,
    chosen: BTreeSet<Bytes>,
    attempts: usize,
    crashes: usize,
}

#[derive(Clone, Debug, PartialEq)]
enum Action {
    Propose(usize),
    Deliver(usize, Message),
    Sync,
    Crash,
}

/// What a run may do, and the rule that it leaves out.
#[derive(Clone, Copy, Default)]
struct Cluster {
    attempts: usize,
    crashes: usize,
    /// Answers leave before the disk has what they say.
    answers_early: bool,
    /// A boot uses the rounds of the one before again, under the same number.
    repeats_ballots: bool,
    /// A boot forgets which rounds it has used.
    repeats_rounds: bool,
}

impl Cluster {
    fn answer(self, state: &mut State, node: usize, answer: Message) {
        if node != LATE || self.answers_early {
            state.network.insert(answer);
        } else {
            state.members[node].held.push(answer);
        }
    }

    fn deliver(self, state: &mut State, node: usize, message: Message) {
        let member = &mut state.members[node];
        match message {
            Message::Prepare(ballot) => {
                if let Ok(accepted) = member.memory.prepare(ballot) {
                    self.answer(state, node, Message::Promise(node, ballot, accepted));
                }
            }
            Message::Accept(ballot, layout) => {
                if member.memory.accept(ballot, layout).is_ok() {
                    self.answer(state, node, Message::Accepted(node, ballot));
                }
            }
            Message::Promise(from, ballot, accepted) => {
                let layout = member.proposer.as_mut().and_then(|p| p.promised(voter(from), ballot, accepted));
                state.network.extend(layout.map(|layout| Message::Accept(ballot, layout)));
            }
            Message::Accepted(from, ballot) => {
                let chosen = member.proposer.as_mut().and_then(|p| p.accepted(voter(from), ballot));
                state.chosen.extend(chosen);
            }
        }
    }
}

fn voter(node: usize) -> Incarnation {
    Incarnation(node as u64 + 1)
}

impl Model for Cluster {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let members = vec![Member::default(); NODES];
        vec![State { members, network: BTreeSet::new(), chosen: BTreeSet::new(), attempts: 0, crashes: 0 }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        for (node, member) in state.members.iter().enumerate() {
            // Two of the members make proposals.
            if state.attempts < self.attempts && node < 2 {
                actions.push(Action::Propose(node));
            }
            if node == LATE && (!member.held.is_empty() || member.disk != member.memory) {
                actions.push(Action::Sync);
                if state.crashes < self.crashes {
                    actions.push(Action::Crash);
                }
            }
            for message in &state.network {
                let is_for_it = match message {
                    Message::Prepare(_) | Message::Accept(..) => true,
                    Message::Promise(_, ballot, _) | Message::Accepted(_, ballot) => ballot.proposer == voter(node),
                };
                if is_for_it {
                    actions.push(Action::Deliver(node, message.clone()));
                }
            }
        }
    }

    fn next_state(&self, before: &State, action: Action) -> Option<State> {
        let mut state = before.clone();
        match action {
            Action::Propose(node) => {
                state.attempts += 1;
                let member = &mut state.members[node];
                let used = if self.repeats_rounds { 0 } else { member.memory.promised().round.max(member.last_round) };
                let round = used + 1;
                member.last_round = round;
                let nonce = if self.repeats_ballots { 0 } else { member.boot };
                let ballot = Ballot { round, nonce, proposer: voter(node) };
                let proposal = Bytes::from(format!("layout {}", state.attempts));
                member.proposer = Some(Proposer::new(ballot, proposal, (0..NODES).map(voter).collect()));
                state.network.insert(Message::Prepare(ballot));
            }
            Action::Deliver(node, message) => self.deliver(&mut state, node, message),
            Action::Sync => {
                let member = &mut state.members[LATE];
                member.disk = member.memory.clone();
                state.network.extend(std::mem::take(&mut member.held));
            }
            Action::Crash => {
                state.crashes += 1;
                let member = &mut state.members[LATE];
                let (disk, boot) = (member.disk.clone(), member.boot + 1);
                *member = Member { memory: disk.clone(), disk, boot, ..Member::default() };
            }
        }
        for member in state.members.iter_mut().skip(LATE + 1) {
            member.disk = member.memory.clone();
        }
        (state != *before).then_some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("one layout is chosen", |_, state: &State| state.chosen.len() <= 1),
            Property::sometimes("a layout is chosen", |_, state: &State| !state.chosen.is_empty()),
        ]
    }
}

/// Whether some schedule lets two layouts win. Looks at `states_max` states at most.
fn breaks(cluster: Cluster, states_max: usize) -> bool {
    let checker = cluster.checker().target_state_count(states_max).spawn_bfs().join();
    println!("{} states, {} of them different", checker.state_count(), checker.unique_state_count());
    assert!(checker.discovery("a layout is chosen").is_some(), "nothing was ever chosen");
    checker.discovery("one layout is chosen").is_some()
}

#[test]
fn no_schedule_lets_two_layouts_win() {
    assert!(!breaks(Cluster { attempts: 2, crashes: 1, ..Cluster::default() }, 2_000_000));
}

#[test]
fn answers_that_a_crash_can_undo_let_two_layouts_win() {
    assert!(breaks(Cluster { attempts: 2, crashes: 1, answers_early: true, ..Cluster::default() }, 4_000_000));
}

#[test]
fn a_ballot_that_is_used_twice_lets_two_layouts_win() {
    assert!(breaks(Cluster { attempts: 2, crashes: 1, repeats_ballots: true, ..Cluster::default() }, 4_000_000));
}

#[test]
fn a_round_that_a_boot_uses_twice_lets_two_layouts_win() {
    assert!(breaks(Cluster { attempts: 2, repeats_rounds: true, ..Cluster::default() }, 4_000_000));
}
