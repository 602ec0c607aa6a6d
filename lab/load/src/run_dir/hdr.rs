//! Writes HdrHistogram interval logs, with one histogram per second. Each kind of operation has a
//! log of its service times, and in an open loop also one of its response times.
//! The format is V2. Values are in nanoseconds, because `HistogramLogProcessor` expects them so and
//! prints milliseconds. A censored value is recorded as the time that was waited for it.
//! Invariant: each interval is appended when it is over. A run that is killed keeps the seconds
//! before.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use hdrhistogram::Histogram;
use hdrhistogram::serialization::V2DeflateSerializer;
use hdrhistogram::serialization::interval_log::IntervalLogWriterBuilder;

use super::{FileError, RunDir};
use crate::client::{Latency, Stats};
use crate::plan::{Action, Pace, Plan};

/// The largest value of each interval also stands beside its histogram, in milliseconds.
const MAX_DIVISOR: f64 = 1e6;

/// The logs of a run.
pub(crate) struct HdrLogs {
    logs: Vec<Log>,
    serializer: V2DeflateSerializer,
    /// The interval that is written, in nanoseconds.
    interval: Histogram<u64>,
}

struct Log {
    path: PathBuf,
    file: File,
    action: Action,
    is_response: bool,
}

impl HdrLogs {
    /// Creates the logs for `plan`, which starts at `now`. A closed loop has no response times.
    pub(crate) fn create(dir: &RunDir, plan: &Plan, now: SystemTime) -> Result<Self, FileError> {
        let folder = dir.path().join("hdr");
        fs::create_dir(&folder).map_err(FileError::at(&folder))?;
        let is_open = matches!(plan.pace, Pace::Open { .. });
        let mut logs = Vec::new();
        for action in Action::ALL.into_iter().filter(|action| plan.workload.mix.share(*action) > 0) {
            for (what, is_response) in [("response", true), ("service", false)] {
                if is_response && !is_open {
                    continue;
                }
                let path = folder.join(format!("{}-{what}.hlog", action.name()));
                let file = begin(&path, action, what, now).map_err(FileError::at(&path))?;
                logs.push(Log { path, file, action, is_response });
            }
        }
        let interval = Histogram::new(3).map_err(|error| FileError::at(&folder)(other(&error)))?;
        Ok(Self { logs, serializer: V2DeflateSerializer::new(), interval })
    }

    /// Appends an interval. It began `start` after the beginning of the run and lasted for
    /// `length`.
    pub(crate) fn add(&mut self, start: Duration, length: Duration, stats: &Stats) -> Result<(), FileError> {
        for log in &mut self.logs {
            let op = stats.op(log.action);
            let latency = if log.is_response { &op.response } else { &op.service };
            put_ns(latency, &mut self.interval);
            let line = line(&mut self.serializer, &self.interval, start, length);
            line.and_then(|line| log.file.write_all(&line)).map_err(FileError::at(&log.path))?;
        }
        Ok(())
    }
}

fn begin(path: &PathBuf, action: Action, what: &str, now: SystemTime) -> io::Result<File> {
    let mut head = Vec::new();
    IntervalLogWriterBuilder::new()
        .add_comment("[Histogram log format version 1.3]")
        .add_comment(&format!("driftkv lab: {what} time of {}, in nanoseconds", action.name()))
        .with_max_value_divisor(MAX_DIVISOR)
        .with_start_time(now)
        .with_base_time(now)
        .begin_log_with(&mut head, &mut V2DeflateSerializer::new())?;
    let mut file = OpenOptions::new().create_new(true).append(true).open(path)?;
    file.write_all(&head)?;
    Ok(file)
}

/// Puts the values of `latency` into `interval`, in nanoseconds and in place of its own.
fn put_ns(latency: &Latency, interval: &mut Histogram<u64>) {
    interval.reset();
    for value in latency.histogram().iter_recorded() {
        let (ns, count) = (value.value_iterated_to().saturating_mul(1_000), value.count_at_value());
        // This makes the histogram grow. The saturating call would cut the value instead.
        if interval.record_n(ns, count).is_err() {
            interval.saturating_record_n(ns, count);
        }
    }
}

fn line(
    serializer: &mut V2DeflateSerializer,
    histogram: &Histogram<u64>,
    start: Duration,
    length: Duration,
) -> io::Result<Vec<u8>> {
    let mut text = Vec::new();
    let mut log =
        IntervalLogWriterBuilder::new().with_max_value_divisor(MAX_DIVISOR).begin_log_with(&mut text, serializer)?;
    log.write_histogram(histogram, start, length, None).map_err(|error| other(&error))?;
    // The writer repeats its comments, which the file has at its top.
    let lines = text.split_inclusive(|byte| *byte == b'\n');
    Ok(lines.filter(|line| !line.starts_with(b"#")).flatten().copied().collect())
}

fn other(error: &impl ToString) -> io::Error {
    io::Error::other(error.to_string())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::time::Duration;

    use base64::Engine;
    use hdrhistogram::Histogram;
    use hdrhistogram::serialization::interval_log::{IntervalLogIterator, LogEntry};
    use hdrhistogram::serialization::{Deserializer, V2DeflateSerializer};

    use super::{line, put_ns};
    use crate::client::Latency;

    /// The unit of HdrHistogram's own tools. They divide by a million and print milliseconds.
    #[test]
    fn values_are_logged_in_nanoseconds_and_the_greatest_one_in_milliseconds() {
        let mut latency = Latency::new(Duration::from_secs(5));
        for us in [200, 3_000, 2_000_000] {
            latency.record(Duration::from_micros(us));
        }
        let mut interval = Histogram::new(3).unwrap();
        put_ns(&latency, &mut interval);
        let line = line(&mut V2DeflateSerializer::new(), &interval, Duration::ZERO, Duration::from_secs(1)).unwrap();
        let mut entries = IntervalLogIterator::new(&line);
        let Some(Ok(LogEntry::Interval(logged))) = entries.next() else { unreachable!("it is one interval") };
        let bytes = base64::engine::general_purpose::STANDARD.decode(logged.encoded_histogram()).unwrap();
        let read: Histogram<u64> = Deserializer::new().deserialize(&mut bytes.as_slice()).unwrap();
        let is_near = |value: f64, expected: f64| (value / expected - 1.0).abs() < 0.002;
        for (quantile, ns) in [(0.1, 200_000.0), (0.5, 3_000_000.0), (1.0, 2_000_000_000.0)] {
            let value = read.value_at_quantile(quantile) as f64;
            assert!(is_near(value, ns), "{value} instead of {ns}");
        }
        assert!(is_near(logged.max(), 2_000.0), "{}", logged.max());
        assert!(entries.next().is_none());
    }
}
