//! The threads that read records for the engine, so that it does not wait for the disk.
//! Scans have threads of their own, so that no request for a key waits behind one.

use std::io;
use std::sync::mpsc as std_mpsc;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;

use driftkv_log::Reader;
use tokio::sync::mpsc;

use crate::store::uncached::{Read, Uncached};

/// So many reads of single keys can wait for the disk at once.
const KEY_THREADS: usize = 8;
/// Each of these asks the disk for a whole step of a scan at once.
const SCAN_THREADS: usize = 2;
/// How many results may wait for the engine. It bounds their memory.
const RESULTS_MAX: usize = 32;

type Order<T> = (T, Uncached);

/// The engine's end of the threads, which end when it is dropped. A `T` waits with each order, and returns with its
/// result.
pub(super) struct Readers<T> {
    keys: std_mpsc::Sender<Order<T>>,
    scans: std_mpsc::Sender<Order<T>>,
    results: mpsc::Receiver<(T, Read)>,
}

impl<T: Send + 'static> Readers<T> {
    /// Errors: the system cannot start another thread.
    pub(super) fn start(reader: &Reader) -> io::Result<Readers<T>> {
        let (done, results) = mpsc::channel(RESULTS_MAX);
        let pool = |name: &str, threads: usize| {
            let (orders, queue) = std_mpsc::channel::<Order<T>>();
            let queue = Arc::new(Mutex::new(queue));
            for _ in 0..threads {
                let (queue, reader, done) = (Arc::clone(&queue), reader.clone(), done.clone());
                let next = move || queue.lock().unwrap_or_else(PoisonError::into_inner).recv();
                thread::Builder::new().name(name.to_owned()).spawn(move || {
                    while let Ok((waiting, wanted)) = next()
                        && done.blocking_send((waiting, wanted.read(&reader))).is_ok()
                    {}
                })?;
            }
            io::Result::Ok(orders)
        };
        Ok(Readers { keys: pool("driftkv-read", KEY_THREADS)?, scans: pool("driftkv-scan", SCAN_THREADS)?, results })
    }

    /// Has `wanted` read. The caller bounds the number of orders.
    pub(super) fn order(&self, waiting: T, wanted: Uncached) {
        // The threads live as long as this end does.
        let _ = if wanted.is_scan { &self.scans } else { &self.keys }.send((waiting, wanted));
    }

    /// Waits for the next result. It is cancel safe.
    pub(super) async fn next(&mut self) -> (T, Read) {
        match self.results.recv().await {
            Some(result) => result,
            None => std::future::pending().await,
        }
    }

    /// The results that are there now.
    pub(super) fn ready(&mut self) -> impl Iterator<Item = (T, Read)> {
        std::iter::from_fn(|| self.results.try_recv().ok()).take(RESULTS_MAX)
    }
}
