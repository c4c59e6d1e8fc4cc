//! The executor of a run. Its tasks are the body, the running handlers and a compensation.

use super::{Sender, shared::Shared, wake::WakeList};
use crate::Result;
use std::task::{Context, Poll, Waker};
use std::{collections::BTreeMap, mem::take, pin::Pin};

/// The code of a task. Its error fails the turn.
pub type Code = Pin<Box<dyn Future<Output = Result<()>>>>;

/// The number of the first task.
pub const BODY: usize = 0;

/// Stops a future that wakes itself forever.
const MAX_POLLS: usize = 100_000;

struct Task {
    code: Code,
    waker: Waker,
    sender: Sender,
}

#[derive(Default)]
pub struct Tasks {
    running: BTreeMap<usize, Task>,
    count: usize,
    pub woken: WakeList,
}

impl Tasks {
    /// Returns the number of a new task.
    pub fn spawn(&mut self, sender: Sender, code: Code) -> usize {
        self.running.insert(self.count, Task { code, waker: self.woken.add(self.count), sender });
        self.count += 1;
        self.count - 1
    }

    /// Polls the tasks until all are blocked. Wakers work, so combinators from other crates do too.
    pub fn run(&mut self, run: &Shared) -> Result<()> {
        for _ in 0..MAX_POLLS {
            let woken = self.woken.take(None);
            if woken.is_empty() {
                return run.state().misuse.take().map_or(Ok(()), |text| Err(text.into()));
            }
            woken.into_iter().try_for_each(|number| self.poll(run, number))?;
        }
        Err("the workflow keeps waking itself without waiting for a step".into())
    }

    fn poll(&mut self, run: &Shared, number: usize) -> Result<()> {
        let Some(Task { code, waker, sender }) = self.running.get_mut(&number) else {
            return Ok(());
        };
        run.state().scope.task = number;
        run.state().scope.sender = sender.clone();
        let output = code.as_mut().poll(&mut Context::from_waker(waker))?;
        // Continue-as-new runs destructors, as a return does.
        let continued = take(&mut run.state().ending.continued);
        if continued || output == Poll::Ready(()) {
            self.running.remove(&number);
            run.state().handlers.running.remove(&number);
        }
        Ok(())
    }

    pub fn clear(&mut self) {
        self.running.clear();
    }
}
