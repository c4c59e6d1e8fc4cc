//! serde_json with fast paths for structs, sequences, integers and plain ASCII strings.
//!
//! In the sandbox, every call and every memory access is checked. The fast paths inline into the
//! derived code and handle 8 bytes at a time (BenchmarkRustOrders). They pass all other values to
//! serde_json, and tests/json.rs checks that the results and errors are the same.

mod buffered;
mod cursor;
mod de;
mod exact;
mod floats;
mod nulls;
mod ser;
mod watch;

pub use exact::{append, log_warning, parse, store};

/// Reports whether a byte stands for itself in a JSON string, and is ASCII.
#[inline(always)]
fn is_plain(byte: u8) -> bool {
    matches!(byte, 0x20..0x80) && byte != b'"' && byte != b'\\'
}

const ONES: u64 = u64::MAX / 0xff;

/// Returns 0 if all bytes are plain. Otherwise the lowest set bit is in the first that is not.
#[inline(always)]
fn special_bytes(word: u64) -> u64 {
    // A subtraction sets the top bit of the first byte that is too small. Flipping bit 1 moves the
    // quote next to the control characters.
    let control_or_quote = (word ^ (ONES * 2)).wrapping_sub(ONES * 0x21);
    let backslash = (word ^ (ONES * b'\\' as u64)).wrapping_sub(ONES);
    (word | control_or_quote | backslash) & (ONES * 0x80)
}

/// Returns the number of plain bytes at the start.
#[inline(always)]
fn plain_prefix(bytes: &[u8]) -> usize {
    let mut rest = bytes;
    while let Some((word, after)) = rest.split_first_chunk() {
        let special = special_bytes(u64::from_le_bytes(*word));
        if special != 0 {
            return bytes.len() - rest.len() + special.trailing_zeros() as usize / 8;
        }
        rest = after;
    }
    bytes.len() - rest.len() + rest.iter().take_while(|&&byte| is_plain(byte)).count()
}
