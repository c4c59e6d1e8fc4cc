//! How a step starts, returns its result and is dropped.

use super::record::{self, Record};
use super::shared::{Shared, State};
use super::table::{Class, Slot};
use super::{edition1, race, reads};
use crate::{Decode, Error, Result, wire};
use std::task::{Context, Poll, ready};
use std::{marker::PhantomData, mem, pin::Pin, rc::Rc};

/// Later refusals are not journaled.
const RECORDED_REFUSALS: usize = 100;

/// The result of a step that has already started. Dropping it ends a sleep or a wait for a signal,
/// but a call still runs. To keep a step that loses a [`race`](super::race()), pass it as `&mut step`.
#[must_use = "await the step to get its result"]
pub struct Step<T> {
    raw: RawStep,
    result: PhantomData<fn() -> T>,
}

impl<T> Step<T> {
    pub(super) fn begin(run: &Rc<Shared>, command: Result<Record>) -> Self {
        Self { raw: RawStep::begin(run, command), result: PhantomData }
    }
}

impl<T: Decode> Future for Step<T> {
    type Output = Result<T>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context) -> Poll<Result<T>> {
        let result = ready!(self.raw.poll(cx))?;
        let RawStep { run, number, name, .. } = &self.raw;
        Poll::Ready(reads::decode(run, &result).map_err(|error| {
            format!("cannot decode the result of step {number} ({name}): {error}").into()
        }))
    }
}

/// A step whose result is not decoded.
pub struct RawStep {
    run: Rc<Shared>,
    pub kind: u8,
    pub name: String,
    /// 0 until its command is emitted.
    pub number: usize,
    /// See `edition1::park`.
    pub parked: bool,
    phase: Phase,
    /// The turn that made it, and the offset of its command in that turn.
    origin: (usize, usize),
}

enum Phase {
    Invalid(Error),
    /// It was made in an abandoned branch, and starts only if other code awaits it.
    Deferred(Box<Record>),
    /// It has failed with the cancellation at this arrival time.
    Refused(Box<Record>, i64),
    /// The table has the rest.
    Started,
}

impl RawStep {
    pub fn begin(run: &Rc<Shared>, command: Result<Record>) -> Self {
        let (kind, name) = command.as_ref().map(|c| (c.kind, c.name.clone())).unwrap_or_default();
        let phase = Phase::Started;
        let mut step =
            Self { run: run.clone(), kind, name, number: 0, parked: false, phase, origin: (0, 0) };
        match command {
            Ok(command) => step.start(&mut run.state(), command),
            Err(error) => step.phase = Phase::Invalid(error),
        }
        step
    }

    pub fn start(&mut self, state: &mut State, command: Record) {
        self.origin = (state.steps.turn, state.steps.commands.len());
        if state.scope.is_abandoned() && Class::of(&command) != Class::Marker {
            self.phase = Phase::Deferred(command.into());
        } else if state.refuses() {
            self.number = issue(state, command.clone());
            self.phase = Phase::Refused(command.into(), state.steps.arrival);
        } else {
            edition1::before_step(state);
            let slot = new_slot(state, &command);
            self.number = issue(state, command);
            state.steps.insert(self.number, slot);
        }
    }

    /// Moves a step into the shield that awaits it, before the host has seen it. Rust evaluates the
    /// argument of `wf.shield(wf.call(..))` outside the shield.
    fn adopt(&mut self, state: &mut State) {
        let slot = match mem::replace(&mut self.phase, Phase::Started) {
            Phase::Refused(command, _) => {
                state.ending.refusals -= 1;
                if self.number == 0 {
                    return self.start(state, *command);
                }
                Some(new_slot(state, &command))
            }
            other => {
                self.phase = other;
                state.steps.remove(self.number)
            }
        };
        if let Some(slot) = slot {
            let flags = &mut state.steps.commands[self.origin.1 + record::FLAGS_OFFSET];
            *flags = *flags & !record::CANCELLED | record::SHIELDED;
            state.steps.insert(self.number, Slot { shielded: true, ..slot });
        }
    }

