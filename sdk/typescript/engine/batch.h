// The batch loop and value state. The structs are the blocks of docs/abi.md. The host is trusted to
// send well-formed batches.

enum { ABI_VERSION = 1, MAX_STATES = 1024, KIND_CHECK = 12 };
enum { GUEST_FULL = -1, GUEST_VERSION = -2, GUEST_BATCH = -3, GUEST_FUNCTION = -4 };

typedef struct {
    uint16_t version, flags;
    u32 groups;
    int64_t now;
    u64 seed;
    u32 length, extensions;
    u8 data[];
} Batch;

typedef struct {
    u32 length;
    uint16_t function, states;
    u32 key, messages, extensions, reserved;
    u8 data[];
} Group;

typedef struct {
    u32 length;
    u8 kind, reserved;
    uint16_t type;
    int64_t time;
    u64 id;
    u32 value;
    uint16_t sender_type, reserved2;
    u32 sender_key, extensions;
    u8 data[];
} Message;

typedef struct {
    uint16_t version, flags;
    u32 groups, length, extensions;
} Result;

typedef struct {
    u32 length, done;
    uint16_t code, writes;
    u32 ops, ops_length, text, extensions, reserved;
} GroupResult;

// A Version is one value of a state. data is NULL if the state is absent. It is heap memory if
// written is set, and part of the batch otherwise.
typedef struct {
    u8 *data;
    u32 length;
    bool written;
} Version;

// committed is the value after the last successful message, pending that of the running one.
static struct { Version committed, pending; } states[MAX_STATES];

static Batch *batch;
static JSValue handlers, checks; // arrays, in the order of the description

static struct {
    u8 *data;
    u32 length, capacity;
    bool full;
} output;

// The running invocation.
static struct {
    Group *group;
    Message *message; // NULL outside of handlers
    u32 group_index, message_index, ops;
    bool replied;
} call;

#define REQUIRE_CALL() \
    if (unlikely(!call.message)) return JS_ThrowPlainError(ctx, "the context can only be used while its handler runs")

// output_block adds a zero-padded block of n > 0 bytes to the result. It returns NULL if that is full.
static inline void *output_block(u32 n) {
    n = pad8(n);
    if ((output.full |= n > output.capacity - output.length)) return NULL;
    u8 *block = output.data + output.length;
    output.length += n;
    put_u64(block + n - 8, 0);
    return block;
}

static inline void replace_version(Version *v, Version with) {
    if (v->written) js_free(context, v->data);
    *v = with;
}

static inline u32 state_index(JSValueConst index) {
    if ((u32)JS_VALUE_GET_INT(index) >= call.group->states) abort();
    return JS_VALUE_GET_INT(index);
}

NATIVE(host_get) {
    REQUIRE_CALL();
    u32 i = state_index(argv[0]);
    Version *v = states[i].pending.written ? &states[i].pending : &states[i].committed;
    return v->data ? decode(ctx, JS_VALUE_GET_INT(argv[1]), v->data, v->length) : JS_UNDEFINED;
}

NATIVE(host_set) {
    REQUIRE_CALL();
    if (!encode(ctx, JS_VALUE_GET_INT(argv[1]), argv[2])) return JS_EXCEPTION;
    Version v = {js_malloc(ctx, scratch.length + SLACK), scratch.length, true};
    copy_words(v.data, scratch.data, v.length);
    replace_version(&states[state_index(argv[0])].pending, v);
    return JS_UNDEFINED;
}

NATIVE(host_clear) {
    REQUIRE_CALL();
    replace_version(&states[state_index(argv[0])].pending, (Version){.written = true});
    return JS_UNDEFINED;
}

// load_states reads a group's states and returns its first message.
static Message *load_states(Group *group) {
    u8 *p = group->data + pad8(group->key) + pad8(group->extensions);
    for (u32 i = 0; i < group->states; i++, p += 8 + pad8(get_u32(p))) {
        states[i].committed = (Version){get_u32(p + 4) ? p + 8 : NULL, get_u32(p)};
    }
    return (Message *)p;
}

