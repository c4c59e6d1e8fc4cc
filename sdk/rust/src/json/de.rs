use super::cursor::{Cursor, Document};
use super::{floats, watch::Watch};
use serde::de::{self, Deserialize, DeserializeSeed, Deserializer, IgnoredAny, Visitor};
use serde_json::de::SliceRead;
use std::{cell::Cell, fmt, mem::replace};

/// Deeper input is left to serde_json, which has its own limit.
const MAX_DEPTH: u32 = 32;

/// Like `serde_json::from_slice`. After any error, serde_json parses the input again to explain it.
#[inline]
pub fn parse<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> serde_json::Result<T> {
    let (errors, floats) = (ERRORS.get(), floats::count());
    let document = Document::new(bytes);
    let mut parser = Parser { cursor: document.start(), depth: 0 };
    match T::deserialize(&mut parser) {
        Ok(value) if ERRORS.get() == errors && parser.at_end() => Ok(value),
        _ => parse_again(bytes, floats),
    }
}

#[cold]
#[inline(never)]
pub fn parse_again<'a, T: Deserialize<'a>>(
    bytes: &'a [u8],
    floats: usize,
) -> serde_json::Result<T> {
    floats::take_from(floats);
    let mut json = Json::from_slice(bytes);
    let value = T::deserialize(Watch(&mut json)).map_err(|e| e.0)?;
    json.end().map(|()| value)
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

struct Parser<'d, 'a> {
    cursor: Cursor<'d, 'a>,
    depth: u32,
}

type Json<'a> = serde_json::Deserializer<SliceRead<'a>>;

impl<'a> Parser<'_, 'a> {
    #[inline(always)]
    fn at_end(&mut self) -> bool {
        self.cursor.rest().is_empty() || self.cursor.peek() == 0 && self.cursor.rest().is_empty()
    }

    #[inline(always)]
    fn string(&mut self) -> Option<&'a str> {
        self.cursor.plain(b"\"", b"\"")
    }

    #[inline(always)]
    fn unsigned(&mut self) -> Option<u64> {
        self.cursor.unsigned()
    }

    /// Checks that an array or object starts here. `Items` reads the bracket.
    #[inline(always)]
    fn enter(&mut self, bracket: u8) -> Result<(), Failed> {
        self.depth += 1;
        require(self.depth <= MAX_DEPTH && self.cursor.peek() == bracket)
    }

    #[inline(always)]
    fn leave(&mut self, bracket: u8) -> Result<(), Failed> {
        self.depth -= 1;
        require(self.cursor.eat(bracket))
    }

    /// Runs a slow path on a copy of the parser, so that the original can stay in registers.
    #[inline(always)]
    fn out_of_line<T>(&mut self, slow_path: impl FnOnce(&mut Self) -> T) -> T {
        #[cold]
        #[inline(never)]
        fn call<P, T>(parser: &mut P, slow_path: impl FnOnce(&mut P) -> T) -> T {
            slow_path(parser)
        }
        let mut copy = Self { ..*self };
        let result = call(&mut copy, slow_path);
        self.cursor = self.cursor.skip(self.cursor.distance(copy.cursor));
        result
    }

    /// Lets serde_json read the next value.
    fn delegate<T>(
        &mut self,
        read: impl FnOnce(&mut Json<'a>) -> serde_json::Result<T>,
    ) -> Result<T, Failed> {
        let mut json = Json::from_slice(self.cursor.rest());
        let value = read(&mut json).map_err(|_| failed())?;
        self.cursor = self.cursor.skip(json.into_iter::<IgnoredAny>().byte_offset());
        Ok(value)
    }
}

#[inline(always)]
fn require(condition: bool) -> Result<(), Failed> {
    if condition { Ok(()) } else { Err(failed()) }
}

macro_rules! delegated {
    ($($method:ident($($argument:ident: $type:ty),*))+) => {$(
        fn $method<V: Visitor<'a>>(self, $($argument: $type,)* v: V) -> Result<V::Value, Failed> {
            self.out_of_line(|parser| parser.delegate(|json| Watch(json).$method($($argument,)* v).map_err(|e| e.0)))
        }
    )+};
}

