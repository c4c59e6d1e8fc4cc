//! Cancels, interrupts and kills a run. In edition 2, the guest fails its own sleeps and waits.

use super::{Action, Caller, Machine};
use crate::Error;
use crate::workflow::record::{self, Record};

/// How long the calls of a stopped run can still finish, in milliseconds.
const GRACE_PERIOD: i64 = 60_000;
/// Names the timer of that period.
pub const GRACE_STEP: usize = usize::MAX;

const UNKNOWN: &str = "the run was cancelled during this call, whose outcome is unknown";

impl Machine {
    pub fn cancel(&mut self, interrupt: bool) {
        self.cause = None;
        if !self.cancelled || interrupt && !self.interrupting {
            self.end_due_sleeps();
            (self.cancelled, self.interrupting) = (true, interrupt);
            self.enqueue(Record::new(record::CANCEL));
        }
    }

    /// The caller that started the run cancels it. Any other only stops waiting.
    pub fn cancel_from(&mut self, caller: Option<Caller>) {
        match self.callers.iter().position(|other| *other == caller) {
            Some(_) if caller == self.parent => self.cancel(false),
            Some(i) => self.actions.push(Action::Notify(
                self.callers.remove(i),
                Record::cancellation(Error::cancelled()),
            )),
            None => {}
        }
    }

    pub fn kill(&mut self, reason: &str) {
        self.steps(|_| true).for_each(|step| self.cancel_child(step));
        self.finish(Record::cancellation(format_args!("the run was killed: {reason}")));
    }

    pub(super) fn stop(&mut self) {
        let interrupt = std::mem::take(&mut self.interrupting);
        self.streams.retain(|_, stream| stream.shielded && !interrupt);
        for step in self.steps(|s| interrupt || !s.has(record::SHIELDED)) {
            self.cancel_child(step);
            if interrupt {
                self.abort(step);
            }
        }
        let timer = Record { step: GRACE_STEP, time: GRACE_PERIOD, ..Record::new(record::SLEEP) };
        self.actions.push(Action::Start(self.generation, timer));
    }

    pub(super) fn end_grace(&mut self) {
        self.steps(|s| s.is_call() && !s.has(record::SHIELDED)).for_each(|step| self.abort(step));
    }

    /// Fails a step with the cancellation.
    pub(super) fn abort(&mut self, step: usize) {
        let open = self.open.get_mut(&step).filter(|s| !s.decided() && !s.is_handler());
        let Some(open) = open else { return };
        let unknown = self.scoped && open.is_call();
        let text = if unknown { UNKNOWN.into() } else { Error::cancelled().to_string() };
        let extensions = if open.is_call() { super::unknown::header() } else { Vec::new() };
        (open.resolved, open.aborted) = (true, true);
        self.inbox.retain(|event| event.step != step);
        self.enqueue(Record { step, extensions, ..Record::cancellation(text) });
    }

    pub(super) fn cancel_child(&mut self, step: usize) {
        if let Some(open) =
            self.open.get_mut(&step).filter(|s| s.child && !s.forwarded && !s.resolved)
        {
            open.forwarded = true;
            self.actions.push(Action::CancelChild(self.generation, open.command.clone()));
        }
    }
}
