//! Decides how many threads work for the async runtime of a program.
//! `TOKIO_WORKER_THREADS` sets this for all programs that use Tokio. Tokio itself panics if it
//! cannot read the variable, so the programs read it here and tell Tokio the number.

use std::num::NonZeroUsize;
use std::thread::available_parallelism;

/// The number that the environment asks for, or else one thread for each processor.
pub fn count() -> usize {
    asked().unwrap_or_else(processors)
}

/// The number that the environment asks for, if it does.
pub fn asked() -> Option<usize> {
    std::env::var("TOKIO_WORKER_THREADS").ok().and_then(|text| read(&text)).map(NonZeroUsize::get)
}

/// How many processors this process may use.
pub fn processors() -> usize {
    available_parallelism().map_or(1, NonZeroUsize::get)
}

/// `None`: the text is no number of threads.
fn read(text: &str) -> Option<NonZeroUsize> {
    text.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::{count, read};

    #[test]
    fn what_is_no_number_of_threads_is_ignored() {
        assert_eq!(read(" 3 ").unwrap().get(), 3);
        for text in ["", "0", "-1", "x", "1.5"] {
            assert_eq!(read(text), None, "{text:?}");
        }
        assert!(count() > 0);
    }
}
