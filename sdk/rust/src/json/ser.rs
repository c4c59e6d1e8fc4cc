use serde::ser::{Serialize, SerializeSeq, SerializeStruct, Serializer};
use serde_json::{Error, Result};
use std::{
    cell::{Cell, RefCell},
    io,
    mem::take,
};

/// Like `serde_json::to_writer`. It reports whether it may have written a null for something other
/// than `None`.
#[inline]
pub fn append<T: Serialize>(out: &mut Vec<u8>, value: &T) -> Result<bool> {
    let nulls = NULLS.get();
    let shared = RefCell::new(take(out));
    let mut json = serde_json::Serializer::new(Shared(&shared));
    let result = value.serialize(Writer { out: &shared, json: &mut json });
    *out = shared.into_inner();
    result.map(|()| NULLS.get() != nulls)
}

thread_local! {
    static NULLS: Cell<u64> = const { Cell::new(0) };
}

/// Gives serde_json access to the buffer that the fast paths write to.
struct Shared<'a>(&'a RefCell<Vec<u8>>);

impl io::Write for Shared<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.borrow_mut().write(bytes)
    }

    #[inline]
    fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        if bytes == b"null" {
            NULLS.set(NULLS.get() + 1);
        }
        self.0.borrow_mut().write_all(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

type Delegate<'w, 'a> = &'w mut serde_json::Serializer<Shared<'a>>;

struct Writer<'w, 'a> {
    out: &'a RefCell<Vec<u8>>,
    json: Delegate<'w, 'a>,
}

impl<'a> Writer<'_, 'a> {
    #[inline(always)]
    fn put(&self, before: &[u8], text: &[u8], after: &[u8]) -> Result<()> {
        crate::wire::push(&mut self.out.borrow_mut(), before, text, after);
        Ok(())
    }

    #[inline(always)]
    fn reborrow(&mut self) -> Writer<'_, 'a> {
        Writer { out: self.out, json: self.json }
    }
}

type Name = &'static str;

macro_rules! delegated {
    ($($method:ident$(<$T:ident>)?($($argument:ident: $type:ty),*) -> $result:ident;)+) => {$(
        fn $method$(<$T: Serialize + ?Sized>)?(self, $($argument: $type),*) -> Result<Self::$result> {
            self.json.$method($($argument),*)
        }
    )+};
}

macro_rules! integers {
    ($($method:ident($type:ty))+) => {$(
        #[inline]
        fn $method(self, n: $type) -> Result<()> {
            match u32::try_from(n) {
                Ok(n @ ..100_000_000) => push_digits(&mut self.out.borrow_mut(), n),
                _ => push_integer(&mut self.out.borrow_mut(), n),
            }
            Ok(())
        }
    )+};
}

impl<'w, 'a> Serializer for Writer<'w, 'a> {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Items<'w, 'a>;
    type SerializeStruct = Fields<'w, 'a>;
    type SerializeMap = <Delegate<'w, 'a> as Serializer>::SerializeMap;
    type SerializeTuple = <Delegate<'w, 'a> as Serializer>::SerializeTuple;
    type SerializeTupleStruct = <Delegate<'w, 'a> as Serializer>::SerializeTupleStruct;
    type SerializeTupleVariant = <Delegate<'w, 'a> as Serializer>::SerializeTupleVariant;
    type SerializeStructVariant = <Delegate<'w, 'a> as Serializer>::SerializeStructVariant;

    integers! {
        serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64)
        serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64)
        serialize_i128(i128) serialize_u128(u128)
    }

    delegated! {
        serialize_bool(value: bool) -> Ok;
        serialize_f32(value: f32) -> Ok;
        serialize_f64(value: f64) -> Ok;
        serialize_char(value: char) -> Ok;
        serialize_bytes(value: &[u8]) -> Ok;
        serialize_unit() -> Ok;
        serialize_unit_struct(name: Name) -> Ok;
        serialize_unit_variant(name: Name, i: u32, variant: Name) -> Ok;
        serialize_newtype_struct<T>(name: Name, value: &T) -> Ok;
        serialize_newtype_variant<T>(name: Name, i: u32, variant: Name, value: &T) -> Ok;
        serialize_map(n: Option<usize>) -> SerializeMap;
        serialize_tuple(n: usize) -> SerializeTuple;
        serialize_tuple_struct(name: Name, n: usize) -> SerializeTupleStruct;
        serialize_tuple_variant(name: Name, i: u32, variant: Name, n: usize) -> SerializeTupleVariant;
        serialize_struct_variant(name: Name, i: u32, variant: Name, n: usize) -> SerializeStructVariant;
    }

    #[inline]
    fn serialize_str(self, text: &str) -> Result<()> {
        if !all_plain(text.as_bytes()) {
            return escape(self.json, text);
        }
        self.put(b"\"", text.as_bytes(), b"\"")
    }

    #[inline]
    fn serialize_none(self) -> Result<()> {
        self.put(b"", b"", b"null")
    }

    #[inline]
    fn serialize_some<T: Serialize + ?Sized>(mut self, value: &T) -> Result<()> {
        value.serialize(self.reborrow())?;
        if self.out.borrow().ends_with(b"null") {
            NULLS.set(NULLS.get() + 1);
        }
        Ok(())
    }

    #[inline(always)]
    fn serialize_seq(self, _: Option<usize>) -> Result<Items<'w, 'a>> {
        Ok(Items { writer: self, separator: b'[' })
    }

    #[inline(always)]
    fn serialize_struct(self, name: Name, n: usize) -> Result<Fields<'w, 'a>> {
        match name.as_bytes() {
            [b'$', ..] => self.json.serialize_struct(name, n).map(Fields::Special),
            _ => Ok(Fields::Plain(Items { writer: self, separator: b'{' })),
        }
    }
}

