//! Caches small freed blocks in front of the standard allocator.
//!
//! A function allocates and frees the same few strings and vectors for each message. Reusing them
//! from one list per size avoids splitting and merging blocks (BenchmarkRustOrders).

use std::alloc::{GlobalAlloc, Layout, System};
use std::{cell::Cell, ptr::null_mut};

/// Cached blocks have a size that is a multiple of `STEP`.
const STEP: usize = 32;
const ALIGN: usize = 8;
const CLASSES: usize = 16;
/// Limits each list, so that the whole cache holds at most 544 KiB.
const MAX_BLOCKS: usize = 128;

/// Free blocks of one size. Each starts with the address of the next.
struct FreeList {
    head: Cell<*mut u8>,
    length: Cell<usize>,
}

struct Allocator([FreeList; CLASSES]);

#[cfg(all(target_arch = "wasm32", not(target_feature = "atomics")))]
const _: () = {
    // SAFETY: a module without atomics has only one thread.
    unsafe impl Sync for Allocator {}

    #[global_allocator]
    static ALLOCATOR: Allocator = Allocator::new();
};

impl Allocator {
    const fn new() -> Self {
        Self([const { FreeList { head: Cell::new(null_mut()), length: Cell::new(0) } }; CLASSES])
    }

    #[inline(always)]
    fn list(&self, layout: Layout) -> Option<&FreeList> {
        self.0.get((layout.size() - 1) / STEP).filter(|_| layout.align() <= ALIGN)
    }

    /// Returns the layout that the standard allocator knows a block by.
    #[inline(always)]
    fn rounded(&self, layout: Layout) -> Layout {
        match self.list(layout) {
            // SAFETY: the size is small, and the alignment is a power of two.
            Some(_) => unsafe {
                Layout::from_size_align_unchecked(layout.size().next_multiple_of(STEP), ALIGN)
            },
            None => layout,
        }
    }
}

// SAFETY: every block comes from System and returns to it with its rounded layout. A list holds
// only free blocks of one rounded layout, which has the size and alignment for a pointer.
#[allow(unsafe_op_in_unsafe_fn)]
unsafe impl GlobalAlloc for Allocator {
    #[inline(always)]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        match self.list(layout) {
            Some(list) if list.length.get() > 0 => {
                list.length.set(list.length.get() - 1);
                list.head.replace(list.head.get().cast::<*mut u8>().read())
            }
            _ => out_of_line(move || System.alloc(self.rounded(layout))),
        }
    }

    #[inline(always)]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        match self.list(layout) {
            Some(list) if list.length.get() < MAX_BLOCKS => {
                list.length.set(list.length.get() + 1);
                block.cast::<*mut u8>().write(list.head.replace(block));
            }
            _ => out_of_line(move || System.dealloc(block, self.rounded(layout))),
        }
    }

    unsafe fn realloc(&self, block: *mut u8, old: Layout, size: usize) -> *mut u8 {
        let new = Layout::from_size_align_unchecked(size, old.align());
        if self.list(old).is_none() && self.list(new).is_none() {
            return System.realloc(block, old, size);
        }
        if self.rounded(old) == self.rounded(new) {
            return block;
        }
        let moved = self.alloc(new);
        if !moved.is_null() {
            moved.copy_from_nonoverlapping(block, size.min(old.size()));
            self.dealloc(block, old);
        }
        moved
    }
}

#[cold]
#[inline(never)]
fn out_of_line<T>(slow_path: impl FnOnce() -> T) -> T {
    slow_path()
}

#[test]
fn blocks_are_aligned_and_keep_their_contents() {
    let allocator = Allocator::new();
    let layout =
        |i: usize, round| Layout::from_size_align(1 + i * round % 700, 1 << (i % 7)).unwrap();
    // SAFETY: each block is accessed and freed with its current layout.
    unsafe {
        let mut blocks = Vec::from_iter((0..5000).map(|i| allocator.alloc(layout(i, 0))));
        for round in 0..8 {
            for (i, block) in blocks.iter().enumerate() {
                block.write_bytes(i as u8, layout(i, round).size());
            }
            for (i, block) in blocks.iter_mut().enumerate() {
                let (old, new) = (layout(i, round), layout(i, round + 1));
                *block = allocator.realloc(*block, old, new.size());
                assert_eq!(block.addr() % new.align(), 0);
                assert!((0..old.size().min(new.size())).all(|at| *block.add(at) == i as u8));
            }
        }
        blocks.iter().enumerate().for_each(|(i, &block)| allocator.dealloc(block, layout(i, 8)));
    }
    assert_eq!(allocator.0.iter().map(|list| list.length.get()).max(), Some(MAX_BLOCKS));
}
