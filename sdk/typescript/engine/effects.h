// Messages, egress records, replies and timers.

enum { EFFECT_EGRESS = 2, EFFECT_REPLY = 3 };
enum { NO_KEY = 1, NO_VALUE = 2 };

// Positions in Details of src/host.ts.
enum { DETAIL_TOPIC, DETAIL_TYPE, DETAIL_DELAY, DETAIL_TIMESTAMP, DETAIL_HEADERS };

typedef struct {
    u32 length;
    u8 kind, flags;
    uint16_t target;
    u32 message, key, value;
    uint16_t topic, type;
    u32 extensions, reserved;
    int64_t delay;
    u8 data[];
} Effect;

static bool append_name(JSContext *ctx, JSValueConst name, uint16_t *length) {
    u32 start = scratch.length;
    if (!append_text(ctx, name)) return false;
    if (scratch.length - start > UINT16_MAX) {
        JS_ThrowRangeError(ctx, "a function type, egress, topic, value type or header name is longer than 65535 bytes");
        return false;
    }
    *length = scratch.length - start;
    return true;
}

static bool append_header(JSContext *ctx, JSValueConst name, JSValueConst value) {
    u32 start = scratch.length;
    uint16_t name_length;
    append((u8[10]){TAG_HEADER}, 10);
    if (!append_name(ctx, name, &name_length) || !append_text_or_bytes(ctx, value)) return false;
    put_u32(scratch.data + start + 4, scratch.length - start - 8);
    put_u16(scratch.data + start + 8, name_length);
    return true;
}

// append_details appends the topic, the value type and the extensions.
static no_inline bool append_details(JSContext *ctx, JSValue array, Effect *effect) {
    JSValue *details;
    u32 count;
    if (!js_get_fast_array(ctx, array, &details, &count) || count < DETAIL_HEADERS) abort();
    if (!append_name(ctx, details[DETAIL_TOPIC], &effect->topic) || !append_name(ctx, details[DETAIL_TYPE], &effect->type) ||
        JS_ToInt64(ctx, &effect->delay, details[DETAIL_DELAY])) return false;
    u32 start = scratch.length;
    for (u32 i = DETAIL_HEADERS; i + 1 < count; i += 2) {
        if (!append_header(ctx, details[i], details[i + 1])) return false;
    }
    if (!JS_IsUndefined(details[DETAIL_TIMESTAMP])) {
        append_u64(TAG_TIMESTAMP | 8ull << 32);
        if (!append_integer(ctx, FORMAT_INT, details[DETAIL_TIMESTAMP])) return false;
    }
    effect->extensions = scratch.length - start;
    return true;
}

NATIVE(host_effect) {
    REQUIRE_CALL();
    JSValueConst target = argv[1], key = argv[2], value = argv[3], details = argv[4];
    Effect effect = {.kind = JS_VALUE_GET_INT(argv[0]), .message = call.message_index};
    bool leaves = effect.kind == EFFECT_EGRESS || (effect.kind == EFFECT_REPLY && !call.message->sender_type);

    // The value is encoded first, because its toJSON may overwrite scratch.
    scratch.length = 0;
    if (effect.kind == EFFECT_EGRESS && JS_IsNull(value)) effect.flags |= NO_VALUE;
    else if (!encode_payload(ctx, value, leaves ? FORM_STANDARD : FORM_UNKNOWN, argv[0], target)) return JS_EXCEPTION;
    effect.value = scratch.length;
    if (!JS_IsUndefined(details) && !append_details(ctx, details, &effect)) return JS_EXCEPTION;
    u32 body = scratch.length;
    if (!append_name(ctx, target, &effect.target) || !append_text_or_bytes(ctx, key)) return JS_EXCEPTION;
    u32 address = scratch.length - body;
    effect.key = address - effect.target;
    if (effect.kind == EFFECT_EGRESS && effect.key == 0) effect.flags |= NO_KEY;
    if (effect.kind == EFFECT_REPLY) {
        if (call.replied) return JS_ThrowPlainError(ctx, "the invocation has already replied");
        call.replied = true;
    }

    effect.length = pad8(sizeof effect + scratch.length);
    Effect *block = output_block(effect.length);
    if (block) {
        *block = effect;
        copy_words(block->data, scratch.data + body, address);
        copy_words(block->data + address, scratch.data, body);
        put_u64(block->data + address + body, 0);
        call.ops++;
    }
    return JS_UNDEFINED;
}
