//! Takes the place of `up/dashboard.rs` in a build without that feature.

use super::plan::Plan;
use crate::args::UpArgs;
use crate::dashboard::{ABSENT, ADVICE};

/// Serves nothing. Returns the line that says so.
pub async fn beside(args: &UpArgs, _: &Plan) -> (Option<()>, String) {
    (None, if args.no_dashboard { String::new() } else { format!("{ABSENT}; {ADVICE}\n") })
}