// store_states adds the changed states to the result and returns their number.
static u32 store_states(Group *group) {
    u32 writes = 0;
    for (u32 i = 0; i < group->states; i++) {
        Version *v = &states[i].committed;
        u8 *block = v->written ? output_block(8 + v->length) : NULL;
        if (block) {
            put_u64(block, i | !v->data << 16 | (u64)v->length << 32);
            if (v->data) memcpy(block + 8, v->data, v->length);
            writes++;
        }
        replace_version(v, (Version){0});
    }
    return writes;
}

// mix is the SplitMix64 finaliser. The result is never 0, at which Math.random would get stuck.
static inline u64 mix(u64 x) {
    x = (x ^ x >> 30) * 0xBF58476D1CE4E5B9;
    x = (x ^ x >> 27) * 0x94D049BB133111EB;
    return (x ^ x >> 31) ?: 1;
}

// invoke runs one message, and commits or discards its state changes.
static bool invoke(JSContext *ctx, JSValueConst handler, Message *message) {
    call.message = message;
    call.ops = call.replied = 0;
    ctx->random_state = mix(ctx->random_state + message->id);
    if (unlikely(message->kind == KIND_CHECK)) handler = JS_VALUE_GET_OBJ(checks)->u.array.u.values[call.group->function];
    JSValue typed = js_bool(message->type != 0);
    bool ok = settle(ctx, JS_Call(ctx, handler, JS_UNDEFINED, 1, &typed));
    call.message = NULL;
    for (u32 i = 0; i < call.group->states; i++) {
        Version *pending = &states[i].pending;
        if (!pending->written) continue;
        if (ok) replace_version(&states[i].committed, *pending);
        else js_free(ctx, pending->data);
        pending->written = false;
    }
    return ok;
}

static void run_group(JSContext *ctx, Group *group, JSValueConst handler) {
    GroupResult *header = output_block(sizeof *header), result = {0};
    if (!header) return;
    u32 ops_start = output.length;
    call.group = group;
    for (Message *m = load_states(group); result.done < group->messages && !output.full; m = (void *)m + m->length) {
        call.message_index = result.done;
        if (!invoke(ctx, handler, m)) {
            output.length = ops_start + result.ops_length;
            output.full = false;
            result.code = take_exception(ctx);
            result.text = scratch.length;
            u8 *text = result.text ? output_block(result.text) : NULL;
            if (text) memcpy(text, scratch.data, result.text);
            break;
        }
        result.done++;
        result.ops += call.ops;
        result.ops_length = output.length - ops_start;
    }
    result.writes = store_states(group);
    result.length = sizeof result + output.length - ops_start;
    *header = result;
}

EXPORT(weir_in) void *weir_in(u32 size) {
    free(batch);
    return batch = (Batch *)allocate(size);
}

EXPORT(weir_out) void *weir_out(u32 size) {
    free(output.data);
    return output.data = allocate(output.capacity = size);
}

EXPORT(weir_batch) int weir_batch(u32 length) {
    if (length < sizeof *batch) return GUEST_BATCH;
    if (batch->version != ABI_VERSION) return GUEST_VERSION;
    if (batch->length != length) return GUEST_BATCH;
    context->random_state = mix(mix(batch->seed) + batch->now);
    output.length = output.full = 0;
    Result *result = output_block(sizeof *result);
    JSObject *functions = JS_VALUE_GET_OBJ(handlers);
    Group *group = (Group *)(batch->data + pad8(batch->extensions));
    for (u32 i = 0; i < batch->groups && !output.full; i++, group = (void *)group + group->length) {
        if (group->function >= functions->u.array.count) return GUEST_FUNCTION;
        if (group->states > MAX_STATES) return GUEST_BATCH;
        call.group_index = i;
        run_group(context, group, functions->u.array.u.values[group->function]);
    }
    if (output.full) return GUEST_FULL;
    *result = (Result){.version = ABI_VERSION, .groups = batch->groups, .length = output.length};
    return output.length;
}
