//! Keeps JSON from changing a value silently: edition 2 fails, and edition 1 warns.

use super::{buffered, de, floats, nulls, ser};
use crate::{Context, Level, edition::Edition};
use serde::{Deserialize, Serialize, de::DeserializeOwned, de::Error as _};
use serde_json::{Error, Result};
use std::cell::Cell;

/// Edition 1 checks no longer text, so that a check cannot use up a working program's fuel.
const MAX_SAMPLED_BYTES: usize = 64 << 10;
/// The same limit for a check that parses the text once per long number.
const MAX_SAMPLED_PROBE: usize = 1 << 10;

thread_local! {
    static CHECKS: Cell<u64> = const { Cell::new(0) };
    static CHANGES: Cell<u64> = const { Cell::new(0) };
    static WARNING: Cell<Option<String>> = const { Cell::new(None) };
}

/// Like `serde_json::from_slice`, but reports a number that a float rounds.
#[inline]
pub fn parse<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T> {
    let start = floats::count();
    let value = de::parse(bytes);
    if floats::count() != start {
        let read = floats::take_from(start);
        if value.is_ok() {
            let again = || {
                if Edition::current().exact_json() || bytes.len() <= MAX_SAMPLED_PROBE {
                    _ = de::parse_again::<T>(bytes, start);
                }
            };
            check(bytes, &|| {
                floats::find_rounded(bytes, &buffered::resolve(bytes, &read, &again))
            })?;
        }
    }
    value
}

/// Like `serde_json::to_writer`, but reports a float that becomes null.
#[inline]
pub fn append<T: Serialize>(out: &mut Vec<u8>, value: &T) -> Result<()> {
    let start = out.len();
    if ser::append(out, value)? {
        check(&out[start..], &|| nulls::find(value).non_finite)?;
    }
    Ok(())
}

/// Like `append`, but also reports a `Some` that reads back as `None`. In a message, that is the
/// usual way to send an explicit null.
#[inline]
pub fn store<T: Serialize + DeserializeOwned>(out: &mut Vec<u8>, value: &T) -> Result<()> {
    let start = out.len();
    if !ser::append(out, value)? {
        return Ok(());
    }
    let text = &out[start..];
    check(text, &|| {
        let written = nulls::find(value);
        let lost = |_: &String| {
            parse::<T>(text).is_ok_and(|read| nulls::find(&read).somes < written.somes)
        };
        written.non_finite.or(written.first_some.filter(lost))
    })
}

/// Runs a search for a change. Edition 1 runs the first ones, and then a sample.
#[inline(never)]
fn check(text: &[u8], find: &dyn Fn() -> Option<String>) -> Result<()> {
    if Edition::current().exact_json() {
        return find().map_or(Ok(()), |change| Err(Error::custom(change)));
    }
    let n = CHECKS.replace(CHECKS.get() + 1);
    let sampled = (n < 256 || n.is_multiple_of(61)) && text.len() <= MAX_SAMPLED_BYTES;
    if let Some(change) = sampled.then(find).flatten() {
        CHANGES.set(CHANGES.get() + 1);
        if CHANGES.get() < 16 || CHANGES.get().is_power_of_two() {
            WARNING.set(Some(change));
        }
    }
    Ok(())
}

/// Logs the change that edition 1 has allowed since the last call, if there is one.
#[inline]
pub fn log_warning(ctx: &Context) {
    if let Some(change) = WARNING.take() {
        let advice = "with module.edition(2), this is an error (weir help editions)";
        ctx.log_at(Level::Warn, format_args!("[weir:json-changes-value] {change}; {advice}"));
    }
}
