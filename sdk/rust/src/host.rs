//! The host's services, which the server and the test harness both implement.

use crate::{Error, Level, Result};

pub const KEY_TOO_LONG: i32 = -3;
pub const VALUE_TOO_LONG: i32 = -4;
pub const FULL: i32 = -5;

/// A key and its value.
pub type Entry = (Vec<u8>, Vec<u8>);

/// The log, and the maps and lists of the current invocation, with the rules of docs/abi.md.
pub trait Host {
    fn log(&self, level: Level, from: crate::Address, at: &std::panic::Location, line: &str);
    fn get(&self, map: usize, key: &[u8]) -> Result<Option<Vec<u8>>>;
    fn set(&self, map: usize, key: &[u8], value: &[u8]) -> Result<()>;
    fn delete(&self, map: usize, key: &[u8]) -> Result<()>;
    /// Returns the next few entries, from or after a key. An empty page is the end.
    fn page(&self, map: usize, from: &[u8], exclusive: bool) -> Result<Vec<Entry>>;
}

/// Explains an error code of a map call.
pub fn error(code: i32) -> Error {
    match code {
        KEY_TOO_LONG => Error::new("a map key is limited to 255 bytes"),
        VALUE_TOO_LONG => Error::new("a map or list value is limited to 16 MiB"),
        FULL => Error::new(
            "a map or a list is too large: the limits are 1 MiB of keys per map, \
             65536 entries per list, and 32 MiB of writes per batch",
        ),
        _ => Error::new(format_args!("the host rejected a map call with code {code}")),
    }
}
