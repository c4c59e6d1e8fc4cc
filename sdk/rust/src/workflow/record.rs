//! The records that a run exchanges with its host. docs/internals/abi.md defines them.

use crate::Payload;
use crate::wire::{self, Reader};

pub const START: u8 = 1;
pub const RESULT: u8 = 2;
pub const CANCEL: u8 = 3;
pub const SETTING: u8 = 4;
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

pub const REPLAYED: u8 = 1;
pub const FAILED: u8 = 2;
pub const CANCELLED: u8 = 4;

pub const TAG_TYPE: u8 = 1;
pub const HEADER: usize = 36;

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

    pub fn read(input: &mut Reader) -> Option<Self> {
        let header = input.header::<HEADER>()?;
        let mut part = |at| input.take(header.u32(at));
        Some(Self {
            kind: header.0[0],
            flags: header.0[1],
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
