//! Writes the history of a run. A thread of its own appends the records, which reach it through a
//! bounded queue.
//! Invariants: the file only ever receives whole lines, each at most a second after its record
//! came. The end is synced to disk.
//! A write error ends the run, because a history with holes proves nothing.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use driftkv_judge::history::{Header, Record};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

#[cfg(test)]
mod tests;

/// The number of records that may wait. They take about 4 MiB.
const QUEUE_MAX: usize = 8 * 1024;
const BATCH_MAX: usize = 256;
const BUFFER_BYTES: usize = 256 * 1024;
const FLUSH_INTERVAL: Duration = Duration::from_millis(500);

/// The size of a complete history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Written {
    /// The number of records, without the header.
    pub records: u64,
    /// The size of the file.
    pub bytes: u64,
}

/// Sends records to the thread that writes the history.
#[derive(Debug)]
pub(crate) struct Writer {
    queue: mpsc::Sender<Message>,
}

#[derive(Debug)]
enum Message {
    Record(Box<Record>),
    End(oneshot::Sender<io::Result<Written>>),
}

impl Writer {
    /// Creates the file at `path`, which must not exist yet, and writes `header` to it. Sets `stop`
    /// when a write fails.
    ///
    /// Needs a tokio runtime.
    pub(crate) fn create(path: &Path, header: &Header, stop: Arc<AtomicBool>) -> io::Result<Self> {
        Self::begin(OpenOptions::new().write(true).create_new(true).open(path)?, header, stop)
    }

    fn begin(file: File, header: &Header, stop: Arc<AtomicBool>) -> io::Result<Self> {
        let mut lines = Lines { file, buffer: Vec::new(), flushed: Instant::now(), records: 0, bytes: 0 };
        lines.add(header)?;
        lines.flush()?;
        let (queue, messages) = mpsc::channel(QUEUE_MAX);
        // The timer is the thread's own. That of the program may end before the last record came.
        let runtime = Builder::new_current_thread().enable_time().build()?;
        tokio::task::spawn_blocking(move || append(lines, messages, &runtime, &stop));
        Ok(Self { queue })
    }

    /// Adds a record. Waits while the queue is full.
    pub(crate) async fn push(&self, record: Record) {
        // This cannot fail, because the thread outlives every sender.
        let _ = self.queue.send(Message::Record(Box::new(record))).await;
    }

    /// Like `push`, for a thread that may block.
    pub(crate) fn push_blocking(&self, record: Record) {
        let _ = self.queue.blocking_send(Message::Record(Box::new(record)));
    }

    /// Writes and syncs everything that was pushed.
    ///
    /// Errors: this or an earlier write failed.
    pub(crate) async fn end(&self) -> io::Result<Written> {
        let (done, answer) = oneshot::channel();
        let _ = self.queue.send(Message::End(done)).await;
        answer.await.unwrap_or_else(|_| Err(io::Error::other("the writer of the history ended too early")))
    }
}

fn append(mut lines: Lines, mut messages: mpsc::Receiver<Message>, runtime: &Runtime, stop: &AtomicBool) {
    let mut outcome = Ok(());
    let mut batch = Vec::with_capacity(BATCH_MAX);
    loop {
        let left = FLUSH_INTERVAL.saturating_sub(lines.flushed.elapsed());
        let received = runtime.block_on(async { timeout(left, messages.recv_many(&mut batch, BATCH_MAX)).await });
        if received == Ok(0) {
            return;
        }
        for message in batch.drain(..) {
            match message {
                Message::Record(record) => outcome = outcome.and_then(|()| lines.record(&record)),
                Message::End(done) => {
                    let written = outcome.and_then(|()| lines.end());
                    let _ = done.send(written);
                    return;
                }
            }
        }
        if lines.is_due() {
            outcome = outcome.and_then(|()| lines.flush());
        }
        if outcome.is_err() {
            stop.store(true, Ordering::Relaxed);
        }
    }
}

/// The file, and a buffer of whole lines that are not written yet.
struct Lines {
    file: File,
    buffer: Vec<u8>,
    flushed: Instant,
    records: u64,
    bytes: u64,
}

impl Lines {
    fn record(&mut self, record: &Record) -> io::Result<()> {
        self.records += 1;
        self.add(record)
    }

    fn add(&mut self, line: &impl serde::Serialize) -> io::Result<()> {
        serde_json::to_writer(&mut self.buffer, line)?;
        self.buffer.push(b'\n');
        if self.buffer.len() >= BUFFER_BYTES { self.flush() } else { Ok(()) }
    }

    fn is_due(&self) -> bool {
        self.flushed.elapsed() >= FLUSH_INTERVAL
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.write_all(&self.buffer)?;
        self.bytes += self.buffer.len() as u64;
        self.buffer.clear();
        self.flushed = Instant::now();
        Ok(())
    }

    fn end(&mut self) -> io::Result<Written> {
        self.flush()?;
        self.file.sync_all()?;
        Ok(Written { records: self.records, bytes: self.bytes })
    }
}
