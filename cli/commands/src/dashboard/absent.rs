//! Takes the place of `dashboard` in a build without that feature, such as the demo's.

use crate::args::{Connection, DashboardArgs};
use crate::error::Failure;

pub(crate) const ABSENT: &str = "this driftkv was built without the dashboard";
pub(crate) const ADVICE: &str = "`make up` builds all of it, and so does `cargo build -p driftkv`.";

/// Refuses the command.
pub async fn run(_: &DashboardArgs, _: &Connection) -> Result<(), Failure> {
    Err(Failure::usage(ABSENT).hint(ADVICE))
}
