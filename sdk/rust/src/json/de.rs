use serde::de::{self, Deserialize, DeserializeSeed, Deserializer, IgnoredAny, Visitor};
use serde_json::de::SliceRead;
use std::{cell::Cell, fmt};

/// Deeper input is left to serde_json, which has its own limit.
const MAX_DEPTH: u32 = 32;

/// Like `serde_json::from_slice`. After any error, serde_json parses the input again to explain it.
#[inline]
pub fn parse<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> serde_json::Result<T> {
    let errors = ERRORS.get();
    let mut parser = Parser { rest: bytes, depth: 0 };
    match T::deserialize(&mut parser) {
        Ok(value) if ERRORS.get() == errors && parser.peek().is_none() => Ok(value),
        _ => parse_again(bytes),
    }
}

#[cold]
#[inline(never)]
fn parse_again<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> serde_json::Result<T> {
    serde_json::from_slice(bytes)
}

thread_local! {
    /// Counts errors, because a `Deserialize` implementation may ignore one and continue.
    static ERRORS: Cell<u64> = const { Cell::new(0) };
}

#[derive(Debug)]
struct Failed;

#[cold]
#[inline(never)]
fn failed() -> Failed {
    ERRORS.set(ERRORS.get() + 1);
    Failed
}

impl fmt::Display for Failed {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("invalid JSON")
    }
}

impl std::error::Error for Failed {}

impl de::Error for Failed {
    fn custom<T>(_: T) -> Self {
        failed()
    }
}

struct Parser<'a> {
    rest: &'a [u8],
    depth: u32,
}

impl<'a> Parser<'a> {
    /// Skips white space and returns the next byte.
    #[inline(always)]
    fn peek(&mut self) -> Option<u8> {
        loop {
            match *self.rest {
                [byte @ b'!'..=0xff, ..] => return Some(byte),
                [b' ' | b'\n' | b'\r' | b'\t', ref rest @ ..] => self.rest = rest,
                _ => return self.rest.first().copied(),
            }
        }
    }

    #[inline(always)]
    fn eat(&mut self, byte: u8) -> bool {
        let found = self.rest.first() == Some(&byte) || self.peek() == Some(byte);
        if found {
            self.rest = &self.rest[1..];
        }
        found
    }

    #[inline(always)]
    fn expect(&mut self, byte: u8) -> Result<(), Failed> {
        if self.eat(byte) { Ok(()) } else { Err(failed()) }
    }

    #[inline(always)]
    fn plain_string(&mut self) -> Option<&'a str> {
        self.peek();
        let [b'"', inside @ ..] = self.rest else { return None };
        let (text, [b'"', rest @ ..]) = inside.split_at_checked(super::plain_prefix(inside))?
        else {
            return None;
        };
        self.rest = rest;
        // SAFETY: plain bytes are ASCII.
        Some(unsafe { std::str::from_utf8_unchecked(text) })
    }

    /// Reads an integer without a sign, if it has few enough digits to fit.
    #[inline(always)]
    fn unsigned(&mut self) -> Option<u64> {
        let first = self.peek()?;
        let (mut n, mut rest) = (0u64, self.rest);
        while let [digit @ b'0'..=b'9', after @ ..] = rest {
            (n, rest) = (n.wrapping_mul(10).wrapping_add((digit - b'0').into()), after);
        }
        let longest = if first == b'0' { 1 } else { 19 };
        if !(1..=longest).contains(&(self.rest.len() - rest.len()))
            || matches!(rest, [b'.' | b'e' | b'E', ..])
        {
            return None;
        }
        self.rest = rest;
        Some(n)
    }

    /// Visits the items of an array or object whose opening bracket has been read.
    #[inline(always)]
    fn nested<T>(
        &mut self,
        close: u8,
        visit: impl FnOnce(Items<'_, 'a>) -> Result<T, Failed>,
    ) -> Result<T, Failed> {
        if self.depth == MAX_DEPTH {
            return Err(failed());
        }
        self.depth += 1;
        let value = visit(Items { parser: self, first: true })?;
        self.depth -= 1;
        self.expect(close).map(|()| value)
    }

    /// Lets serde_json read the next value.
    #[cold]
    #[inline(never)]
    fn delegate<T>(
        &mut self,
        read: impl FnOnce(&mut serde_json::Deserializer<SliceRead<'a>>) -> serde_json::Result<T>,
    ) -> Result<T, Failed> {
        let mut json = serde_json::Deserializer::from_slice(self.rest);
        let value = read(&mut json).map_err(|_| failed())?;
        self.rest = &self.rest[json.into_iter::<IgnoredAny>().byte_offset()..];
        Ok(value)
    }
}

