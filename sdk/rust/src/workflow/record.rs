//! The records that a run exchanges with its host. docs/internals/workflow-protocol.md defines them.

use crate::wire::{self, Reader};
use crate::{Encode, Error, Payload, Result, effects::Op};

pub const START: u8 = 1;
pub const RESULT: u8 = 2;
pub const CANCEL: u8 = 3;
pub const SETTING: u8 = 4;
pub const QUERY: u8 = 5;
pub const CALL: u8 = 16;
pub const REQUEST: u8 = 17;
pub const SLEEP: u8 = 18;
pub const WAIT: u8 = 19;
pub const SEND: u8 = 20;
pub const EMIT: u8 = 21;
pub const DROP: u8 = 22;
pub const RETURN: u8 = 23;
pub const FAIL: u8 = 24;
pub const CONTINUE: u8 = 25;
pub const YIELD: u8 = 26;
pub const MISS: u8 = 27;
pub const SHIELD: u8 = 28;
pub const NOTICE: u8 = 29;
pub const STOP: u8 = 31;
pub const ANSWER: u8 = 32;
pub const READ: u8 = 33;

pub const REPLAYED: u8 = 1;
pub const FAILED: u8 = 2;
pub const CANCELLED: u8 = 4;
pub const ORDERED: u8 = 8;
/// On a start: the run only decodes its input, and returns it.
pub const ECHO: u8 = 16;
/// On a start or a result: each decoding of its value makes a [`READ`].
pub const REPORT: u8 = 32;
pub const SHIELDED: u8 = 16;
pub const ENDLESS: u8 = 32;
pub const MARKER: u8 = 64;

pub const UPDATE_PREFIX: &str = "update:";
pub const STREAM_PREFIX: &str = "stream:";

/// The status of a drop that aborts a request.
pub const DROP_ABORTS: u16 = 1;

pub const TAG_TYPE: u8 = 1;
pub const HEADER: usize = 36;
pub const FLAGS_OFFSET: usize = 1;

/// An event or a command.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Record {
    pub kind: u8,
    pub flags: u8,
    pub status: u16,
    pub step: usize,
    pub time: i64,
    pub name: String,
    pub key: Vec<u8>,
    pub value: Vec<u8>,
    pub aux: String,
    pub extensions: Vec<u8>,
}

impl Record {
    pub fn new(kind: u8) -> Self {
        Self { kind, ..Self::default() }
    }

    pub fn command(op: Op, value: &dyn Encode) -> Result<Self> {
        let mut record = Self {
            flags: op.flags,
            time: op.delay,
            name: op.target.into(),
            key: op.key.into(),
            aux: op.topic.into(),
            extensions: op.extensions.into(),
            ..Self::new(op.kind)
        };
        if let name @ [_, ..] = value.value_type().as_bytes() {
            wire::push_extension(&mut record.extensions, TAG_TYPE, &[name]);
        }
        value.encode(&mut record.value).map(|()| record)
    }

    /// Returns the command that completes a run.
    pub fn reply(value: &impl Encode) -> Result<Self> {
        let extensions = crate::http::content_type(value, || true);
        Self::command(Op { kind: RETURN, extensions, ..Op::default() }, value)
    }

    /// Returns the command that fails a run.
    pub fn failure(error: &Error) -> Self {
        let flags = if error.is_cancelled() { CANCELLED } else { 0 };
        let status = Some(error.status()).filter(|s| (400..600).contains(s)).unwrap_or(500);
        Self { flags, status, aux: error.to_string(), ..Self::new(FAIL) }
    }

    /// Returns the result of a cancelled step.
    pub fn cancellation(text: impl ToString) -> Self {
        Self { flags: FAILED | CANCELLED, status: 499, aux: text.to_string(), ..Self::new(RESULT) }
    }

    /// Returns the step of the request whose response this command reads.
    pub fn stream(&self) -> Option<usize> {
        self.name.strip_prefix(STREAM_PREFIX).filter(|_| self.kind == WAIT)?.parse().ok()
    }

    /// Returns when an event reached its run, in Unix microseconds.
    pub fn arrival(&self) -> i64 {
        self.key.as_slice().try_into().map_or(self.time * 1000, i64::from_le_bytes)
    }

    pub fn read(input: &mut Reader) -> Option<Self> {
        let header = input.header::<HEADER>()?;
        let mut part = |at| input.take(header.u32(at));
        Some(Self {
            kind: header.0[0],
            flags: header.0[FLAGS_OFFSET],
            status: header.u16(2) as u16,
            step: header.u32(4),
            time: header.i64(8),
            name: String::from_utf8_lossy(part(16)?).into(),
            key: part(20)?.into(),
            value: part(24)?.into(),
            aux: String::from_utf8_lossy(part(28)?).into(),
            extensions: part(32)?.into(),
        })
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        let parts =
            [self.name.as_bytes(), &self.key, &self.value, self.aux.as_bytes(), &self.extensions];
        let head =
            usize::from(self.kind) | usize::from(self.flags) << 8 | usize::from(self.status) << 16;
        let at = wire::reserve::<HEADER>(out);
        wire::fill(out, at, [head, self.step, self.time as usize, (self.time >> 32) as usize]);
        wire::fill(out, at + 16, parts.map(<[u8]>::len));
        parts.iter().for_each(|part| out.extend_from_slice(part));
    }

    pub fn payload(&self) -> Payload<'_> {
        let value_type = wire::extensions(&self.extensions, TAG_TYPE).next().unwrap_or_default();
        Payload { bytes: &self.value, value_type, extensions: &self.extensions }
    }
}
