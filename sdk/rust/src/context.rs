//! The inputs of an invocation.

use crate::effects::Output;
use crate::wire::{self, Reader};
use crate::{Error, Function, Payload, Result, host::Host, state::Slot};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use std::{cell::RefCell, fmt::Display, str::from_utf8};

/// One invocation. It provides the message and its address, and collects the effects.
pub struct Context<'a> {
    pub(crate) function: &'a Function,
    pub(crate) host: &'a dyn Host,
    pub(crate) now: i64,
    pub(crate) key: &'a [u8],
    pub(crate) message: Message<'a>,
    pub(crate) slots: RefCell<Vec<Slot<'a>>>,
    pub(crate) output: RefCell<Output>,
}

#[derive(Default)]
pub struct Message<'a> {
    pub time: i64,
    pub seed: u64,
    pub payload: Payload<'a>,
    pub sender_type: &'a [u8],
    pub sender_key: &'a [u8],
}

/// Identifies a function instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Address<'a> {
    /// The function type, as `namespace/name`.
    pub function: &'a str,
    /// The instance's key.
    pub key: &'a [u8],
}

/// Identifies an input record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Source<'a> {
    /// The topic, or the ID of a schedule.
    pub topic: &'a str,
    /// The topic's partition.
    pub partition: i32,
    /// The offset, or a schedule's planned time in Unix milliseconds.
    pub offset: i64,
}

/// The severity of a log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs)]
pub enum Level {
    Debug = -4,
    Info = 0,
    Warn = 4,
    Error = 8,
}

impl<'a> Context<'a> {
    pub(crate) fn new(function: &'a Function, host: &'a dyn Host, now: i64) -> Self {
        let (key, message, slots, output) = Default::default();
        Self { function, host, now, key, message, slots, output }
    }

    /// Returns the type of the invoked function, as `namespace/name`.
    pub fn function(&self) -> &'a str {
        &self.function.name
    }

    /// Returns the invoked key. Like a Kafka key, it can hold any bytes.
    pub fn key(&self) -> &'a [u8] {
        self.key
    }

    /// Returns the key as text, or an error if it is not UTF-8.
    pub fn key_str(&self) -> Result<&'a str> {
        from_utf8(self.key).map_err(|_| Error::invalid("the key is not UTF-8"))
    }

    /// Returns the undecoded value of the message.
    pub fn payload(&self) -> &Payload<'a> {
        &self.message.payload
    }

    /// Returns the processing time. Use it instead of `SystemTime::now`, which panics in WASM.
    pub fn now(&self) -> SystemTime {
        system_time(self.now)
    }

    /// Returns the timestamp of the record or request that caused the message, or the Unix epoch
    /// if that is later.
    pub fn event_time(&self) -> SystemTime {
        system_time(self.message.time)
    }

    /// Returns a seed for a random number generator. It differs for each invocation, including
    /// retries and replays, and is not suitable for secrets.
    pub fn seed(&self) -> u64 {
        self.message.seed
    }

    /// Returns the function instance that sent the message, if any.
    pub fn sender(&self) -> Option<Address<'a>> {
        let function = from_utf8(self.message.sender_type).ok().filter(|name| !name.is_empty())?;
        Some(Address { function, key: self.message.sender_key })
    }

    /// Returns the position of the input record, if the message is one.
    pub fn source(&self) -> Option<Source<'a>> {
        source(self.payload().extensions)
    }

    /// Returns the names and values of the message's headers, in order.
    pub fn headers(&self) -> impl Iterator<Item = (&'a [u8], &'a [u8])> {
        let is_record =
            wire::extensions(self.payload().extensions, wire::TAG_COORDINATES).next().is_some();
        wire::headers(self.payload().extensions)
            .filter(move |(name, _)| is_record || !name.starts_with(b":"))
    }

    /// Returns the value of the first header with this name.
    pub fn header(&self, name: &str) -> Option<&'a [u8]> {
        wire::header(self.payload().extensions, name)
    }

    /// Writes a line to the job's log. It is kept even if the invocation fails.
    #[track_caller]
    pub fn log(&self, line: impl Display) {
        self.log_at(Level::Info, line);
    }

    /// Like [`log`](Self::log), with a severity.
    #[track_caller]
    pub fn log_at(&self, level: Level, line: impl Display) {
        let address = Address { function: self.function(), key: self.key };
        self.host.log(level, address, std::panic::Location::caller(), &line.to_string());
    }
}

/// Finds the position of an input record among a message's extensions.
pub fn source(all: &[u8]) -> Option<Source<'_>> {
    let position = wire::extensions(all, wire::TAG_COORDINATES).next();
    let mut value = Reader(position.or_else(|| wire::header(all, ":source"))?);
    let header = value.header::<12>()?;
    Some(Source {
        topic: from_utf8(value.0).ok()?,
        partition: header.u32(0) as i32,
        offset: header.i64(4),
    })
}

/// Converts Unix milliseconds. In WASM, a `SystemTime` cannot be before 1970.
pub fn system_time(millis: i64) -> SystemTime {
    UNIX_EPOCH + Duration::from_millis(millis.max(0) as u64)
}
