// The activations of workflows: their records, clock and random numbers. runtime/workflow.ts calls
// these natives in the order activate, then nextEvent, drain and command for each event, deactivate.

enum { RECORD_START = 1, RECORD_EMIT = 21, TAG_TYPE = 1, ACTIVATION_HEADER = 24, SEED_BYTES = 16 };

typedef struct __attribute__((packed)) {
    u32 head; // u8 kind, u8 flags, u16 status
    u32 step;
    int64_t time;
    u32 name, key, value, aux, extensions;
    u8 data[];
} Record;

static struct {
    Message *message; // the message that holds the activation; NULL outside of workflows
    Message *event;   // the current event in the form of a message, so that message.h can read it
    u32 next;         // the offset of the next event
    Effect *reply;
    u32 chacha[16];
} activation;

static int64_t wall_clock_us(void) { return activation.event ? activation.event->time * 1000 : (js__gettimeofday_us)(); }

// performance.now subtracts an origin that differs between servers.
static uint64_t monotonic_clock_ns(void) {
    return activation.event ? (activation.event->time + (u64)context->time_origin) * 1000000 : (js__hrtime_ns)();
}

// QuickJS appends to a string of up to 8,192 characters by copying it. A stream's reader that keeps
// the text so far with each token would need up to 64 MiB (BenchmarkStreamedAnswer in tsbuild).
static inline JSValue sharing_concat(JSContext *ctx, JSValue a, JSValue b) {
    if (unlikely(JS_VALUE_GET_STRING(a)->len > 1024) && activation.event) return js_new_string_rope(ctx, a, b);
    return plain_concat(ctx, a, b);
}

// workflow_random fills data from ChaCha20, so that one value does not reveal the others.
static void workflow_random(u8 *data, size_t length) {
    for (size_t at = 0; at < length; at += 64, activation.chacha[12]++) {
        u32 x[16];
        memcpy(x, activation.chacha, sizeof x);
        for (int round = 0; round < 20; round++) {
            for (int a = 0, shift = round & 1; a < 4; a++) {
                int b = 4 + (a + shift) % 4, c = 8 + (a + 2 * shift) % 4, d = 12 + (a + 3 * shift) % 4;
                x[d] = __builtin_rotateleft32(x[d] ^ (x[a] += x[b]), 16);
                x[b] = __builtin_rotateleft32(x[b] ^ (x[c] += x[d]), 12);
                x[d] = __builtin_rotateleft32(x[d] ^ (x[a] += x[b]), 8);
                x[b] = __builtin_rotateleft32(x[b] ^ (x[c] += x[d]), 7);
            }
        }
        for (int i = 0; i < 16; i++) x[i] += activation.chacha[i];
        memcpy(data + at, x, min_uint32(sizeof x, length - at));
    }
}

// Live journals depend on these numbers. The derivation must never change.
NATIVE(host_seed) {
    size_t length;
    u8 *seed = JS_GetUint8Array(ctx, &length, argv[0]);
    if (!seed) return JS_EXCEPTION;
    memset(activation.chacha, 0, sizeof activation.chacha);
    memcpy(activation.chacha, "expand 32-byte k", 16);
    memcpy(activation.chacha + 4, seed, min_uint32(length, SEED_BYTES));
    activation.chacha[13] = JS_VALUE_GET_INT(argv[1]);
    workflow_random((u8 *)&ctx->random_state, sizeof ctx->random_state);
    ctx->random_state |= 1;
    return JS_UNDEFINED;
}

NATIVE(host_activate) {
    REQUIRE_CALL();
    if (call.message->value < ACTIVATION_HEADER) return JS_ThrowTypeError(ctx, "the message is not a workflow activation");
    activation.message = call.message;
    activation.next = ACTIVATION_HEADER;
    enable_hooks(ctx, true);
    activation.reply = output_block(sizeof(Effect));
    ctx->time_origin = floor(ctx->time_origin); // so that monotonic_clock_ns cancels it exactly
    u8 *p = call.message->data;
    return JS_NewArrayFrom(ctx, 3, (JSValue[]){js_int64(get_u64(p)), js_int64(get_u64(p + 8)), js_int32(get_u32(p + 16))});
}

// present makes an event the running message.
static void present(Record *r, u8 *value, u8 *extensions) {
    Span type = {extensions, 0};
    for (u8 *p = extensions; p < extensions + r->extensions; p += 8 + get_u32(p + 4)) {
        if (*p == TAG_TYPE) type = (Span){p + 8, (uint16_t)get_u32(p + 4)};
    }
    free(activation.event);
    Message *m = call.message = activation.event = (Message *)allocate(sizeof *m + r->value + type.length + r->extensions);
    *m = (Message){.type = type.length, .time = r->time, .value = r->value, .extensions = r->extensions};
    memcpy(mempcpy(mempcpy(m->data, value, r->value), type.data, type.length), extensions, r->extensions);
}