/// Appends a number of at most 8 digits.
#[inline(always)]
fn push_digits(out: &mut Vec<u8>, n: u32) {
    // Split the number into 2, 4 and then 8 parts, dividing all parts with one multiplication.
    let n = u64::from(n);
    let high = (n * 109_951_163) >> 40;
    let n = high | (n - high * 10_000) << 32;
    let high = ((n * 10_486) >> 20) & 0x0000_007f_0000_007f;
    let n = high | (n - high * 100) << 16;
    let high = ((n * 103) >> 10) & 0x000f_000f_000f_000f;
    let digits = high | (n - high * 10) << 8;
    let zeros = (digits | 1 << 56).trailing_zeros() as usize / 8;
    out.extend_from_slice(&((digits | (super::ONES * b'0' as u64)) >> (8 * zeros)).to_le_bytes());
    out.truncate(out.len() - zeros);
}

#[inline(never)]
fn push_integer(out: &mut Vec<u8>, n: impl itoa::Integer) {
    crate::wire::push(out, b"", itoa::Buffer::new().format(n).as_bytes(), b"");
}

/// Reports whether all bytes are plain. It checks short text from both ends, without a loop.
#[inline(always)]
fn all_plain(text: &[u8]) -> bool {
    #[inline(always)]
    fn both_ends<const N: usize>(text: &[u8]) -> bool {
        let special = |part: &[u8]| {
            let mut word = [b' '; 8];
            word[..N].copy_from_slice(part);
            super::special_bytes(u64::from_le_bytes(word))
        };
        special(&text[..N]) | special(&text[text.len() - N..]) == 0
    }
    match text.len() {
        8..=16 => both_ends::<8>(text),
        4..8 => both_ends::<4>(text),
        2..4 => both_ends::<2>(text),
        length => super::plain_prefix(text) == length,
    }
}

#[inline(never)]
fn escape(json: Delegate, text: &str) -> Result<()> {
    json.serialize_str(text)
}

struct Items<'w, 'a> {
    writer: Writer<'w, 'a>,
    /// Precedes the next item: the opening bracket, and then a comma.
    separator: u8,
}

impl Items<'_, '_> {
    #[inline(always)]
    fn close(self, bracket: u8) -> Result<()> {
        match self.separator {
            b',' => self.writer.put(b"", b"", &[bracket]),
            opening => self.writer.put(&[opening], b"", &[bracket]),
        }
    }
}

impl SerializeSeq for Items<'_, '_> {
    type Ok = ();
    type Error = Error;

    #[inline(always)]
    fn serialize_element<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        self.writer.put(&[self.separator], b"", b"")?;
        self.separator = b',';
        value.serialize(self.writer.reborrow())
    }

    #[inline(always)]
    fn end(self) -> Result<()> {
        self.close(b']')
    }
}

enum Fields<'w, 'a> {
    Plain(Items<'w, 'a>),
    /// One of serde_json's own types, such as `RawValue`, which only pose as structs.
    Special(<Delegate<'w, 'a> as Serializer>::SerializeStruct),
}

impl SerializeStruct for Fields<'_, '_> {
    type Ok = ();
    type Error = Error;

    #[inline(always)]
    fn serialize_field<T: Serialize + ?Sized>(&mut self, name: Name, value: &T) -> Result<()> {
        let items = match self {
            Self::Plain(items) => items,
            Self::Special(fields) => return fields.serialize_field(name, value),
        };
        // The name is a constant, so the compiler decides this.
        if name.bytes().fold(true, |plain, byte| plain & super::is_plain(byte)) {
            items.writer.put(&[items.separator, b'"'], name.as_bytes(), b"\":")?;
            items.separator = b',';
        } else {
            items.serialize_element(name)?;
            items.writer.put(b"", b"", b":")?;
        }
        value.serialize(items.writer.reborrow())
    }

    #[inline(always)]
    fn end(self) -> Result<()> {
        match self {
            Self::Plain(items) => items.close(b'}'),
            Self::Special(fields) => SerializeStruct::end(fields),
        }
    }
}
