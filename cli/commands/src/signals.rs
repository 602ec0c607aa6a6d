//! The signals that ask the program to stop: Ctrl-C, SIGTERM, or the end of the terminal.
//! Invariants: there is one catcher, which counts for all commands. A signal that comes twice
//! within a second counts once, because npm, timeout and others pass a Ctrl-C on to a program that
//! has it already. A third one counts again, so that an impatient person is heard. The end of the
//! terminal does not count for a program that was started to outlive it, as `nohup` does.

use std::io;
use std::sync::atomic::{AtomicI32, Ordering};
use std::sync::{Mutex, PoisonError, mpsc};
use std::time::{Duration, Instant};

use driftkv_user_io::terminal::ignores_hangup;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use tokio::runtime::{Builder, Runtime};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;

use crate::error::Failure;
use crate::style;

/// How long after a signal another one is taken for the same.
const ECHO_MAX: Duration = Duration::from_secs(1);

/// How many signals have counted since the catcher began. `None` before the first [`Signals`].
static COUNT: Mutex<Option<watch::Receiver<u64>>> = Mutex::new(None);
/// The number of the last signal that has counted.
static LAST: AtomicI32 = AtomicI32::new(SIGINT);

/// Waits for signals from its creation on.
#[derive(Debug)]
pub struct Signals {
    count: watch::Receiver<u64>,
    seen: u64,
}

impl Signals {
    /// Starts catching, if no other has done so.
    pub fn new() -> Result<Self, Failure> {
        let mut known = COUNT.lock().unwrap_or_else(PoisonError::into_inner);
        let count = match &*known {
            Some(count) => count.clone(),
            None => start().map_err(|error| Failure::failed(format!("cannot catch signals: {error}")))?,
        };
        *known = Some(count.clone());
        let seen = *count.borrow();
        Ok(Self { count, seen })
    }

    /// Waits for the next signal that counts.
    pub async fn next(&mut self) {
        let seen = self.seen;
        if self.count.wait_for(|count| *count > seen).await.is_err() {
            // Nobody catches signals any more, so none will come.
            std::future::pending::<()>().await;
        }
        self.seen += 1;
    }
}

/// Reports `failure`, and ends the process by the signal that has come. A shell takes an exit code to mean that
/// the program has dealt with Ctrl-C, and would go on with the next command of its script.
pub fn end_with(failure: &Failure) -> ! {
    style::report(failure);
    let number = LAST.load(Ordering::SeqCst);
    // The first process of a container cannot end itself by a signal.
    if std::process::id() != 1 {
        let _ = signal_hook::low_level::emulate_default_handler(number);
    }
    std::process::exit(128 + number)
}

/// Starts the catcher in a thread of its own. There it hears of each signal at once, however busy
/// the program is, and two signals do not become one.
fn start() -> io::Result<watch::Receiver<u64>> {
    let (sender, count) = watch::channel(0);
    let (begun, begins) = mpsc::channel();
    let work = move || match listen() {
        Ok((runtime, caught)) => {
            // The other end waits for this word.
            let _ = begun.send(Ok(()));
            catch(&runtime, caught, &sender);
        }
        Err(error) => drop(begun.send(Err(error))),
    };
    std::thread::Builder::new().name("signals".to_owned()).spawn(work)?;
    begins.recv().map_err(io::Error::other)??;
    Ok(count)
}

/// The signals that are caught.
struct Caught {
    interrupt: Signal,
    terminate: Signal,
    /// `None` if the program outlives its terminal.
    hangup: Option<Signal>,
}

impl Caught {
    /// Waits for any of them, and returns its number.
    async fn next(&mut self) -> i32 {
        let Caught { interrupt, terminate, hangup } = self;
        let hung_up = async {
            match hangup {
                Some(hangup) => hangup.recv().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            _ = interrupt.recv() => SIGINT,
            _ = terminate.recv() => SIGTERM,
            _ = hung_up => SIGHUP,
        }
    }
}

fn listen() -> io::Result<(Runtime, Caught)> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let entered = runtime.enter();
    // Order: ask before the signal is caught, because then nobody ignores it any more.
    let hangup = if ignores_hangup() { None } else { Some(signal(SignalKind::hangup())?) };
    let (interrupt, terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    drop(entered);
    Ok((runtime, Caught { interrupt, terminate, hangup }))
}

fn catch(runtime: &Runtime, mut caught: Caught, count: &watch::Sender<u64>) {
    let mut echo = Echo::default();
    runtime.block_on(async {
        loop {
            let number = caught.next().await;
            if echo.counts(Instant::now()) {
                LAST.store(number, Ordering::SeqCst);
                count.send_modify(|count| *count += 1);
            }
        }
    });
}

/// Recognises the second half of a doubled signal.
#[derive(Debug, Default)]
struct Echo {
    /// When the last signal counted. `None` if its echo has come already.
    last: Option<Instant>,
}

impl Echo {
    fn counts(&mut self, now: Instant) -> bool {
        let is_echo = self.last.is_some_and(|last| now.saturating_duration_since(last) < ECHO_MAX);
        self.last = (!is_echo).then_some(now);
        !is_echo
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::Echo;

    #[test]
    fn a_doubled_signal_counts_once_and_an_impatient_person_is_heard() {
        let begun = Instant::now();
        let counted = |times_ms: &[u64]| {
            let mut echo = Echo::default();
            let at = |ms: &u64| begun + Duration::from_millis(*ms);
            times_ms.iter().filter(|ms| echo.counts(at(ms))).copied().collect::<Vec<_>>()
        };
        assert_eq!(counted(&[0, 5]), [0]);
        assert_eq!(counted(&[0, 999, 1_500]), [0, 1_500], "the third counts");
        assert_eq!(counted(&[0, 5, 10]), [0, 10], "also within the same second");
        assert_eq!(counted(&[0, 1_000, 1_005]), [0, 1_000], "later ones are new, and may be doubled too");
    }
}
