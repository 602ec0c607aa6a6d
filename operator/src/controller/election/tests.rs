#![allow(clippy::unwrap_used)]

mod server;

use std::time::Duration;

use kube::Api;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::{Decision, Election, Seen, Times, decide};
use server::{Fault, Server};

const LEASE: Duration = Duration::from_secs(15);

fn seen(holder: &str, unchanged_s: u64) -> Seen {
    Seen {
        holder: holder.to_owned(),
        version: Some("7".to_owned()),
        duration: LEASE,
        unchanged: Duration::from_secs(unchanged_s),
    }
}

#[test]
fn a_lease_is_made_if_there_is_none_and_taken_if_it_is_free() {
    assert_eq!(decide(&Seen::default(), "a"), Decision::Create);
    assert_eq!(decide(&seen("", 0), "a"), Decision::Take);
}

#[test]
fn the_holder_renews_however_long_it_was_silent() {
    assert_eq!(decide(&seen("a", 0), "a"), Decision::Renew);
    // Nobody has taken the lease meanwhile, or its version would have changed.
    assert_eq!(decide(&seen("a", 100), "a"), Decision::Renew);
}

#[test]
fn anothers_lease_is_left_alone_until_we_saw_it_unchanged_for_its_whole_time() {
    assert_eq!(decide(&seen("b", 0), "a"), Decision::Wait);
    assert_eq!(decide(&seen("b", 14), "a"), Decision::Wait);
    assert_eq!(decide(&seen("b", 15), "a"), Decision::Take);
}

#[test]
fn a_holder_stops_before_another_may_begin() {
    let Times { lease, renew_deadline, retry } = Times::default();
    assert!(retry < renew_deadline && renew_deadline < lease);
}

/// Two processes fall silent from time to time. They must never both believe that they hold the
/// lease.
#[test]
fn two_never_act_at_once() {
    #[derive(Default)]
    struct Process {
        acts_until: u64,
        silent_until: u64,
        observed: (u64, u64),
    }
    let times = Times::default();
    let deadline_s = times.renew_deadline.as_secs();
    let mut takeovers = 0;
    for seed in 0..2_000_u64 {
        let mut state = seed;
        let mut roll = move |sides: u64| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            (state >> 33) % sides
        };
        let (mut holder, mut version) = ("", 1);
        let mut processes = [("a", Process::default()), ("b", Process::default())];
        for now in 1..120_u64 {
            for (name, process) in &mut processes {
                if roll(10) == 0 {
                    process.silent_until = now + roll(40);
                }
                if now < process.silent_until {
                    continue;
                }
                if process.observed.0 != version {
                    process.observed = (version, now);
                }
                let decision = decide(&seen(holder, now - process.observed.1), name);
                takeovers += u32::from(decision == Decision::Take && !holder.is_empty());
                if decision != Decision::Wait {
                    (holder, version) = (*name, version + 1);
                    process.observed = (version, now);
                    process.acts_until = now + deadline_s;
                }
            }
            let acting = processes.iter().filter(|(_, process)| process.acts_until >= now).count();
            assert!(acting <= 1, "seed {seed}, second {now}");
        }
    }
    assert!(takeovers > 1_000, "{takeovers}");
}

/// An election that the process `a` has won on `server`.
async fn won(server: &Server) -> Election {
    let mut election =
        Election::new(Api::default_namespaced(server.client()), "l".to_owned(), "a".to_owned(), Times::default());
    assert!(election.win(&mut watch::channel(false).1).await);
    election
}

#[tokio::test(start_paused = true)]
async fn a_request_without_an_answer_does_not_cost_the_lease() {
    for requests in 1..=2 {
        let server = Server::default();
        let mut election = won(&server).await;
        server.next([Fault::Hang].repeat(requests));
        timeout(Duration::from_secs(60), election.hold()).await.unwrap_err();
    }
    let server = Server::default();
    let mut election = won(&server).await;
    server.next([Fault::Hang].repeat(100));
    let began = Instant::now();
    timeout(LEASE, election.hold()).await.unwrap();
    assert!(began.elapsed() <= Times::default().renew_deadline, "{:?}", began.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_conflict_costs_the_lease_only_if_another_process_holds_it() {
    let server = Server::default();
    let mut election = won(&server).await;
    // Somebody writes a label between the read and the write.
    server.next([Fault::None, Fault::Touch(None)]);
    timeout(Duration::from_secs(20), election.hold()).await.unwrap_err();
    server.next([Fault::None, Fault::Touch(Some("b"))]);
    timeout(Duration::from_secs(20), election.hold()).await.unwrap();
    assert_eq!(server.holder(), "b");
}
