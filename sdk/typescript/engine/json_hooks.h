// The JSON rules of the edition are in src/exact. The fast paths call them for all unusual values.

// These equal Format.Json and JsonFlag in src/host.ts.
enum { JSON_PLAIN = 2, JSON_QUOTE_LONG = 4, JSON_STORED = 8 };

static inline bool is_json(int format) { return (format & 3) == JSON_PLAIN; }

static bool exact_json; // Rules.exactJson of the running code
static JSAtom tag_key;  // "$weir"

NATIVE(host_set_exact_json) {
    exact_json = JS_ToBool(ctx, argv[0]);
    return JS_UNDEFINED;
}

// call_hook calls a function that runtime/json.ts has set, and consumes the first argument. It
// preserves scratch, which may hold the text in progress.
static no_inline JSValue call_hook(JSContext *ctx, const char *name, JSValue first, JSValueConst second, JSValueConst third) {
    if (JS_IsException(first)) return first;
    __auto_type saved = scratch;
    scratch.length = 0;
    scratch.data = allocate(scratch.capacity = 256);
    JSValue result = JS_CallFree(ctx, JS_GetPropertyStr(ctx, bridge, name), JS_UNDEFINED, 3, (JSValueConst[]){first, second, third});
    JS_FreeValue(ctx, first);
    free(scratch.data);
    scratch = saved;
    return result;
}
