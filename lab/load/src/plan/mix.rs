//! The kinds of operations and their shares in a workload.

use serde::{Deserialize, Serialize};

use super::PlanError;
use super::random::Random;

/// The kind of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// Reads a key.
    Get,
    /// Writes a key.
    Put,
    /// Deletes a key.
    Delete,
    /// Reads a key, then writes it with the context of that read.
    Rmw,
    /// Increments a counter of a map.
    Count,
    /// Adds a new member to a map.
    Add,
    /// Removes a member or a counter from a map.
    Remove,
}

impl Action {
    /// All kinds, in the order of reports.
    pub const ALL: [Action; 7] =
        [Action::Get, Action::Put, Action::Delete, Action::Rmw, Action::Count, Action::Add, Action::Remove];

    /// The name in records and reports.
    pub fn name(self) -> &'static str {
        match self {
            Action::Get => "get",
            Action::Put => "put",
            Action::Delete => "delete",
            Action::Rmw => "rmw",
            Action::Count => "count",
            Action::Add => "add",
            Action::Remove => "remove",
        }
    }
}

/// The relative shares of the operations. They need not add up to 100. If any of them changes maps,
/// all keys are maps, and a get reads one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Mix {
    /// The share of reads.
    #[serde(default)]
    pub get: u32,
    /// The share of writes.
    #[serde(default)]
    pub put: u32,
    /// The share of deletes.
    #[serde(default)]
    pub delete: u32,
    /// The share of reads followed by a write.
    #[serde(default)]
    pub rmw: u32,
    /// The share of increments. Like the next two, it is written only if it is used, so that a plan
    /// without maps keeps its fingerprint.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub count: u32,
    /// The share of additions of members.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub add: u32,
    /// The share of removes.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub remove: u32,
}

impl Mix {
    /// A mix of gets and puts alone.
    pub fn gets_and_puts(get: u32, put: u32) -> Self {
        Self { get, put, ..Self::default() }
    }

    /// The share of one kind of operation.
    pub fn share(self, action: Action) -> u32 {
        match action {
            Action::Get => self.get,
            Action::Put => self.put,
            Action::Delete => self.delete,
            Action::Rmw => self.rmw,
            Action::Count => self.count,
            Action::Add => self.add,
            Action::Remove => self.remove,
        }
    }

    /// Whether the keys are maps.
    pub fn has_maps(self) -> bool {
        [self.count, self.add, self.remove] != [0; 3]
    }

    pub(super) fn check(self) -> Result<(), PlanError> {
        match self.total() {
            0 => Err(PlanError::new("mix", "no operation has a share; a valid mix is for example get 1, put 1")),
            _ if self.has_maps() && [self.put, self.delete, self.rmw] != [0; 3] => Err(PlanError::new(
                "mix",
                "count, add and remove change maps, but put, delete and rmw change values; use a load for each",
            )),
            _ => Ok(()),
        }
    }

    pub(super) fn draw(self, random: &mut Random) -> Action {
        let mut rest = random.below(self.total());
        for action in Action::ALL {
            let share = self.share(action);
            if rest < u64::from(share) {
                return action;
            }
            rest -= u64::from(share);
        }
        Action::Get
    }

    fn total(self) -> u64 {
        Action::ALL.into_iter().map(|action| u64::from(self.share(action))).sum()
    }
}

fn is_zero(share: &u32) -> bool {
    *share == 0
}
