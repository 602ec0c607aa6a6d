//! How far partitions have moved, in words, and the wait until all are in place.
//! The members move partitions by themselves, so a command that stops waiting changes nothing.

use std::time::Duration;

pub use driftkv_admin::health::{blockers, is_settled};
use driftkv_admin::view::View;
use driftkv_admin::{AdminEndpoint, NodeState};
use driftkv_proto::v1::{Layout, StatusReply};
use tokio::time::{Instant, sleep};

use super::preview::{Share, copies};
use crate::error::Failure;
use crate::program;
use crate::status::store;
use crate::style::{self, bytes, one_line};

/// How often a command looks at moving partitions.
pub const POLL: Duration = Duration::from_millis(250);
/// The shortest time between two lines of progress.
const PAUSE: Duration = Duration::from_secs(2);
/// How long a command waits while no node answers.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// Thins out lines of progress, so that a log can take them.
#[derive(Default)]
pub struct Ticker {
    last: Option<(String, Instant)>,
}

impl Ticker {
    /// Whether `line` should be printed now.
    pub fn admits(&mut self, line: &str) -> bool {
        let is_due = self.last.as_ref().is_none_or(|(last, at)| last != line && at.elapsed() >= PAUSE);
        if is_due {
            self.last = Some((line.to_owned(), Instant::now()));
        }
        is_due
    }
}

/// Waits until a layout from `version` on is settled, the `joiners` serve and the `leavers` may be switched
/// off. Reports the progress on stderr, after a `warning` if there is anything to wait for.
pub async fn follow(
    nodes: &[AdminEndpoint],
    version: u64,
    [joiners, leavers]: [&[u64]; 2],
    limit: Option<Duration>,
    warning: &str,
) -> Result<View, Failure> {
    let mut warning = Some(warning);
    let (began, mut heard, mut ticker) = (Instant::now(), Instant::now(), Ticker::default());
    let goes_on = format!("The change goes on. `{}` shows how far it is.", program::command("status"));
    let mut aside = Vec::new();
    loop {
        let open = match View::look(nodes).await {
            Ok(view) if view.layout.version < version => format!("waiting for version {version} of the layout"),
            Ok(view) => {
                heard = Instant::now();
                aside = store::aside(&view.members().map(|(_, status)| status).collect::<Vec<_>>());
                let Some(open) = open(&view, joiners, leavers) else { return Ok(view) };
                open
            }
            Err(error) => Failure::from(error).message,
        };
        if heard.elapsed() >= SILENCE_MAX || limit.is_some_and(|limit| began.elapsed() >= limit) {
            return Err(Failure::unavailable(format!("stopped waiting: {open}"))
                .hint(aside.join("\n"))
                .and_hint(&goes_on));
        }
        if let Some(warning) = warning.take() {
            style::note(&one_line(warning));
        }
        // Nobody has reached a newcomer in its first moments, and that is no reason to worry.
        if began.elapsed() >= PAUSE / 2 && ticker.admits(&open) {
            style::note(&open);
        }
        sleep(POLL).await;
    }
}

/// What a change with these joiners and leavers still waits for; `None` if it is complete.
pub fn open(view: &View, joiners: &[u64], leavers: &[u64]) -> Option<String> {
    let members: Vec<&StatusReply> = view.members().map(|(_, status)| status).collect();
    line(&view.layout, &members).or_else(|| {
        let joining =
            view.members().filter(|(_, s)| joiners.contains(&s.incarnation) && s.state() != NodeState::Serving);
        let leaving =
            view.outsiders().filter(|(_, s)| leavers.contains(&s.incarnation) && s.state() != NodeState::Retired);
        let (node, status) = joining.chain(leaving).next()?;
        Some(format!("{} is still {}", node.name, one_line(&status.state)))
    })
}

/// What moves and what blocks it, as these members see it; `None` if the layout is settled.
pub fn line(layout: &Layout, members: &[&StatusReply]) -> Option<String> {
    let mut line = match layout.slots_left {
        _ if is_settled(layout) => return None,
        0 => format!("moving: the last data and hints of {}", super::names(layout, &layout.leaving)),
        left => {
            let (left, rate) = (copies(left.into()), bytes(layout.move_bytes_per_second));
            format!("moving: {left} left, {} under way, at most {rate}/s to each node", layout.moves.len())
        }
    };
    let blockers = blockers(members);
    if !blockers.is_empty() {
        line += &format!("; blocked by {} (not reached)", one_line(&blockers.join(", ")));
    }
    for message in store::full_disks(members).into_iter().chain(store::damage(members)) {
        line += &format!("; {}", one_line(&message));
    }
    if members.iter().any(|status| status.hold.is_some()) {
        line += "; paused by a backup hold";
    }
    Some(line)
}

/// What a member does about moves, such as `leaving, gives 12`. Empty if it does nothing.
pub fn role(layout: &Layout, incarnation: u64) -> String {
    let share = Share::of(layout, incarnation);
    let parts = [
        layout.leaving.contains(&incarnation).then(|| "leaving".to_owned()),
        layout.draining.contains(&incarnation).then(|| if share.gives > 0 { "draining" } else { "drained" }.to_owned()),
        (share.gets > 0).then(|| format!("gets {}", share.gets)),
        (share.gives > 0).then(|| format!("gives {}", share.gives)),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
}
