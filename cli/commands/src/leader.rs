//! What people read about the leader of a cluster: who leads, since when, and how far the others are behind.
//! Invariant: a leaderless cluster gets no text at all.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use driftkv_proto::v1::{Answerer, Layout, Leadership, Mode, StatusReply};
use serde_json::{Value, json};

use crate::style::{self, Paint, one_line};

/// The warning that goes with every cluster whose leader nobody votes for.
pub const UNSAFE: &str = "unsafe leadership: nobody votes, so a partition makes two leaders and writes are lost";

/// A line for each node that leads, by what it says itself, and a warning if that can lose writes. If nobody
/// leads, the line says so.
pub fn lines(paint: Paint, known: &[&StatusReply]) -> String {
    let reported: Vec<(&StatusReply, &Leadership)> =
        known.iter().filter_map(|status| Some((*status, status.leadership.as_ref()?))).collect();
    let Some((_, newest)) = reported.iter().max_by_key(|(_, leadership)| leadership.term) else {
        return String::new();
    };
    let mut out = String::new();
    let is_unsafe = newest.mode() == Mode::UnsafeLeader;
    // An old leader that is cut off does not know that it was replaced. Only its answer shows it.
    let leaders: Vec<&Leadership> = reported.iter().filter(|(_, l)| l.leads).map(|(_, l)| *l).collect();
    for leader in &leaders {
        let (name, term) = (one_line(&leader.name), leader.term);
        let line = format!("leader {name}, {}, term {term}", since(leader.since_ms, now_ms()));
        let is_replaced = leader.term < newest.term;
        out += &match is_replaced || (is_unsafe && leaders.len() > 1) {
            true => format!("{}\n", paint.red(&line)),
            false => format!("{line}\n"),
        };
    }
    if leaders.is_empty() {
        let name = one_line(&newest.name);
        let line = format!("no leader: {name} led last, in term {}, and has lost its majority or is away", newest.term);
        out += &format!("{}\n", paint.yellow(&line));
    }
    if is_unsafe {
        out += &format!("{}\n", paint.red(UNSAFE));
    }
    out
}

/// The leader that a layout names, in one line. Empty if it names none.
pub fn of_layout(layout: &Layout) -> String {
    let name = layout.members.iter().find(|member| member.incarnation == layout.leader).map(|m| one_line(&m.name));
    match (layout.mode(), name) {
        (Mode::Leader, Some(name)) => {
            format!("leader {name}, {}, term {}\n", since(layout.leader_since_ms, now_ms()), layout.term)
        }
        (Mode::UnsafeLeader, _) => format!("{UNSAFE}\n"),
        _ => String::new(),
    }
}

/// How old the data of a node may be. Empty in a leaderless cluster.
pub fn behind(status: &StatusReply) -> String {
    match &status.leadership {
        None => String::new(),
        Some(reported) if reported.leads => "leads".to_owned(),
        Some(reported) => reported.age_ms.map_or_else(|| "unknown".to_owned(), style::duration),
    }
}

/// The leadership as one node knows it, for programs.
pub fn json(status: &StatusReply) -> Value {
    let Some(reported) = &status.leadership else { return Value::Null };
    json!({
        "leader": reported.name, "term": reported.term, "sinceUnixMs": reported.since_ms, "ageMs": reported.age_ms,
        "isLeader": reported.leads, "isUnsafe": reported.mode() == Mode::UnsafeLeader,
    })
}

/// Who answered a get, and how old the answer may be.
pub fn answered(by: &Answerer) -> String {
    let (node, term) = (one_line(&by.node), by.term);
    let message = match (by.is_leader, by.age_ms) {
        (true, _) => format!("answered by {node}, the leader of term {term}"),
        (false, Some(age)) => {
            format!("answered by {node}, a follower: it may miss what was written in the last {}", style::duration(age))
        }
        (false, None) => format!("answered by {node}, a follower that does not know how old its data is"),
    };
    if by.is_unsafe { format!("{message}\n{UNSAFE}") } else { message }
}

/// The word for a mode.
pub fn mode(mode: Mode) -> &'static str {
    match mode {
        Mode::Leaderless => "leaderless",
        Mode::Leader => "leader",
        Mode::UnsafeLeader => "unsafe-leader",
    }
}

fn since(ms: u64, now_ms: u64) -> String {
    if ms == 0 {
        return "since the cluster began".to_owned();
    }
    let at = humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_millis(ms));
    format!("since {at} ({} ago)", style::duration(now_ms.saturating_sub(ms)))
}

fn now_ms() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(now.as_millis()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::{Leadership, Mode, Paint, StatusReply, UNSAFE, behind, lines, since};

    fn status(incarnation: u64, leader: u64, term: u64) -> StatusReply {
        let name = format!("n{leader}");
        let leadership = Leadership {
            mode: Mode::Leader.into(),
            leader,
            name,
            term,
            age_ms: Some(120),
            leads: leader == incarnation,
            ..Leadership::default()
        };
        StatusReply { incarnation, leadership: Some(leadership), ..StatusReply::default() }
    }

    #[test]
    fn the_leader_is_named_and_so_is_one_that_was_replaced() {
        let (old, new, follower) = (status(1, 1, 1), status(2, 2, 5), status(3, 2, 5));
        let text = lines(Paint::off(), &[&old, &new, &follower]);
        assert_eq!(text, "leader n1, since the cluster began, term 1\nleader n2, since the cluster began, term 5\n");
        assert_eq!(
            lines(Paint::off(), &[&follower]),
            "no leader: n2 led last, in term 5, and has lost its majority or is away\n"
        );
        assert_eq!((behind(&new), behind(&follower)), ("leads".to_owned(), "0.1s".to_owned()));
        assert_eq!(lines(Paint::off(), &[&StatusReply::default()]), "");
    }

    #[test]
    fn an_unsafe_cluster_says_so() {
        let mut reported = status(1, 1, 1);
        reported.leadership.as_mut().into_iter().for_each(|l| l.mode = Mode::UnsafeLeader.into());
        assert!(lines(Paint::off(), &[&reported]).ends_with(&format!("{UNSAFE}\n")));
    }

    #[test]
    fn times_are_reported_with_their_age() {
        assert_eq!(since(1_700_000_000_000, 1_700_000_060_000), "since 2023-11-14T22:13:20Z (1m 0s ago)");
    }
}
