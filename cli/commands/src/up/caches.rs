//! Makes the caches in the layout those of the manifest, while the nodes of `up` serve.
//! Invariant: a target that the nodes refuse holds up no other, and is not ordered again before the next start.

use std::time::Duration;

use driftkv_admin::settle::SERVING_MAX;
use driftkv_admin::view::View;
use driftkv_operator::spec::TARGET_REFUSED;
use tokio::time::{Instant, sleep, timeout};

use super::plan::Plan;
use crate::error::Failure;
use crate::layout::progress::POLL;
use crate::{cache, style};

/// The nodes may need so long to reach each other after their start, which is not worth a line.
const QUIET: Duration = Duration::from_secs(2);
/// The time between two attempts after that.
const PAUSE: Duration = Duration::from_secs(2);

/// Like [`order`], for a caller that cannot go on before that is done.
pub async fn order_or_fail(plan: &Plan) -> Result<(), Failure> {
    timeout(SERVING_MAX, order(plan, |line| style::note(line.trim_end()))).await.map_err(|_| {
        Failure::unavailable(format!("the nodes have not taken evictAbove within {} s", SERVING_MAX.as_secs()))
            .hint("Remove the cause that is named above, or start without evictAbove.")
    })
}

/// Orders the targets, and tries again until that is done. `say` gets lines with what changes, and why it waits.
pub async fn order(plan: &Plan, say: fn(&str)) {
    let (began, mut said, mut refused) = (Instant::now(), String::new(), Vec::new());
    loop {
        let is_late = began.elapsed() >= QUIET;
        if let Ok(view) = View::look(&plan.admin_endpoints()).await {
            let is_first = view.members().filter(|(_, status)| status.boot == 1).count() == view.layout.members.len();
            let mut edits = plan.spec.cache_edits(&view.layout, is_first).into_iter();
            let Some(edit) = edits.find(|edit| !refused.contains(edit)) else { return };
            match cache::order(&view, edit.clone()).await.map_err(|failure| failure.message) {
                Ok(line) => say(&style::lines(&line)),
                Err(why) if why.contains(TARGET_REFUSED) => {
                    say(&style::lines(&format!("warning: {why}\n")));
                    refused.push(edit);
                }
                Err(why) if is_late && why != said => {
                    say(&style::lines(&format!("evictAbove of {} waits: {why}\n", edit.bucket)));
                    said = why;
                }
                Err(_) => {}
            }
        }
        sleep(if is_late { PAUSE } else { POLL }).await;
    }
}
