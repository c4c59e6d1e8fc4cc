//! A model of the server's state machine for one run, sdk/workflow. The shared traces test both.

mod cancel;
mod edition1;
mod inbox;
mod stream;
mod unknown;

use super::{Address, journal::is_ending};
use crate::workflow::record::{self, Record};
use crate::{Error, Result, wire};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The server's default for workflows.maxSteps in editions 1 and 2.
const MAX_STEPS: [usize; 2] = [10_000, 50_000];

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
    /// Like `Notify`, for the update that arrived at this time.
    Answer(i64, Option<Caller>, Record),
    /// Reports a step that a stopped run made outside a shield.
    Refuse(Record),
}

#[derive(Default)]
pub struct OpenStep {
    pub command: Record,
    turn: usize,
    /// When a sleep of more than 0 ms ends.
    due: Option<i64>,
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
    fn has(&self, flag: u8) -> bool {
        self.command.flags & flag != 0
    }

    fn is_call(&self) -> bool {
        self.command.kind < record::SLEEP && !self.child
    }

    pub fn is_handler(&self) -> bool {
        self.command.kind == record::WAIT && self.has(record::ENDLESS)
    }

    /// Whether it has a result that a cancellation cannot replace.
    fn decided(&self) -> bool {
        self.aborted || self.resolved && self.command.kind < record::SLEEP
    }
}

#[derive(Default)]
pub struct Machine {
    pub now: i64,
    /// The run has the rules of edition 2.
    pub scoped: bool,
    /// Unknown outcomes outlast a generation, and reach the parent.
    pub strict: bool,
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
    /// Only signals and updates have a name.
    inbox: VecDeque<Record>,
    /// By the step of their request.
    streams: BTreeMap<usize, stream::Stream>,
    /// The requests without a known outcome, by generation and step, with their own keys.
    keys_in_doubt: BTreeMap<(usize, usize), Option<Vec<u8>>>,
    /// The latest arrival.
    clock: i64,
    /// The senders that wait for an answer, by arrival.
    updates: BTreeMap<i64, Option<Caller>>,
    /// The body has returned, and has dropped its handlers.
    closing: bool,
    callers: Vec<Option<Caller>>,
    parent: Option<Caller>,
    cancelled: bool,
    interrupting: bool,
    edition1: edition1::Cancellation,
}

pub fn failure(status: u16, text: impl ToString) -> Record {
    Record { flags: record::FAILED, status, aux: text.to_string(), ..Record::new(record::RESULT) }
}

/// Returns the result that the sender of an update or a query gets.
pub fn result_of(answer: Record) -> Record {
    match (answer.flags & record::FAILED, answer.status) {
        (0, _) => Record { kind: record::RESULT, status: 200, ..answer },
        (_, 499) => failure(409, answer.aux),
        (_, status) => failure(status, answer.aux),
    }
}

fn is_refused(command: &Record) -> bool {
    command.kind <= record::EMIT && command.flags & record::CANCELLED != 0
}

impl Machine {
    /// Starts the first run of the key, or replaces a finished one.
    pub fn start(&mut self, input: Record, parent: Option<Caller>, event_time: i64) {
        if self.result.is_some() {
            let Self { now, scoped, strict, generation, clock, .. } = *self;
            *self = Self { now, scoped, strict, generation, clock, ..Self::default() };
        }
        (self.event_time, self.start_value, self.parent) =
            (event_time, input.value.clone(), parent);
        self.begin(input);
    }

    fn begin(&mut self, input: Record) {
        self.generation += 1;
        self.keys_in_doubt.retain(|_, _| self.strict);
        self.enqueue(Record { kind: record::START, flags: record::ORDERED, ..input });
    }

    pub fn attach(&mut self, caller: Option<Caller>) {
        match &self.result {
            Some(result) => self.actions.push(Action::Notify(caller, result.clone())),
            None => self.callers.push(caller),
        }
    }

    fn steps(&self, matches: impl Fn(&OpenStep) -> bool) -> std::vec::IntoIter<usize> {
        Vec::from_iter(self.open.values().filter(|s| matches(s)).map(|s| s.command.step))
            .into_iter()
    }

    pub fn check(&self, event: &Record, commands: &[Record]) -> Result<()> {
        let dropped = commands.iter().filter(|c| c.kind == record::DROP).map(|c| c.step);
        let closed = BTreeSet::from_iter(dropped.chain([event.step]));
        let waits =
            |c: &Record| c.kind <= record::WAIT && !is_refused(c) && !closed.contains(&c.step);
        if !self.cancelled
            && !self.open.values().any(|step| step.is_handler() || waits(&step.command))
            && !commands.iter().any(|command| is_ending(command) || waits(command))
        {
            return Err(
                "deadlock: the workflow is blocked, but waits for no call, sleep or signal".into(),
            );
        }
        let limit = MAX_STEPS[usize::from(self.scoped)];
        if commands.iter().any(|c| c.step > limit && !is_refused(c)) {
            return Err(format!(
                "the run exceeds the limit of {limit} steps; use continue-as-new in long runs"
            )
            .into());
        }
        self.check_waits(commands)
    }

