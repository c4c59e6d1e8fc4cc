//! How a run stops, compensates and ends. docs/internals/workflow-protocol.md has the rules.

use super::record::{self, Record};
use super::tasks::{Code, Tasks};
use super::{Workflow, handlers, shared::Shared, shared::State, table::Class};
use crate::{CallResult, Encode, Error, Result, edition::Edition, effects::Op};
use std::{any::Any, collections::BTreeMap, mem::replace};

/// After this many refusals, the code is taken to be a loop that ignores errors.
const MAX_REFUSALS: usize = 10_000;

const STALE_INPUT: &str = "continue_as_new got its input while a handler was running, so it may \
                           lack that handler's changes; use continue_as_new_with";

#[derive(Default)]
pub struct Ending {
    /// The command that will end the run.
    pub command: Option<Record>,
    /// The task that is being polled has continued as new.
    pub continued: bool,
    pub refusals: usize,
    /// A send or an emit was refused.
    pub lost_output: bool,
    /// Returns the command of [`Workflow::continue_as_new_with`].
    continuation: Option<Box<dyn FnOnce() -> Result<Record>>>,
    compensations: BTreeMap<usize, Code>,
    registered: usize,
}

impl Ending {
    pub fn is_looping(&self) -> bool {
        self.refusals > MAX_REFUSALS
    }

    fn continues(&self) -> bool {
        self.command.as_ref().is_some_and(|command| command.kind == record::CONTINUE)
    }

    fn has_failed(&self) -> bool {
        self.command.as_ref().is_some_and(|command| command.kind == record::FAIL)
    }
}

/// A registered compensation; see [`Workflow::compensate`]. Dropping it has no effect.
pub struct Compensation(Workflow, usize);

impl Compensation {
    /// Removes the compensation, unless it has started.
    pub fn withdraw(self) {
        let _code = self.0.0.state().ending.compensations.remove(&self.1);
    }
}

impl Workflow {
    /// Registers code that runs if the run fails or is cancelled. Compensations run in a shield,
    /// one at a time and the latest first, after the calls in flight. One that returns a
    /// [`CallResult`] with a status of 400 or above has failed. It needs edition 2.
    pub fn compensate<T: 'static>(
        &self,
        undo: impl AsyncFnOnce(Workflow) -> Result<T> + 'static,
    ) -> Compensation {
        let wf = self.clone();
        let code = Box::pin(async move {
            let cause = match wf.shield(async { undo(wf.clone()).await }).await {
                Err(error) => failure(error)?.aux,
                Ok(value) => match (&value as &dyn Any).downcast_ref() {
                    Some(CallResult { status: status @ 400.., .. }) => {
                        format!("the service responded with status {status}")
                    }
                    _ => return Ok(()),
                },
            };
            let text = format!("a compensation failed: {cause}");
            wf.0.warn("compensation-failed", &text);
            if let Some(command) = &mut wf.0.state().ending.command {
                command.aux += &format!("; {text}");
            }
            Ok(())
        });
        let state = &mut *self.0.state();
        state.require_edition2("compensate");
        state.ending.registered += 1;
        state.ending.compensations.insert(state.ending.registered, code);
        Compensation(self.clone(), state.ending.registered)
    }

    /// Restarts the run with a new input, an empty journal and the highest version:
    /// `return wf.continue_as_new(input).await`. It only returns an error. A run that has handlers
    /// uses [`continue_as_new_with`](Self::continue_as_new_with).
    pub async fn continue_as_new<T>(&self, input: impl Encode) -> Result<T> {
        let stale = {
            let state = self.0.state();
            !state.stopped && state.handlers.running.iter().any(|&task| task != state.scope.task)
        };
        if stale && Edition::current().continues_after_handlers() {
            self.0.state().misuse = Some(STALE_INPUT.into());
        } else if stale {
            self.0.warn("unfinished-handler", STALE_INPUT);
        }
        body_ended(&self.0, Ok(continuation(&input)?))?;
        std::future::pending().await
    }

    /// Like [`continue_as_new`](Self::continue_as_new), but calls `input` after the running
    /// handlers have finished. It needs edition 2.
    pub async fn continue_as_new_with<T, I: Encode>(
        &self,
        input: impl FnOnce() -> I + 'static,
    ) -> Result<T> {
        self.0.state().require_edition2("continue_as_new_with");
        if self.0.state().ending.command.is_none() {
            self.0.state().ending.continuation = Some(Box::new(|| continuation(&input())));
        }
        body_ended(&self.0, Ok(Record::new(record::CONTINUE)))?;
        std::future::pending().await
    }
}

fn continuation(input: &dyn Encode) -> Result<Record> {
    Record::command(Op { kind: record::CONTINUE, ..Op::default() }, input)
}

/// Returns the command that an error ends a run with. An ordinary error fails the turn instead.
fn failure(error: Error) -> Result<Record> {
    if error.is_final() { Ok(Record::failure(&error)) } else { Err(Error::new(error)) }
}

