//! Finds the JSON numbers that were rounded to fit a float.
//!
//! serde passes a float without its text, so `watch` records the floats that a value has read, and
//! this module matches them with the text. A number that the value ignores matches none.

use std::{cell::RefCell, collections::BTreeMap, ops::Range};

/// The type that has received a number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Target {
    F32,
    F64,
    /// `serde_json::Value` or `Number`.
    Untyped,
    /// Not known until `buffered` has resolved it.
    Buffered {
        integer: bool,
    },
}

/// A target, and the bits of its value as an f64.
pub type Float = (Target, u64);

thread_local! {
    /// Those of the conversions in progress, the innermost last.
    static READ: RefCell<Vec<Float>> = const { RefCell::new(Vec::new()) };
}

pub fn record(target: Target, value: f64) {
    READ.with_borrow_mut(|read| read.push(target.holding(value)));
}

#[inline]
pub fn count() -> usize {
    READ.with_borrow(Vec::len)
}

pub fn take_from(start: usize) -> Vec<Float> {
    READ.with_borrow_mut(|read| read.drain(start..).collect())
}

impl Target {
    pub fn holding(self, value: f64) -> Float {
        (self, if self == Self::F32 { f64::from(value as f32) } else { value }.to_bits())
    }

    /// Reports whether every number of a token's length and form fits.
    fn always_fits(self, token: &str) -> bool {
        token.len() <= if self == Self::F32 { 6 } else { 15 }
            && !token.bytes().any(|b| b | 0x20 == b'e')
    }

    fn parse(self, token: &str) -> f64 {
        let value =
            if self == Self::F32 { token.parse::<f32>().map(f64::from) } else { token.parse() };
        value.unwrap_or(f64::NAN)
    }

    /// Reports whether the target has all digits of a token. A declared float also accepts a longer
    /// spelling of itself, such as 0.100000000000000006.
    fn fits(self, token: &str) -> bool {
        if self.always_fits(token) {
            return true;
        }
        let (value, want) = (self.parse(token), digits(token));
        if self != Self::F32 && value.is_normal() && value.abs() < 1e6 && want.len() <= 17 {
            return true; // a short fraction; see IsFloat in sdk/abi
        }
        let written = match self {
            Self::F32 => serde_json::to_string(&(value as f32)),
            _ => serde_json::to_string(&value),
        };
        let spelled = || digits(&format!("{value:.*e}", want.len().clamp(1, 100) - 1)) == want;
        digits(&written.unwrap_or_default()) == want
            || self != Self::Untyped && token.contains(['.', 'e', 'E']) && spelled()
    }
}

/// Returns the significant digits of a number.
fn digits(token: &str) -> String {
    let mantissa = token.chars().take_while(|c| !matches!(c, 'e' | 'E'));
    String::from_iter(mantissa.filter(char::is_ascii_digit)).trim_matches('0').into()
}

/// Describes the first number of valid JSON that one of the floats has rounded.
pub fn find_rounded(text: &[u8], read: &[Float]) -> Option<String> {
    let numbers = || {
        let all = tokens(text).filter(|at| matches!(text[at.start], b'-' | b'0'..=b'9'));
        all.map(|at| (at.start, std::str::from_utf8(&text[at]).unwrap_or_default()))
    };
    [Target::F32, Target::F64, Target::Untyped].into_iter().find_map(|target| {
        if read.iter().all(|float| float.0 != target) || numbers().all(|(_, n)| target.fits(n)) {
            return None;
        }
        // A float is exact if a number that fits explains it. A u64 may hold a longer twin.
        let mut unexplained = BTreeMap::<Float, isize>::new();
        let float_of = |token| (target, target.parse(token).to_bits());
        read.iter().for_each(|float| *unexplained.entry(*float).or_default() += 1);
        for (_, token) in numbers().filter(|(_, token)| target.fits(token)) {
            *unexplained.entry(float_of(token)).or_default() -= 1;
        }
        let (at, token) = numbers().find(|(_, token)| {
            unexplained.get(&float_of(token)) > Some(&0) && !target.fits(token)
        })?;
        let (name, fix) = match target {
            Target::F32 => ("f32", "use f64"),
            Target::Untyped => (
                "serde_json::Value",
                "enable serde_json's feature arbitrary_precision, or use a struct",
            ),
            _ if token.contains(['.', 'e', 'E']) => ("f64", "use Box<serde_json::value::RawValue>, or parse the bytes with serde_json to round it"),
            _ => ("f64", "use an integer type, or Box<serde_json::value::RawValue>"),
        };
        Some(format!(
            "{name} rounds the JSON number {token:.64} at {}; {fix}",
            path_at_end(&text[..at])
        ))
    })
}

/// Returns the last member name before each number that an f64 would round, by the bits of that f64.
pub fn names_of_long(text: &[u8]) -> BTreeMap<u64, &[u8]> {
    let (mut names, mut string, mut name) = (BTreeMap::new(), &text[..0], &text[..0]);
    for token in tokens(text).map(|at| &text[at]) {
        match token[0] {
            b'"' => string = token,
            b':' => name = string,
            b'-' | b'0'..=b'9' => {
                let number = std::str::from_utf8(token).unwrap_or_default();
                if !Target::Untyped.fits(number) {
                    names.insert(Target::F64.parse(number).to_bits(), name);
                }
            }
            _ => {}
        }
    }
    names
}

/// Splits JSON into strings, numbers and single bytes.
fn tokens(text: &[u8]) -> impl Iterator<Item = Range<usize>> {
    let mut end = 0;
    std::iter::from_fn(move || {
        let start = end;
        end += 1;
        match text.get(start)? {
            b'"' => {
                end += super::plain_prefix(&text[end..]);
                while *text.get(end)? != b'"' {
                    end += 1 + usize::from(text[end] == b'\\');
                }
                end += 1;
            }
            b'-' | b'0'..=b'9' => {
                while matches!(text.get(end), Some(b'0'..=b'9' | b'.' | b'e' | b'E' | b'+' | b'-'))
                {
                    end += 1;
                }
            }
            _ => {}
        }
        Some(start..end)
    })
}

/// Returns the path of the value that follows the start of a document.
fn path_at_end(text: &[u8]) -> String {
    let mut levels: Vec<(Option<&[u8]>, usize)> = Vec::new();
    let mut string = None;
    for at in tokens(text) {
        match (&text[at], levels.last_mut()) {
            (b"{" | b"[", _) => levels.push((None, 0)),
            (b"}" | b"]", _) => _ = levels.pop(),
            (b":", Some((key, _))) => *key = string,
            (b",", Some((_, index))) => *index += 1,
            ([b'"', content @ .., b'"'], _) => string = Some(content),
            _ => {}
        }
    }
    levels.into_iter().fold("$".into(), |path, level| match level {
        (Some(key), _) => format!("{path}.{}", String::from_utf8_lossy(key)),
        (None, index) => format!("{path}[{index}]"),
    })
}
