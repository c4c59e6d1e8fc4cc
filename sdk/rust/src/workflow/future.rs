//! The futures of steps, and their combinators.

use super::Workflow;
use super::order::{hidden, in_order};
use super::partial::{CANCELLED, Partial, TAKEN};
use super::record::{self, Record};
use crate::effects::{Op, TEN_YEARS};
use crate::{Decode, Encode, Error, Result, wire};
use std::future::poll_fn;
use std::marker::PhantomData;
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Wake, Waker};

/// The result of a step that has already started. Dropping it ends a sleep or a wait for a signal,
/// but a call still runs. To keep a step that loses a [`race`], pass it as `&mut step`.
#[must_use = "await the step to get its result"]
pub struct Step<T> {
    workflow: Workflow,
    kind: u8,
    name: String,
    number: usize,
    /// See `park`.
    parked: bool,
    /// Why the step could not start.
    error: Option<Error>,
    result: PhantomData<fn() -> T>,
}

impl<T: Decode> Step<T> {
    pub(super) fn begin(workflow: &Workflow, op: Result<Op>, value: impl Encode) -> Self {
        let (kind, name) =
            op.as_ref().map(|op| (op.kind, op.target.to_owned())).unwrap_or_default();
        let (number, error) = match op.and_then(|op| workflow.0.issue(op, &value)) {
            Ok(number) => {
                workflow.0.state.borrow_mut().expect(number);
                (number, None)
            }
            Err(error) => (0, Some(error)),
        };
        Self {
            workflow: workflow.clone(),
            kind,
            name,
            number,
            parked: false,
            error,
            result: PhantomData,
        }
    }

    /// Keeps a sleep or signal from completing because of another branch's shield. It replaces the
    /// step with an endless sleep, which the cancellation then fails. A shield that awaits the step
    /// restores it.
    fn park(&mut self) -> Result<()> {
        let run = &self.workflow.0;
        let mut state = run.state.borrow_mut();
        let postponed = state.cancelled && state.shields > 0 && !state.delivered;
        let Some(slot) = state
            .open
            .get(&self.number)
            .filter(|slot| postponed && !slot.spared && self.kind >= record::SLEEP)
        else {
            return Ok(());
        };
        let (name, op) = match (&slot.result, run.in_shield.get()) {
            (Some(_), false) => (
                self.name.clone(),
                Op { kind: record::SLEEP, delay: TEN_YEARS as i64, ..Op::default() },
            ),
            (None, true) if self.parked => {
                (String::new(), Op { kind: self.kind, target: &self.name, ..Op::default() })
            }
            _ => return Ok(()),
        };
        state.open.remove(&self.number);
        Record { step: self.number, name, ..Record::new(record::DROP) }.write(&mut state.commands);
        drop(state);
        (self.number, self.parked) = (run.issue(op, &"")?, !self.parked);
        run.state.borrow_mut().expect(self.number);
        Ok(())
    }

    fn decode(&self, mut result: Record) -> Result<T> {
        if result.flags & record::FAILED != 0 {
            return Err(Error::of_step(&result));
        }
        if matches!(self.kind, record::CALL | record::REQUEST) {
            let status = result.status.to_string(); // for CallResult
            wire::push_extension(
                &mut result.extensions,
                wire::TAG_HEADER,
                &[b"\x07\0:status", status.as_bytes()],
            );
        }
        T::decode(&result.payload()).map_err(|error| {
            format!("cannot decode the result of step {} ({}): {error}", self.number, self.name)
                .into()
        })
    }
}

impl<T: Decode> Future for Step<T> {
    type Output = Result<T>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context) -> Poll<Result<T>> {
        if let Some(error) = self.error.take() {
            return Poll::Ready(Err(error));
        }
        self.park()?;
        let mut state = self.workflow.0.state.borrow_mut();
        let Some(slot) = state.open.get_mut(&self.number) else {
            return Poll::Ready(Err(format!(
                "step {} has already returned its result",
                self.number
            )
            .into()));
        };
        if hidden(slot.arrival) {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        let Some(result) = slot.result.take() else {
            slot.waker = Some(cx.waker().clone());
            return Poll::Pending;
        };
        state.open.remove(&self.number);
        TAKEN.set(
            TAKEN.get()
                + u64::from(self.kind == record::WAIT && result.flags & record::FAILED == 0),
        );
        Poll::Ready(self.decode(result))
    }
}

