// A fast path for JSON.stringify (BenchmarkOrders in internal/tsbuild).
//
// It writes plain data straight to scratch and never runs JavaScript. If it meets anything else,
// such as a getter or toJSON, it returns false and QuickJS starts over.

static bool write_container(JSContext *ctx, JSObject *object, int depth);

// append_and_free appends the result of a conversion to a string.
static no_inline bool append_and_free(JSContext *ctx, JSValue text) {
    bool ok = !JS_IsException(text) && append_text(ctx, text);
    JS_FreeValue(ctx, text);
    return ok;
}

// write_unicode writes a string that is not plain ASCII. QuickJS quotes those that need escapes.
static no_inline bool write_unicode(JSContext *ctx, JSString *s) {
    u8 *start = reserve(s->len * 3u + 2), *to = start;
    *to++ = '"';
    for (int i = 0; i < s->len;) {
        u32 c = string_getc(s, &i);
        if (c < ' ' || c == '"' || c == '\\' || is_surrogate(c)) {
            return append_and_free(ctx, JS_ToQuotedString(ctx, JS_MKPTR(JS_TAG_STRING, s)));
        }
        to += utf8_encode(to, c);
    }
    *to++ = '"';
    scratch.length += to - start;
    return true;
}

ALWAYS_INLINE bool write_string(JSContext *ctx, JSString *s) {
    u32 n = s->len;
    if (s->is_wide_char || plain_length(str8(s), n) < n) return write_unicode(ctx, s);
    u8 *to = reserve(n + 2);
    copy_words(to + 1, str8(s), n);
    to[0] = to[n + 1] = '"';
    scratch.length += n + 2;
    return true;
}

static inline bool write_integer(int64_t n) {
    u32 length = i64toa((char *)reserve(24), n);
    scratch.length += length;
    return true;
}

// write_decimal writes a non-integer such as a price, if it has at most 9 digits before the point
// and 6 after it. No two decimals of 15 digits round to the same double, so the text is the shortest.
static bool write_decimal(double d) {
    double millionths = rint(fabs(d) * 1e6);
    if (!(millionths < 1e15) || millionths / 1e6 != fabs(d)) return false;
    if (d < 0) append_byte('-');
    write_integer((int64_t)millionths / 1000000);
    append_byte('.');
    for (u32 rest = (int64_t)millionths % 1000000; rest; rest = rest % 100000 * 10) append_byte('0' + rest / 100000);
    return true;
}

static inline bool write_literal(const char *text) {
    append(text, strlen(text));
    return true;
}

ALWAYS_INLINE bool write_value(JSContext *ctx, JSValueConst value, int depth) {
    switch (JS_VALUE_GET_NORM_TAG(value)) {
    case JS_TAG_STRING: return write_string(ctx, JS_VALUE_GET_STRING(value));
    case JS_TAG_STRING_ROPE: return append_and_free(ctx, JS_ToQuotedString(ctx, value));
    case JS_TAG_INT: return write_integer(JS_VALUE_GET_INT(value));
    case JS_TAG_BOOL: return JS_VALUE_GET_BOOL(value) ? write_literal("true") : write_literal("false");
    case JS_TAG_NULL: return write_literal("null");
    case JS_TAG_OBJECT: return depth < MAX_JSON_DEPTH && write_container(ctx, JS_VALUE_GET_OBJ(value), depth + 1);
    case JS_TAG_FLOAT64: {
        double d = JS_VALUE_GET_FLOAT64(value);
        if (is_safe_integer(d)) return write_integer(d);
        if (write_decimal(d)) return true;
        return isfinite(d) && append_and_free(ctx, JS_ToString(ctx, value));
    }
    default: return false;
    }
}

static bool write_array(JSContext *ctx, JSObject *array, int depth) {
    u32 count = array->u.array.count;
    JSValue length = array->prop[0].u.value;
    if (!array->fast_array || JS_VALUE_GET_TAG(length) != JS_TAG_INT || JS_VALUE_GET_INT(length) != count) return false;
    append_byte('[');
    for (u32 i = 0; i < count; i++) {
        if (i) append_byte(',');
        if (!write_value(ctx, array->u.array.u.values[i], depth)) return false;
    }
    append_byte(']');
    return true;
}

