//! A model of the server's state machine for one run, sdk/workflow. The shared traces test both.

use super::Address;
use crate::workflow::record::{self, Record};
use crate::{Result, wire};
use std::collections::BTreeMap;

/// The server's default for workflows.maxSteps.
const MAX_STEPS: usize = 10_000;

/// The step that waits for a result.
#[derive(Clone, Debug, PartialEq)]
pub struct Caller {
    pub run: Address,
    pub generation: usize,
    pub step: usize,
}

/// What a run asks the harness to do.
pub enum Action {
    /// Starts a step of a generation.
    Start(usize, Record),
    /// Cancels the child of a step, if it has one.
    CancelChild(usize, Record),
    /// Returns the run's result to a step, or to a request.
    Notify(Option<Caller>, Record),
}

/// The number of turns that may start steps while a cancellation waits for calls.
const MAX_POSTPONEMENTS: usize = 8;

pub struct OpenStep {
    pub command: Record,
    turn: usize,
    resolved: bool,
    child: bool,
    /// The child has been cancelled.
    forwarded: bool,
    /// It has failed because of the cancellation.
    aborted: bool,
    /// Its branch has checked for the cancellation.
    spared: bool,
}

impl OpenStep {
    /// Whether it has a result that a cancellation cannot replace.
    fn decided(&self) -> bool {
        self.aborted || self.resolved && self.command.kind < record::SLEEP
    }
}

#[derive(Default)]
pub struct Machine {
    /// 0 until the run starts.
    pub generation: usize,
    /// The event time of the message that started the run.
    pub event_time: i64,
    /// The value of that message.
    pub start_value: Vec<u8>,
    pub result: Option<Record>,
    /// Why the run is paused.
    pub cause: Option<String>,
    pub journal: super::journal::Journal,
    pub open: BTreeMap<usize, OpenStep>,
    pub actions: Vec<Action>,
    /// Only signals have a name.
    inbox: Vec<Record>,
    callers: Vec<Option<Caller>>,
    parent: Option<Caller>,
    cancelled: bool,
    /// Set from the cancellation until it is delivered.
    cancelling: bool,
    interrupting: bool,
    shielded: bool,
    sparing: bool,
    postponed: usize,
}

pub fn failure(status: u16, text: impl ToString) -> Record {
    Record { flags: record::FAILED, status, aux: text.to_string(), ..Record::new(record::RESULT) }
}

fn cancellation(text: impl ToString) -> Record {
    Record { flags: record::FAILED | record::CANCELLED, ..failure(499, text) }
}

impl Machine {
    pub fn start(&mut self, input: Record, parent: Option<Caller>, event_time: i64) {
        if self.generation == 0 {
            (self.event_time, self.start_value) = (event_time, input.value.clone());
            (self.generation, self.parent) = (1, parent);
            self.inbox.push(Record { kind: record::START, ..input });
        }
    }

    pub fn attach(&mut self, caller: Option<Caller>) {
        match &self.result {
            Some(result) => self.actions.push(Action::Notify(caller, result.clone())),
            None => self.callers.push(caller),
        }
    }

    pub fn signal(&mut self, name: &str, content: Record) {
        self.inbox.push(Record { name: name.into(), ..content });
    }

    /// Ignores a result for an earlier generation or a closed step.
    pub fn resolve(&mut self, generation: usize, step: usize, result: Record) {
        if let Some(open) =
            self.open.get_mut(&step).filter(|open| !open.resolved && generation == self.generation)
        {
            open.resolved = true;
            open.aborted = open.forwarded && result.flags != 0;
            self.inbox.push(Record { step, ..result });
        }
    }

    pub fn cancel(&mut self, interrupt: bool) {
        self.cause = None;
        if !self.cancelled || interrupt && !self.interrupting {
            (self.cancelled, self.interrupting) = (true, interrupt);
            self.inbox.push(Record::new(record::CANCEL));
        }
    }

    /// The caller that started the run cancels it. Any other only stops waiting.
    pub fn cancel_from(&mut self, caller: Option<Caller>) {
        match self.callers.iter().position(|other| *other == caller) {
            Some(_) if caller == self.parent => self.cancel(false),
            Some(i) => self.actions.push(Action::Notify(
                self.callers.remove(i),
                cancellation(crate::Error::cancelled()),
            )),
            None => {}
        }
    }