impl<T> Drop for Step<T> {
    fn drop(&mut self) {
        let mut state = self.workflow.0.state.borrow_mut();
        let Some(slot) = state.open.remove(&self.number) else { return };
        let name = match (self.kind, slot.result) {
            (record::SLEEP | record::WAIT, None) => String::new(),
            // The name makes the host put the signal back.
            (record::WAIT, Some(signal)) if signal.flags & record::FAILED == 0 => {
                std::mem::take(&mut self.name)
            }
            (_, None) if state.cancelled && slot.waker.is_some() => {
                drop(state);
                return self.workflow.0.warn("the cancelled run dropped a future during a call; if it compensates, race it as &mut and then await it");
            }
            _ => return,
        };
        Record { step: self.number, name, ..Record::new(record::DROP) }.write(&mut state.commands);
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

/// Returns the result or error of the future that finishes first, and drops the other.
pub async fn race<A, B>(
    left: impl Future<Output = Result<A>>,
    right: impl Future<Output = Result<B>>,
) -> Result<Either<A, B>> {
    let (mut left, mut right) = (pin!(left), pin!(right));
    poll_fn(|cx| {
        in_order(|| match left.as_mut().poll(cx) {
            Poll::Pending => right.as_mut().poll(cx).map_ok(Either::Right),
            ready => ready.map_ok(Either::Left),
        })
    })
    .await
}

/// Like [`race`], for any number of futures of one type. It also returns the winner's index.
pub async fn race_all<T>(
    futures: impl IntoIterator<Item: Future<Output = Result<T>>>,
) -> Result<(usize, T)> {
    let mut futures = Vec::from_iter(futures.into_iter().map(Box::pin));
    if futures.is_empty() {
        return Err("race_all needs at least one future".into());
    }
    poll_fn(|cx| {
        in_order(|| {
            let mut polls = futures
                .iter_mut()
                .enumerate()
                .map(|(i, f)| f.as_mut().poll(cx).map_ok(|value| (i, value)));
            polls.find(Poll::is_ready).unwrap_or(Poll::Pending)
        })
    })
    .await
}

/// Waits for two futures, and returns both outputs even if one is an error.
pub async fn join<A, B>(left: impl Future<Output = A>, right: impl Future<Output = B>) -> (A, B) {
    let (mut left, mut right) = (pin!(left), pin!(right));
    let mut partial = Partial::default();
    let first = poll_fn(|cx| {
        partial.watch(|| match left.as_mut().poll(cx) {
            Poll::Pending => right.as_mut().poll(cx).map(Either::Right),
            ready => ready.map(Either::Left),
        })
    });
    let both = match first.await {
        Either::Left(a) => (a, right.await),
        Either::Right(b) => (left.await, b),
    };
    partial.finish(both)
}

/// Returns the results of all futures in order. After the first error, it drops the others,
/// unless that error is a cancellation, for which they may have to compensate.
pub async fn all<T>(
    futures: impl IntoIterator<Item: Future<Output = Result<T>>>,
) -> Result<Vec<T>> {
    // Only woken futures are polled. Otherwise, replaying a large fan-out would take quadratic time.
    let group = Arc::new(Mutex::new(Group::default()));
    let mut slots = Vec::from_iter(futures.into_iter().enumerate().map(|(index, future)| {
        let waker = Waker::from(Arc::new(Member { index, group: group.clone() }));
        waker.wake_by_ref();
        (Box::pin(future), waker, None)
    }));
    let mut remaining = slots.len();
    let (mut partial, mut cancelled) = (Partial::default(), false);
    let results = poll_fn(|cx| {
        let next = Group { woken: Vec::new(), parent: Some(cx.waker().clone()) };
        let woken = std::mem::replace(&mut *lock(&group), next).woken;
        for index in woken {
            let Some((future, waker, result @ None)) = slots.get_mut(index) else { continue };
            if let Poll::Ready(value) =
                partial.watch(|| future.as_mut().poll(&mut Context::from_waker(waker)))
            {
                cancelled |= value.as_ref().is_err_and(Error::is_cancelled);
                *result = Some(if cancelled { value } else { Ok(value?) });
                remaining -= 1;
            }
        }
        if remaining > 0 {
            return Poll::Pending;
        }
        Poll::Ready(slots.drain(..).filter_map(|(.., result)| result).collect::<Result<Vec<T>>>())
    })
    .await;
    CANCELLED.set(CANCELLED.get() || cancelled);
    partial.finish(results)
}

/// The futures of one call to `all` that need a poll.
#[derive(Default)]
struct Group {
    woken: Vec<usize>,
    parent: Option<Waker>,
}

struct Member {
    index: usize,
    group: Arc<Mutex<Group>>,
}

impl Wake for Member {
    fn wake(self: Arc<Self>) {
        let mut group = lock(&self.group);
        group.woken.push(self.index);
        group.parent.iter().for_each(Waker::wake_by_ref);
    }
}

fn lock(group: &Mutex<Group>) -> MutexGuard<'_, Group> {
    group.lock().unwrap_or_else(PoisonError::into_inner)
}
