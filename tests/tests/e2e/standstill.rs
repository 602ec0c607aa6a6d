//! Measures for how long this machine keeps any program from making a write durable. Kubernetes, its etcd
//! and all pods share one disk here, and starting or removing a container can stop it for seconds. No store
//! can answer a write then, so a scenario that limits a pause leaves this time out.

use std::io::Write;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// The time between two synced writes.
const INTERVAL: Duration = Duration::from_millis(20);
/// A write that takes longer was held up.
const USUAL_MAX: Duration = Duration::from_millis(100);
/// Delays that lie so close together can hit the same request.
const WINDOW: Duration = Duration::from_secs(3);

/// A measurement that is under way.
pub struct Standstill {
    running: mpsc::Sender<()>,
    delays: JoinHandle<Vec<(Instant, Duration)>>,
}

impl Standstill {
    /// Begins to sync small writes to the disk that has the volumes of the test cluster.
    pub fn watch() -> Standstill {
        let (running, ended) = mpsc::channel();
        let delays = std::thread::spawn(move || {
            let mut file = tempfile::tempfile().expect("a temporary file");
            let (mut delays, mut due) = (Vec::new(), Instant::now() + INTERVAL);
            while ended.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                file.write_all(&[0; 256]).and_then(|()| file.sync_data()).expect("a disk that works");
                delays.extend(Some((due, due.elapsed())).filter(|(_, took)| *took > USUAL_MAX));
                due = Instant::now() + INTERVAL;
            }
            delays
        });
        Standstill { running, delays }
    }

    /// Ends the measurement, and returns the most time that one request can have lost.
    pub fn longest(self) -> Duration {
        drop(self.running);
        let delays = self.delays.join().expect("the measurement ends");
        let from = |start: Instant| delays.iter().filter(move |(at, _)| (start..start + WINDOW).contains(at));
        delays.iter().map(|(start, _)| from(*start).map(|(_, took)| *took).sum()).max().unwrap_or_default()
    }
}