    pub fn kill(&mut self, reason: &str) {
        self.interrupting = true;
        self.cancel_steps(true);
        self.finish(cancellation(format_args!("the run was killed: {reason}")));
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

    pub fn check(&self, event: &Record, commands: &[Record]) -> Result<()> {
        let count = |kinds: std::ops::RangeInclusive<u8>| {
            commands.iter().filter(|c| kinds.contains(&c.kind)).count()
        };
        let closed = usize::from(self.open.contains_key(&event.step))
            + commands.iter().filter(|c| c.kind == record::DROP && c.name.is_empty()).count();
        if self.open.len()
            + count(record::CALL..=record::WAIT)
            + count(record::RETURN..=record::CONTINUE)
            == closed
        {
            return Err(
                "deadlock: the workflow is blocked, but waits for no call, sleep or signal".into(),
            );
        }
        if commands.iter().any(|command| command.step > MAX_STEPS) {
            return Err(format!(
                "the run exceeds the limit of {MAX_STEPS} steps; use continue-as-new in long runs"
            )
            .into());
        }
        Ok(())
    }

    /// Moves an event from the inbox to the journal, and applies its commands.
    pub fn commit(
        &mut self,
        position: usize,
        event: Record,
        commands: Vec<Record>,
        is_child: impl Fn(&str) -> bool,
    ) {
        self.inbox.remove(position);
        self.cancelling |= event.kind == record::CANCEL;
        let reacted = commands.iter().any(|c| c.kind <= record::EMIT);
        self.sparing = self.open.get(&event.step).is_some_and(|step| step.spared);
        self.postponed += usize::from(reacted && !self.sparing && self.cancel_due());
        let forwarded = self.open.remove(&event.step).is_some_and(|step| step.forwarded);
        let cancelled =
            event.flags & if forwarded { record::FAILED } else { record::CANCELLED } != 0;
        if cancelled && (forwarded || reacted) {
            self.deliver_cancel(true);
        }
        self.journal.turns.push((event, commands.clone()));
        self.put_back(&commands);
        for command in commands {
            self.apply(command.kind == record::CALL && is_child(&command.name), command);
        }
        self.offer_cancel();
    }

    fn apply(&mut self, child: bool, command: Record) {
        match command.kind {
            record::DROP => {
                self.open.remove(&command.step);
                self.inbox.retain(|event| event.step != command.step);
            }
            record::SHIELD => self.shielded = command.status != 0,
            record::NOTICE => {
                self.sparing = true;
                self.offer_cancel();
            }
            record::RETURN => self.finish(Record { kind: record::RESULT, status: 200, ..command }),
            record::FAIL if command.flags != 0 && self.cancelled => {
                self.finish(cancellation(command.aux))
            }
            record::FAIL => self.finish(failure(command.status, command.aux)),
            record::CONTINUE => self.continue_as_new(command),
            kind => {
                self.actions.push(Action::Start(self.generation, command.clone()));
                if kind <= record::WAIT {
                    let turn = self.journal.turns.len();
                    self.open.insert(
                        command.step,
                        OpenStep {
                            command,
                            turn,
                            child,
                            resolved: false,
                            forwarded: false,
                            aborted: false,
                            spared: self.sparing,
                        },
                    );
                }
            }
        }
    }

    /// Returns the signals that the code has dropped unread to the front of the inbox.
    fn put_back(&mut self, commands: &[Record]) {
        let drops = commands.iter().filter(|c| c.kind == record::DROP && !c.name.is_empty());
        let names = BTreeMap::from_iter(drops.map(|c| (c.step, &c.name)));
        for (event, _) in self.journal.turns.iter().rev().take_while(|_| !names.is_empty()) {
            if let Some(&name) = names.get(&event.step) {
                self.inbox.insert(0, Record { step: 0, name: name.clone(), ..event.clone() });
            }
        }
    }

    fn cancel_due(&self) -> bool {
        self.cancelling && (!self.shielded || self.interrupting)
    }

    fn cancels(&self, step: &OpenStep) -> bool {
        self.cancel_due() && (!step.spared || self.interrupting)
    }

    fn awaits_call(&self, step: &OpenStep) -> bool {
        step.command.kind < record::SLEEP && !step.child && !step.spared && !self.interrupting
    }

    fn withholds(&self, step: usize) -> bool {
        let Some(step) = self.open.get(&step).filter(|s| self.cancels(s)) else { return false };
        if step.command.kind >= record::SLEEP {
            return !step.aborted;
        }
        let unknown = |s: &OpenStep| {
            s.forwarded && !s.aborted || self.awaits_call(s) && self.postponed < MAX_POSTPONEMENTS
        };
        step.aborted && !self.interrupting && self.open.values().any(unknown)
    }

    fn offer_cancel(&mut self) {
        if !self.cancel_due() {
            return;
        }
        if !self.open.values().any(|s| s.decided() || self.awaits_call(s)) {
            self.deliver_cancel(false);
        } else if self.postponed >= MAX_POSTPONEMENTS && !self.interrupting {
            self.cancel_steps(true);
        }
    }

    fn deliver_cancel(&mut self, noticed: bool) {
        let waits = noticed || !self.open.values().any(|s| s.child && !s.spared);
        if self.cancel_due() && (self.cancel_steps(waits) || noticed) {
            (self.cancelling, self.interrupting) = (false, false);
        }
    }

    /// Reports whether a step has failed.
    fn cancel_steps(&mut self, waits: bool) -> bool {
        let mut failed = false;
        for (&step, open) in &mut self.open {
            if open.decided() || open.spared && !self.interrupting {
                continue;
            }
            if open.child && !std::mem::replace(&mut open.forwarded, true) {
                self.actions.push(Action::CancelChild(self.generation, open.command.clone()));
            }
            if waits && open.command.kind >= record::SLEEP || self.interrupting {
                (open.resolved, open.aborted, failed) = (true, true, true);
                self.inbox.retain(|event| event.step != step);
                self.inbox.push(Record { step, ..cancellation(crate::Error::cancelled()) });
            }
        }
        failed
    }

    fn continue_as_new(&mut self, mut input: Record) {
        let (first, _) = &std::mem::take(&mut self.journal).turns[0];
        for tag in [wire::TAG_HEADER, wire::TAG_COORDINATES] {
            wire::extensions(&first.extensions, tag)
                .for_each(|value| wire::push_extension(&mut input.extensions, tag, &[value]));
        }
        self.open.clear();
        (self.generation, self.cancelling) = (self.generation + 1, false);
        self.inbox.retain(|event| !event.name.is_empty());
        self.inbox.push(Record { kind: record::START, ..input });
        self.inbox.extend(self.cancelled.then(|| Record::new(record::CANCEL)));
    }

    fn finish(&mut self, result: Record) {
        self.open.clear();
        self.actions
            .extend(self.callers.drain(..).map(|caller| Action::Notify(caller, result.clone())));
        (self.result, self.cause) = (Some(result), None);
    }
}
