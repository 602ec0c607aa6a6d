//! Takes the place of `dashboard` in a build without that feature, such as the demo's.

use crate::args::{Connection, DashboardArgs, UpArgs};
use crate::error::Failure;
use crate::up::plan::Plan;

const ABSENT: &str = "this driftkv was built without the dashboard";
const ADVICE: &str = "`make up` builds all of it, and so does `cargo build -p driftkv`.";

/// Refuses the command.
pub async fn run(_: &DashboardArgs, _: &Connection) -> Result<(), Failure> {
    Err(Failure::usage(ABSENT).hint(ADVICE))
}

/// Serves nothing. Returns the line that says so.
pub async fn beside(args: &UpArgs, _: &Plan) -> (Option<()>, String) {
    (None, if args.no_dashboard { String::new() } else { format!("{ABSENT}; {ADVICE}\n") })
}
