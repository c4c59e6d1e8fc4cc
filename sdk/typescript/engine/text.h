// Conversion between JavaScript strings and UTF-8, with the results of TextEncoder and TextDecoder.

#define EACH_BYTE(c) (0x0101010101010101ull * (c))

static const char replacement_character[] = "\xEF\xBF\xBD";

static inline bool is_ascii(const u8 *p, u32 n) {
    u64 bits = 0;
    for (; n >= 8; p += 8, n -= 8) bits |= get_u64(p);
    bits |= get_u64(p) & ((1ull << n * 8) - 1);
    return !(bits & EACH_BYTE(0x80));
}

static inline JSValue ascii_string(JSContext *ctx, const u8 *p, u32 n) {
    if (n == 0) return js_empty_string(ctx->rt);
    JSString *s = js_alloc_string(ctx, n | 7, 0); // whole words, counting the NUL
    if (!s) return JS_EXCEPTION;
    u8 *text = str8(s);
    s->len = n;
    copy_words(text, p, n);
    text[n] = 0;
    return JS_MKPTR(JS_TAG_STRING, s);
}

// sequence_length returns the length of the character at p. If it is invalid, the result is the
// negated number of bytes that one replacement character stands for.
static int sequence_length(const u8 *p, u32 available) {
    u8 lead = p[0];
    if (lead < 0x80) return 1;
    if (lead < 0xC2 || lead > 0xF4) return -1;
    int length = lead < 0xE0 ? 2 : lead < 0xF0 ? 3 : 4;
    u8 low = lead == 0xE0 ? 0xA0 : lead == 0xF0 ? 0x90 : 0x80;
    u8 high = lead == 0xED ? 0x9F : lead == 0xF4 ? 0x8F : 0xBF;
    for (int i = 1; i < length; i++, low = 0x80, high = 0xBF) {
        if (i == available || p[i] < low || p[i] > high) return -i;
    }
    return length;
}

static JSValue decode_text(JSContext *ctx, const u8 *p, u32 n, bool fatal) {
    if (is_ascii(p, n)) return ascii_string(ctx, p, n);
    StringBuffer text;
    string_buffer_init(ctx, &text, n);
    for (const u8 *end = p + n, *next; p < end;) {
        int length = sequence_length(p, end - p);
        if (length < 0 && fatal) {
            string_buffer_free(&text);
            return JS_ThrowTypeError(ctx, "the data is not valid UTF-8");
        }
        string_buffer_putc(&text, length < 0 ? 0xFFFD : utf8_decode(p, &next));
        p += abs(length);
    }
    return string_buffer_end(&text);
}

// append_text appends a string to scratch. Like all append functions, it returns false after throwing.
static bool append_text(JSContext *ctx, JSValueConst value) {
    if (JS_VALUE_GET_TAG(value) == JS_TAG_STRING) {
        JSString *s = JS_VALUE_GET_STRING(value);
        if (!s->is_wide_char && is_ascii(str8(s), s->len)) {
            copy_words(reserve(s->len), str8(s), s->len);
            scratch.length += s->len;
            return true;
        }
    } else if (JS_VALUE_GET_TAG(value) == JS_TAG_STRING_ROPE) { // a long concatenation
        JSValue flat = JS_ToString(ctx, value);
        bool ok = !JS_IsException(flat) && append_text(ctx, flat);
        JS_FreeValue(ctx, flat);
        return ok;
    } else {
        JS_ThrowTypeError(ctx, "expected a string");
        return false;
    }
    size_t n;
    const char *text = JS_ToCStringLen(ctx, &n, value);
    if (!text) return false;
    append(text, n);
    JS_FreeCString(ctx, text);
    for (u8 *end = scratch.data + scratch.length, *p = end - n; (p = memchr(p, 0xED, end - p)); p += 3) {
        if (p[1] >= 0xA0) memcpy(p, replacement_character, 3); // an unpaired surrogate
    }
    return true;
}

// string_repeat is String.prototype.repeat by doubling. QuickJS's own, which still handles the
// unusual arguments, spends 66 units of fuel on each character.
NATIVE(string_repeat) {
    double count = 0;
    if (JS_IsNumber(argv[0])) JS_ToFloat64(ctx, &count, argv[0]);
    JSString *part = JS_VALUE_GET_TAG(self) == JS_TAG_STRING ? JS_VALUE_GET_STRING(self) : NULL;
    if (!(part && part->len > 0 && count >= 2 && count * part->len <= JS_STRING_LEN_MAX)) {
        return js_string_repeat(ctx, self, argc, argv);
    }
    int length = (int)count * part->len;
    StringBuffer text;
    if (string_buffer_init2(ctx, &text, length, part->is_wide_char)) return JS_EXCEPTION;
    string_buffer_concat(&text, part, 0, part->len);
    u8 *data = part->is_wide_char ? (u8 *)str16(text.str) : str8(text.str);
    for (int n; (n = min_int(text.len, length - text.len)) > 0; text.len += n) {
        memcpy(data + (text.len << part->is_wide_char), data, n << part->is_wide_char);
    }
    return string_buffer_end(&text);
}

// plain_length counts the leading bytes at p that are ASCII and need no escape in JSON. It stops at
// or after limit.
static inline u32 plain_length(const u8 *p, u32 limit) {
    u32 n = 0;
    do {
        u64 w = get_u64(p + n);
        // A borrow can only flag bytes after the first special one.
        u64 special = (w | (w - EACH_BYTE(' ')) | ((w ^ EACH_BYTE('"')) - EACH_BYTE(1)) |
                       ((w ^ EACH_BYTE('\\')) - EACH_BYTE(1))) & EACH_BYTE(0x80);
        if (special) return n + __builtin_ctzll(special) / 8;
    } while ((n += 8) < limit);
    return n;
}
