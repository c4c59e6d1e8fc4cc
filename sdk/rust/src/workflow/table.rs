//! The steps of a run: their numbers, their commands and their unread results.

use super::record::{self, Record};
use super::scope::Hold;
use std::collections::{BTreeMap, BTreeSet};
use std::task::Waker;

/// What an open step waits for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Class {
    Call,
    /// A call that has lost a race.
    LostCall,
    Sleep,
    Signal,
    Condition,
    Marker,
    /// The next part of a response.
    Read,
}

impl Class {
    pub fn of(command: &Record) -> Self {
        match command.kind {
            record::WAIT if command.stream().is_some() => Self::Read,
            record::WAIT => Self::Signal,
            record::SLEEP if command.flags & record::MARKER != 0 => Self::Marker,
            record::SLEEP if command.name.is_empty() => Self::Sleep,
            record::SLEEP => Self::Condition,
            _ => Self::Call,
        }
    }
}

/// A step that is open, or whose result is unread.
pub struct Slot {
    pub class: Class,
    pub shielded: bool,
    /// The name of a wait.
    pub signal: String,
    pub result: Option<Record>,
    /// When the result arrived.
    pub arrival: i64,
    /// The future that waits for the result.
    pub waiter: Option<(Waker, Hold)>,
    /// The task that made the step, unless the step is endless.
    pub work_of: Option<usize>,
    /// Its future is gone, so its result is discarded.
    pub detached: bool,
    /// See `edition1`.
    pub spared: bool,
    /// The turn that delivered the result.
    pub turn: usize,
}

#[derive(Default)]
pub struct Table {
    /// The commands of the current turn. Those that destructors add after an eviction go nowhere.
    pub commands: Vec<u8>,
    pub turn: usize,
    /// That of the current event. In a run without arrival times, it is 0.
    pub arrival: i64,
    count: usize,
    slots: BTreeMap<usize, Slot>,
    /// The class, shield and number of each step without a result, so that no turn scans a fan-out.
    open: BTreeSet<(Class, bool, usize)>,
}

impl Table {
    pub fn emit(&mut self, command: Record) {
        command.write(&mut self.commands);
    }

    /// Emits a step, and returns its number.
    pub fn number(&mut self, command: Record) -> usize {
        self.count += 1;
        self.emit(Record { step: self.count, ..command });
        self.count
    }

    pub fn emit_drop(&mut self, step: usize, flags: u8, name: String) {
        self.emit(Record { step, flags, name, ..Record::new(record::DROP) });
    }

    pub fn insert(&mut self, step: usize, slot: Slot) {
        if slot.result.is_none() {
            self.open.insert((slot.class, slot.shielded, step));
        }
        self.slots.insert(step, slot);
    }

    pub fn remove(&mut self, step: usize) -> Option<Slot> {
        let slot = self.slots.remove(&step)?;
        self.open.remove(&(slot.class, slot.shielded, step));
        Some(slot)
    }

    /// To change a slot's class, shield or result, remove and insert it instead.
    pub fn get(&mut self, step: usize) -> Option<&mut Slot> {
        self.slots.get_mut(&step)
    }

    /// Returns open steps, the oldest first.
    pub fn open(&self, class: Class, shielded: bool) -> impl Iterator<Item = usize> {
        self.open.range((class, shielded, 0)..(class, shielded, usize::MAX)).map(|open| open.2)
    }

    pub fn has_open(&self, class: Class, shielded: bool) -> bool {
        self.open(class, shielded).next().is_some()
    }

    pub fn open_slots(&self) -> impl Iterator<Item = &Slot> {
        self.open.iter().map(|(.., step)| &self.slots[step])
    }

    /// Gives an open step its result, and wakes its future.
    pub fn resolve(&mut self, step: usize, result: Record) {
        let Some(slot) = self.slots.get_mut(&step) else { return };
        self.open.remove(&(slot.class, slot.shielded, step));
        (slot.result, slot.arrival, slot.turn) = (Some(result), self.arrival, self.turn);
        if let Some((waker, _)) = slot.waiter.take() {
            waker.wake();
        }
        if slot.detached {
            self.slots.remove(&step);
        }
    }

    /// Returns the signal of a removed step to the host, if it has one.
    pub fn put_back(&mut self, step: usize, slot: Slot) {
        let arrived = slot.result.is_some_and(|result| result.flags & record::FAILED == 0);
        if arrived && slot.class == Class::Signal {
            self.emit_drop(step, 0, slot.signal);
        }
    }

    /// Does so for the steps that outlive the run's code, as in a variable.
    pub fn put_back_signals(&mut self) {
        self.open.clear();
        for (step, slot) in std::mem::take(&mut self.slots) {
            self.put_back(step, slot);
        }
    }

    /// Like `resolve`, for a result that the guest has decided.
    pub fn decide(&mut self, step: usize, result: Record) {
        self.emit_drop(step, result.flags & record::CANCELLED, String::new());
        self.resolve(step, result);
    }
}
