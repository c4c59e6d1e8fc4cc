//! Where the code that is being polled runs: in which task, shield and combinators.

use super::{Sender, shared::Shared};
use std::cell::{Cell, RefCell};
use std::{future::poll_fn, mem::replace, pin::pin, rc::Rc};

#[derive(Default)]
pub struct Scope {
    pub task: usize,
    pub sender: Sender,
    pub shielded: bool,
    /// The enclosing branches, up to the nearest shield.
    branches: Vec<Rc<Activity>>,
}

/// What the code in a branch is doing. A combinator cannot see that in its futures.
#[derive(Default)]
struct Activity {
    /// The calls and shields that it waits for.
    busy: Cell<usize>,
    abandoned: Cell<bool>,
    /// A signal that it has taken, but has not acted on.
    signal: RefCell<Option<String>>,
}

impl Scope {
    /// Reports whether the code is about to be dropped, and must start nothing new.
    pub fn is_abandoned(&self) -> bool {
        self.branches.iter().any(|branch| branch.abandoned.get())
    }

    pub fn hold(&self, busy: bool) -> Hold {
        let busy = usize::from(busy);
        self.branches.iter().for_each(|branch| branch.busy.set(branch.busy.get() + busy));
        Hold { branches: self.branches.clone(), busy }
    }

    pub fn take_signal(&self, name: &str) {
        self.branches.iter().for_each(|branch| _ = branch.signal.replace(Some(name.into())));
    }

    pub fn use_signal(&self, matches: impl Fn(&str) -> bool) {
        for branch in &self.branches {
            branch.signal.borrow_mut().take_if(|name| matches(name));
        }
    }
}

/// Ties a step or a shield to the branches that wait for it.
pub struct Hold {
    branches: Vec<Rc<Activity>>,
    busy: usize,
}

impl Drop for Hold {
    fn drop(&mut self) {
        self.branches.iter().for_each(|branch| branch.busy.set(branch.busy.get() - self.busy));
    }
}

/// Observes one future of a combinator. It must be dropped after that future.
#[derive(Default)]
pub struct Branch(Rc<Activity>);

impl Branch {
    pub fn enter<T>(&self, run: &Shared, poll: impl FnOnce() -> T) -> T {
        run.state().scope.branches.push(self.0.clone());
        let output = poll();
        run.state().scope.branches.pop();
        output
    }

    pub fn abandon(&self) {
        self.0.abandoned.set(true);
    }

    pub fn can_be_dropped(&self) -> bool {
        self.0.abandoned.get() && self.0.busy.get() == 0
    }

    /// Records that the combinator returns the future's output.
    pub fn deliver(&self) {
        self.0.signal.take();
    }
}

impl Drop for Branch {
    fn drop(&mut self) {
        // A future that was only borrowed still has a hold.
        if let Some(name) = self.0.signal.take().filter(|_| Rc::strong_count(&self.0) == 1) {
            Shared::current().state().lost_signals.insert(name);
        }
    }
}

/// Counts a running shield.
struct Shield<'a> {
    run: &'a Shared,
    finished: bool,
}

impl Shield<'_> {
    fn count(&self, change: isize) {
        let state = &mut *self.run.state();
        state.shields = state.shields.saturating_add_signed(change);
        super::edition1::announce_shields(state);
    }
}

impl Drop for Shield<'_> {
    fn drop(&mut self) {
        self.count(-1);
        if !self.finished {
            let text = "a shield was dropped before it finished; use join, or race it as &mut";
            self.run.warn("workflow-cancellation", text);
        }
    }
}

pub async fn shield<T>(run: &Shared, body: impl Future<Output = T>) -> T {
    super::edition1::before_step(&mut run.state());
    let (mut shield, mut hold) = (Shield { run, finished: false }, None);
    shield.count(1);
    let swap = |(shielded, branches)| {
        let scope = &mut run.state().scope;
        (replace(&mut scope.shielded, shielded), replace(&mut scope.branches, branches))
    };
    let mut body = pin!(body);
    let output = poll_fn(|cx| {
        hold.replace(run.state().scope.hold(true));
        let outer = swap((true, Vec::new()));
        let output = body.as_mut().poll(cx);
        swap(outer);
        output
    })
    .await;
    shield.finished = true;
    output
}
