//! How often the things happened that make maps hard. They show that the runs are not idle.

/// The numbers of a run with maps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ValueCounts {
    /// Updates and puts that were acknowledged.
    pub acknowledged: usize,
    /// Reads that were judged.
    pub reads: usize,
    /// Plain reads that had to choose among values with a time.
    pub contested: usize,
    /// Retries that found an earlier attempt.
    pub recognised: usize,
    /// Provisional increments that were written.
    pub provisionals: usize,
    /// Provisional increments that a replica covered in settling.
    pub settled: usize,
    /// Provisional increments that their writer moved into its per-actor count.
    pub joined: usize,
    /// Stored states in which a baseline took away a part of a per-actor count.
    pub baselines_in_use: usize,
    /// Records whose per-actor counts were combined.
    pub combined: usize,
    /// Busy maps that were paused and got a checkpoint.
    pub checkpoints: usize,
    /// Increments that were written several times, and count once in the end.
    pub repeated_once: usize,
    /// Those that count more often, with one of the excuses that the promise names.
    pub repeated_excused: usize,
    /// Operations under a leader whose histories were judged.
    pub led: usize,
}

impl ValueCounts {
    /// Adds the numbers of another run.
    pub fn add(&mut self, other: ValueCounts) {
        self.acknowledged += other.acknowledged;
        self.reads += other.reads;
        self.contested += other.contested;
        self.recognised += other.recognised;
        self.provisionals += other.provisionals;
        self.settled += other.settled;
        self.joined += other.joined;
        self.baselines_in_use += other.baselines_in_use;
        self.combined += other.combined;
        self.checkpoints += other.checkpoints;
        self.repeated_once += other.repeated_once;
        self.repeated_excused += other.repeated_excused;
        self.led += other.led;
    }
}

impl std::fmt::Display for ValueCounts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let ValueCounts { acknowledged, reads, contested, recognised, provisionals, settled, joined, .. } = self;
        let ValueCounts { baselines_in_use, combined, repeated_once, repeated_excused, led, .. } = self;
        writeln!(f, "{acknowledged} writes acknowledged; {reads} reads, {contested} of them chose a last write")?;
        writeln!(
            f,
            "{recognised} retries recognised; {provisionals} doubts, {settled} settlings, {joined} joined a tally"
        )?;
        writeln!(f, "{baselines_in_use} states used a baseline; {combined} records had their tallies combined")?;
        writeln!(f, "{} busy maps got a checkpoint", self.checkpoints)?;
        writeln!(f, "of increments that wrote twice, {repeated_once} ended once and {repeated_excused} had an excuse")?;
        write!(f, "{led} operations under a leader were linearizable")
    }
}
