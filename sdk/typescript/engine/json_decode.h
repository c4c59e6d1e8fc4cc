// A fast path for JSON.parse (BenchmarkOrders in tsbuild).
//
// Most of QuickJS's parsing time goes into interning keys and growing objects one property at a
// time. This parser remembers the shape for each list of keys and creates objects in one step. It
// leaves unusual tokens, deep nesting and all error messages to QuickJS. Its functions return
// JS_EXCEPTION, with or without throwing, to give up. The text ends with a NUL.

enum { MAX_JSON_DEPTH = 64, MAX_SHAPE_KEYS = 48, MAX_SHAPE_KEY_BYTES = 64, SHAPE_CACHE_BITS = 9 };

static struct CachedShape {
    JSShape *shape;
    u8 *keys; // each followed by its closing quote
} shape_cache[1 << SHAPE_CACHE_BITS];

static u8 *json_end; // of the value that was parsed last
static bool json_rounded; // whether the text has a rounded number so far
static int json_format;

static JSValue parse_object(JSContext *ctx, u8 *p, int depth);
static JSValue parse_array(JSContext *ctx, u8 *p, int depth);

static inline u8 *skip_space(u8 *p) {
    if (likely(*p > ' ')) return p;
    while (*p == ' ' || *p == '\n' || *p == '\t' || *p == '\r') p++;
    return p;
}

static no_inline JSValue parse_with_quickjs(JSContext *ctx, u8 *p, u8 *end) {
    u8 saved = *end;
    *end = 0;
    JSValue value = JS_ParseJSON(ctx, (char *)p, end - p, "weir:json");
    *end = saved;
    json_end = end;
    return value;
}

static inline JSValue parse_string(JSContext *ctx, u8 *quote) {
    u32 n = plain_length(quote + 1, UINT32_MAX);
    u8 *p = quote + 1 + n;
    if (likely(*p == '"')) {
        json_end = p + 1;
        return ascii_string(ctx, quote + 1, n);
    }
    bool escapes = false;
    for (int length; *p != '"'; p += length) {
        if (*p == '\\') escapes = true, p++;
        if (*p < ' ' || (length = sequence_length(p, 4)) < 0) return JS_EXCEPTION;
    }
    json_end = p + 1;
    return escapes ? parse_with_quickjs(ctx, quote, p + 1) : decode_text(ctx, quote + 1, p - quote - 1, false);
}

// parse_long_number parses a number that is valid up to p, where an exponent may start.
static no_inline JSValue parse_long_number(JSContext *ctx, u8 *start, u8 *p) {
    if ((*p | 0x20) == 'e') {
        p += 1 + (p[1] == '+' || p[1] == '-');
        if (!is_digit(*p)) return JS_EXCEPTION;
        while (is_digit(*p)) p++;
    }
    if (*p == '.') return JS_EXCEPTION;
    json_end = p;
    JSATODTempMem memory;
    double value = js_atod((char *)start, NULL, 10, 0, &memory);
    if (json_rounded || !is_rounded(start, value)) return js_number(value);
    if (exact_json && !(json_format & JSON_QUOTE_LONG)) {
        return call_hook(ctx, "longNumber", ascii_string(ctx, start, p - start), js_bool(json_format & JSON_STORED), JS_UNDEFINED);
    }
    json_rounded = true;
    return js_number(value);
}

static inline JSValue parse_number(JSContext *ctx, u8 *start) {
    bool negative = *start == '-';
    u8 *digits = start + negative, *p = digits;
    u64 n = 0, scale = 1;
    for (; is_digit(*p); p++) n = n * 10 + (*p - '0');
    if (p == digits || (*digits == '0' && p > digits + 1)) return JS_EXCEPTION;
    if (*p == '.' && is_digit(p[1])) {
        for (p++; is_digit(*p); p++, scale *= 10) n = n * 10 + (*p - '0');
    }
    if (p - digits > SAFE_DIGITS || (*p | 0x20) == 'e') return parse_long_number(ctx, start, p);
    json_end = p;
    if (scale == 1 && !negative) return js_int64(n);
    double d = (double)(int64_t)n / (int64_t)scale; // both are exact, so the quotient rounds correctly
    return js_number(negative ? -d : d);
}