macro_rules! scalars {
    ($read:ident => $visit:ident: $($method:ident)+) => {$(
        #[inline(always)]
        fn $method<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Failed> {
            match self.$read() {
                Some(value) => visitor.$visit(value),
                None => self.out_of_line(|parser| {
                    parser.cursor.peek();
                    match parser.$read() {
                        Some(value) => visitor.$visit(value),
                        None => parser.delegate(|json| json.$method(visitor)),
                    }
                }),
            }
        }
    )+};
}

impl<'a> Deserializer<'a> for &mut Parser<'_, 'a> {
    type Error = Failed;

    scalars!(string => visit_borrowed_str: deserialize_str deserialize_string);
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
        let value = self.cursor.peek() == b't';
        require(self.cursor.literal(b"true") || self.cursor.literal(b"false"))?;
        visitor.visit_bool(value)
    }

    #[inline(always)]
    fn deserialize_option<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Failed> {
        if self.cursor.peek() != b'n' {
            return visitor.visit_some(self);
        }
        require(self.cursor.literal(b"null"))?;
        visitor.visit_none()
    }

    #[inline]
    fn deserialize_seq<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Failed> {
        self.enter(b'[')?;
        let value = visitor.visit_seq(Items { parser: self, separator: b'[' })?;
        self.leave(b']').map(|()| value)
    }

    #[inline]
    fn deserialize_struct<V: Visitor<'a>>(
        self,
        _: &str,
        _: &[&str],
        visitor: V,
    ) -> Result<V::Value, Failed> {
        self.enter(b'{')?;
        let value = visitor.visit_map(Items { parser: self, separator: b'{' })?;
        self.leave(b'}').map(|()| value)
    }
}

struct Items<'p, 'd, 'a> {
    parser: &'p mut Parser<'d, 'a>,
    /// Precedes the next item: the opening bracket, and then a comma.
    separator: u8,
}

impl Items<'_, '_, '_> {
    /// Reads a colon, and the one space that many encoders put after it.
    #[inline(always)]
    fn colon(&mut self) -> Result<(), Failed> {
        require(self.parser.cursor.literal(b": ") || self.parser.cursor.eat(b':'))
    }
}

/// Moves to the next item, and reports whether there is one.
#[inline(always)]
fn advance(cursor: &mut Cursor, separator: u8, close: u8) -> bool {
    cursor.eat(separator) && (separator == b',' || cursor.peek() != close)
}

impl<'a> de::SeqAccess<'a> for Items<'_, '_, 'a> {
    type Error = Failed;

    #[inline(always)]
    fn next_element_seed<S: DeserializeSeed<'a>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Failed> {
        if !advance(&mut self.parser.cursor, replace(&mut self.separator, b','), b']') {
            return Ok(None);
        }
        seed.deserialize(&mut *self.parser).map(Some)
    }
}

impl<'a> de::MapAccess<'a> for Items<'_, '_, 'a> {
    type Error = Failed;

    #[inline(always)]
    fn next_key_seed<S: DeserializeSeed<'a>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Failed> {
        let separator = replace(&mut self.separator, b',');
        let name = match self.parser.cursor.plain(&[separator, b'"'], b"\"") {
            Some(name) => name,
            None if self.parser.cursor.byte() == b'}' => return Ok(None),
            None => match self.parser.out_of_line(move |parser| spaced_key(parser, separator))? {
                Some(name) => name,
                None => return Ok(None),
            },
        };
        seed.deserialize(de::value::BorrowedStrDeserializer::new(name)).map(Some)
    }

    #[inline(always)]
    fn next_value_seed<S: DeserializeSeed<'a>>(&mut self, seed: S) -> Result<S::Value, Failed> {
        self.colon()?;
        seed.deserialize(&mut *self.parser)
    }

    #[inline(always)]
    fn next_value<V: Deserialize<'a>>(&mut self) -> Result<V, Failed> {
        self.colon()?;
        V::deserialize(&mut *self.parser)
    }
}

fn spaced_key<'a>(parser: &mut Parser<'_, 'a>, separator: u8) -> Result<Option<&'a str>, Failed> {
    if !advance(&mut parser.cursor, separator, b'}') {
        return Ok(None);
    }
    parser.cursor.peek();
    parser.string().map(Some).ok_or_else(failed)
}
