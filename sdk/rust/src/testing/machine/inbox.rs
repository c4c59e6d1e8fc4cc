//! The events that a run has not handled, in order of arrival, and the senders of its updates.

use super::{Action, Caller, Machine, cancel::GRACE_STEP, failure};
use crate::workflow::record::{self, Record};
use std::collections::BTreeMap;

impl Machine {
    /// Returns the arrival of a signal or an update.
    pub fn signal(&mut self, name: &str, content: Record) -> i64 {
        self.end_due_sleeps();
        self.enqueue(Record { name: name.into(), ..content });
        self.clock
    }

    /// Ignores a result for an earlier generation or a closed step.
    pub fn resolve(&mut self, generation: usize, step: usize, result: Record) {
        if generation != self.generation {
            return;
        }
        let Some(result) = self.receive_part(step, result) else { return };
        let result = self.judge(step, result);
        match self.open.get_mut(&step).filter(|open| !open.resolved) {
            None if step == GRACE_STEP => self.end_grace(),
            None => {}
            Some(open) => {
                (open.resolved, open.aborted) = (true, open.forwarded && result.flags != 0);
                match open.due {
                    Some(due) => self.enqueue_at(due * 1000, Record { step, ..result }),
                    None => self.enqueue(Record { step, ..result }),
                }
            }
        }
    }

    pub(super) fn end_due_sleeps(&mut self) {
        for step in self.steps(|step| step.due.is_some_and(|due| due <= self.now)) {
            self.resolve(self.generation, step, Record::new(record::RESULT));
        }
    }

    pub(super) fn enqueue(&mut self, event: Record) {
        self.clock = self.clock.max(self.now * 1000) + 1;
        self.enqueue_at(self.clock, event);
    }

    pub(super) fn enqueue_at(&mut self, arrival: i64, event: Record) {
        let position = self.inbox.partition_point(|other| other.arrival() <= arrival);
        self.inbox.insert(position, Record { key: arrival.to_le_bytes().into(), ..event });
    }

    /// Returns the oldest event that the run can handle, and its position in the inbox.
    pub fn next_event(&self) -> Option<(usize, Record)> {
        let running = self.result.is_none() && self.cause.is_none();
        self.inbox.iter().enumerate().filter(|(_, e)| running && !self.withholds(e.step)).find_map(
            |(position, event)| {
                let step =
                    if event.name.is_empty() { event.step } else { self.wait_for(&event.name)? };
                Some((position, Record { step, name: String::new(), ..event.clone() }))
            },
        )
    }

    /// Waits of later turns go first.
    fn wait_for(&self, signal: &str) -> Option<usize> {
        let waits = self
            .open
            .values()
            .filter(|s| s.command.kind == record::WAIT && s.command.name == signal && !s.resolved)
            .filter(|s| !self.cancels(s));
        waits.rev().max_by_key(|step| step.turn).map(|step| step.command.step)
    }

    /// Returns the signals that the code has dropped unread to the inbox.
    pub(super) fn put_back(&mut self, commands: &[Record]) {
        let drops = commands.iter().filter(|c| c.kind == record::DROP && !c.name.is_empty());
        let names = BTreeMap::from_iter(drops.map(|c| (c.step, &c.name)));
        let unread = self.journal.turns.iter().rev().filter_map(|(event, _)| {
            Some(Record { step: 0, name: names.get(&event.step)?.to_string(), ..event.clone() })
        });
        for signal in Vec::from_iter(unread.take(names.len())) {
            self.enqueue_at(signal.arrival(), signal);
        }
    }

    /// Makes a step or a request receive the answer to an update.
    pub fn await_answer(&mut self, update: i64, caller: Option<Caller>) {
        self.updates.insert(update, caller);
    }

    pub(super) fn answer(&mut self, update: i64, result: Record) {
        self.actions
            .extend(self.updates.remove(&update).map(|to| Action::Answer(update, to, result)));
    }

    /// Fails the updates that the code is handling.
    pub(super) fn abandon_updates(&mut self) {
        let text =
            "the run ended while it handled this update, which may have taken effect in part";
        for update in Vec::from_iter(self.updates.keys().copied()) {
            if !self.inbox.iter().any(|event| is_update(event) && event.arrival() == update) {
                self.answer(update, failure(409, text));
            }
        }
    }

    /// Fails the updates of an idle run, unless it may be about to continue as new.
    pub fn refuse_unhandled_updates(&mut self) {
        if !self.closing && self.cause.is_none() {
            self.refuse_updates(404, "the run has no handler for this update");
        }
    }

    pub(super) fn refuse_updates(&mut self, status: u16, text: &str) {
        for update in
            Vec::from_iter(self.inbox.iter().filter(|e| is_update(e)).map(Record::arrival))
        {
            self.answer(update, failure(status, text));
        }
        self.inbox.retain(|event| !is_update(event));
    }
}

fn is_update(event: &Record) -> bool {
    event.name.starts_with(record::UPDATE_PREFIX)
}
