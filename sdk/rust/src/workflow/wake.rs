//! Lists the futures that need a poll. Polling all of them would make a fan-out quadratic.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Wake, Waker};

#[derive(Clone, Default)]
pub struct WakeList(Arc<Mutex<List>>);

#[derive(Default)]
struct List {
    woken: Vec<usize>,
    parent: Option<Waker>,
}

impl WakeList {
    /// Returns the waker of a new future, and wakes it.
    pub fn add(&self, index: usize) -> Waker {
        self.wake(index);
        Waker::from(Arc::new(Entry { index, list: self.clone() }))
    }

    pub fn wake(&self, index: usize) {
        let mut list = self.lock();
        if list.woken.last() != Some(&index) {
            list.woken.push(index);
        }
        list.parent.iter().for_each(Waker::wake_by_ref);
    }

    /// Returns the woken futures in order. Later wakes also wake the parent.
    pub fn take(&self, parent: Option<&Waker>) -> Vec<usize> {
        let next = List { woken: Vec::new(), parent: parent.cloned() };
        std::mem::replace(&mut *self.lock(), next).woken
    }

    fn lock(&self) -> MutexGuard<'_, List> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct Entry {
    index: usize,
    list: WakeList,
}

impl Wake for Entry {
    fn wake(self: Arc<Self>) {
        self.list.wake(self.index);
    }
}
