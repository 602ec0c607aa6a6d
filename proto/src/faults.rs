//! The vocabulary of faults: one way to write an experiment, in an annotation, on the command line
//! and in files. See `docs/faults.md`.
//!
//! A text becomes an `Experiment` as a whole, or is refused with line and column. Then nothing is
//! injected.
//!
//! Invariants: parsing is pure. The same text has the same id. Every experiment ends by itself.
//! Not here: injecting faults (`node/src/faults.rs`), and bringing them to nodes (`operator`,
//! `cli`).

mod flow;
mod law;
mod link;
mod parse;
mod place;
mod quorum;
#[cfg(test)]
mod tests;
mod units;

pub use law::{DELAY_MS_MAX, Law};
pub use link::{Cut, EVERY_NODE, Links};
pub use parse::{ParseError, kinds};
pub use place::Places;
pub use quorum::Refusal;

/// The longest an experiment may last, in milliseconds.
pub const EXPERIMENT_MS_MAX: u64 = 3_600_000;

/// The largest text of an experiment, in bytes.
pub const EXPERIMENT_BYTES_MAX: usize = 64 * 1024;

/// The most that one fault may move a clock, in milliseconds, in either direction.
pub const SKEW_MS_MAX: u64 = 3_600_000;

/// The most faults in one experiment.
pub const FAULTS_MAX: usize = 64;

/// Faults that are injected together, for a limited time.
#[derive(Debug, Clone, PartialEq)]
pub struct Experiment {
    /// The identity. An experiment that is applied again with the same id does not restart. The
    /// default is the hash of the text.
    pub id: String,
    /// How long it lasts, in milliseconds, counted by each node that injects it.
    pub for_ms: u64,
    /// The seed of the generator that draws delays and losses.
    pub seed: u64,
    /// Whether more nodes may be disturbed than a quorum survives.
    pub allow_quorum_loss: bool,
    /// The faults, in the order in which they are written; at least one.
    pub faults: Vec<Fault>,
    /// Where the parts stand in the text.
    pub places: Places,
}

/// Which messages are lost.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum DropRule {
    /// Each message with this probability.
    Rate(f64),
    /// Every n-th message of a link; 1 means all.
    EveryNth(u64),
}

/// One thing that goes wrong.
#[derive(Debug, Clone, PartialEq)]
pub enum Fault {
    /// Messages arrive later.
    Delay {
        /// The links that are affected.
        links: Links,
        /// How long messages are held back.
        law: Law,
    },
    /// Messages are lost.
    Drop {
        /// The links that are affected.
        links: Links,
        /// Which messages are lost.
        rule: DropRule,
    },
    /// Messages arrive twice.
    Duplicate {
        /// The links that are affected.
        links: Links,
        /// The probability that a message arrives twice.
        rate: f64,
    },
    /// Messages overtake each other.
    Reorder {
        /// The links that are affected.
        links: Links,
        /// The probability that a message is held back.
        rate: f64,
        /// How long it is held back at most.
        window_ms: u64,
    },
    /// Sides of the cluster do not hear each other.
    Partition(Cut),
    /// A node stands still, but its connections stay open.
    Pause {
        /// The node.
        node: String,
        /// How long each pause lasts.
        down_ms: u64,
        /// The time from the start of one pause to the start of the next; `None` if there is only
        /// one.
        every_ms: Option<u64>,
    },
    /// A node's process ends without warning, once.
    Crash {
        /// The node.
        node: String,
        /// How long after the experiment's start.
        after_ms: u64,
    },
    /// A node loses its data directory.
    Wipe {
        /// The node.
        node: String,
        /// How long after the experiment's start.
        after_ms: u64,
    },
    /// Each sync of a node's disk takes longer.
    SlowDisk {
        /// The node.
        node: String,
        /// How long each sync is held back.
        law: Law,
    },
    /// A sync of a node's disk fails, which ends its process.
    DiskError {
        /// The node.
        node: String,
        /// The probability that a sync fails.
        rate: f64,
    },
    /// The clock that a node uses for timers and deadlines is wrong. It never runs back.
    ClockSkew {
        /// The node.
        node: String,
        /// How far the clock is off; never 0. With a positive number it jumps ahead. With a
        /// negative one it stands still for so long, and catches up at the end.
        by_ms: i64,
    },
    /// All that goes to another region or comes from it arrives later.
    RegionDelay {
        /// The other region.
        region: String,
        /// How long messages are held back, in each direction.
        law: Law,
    },
    /// This region and another one do not hear each other.
    RegionCut {
        /// The other region.
        region: String,
    },
}

