// Conversion between JavaScript values and bytes. src/testing/formats.ts does the same for tests.

// These equal Format in src/host.ts.
enum { FORMAT_BYTES, FORMAT_STRING, FORMAT_JSON, FORMAT_INT, FORMAT_BIGINT, FORMAT_INT_KEY };

#define SIGN_BIT (1ull << 63)

static JSValue decode(JSContext *ctx, int format, u8 *p, u32 length) {
    if (is_json(format)) return decode_json(ctx, p, length, format);
    switch (format) {
    case FORMAT_BYTES: return JS_NewUint8ArrayCopy(ctx, p, length);
    case FORMAT_STRING: return decode_text(ctx, p, length, false);
    }
    if (length != 8) return JS_ThrowTypeError(ctx, "the stored value has %u bytes, but an integer has 8", length);
    int64_t n = format == FORMAT_INT_KEY ? __builtin_bswap64(get_u64(p)) ^ SIGN_BIT : get_u64(p);
    if (format == FORMAT_BIGINT) return JS_NewBigInt64(ctx, n);
    if (n > MAX_SAFE_INTEGER || n < -MAX_SAFE_INTEGER) {
        return JS_ThrowRangeError(ctx, "the stored value %lld is not a safe integer; use weir.bigint", n);
    }
    return js_int64(n);
}

static inline bool is_bytes(JSValueConst value) { return JS_GetClassID(value) == JS_CLASS_UINT8_ARRAY; }

static bool append_bytes(JSContext *ctx, JSValueConst value) {
    size_t length;
    u8 *data = JS_GetUint8Array(ctx, &length, value);
    if (data) append(data, length);
    return data;
}

static inline bool append_text_or_bytes(JSContext *ctx, JSValueConst value) {
    return is_bytes(value) ? append_bytes(ctx, value) : append_text(ctx, value);
}

static bool append_integer(JSContext *ctx, int format, JSValueConst value) {
    double d;
    if (!JS_IsNumber(value) || JS_ToFloat64(ctx, &d, value) || !is_safe_integer(d)) {
        JS_ThrowRangeError(ctx, "expected a safe integer");
        return false;
    }
    int64_t n = d;
    append_u64(format == FORMAT_INT_KEY ? __builtin_bswap64(n ^ SIGN_BIT) : n);
    return true;
}

// encode replaces the contents of scratch with value. It may run JavaScript.
static bool encode(JSContext *ctx, int format, JSValueConst value) {
    if (is_json(format)) return encode_json(ctx, value, FORM_STORED, "stateJson", js_int32(format), JS_UNDEFINED);
    int64_t n;
    scratch.length = 0;
    switch (format) {
    case FORMAT_BYTES: return append_bytes(ctx, value);
    case FORMAT_STRING: return append_text(ctx, value);
    case FORMAT_BIGINT:
        if (JS_ToBigInt64(ctx, &n, value)) return false;
        append_u64(n);
        return true;
    default: return append_integer(ctx, format, value);
    }
}

// encode_payload is encode for an outgoing value, whose type selects the format.
static bool encode_payload(JSContext *ctx, JSValueConst value, Form form, JSValueConst kind, JSValueConst target) {
    scratch.length = 0;
    if (JS_IsBigInt(value)) return append_and_free(ctx, JS_ToString(ctx, value));
    if (JS_IsString(value) || is_bytes(value)) return append_text_or_bytes(ctx, value);
    return encode_json(ctx, value, form, "effectJson", kind, target);
}