// revive_date restores the most common tag without running JavaScript, or returns undefined.
static JSValue revive_date(JSContext *ctx, JSObject *tag) {
    JSProperty *type, *text;
    if (!find_own_property(&type, tag, tag_key) || !find_own_property(&text, tag, JS_ATOM_value)) return JS_UNDEFINED;
    JSValue date_name = JS_MKPTR(JS_TAG_STRING, ctx->rt->atom_array[JS_ATOM_Date]);
    if (!JS_IsStrictEqual(ctx, type->u.value, date_name) || !JS_IsString(text->u.value)) return JS_UNDEFINED;
    double time;
    if (JS_ToFloat64Free(ctx, &time, js_Date_parse(ctx, JS_UNDEFINED, 1, &text->u.value))) return JS_EXCEPTION;
    return isnan(time) ? JS_UNDEFINED : JS_NewDate(ctx, time);
}

// revive consumes an object with the key $weir. Opening an envelope parses another text.
static no_inline JSValue revive(JSContext *ctx, JSValue object) {
    JSValue date = exact_json && json_format & JSON_STORED ? revive_date(ctx, JS_VALUE_GET_OBJ(object)) : JS_UNDEFINED;
    if (!JS_IsUndefined(date)) {
        JS_FreeValue(ctx, object);
        return date;
    }
    u8 *end = json_end;
    int format = json_format;
    bool rounded = json_rounded;
    JSValue value = call_hook(ctx, "revive", object, js_int32(format), JS_UNDEFINED);
    json_end = end, json_format = format, json_rounded = rounded;
    return value;
}

ALWAYS_INLINE JSValue parse_value(JSContext *ctx, u8 *p, int depth) {
    if (*p == '"') return parse_string(ctx, p);
    if (*p <= '9') return parse_number(ctx, p);
    if (depth == MAX_JSON_DEPTH) return JS_EXCEPTION;
    if (*p == '{') {
        JSValue object = parse_object(ctx, skip_space(p + 1), depth + 1);
        return JS_IsObject(object) && find_own_property1(JS_VALUE_GET_OBJ(object), tag_key) ? revive(ctx, object) : object;
    }
    if (*p == '[') return parse_array(ctx, skip_space(p + 1), depth + 1);
    json_end = p + 4;
    if (get_u32(p) == get_u32((u8 *)"true")) return JS_TRUE;
    if (get_u32(p) == get_u32((u8 *)"null")) return JS_NULL;
    json_end = p + 5;
    return get_u32(p) == get_u32((u8 *)"fals") && p[4] == 'e' ? JS_FALSE : JS_EXCEPTION;
}

static JSValue parse_array(JSContext *ctx, u8 *p, int depth) {
    JSValue array = JS_NewArray(ctx);
    json_end = p + 1;
    if (JS_IsException(array) || *p == ']') return array;
    JSObject *object = JS_VALUE_GET_OBJ(array);
    for (bool more = !expand_fast_array(ctx, object, 4); more;) {
        JSValue value = parse_value(ctx, skip_space(p), depth);
        if (JS_IsException(value) || add_fast_array_element(ctx, object, value, 0) < 0) break;
        p = skip_space(json_end);
        json_end = p + 1;
        if (*p == ']') return array;
        more = *p++ == ',';
    }
    JS_FreeValue(ctx, array);
    return JS_EXCEPTION;
}

static inline bool has_keys(struct CachedShape *cached, Span *keys, int count) {
    if (!cached->shape || cached->shape->prop_count != count) return false;
    const u8 *want = cached->keys;
    for (int i = 0; i < count; i++) {
        const u8 *got = keys[i].data;
        u32 n = keys[i].length + 1;
        for (; n > 8; n -= 8, got += 8, want += 8) {
            if (get_u64(got) != get_u64(want)) return false;
        }
        if ((get_u64(got) ^ get_u64(want)) << (64 - n * 8)) return false;
        want += n;
    }
    return true;
}

// define_member adds a property, consuming all three values. It returns the object.
static JSValue define_member(JSContext *ctx, JSValue object, JSValue key, JSValue value) {
    if (JS_IsException(object) || JS_IsException(key) || JS_IsException(value)) {
        JS_FreeValue(ctx, key);
        JS_FreeValue(ctx, value);
    } else if (JS_DefinePropertyValueValue(ctx, object, key, value, JS_PROP_C_W_E) >= 0) {
        return object;
    }
    JS_FreeValue(ctx, object);
    return JS_EXCEPTION;
}

static no_inline JSValue build_object(JSContext *ctx, Span *keys, JSProperty *values, int count) {
    JSValue object = JS_NewObject(ctx);
    for (int i = 0; i < count; i++) {
        object = define_member(ctx, object, ascii_string(ctx, keys[i].data, keys[i].length), values[i].u.value);
    }
    return object;
}

