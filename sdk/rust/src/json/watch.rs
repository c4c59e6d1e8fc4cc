//! A deserializer that passes everything on, and records the floats that are read.

use super::buffered::{MARKER, Noted, replaces};
use super::floats::{Target, record};
use serde::de::{self, DeserializeSeed, Deserializer, Visitor};
use std::{any::type_name, fmt};

/// Wraps a deserializer, or anything that leads to one.
pub struct Watch<T>(pub T);

/// A visitor, and the float type that it has asked for.
struct Asking<V>(V, Option<Target>);

type Name = &'static str;

/// An f64 holds every integer below this.
const MIN_LONG: f64 = (1u64 << 53) as f64;

/// Reports whether a visitor is the one with which serde buffers a value.
fn buffers<V>() -> bool {
    type_name::<V>().starts_with("serde") && type_name::<V>().contains("::ContentVisitor")
}

macro_rules! requests {
    ($target:expr => $($method:ident($($argument:ident: $type:ty),*))+) => {$(
        #[inline]
        fn $method<V: Visitor<'a>>(self, $($argument: $type,)* v: V) -> Result<V::Value, Self::Error> {
            self.0.$method($($argument,)* Asking(v, $target)).map_err(Noted)
        }
    )+};
}

impl<'a, D: Deserializer<'a>> Deserializer<'a> for Watch<D> {
    type Error = Noted<D::Error>;

    requests!(Some(Target::F32) => deserialize_f32());
    requests!(Some(Target::F64) => deserialize_f64());
    requests! { None =>
        deserialize_any() deserialize_ignored_any() deserialize_identifier() deserialize_bool()
        deserialize_i8() deserialize_i16() deserialize_i32() deserialize_i64() deserialize_i128()
        deserialize_u8() deserialize_u16() deserialize_u32() deserialize_u64() deserialize_u128()
        deserialize_char() deserialize_str() deserialize_string() deserialize_bytes()
        deserialize_byte_buf() deserialize_option() deserialize_unit() deserialize_seq()
        deserialize_map() deserialize_unit_struct(name: Name) deserialize_newtype_struct(name: Name)
        deserialize_tuple(length: usize) deserialize_tuple_struct(name: Name, length: usize)
        deserialize_struct(name: Name, fields: &'static [Name])
        deserialize_enum(name: Name, variants: &'static [Name])
    }
}

macro_rules! scalars {
    ($($method:ident($($value:ident: $type:ty)?))+) => {$(
        #[inline]
        fn $method<E: de::Error>(self $(, $value: $type)?) -> Result<V::Value, E> {
            self.0.$method($($value)?)
        }
    )+};
}

macro_rules! integers {
    ($($method:ident($type:ty))+) => {$(
        #[inline]
        fn $method<E: de::Error>(self, n: $type) -> Result<V::Value, E> {
            if let Some(target) = self.1 {
                record(target, n as f64);
            } else if (n as f64).abs() >= MIN_LONG && buffers::<V>() && replaces(n as f64, true) {
                return self.0.visit_bytes(MARKER);
            }
            self.0.$method(n)
        }
    )+};
}

macro_rules! containers {
    ($($method:ident($bound:ident))+) => {$(
        #[inline]
        fn $method<A: de::$bound<'a>>(self, access: A) -> Result<V::Value, A::Error> {
            self.0.$method(Watch(access)).map_err(|e| e.0)
        }
    )+};
}

impl<'a, V: Visitor<'a>> Visitor<'a> for Asking<V> {
    type Value = V::Value;

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        self.0.expecting(f)
    }

    fn visit_f64<E: de::Error>(self, value: f64) -> Result<V::Value, E> {
        if self.1.is_none() && buffers::<V>() {
            return if replaces(value, false) {
                self.0.visit_bytes(MARKER)
            } else {
                self.0.visit_f64(value)
            };
        }
        let untyped = type_name::<V::Value>().starts_with("serde_json::");
        record(self.1.unwrap_or(if untyped { Target::Untyped } else { Target::F64 }), value);
        self.0.visit_f64(value)
    }

    integers! { visit_i64(i64) visit_u64(u64) }
    scalars! {
        visit_bool(v: bool) visit_i128(v: i128) visit_u128(v: u128) visit_none() visit_unit()
        visit_str(v: &str) visit_borrowed_str(v: &'a str) visit_string(v: String)
        visit_bytes(v: &[u8]) visit_borrowed_bytes(v: &'a [u8]) visit_byte_buf(v: Vec<u8>)
    }
    containers! {
        visit_some(Deserializer) visit_newtype_struct(Deserializer)
        visit_seq(SeqAccess) visit_map(MapAccess) visit_enum(EnumAccess)
    }
}

impl<'a, S: DeserializeSeed<'a>> DeserializeSeed<'a> for Watch<S> {
    type Value = S::Value;

    fn deserialize<D: Deserializer<'a>>(self, input: D) -> Result<S::Value, D::Error> {
        self.0.deserialize(Watch(input)).map_err(|e| e.0)
    }
}

impl<'a, A: de::SeqAccess<'a>> de::SeqAccess<'a> for Watch<A> {
    type Error = Noted<A::Error>;

    fn next_element_seed<S: DeserializeSeed<'a>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Self::Error> {
        self.0.next_element_seed(Watch(seed)).map_err(Noted)
    }
}

impl<'a, A: de::MapAccess<'a>> de::MapAccess<'a> for Watch<A> {
    type Error = Noted<A::Error>;

    fn next_key_seed<S: DeserializeSeed<'a>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Self::Error> {
        self.0.next_key_seed(seed).map_err(Noted)
    }

    fn next_value_seed<S: DeserializeSeed<'a>>(
        &mut self,
        seed: S,
    ) -> Result<S::Value, Self::Error> {
        self.0.next_value_seed(Watch(seed)).map_err(Noted)
    }
}

impl<'a, A: de::EnumAccess<'a>> de::EnumAccess<'a> for Watch<A> {
    type Error = Noted<A::Error>;
    type Variant = Watch<A::Variant>;

    fn variant_seed<S: DeserializeSeed<'a>>(
        self,
        seed: S,
    ) -> Result<(S::Value, Self::Variant), Self::Error> {
        self.0.variant_seed(seed).map(|(name, variant)| (name, Watch(variant))).map_err(Noted)
    }
}

impl<'a, A: de::VariantAccess<'a>> de::VariantAccess<'a> for Watch<A> {
    type Error = Noted<A::Error>;

    fn unit_variant(self) -> Result<(), Self::Error> {
        self.0.unit_variant().map_err(Noted)
    }

    fn newtype_variant_seed<S: DeserializeSeed<'a>>(
        self,
        seed: S,
    ) -> Result<S::Value, Self::Error> {
        self.0.newtype_variant_seed(Watch(seed)).map_err(Noted)
    }

    requests! { None => tuple_variant(length: usize) struct_variant(fields: &'static [Name]) }
}
