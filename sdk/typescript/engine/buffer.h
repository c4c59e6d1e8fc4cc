// Memory allocation and byte buffers.

typedef uint8_t u8;
typedef uint32_t u32;
typedef uint64_t u64;

// Every buffer has SLACK spare bytes at its end, so that code can read and write whole words.
enum { SLACK = 16 };

typedef struct {
    u8 *data;
    u32 length;
} Span;

static inline u32 pad8(u32 n) { return (n + 7) & ~7u; }

// All allocations trap if memory is exhausted. The host then reports the memory limit and replaces
// the instance. With an exception instead, a leak would fail every later message.
static void *allocated(void *p) {
    if (!p) abort();
    return p;
}

static u8 *allocate(u32 size) { return allocated(malloc(size + SLACK)); }

static void *engine_calloc(void *opaque, size_t count, size_t size) { return allocated(calloc(count, size)); }
static void *engine_malloc(void *opaque, size_t size) { return allocated(malloc(size)); }
static void *engine_realloc(void *opaque, void *p, size_t size) { return allocated(realloc(p, size)); }
static size_t engine_size(const void *p) { return malloc_usable_size((void *)p); }

static const JSMallocFunctions allocator = {engine_calloc, engine_malloc, js_def_free, engine_realloc, engine_size};

// Stores through this type keep the compiler from turning a loop into memory.copy.
typedef volatile u64 __attribute__((aligned(1))) Word;

// copy_words is memcpy that may touch 7 more bytes. It avoids the call that memory.copy makes.
ALWAYS_INLINE void copy_words(u8 *to, const u8 *from, u32 n) {
#pragma clang loop unroll(disable)
    for (u32 i = 0; i < n; i += 8) *(Word *)(to + i) = get_u64(from + i);
}

// scratch holds encoded values until a native function returns. Running JavaScript may overwrite it.
static struct {
    u8 *data;
    u32 length, capacity;
} scratch;

static no_inline void grow_scratch(u32 n) {
    u64 need = (u64)scratch.length + n;
    if (need > 1 << 30) abort();
    scratch.capacity = need + need / 4;
    scratch.data = allocated(realloc(scratch.data, scratch.capacity + SLACK));
}

// reserve returns room for n more bytes in scratch. The caller advances scratch.length.
static inline u8 *reserve(u32 n) {
    if (unlikely(n > scratch.capacity - scratch.length)) grow_scratch(n);
    return scratch.data + scratch.length;
}

static inline void append(const void *data, u32 n) {
    memcpy(reserve(n), data, n);
    scratch.length += n;
}

static inline void append_byte(u8 c) { append(&c, 1); }
static inline void append_u64(u64 n) { append(&n, 8); }