static bool write_object(JSContext *ctx, JSObject *object, int depth) {
    JSShapeProperty *property = get_shape_prop(object->shape);
    u8 separator = '{';
    for (int i = 0, count = object->shape->prop_count; i < count; i++, property++) {
        if (property->atom == JS_ATOM_NULL || !(property->flags & JS_PROP_ENUMERABLE)) continue;
        // Integer keys come first and in numeric order. Those above 2^31 are strings of 10 digits.
        if (property->flags & JS_PROP_TMASK || __JS_AtomIsTaggedInt(property->atom)) return false;
        JSString *key = ctx->rt->atom_array[property->atom];
        JSValue value = object->prop[i].u.value;
        if (key->atom_type != JS_ATOM_TYPE_STRING || JS_IsUndefined(value)) continue;
        if (key->len == 10 && is_digit(string_get(key, 0))) return false;
        append_byte(separator);
        separator = ',';
        if (!write_string(ctx, key)) return false;
        append_byte(':');
        if (!write_value(ctx, value, depth)) return false;
    }
    if (separator == '{') append_byte('{');
    append_byte('}');
    return true;
}

// is_plain reports whether an object is ordinary data. Polyfilled classes have a toStringTag.
ALWAYS_INLINE bool is_plain(JSObject *object) {
    for (JSObject *p = object; p; p = p->shape->proto) {
        if (p->class_id != JS_CLASS_OBJECT && p->class_id != JS_CLASS_ARRAY) return false;
        if (find_own_property1(p, JS_ATOM_toJSON) || find_own_property1(p, JS_ATOM_Symbol_toStringTag)) return false;
    }
    return true;
}

static bool write_container(JSContext *ctx, JSObject *object, int depth) {
    if (!is_plain(object)) return false;
    return object->class_id == JS_CLASS_ARRAY ? write_array(ctx, object, depth) : write_object(ctx, object, depth);
}

// check_member is a replacer that passes unusual values to checkMember in src/json.ts, which throws
// if JSON would lose them. A replacer in JavaScript would cost a call for every member.
static JSValue check_member(JSContext *ctx, JSValueConst holder, int argc, JSValueConst *argv, int magic, JSValueConst *root) {
    // An invalid Date has already become null.
    JSValue value = JS_IsNull(argv[1]) ? JS_GetPropertyValue(ctx, holder, js_dup(argv[0])) : js_dup(argv[1]);
    if (JS_IsException(value)) return value;
    bool unusual = JS_IsObject(value) ? !is_plain(JS_VALUE_GET_OBJ(value))
        : JS_VALUE_GET_NORM_TAG(value) == JS_TAG_FLOAT64 ? !isfinite(JS_VALUE_GET_FLOAT64(value))
        : JS_IsBigInt(value);
    JSValue result = JS_UNDEFINED;
    if (unusual) {
        JSValue check = JS_GetPropertyStr(ctx, bridge, "checkMember");
        result = JS_CallFree(ctx, check, JS_UNDEFINED, 2, (JSValueConst[]){value, *root});
    }
    JS_FreeValue(ctx, value);
    return JS_IsException(result) ? result : js_dup(argv[1]);
}

// encode_json writes stringify(value) of src/json.ts to scratch, which must be empty.
static bool encode_json(JSContext *ctx, JSValueConst value) {
    if (likely(write_value(ctx, value, 0))) return true;
    JS_FreeValue(ctx, JS_GetException(ctx));
    JSValue replacer = JS_NewCFunctionData(ctx, check_member, 2, 0, 1, &value);
    if (JS_IsException(replacer)) return false;
    JSValue text = JS_JSONStringify(ctx, value, replacer, JS_UNDEFINED);
    JS_FreeValue(ctx, replacer);
    if (JS_IsUndefined(text)) text = JS_ThrowTypeError(ctx, "JSON cannot represent undefined, a function or a symbol");
    scratch.length = 0;
    return append_and_free(ctx, text);
}
