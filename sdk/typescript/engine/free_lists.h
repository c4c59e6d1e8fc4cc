// Free lists in front of QuickJS's allocator (BenchmarkOrders in tsbuild).
//
// Each message allocates and frees much the same small blocks as the one before. QuickJS updates an
// arena and its statistics for each, and in the sandbox every such access has a bounds check. It
// counts the blocks in these lists, at most 68 KiB, as allocated.

// Size class k has room for 8 * (k + 1) bytes.
enum { LISTED_CLASSES = 15, MAX_LISTED_BLOCKS = 64 };
_Static_assert(sizeof(JSMallocBlockHeader) == 8 && JS_ARENA_ALIGN == 8, "check the size classes");

static struct FreeList {
    void **first; // a block starts with a pointer to the next
    u32 count;
} free_lists[LISTED_CLASSES];

static inline void *listed_malloc(JSRuntime *rt, size_t size) {
    size_t size_class = (size - 1) / 8;
    if (unlikely(size_class >= LISTED_CLASSES || !free_lists[size_class].count)) return plain_malloc(rt, size);
    struct FreeList *list = &free_lists[size_class];
    void **block = list->first;
    *list = (struct FreeList){*block, list->count - 1};
    return block;
}

static inline void listed_free(JSRuntime *rt, void *block) {
    if (!block) return;
    u32 header = get_u32((u8 *)container_of(block, JSMallocBlockHeader, user_data));
    u8 size_class = header >> 8 * offsetof(JSMallocBlockHeader, block_size_idx);
    bool small = (uint16_t)header != JS_ARENA_FREE_NIL && size_class < LISTED_CLASSES;
    if (unlikely(!small || free_lists[size_class].count == MAX_LISTED_BLOCKS)) return plain_free(rt, block);
    struct FreeList *list = &free_lists[size_class];
    *(void **)block = list->first;
    *list = (struct FreeList){block, list->count + 1};
}

// heap_bytes returns the memory that JavaScript values use.
static size_t heap_bytes(JSRuntime *rt) {
    size_t bytes = rt->malloc_state.malloc_size;
    for (struct FreeList *list = free_lists; list < endof(free_lists); list++) {
        if (list->count) bytes -= list->count * (js_arena_usable_size(rt, list->first) + MALLOC_OVERHEAD);
    }
    return bytes;
}
