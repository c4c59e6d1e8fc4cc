//! The combinators that wait for several futures.

use super::{Either, Workflow, edition1, scope::Branch, shared::Shared, wake::WakeList};
use crate::{Error, Result};
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};
use std::{cell::RefCell, future::poll_fn};

/// Waits for two futures, and returns both outputs even if one is an error. To stop at an error,
/// use [`try_join`].
pub async fn join<A, B>(left: impl Future<Output = A>, right: impl Future<Output = B>) -> (A, B) {
    let (run, branches) = (Shared::current(), [Branch::default(), Branch::default()]);
    let (mut left, mut right) = (pin!(left), pin!(right));
    let mut left = |cx: &mut Context| branches[0].enter(&run, || left.as_mut().poll(cx));
    let mut right = |cx: &mut Context| branches[1].enter(&run, || right.as_mut().poll(cx));
    let first = poll_fn(|cx| match left(cx) {
        Poll::Pending => right(cx).map(Either::Right),
        ready => ready.map(Either::Left),
    });
    let both = match first.await {
        Either::Left(a) => (a, poll_fn(right).await),
        Either::Right(b) => (poll_fn(left).await, b),
    };
    branches.iter().for_each(Branch::deliver);
    both
}

/// Like [`all`], for two futures of different types.
pub async fn try_join<A, B>(
    left: impl Future<Output = Result<A>>,
    right: impl Future<Output = Result<B>>,
) -> Result<(A, B)> {
    let (mut a, mut b) = (None, None);
    let both: [Pin<Box<dyn Future<Output = Result<()>>>>; 2] = [
        Box::pin(async { left.await.map(|value| a = Some(value)) }),
        Box::pin(async { right.await.map(|value| b = Some(value)) }),
    ];
    all(both).await?;
    Ok(a.zip(b).expect("both futures have succeeded"))
}

/// Returns the results of all futures in order, or the first error.
///
/// After an error, each other future finishes the call or shield that it is in, so that it can
/// register a compensation. It is dropped at its next step, which does not start. In a cancelled
/// run, the futures run to their end instead.
///
/// In edition 1, they are dropped at once, unless the error is a cancellation.
pub async fn all<T>(
    futures: impl IntoIterator<Item: Future<Output = Result<T>>>,
) -> Result<Vec<T>> {
    let (run, mut group) = (Shared::current(), Group::new(futures));
    if !run.state().scoped {
        return edition1::all(&run, group).await;
    }
    let Some(failed) = group.run_until(&run, Result::is_err).await else {
        return group.outputs().collect();
    };
    if !run.state().refuses() {
        group.abandon();
    }
    group.run_until(&run, |_| false).await;
    group.take(failed).collect()
}

impl Workflow {
    /// Runs `each` for at most `limit` items at a time, and returns the results in order. After an
    /// error or a cancellation, it starts no more items, waits for those that are running, and returns
    /// the first error.
    pub async fn map<T, R>(
        &self,
        items: impl IntoIterator<Item = T>,
        limit: usize,
        each: impl AsyncFn(T) -> Result<R>,
    ) -> Result<Vec<R>> {
        if limit == 0 {
            return Err("the limit of a map must be at least 1".into());
        }
        let items = Vec::from_iter(items);
        let workers = limit.min(items.len());
        let results = RefCell::new(Vec::from_iter(items.iter().map(|_| None)));
        let (items, failure) = (RefCell::new(items.into_iter().enumerate()), RefCell::new(None));
        let next = || items.borrow_mut().next().filter(|_| failure.borrow().is_none());
        let stoppable = !self.0.state().scope.shielded && !self.0.state().edition1.noticed;
        let stopped = || stoppable && self.is_cancelled() || self.0.state().scope.is_abandoned();
        let work = async |_| {
            while let Some((index, item)) = next() {
                let result = if stopped() { Err(Error::cancelled()) } else { each(item).await };
                match result {
                    Ok(value) => results.borrow_mut()[index] = Some(value),
                    Err(error) => _ = failure.borrow_mut().get_or_insert(error),
                }
            }
            Ok(())
        };
        all((0..workers).map(&work)).await?;
        failure.take().map_or_else(|| Ok(results.take().into_iter().flatten().collect()), Err)
    }
}

/// Futures that run concurrently.
pub struct Group<F: Future> {
    members: Vec<Member<F>>,
    woken: WakeList,
    remaining: usize,
}

struct Member<F: Future> {
    future: Option<Pin<Box<F>>>,
    waker: Waker,
    output: Option<F::Output>,
    branch: Branch,
}

impl<F: Future> Group<F> {
    fn new(futures: impl IntoIterator<Item = F>) -> Self {
        let woken = WakeList::default();
        let members = Vec::from_iter(futures.into_iter().enumerate().map(|(i, future)| Member {
            future: Some(Box::pin(future)),
            waker: woken.add(i),
            output: None,
            branch: Branch::default(),
        }));
        Self { remaining: members.len(), members, woken }
    }

    /// Returns the index of the next output that matches, or `None` after the last future.
    pub async fn run_until(
        &mut self,
        run: &Shared,
        mut matches: impl FnMut(&F::Output) -> bool,
    ) -> Option<usize> {
        poll_fn(|cx| {
            let mut woken = self.woken.take(Some(cx.waker())).into_iter();
            let found = woken.find(|&index| self.poll(run, index).is_some_and(&mut matches));
            woken.for_each(|index| self.woken.wake(index));
            if found.is_some() || self.remaining == 0 { Poll::Ready(found) } else { Poll::Pending }
        })
        .await
    }

    fn poll(&mut self, run: &Shared, index: usize) -> Option<&F::Output> {
        let Member { future, waker, output, branch } = &mut self.members[index];
        let pending = future.as_mut().filter(|_| output.is_none())?;
        match branch.enter(run, || pending.as_mut().poll(&mut Context::from_waker(waker))) {
            Poll::Ready(value) => *output = Some(value),
            Poll::Pending if branch.can_be_dropped() => *future = None,
            Poll::Pending => return None,
        }
        self.remaining -= 1;
        output.as_ref()
    }

    fn abandon(&self) {
        for member in &self.members {
            member.branch.abandon();
            member.waker.wake_by_ref();
        }
    }

    /// Returns the output of one future, if it has one.
    pub fn take(&mut self, index: usize) -> std::option::IntoIter<F::Output> {
        self.members[index].branch.deliver();
        self.members[index].output.take().into_iter()
    }

    pub fn outputs(&mut self) -> impl Iterator<Item = F::Output> {
        (0..self.members.len()).flat_map(|index| self.take(index))
    }
}
