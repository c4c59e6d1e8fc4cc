//! Finds the parts of a value that serde_json writes as null although they are not empty.

use serde::ser::{self, Serialize, Serializer};
use serde_json::{Error, Result};

/// The findings, each with its path and fix.
#[derive(Default)]
pub struct Nulls {
    pub non_finite: Option<String>,
    /// The first `Some` that holds a null, such as `Some(None)`.
    pub first_some: Option<String>,
    /// The number of those.
    pub somes: usize,
    path: Vec<Step>,
    /// Whether the next value is directly inside a `Some`.
    in_some: bool,
}

enum Step {
    /// The number of items so far.
    Item(usize),
    Field(Name),
    /// A map key as JSON.
    Key(Vec<u8>),
}

type Name = &'static str;

#[cold]
pub fn find<T: Serialize>(value: &T) -> Nulls {
    let mut nulls = Nulls::default();
    _ = value.serialize(&mut nulls); // the value has just been written without an error
    nulls
}

impl Nulls {
    fn place(&self) -> String {
        self.path.iter().fold("$".into(), |path, step| match step {
            Step::Item(count) => format!("{path}[{}]", count - 1),
            Step::Field(name) => format!("{path}.{name}"),
            Step::Key(key) => format!("{path}[{}]", String::from_utf8_lossy(key)),
        })
    }

    fn open(&mut self, step: Step) -> Result<&mut Self> {
        self.in_some = false;
        self.path.push(step);
        Ok(self)
    }

    fn close(&mut self) -> Result<()> {
        self.path.pop();
        Ok(())
    }
}

macro_rules! methods {
    (|$this:ident| -> $result:ty $body:block $($method:ident($($type:ty),*))+) => {$(
        fn $method(self, $(_: $type),*) -> Result<$result> {
            let $this = self;
            $body
        }
    )+};
}

impl Serializer for &mut Nulls {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    methods! { |_nulls| -> () { Ok(()) }
        serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64) serialize_i128(i128)
        serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64) serialize_u128(u128)
        serialize_bool(bool) serialize_char(char) serialize_str(&str) serialize_bytes(&[u8])
        serialize_unit_variant(Name, u32, Name)
    }
    methods! { |nulls| -> () { nulls.serialize_unit() } serialize_none() serialize_unit_struct(Name) }
    methods! { |nulls| -> Self { nulls.open(Step::Item(0)) }
        serialize_seq(Option<usize>) serialize_tuple(usize) serialize_tuple_struct(Name, usize)
        serialize_tuple_variant(Name, u32, Name, usize)
    }
    methods! { |nulls| -> Self { nulls.open(Step::Field("")) }
        serialize_struct(Name, usize) serialize_struct_variant(Name, u32, Name, usize)
    }
    methods! { |nulls| -> Self { nulls.open(Step::Key(Vec::new())) } serialize_map(Option<usize>) }

    fn serialize_f32(self, value: f32) -> Result<()> {
        self.serialize_f64(value.into())
    }

    fn serialize_f64(self, value: f64) -> Result<()> {
        if !value.is_finite() && self.non_finite.is_none() {
            let what = if value.is_nan() { "NaN" } else { "an infinite float" };
            let fix = "check the calculation, or use None";
            self.non_finite =
                Some(format!("JSON turns {what} at {} into null; {fix}", self.place()));
        }
        Ok(())
    }

    fn serialize_unit(self) -> Result<()> {
        self.somes += usize::from(self.in_some);
        if self.in_some && self.first_some.is_none() {
            let fix = "use an enum, or store None";
            self.first_some =
                Some(format!("JSON turns the Some of a null at {} into None; {fix}", self.place()));
        }
        Ok(())
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<()> {
        self.in_some = true;
        value.serialize(&mut *self).map(|()| self.in_some = false)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: Name, value: &T) -> Result<()> {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: Name,
        _: u32,
        variant: Name,
        value: &T,
    ) -> Result<()> {
        value.serialize(self.open(Step::Field(variant))?)?;
        self.close()
    }
}

macro_rules! compounds {
    ($($trait:ident::$method:ident($($name:ident)?))+) => {$(
        impl ser::$trait for &mut Nulls {
            type Ok = ();
            type Error = Error;

            fn $method<T: Serialize + ?Sized>(&mut self, $($name: Name,)? value: &T) -> Result<()> {
                match self.path.last_mut() {
                    Some(Step::Item(count)) => *count += 1,
                    $(Some(Step::Field(field)) => *field = $name,)?
                    _ => {}
                }
                value.serialize(&mut **self)
            }

            fn end(self) -> Result<()> {
                self.close()
            }
        }
    )+};
}

compounds! {
    SerializeSeq::serialize_element() SerializeTuple::serialize_element()
    SerializeTupleStruct::serialize_field() SerializeTupleVariant::serialize_field()
    SerializeStruct::serialize_field(name) SerializeStructVariant::serialize_field(name)
}

impl ser::SerializeMap for &mut Nulls {
    type Ok = ();
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<()> {
        let Some(Step::Key(text)) = self.path.last_mut() else { return Ok(()) };
        text.clear();
        serde_json::to_writer(text, key)
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        value.serialize(&mut **self)
    }

    fn end(self) -> Result<()> {
        self.close()
    }
}
