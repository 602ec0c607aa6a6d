//! Linearizability of registers with unique values, exactly and in O(n log n) (Gibbons & Korach
//! 1997).
//! A cluster is a write with its reads; `f` is its smallest end, and `s` its largest start. Phantom
//! and future reads are refused first. Then the history is atomic unless two clusters are in
//! conflict, which means that the `f` of each lies before the `s` of the other.
//!
//! This is the known zone test in one condition. Two forward zones (f < s) are in conflict if they
//! overlap. A forward and a backward zone are in conflict if the backward one lies inside the
//! forward one. Two backward zones never are, because f1 < s2 <= f2 < s1 <= f1 is impossible.
//!
//! A write of unknown outcome is dropped if no read returned it. Otherwise it happened, and has no
//! end.
//! Invariant: the witness has at most six operations, and they alone are not linearizable. So it is
//! a proof by itself.

use foldhash::HashMap;

use super::account::{BEFORE_ALL, Key, NEVER, OpKind, Operation, Seen, Value};

/// A write with its reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cluster {
    /// The value that was written.
    pub value: Value,
    /// The place of the write among the key's operations; `None` for the initial value.
    pub write: Option<usize>,
    /// The smallest end, and the place of the operation that has it.
    pub first_end: (i64, Option<usize>),
    /// The largest start, and the place of the operation that has it.
    pub last_start: (i64, Option<usize>),
    /// The number of reads.
    pub reads: usize,
}

/// The key is not a register with unique values, so zones cannot judge it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NotApplicable;

/// What is wrong with a history. Operations are named by their places among the key's operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// A read of a value that nobody wrote.
    Phantom(usize),
    /// A read that ended before its write began.
    Future {
        /// The read.
        read: usize,
        /// The write.
        write: usize,
    },
    /// Two clusters, by their places among the clusters. Each would have to be over before the
    /// other.
    Conflict(usize, usize),
}

/// Groups the operations of `key` into clusters, and reports the first phantom or future read.
pub fn clusters(key: &Key) -> Result<(Vec<Cluster>, Option<Fault>), NotApplicable> {
    let mut found = vec![Cluster::initial(key.initial)];
    let mut places = HashMap::from_iter([(key.initial, 0_usize)]);
    for (place, operation) in key.operations.iter().enumerate() {
        match &operation.did {
            OpKind::Write(value) => {
                // With two writes of one value, nobody knows which of them a read returned.
                if places.insert(*value, found.len()).is_some() {
                    return Err(NotApplicable);
                }
                found.push(Cluster::from_write(*value, place, operation));
            }
            OpKind::Read(Seen::One(_) | Seen::Anything) => {}
            _ => return Err(NotApplicable),
        }
    }
    let mut fault = None;
    for (place, operation) in key.operations.iter().enumerate() {
        let OpKind::Read(Seen::One(value)) = &operation.did else { continue };
        match places.get(value).and_then(|cluster| found.get_mut(*cluster)) {
            Some(cluster) => {
                cluster.add(place, operation);
                fault = fault.or_else(|| cluster.future(key, place, operation));
            }
            None => fault = fault.or(Some(Fault::Phantom(place))),
        }
    }
    found.retain(|cluster| cluster.reads > 0 || cluster.is_acknowledged(key));
    Ok((found, fault))
}

/// The clusters of `key`, and the first fault found. Without a fault, `key` is linearizable.
pub fn check(key: &Key) -> Result<(Vec<Cluster>, Option<Fault>), NotApplicable> {
    let (clusters, fault) = clusters(key)?;
    let fault = fault.or_else(|| conflict(&clusters));
    Ok((clusters, fault))
}

/// Finds two clusters in conflict.
pub fn conflict(clusters: &[Cluster]) -> Option<Fault> {
    let ends = Ends::new(clusters);
    let ahead = |(place, cluster): (usize, &Cluster)| {
        let (start, other) = ends.latest_start(cluster.last_start.0, place)?;
        (start > cluster.first_end.0).then_some(Fault::Conflict(place, other))
    };
    clusters.iter().enumerate().find_map(ahead)
}

/// The operations that prove `fault`, in the order of their starts. There are at most six.
pub fn witness(key: &Key, clusters: &[Cluster], fault: Fault) -> Vec<usize> {
    let mut places = match fault {
        Fault::Phantom(read) => vec![read],
        Fault::Future { read, write } => vec![read, write],
        Fault::Conflict(one, other) => {
            let both = [one, other].into_iter().filter_map(|place| clusters.get(place));
            both.flat_map(|cluster| [cluster.write, cluster.first_end.1, cluster.last_start.1]).flatten().collect()
        }
    };
    places.sort_unstable_by_key(|place| (key.operations.get(*place).map(|operation| operation.start), *place));
    places.dedup();
    places
}

impl Cluster {
    fn initial(value: Value) -> Self {
        Self { value, write: None, first_end: (BEFORE_ALL, None), last_start: (BEFORE_ALL, None), reads: 0 }
    }

    fn from_write(value: Value, place: usize, write: &Operation) -> Self {
        let (first_end, last_start) = ((write.end, Some(place)), (write.start, Some(place)));
        Self { value, write: Some(place), first_end, last_start, reads: 0 }
    }

    fn add(&mut self, place: usize, read: &Operation) {
        self.reads += 1;
        if read.end < self.first_end.0 {
            self.first_end = (read.end, Some(place));
        }
        if read.start > self.last_start.0 {
            self.last_start = (read.start, Some(place));
        }
    }

    fn future(&self, key: &Key, place: usize, read: &Operation) -> Option<Fault> {
        let write = self.write?;
        let began = key.operations.get(write)?.start;
        (read.end < began).then_some(Fault::Future { read: place, write })
    }

    fn is_acknowledged(&self, key: &Key) -> bool {
        self.write.and_then(|write| key.operations.get(write)).is_none_or(|write| write.end < NEVER)
    }
}

/// An index of clusters by their first ends. It knows the latest starts among the clusters up to
/// each end, so a bisection finds whatever is in conflict with a cluster.
pub struct Ends {
    by_end: Vec<i64>,
    /// For each cluster, the two latest starts among it and the clusters before it.
    latest: Vec<[(i64, usize); 2]>,
}

impl Ends {
    /// Builds the index, which sorts the clusters once.
    pub fn new(clusters: &[Cluster]) -> Self {
        let mut order: Vec<_> = clusters
            .iter()
            .enumerate()
            .map(|(place, cluster)| (cluster.first_end.0, cluster.last_start.0, place))
            .collect();
        order.sort_unstable();
        let mut two = [(i64::MIN, usize::MAX); 2];
        let mut latest = Vec::with_capacity(order.len());
        for (_, start, place) in &order {
            let [first, second] = two;
            two = match *start {
                start if start > first.0 => [(start, *place), first],
                start if start > second.0 => [first, (start, *place)],
                _ => two,
            };
            latest.push(two);
        }
        Self { by_end: order.into_iter().map(|(end, _, _)| end).collect(), latest }
    }

    /// The latest start among the clusters whose first end is before `time`, and the place of that
    /// cluster. Ignores the cluster at `except`.
    pub fn latest_start(&self, time: i64, except: usize) -> Option<(i64, usize)> {
        let count = self.by_end.partition_point(|end| *end < time);
        let two = self.latest.get(count.checked_sub(1)?)?;
        two.iter().copied().find(|(_, place)| *place != except && *place != usize::MAX)
    }
}
