//! Shows a race the results that have already arrived in their order, so that the earliest wins.

use std::{cell::Cell, task::Poll};

thread_local! {
    /// Results that arrived after this position are hidden.
    static HORIZON: Cell<usize> = const { Cell::new(usize::MAX) };
    /// The earliest hidden result that a step has been asked for.
    static NEXT: Cell<Option<usize>> = const { Cell::new(None) };
}

/// Reports whether a step must not return its result yet.
pub fn hidden(arrival: usize) -> bool {
    let hidden = arrival > HORIZON.get();
    if hidden {
        NEXT.set(Some(NEXT.get().map_or(arrival, |next| next.min(arrival))));
    }
    hidden
}

/// Calls `poll` with one more visible result each time, until it is ready or has seen them all.
pub fn in_order<T>(mut poll: impl FnMut() -> Poll<T>) -> Poll<T> {
    let (outer_horizon, outer_next) = (HORIZON.get(), NEXT.get());
    let mut horizon = 0;
    loop {
        HORIZON.set(horizon);
        NEXT.set(None);
        let output = poll();
        HORIZON.set(outer_horizon);
        match NEXT.replace(outer_next) {
            Some(next) if output.is_pending() && !hidden(next) => horizon = next,
            _ => return output,
        }
    }
}
