//! Messages, timers, records and replies, which are encoded straight into the batch's result.

use crate::workflow::{Workflow, record};
use crate::{Context, Encode, Error, Result, event_time::event_millis, wire};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

const MAX_NAME: usize = u16::MAX as usize;
const NAME_TOO_LONG: &str =
    "a function type, egress, topic, value type or header name is longer than 65535 bytes";

/// The longest delay, in milliseconds.
pub const TEN_YEARS: u128 = 10 * 365 * 24 * 3600 * 1000;

/// Rounds a delay or TTL up to milliseconds. It must be more than 0 and at most 10 years.
pub const fn delay_millis(delay: Duration) -> Option<i64> {
    match delay.as_nanos().div_ceil(1_000_000) {
        millis @ 1..=TEN_YEARS => Some(millis as i64),
        _ => None,
    }
}

/// The result that is being written.
#[derive(Default)]
pub struct Output {
    pub bytes: Vec<u8>,
    /// The number of ops in the current group.
    pub ops: usize,
    /// The index of the current message in its group.
    pub message: usize,
    pub replied: bool,
}

#[derive(Default)]
pub struct Op<'a> {
    pub kind: u8,
    pub flags: u8,
    pub target: &'a str,
    pub key: &'a [u8],
    /// A record's topic, or a timer's token.
    pub topic: &'a str,
    pub extensions: &'a [u8],
    pub delay: i64,
}

impl Op<'_> {
    /// Appends the op, or nothing if it fails.
    #[inline(always)]
    pub fn emit(self, ctx: &Context, value: impl Encode) -> Result<()> {
        let value_type = value.value_type();
        if self.target.len().max(self.topic.len()).max(value_type.len()) > MAX_NAME {
            return Err(Error::new(NAME_TOO_LONG));
        }
        let Output { bytes, ops, message, .. } = &mut *ctx.output.borrow_mut();
        let start = wire::reserve::<{ wire::OP_HEADER }>(bytes);
        wire::push(bytes, self.target.as_bytes(), self.key, b"");
        let value_start = bytes.len();
        value.encode(bytes).inspect_err(|_| bytes.truncate(start))?;
        let value_length = bytes.len() - value_start;
        bytes.extend_from_slice(self.topic.as_bytes());
        bytes.extend_from_slice(value_type.as_bytes());
        bytes.extend_from_slice(self.extensions);
        wire::pad(bytes);
        let header = [
            bytes.len() - start,
            usize::from(self.kind) | usize::from(self.flags) << 8 | self.target.len() << 16,
            *message,
            self.key.len(),
            value_length,
            self.topic.len() | value_type.len() << 16,
            self.extensions.len(),
            0,
            self.delay as usize,
            (self.delay >> 32) as usize,
        ];
        wire::fill(bytes, start, header);
        *ops += 1;
        Ok(())
    }

    /// Like `emit`, for the invocation's one reply.
    #[inline(always)]
    pub fn emit_reply(self, ctx: &Context, value: impl Encode) -> Result<()> {
        if ctx.output.borrow().replied {
            return Err(Error::new("the invocation has already replied"));
        }
        self.emit(ctx, value)?;
        ctx.output.borrow_mut().replied = true;
        Ok(())
    }
}

impl<'a> Context<'a> {
    /// Sends a message. Messages from one address to another are delivered in order.
    pub fn send(&self, function: &str, key: impl AsRef<[u8]>, value: impl Encode) -> Result<()> {
        Op { kind: wire::SEND, target: function, key: key.as_ref(), ..Op::default() }
            .emit(self, value)
    }

    /// Sets the HTTP response, which is discarded if the message is not a request. A second reply
    /// is an error.
    pub fn reply(&self, value: impl Encode) -> Result<()> {
        let extensions = crate::http::content_type(&value, || self.wants_text_type());
        Op { kind: wire::REPLY, extensions, ..Op::default() }.emit_reply(self, value)
    }

    /// Starts a message that is delayed by at least 1 ms and at most 10 years, and survives restarts.
    /// To set a timer, send it to the current address.
    pub fn after(&self, delay: Duration) -> Delayed<'_, 'a> {
        Delayed { ctx: self, due: Due::After(delay), token: None }
    }

    /// Starts a message that is sent when the function's watermark reaches `time`, which becomes
    /// its event time. It shares its tokens with [`after`](Self::after).
    pub fn at(&self, time: SystemTime) -> Delayed<'_, 'a> {
        Delayed { ctx: self, due: Due::At(time), token: None }
    }

    /// Cancels the pending message that the current address sent with this token, if any.
    pub fn cancel(&self, token: &str) -> Result<()> {
        Op { kind: wire::CANCEL, topic: check_token(token)?, ..Op::default() }.emit(self, ())
    }

