//! The sentences about members that are too old for the data, and about clocks that differ.

use driftkv_admin::clocks::skews;

use super::{STATUS, say};
use crate::api::{Level, Sentence};
use crate::phrases::{count, they};
use crate::picture::ClusterView;

pub(super) fn refused(picture: &ClusterView) -> Option<Sentence> {
    let survey = picture.answers().filter_map(|it| it.survey.as_ref()).find(|it| !it.refused.is_empty())?;
    let text = they(&survey.refused, "runs", "run") + " an older release that would destroy data.";
    Some(say(Level::Critical, text).advise("The other nodes refuse such a node until it is upgraded.", STATUS))
}

pub(super) fn clocks(picture: &ClusterView) -> Option<Sentence> {
    let skews = skews(&picture.answers().collect::<Vec<_>>());
    let text = format!("The clock of {}.", skews.first()?.describe(time));
    Some(say(Level::Warning, text).advise("Keys expire at the wrong time. Run NTP on all machines.", STATUS))
}

fn time(ms: u64) -> String {
    match ms / 1_000 {
        seconds @ 0..120 => count(seconds, "second", "seconds"),
        seconds @ 120..7_200 => format!("{} minutes", seconds / 60),
        seconds => format!("{} hours", seconds / 3_600),
    }
}
