//! The module's WASM exports and imports.

use crate::batch::{Abort, Runner, VERSION};
use crate::host::{self, Entry, Host};
use crate::{Level, Module, Result, wire::Reader};
use std::cell::{Cell, RefCell};

#[derive(Default)]
struct Guest {
    module: Module,
    description: String,
    input: Buffer,
    output: Buffer,
    /// The result is built here and then copied, because the output buffer must not move.
    result: Vec<u8>,
}

thread_local! {
    static GUEST: RefCell<Guest> = RefCell::default();
}

/// Bytes that the host accesses, aligned to 8.
#[derive(Default)]
struct Buffer(Vec<u64>);

impl Buffer {
    fn grow(&mut self, size: usize) -> *mut u8 {
        self.0.resize(self.0.len().max(size.div_ceil(8)), 0);
        self.0.as_mut_ptr().cast()
    }

    fn bytes(&mut self) -> &mut [u8] {
        // SAFETY: the slice covers exactly the vector's words, for which all bytes are valid.
        unsafe { std::slice::from_raw_parts_mut(self.0.as_mut_ptr().cast(), self.0.len() * 8) }
    }
}

pub fn initialize(register: fn(&mut Module)) {
    std::panic::set_hook(Box::new(report_panic));
    GUEST.with_borrow_mut(|guest| register(&mut guest.module));
}

/// Writes a panic to standard error, which the host attaches to the trap that follows.
fn report_panic(info: &std::panic::PanicHookInfo) {
    let formatted = info.payload().downcast_ref().map(String::as_str);
    let message = formatted.or(info.payload().downcast_ref().copied()).unwrap_or("no message");
    let place = info.location().map(|at| format!(" ({}:{})", at.file(), at.line()));
    let text = format!("panic: {message}{}\n", place.unwrap_or_default());
    // SAFETY: the one vector describes text.
    unsafe { fd_write(2, &[text.as_ptr() as usize, text.len()], 1, &mut 0) };
}

#[unsafe(no_mangle)]
extern "C" fn weir_abi() -> usize {
    VERSION
}

#[unsafe(no_mangle)]
extern "C" fn weir_describe() -> u64 {
    GUEST.with_borrow_mut(|guest| {
        guest.description = guest.module.describe();
        (guest.description.as_ptr() as u64) << 32 | guest.description.len() as u64
    })
}

#[unsafe(no_mangle)]
extern "C" fn weir_in(size: usize) -> *mut u8 {
    GUEST.with_borrow_mut(|guest| guest.input.grow(size))
}

#[unsafe(no_mangle)]
extern "C" fn weir_out(size: usize) -> *mut u8 {
    GUEST.with_borrow_mut(|guest| guest.output.grow(size))
}

#[unsafe(no_mangle)]
extern "C" fn weir_batch(length: usize) -> i32 {
    let outcome: Result<usize, Abort> = GUEST.with_borrow_mut(|guest| {
        let Guest { module, input, output, result, .. } = guest;
        let (server, output) = (Server::default(), output.bytes());
        let runner =
            Runner { module, host: &server, position: &server.position, limit: output.len() };
        runner.run(input.bytes().get(..length).ok_or(Abort::Corrupt)?, result)?;
        output[..result.len()].copy_from_slice(result);
        Ok(result.len())
    });
    outcome.map_or_else(|abort| abort as i32, |length| length as i32)
}

#[link(wasm_import_module = "wasi_snapshot_preview1")]
unsafe extern "C" {
    fn fd_write(fd: i32, vectors: &[usize; 2], count: usize, written: &mut usize) -> i32;
}

#[link(wasm_import_module = "weir")]
unsafe extern "C" {
    fn log(level: i32, text: *const u8, length: usize);
    fn map_get(
        group: usize,
        map: usize,
        key: *const u8,
        key_length: usize,
        out: *mut u8,
        capacity: usize,
    ) -> i32;
    fn map_set(
        group: usize,
        message: usize,
        map: usize,
        key: *const u8,
        key_length: usize,
        value: *const u8,
        value_length: usize,
    ) -> i32;
    fn map_delete(group: usize, message: usize, map: usize, key: *const u8, length: usize) -> i32;
    fn map_next(
        group: usize,
        map: usize,
        from: *const u8,
        from_length: usize,
        exclusive: bool,
        out: *mut u8,
        capacity: usize,
    ) -> i32;
}

const MAP_ABSENT: i32 = -1;
const MAP_SHORT: i32 = -8;
const VALUE_GUESS_BYTES: usize = 256;
const PAGE_BYTES: usize = 4096;

#[derive(Default)]
struct Server {
    position: Cell<(usize, usize)>,
}

fn check(result: i32) -> Result<usize> {
    usize::try_from(result).map_err(|_| host::error(result))
}

#[allow(clippy::undocumented_unsafe_blocks, reason = "each call passes slices with their lengths")]
impl Host for Server {
    fn log(&self, level: Level, from: crate::Address, at: &std::panic::Location, line: &str) {
        let nibbles = from.key.iter().take(256).flat_map(|byte| [byte >> 4, byte & 15]);
        let key: String = nibbles.filter_map(|n| char::from_digit(n.into(), 16)).collect();
        let line = format!("\x1e{} {key} {}:{}\x1e{line}", from.function, at.file(), at.line());
        unsafe { log(level as i32, line.as_ptr(), line.len()) }
    }

    fn get(&self, map: usize, key: &[u8]) -> Result<Option<Vec<u8>>> {
        let (group, _) = self.position.get();
        let mut value = vec![0; VALUE_GUESS_BYTES];
        loop {
            let size = value.len();
            match unsafe { map_get(group, map, key.as_ptr(), key.len(), value.as_mut_ptr(), size) }
            {
                MAP_ABSENT => return Ok(None),
                length => value.resize(check(length)?, 0),
            }
            if value.len() <= size {
                return Ok(Some(value));
            }
        }
    }

    fn set(&self, map: usize, key: &[u8], value: &[u8]) -> Result<()> {
        let (group, message) = self.position.get();
        check(unsafe {
            map_set(group, message, map, key.as_ptr(), key.len(), value.as_ptr(), value.len())
        })
        .map(drop)
    }

    fn delete(&self, map: usize, key: &[u8]) -> Result<()> {
        let (group, message) = self.position.get();
        check(unsafe { map_delete(group, message, map, key.as_ptr(), key.len()) }).map(drop)
    }

    fn page(&self, map: usize, from: &[u8], exclusive: bool) -> Result<Vec<Entry>> {
        let (group, _) = self.position.get();
        let mut page = vec![0; PAGE_BYTES];
        let mut entries = loop {
            let (out, size) = (page.as_mut_ptr(), page.len());
            match unsafe { map_next(group, map, from.as_ptr(), from.len(), exclusive, out, size) } {
                short @ ..=MAP_SHORT => page.resize((MAP_SHORT - short) as usize, 0),
                length => break Reader(&page[..check(length)?]),
            }
        };
        let next = || {
            let header = entries.header::<8>()?;
            Some((entries.take(header.u32(0))?.to_vec(), entries.take(header.u32(4))?.to_vec()))
        };
        Ok(std::iter::from_fn(next).collect())
    }
}
