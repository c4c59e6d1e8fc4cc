//! Cancellation in edition 1, which is delivered once, after the calls in flight.

use super::{Machine, OpenStep};
use crate::workflow::record::{self, Record};

/// The number of turns that may start steps while a cancellation waits for calls.
const MAX_POSTPONEMENTS: usize = 8;

#[derive(Default)]
pub struct Cancellation {
    /// Set from the cancellation until it is delivered.
    cancelling: bool,
    pub shielded: bool,
    pub sparing: bool,
    postponed: usize,
}

impl Machine {
    /// Accounts for a turn, and for the step that its event has closed.
    pub(super) fn track_cancel(&mut self, event: &Record, step: Option<OpenStep>, reacted: bool) {
        let (spared, forwarded) = step.map(|s| (s.spared, s.forwarded)).unwrap_or_default();
        self.edition1.cancelling |= event.kind == record::CANCEL;
        self.edition1.sparing = spared;
        self.edition1.postponed += usize::from(reacted && !spared && self.cancel_due());
        let cancelled =
            event.flags & if forwarded { record::FAILED } else { record::CANCELLED } != 0;
        if cancelled && (forwarded || reacted) {
            self.deliver_cancel(true);
        }
    }

    fn cancel_due(&self) -> bool {
        self.edition1.cancelling && (!self.edition1.shielded || self.interrupting)
    }

    pub(super) fn cancels(&self, step: &OpenStep) -> bool {
        self.cancel_due() && (!step.spared || self.interrupting)
    }

    fn awaits_call(&self, step: &OpenStep) -> bool {
        step.is_call() && !step.spared && !self.interrupting
    }

    pub(super) fn withholds(&self, step: usize) -> bool {
        let Some(step) = self.open.get(&step).filter(|s| self.cancels(s)) else { return false };
        if step.command.kind >= record::SLEEP {
            return !step.aborted;
        }
        let unknown = |s: &OpenStep| {
            s.forwarded && !s.aborted
                || self.awaits_call(s) && self.edition1.postponed < MAX_POSTPONEMENTS
        };
        step.aborted && !self.interrupting && self.open.values().any(unknown)
    }

    pub(super) fn offer_cancel(&mut self) {
        if !self.cancel_due() {
            return;
        }
        if !self.open.values().any(|s| s.decided() || self.awaits_call(s)) {
            self.deliver_cancel(false);
        } else if self.edition1.postponed >= MAX_POSTPONEMENTS && !self.interrupting {
            self.cancel_steps(true);
        }
    }

    fn deliver_cancel(&mut self, noticed: bool) {
        let waits = noticed || !self.open.values().any(|s| s.child && !s.spared);
        if self.cancel_due() && (self.cancel_steps(waits) || noticed) {
            (self.edition1.cancelling, self.interrupting) = (false, false);
        }
    }

    /// Reports whether a step has failed.
    fn cancel_steps(&mut self, waits: bool) -> bool {
        let mut failed = false;
        for step in self.steps(|step| self.cancels(step) && !step.decided()) {
            self.cancel_child(step);
            if waits && self.open[&step].command.kind >= record::SLEEP || self.interrupting {
                self.abort(step);
                failed = true;
            }
        }
        failed
    }
}
