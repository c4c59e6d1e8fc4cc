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

/// How an ordered function receives its messages.
#[derive(Default)]
pub struct Ordered {
    pub priority: Vec<String>,
    pub accept_late: bool,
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

    /// Delivers each key's messages in event-time order, merged with its event-time timers. It
    /// applies to all handlers of the function, and implies [`event_time`](Self::event_time).
    ///
    /// Of messages with the same time, those for the handlers in `priority` come first, in that
    /// order; `""` is the default handler. A late message becomes a dead letter.
    pub fn ordered(&mut self, priority: &[&str]) -> &mut Self {
        let names = priority.iter().map(|&name| name.to_owned());
        self.ordered.get_or_insert_default().priority.extend(names);
        self.event_time()
    }

    /// Like [`ordered`](Self::ordered), and delivers a late message at once instead of making it a
    /// dead letter. [`Context::in_order`] is false for it.
    pub fn accept_late(&mut self) -> &mut Self {
        self.ordered.get_or_insert_default().accept_late = true;
        self.event_time()
    }
}

impl Context<'_> {
    /// Reports whether an ordered function receives this message or timer in event-time order. It is
    /// false for what is delivered at once: requests, service results, delayed messages, messages to
    /// itself, redrives and accepted late messages.
    pub fn in_order(&self) -> bool {
        wire::extensions(self.payload().extensions, wire::TAG_IN_ORDER).next().is_some()
    }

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
