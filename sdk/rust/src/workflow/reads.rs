//! Decodes the values that a run receives, and tells the host with which types.

use super::record::{self, Record};
use super::shared::Shared;
use crate::{Decode, Result, shape::Describe};

/// Decodes the value of an event. The run's state must not be borrowed.
pub fn decode<T: Decode>(run: &Shared, event: &Record) -> Result<T> {
    let value = T::decode(&event.payload());
    if event.flags & record::REPORT != 0 {
        report(run, event, T::DESCRIBE, value.is_err());
    }
    value
}

/// The record has no echo, because a type need not implement `Serialize`.
#[cold]
fn report(run: &Shared, event: &Record, describe: Describe, rejected: bool) {
    let read = Record {
        flags: if rejected { record::FAILED } else { 0 },
        step: event.step,
        time: event.arrival(),
        key: describe().unwrap_or_default(),
        ..Record::new(record::READ)
    };
    read.write(&mut run.state().reads);
}