/// The name under which another region is one end of a link. No node has a colon in its name.
pub fn region_end(region: &str) -> String {
    format!("region:{region}")
}

impl Experiment {
    /// Reads the YAML text of one experiment, in block form or in the one-line flow form. It may
    /// have the marks `---` and `...` of a document.
    ///
    /// Errors: the first thing that is wrong, with its place and what is allowed there. Whether the
    /// named nodes exist is checked by [`Experiment::quorum_check`], which knows the members.
    pub fn parse(text: &str) -> Result<Self, ParseError> {
        parse::experiment(text)
    }

    /// Why this version cannot inject the experiment although it is well written; `None` if it can.
    pub fn unsupported(&self) -> Option<ParseError> {
        let (index, fault) = self.faults.iter().enumerate().find(|(_, fault)| matches!(fault, Fault::Wipe { .. }))?;
        let why = "a wiped node must be replaced by a new one, so this fault would not end by itself";
        let message = format!("kind {} is not supported: {why}: {}", fault.kind(), fault.to_flow());
        let (line, column) = self.places.kinds.get(index).copied().unwrap_or((1, 1));
        Some(ParseError { line, column, message })
    }
}

impl Fault {
    /// The kind, as it is written.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Delay { .. } => "delay",
            Self::Drop { .. } => "drop",
            Self::Duplicate { .. } => "duplicate",
            Self::Reorder { .. } => "reorder",
            Self::Partition(_) => "partition",
            Self::Pause { .. } => "pause",
            Self::Crash { .. } => "crash",
            Self::Wipe { .. } => "wipe",
            Self::SlowDisk { .. } => "slow-disk",
            Self::DiskError { .. } => "disk-error",
            Self::ClockSkew { .. } => "clock-skew",
            Self::RegionDelay { .. } => "region-delay",
            Self::RegionCut { .. } => "region-cut",
        }
    }

    /// Whether this fault affects a message from node `from` to node `to`. False for faults of a
    /// node.
    pub fn matches_link(&self, from: &str, to: &str) -> bool {
        if let Some(region) = to.strip_prefix("region:") {
            return self.region() == Some(region);
        }
        match self {
            Self::Partition(cut) => cut.separates(from, to),
            _ => self.links().is_some_and(|links| links.contains(from, to)),
        }
    }

    /// Whether this is a fault of the node `name` itself. False for faults of links.
    pub fn matches_node(&self, name: &str) -> bool {
        self.node().is_some_and(|node| link::is_name(node, name))
    }

    /// Whether this fault involves the node `name`: it is a fault of that node, or of a link to or
    /// from it.
    pub fn touches(&self, name: &str) -> bool {
        match self {
            Self::Partition(Cut::Groups(groups)) => link::group_index(groups, name).is_some(),
            Self::RegionDelay { .. } | Self::RegionCut { .. } => true,
            _ => self.names().iter().any(|written| link::is_name(written, name)),
        }
    }

    /// The other region, if this is a fault of the link to one.
    pub fn region(&self) -> Option<&str> {
        match self {
            Self::RegionDelay { region, .. } | Self::RegionCut { region } => Some(region),
            _ => None,
        }
    }

    fn links(&self) -> Option<&Links> {
        match self {
            Self::Delay { links, .. }
            | Self::Drop { links, .. }
            | Self::Duplicate { links, .. }
            | Self::Reorder { links, .. } => Some(links),
            _ => None,
        }
    }

    fn node(&self) -> Option<&str> {
        match self {
            Self::Pause { node, .. }
            | Self::Crash { node, .. }
            | Self::Wipe { node, .. }
            | Self::SlowDisk { node, .. }
            | Self::DiskError { node, .. }
            | Self::ClockSkew { node, .. } => Some(node),
            _ => None,
        }
    }

    /// Every node name as it is written, `*` included.
    fn names(&self) -> Vec<&str> {
        match self {
            Self::Partition(cut) => cut.names(),
            _ => self.links().map(Links::names).unwrap_or_default().into_iter().chain(self.node()).collect(),
        }
    }
}
