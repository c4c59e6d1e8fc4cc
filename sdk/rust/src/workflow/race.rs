//! Races, which the earliest arrival wins.
//!
//! A race cannot ask a future when it completed. So it first polls its contenders with all results
//! hidden, and then reveals those results one at a time, in order of arrival.

use super::record::{self, Record};
use super::scope::{Branch, Hold};
use super::shared::{Shared, State};
use super::{step::RawStep, table::Class};
use crate::Result;
use std::task::{Context, Poll, Waker};
use std::{future::poll_fn, mem::replace, pin::pin, rc::Rc};

/// A result's arrival, and the turn that delivered it.
type Position = (i64, usize);

/// Which results the code that is being polled can see.
#[derive(Default)]
pub struct View {
    /// Results after this position are hidden.
    horizon: Option<Position>,
    /// The earliest hidden result that a step has been asked for.
    next: Option<Position>,
    /// The futures that have asked for hidden results.
    waiters: Vec<(Waker, Hold)>,
    /// The number of races that are dropping their losers.
    pub losing: usize,
}

impl View {
    fn hides(&mut self, position: Position) -> bool {
        let hidden = self.horizon.is_some_and(|horizon| position > horizon);
        if hidden {
            self.next = Some(self.next.map_or(position, |next| next.min(position)));
        }
        hidden
    }

    fn wake(&mut self) {
        self.waiters.drain(..).for_each(|(waker, _)| waker.wake());
    }
}

/// Is ready if a step can return the result that it has.
pub fn reveal(state: &mut State, position: Position, cx: &Context) -> Poll<()> {
    if !state.view.hides(position) {
        return Poll::Ready(());
    }
    state.view.waiters.push((cx.waker().clone(), state.scope.hold(true)));
    if !state.ordered {
        state.view.wake(); // its journal may depend on this order of polls
    }
    Poll::Pending
}

/// Returns a sleep that ends after the signals that arrived before a time in microseconds.
pub fn marker(time: i64) -> Record {
    Record { flags: record::MARKER, time, name: "race".into(), ..Record::new(record::SLEEP) }
}

/// It must be dropped after its contenders.
struct Race {
    run: Rc<Shared>,
    /// The turn in which it started.
    turn: usize,
    marker: Option<(RawStep, i64)>,
    /// The host has no signal for the race that arrived before this time.
    cleared: i64,
    branches: Vec<Branch>,
    decided: bool,
}

impl Race {
    fn new() -> Self {
        let run = Shared::current();
        let turn = run.state().steps.turn;
        Self { run, turn, marker: None, cleared: 0, branches: Vec::new(), decided: false }
    }

    async fn decide<T>(
        &mut self,
        contenders: usize,
        mut poll: impl FnMut(usize, &mut Context) -> Poll<T>,
    ) -> T {
        self.branches.resize_with(contenders, Branch::default);
        let output = poll_fn(|cx| self.poll(cx, &mut poll)).await;
        (self.marker, self.decided) = (None, true);
        self.run.state().view.losing += 1;
        self.run.state().view.wake();
        output
    }

    fn poll<T>(
        &mut self,
        cx: &mut Context,
        poll: &mut impl FnMut(usize, &mut Context) -> Poll<T>,
    ) -> Poll<T> {
        self.poll_marker(cx);
        let mut horizon = (i64::MIN, 0);
        loop {
            let outer = self.swap_view((Some(horizon), None));
            let winner = self.branches.iter().enumerate().find_map(|(index, branch)| {
                let output = branch.enter(&self.run, || poll(index, cx));
                output.is_ready().then_some(output).inspect(|_| branch.deliver())
            });
            let (_, next) = self.swap_view(outer);
            let (None, Some(next)) = (&winner, next) else {
                return winner.unwrap_or(Poll::Pending);
            };
            if self.awaits_marker(next, cx) || self.run.state().view.hides(next) {
                return Poll::Pending;
            }
            horizon = next;
            self.run.state().view.wake();
        }
    }

    fn swap_view(
        &self,
        (horizon, next): (Option<Position>, Option<Position>),
    ) -> (Option<Position>, Option<Position>) {
        let view = &mut self.run.state().view;
        (replace(&mut view.horizon, horizon), replace(&mut view.next, next))
    }

    /// Reports whether the host may still have a signal that precedes a result, and asks it.
    fn awaits_marker(&mut self, (arrival, turn): Position, cx: &mut Context) -> bool {
        if turn > self.turn || arrival <= self.cleared {
            return false;
        }
        let state = self.run.state();
        let allowed = state.allows_markers();
        let waits = [false, true].map(|shielded| state.steps.has_open(Class::Signal, shielded));
        drop(state);
        if self.marker.is_none() && allowed && waits.contains(&true) {
            self.marker = Some((RawStep::begin(&self.run, Ok(marker(arrival))), arrival));
            self.poll_marker(cx);
        }
        self.marker.is_some()
    }

    fn poll_marker(&mut self, cx: &mut Context) {
        let outer = self.swap_view((None, None));
        if let Some((_, time)) = self.marker.take_if(|(step, _)| step.poll(cx).is_ready()) {
            self.cleared = time;
            self.run.state().view.wake();
        }
        self.swap_view(outer);
    }
}

impl Drop for Race {
    fn drop(&mut self) {
        self.run.state().view.losing -= usize::from(self.decided);
    }
}

/// The winner of a [`race`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Either<A, B> {
    /// The result of the first argument.
    Left(A),
    /// The result of the second argument.
    Right(B),
}

/// Returns the result or error of the future that finishes first, and drops the other. A signal
/// counts from its arrival and a sleep from its due time, even if the run was busy then.
pub async fn race<A, B>(
    left: impl Future<Output = Result<A>>,
    right: impl Future<Output = Result<B>>,
) -> Result<Either<A, B>> {
    let mut race = Race::new();
    let (mut left, mut right) = (pin!(left), pin!(right));
    race.decide(2, |index, cx| match index {
        0 => left.as_mut().poll(cx).map_ok(Either::Left),
        _ => right.as_mut().poll(cx).map_ok(Either::Right),
    })
    .await
}

/// Like [`race`], for any number of futures of one type. It also returns the winner's index.
pub async fn race_all<T>(
    futures: impl IntoIterator<Item: Future<Output = Result<T>>>,
) -> Result<(usize, T)> {
    let mut race = Race::new();
    let mut futures = Vec::from_iter(futures.into_iter().map(Box::pin));
    if futures.is_empty() {
        return Err("race_all needs at least one future".into());
    }
    race.decide(futures.len(), |i, cx| futures[i].as_mut().poll(cx).map_ok(|value| (i, value)))
        .await
}
