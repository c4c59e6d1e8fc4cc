//! Watermarks and event times.

use crate::{Context, Function, Result, context::system_time, effects::Op, wire};
use std::time::{SystemTime, UNIX_EPOCH};

/// The watermark after bounded input has ended: the last millisecond of 9999.
pub const END_OF_TIME: i64 = 253_402_300_799_999;

pub fn event_millis(time: SystemTime) -> Result<i64> {
    match time.duration_since(UNIX_EPOCH).map(|d| i64::try_from(d.as_millis())) {
        Ok(Ok(millis @ ..=END_OF_TIME)) => Ok(millis),
        _ => Err("an event time must be in the years 1970 to 9999".into()),
    }
}

impl Function {
    /// Gives the function a watermark, and lets it set timers with [`Context::at`]. The watermark
    /// waits for the timers of the event-time functions that were registered earlier.
    pub fn event_time(&mut self) -> &mut Self {
        self.upstream.get_or_insert_default();
        self
    }

    /// Like [`event_time`](Self::event_time), and also waits for the timers of `upstream`.
    pub fn event_time_after(&mut self, upstream: &str) -> &mut Self {
        self.upstream.get_or_insert_default().push(upstream.to_owned());
        self
    }
}

impl Context<'_> {
    /// Returns the time up to which all on-time messages have been processed, or `None` until the
    /// first watermark. It fails unless the function uses [`Function::event_time`].
    pub fn watermark(&self) -> Result<Option<SystemTime>> {
        self.watermark_millis().map(|millis| (millis >= 0).then(|| system_time(millis)))
    }

    /// Reports whether the message's event time is at or before the watermark. That is always true
    /// of an event-time timer.
    pub fn is_late(&self) -> Result<bool> {
        Ok(self.message.time <= self.watermark_millis()?)
    }

    /// Reports whether bounded input has ended. Every event-time timer is then due, so a timer that
    /// sets itself again must stop.
    pub fn input_ended(&self) -> Result<bool> {
        Ok(self.watermark_millis()? == END_OF_TIME)
    }

    /// Sets the event time of the messages and step outputs that follow in this invocation.
    pub fn set_event_time(&self, time: SystemTime) -> Result<()> {
        Op { kind: wire::STAMP, delay: event_millis(time)?, ..Op::default() }.emit(self, ())
    }

    pub(crate) fn watermark_millis(&self) -> Result<i64> {
        let found = wire::extensions(self.payload().extensions, wire::TAG_WATERMARK).next();
        let missing = || format!("{} has no watermark; add .event_time()", self.function());
        Ok(i64::from_le_bytes(found.ok_or_else(missing)?.try_into()?))
    }
}
