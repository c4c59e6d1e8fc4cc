//! Scans JSON tokens. Short tokens without white space need no loop and no length check.

use super::{ONES, special_bytes};
use std::marker::PhantomData;

/// The number of zeros after the input, which is the most that a cursor looks ahead. No token
/// contains a zero, so scanning stops there.
const PADDING: usize = 24;

/// The input, and a padded copy of it.
pub struct Document<'a> {
    input: &'a [u8],
    padded: Vec<u8>,
}

impl<'a> Document<'a> {
    #[inline]
    pub fn new(input: &'a [u8]) -> Self {
        let mut padded = Vec::with_capacity(input.len() + PADDING);
        crate::wire::push(&mut padded, b"", input, &[0; PADDING]);
        Self { input, padded }
    }

    #[inline(always)]
    pub fn start(&self) -> Cursor<'_, 'a> {
        let at = self.padded.as_ptr();
        let shift = self.input.as_ptr().addr().wrapping_sub(at.addr());
        Cursor { at, shift, input: self.input, padded: PhantomData }
    }
}

/// A position in a document.
#[derive(Clone, Copy)]
pub struct Cursor<'d, 'a> {
    /// Points into the padded copy, at most at the first byte of the padding.
    at: *const u8,
    /// Turns an address in the copy into one in the input.
    shift: usize,
    input: &'a [u8],
    padded: PhantomData<&'d [u8]>,
}

impl<'a> Cursor<'_, 'a> {
    /// Returns the 8 bytes at an offset.
    #[inline(always)]
    fn word(self, offset: usize) -> u64 {
        // SAFETY: at least the padding follows the position.
        let ahead = unsafe { &*self.at.cast::<[u8; PADDING]>() };
        u64::from_le_bytes(*ahead[offset..].first_chunk().expect("the offset is in the padding"))
    }

    #[inline(always)]
    pub fn byte(self) -> u8 {
        self.word(0) as u8
    }

    /// Skips bytes that the caller has found to be input, for example because they are not zero.
    #[inline(always)]
    fn after(self, length: usize) -> Self {
        debug_assert!(length <= self.rest().len());
        Self { at: self.at.wrapping_add(length), ..self }
    }

    /// Returns the unread part of the input.
    #[inline(always)]
    pub fn rest(self) -> &'a [u8] {
        let read = self.at.addr().wrapping_add(self.shift) - self.input.as_ptr().addr();
        // SAFETY: the position is never beyond the end of the input.
        unsafe { self.input.get_unchecked(read..) }
    }

    /// Returns the number of bytes to a later position.
    #[inline(always)]
    pub fn distance(self, to: Self) -> usize {
        to.at.addr() - self.at.addr()
    }

    #[inline(always)]
    pub fn skip(self, length: usize) -> Self {
        self.after(length.min(self.rest().len()))
    }

    /// Skips white space and returns the next byte, or 0 at the end.
    #[inline(always)]
    pub fn peek(&mut self) -> u8 {
        let byte = self.byte();
        if byte > b' ' {
            return byte;
        }
        *self = self.after(space_length(self.rest()));
        self.byte()
    }

    /// Skips white space, and then `byte` if that is next.
    #[inline(always)]
    pub fn eat(&mut self, byte: u8) -> bool {
        let found = byte != 0 && (self.byte() == byte || self.peek() == byte);
        if found {
            *self = self.after(1);
        }
        found
    }

    /// Skips `text` if it is next.
    #[inline(always)]
    pub fn literal<const N: usize>(&mut self, text: &[u8; N]) -> bool {
        let found = text[N - 1] != 0 && self.word(0).to_le_bytes()[..N] == *text;
        if found {
            *self = self.after(N);
        }
        found
    }

    /// Reads a string of plain bytes that follows `opening` and is followed by `closing`.
    #[inline(always)]
    pub fn plain<const N: usize, const M: usize>(
        &mut self,
        opening: &[u8; N],
        closing: &[u8; M],
    ) -> Option<&'a str> {
        let (special, mut start) = (special_bytes(self.word(N)), *self);
        if !start.literal(opening) {
            return None;
        }
        let length = if special != 0 {
            special.trailing_zeros() as usize / 8
        } else {
            match special_bytes(self.word(N + 8)) {
                0 => long_plain_length(start.rest()),
                special => 8 + special.trailing_zeros() as usize / 8,
            }
        };
        let mut end = start.after(length);
        if !end.literal(closing) {
            return None;
        }
        *self = end;
        // SAFETY: plain bytes are ASCII, and are not padding.
        Some(unsafe { std::str::from_utf8_unchecked(start.rest().get_unchecked(..length)) })
    }

    /// Reads an integer without a sign that has at most 15 digits.
    #[inline(always)]
    pub fn unsigned(&mut self) -> Option<u64> {
        const POWERS: [u32; 8] = [1, 10, 100, 1000, 10_000, 100_000, 1_000_000, 10_000_000];
        let first = self.word(0);
        let (mut n, mut length) = leading_digits(first);
        let mut last = first;
        if length == 8 {
            last = self.word(8);
            let (low, more) = leading_digits(last);
            (n, length) = (n * u64::from(*POWERS.get(more)?) + low, 8 + more);
        }
        let next = (last >> (length % 8 * 8)) as u8;
        let leading_zero = (first as u8 == b'0') & (length > 1);
        if (length == 0) | leading_zero | (next == b'.') | (next | 0x20 == b'e') {
            return None;
        }
        *self = self.after(length);
        Some(n)
    }
}

/// Returns the value and the number of the digits at the start of a word.
#[inline(always)]
fn leading_digits(word: u64) -> (u64, usize) {
    let digits = word ^ (ONES * b'0' as u64);
    let length = ((digits.wrapping_add(ONES * 0x76) | digits) & (ONES * 0x80)).trailing_zeros() / 8;
    // Pad with leading zeros, and then join neighbors into numbers of 2, 4 and 8 digits.
    let n = digits.checked_shl(64 - 8 * length).unwrap_or(0);
    let n = (n * 10 + (n >> 8)) & 0x00ff_00ff_00ff_00ff;
    let n = (n * 100 + (n >> 16)) & 0x0000_ffff_0000_ffff;
    ((n * 10_000 + (n >> 32)) & 0xffff_ffff, length as usize)
}

#[cold]
#[inline(never)]
fn space_length(bytes: &[u8]) -> usize {
    bytes.iter().take_while(|byte| matches!(byte, b' ' | b'\n' | b'\r' | b'\t')).count()
}

#[inline(never)]
fn long_plain_length(bytes: &[u8]) -> usize {
    16 + super::plain_prefix(&bytes[16..])
}
