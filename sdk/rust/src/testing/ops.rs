//! The harness's inputs and outputs.

use super::ordered::Origin;
use crate::wire::{self, Reader};
use crate::workflow::record::{self, Record};
use crate::{Decode, Encode, Payload, Result};

/// A message for [`Harness::deliver`](super::Harness::deliver).
#[derive(Clone, Debug, Default)]
pub struct Input {
    bytes: Vec<u8>,
    value_type: Vec<u8>,
    extensions: Vec<u8>,
}

impl Input {
    /// Returns a message with a value.
    pub fn new(value: impl Encode) -> Result<Self> {
        let mut input = Self { value_type: value.value_type().into(), ..Self::default() };
        value.encode(&mut input.bytes).map(|()| input)
    }

    /// Returns a Kafka record with a null value.
    pub fn tombstone() -> Self {
        Self::default().extend(wire::TAG_TOMBSTONE, &[])
    }

    /// Adds a header.
    pub fn header(self, name: &str, value: impl AsRef<[u8]>) -> Self {
        let length = u16::try_from(name.len()).expect("a header name has at most 65535 bytes");
        self.extend(wire::TAG_HEADER, &[&length.to_le_bytes(), name.as_bytes(), value.as_ref()])
    }

    /// Returns an input record as Weir passes it to a named handler, or `None` for another message.
    pub(super) fn record_for_handler(&self) -> Option<Self> {
        let position = wire::extensions(&self.extensions, wire::TAG_COORDINATES).next()?;
        let bare = Self { extensions: Vec::new(), ..self.clone() };
        let record = wire::extensions(&self.extensions, wire::TAG_HEADER)
            .filter(|header| header.get(2) != Some(&b':'))
            .fold(bare, |record, header| record.extend(wire::TAG_HEADER, &[header]));
        Some(
            record
                .copy(&self.extensions, &[wire::TAG_TOMBSTONE, wire::TAG_IN_ORDER])
                .header(":source", position),
        )
    }

    /// Sets the result of [`Context::source`](crate::Context::source).
    pub fn source(self, topic: &str, partition: i32, offset: i64) -> Self {
        self.extend(
            wire::TAG_COORDINATES,
            &[&partition.to_le_bytes(), &offset.to_le_bytes(), topic.as_bytes()],
        )
    }

    /// Returns the position of a record, or `None` for another message.
    pub(super) fn origin(&self) -> Option<Origin> {
        let position = wire::extensions(&self.extensions, wire::TAG_COORDINATES).next()?;
        let (partition, rest) = position.split_first_chunk()?;
        let (offset, topic) = rest.split_first_chunk()?;
        Some(Origin::Record(
            topic.into(),
            i32::from_le_bytes(*partition),
            i64::from_le_bytes(*offset),
        ))
    }

    /// Gives a record the topic and value type of its route, unless it has its own.
    pub(super) fn routed(mut self, topic: &str, value_type: &str) -> Self {
        if self.value_type.is_empty() {
            self.value_type = value_type.into();
        }
        let has_source = wire::extensions(&self.extensions, wire::TAG_COORDINATES).next().is_some();
        if has_source { self } else { self.source(topic, 0, 0) }
    }

    /// Adds the headers and source of the record that a step has made this value from.
    pub(super) fn inherit(self, record: &Self) -> Self {
        self.copy(&record.extensions, &[wire::TAG_HEADER, wire::TAG_COORDINATES])
    }

    pub(super) fn without_source(mut self) -> Self {
        let all = std::mem::take(&mut self.extensions);
        self.copy(&all, &[wire::TAG_HEADER, wire::TAG_TOMBSTONE])
    }

    fn copy(mut self, extensions: &[u8], tags: &[u8]) -> Self {
        for &tag in tags {
            self =
                wire::extensions(extensions, tag).fold(self, |to, value| to.extend(tag, &[value]));
        }
        self
    }

    pub(super) fn extend(mut self, tag: u8, parts: &[&[u8]]) -> Self {
        wire::push_extension(&mut self.extensions, tag, parts);
        self
    }

    /// Returns the value as the result of a workflow's step.
    pub(super) fn to_record(&self, status: u16) -> Record {
        let Self { bytes: value, extensions, .. } =
            self.clone().extend(record::TAG_TYPE, &[&self.value_type]);
        Record { status, value, extensions, ..Record::new(record::RESULT) }
    }

    pub(super) fn from_record(record: &Record) -> Self {
        let Payload { bytes, value_type, extensions } = record.payload();
        let input = Self {
            bytes: bytes.into(),
            value_type: value_type.into(),
            extensions: extensions.into(),
        };
        let tombstone = record.kind == record::EMIT && record.flags & wire::NO_VALUE != 0;
        if tombstone { input.extend(wire::TAG_TOMBSTONE, &[]) } else { input }
    }

    pub(super) fn payload(&self) -> Payload<'_> {
        Payload { bytes: &self.bytes, value_type: &self.value_type, extensions: &self.extensions }
    }
}

/// A record or a message that a function produced.
#[derive(Clone, Debug)]
pub struct Output {
    /// The egress ID or the function type.
    pub target: String,
    /// The key. A null key is empty.
    pub key: Vec<u8>,
    /// The topic, or "" for the egress's default one.
    pub topic: String,
    pub(super) content: Input,
}

impl Output {
    /// Decodes the value. Use an `Option` to detect a tombstone.
    pub fn decode<T: Decode>(&self) -> Result<T> {
        T::decode(&self.content.payload())
    }

    /// Returns the value of the first header with this name.
    pub fn header(&self, name: &str) -> Option<&[u8]> {
        wire::header(&self.content.extensions, name)
    }
}

pub struct Op {
    pub kind: u8,
    pub delay: i64,
    pub output: Output,
}

pub fn decode(ops: &[u8]) -> impl Iterator<Item = Op> {
    let mut ops = Reader(ops);
    std::iter::from_fn(move || {
        let header = ops.header::<{ wire::OP_HEADER }>()?;
        let mut body = Reader(ops.take(header.u32(0) - wire::OP_HEADER)?);
        let mut part = |length| body.take(length).map(<[u8]>::to_vec);
        let target = String::from_utf8(part(header.u16(6))?).ok()?;
        let (key, bytes) = (part(header.u32(12))?, part(header.u32(16))?);
        let topic = String::from_utf8(part(header.u16(20))?).ok()?;
        let mut content =
            Input { bytes, value_type: part(header.u16(22))?, extensions: part(header.u32(24))? };
        if header.0[5] & wire::NO_VALUE != 0 {
            content = content.extend(wire::TAG_TOMBSTONE, &[]);
        }
        Some(Op {
            kind: header.0[4],
            delay: header.i64(32),
            output: Output { target, key, topic, content },
        })
    })
}
