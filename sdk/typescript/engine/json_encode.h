// A fast path for JSON.stringify (BenchmarkOrders in tsbuild).
//
// It writes plain data straight to scratch and never runs JavaScript. If it meets anything else,
// such as a getter or toJSON, it returns false and the slow path starts over.

enum { MAX_RESTART_DEPTH = 3 };

// A Form is what the fast path knows of the text's reader. It equals Form in src/exact/write.ts.
typedef enum { FORM_UNKNOWN, FORM_STANDARD, FORM_STORED } Form;

static Form json_form;
static bool json_unusual; // whether the text so far may not read back as the same value

// unusual notes a value that src/exact must see, and reports whether to write it anyway.
static bool unusual(void) {
    json_unusual = true;
    return !exact_json;
}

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
        if (exact_json && d == 0 && signbit(d)) return false;
        if (is_safe_integer(d)) return write_integer(d);
        if (write_decimal(d)) return true;
        if (exact_json && json_form == FORM_UNKNOWN && fabs(d) > MAX_SAFE_INTEGER) return false;
        return isfinite(d) && append_and_free(ctx, JS_ToString(ctx, value));
    }
    default: return json_form == FORM_STANDARD && JS_IsBigInt(value) && append_and_free(ctx, JS_ToString(ctx, value));
    }
}

static bool write_array(JSContext *ctx, JSObject *array, int depth) {
    u32 count = array->u.array.count;
    JSValue length = array->prop[0].u.value;
    if (!array->fast_array || JS_VALUE_GET_TAG(length) != JS_TAG_INT || JS_VALUE_GET_INT(length) != count) return false;
    if (array->shape->prop_count > 1 && !unusual()) return false;
    append_byte('[');
    for (u32 i = 0; i < count; i++) {
        if (i) append_byte(',');
        if (!write_value(ctx, array->u.array.u.values[i], depth)) return false;
    }
    append_byte(']');
    return true;
}

// write_ordered writes an object that may have integer keys, which come first and in numeric order.
static no_inline bool write_ordered(JSContext *ctx, JSObject *object, int depth) {
    JSPropertyEnum *keys;
    u32 count;
    if (JS_GetOwnPropertyNamesInternal(ctx, &keys, &count, object, JS_GPN_STRING_MASK | JS_GPN_ENUM_ONLY)) return false;
    bool ok = true;
    u8 separator = '{';
    for (u32 i = 0; ok && i < count; i++) {
        JSProperty *member;
        ok = !(find_own_property(&member, object, keys[i].atom)->flags & JS_PROP_TMASK);
        if (!ok || JS_IsUndefined(member->u.value)) continue;
        append_byte(separator);
        separator = ',';
        JSValue key = JS_AtomToString(ctx, keys[i].atom);
        ok = write_value(ctx, key, depth) && write_literal(":") && write_value(ctx, member->u.value, depth);
        JS_FreeValue(ctx, key);
    }
    JS_FreePropertyEnum(ctx, keys, count);
    return ok && write_literal(separator == '{' ? "{}" : "}");
}

static bool write_object(JSContext *ctx, JSObject *object, int depth) {
    if (exact_json && json_form != FORM_STANDARD && find_own_property1(object, tag_key)) return false;
    u32 start = scratch.length;
    JSShapeProperty *property = get_shape_prop(object->shape);
    u8 separator = '{';
    for (int i = 0, count = object->shape->prop_count; i < count; i++, property++) {
        if (property->atom == JS_ATOM_NULL || !(property->flags & JS_PROP_ENUMERABLE)) continue;
        if (property->flags & JS_PROP_TMASK) return false;
        // Integer keys above 2^31 are strings of 10 digits.
        JSString *key = __JS_AtomIsTaggedInt(property->atom) ? NULL : ctx->rt->atom_array[property->atom];
        if (!key || (key->len == 10 && is_digit(string_get(key, 0)))) {
            // Starting over at every level of a deep value would take exponential time.
            if (scratch.length > start && depth > MAX_RESTART_DEPTH) return false;
            scratch.length = start;
            return write_ordered(ctx, object, depth);
        }
        JSValue value = object->prop[i].u.value;
        if (key->atom_type != JS_ATOM_TYPE_STRING || JS_IsUndefined(value)) continue;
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

static no_inline bool write_date(JSContext *ctx, JSObject *date) {
    enum { TO_ISO_STRING = 0x23 };
    if (json_form == FORM_UNKNOWN || date->shape->prop_count > 0) return false;
    bool tagged = json_form == FORM_STORED;
    JSValue value = date->u.object_data;
    if (JS_VALUE_IS_NAN(value)) return false;
    return write_literal(tagged ? "{\"$weir\":\"Date\",\"value\":\"" : "\"") &&
        append_and_free(ctx, get_date_string(ctx, JS_MKPTR(JS_TAG_OBJECT, date), 0, NULL, TO_ISO_STRING)) &&
        write_literal(tagged ? "\"}" : "\"");
}

static bool write_container(JSContext *ctx, JSObject *object, int depth) {
    JSObject *prototype = object->shape->proto;
    if (prototype && prototype != JS_VALUE_GET_OBJ(ctx->class_proto[object->class_id]) && !unusual()) return false;
    if (!is_plain(object)) return object->class_id == JS_CLASS_DATE && write_date(ctx, object);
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

// write_root replaces scratch with the text of a value, if the fast path can.
static bool write_root(JSContext *ctx, JSValueConst value, Form form) {
    json_form = exact_json ? form : FORM_UNKNOWN;
    json_unusual = false;
    scratch.length = 0;
    if (likely(write_value(ctx, value, 0))) return true;
    JS_FreeValue(ctx, JS_GetException(ctx));
    return false;
}

NATIVE(host_plain_json) {
    return write_root(ctx, argv[0], JS_VALUE_GET_INT(argv[1])) ? decode_text(ctx, scratch.data, scratch.length, false) : JS_UNDEFINED;
}

// stringify_lossy replaces scratch with stringify(value) of src/json.ts.
static no_inline bool stringify_lossy(JSContext *ctx, JSValueConst value) {
    JSValue replacer = JS_NewCFunctionData(ctx, check_member, 2, 0, 1, &value);
    if (JS_IsException(replacer)) return false;
    JSValue text = JS_JSONStringify(ctx, value, replacer, JS_UNDEFINED);
    JS_FreeValue(ctx, replacer);
    if (JS_IsUndefined(text)) text = JS_ThrowTypeError(ctx, "JSON cannot represent undefined, a function or a symbol");
    scratch.length = 0;
    return append_and_free(ctx, text);
}

// encode_json replaces scratch with the text of a value. hook names a function of
// src/exact/destination.ts, which gets an unusual value and the last two arguments.
static bool encode_json(JSContext *ctx, JSValueConst value, Form form, const char *hook, JSValueConst second, JSValueConst third) {
    bool written = write_root(ctx, value, form);
    if (likely(written && !json_unusual)) return true;
    if (!exact_json && !written && !stringify_lossy(ctx, value)) return false;
    JSValue text = call_hook(ctx, hook, js_dup(value), second, third);
    if (!exact_json) return !JS_IsException(text);
    scratch.length = 0;
    return append_and_free(ctx, text);
}
