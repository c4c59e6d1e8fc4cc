//! One execution of a workflow's code, which turns the events of a journal into commands.

use super::ending::{self, Progress};
use super::record::{self, Record};
use super::shared::{Loan, Shared, State};
use super::tasks::{BODY, Code, Tasks};
use super::{Workflow, edition1, handlers, table::Class, var};
use crate::{Context, Result, edition::Edition};
use std::{mem::take, rc::Rc};

/// Returns the body for a start event.
pub type Program = Box<dyn Fn(Workflow, &Record) -> Code>;

/// The setting in which a run records its edition, unless that is 1.
const EDITION_SETTING: &str = ":edition";

/// Stops conditions that make each other true forever.
const MAX_ROUNDS: usize = 1_000_000;

/// A run that waits for its next event. After an error, it must be discarded.
#[derive(Default)]
pub struct Run {
    shared: Rc<Shared>,
    tasks: Tasks,
    edition: Edition,
    /// An estimate of its memory: the future, and all values that it has received.
    pub bytes: usize,
}

impl Run {
    /// Delivers an event, appends the commands that follow, and reports whether they end the run.
    pub fn turn(
        &mut self,
        ctx: &Context,
        program: &Program,
        event: Record,
        out: &mut Vec<u8>,
    ) -> Result<bool> {
        if event.kind == record::SETTING {
            self.bytes += event.value.len();
            let value = (event.flags & record::FAILED == 0).then_some(event.value);
            self.shared.state().settings.insert(event.name, value);
            return Ok(false);
        }
        let drawn = self.shared.state().draws;
        if event.kind == record::START {
            self.start(ctx, program, &event)?;
        } else if self.shared.state().steps.turn == 0 {
            return Err("the journal does not begin with a start event".into());
        }
        let (_edition, _loan) = (self.edition.enter(), Loan::new(&self.shared, Some(ctx)));
        let (wf, mut ended) = (Workflow(self.shared.clone()), false);
        if event.kind == record::QUERY {
            handlers::query(&wf, &event).write(out);
            out.append(&mut take(&mut self.shared.state().reads));
        } else {
            self.deliver(&wf, event);
            ended = self.settle(&wf)?;
            self.flush(ended, out);
        }
        let step = (self.shared.state().draws - drawn) as usize;
        Record { step, ..Record::new(record::YIELD) }.write(out);
        Ok(ended)
    }

    fn start(&mut self, ctx: &Context, program: &Program, event: &Record) -> Result<()> {
        let mut state = take(&mut *self.shared.state());
        self.edition = pin_edition(&mut state, event);
        state.ordered = event.flags & record::ORDERED != 0;
        state.scoped = state.ordered && self.edition.scopes_cancellation();
        self.shared = Rc::new(Shared::new(ctx.key, event, state)?);
        let _edition = self.edition.enter();
        let body = program(Workflow(self.shared.clone()), event);
        self.bytes += size_of_val(&*body);
        self.tasks.spawn(self.shared.starter.clone(), body);
        Ok(())
    }

    fn deliver(&mut self, wf: &Workflow, event: Record) {
        let mut state = wf.0.state();
        // Most of a part is soon freed, and long streams must not evict each other.
        let is_part = state.steps.get(event.step).is_some_and(|slot| slot.class == Class::Read);
        self.bytes += (event.value.len() + event.extensions.len()) / if is_part { 16 } else { 1 };
        state.now = event.time;
        state.replaying = event.flags & record::REPLAYED != 0;
        state.stopped |= event.kind == record::CANCEL;
        state.steps.turn += 1;
        state.steps.arrival = if state.ordered { event.arrival() } else { 0 };
        if !state.scoped {
            edition1::begin_turn(&mut state, &event);
        }
        drop(state);
        if event.kind == record::RESULT {
            handlers::deliver(wf, &mut self.tasks, event);
        }
        self.tasks.woken.wake(BODY);
    }

    /// Runs the code until it needs another event, and reports whether it has ended instead.
    fn settle(&mut self, wf: &Workflow) -> Result<bool> {
        let (run, tasks) = (&wf.0, &mut self.tasks);
        for _ in 0..MAX_ROUNDS {
            tasks.run(run)?;
            if !run.state().scoped {
                return Ok(run.state().ending.command.is_some());
            }
            if var::complete_condition(run, tasks)? || ending::cancel_step(&mut run.state()) {
                continue;
            }
            match ending::advance(wf, tasks)? {
                Progress::Blocked => return Ok(false),
                Progress::Changed => {}
                Progress::Ended => return Ok(true),
            }
        }
        Err("the workflow's conditions keep completing without a new event".into())
    }

    fn flush(&mut self, ended: bool, out: &mut Vec<u8>) {
        if ended {
            self.tasks.clear();
        }
        if ended && self.shared.state().ordered {
            self.shared.state().steps.put_back_signals();
        }
        let lost = take(&mut self.shared.state().lost_signals);
        for name in lost {
            let fix = "to keep it after a race, pin the future and race it as &mut";
            let text = format!("a future was dropped after it took the signal {name}; {fix}");
            self.shared.warn("unread-signal", text);
        }
        let state = &mut *self.shared.state();
        out.append(&mut take(&mut state.reads));
        out.append(&mut state.steps.commands);
        state.ending.command.take_if(|_| ended).inspect(|command| command.write(out));
    }
}

/// Frees the closures and variables, which may own a `Workflow` and so form a cycle.
impl Drop for Run {
    fn drop(&mut self) {
        let _loan = Loan::new(&self.shared, None);
        self.tasks.clear();
        let mut state = self.shared.state();
        let closures = (take(&mut state.handlers), take(&mut state.ending));
        drop(state);
        drop(closures);
        std::iter::from_fn(|| self.shared.state().vars.pop()).for_each(drop);
    }
}

/// A run keeps the edition that it started in, because another one could change its steps.
fn pin_edition(state: &mut State, start: &Record) -> Edition {
    if start.flags & record::REPLAYED != 0 {
        let recorded = state.settings.remove(EDITION_SETTING).flatten().unwrap_or_default();
        return Edition(String::from_utf8_lossy(&recorded).parse().unwrap_or(1));
    }
    let edition = Edition::current();
    if edition.0 > 1 {
        let (name, value) = (EDITION_SETTING.into(), edition.0.to_string().into());
        state.steps.emit(Record { name, value, ..Record::new(record::SETTING) });
    }
    edition
}
