//! Counts the instructions and the time of scripts, which all run on the engine's thread.
//!
//! - A script has a budget of instructions, and the scripts of one transaction share one of processor time.
//! - Scripts get half of the engine's time, and the users who run some share that evenly. A user who is ahead of
//!   that must pause before the next transaction.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::time::{Duration, Instant};

use bytes::Bytes;
use driftkv_core::redis::Invocation;
use rustix::time::{ClockId, clock_gettime};

const INSTRUCTIONS_MAX: u32 = 100_000;
const PROCESSOR_TIME_MAX: Duration = Duration::from_millis(100);
/// How far a user may be ahead.
const BURST: Duration = Duration::from_millis(100);
/// A share is one of the wall clock. By processor time, scripts would never pause on a node that gets less than half a
/// processor. But a process that stood still is charged at most so many times its processor time.
const SLOWDOWN_MAX: u32 = 20;

thread_local! {
    static PAUSES: RefCell<Pauses> = RefCell::default();
    /// When the first script of the running transaction began, by the wall clock and by the processor's.
    static TRANSACTION: Cell<Option<(Instant, Duration)>> = const { Cell::new(None) };
}

/// What one script has used.
pub(super) struct Budget {
    /// When it began, by the wall clock and by the processor's.
    began: (Instant, Duration),
    transaction: (Instant, Duration),
    instructions: Cell<u32>,
    exceeded: Cell<Option<&'static str>>,
}

/// Until when each user would have to pause to be back at an even share.
#[derive(Default)]
struct Pauses(HashMap<Bytes, Instant>);

impl Budget {
    /// `None` if the user must pause.
    pub(super) fn begin(invocation: Invocation) -> Option<Budget> {
        let began = (Instant::now(), processor_time());
        if invocation.is_first && PAUSES.with_borrow(|pauses| pauses.is_due(invocation.user, began.0)) {
            return None;
        }
        let transaction = TRANSACTION.get().filter(|_| !invocation.is_first).unwrap_or(began);
        TRANSACTION.set(Some(transaction));
        Some(Budget { began, transaction, instructions: Cell::new(0), exceeded: Cell::new(None) })
    }

    /// Errors: the budget that is exceeded.
    pub(super) fn spend(&self, instructions: u32) -> Result<(), &'static str> {
        let (began, used_before) = self.transaction;
        self.instructions.set(self.instructions.get() + instructions);
        if self.instructions.get() > INSTRUCTIONS_MAX {
            self.exceeded.set(Some("100,000 instructions"));
        // The wall clock is cheaper to read, and a thread that had to wait must not count as slow.
        } else if began.elapsed() > PROCESSOR_TIME_MAX && processor_time() > used_before + PROCESSOR_TIME_MAX {
            self.exceeded.set(Some("100 ms of processor time for the scripts of a transaction"));
        }
        self.exceeded.get().map_or(Ok(()), Err)
    }

    /// Charges the user, and returns the budget that was exceeded, if any.
    pub(super) fn end(&self, invocation: Invocation) -> Option<&'static str> {
        let took = self.began.0.elapsed().min(processor_time().saturating_sub(self.began.1) * SLOWDOWN_MAX);
        PAUSES.with_borrow_mut(|pauses| pauses.charge(invocation.user, self.began.0, took));
        self.exceeded.get()
    }
}

impl Pauses {
    fn is_due(&self, user: &Bytes, now: Instant) -> bool {
        self.0.get(user).is_some_and(|until| *until > now + BURST)
    }

    fn charge(&mut self, user: &Bytes, began: Instant, took: Duration) {
        self.0.retain(|_, until| *until > began);
        let from = self.0.remove(user).unwrap_or(began);
        let user_count = self.0.len() as u32 + 1;
        // A copy keeps the name from holding on to the buffer of a whole message.
        self.0.insert(Bytes::copy_from_slice(user), from + took * 2 * user_count);
    }
}

fn processor_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().unwrap_or_default()
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
pub(super) mod tests {
    use super::*;

    /// Begins a transaction on this thread whose further scripts have an hour more.
    pub fn begin_untimed_transaction() {
        TRANSACTION.set(Some((Instant::now(), processor_time() + Duration::from_secs(3_600))));
    }

    #[test]
    fn only_the_user_who_is_ahead_pauses_and_two_of_them_share_one_half() {
        let (mut pauses, now, [first, second]) = (Pauses::default(), Instant::now(), ["a", "b"].map(Bytes::from));
        pauses.charge(&first, now, BURST);
        assert!(pauses.is_due(&first, now) && !pauses.is_due(&second, now) && !pauses.is_due(&first, now + BURST));
        pauses.charge(&second, now, BURST);
        assert!(pauses.is_due(&second, now + 2 * BURST) && !pauses.is_due(&second, now + 3 * BURST));
    }

    #[test]
    fn a_transaction_does_not_pause_for_its_own_scripts_but_they_share_its_time() {
        let name = &Bytes::new();
        let begin = |is_first| Budget::begin(Invocation { key: name, user: name, is_first });
        let first = begin(true).unwrap();
        while first.spend(0).is_ok() {}
        PAUSES.with_borrow_mut(|pauses| pauses.charge(name, Instant::now(), Duration::from_secs(600)));
        assert!(begin(false).unwrap().spend(0).unwrap_err().contains("processor time"));
        assert!(begin(true).is_none());
    }
}