/// Records the body's return, continue-as-new or error.
pub fn body_ended(run: &Shared, mut result: Result<Record>) -> Result<()> {
    let stopped = run.state().scoped && run.state().stopped;
    if let Some(error) = result.as_ref().err().filter(|error| stopped && !error.is_final()) {
        // It is probably the cancellation, converted to text.
        let text = format!("the cancelled run ended with another error: {error}");
        run.warn("workflow-cancellation", text);
        result = Err(Error::cancelled());
    }
    let (ending, mut command) = (&mut run.state().ending, result.or_else(failure)?);
    let continues = command.kind == record::CONTINUE;
    ending.continued |= continues;
    if continues && stopped || command.kind == record::RETURN && ending.lost_output {
        command = Record::failure(&Error::cancelled());
    }
    if ending.command.is_none() || command.kind == record::FAIL && !ending.has_failed() {
        ending.command = Some(command);
    }
    Ok(())
}

pub fn handler_failed(run: &Shared, error: Error) -> Result<()> {
    if run.state().stopped && error.is_cancelled() { Ok(()) } else { body_ended(run, Err(error)) }
}

/// Fails the next step of a stopped run, if there is one. Sleeps last while a call is awaited,
/// because they may be its timeout.
pub fn cancel_step(state: &mut State) -> bool {
    if !state.stopped {
        return false;
    }
    let oldest = |class| state.steps.open(class, false).next();
    let wait = [Class::Signal, Class::Condition, Class::Marker, Class::Read]
        .into_iter()
        .filter_map(oldest)
        .min();
    let step = wait.or_else(|| oldest(Class::Sleep).filter(|_| oldest(Class::Call).is_none()));
    step.map(|step| state.steps.decide(step, Record::cancellation(Error::cancelled()))).is_some()
}

pub enum Progress {
    /// The run needs another event.
    Blocked,
    Changed,
    Ended,
}

/// Takes the next action towards the end of a run whose code is blocked.
pub fn advance(wf: &Workflow, tasks: &mut Tasks) -> Result<Progress> {
    if !has_ending(wf) {
        return Ok(Progress::Blocked);
    }
    if awaits_message(&wf.0.state()) {
        handlers::reopen(&mut wf.0.state());
        return Ok(Progress::Blocked);
    }
    // A compensation may depend on a signal handler.
    let failed = wf.0.state().ending.has_failed();
    handlers::unregister(wf, |name| !failed || name.starts_with(record::UPDATE_PREFIX));
    let mut state = wf.0.state();
    if state.stopped && state.ending.continues() {
        state.ending.command = Some(Record::failure(&Error::cancelled()));
    }
    if state.ending.has_failed() && !replace(&mut state.stopped, true) {
        state.steps.emit(Record::new(record::STOP));
        return Ok(Progress::Changed);
    }
    if is_busy(&state) {
        return Ok(Progress::Blocked);
    }
    if state.ending.has_failed() {
        for step in Vec::from_iter(state.steps.open(Class::LostCall, false)) {
            state.steps.remove(step);
            state.steps.emit_drop(step, 0, String::new());
        }
        if let Some((_, code)) = state.ending.compensations.pop_last() {
            tasks.spawn(wf.0.starter.clone(), code);
            return Ok(Progress::Changed);
        }
    }
    let (unfinished, continues) = (!state.handlers.running.is_empty(), state.ending.continues());
    let continuation = state.ending.continuation.take();
    drop(state);
    if let Some(continuation) = continuation.filter(|_| continues) {
        let command = continuation()?;
        wf.0.state().ending.command = Some(command);
    }
    if unfinished {
        let text = "the body ended while a handler was running; \
                    first await wf.condition(|| wf.handlers_finished())";
        wf.0.warn("unfinished-handler", text);
    }
    Ok(Progress::Ended)
}

/// Reports whether the body has ended. It ends that of a stopped run if it can never continue.
fn has_ending(wf: &Workflow) -> bool {
    let mut state = wf.0.state();
    let stuck = state.ending.is_looping() || state.steps.open_slots().next().is_none();
    if state.ending.command.is_some() || !state.stopped || !stuck {
        return state.ending.command.is_some();
    }
    state.ending.command = Some(Record::failure(&Error::cancelled()));
    drop(state);
    let text = "the cancelled run was ended, because its code ignored the cancellation \
                or waited for something other than a step";
    wf.0.warn("workflow-cancellation", text);
    true
}

/// Reports whether a continue-as-new waits for a handler that only a message may free.
fn awaits_message(state: &State) -> bool {
    let waits = state.ending.continues() && Edition::current().continues_after_handlers();
    waits && !state.stopped && !state.handlers.running.is_empty() && !is_busy(state)
}

fn is_busy(state: &State) -> bool {
    // Before a continue-as-new, a handler can also wait for a signal.
    let signals = state.ending.continues() && Edition::current().continues_after_handlers();
    let steps = state.steps.open_slots().filter(|slot| signals || slot.class != Class::Signal);
    let mut workers = steps.filter_map(|slot| slot.work_of);
    match state.stopped {
        _ if state.shields > 0 => true,
        true => state.steps.has_open(Class::Call, false),
        false => workers.any(|task| state.handlers.running.contains(&task)),
    }
}
