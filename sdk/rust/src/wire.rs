//! Constants and primitives of the binary format in docs/internals/abi.md.

pub const SEND: u8 = 1;
pub const EGRESS: u8 = 2;
pub const REPLY: u8 = 3;
pub const LATER: u8 = 4;
pub const CANCEL: u8 = 5;
pub const AT: u8 = 8;
pub const PUNCTUATE: u8 = 10;
pub const STAMP: u8 = 11;
pub const RESPOND: u8 = 18;
pub const HOLD: u8 = 19;
pub const COMPLETE: u8 = 20;
pub const REQUEST: u8 = 21;

pub const NO_KEY: u8 = 1;
pub const NO_VALUE: u8 = 2;

pub const TAG_HEADER: u8 = 2;
pub const TAG_COORDINATES: u8 = 3;
pub const TAG_TOMBSTONE: u8 = 11;
pub const TAG_TIMESTAMP: u8 = 12;
pub const TAG_WATERMARK: u8 = 16;
pub const TAG_IN_ORDER: u8 = 17;

pub const OP_HEADER: usize = 40;

/// The index under which `map_get` reads the job's settings.
pub const CONFIG_MAP: usize = 0xFFFF;
/// In this map, a delete makes the next ID of a source, and a get returns it.
pub const ID_MAP: usize = 0xFFFE;
/// The encoded header `content-type: application/json`.
pub const JSON_CONTENT_TYPE: &[u8] = b"\x02\0\0\0\x1e\0\0\0\x0c\0content-typeapplication/json";
pub const TEXT_CONTENT_TYPE: &[u8] =
    b"\x02\0\0\0\x27\0\0\0\x0c\0content-typetext/plain; charset=utf-8";

/// A cursor whose methods return `None` if the input is too short.
pub struct Reader<'a>(pub &'a [u8]);

impl<'a> Reader<'a> {
    #[inline]
    pub fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        let (part, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(part)
    }

    #[inline]
    pub fn header<const N: usize>(&mut self) -> Option<Header<'a, N>> {
        self.take(N)?.first_chunk().map(Header)
    }
}

/// A fixed-size block of little-endian fields, addressed by offset.
pub struct Header<'a, const N: usize>(pub &'a [u8; N]);

impl<const N: usize> Header<'_, N> {
    #[inline(always)]
    fn field<const SIZE: usize>(&self, at: usize) -> [u8; SIZE] {
        *self.0[at..].first_chunk().expect("the field is inside the header")
    }

    #[inline(always)]
    pub fn u16(&self, at: usize) -> usize {
        u16::from_le_bytes(self.field(at)).into()
    }

    #[inline(always)]
    pub fn u32(&self, at: usize) -> usize {
        u32::from_le_bytes(self.field(at)) as usize
    }

    #[inline(always)]
    pub fn i64(&self, at: usize) -> i64 {
        i64::from_le_bytes(self.field(at))
    }
}

/// Appends room for a header of `N` bytes, and returns its offset.
#[inline(always)]
pub fn reserve<const N: usize>(out: &mut Vec<u8>) -> usize {
    out.extend_from_slice(&[0; N]);
    out.len() - N
}

/// Fills a reserved header with 32-bit words.
#[inline(always)]
pub fn fill<const N: usize>(out: &mut [u8], at: usize, words: [usize; N]) {
    for (to, word) in out[at..][..4 * N].as_chunks_mut::<4>().0.iter_mut().zip(words) {
        to.copy_from_slice(&(word as u32).to_le_bytes());
    }
}

#[inline(always)]
pub fn pad(out: &mut Vec<u8>) {
    let end = reserve::<8>(out);
    out.truncate((end + 7) & !7);
}

pub fn push_extension(out: &mut Vec<u8>, tag: u8, parts: &[&[u8]]) {
    let at = reserve::<8>(out);
    fill(out, at, [tag.into(), parts.iter().map(|part| part.len()).sum()]);
    parts.iter().for_each(|part| out.extend_from_slice(part));
}

/// Returns the values of the extensions that have a tag.
pub fn extensions(bytes: &[u8], tag: u8) -> impl Iterator<Item = &[u8]> {
    let mut rest = Reader(bytes);
    std::iter::from_fn(move || {
        loop {
            let header = rest.header::<8>()?;
            let value = rest.take(header.u32(4))?;
            if header.0[0] == tag {
                return Some(value);
            }
        }
    })
}

pub fn headers(bytes: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    extensions(bytes, TAG_HEADER).filter_map(|value| {
        let (length, rest) = value.split_first_chunk()?;
        rest.split_at_checked(u16::from_le_bytes(*length).into())
    })
}

pub fn header<'a>(bytes: &'a [u8], name: &str) -> Option<&'a [u8]> {
    headers(bytes).find(|(key, _)| *key == name.as_bytes()).map(|(_, value)| value)
}

/// Returns one of Weir's own headers. It ignores those of an input record, so that a Kafka producer
/// cannot forge a service response.
pub fn pseudo_header<'a>(bytes: &'a [u8], name: &str) -> Option<&'a [u8]> {
    header(bytes, name).filter(|_| extensions(bytes, TAG_COORDINATES).next().is_none())
}

/// Appends three parts with one capacity check.
#[inline(always)]
pub fn push(out: &mut Vec<u8>, a: &[u8], b: &[u8], c: &[u8]) {
    let added = a.len().saturating_add(b.len()).saturating_add(c.len());
    out.reserve(added);
    // SAFETY: the parts fill exactly the reserved bytes, and cannot overlap a borrowed vector.
    unsafe {
        let length = out.len();
        copy(c, copy(b, copy(a, out.as_mut_ptr().add(length))));
        out.set_len(length + added);
    }
}

/// Copies bytes and returns their end. Short parts avoid `memory.copy`, which costs a call.
///
/// # Safety
///
/// `to` must have room for `from`, and must not overlap it.
#[inline(always)]
#[allow(unsafe_op_in_unsafe_fn)]
unsafe fn copy(from: &[u8], to: *mut u8) -> *mut u8 {
    #[inline(always)]
    unsafe fn both_ends<T>(from: &[u8], to: *mut u8) {
        for at in [from.len() - size_of::<T>(), 0] {
            to.add(at)
                .cast::<T>()
                .write_unaligned(from.as_ptr().add(at).cast::<T>().read_unaligned());
        }
    }
    match from.len() {
        17.. => to.copy_from_nonoverlapping(from.as_ptr(), from.len()),
        8.. => both_ends::<u64>(from, to),
        4.. => both_ends::<u32>(from, to),
        2.. => both_ends::<u16>(from, to),
        1 => to.write(from[0]),
        0 => {}
    }
    to.add(from.len())
}
