//! Cancellation in edition 1. The host delivers it once, as the results of steps. The guest reports
//! its shields, and the branches that have already seen the cancellation, whose steps are spared.
//! Stored journals depend on the exact commands.

use super::record::{self, Record};
use super::shared::{Shared, State};
use super::{group::Group, step::RawStep};
use crate::{Error, Result, effects::TEN_YEARS};
use std::mem::{replace, take};

#[derive(Default)]
pub struct Cancellation {
    /// The code has checked for the cancellation, in this turn or one that led to it.
    pub sparing: bool,
    /// Some branch has learned of it, so a new map may be a compensation.
    pub noticed: bool,
    /// A step has failed because of the cancellation.
    delivered: bool,
    /// A combinator has returned a cancellation since the last step of this turn.
    returned: bool,
}

pub fn begin_turn(state: &mut State, event: &Record) {
    let (slot, rules) = (state.steps.get(event.step), &mut state.edition1);
    rules.delivered |= slot.is_some() && state.stopped && event.flags & record::CANCELLED != 0;
    rules.noticed |= rules.delivered;
    (rules.sparing, rules.returned) = (slot.is_some_and(|slot| slot.spared), false);
}

/// Spares the current branch from a cancellation that it has learned of.
pub fn notice(state: &mut State) {
    let applies = !state.scoped && state.stopped && !state.scope.shielded;
    if applies && !replace(&mut state.edition1.sparing, true) {
        state.edition1.noticed = true;
        state.steps.emit(Record::new(record::NOTICE));
    }
}

pub fn before_step(state: &mut State) {
    if take(&mut state.edition1.returned) {
        notice(state);
    }
}

pub fn announce_shields(state: &mut State) {
    if !state.scoped {
        let status = (state.shields > 0).into();
        state.steps.emit(Record { status, ..Record::new(record::SHIELD) });
    }
}

/// Keeps a sleep or signal from completing because of another branch's shield. It replaces the step
/// with an endless sleep, which the cancellation then fails. A shield that awaits the step restores it.
pub fn park(state: &mut State, step: &mut RawStep) {
    let postponed = state.stopped && state.shields > 0 && !state.edition1.delivered;
    if !postponed || step.kind < record::SLEEP {
        return;
    }
    let Some(slot) = state.steps.get(step.number).filter(|slot| !slot.spared) else { return };
    let name = if step.kind == record::WAIT { step.name.clone() } else { String::new() };
    let (unread, command) = match (&slot.result, state.scope.shielded) {
        (Some(_), false) => (name, Record { time: TEN_YEARS as i64, ..Record::new(record::SLEEP) }),
        (None, true) if step.parked => (String::new(), Record { name, ..Record::new(step.kind) }),
        _ => return,
    };
    state.steps.remove(step.number);
    state.steps.emit_drop(step.number, 0, unread);
    step.parked = !step.parked;
    step.start(state, command);
}

/// Ends at the first error, unless a future has been cancelled: the others may then compensate.
pub async fn all<T>(
    run: &Shared,
    mut group: Group<impl Future<Output = Result<T>>>,
) -> Result<Vec<T>> {
    let mut cancelled = false;
    let failed = group.run_until(run, |result| {
        cancelled |= result.as_ref().is_err_and(Error::is_cancelled);
        result.is_err() && !cancelled
    });
    let results = match failed.await {
        Some(index) => group.take(index).collect(),
        None => group.outputs().collect(),
    };
    drop(group);
    run.state().edition1.returned |= cancelled;
    results
}