    pub fn poll(&mut self, cx: &mut Context) -> Poll<Result<Record>> {
        let run = self.run.clone();
        let state = &mut *run.state();
        match mem::replace(&mut self.phase, Phase::Started) {
            Phase::Invalid(error) => return Poll::Ready(Err(error)),
            Phase::Deferred(command) => self.start(state, *command),
            other => self.phase = other,
        }
        if !state.scoped {
            edition1::park(state, self);
        } else if state.scope.shielded && self.origin.0 == state.steps.turn {
            self.adopt(state);
        }
        match self.phase {
            Phase::Started => self.poll_result(state, cx),
            Phase::Refused(_, arrival) if !state.ending.is_looping() => {
                ready!(race::reveal(state, (arrival, self.origin.0), cx));
                Poll::Ready(Err(Error::cancelled()))
            }
            _ => Poll::Pending,
        }
    }

    fn poll_result(&self, state: &mut State, cx: &Context) -> Poll<Result<Record>> {
        let returned = || format!("step {} has already returned its result", self.number);
        let slot = state.steps.get(self.number).ok_or_else(returned)?;
        let (class, position) = (slot.class, (slot.arrival, slot.turn));
        if slot.result.is_none() {
            slot.waiter = Some((cx.waker().clone(), state.scope.hold(class == Class::Call)));
            return Poll::Pending;
        }
        ready!(race::reveal(state, position, cx));
        let result = state.steps.remove(self.number).and_then(|slot| slot.result);
        let mut result = result.ok_or_else(returned)?;
        if result.flags & record::FAILED != 0 {
            return Poll::Ready(Err(Error::of_step(&result)));
        }
        if class == Class::Signal {
            state.scope.take_signal(&self.name);
        } else if class == Class::Call {
            let status = result.status.to_string(); // for CallResult
            let header = [b"\x07\0:status", status.as_bytes()];
            wire::push_extension(&mut result.extensions, wire::TAG_HEADER, &header);
        }
        Poll::Ready(Ok(result))
    }
}

impl Drop for RawStep {
    fn drop(&mut self) {
        let mut state = self.run.state();
        let Some(slot) = state.steps.remove(self.number) else { return };
        match &slot.result {
            Some(_) => state.steps.put_back(self.number, slot),
            None if slot.class != Class::Call => {
                state.steps.emit_drop(self.number, 0, String::new())
            }
            None => {
                let interrupted = state.stopped && slot.waiter.is_some();
                if state.scoped {
                    let class = if state.view.losing > 0 { Class::LostCall } else { Class::Call };
                    let slot = Slot { class, detached: true, waiter: None, ..slot };
                    state.steps.insert(self.number, slot);
                }
                drop(state);
                if interrupted {
                    let text = "the cancelled run dropped a future during a call; \
                                if it compensates, race it as &mut and then await it";
                    self.run.warn("workflow-cancellation", text);
                }
            }
        }
    }
}

fn new_slot(state: &State, command: &Record) -> Slot {
    let ends = command.flags & record::ENDLESS == 0;
    Slot {
        class: Class::of(command),
        shielded: state.scope.shielded,
        signal: if command.kind == record::WAIT { command.name.clone() } else { String::new() },
        result: None,
        arrival: 0,
        waiter: None,
        work_of: ends.then_some(state.scope.task),
        detached: false,
        spared: state.edition1.sparing,
        turn: 0,
    }
}

/// Emits a step with the flags of its scope. It returns the step's number, or 0 if it has none.
pub fn issue(state: &mut State, mut command: Record) -> usize {
    if state.querying {
        state.misuse = Some("a query cannot make a step; use an update".into());
        return 0;
    }
    edition1::before_step(state);
    match command.kind {
        record::SLEEP => {}
        record::WAIT => state.scope.use_signal(|name| name == command.name), // a loop collects them
        _ => state.scope.use_signal(|_| true),
    }
    if state.refuses() {
        command.flags |= record::CANCELLED;
        state.ending.refusals += 1;
        state.ending.lost_output |= command.kind >= record::SEND;
        if state.ending.refusals > RECORDED_REFUSALS {
            return 0;
        }
    } else if state.scoped && state.scope.shielded {
        command.flags |= record::SHIELDED;
    }
    state.steps.number(command)
}
