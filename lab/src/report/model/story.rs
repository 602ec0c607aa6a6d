//! The content of a figure that tells what became of one lost write.
//! Invariant: the events stand in the order of time, and those with a sentence are the numbered steps.

use serde::{Deserialize, Serialize};

use super::Lane;

/// What became of one lost write.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Story {
    /// The nodes from top to bottom, each with the times in which it led.
    pub lanes: Vec<Lane>,
    /// Where the network was cut.
    pub walls: Vec<Wall>,
    /// What happened, in the order of time.
    pub events: Vec<Event>,
}

/// A cut of the network between two lanes.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Wall {
    /// The index of the lane above it.
    pub below: usize,
    /// The start, in the units of the x axis.
    pub from: f64,
    /// The end, in the units of the x axis.
    pub to: f64,
}

/// One moment of a story.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Event {
    /// When it happened, in the units of the x axis. `None` stands for the final read after the run.
    pub at: Option<f64>,
    /// The index of the lane of the node that answered, if one did.
    pub lane: Option<usize>,
    /// What happened.
    pub act: Act,
    /// The write that was made or shown. `None` for a fault, and for a read that showed neither.
    pub subject: Option<Subject>,
    /// A few words for the picture. Empty if the event is only a mark.
    pub label: String,
    /// Its sentences below the picture. Empty if the event is only a mark.
    pub says: String,
}

/// The kinds of events.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Act {
    /// A fault began or ended.
    Fault,
    /// A write was answered.
    Write,
    /// A read was answered.
    Read,
}

/// The two writes of a story.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Subject {
    /// The write that was lost.
    Lost,
    /// The write that is there instead.
    Winner,
}

impl Story {
    /// All events, each with its number if it is a step.
    pub fn numbered(&self) -> impl Iterator<Item = (Option<usize>, &Event)> {
        self.events.iter().scan(0, |count, event| {
            *count += usize::from(!event.says.is_empty());
            Some(((!event.says.is_empty()).then_some(*count), event))
        })
    }
}

impl Subject {
    /// The letter by which the picture and the sentences name it.
    pub fn letter(self) -> &'static str {
        match self {
            Self::Lost => "A",
            Self::Winner => "B",
        }
    }
}
