// Map and list state, which the host stores.

IMPORT(map_get) int weir_map_get(u32 group, u32 map, u8 *key, u32 key_length, u8 *out, u32 capacity);
IMPORT(map_set) int weir_map_set(u32 group, u32 message, u32 map, u8 *key, u32 key_length, u8 *value, u32 length);
IMPORT(map_delete) int weir_map_delete(u32 group, u32 message, u32 map, u8 *key, u32 key_length);
IMPORT(map_next) int weir_map_next(u32 group, u32 map, u8 *from, u32 length, int after, u8 *out, u32 capacity);

enum { MAP_ABSENT = -1, MAP_KEY = -3, MAP_VALUE = -4, MAP_FULL = -5, MAP_SHARED = -6, MAP_SHORT = -8 };

// MAP_READ_BYTES is how much a read asks for at first.
enum { MAP_READ_BYTES = 1024 };

static JSValue map_status(JSContext *ctx, int status) {
    switch (status) {
    case 0:
    case MAP_ABSENT: return JS_UNDEFINED;
    case MAP_KEY: return JS_ThrowRangeError(ctx, "a map key is longer than 255 bytes");
    case MAP_VALUE: return JS_ThrowRangeError(ctx, "a map or list value is larger than 16 MiB");
    case MAP_FULL:
        return JS_ThrowRangeError(ctx, "too many writes to maps and lists: the limit is 32 MiB "
                                       "per invocation, counting 128 extra bytes per entry");
    case MAP_SHARED:
        return JS_ThrowRangeError(ctx, "a broadcast state is full: keys and values are limited to 1 MiB in total "
                                       "(less with more than 128 key groups); delete unused entries");
    default: return JS_ThrowInternalError(ctx, "the host refused a map operation with status %d", status);
    }
}

static bool append_map_key(JSContext *ctx, JSValueConst key) {
    return JS_IsNumber(key) ? append_integer(ctx, FORMAT_INT_KEY, key) : append_text_or_bytes(ctx, key);
}

NATIVE(host_map_get) {
    REQUIRE_CALL();
    scratch.length = 0;
    if (!append_map_key(ctx, argv[1])) return JS_EXCEPTION;
    for (int capacity = MAP_READ_BYTES, n;; capacity = n) {
        u8 *out = reserve(capacity);
        n = weir_map_get(call.group_index, JS_VALUE_GET_INT(argv[0]), scratch.data, scratch.length, out, capacity);
        if (n < 0) return map_status(ctx, n);
        if (n <= capacity) return decode(ctx, JS_VALUE_GET_INT(argv[2]), out, n);
    }
}

NATIVE(host_map_set) {
    REQUIRE_CALL();
    if (!encode(ctx, JS_VALUE_GET_INT(argv[2]), argv[3])) return JS_EXCEPTION;
    u32 value = scratch.length;
    if (!append_map_key(ctx, argv[1])) return JS_EXCEPTION;
    return map_status(ctx, weir_map_set(call.group_index, call.message_index, JS_VALUE_GET_INT(argv[0]),
                                        scratch.data + value, scratch.length - value, scratch.data, value));
}

NATIVE(host_map_delete) {
    REQUIRE_CALL();
    scratch.length = 0;
    if (!append_map_key(ctx, argv[1])) return JS_EXCEPTION;
    return map_status(ctx, weir_map_delete(call.group_index, call.message_index, JS_VALUE_GET_INT(argv[0]),
                                           scratch.data, scratch.length));
}

static bool push_decoded(JSContext *ctx, JSValueConst array, int format, Span bytes) {
    JSValue value = decode(ctx, format, bytes.data, bytes.length);
    return !JS_IsException(value) && add_fast_array_element(ctx, JS_VALUE_GET_OBJ(array), value, 0) >= 0;
}

static bool is_below(Span a, Span b) {
    int order = memcmp(a.data, b.data, min_uint32(a.length, b.length));
    return order ? order < 0 : a.length < b.length;
}

NATIVE(host_map_page) {
    REQUIRE_CALL();
    int map = JS_VALUE_GET_INT(argv[0]), key_format = JS_VALUE_GET_INT(argv[4]), format = JS_VALUE_GET_INT(argv[5]);
    bool after = JS_ToBool(ctx, argv[2]), bounded = !JS_IsUndefined(argv[3]);
    scratch.length = 0;
    if (!append_map_key(ctx, argv[1])) return JS_EXCEPTION;
    u32 from = scratch.length;
    if (bounded && !append_map_key(ctx, argv[3])) return JS_EXCEPTION;

    u8 *p;
    int n, capacity = MAP_READ_BYTES;
    do {
        p = reserve(capacity);
        n = weir_map_next(call.group_index, map, scratch.data, from, after, p, capacity);
        capacity = MAP_SHORT - n;
    } while (n <= MAP_SHORT);
    if (n < 0) return map_status(ctx, n);

    JSValue page = JS_NewArray(ctx);
    Span to = {scratch.data + from, scratch.length - from};
    for (u8 *end = p + n; p < end;) {
        Span key = {p + 8, get_u32(p)}, value = {key.data + key.length, get_u32(p + 4)};
        if (bounded && !is_below(key, to)) break;
        p = value.data + value.length;
        if (!push_decoded(ctx, page, key_format, key) || !push_decoded(ctx, page, format, value) ||
            (p == end && !push_decoded(ctx, page, FORMAT_BYTES, key))) {
            JS_FreeValue(ctx, page);
            return JS_EXCEPTION;
        }
    }
    return page;
}