    fn check_waits(&self, commands: &[Record]) -> Result<()> {
        if commands.iter().all(|command| command.kind != record::WAIT) {
            return Ok(());
        }
        let handlers = self.open.values().filter(|step| step.is_handler());
        let mut handled = BTreeSet::from_iter(handlers.map(|step| &step.command.name));
        for wait in commands.iter().filter(|c| c.kind == record::WAIT && !is_refused(c)) {
            if wait.flags & record::ENDLESS != 0 {
                handled.insert(&wait.name);
            } else if handled.contains(&wait.name) {
                let fix = "set a variable in it, and wait for a condition";
                return Err(format!("signal {:?} has a handler; {fix}", wait.name).into());
            }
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
        let is_handler = self.open.get(&event.step).is_some_and(OpenStep::is_handler);
        let step = if is_handler { None } else { self.open.remove(&event.step) };
        if !self.scoped {
            self.track_cancel(&event, step, commands.iter().any(|c| c.kind <= record::EMIT));
        } else if event.kind == record::CANCEL {
            self.stop();
        }
        let ends = commands.last().is_some_and(is_ending);
        self.journal.turns.push((event, commands.clone()));
        self.put_back(&commands);
        for command in commands {
            self.apply(command.kind == record::CALL && is_child(&command.name), command);
        }
        self.serve_reads();
        self.offer_cancel();
        if !ends && self.open.is_empty() {
            self.finish(Record::cancellation(Error::cancelled())); // see `check`
        }
    }

    fn apply(&mut self, child: bool, command: Record) {
        match command.kind {
            record::DROP => {
                self.streams.remove(&command.step);
                let Some(step) = self.open.remove(&command.step) else { return };
                self.closing |= step.is_handler();
                if step.resolved {
                    self.inbox.retain(|event| event.step != command.step);
                }
            }
            record::STOP => self.stop(),
            record::ANSWER => self.answer(command.time, result_of(command)),
            record::SHIELD => self.edition1.shielded = command.status != 0,
            record::NOTICE => {
                self.edition1.sparing = true;
                self.offer_cancel();
            }
            record::RETURN => self.finish(Record { kind: record::RESULT, status: 200, ..command }),
            record::FAIL if command.flags != 0 && self.cancelled => {
                self.finish(Record::cancellation(command.aux))
            }
            record::FAIL => self.finish(failure(command.status, command.aux)),
            record::CONTINUE if self.cancelled && self.scoped => {
                self.finish(Record::cancellation(Error::cancelled()))
            }
            record::CONTINUE => self.continue_as_new(command),
            record::SLEEP | record::WAIT if is_refused(&command) => {}
            _ if is_refused(&command) => self.actions.push(Action::Refuse(command)),
            record::SEND | record::EMIT => {
                self.actions.push(Action::Start(self.generation, command))
            }
            _ => self.open_step(child, command),
        }
    }

    fn open_step(&mut self, child: bool, command: Record) {
        let Record { step, time, .. } = command;
        if command.kind == record::REQUEST && !matches!(&*command.aux, "GET" | "HEAD") {
            let key = wire::header(&command.extensions, "idempotency-key").map(Vec::from);
            self.keys_in_doubt.insert((self.generation, step), key);
        }
        let (turn, spared) = (self.journal.turns.len(), self.edition1.sparing);
        let mut open = OpenStep { command, turn, child, spared, ..OpenStep::default() };
        self.closing &= !open.is_handler();
        if open.has(record::MARKER) {
            open.resolved = true;
            self.enqueue_at(time, Record { step, ..Record::new(record::RESULT) });
        } else if !open.has(record::ENDLESS) {
            open.due = (time > 0).then_some(self.now + time);
            self.actions.push(Action::Start(self.generation, open.command.clone()));
        }
        self.open.insert(step, open);
    }

    fn continue_as_new(&mut self, mut input: Record) {
        let (first, _) = &std::mem::take(&mut self.journal).turns[0];
        for tag in [wire::TAG_HEADER, wire::TAG_COORDINATES] {
            wire::extensions(&first.extensions, tag)
                .for_each(|value| wire::push_extension(&mut input.extensions, tag, &[value]));
        }
        self.close_steps();
        self.begin(input);
        if self.cancelled {
            self.enqueue(Record::new(record::CANCEL));
        }
    }

    fn close_steps(&mut self) {
        self.abandon_updates();
        self.inbox.retain(|event| !event.name.is_empty());
        (self.open, self.streams, self.edition1, self.closing) = Default::default();
    }

    fn finish(&mut self, result: Record) {
        let result = self.judge_run(result);
        self.close_steps();
        self.refuse_updates(409, "the run ended before it received this update");
        self.actions
            .extend(self.callers.drain(..).map(|caller| Action::Notify(caller, result.clone())));
        (self.result, self.cause) = (Some(result), None);
    }
}
