//! Detects a combinator that is dropped with signals among its partial results. Combinators do not
//! know their run, so they share these variables with the one that is being polled.

use std::cell::Cell;

thread_local! {
    /// Counts the signals that steps have returned.
    pub static TAKEN: Cell<u64> = const { Cell::new(0) };
    /// Set if an `all` has returned a cancellation, until the next step.
    pub static CANCELLED: Cell<bool> = const { Cell::new(false) };
    pub static LOST: Cell<bool> = const { Cell::new(false) };
}

/// Whether a member of an unfinished combinator has taken a signal.
#[derive(Default)]
pub struct Partial(bool);

impl Partial {
    pub fn watch<T>(&mut self, poll: impl FnOnce() -> T) -> T {
        let (before, output) = (TAKEN.get(), poll());
        self.0 |= TAKEN.get() != before;
        output
    }

    pub fn finish<T>(mut self, output: T) -> T {
        self.0 = false;
        output
    }
}

impl Drop for Partial {
    fn drop(&mut self) {
        LOST.set(LOST.get() || self.0);
    }
}