static no_inline void cache_shape(JSContext *ctx, struct CachedShape *cached, JSShape *shape, Span *keys, int count) {
    // Only hashed shapes are copied on write. Repeated keys leave fewer properties than keys.
    if (!shape->is_hashed || shape->prop_count != count) return;
    js_free_shape_null(ctx->rt, cached->shape);
    free(cached->keys);
    u32 size = count;
    for (int i = 0; i < count; i++) size += keys[i].length;
    *cached = (struct CachedShape){js_dup_shape(shape), allocate(size)};
    u8 *to = cached->keys;
    for (int i = 0; i < count; i++) to = mempcpy(to, keys[i].data, keys[i].length + 1);
}

// parse_members adds the remaining members to an object whose shape cannot be cached.
static no_inline JSValue parse_members(JSContext *ctx, JSValue object, u8 *p, int depth) {
    for (; *p == '"'; p = skip_space(p + 1)) {
        JSValue key = parse_string(ctx, p), value = JS_EXCEPTION;
        if (!JS_IsException(key) && *(p = skip_space(json_end)) == ':') value = parse_value(ctx, skip_space(p + 1), depth);
        if (JS_IsException(object = define_member(ctx, object, key, value))) break;
        p = skip_space(json_end);
        json_end = p + 1;
        if (*p == '}') return object;
        if (*p != ',') break;
    }
    JS_FreeValue(ctx, object);
    return JS_EXCEPTION;
}

static JSValue parse_object(JSContext *ctx, u8 *p, int depth) {
    json_end = p + 1;
    if (*p == '}') return JS_NewObject(ctx);
    Span keys[MAX_SHAPE_KEYS];
    JSProperty values[MAX_SHAPE_KEYS];
    int count = 0;
    for (u32 hash = 0; *p == '"'; p = skip_space(p + 1)) {
        u32 n = plain_length(p + 1, MAX_SHAPE_KEY_BYTES);
        if (p[1 + n] != '"' || count == MAX_SHAPE_KEYS) {
            return parse_members(ctx, build_object(ctx, keys, values, count), p, depth);
        }
        keys[count] = (Span){p + 1, n};
        hash = (hash + (n << 16 | p[1] << 8 | p[n])) * 0x9E3779B1;
        if (*(p = skip_space(p + n + 2)) != ':') break;
        JSValue value = parse_value(ctx, skip_space(p + 1), depth);
        if (JS_IsException(value)) break;
        values[count++].u.value = value;
        if (*(p = skip_space(json_end)) == ',') continue;
        if (*p != '}') break;

        json_end = p + 1;
        struct CachedShape *cached = &shape_cache[hash >> (32 - SHAPE_CACHE_BITS)];
        if (has_keys(cached, keys, count)) {
            return JS_NewObjectFromShape(ctx, js_dup_shape(cached->shape), JS_CLASS_OBJECT, values);
        }
        JSValue object = build_object(ctx, keys, values, count);
        if (!JS_IsException(object)) cache_shape(ctx, cached, JS_VALUE_GET_OBJ(object)->shape, keys, count);
        return object;
    }
    while (count) JS_FreeValue(ctx, values[--count].u.value);
    return JS_EXCEPTION;
}

// decode_json equals readJson(jsonText(text), format) of src/exact/read.ts. It borrows
// the byte after the text.
static JSValue decode_json(JSContext *ctx, u8 *text, u32 n, int format) {
    bool quote = format & JSON_QUOTE_LONG;
    u8 saved = text[n];
    text[n] = 0;
    json_rounded = false;
    json_format = format;
    JSValue value = parse_value(ctx, skip_space(text), 0);
    bool parsed = !JS_IsException(value) && skip_space(json_end) == text + n;
    text[n] = saved;
    if (likely(parsed && !json_rounded)) return value;

    if (!parsed) {
        JS_FreeValue(ctx, value);
        JS_FreeValue(ctx, JS_GetException(ctx));
        value = call_hook(ctx, "readJson", JS_NewUint8ArrayCopy(ctx, text, n), js_int32(format), JS_UNDEFINED);
        if (exact_json || JS_IsException(value)) return value;
        JSValue args[] = {decode_text(ctx, text, n, false), JS_UNDEFINED};
        if (JS_IsException(args[0])) return JS_EXCEPTION;
        value = js_json_parse(ctx, JS_UNDEFINED, 1, args);
        JS_FreeValue(ctx, args[0]);
        if (JS_IsException(value)) return value;
    }
    text[n] = 0;
    Span quoted = {0};
    if (quote) quoted = quote_rounded(text, n);
    else warn_rounded(text);
    text[n] = saved;
    if (!quote) return value;
    JS_FreeValue(ctx, value);
    value = decode_json(ctx, quoted.data, quoted.length, format & ~JSON_QUOTE_LONG);
    free(quoted.data);
    return value;
}
