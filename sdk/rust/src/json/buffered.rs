//! Finds the types that receive the long numbers which serde has buffered.
//!
//! For `flatten` and for untagged or internally tagged enums, serde reads values before it knows
//! their types. A probe parses the text again with one number replaced by a marker that no type
//! accepts. The resulting errors name the types that asked for it; an ignored number causes none.

use super::floats::{self, Float, Target};
use serde::de::{self, Expected, Unexpected};
use std::{cell::Cell, cell::RefCell, collections::BTreeMap, fmt};

pub const MARKER: &[u8] = b"\xffprobe";

/// After probes have parsed this much, members with the same name share one probe.
const MAX_PROBED_BYTES: usize = 64 << 10;

thread_local! {
    /// How many buffered numbers come before the one to replace, during a probe.
    static AHEAD: Cell<Option<usize>> = const { Cell::new(None) };
    static EXPECTED: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// Records a buffered number, and reports whether the marker must replace it.
pub fn replaces(value: f64, integer: bool) -> bool {
    floats::record(Target::Buffered { integer }, value);
    AHEAD.replace(AHEAD.get().and_then(|n| n.checked_sub(1))) == Some(0)
}

/// Returns the floats that were read, with the real targets of the long buffered ones.
pub fn resolve(text: &[u8], read: &[Float], parse: &dyn Fn()) -> Vec<Float> {
    let (buffered, mut resolved): (Vec<Float>, Vec<Float>) =
        read.iter().partition(|float| matches!(float.0, Target::Buffered { .. }));
    if buffered.is_empty() {
        return resolved;
    }
    let names = floats::names_of_long(text);
    let (mut known, mut probed) = (BTreeMap::new(), 0);
    for (index, (kind, bits)) in buffered.into_iter().enumerate() {
        let Some(&name) = names.get(&bits) else { continue };
        if probed < MAX_PROBED_BYTES || !known.contains_key(&(name, kind)) {
            probed += text.len();
            known.insert(
                (name, kind),
                probe(index, kind == Target::Buffered { integer: true }, parse),
            );
        }
        resolved.extend(known[&(name, kind)].map(|target| target.holding(f64::from_bits(bits))));
    }
    resolved
}

/// Returns the float type that receives a buffered number, if one does.
fn probe(index: usize, integer: bool, parse: &dyn Fn()) -> Option<Target> {
    let start = floats::count();
    AHEAD.set(Some(index));
    parse();
    AHEAD.set(None);
    floats::take_from(start);
    let expected = EXPECTED.take();
    // An untagged enum takes the first variant that accepts the number.
    for name in &expected {
        match name.as_str() {
            "f32" => return Some(Target::F32),
            "f64" => return Some(Target::F64),
            "u64" | "i64" if integer => return None,
            "any valid JSON value" | "a JSON number" => {
                return (!integer).then_some(Target::Untyped);
            }
            _ => {}
        }
    }
    (!integer && !expected.is_empty()).then_some(Target::F64)
}

/// An error that notes what was expected in place of the marker, even if an enum then discards it.
#[derive(Debug)]
pub struct Noted<E>(pub E);

impl<E: fmt::Display> fmt::Display for Noted<E> {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl<E: de::Error> std::error::Error for Noted<E> {}

impl<E: de::Error> de::Error for Noted<E> {
    fn custom<T: fmt::Display>(message: T) -> Self {
        Self(E::custom(message))
    }

    fn invalid_type(found: Unexpected, expected: &dyn Expected) -> Self {
        if found == Unexpected::Bytes(MARKER) {
            EXPECTED.with_borrow_mut(|all| all.push(expected.to_string()));
        }
        Self(E::invalid_type(found, expected))
    }

    fn invalid_value(found: Unexpected, expected: &dyn Expected) -> Self {
        Self(E::invalid_value(found, expected))
    }
}