macro_rules! delegated {
    ($($method:ident($($argument:ident: $type:ty),*))+) => {$(
        fn $method<V: Visitor<'a>>(self, $($argument: $type,)* v: V) -> Result<V::Value, Failed> {
            self.delegate(|json| json.$method($($argument,)* v))
        }
    )+};
}

macro_rules! scalars {
    ($read:ident => $visit:ident: $($method:ident)+) => {$(
        #[inline(always)]
        fn $method<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Failed> {
            match self.$read() {
                Some(value) => visitor.$visit(value),
                None => self.delegate(|json| json.$method(visitor)),
            }
        }
    )+};
}

impl<'a> Deserializer<'a> for &mut Parser<'a> {
    type Error = Failed;

    scalars!(plain_string => visit_borrowed_str: deserialize_str deserialize_string);
    scalars!(unsigned => visit_u64: deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64);
    scalars!(unsigned => visit_u64: deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64);

    delegated! {
        deserialize_any() deserialize_ignored_any() deserialize_identifier() deserialize_map()
        deserialize_f32() deserialize_f64() deserialize_i128() deserialize_u128()
        deserialize_char() deserialize_bytes() deserialize_byte_buf() deserialize_unit()
        deserialize_unit_struct(name: &'static str) deserialize_newtype_struct(name: &'static str)
        deserialize_tuple(length: usize) deserialize_tuple_struct(name: &'static str, length: usize)
        deserialize_enum(name: &'static str, variants: &'static [&'static str])
    }

    #[inline(always)]
    fn deserialize_bool<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Failed> {
        let value = self.peek() == Some(b't');
        let rest =
            if value { self.rest.strip_prefix(b"true") } else { self.rest.strip_prefix(b"false") };
        self.rest = rest.ok_or_else(failed)?;
        visitor.visit_bool(value)
    }

    #[inline(always)]
    fn deserialize_option<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Failed> {
        if self.peek() != Some(b'n') {
            return visitor.visit_some(self);
        }
        self.rest = self.rest.strip_prefix(b"null").ok_or_else(failed)?;
        visitor.visit_none()
    }

    #[inline]
    fn deserialize_seq<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Failed> {
        self.expect(b'[')?;
        self.nested(b']', |items| visitor.visit_seq(items))
    }

    #[inline]
    fn deserialize_struct<V: Visitor<'a>>(
        self,
        _: &str,
        _: &[&str],
        visitor: V,
    ) -> Result<V::Value, Failed> {
        self.expect(b'{')?;
        self.nested(b'}', |items| visitor.visit_map(items))
    }
}

struct Items<'p, 'a> {
    parser: &'p mut Parser<'a>,
    first: bool,
}

impl Items<'_, '_> {
    /// Moves to the next item, and reports whether there is one.
    #[inline(always)]
    fn advance(&mut self, close: u8) -> bool {
        if std::mem::take(&mut self.first) {
            self.parser.peek() != Some(close)
        } else {
            self.parser.eat(b',')
        }
    }
}

impl<'a> de::SeqAccess<'a> for Items<'_, 'a> {
    type Error = Failed;

    #[inline(always)]
    fn next_element_seed<S: DeserializeSeed<'a>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Failed> {
        if self.advance(b']') { seed.deserialize(&mut *self.parser).map(Some) } else { Ok(None) }
    }
}

impl<'a> de::MapAccess<'a> for Items<'_, 'a> {
    type Error = Failed;

    #[inline(always)]
    fn next_key_seed<S: DeserializeSeed<'a>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Failed> {
        if !self.advance(b'}') {
            return Ok(None);
        }
        let name = self.parser.plain_string().ok_or_else(failed)?;
        seed.deserialize(de::value::BorrowedStrDeserializer::new(name)).map(Some)
    }

    #[inline(always)]
    fn next_value_seed<S: DeserializeSeed<'a>>(&mut self, seed: S) -> Result<S::Value, Failed> {
        self.parser.expect(b':')?;
        seed.deserialize(&mut *self.parser)
    }
}
