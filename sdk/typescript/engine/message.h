// Access to the running message. Nothing is converted until the handler asks for it.

enum { TAG_HEADER = 2, TAG_COORDINATES = 3, TAG_TOMBSTONE = 11, TAG_TIMESTAMP = 12, TAG_WATERMARK = 16, TAG_IN_ORDER = 17 };

// next_extension advances *found, which starts out zero, to the next extension with the tag.
static bool next_extension(u8 tag, Span *found) {
    Message *m = call.message;
    u8 *first = m->data + m->value + m->type + m->sender_type + m->sender_key;
    for (u8 *p = found->data ? found->data + found->length : first; p < first + m->extensions; p += 8 + found->length) {
        *found = (Span){p + 8, get_u32(p + 4)};
        if (*p == tag) return true;
    }
    return false;
}

static bool is_tombstone(void) { return call.message->value == 0 && next_extension(TAG_TOMBSTONE, &(Span){0}); }

static JSValue text_at(JSContext *ctx, u8 *p, u32 n) { return decode_text(ctx, p, n, false); }

NATIVE(host_input) {
    REQUIRE_CALL();
    if (is_tombstone()) return JS_ThrowTypeError(ctx, "the record is a tombstone; wrap the input in weir.nullable to accept it");
    return decode(ctx, JS_VALUE_GET_INT(argv[0]), call.message->data, call.message->value);
}

NATIVE(host_key) {
    REQUIRE_CALL();
    return decode(ctx, JS_VALUE_GET_INT(argv[0]), call.group->data, call.group->key);
}

NATIVE(host_now) {
    REQUIRE_CALL();
    return js_int64(batch->now);
}

NATIVE(host_event_time) {
    REQUIRE_CALL();
    return js_int64(call.message->time);
}

NATIVE(host_watermark) {
    REQUIRE_CALL();
    Span s = {0};
    return next_extension(TAG_WATERMARK, &s) && s.length == 8 ? js_int64(get_u64(s.data)) : JS_UNDEFINED;
}

NATIVE(host_in_order) {
    REQUIRE_CALL();
    return js_bool(next_extension(TAG_IN_ORDER, &(Span){0}));
}

NATIVE(host_kind) {
    REQUIRE_CALL();
    return js_int32(call.message->kind);
}

NATIVE(host_tombstone) {
    REQUIRE_CALL();
    return js_bool(is_tombstone());
}

NATIVE(host_value_type) {
    REQUIRE_CALL();
    return text_at(ctx, call.message->data + call.message->value, call.message->type);
}

NATIVE(host_sender) {
    REQUIRE_CALL();
    Message *m = call.message;
    if (!m->sender_type) return JS_UNDEFINED;
    u8 *type = m->data + m->value + m->type;
    JSValue values[] = {text_at(ctx, type, m->sender_type), text_at(ctx, type + m->sender_type, m->sender_key)};
    return JS_NewObjectFromStr(ctx, 2, (const char *[]){"type", "key"}, values);
}

NATIVE(host_source) {
    REQUIRE_CALL();
    Span s = {0};
    if (!next_extension(TAG_COORDINATES, &s) || s.length < 12) return JS_UNDEFINED;
    JSValue values[] = {text_at(ctx, s.data + 12, s.length - 12), js_int32(get_u32(s.data)), js_int64(get_u64(s.data + 4))};
    return JS_NewObjectFromStr(ctx, 3, (const char *[]){"topic", "partition", "offset"}, values);
}

NATIVE(host_headers) {
    REQUIRE_CALL();
    JSValue headers = JS_NewArray(ctx);
    for (Span s = {0}; next_extension(TAG_HEADER, &s);) {
        u32 name = get_u16(s.data);
        JSValue pair[] = {text_at(ctx, s.data + 2, name), decode(ctx, FORMAT_BYTES, s.data + 2 + name, s.length - 2 - name)};
        add_fast_array_element(ctx, JS_VALUE_GET_OBJ(headers), JS_NewArrayFrom(ctx, 2, pair), 0);
    }
    return headers;
}
