//! Values that the body and the handlers of a run share, and conditions on them.

use super::record::{self, Record};
use super::{Step, race::marker};
use super::{Workflow, millis, shared::Shared, step::RawStep, table::Class, tasks::Tasks};
use crate::Result;
use std::{cell::RefCell, future::poll_fn, marker::PhantomData, rc::Rc, time::Duration};

/// The status with which the guest ends a condition. The host ends its timeout with 0.
const SATISFIED: u16 = 1;

/// A variable of a run; see [`Workflow::var`]. It is `Copy`, so any number of `move` closures can
/// use it, and it cannot stay borrowed across an `await`.
///
/// Use it only in its run. As with a `RefCell`, an access inside [`update`](Self::update) panics.
pub struct Var<T> {
    index: usize,
    value: PhantomData<*mut T>,
}

impl<T> Copy for Var<T> {}

impl<T> Clone for Var<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T: 'static> Var<T> {
    /// Returns a copy of the value.
    pub fn get(self) -> T
    where
        T: Clone,
    {
        self.with(T::clone)
    }

    /// Replaces the value.
    pub fn set(self, value: T) {
        self.cell().replace(value);
    }

    /// Reads the value without a copy.
    pub fn with<R>(self, read: impl FnOnce(&T) -> R) -> R {
        read(&self.cell().borrow())
    }

    /// Changes the value, and returns the result of `change`.
    pub fn update<R>(self, change: impl FnOnce(&mut T) -> R) -> R {
        change(&mut self.cell().borrow_mut())
    }

    fn cell(self) -> Rc<RefCell<T>> {
        let cell = Shared::current().state().vars.get(self.index).cloned();
        cell.and_then(|cell| cell.downcast().ok()).expect("a Var is used outside its run")
    }
}

impl Workflow {
    /// Returns a variable for the body and the handlers to share. It lasts as long as the run.
    pub fn var<T: 'static>(&self, value: T) -> Var<T> {
        let vars = &mut self.0.state().vars;
        vars.push(Rc::new(RefCell::new(value)));
        Var { index: vars.len() - 1, value: PhantomData }
    }

    /// Waits until `test` is true. It must only read, and runs whenever all code is blocked. The
    /// wait fails on cancellation. It needs edition 2.
    pub async fn condition(&self, test: impl Fn() -> bool) -> Result<()> {
        self.wait_until(record::ENDLESS, 0, &test).await.map(drop)
    }

    /// Like [`condition`](Self::condition), but returns false after a timeout.
    pub async fn condition_within(
        &self,
        timeout: Duration,
        test: impl Fn() -> bool,
    ) -> Result<bool> {
        self.wait_until(0, millis(timeout)?, &test).await
    }

    async fn wait_until(&self, flags: u8, time: i64, test: &dyn Fn() -> bool) -> Result<bool> {
        self.0.state().require_edition2("condition");
        let (registered, now) = {
            let state = self.0.state();
            (state.handlers.turn == state.steps.turn && state.allows_markers(), state.now)
        };
        if registered && test() {
            // The new handler may have queued signals. After a cancellation, the test still decides.
            _ = Step::<()>::begin(&self.0, Ok(marker(now * 1000 + 999))).await;
        }
        if test() {
            return Ok(true);
        }
        let sleep = Record { flags, time, name: "condition".into(), ..Record::new(record::SLEEP) };
        let mut step = RawStep::begin(&self.0, Ok(sleep));
        poll_fn(|cx| {
            let result = step.poll(cx);
            if result.is_pending() && test() {
                self.0.state().satisfied.insert(step.number);
            }
            result.map_ok(|result| result.status == SATISFIED)
        })
        .await
    }
}

/// Completes the oldest condition that is true, if there is one. A test borrows from its future, so
/// only a poll can run it.
pub fn complete_condition(run: &Shared, tasks: &mut Tasks) -> Result<bool> {
    let mut state = run.state();
    let open = [false, true].map(|shielded| state.steps.open(Class::Condition, shielded));
    let open = Vec::from_iter(open.into_iter().flatten());
    for &step in &open {
        if let Some((waker, _)) = state.steps.get(step).and_then(|slot| slot.waiter.as_ref()) {
            waker.wake_by_ref();
        }
    }
    state.satisfied.clear();
    drop(state);
    tasks.run(run)?;
    let state = &mut *run.state();
    let oldest = open.into_iter().filter(|step| state.satisfied.contains(step)).min();
    let result = Record { status: SATISFIED, ..Record::new(record::RESULT) };
    Ok(oldest.map(|step| state.steps.decide(step, result)).is_some())
}