NATIVE(host_next_event) {
    if (activation.next >= activation.message->value) return JS_UNDEFINED;
    Record *r = (Record *)(activation.message->data + activation.next);
    u8 *key = r->data + r->name, *value = key + r->key, *aux = value + r->value, *extensions = aux + r->aux;
    activation.next = extensions + r->extensions - activation.message->data;
    present(r, value, extensions);
    JSValue fields[] = {
        js_int32(r->head & 0xFF),
        js_int32(r->head >> 8 & 0xFF),
        js_int32(r->head >> 16),
        js_int32(r->step),
        r->name ? text_at(ctx, r->data, r->name) : text_at(ctx, aux, r->aux),
        (u8)r->head == RECORD_START ? decode(ctx, FORMAT_BYTES, key, r->key) : JS_UNDEFINED,
        js_int64(r->key == 8 ? get_u64(key) : r->time * 1000),
    };
    return JS_NewObjectFromStr(ctx, countof(fields), (const char *[]){"kind", "flags", "status", "step", "text", "seed", "arrival"}, fields);
}

NATIVE(host_set_clock) {
    int64_t time;
    if (JS_ToInt64(ctx, &time, argv[0])) return JS_EXCEPTION;
    activation.event->time = time;
    return JS_UNDEFINED;
}

static void output_bytes(const void *data, u32 n) {
    if (n == 0 || (output.full |= n > output.capacity - output.length)) return;
    memcpy(output.data + output.length, data, n);
    output.length += n;
}

NATIVE(host_command) {
    JSValueConst name = argv[2], key = argv[3], value = argv[4], details = argv[5];
    Record r = {.head = JS_VALUE_GET_INT(argv[0]), .step = JS_VALUE_GET_INT(argv[1])};
    Effect parts = {0};
    bool emit = (u8)r.head == RECORD_EMIT;

    // The value is encoded first, because its toJSON may overwrite scratch.
    scratch.length = 0;
    if (emit && JS_IsNull(value)) r.head |= NO_VALUE << 8;
    else if (!encode_payload(ctx, value, FORM_STANDARD, JS_UNDEFINED, name)) return JS_EXCEPTION;
    r.value = scratch.length;
    if (!JS_IsUndefined(details) && !append_details(ctx, details, &parts)) return JS_EXCEPTION;
    u32 body = scratch.length;
    if (!append_name(ctx, name, &parts.target) || !append_text_or_bytes(ctx, key)) return JS_EXCEPTION;
    r.time = parts.delay;
    r.name = parts.target;
    r.key = scratch.length - body - r.name;
    r.aux = parts.topic;
    r.extensions = (parts.type ? 8 + parts.type : 0) + parts.extensions;
    if (emit && r.key == 0) r.head |= NO_KEY << 8;

    output_bytes(&r, sizeof r);
    output_bytes(scratch.data + body, r.name + r.key);
    output_bytes(scratch.data, r.value + r.aux);
    if (parts.type) output_bytes((u32[]){TAG_TYPE, parts.type}, 8);
    output_bytes(scratch.data + r.value + r.aux, parts.type + parts.extensions);
    return JS_UNDEFINED;
}

NATIVE(host_drain) {
    JSValue errors = JS_NewArray(ctx);
    JSContext *unused;
    for (int status; (status = JS_ExecutePendingJob(ctx->rt, &unused));) {
        if (status < 0) add_fast_array_element(ctx, JS_VALUE_GET_OBJ(errors), JS_GetException(ctx), 0);
    }
    for (; rejections; remove_rejection(ctx, &rejections)) {
        add_fast_array_element(ctx, JS_VALUE_GET_OBJ(errors), JS_PromiseResult(ctx, rejections->promise), 0);
    }
    return errors;
}

NATIVE(host_deactivate) {
    if (!output.full) {
        u32 length = output.data + output.length - activation.reply->data;
        output_bytes(&(u64){0}, pad8(length) - length);
        *activation.reply = (Effect){
            .length = sizeof(Effect) + pad8(length), .kind = EFFECT_REPLY, .message = call.message_index, .value = length};
        call.ops++;
    }
    enable_hooks(ctx, false);
    // A collection that is nearly due runs now, because a function has less time for it than a workflow.
    js_trigger_gc(ctx->rt, heap_bytes(ctx->rt) / 8);
    // QuickJS lets the heap grow by half between collections, which would take a large one past the memory limit.
    size_t heap = ctx->rt->malloc_state.malloc_size;
    if (heap > 32 << 20) ctx->rt->malloc_gc_threshold = min_uint32(ctx->rt->malloc_gc_threshold, heap + heap / 5);
    call.message = activation.message;
    free(activation.event);
    activation.message = activation.event = NULL;
    // The next handler must not get numbers that every replay of this run would repeat.
    ctx->random_state = mix(mix(mix(batch->seed) + batch->now) + call.group_index);
    return JS_UNDEFINED;
}

NATIVE(host_heap_bytes) { return js_int64(ctx->rt->malloc_state.malloc_size); }