    /// Starts a record for the egress with this ID.
    #[inline]
    pub fn egress<'c>(&'c self, id: &'c str) -> Record<'c, 'a> {
        Record::new(Sink::Invocation(self), id)
    }
}

fn check_token(token: &str) -> Result<&str> {
    match token.len() {
        1..=255 => Ok(token),
        _ => Err(Error::new("a delayed message token must have 1 to 255 bytes")),
    }
}

enum Due {
    After(Duration),
    At(SystemTime),
}

/// Builds a delayed message. See [`Context::after`] and [`Context::at`].
#[must_use = "call send to schedule the message"]
pub struct Delayed<'c, 'a> {
    ctx: &'c Context<'a>,
    due: Due,
    token: Option<&'c str>,
}

impl<'c> Delayed<'c, '_> {
    /// Names the message for [`Context::cancel`], with 1 to 255 bytes. The message replaces any
    /// pending one that the current address sent with the same token.
    pub fn token(self, token: &'c str) -> Self {
        Self { token: Some(token), ..self }
    }

    /// Schedules the message.
    pub fn send(self, function: &str, key: impl AsRef<[u8]>, value: impl Encode) -> Result<()> {
        let (kind, delay) = match self.due {
            Due::At(time) => (wire::AT, self.ctx.watermark_millis().and(event_millis(time))?),
            Due::After(delay) => (
                wire::LATER,
                delay_millis(delay.max(Duration::from_millis(1)))
                    .ok_or("a message delay must be at most 10 years")?,
            ),
        };
        let topic = self.token.map_or(Ok(""), check_token)?;
        Op { kind, target: function, key: key.as_ref(), topic, delay, ..Op::default() }
            .emit(self.ctx, value)
    }
}

/// Where a record goes.
pub enum Sink<'c, 'a> {
    Invocation(&'c Context<'a>),
    Workflow(&'c Workflow),
}

/// Builds an output record. See [`Context::egress`].
#[must_use = "call put or put_tombstone to write the record"]
pub struct Record<'c, 'a> {
    sink: Sink<'c, 'a>,
    id: &'c str,
    topic: &'c str,
    extensions: Vec<u8>,
    error: Option<&'static str>,
}

impl<'c, 'a> Record<'c, 'a> {
    #[inline]
    pub(crate) fn new(sink: Sink<'c, 'a>, id: &'c str) -> Self {
        Self { sink, id, topic: "", extensions: Vec::new(), error: None }
    }

    /// Selects a topic other than the egress's default one.
    pub fn topic(self, topic: &'c str) -> Self {
        Self { topic, ..self }
    }

    /// Adds a header. Headers keep their order, and names may repeat.
    pub fn header(mut self, name: &str, value: impl AsRef<[u8]>) -> Self {
        let Ok(length) = u16::try_from(name.len()) else {
            return Self { error: Some(NAME_TOO_LONG), ..self };
        };
        let parts = [&length.to_le_bytes(), name.as_bytes(), value.as_ref()];
        wire::push_extension(&mut self.extensions, wire::TAG_HEADER, &parts);
        self
    }

    /// Sets the Kafka timestamp. The default is [`Context::now`].
    pub fn timestamp(mut self, time: SystemTime) -> Self {
        let Ok(Ok(millis)) = time.duration_since(UNIX_EPOCH).map(|d| i64::try_from(d.as_millis()))
        else {
            return Self {
                error: Some("the record timestamp is before 1970 or too large"),
                ..self
            };
        };
        wire::push_extension(&mut self.extensions, wire::TAG_TIMESTAMP, &[&millis.to_le_bytes()]);
        self
    }

    /// Writes the record. As in StateFun, an empty key becomes a null key.
    #[inline]
    pub fn put(self, key: impl AsRef<[u8]>, value: impl Encode) -> Result<()> {
        self.emit(key.as_ref(), 0, value)
    }

    /// Writes a record with a null value, which deletes the key in a compacted topic.
    pub fn put_tombstone(self, key: impl AsRef<[u8]>) -> Result<()> {
        self.emit(key.as_ref(), wire::NO_VALUE, ())
    }

    #[inline]
    fn emit(self, key: &[u8], flags: u8, value: impl Encode) -> Result<()> {
        let Self { sink, id: target, topic, ref extensions, error } = self;
        if let Some(error) = error {
            return Err(Error::new(error));
        }
        let flags = if key.is_empty() { flags | wire::NO_KEY } else { flags };
        let op = Op { kind: wire::EGRESS, flags, target, key, topic, extensions, delay: 0 };
        match sink {
            Sink::Invocation(ctx) => op.emit(ctx, value),
            Sink::Workflow(workflow) => workflow.issue(Op { kind: record::EMIT, ..op }, &value),
        }
    }
}
