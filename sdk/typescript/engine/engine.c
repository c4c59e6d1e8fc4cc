// The JavaScript engine of TypeScript functions: QuickJS behind Weir's ABI (docs/abi.md).
//
// It is one translation unit because json_*.h use QuickJS's internal object layout. QuickJS itself
// is changed only by *.patch. This file loads the program that weir build appends to the engine.

// QuickJS reads its clocks through workflow.h, so that a workflow sees the time of its event.
#include <sys/time.h>
#include "cutils.h"
static int64_t wall_clock_us(void);
static uint64_t monotonic_clock_ns(void);
#define js__gettimeofday_us() wall_clock_us()
#define js__hrtime_ns() monotonic_clock_ns()

// QuickJS calls these three functions through promise_hooks.h. The first token of the arguments
// distinguishes a definition, which is renamed to plain_*, from a call.
#include "quickjs.h"
static int hooked_then(JSContext *, JSValueConst, JSValueConst *, JSValueConst *);
static void hooked_settle(JSContext *, JSValueConst, JSValueConst, bool);
static int hooked_enqueue(JSContext *, JSJobFunc *, int, JSValueConst *);
#define perform_promise_then(first, ...) THEN_##first, __VA_ARGS__)
#define THEN_JSContext plain_then(JSContext
#define THEN_ctx hooked_then(ctx
#define fulfill_or_reject_promise(first, ...) SETTLE_##first, __VA_ARGS__)
#define SETTLE_JSContext plain_settle(JSContext
#define SETTLE_ctx hooked_settle(ctx
#define JS_EnqueueJob(first, ...) ENQUEUE_##first, __VA_ARGS__)
#define ENQUEUE_JSContext plain_enqueue(JSContext
#define ENQUEUE_ctx hooked_enqueue(ctx
#define ENQUEUE_fre plain_enqueue(fre

// In the same way, it allocates through free_lists.h.
static inline void *listed_malloc(JSRuntime *, size_t);
static inline void listed_free(JSRuntime *, void *);
#define js_malloc_rt(first, ...) MALLOC_##first, __VA_ARGS__)
#define MALLOC_JSRuntime no_inline plain_malloc(JSRuntime
#define MALLOC_rt listed_malloc(rt
#define MALLOC_ctx listed_malloc(ctx
#define js_free_rt(first, ...) FREE_##first, __VA_ARGS__)
#define FREE_JSRuntime no_inline plain_free(JSRuntime
#define FREE_rt listed_free(rt
#define FREE_ctx listed_free(ctx

// It joins short strings through workflow.h.
static inline JSValue sharing_concat(JSContext *, JSValue, JSValue);
#define JS_ConcatString2(first, ...) CONCAT_##first, __VA_ARGS__)
#define CONCAT_JSContext plain_concat(JSContext
#define CONCAT_ctx sharing_concat(ctx

#include "quickjs.c"

#include <malloc.h>
#include <wasi/api.h>

#define EXPORT(name) __attribute__((export_name(#name)))
#define IMPORT(name) __attribute__((import_module("weir"), import_name(#name)))
#define ALWAYS_INLINE static inline __attribute__((always_inline))

// NATIVE defines a method of the Host interface in src/host.ts, or of Engine in runtime/engine.ts.
// QuickJS pads argv with undefined up to the length given in natives.
#define NATIVE(name) static JSValue name(JSContext *ctx, JSValueConst self, int argc, JSValueConst *argv)

static JSContext *context;
static JSValue bridge; // globalThis.__weir

#include "buffer.h"
#include "dates.h"
#include "free_lists.h"
#include "text.h"
#include "json_hooks.h"
#include "json_numbers.h"
#include "json_decode.h"
#include "json_encode.h"
#include "formats.h"
#include "promises.h"
#include "batch.h"
#include "message.h"
#include "effects.h"
#include "promise_hooks.h"
#include "workflow.h"
#include "maps.h"
#include "stdhost.h"
#include "profile.h"

NATIVE(host_log) {
    scratch.length = 0;
    if (!append_text(ctx, argv[1])) return JS_EXCEPTION;
    weir_log(JS_VALUE_GET_INT(argv[0]), scratch.data, scratch.length);
    return JS_UNDEFINED;
}

NATIVE(host_encode_text) {
    scratch.length = 0;
    if (!append_text(ctx, argv[0])) return JS_EXCEPTION;
    return JS_NewUint8ArrayCopy(ctx, scratch.data, scratch.length);
}

NATIVE(host_decode_text) {
    size_t length;
    u8 *data = JS_GetUint8Array(ctx, &length, argv[0]);
    return data ? decode_text(ctx, data, length, JS_ToBool(ctx, argv[1])) : JS_EXCEPTION;
}

NATIVE(host_parse_json) {
    scratch.length = 0;
    if (!append_and_free(ctx, JS_ToString(ctx, argv[0]))) return JS_EXCEPTION;
    // A copy, because creating a syntax error runs JavaScript, which may use scratch.
    u8 *text = memcpy(allocate(scratch.length + 1), scratch.data, scratch.length);
    JSValue value = decode_json(ctx, text, scratch.length, JS_VALUE_GET_INT(argv[1]));
    free(text);
    return value;
}

NATIVE(host_random) {
    if (!call.message) {
        return JS_ThrowPlainError(ctx, "call crypto inside a handler: top-level code runs once, "
                                       "so every instance would get the same random values");
    }
    size_t length;
    u8 *data = JS_GetUint8Array(ctx, &length, argv[0]);
    if (!data) return JS_EXCEPTION;
    if (activation.event) workflow_random(data, length);
    else if (__wasi_random_get(data, length)) abort();
    return JS_UNDEFINED;
}

NATIVE(host_common_prefix) {
    JSValue left = JS_ToString(ctx, argv[0]), right = JS_ToString(ctx, argv[1]); // flattens ropes
    if (JS_IsException(left) || JS_IsException(right)) abort();
    JSString *a = JS_VALUE_GET_STRING(left), *b = JS_VALUE_GET_STRING(right);
    int n = 0;
    while (n < a->len && n < b->len && string_get(a, n) == string_get(b, n)) n++;
    JS_FreeValue(ctx, left);
    JS_FreeValue(ctx, right);
    return js_int32(n);
}

NATIVE(host_set_matches_node) {
    matches_node = JS_ToBool(ctx, argv[0]);
    return JS_UNDEFINED;
}

NATIVE(js_Date_parse) {
    JSValue text = JS_ToString(ctx, argv[0]);
    if (JS_IsException(text)) return text;
    double time = parse_date(JS_VALUE_GET_STRING(text), matches_node);
    JS_FreeValue(ctx, text);
    return js_float64(time);
}

static const JSCFunctionListEntry natives[] = {
    JS_CFUNC_DEF("input", 1, host_input),
    JS_CFUNC_DEF("key", 1, host_key),
    JS_CFUNC_DEF("now", 0, host_now),
    JS_CFUNC_DEF("eventTime", 0, host_event_time),
    JS_CFUNC_DEF("watermark", 0, host_watermark),
    JS_CFUNC_DEF("inOrder", 0, host_in_order),
    JS_CFUNC_DEF("kind", 0, host_kind),
    JS_CFUNC_DEF("valueType", 0, host_value_type),
    JS_CFUNC_DEF("sender", 0, host_sender),
    JS_CFUNC_DEF("source", 0, host_source),
    JS_CFUNC_DEF("headers", 0, host_headers),
    JS_CFUNC_DEF("tombstone", 0, host_tombstone),
    JS_CFUNC_DEF("get", 2, host_get),
    JS_CFUNC_DEF("set", 3, host_set),
    JS_CFUNC_DEF("clear", 1, host_clear),
    JS_CFUNC_DEF("effect", 5, host_effect),
    JS_CFUNC_DEF("activate", 0, host_activate),
    JS_CFUNC_DEF("nextEvent", 0, host_next_event),
    JS_CFUNC_DEF("seed", 2, host_seed),
    JS_CFUNC_DEF("drain", 0, host_drain),
    JS_CFUNC_DEF("command", 6, host_command),
    JS_CFUNC_DEF("deactivate", 0, host_deactivate),
    JS_CFUNC_DEF("heapBytes", 0, host_heap_bytes),
    JS_CFUNC_DEF("setClock", 1, host_set_clock),
    JS_CFUNC_DEF("scope", 0, host_scope),
    JS_CFUNC_DEF("setScope", 1, host_set_scope),
    JS_CFUNC_DEF("arrivalOf", 1, host_arrival_of),
    JS_CFUNC_DEF("setArrival", 2, host_set_arrival),
    JS_CFUNC_DEF("dependents", 1, host_dependents),
    JS_CFUNC_DEF("lateResolves", 0, host_late_resolves),
    JS_CFUNC_DEF("mapGet", 3, host_map_get),
    JS_CFUNC_DEF("mapSet", 4, host_map_set),
    JS_CFUNC_DEF("mapDelete", 2, host_map_delete),
    JS_CFUNC_DEF("mapPage", 6, host_map_page),
    JS_CFUNC_DEF("library", 2, host_library),
    JS_CFUNC_DEF("log", 2, host_log),
    JS_CFUNC_DEF("encodeText", 1, host_encode_text),
    JS_CFUNC_DEF("decodeText", 2, host_decode_text),
    JS_CFUNC_DEF("parseJson", 2, host_parse_json),
    JS_CFUNC_DEF("plainJson", 2, host_plain_json),
    JS_CFUNC_DEF("setExactJson", 1, host_set_exact_json),
    JS_CFUNC_DEF("setMatchesNode", 1, host_set_matches_node),
    JS_CFUNC_DEF("random", 1, host_random),
    JS_CFUNC_DEF("commonPrefix", 2, host_common_prefix),
};

static Span description;

// must returns value. If it is an exception, it prints the error and exits, which refuses the module.
static JSValue must(JSValue value) {
    if (!JS_IsException(value)) return value;
    take_exception(context);
    fwrite(scratch.data, 1, scratch.length, stderr);
    exit(1);
}

// load_program moves the program to the heap. tsbuild/link.go describes its placement.
static u8 *load_program(void) {
    u8 *trailer = (u8 *)(__builtin_wasm_memory_size(0) * 65536 - 256);
    u32 length = get_u32(trailer);
    return memcpy(allocate(length), trailer - length, length);
}

// next_part reads one part of the program: u32 length, the bytes, and a NUL.
static Span next_part(u8 **at) {
    Span part = {*at + 4, get_u32(*at)};
    *at = part.data + part.length + 1;
    return part;
}

static void evaluate(JSContext *ctx, Span code, const char *name, int type) {
    if (!settle(ctx, JS_Eval(ctx, (char *)code.data, code.length, name, type))) must(JS_EXCEPTION);
}

__attribute__((constructor)) static void start(void) {
    u8 *program = load_program(), *at = program;
    Span files = next_part(&at), lines = next_part(&at), polyfills = next_part(&at), bundle = next_part(&at);

    JSRuntime *rt = JS_NewRuntime2(&allocator, NULL);
    JS_SetMaxStackSize(rt, STACK_BYTES - (64 << 10));
    JS_SetHostPromiseRejectionTracker(rt, track_rejection, NULL);
    JSContext *ctx = context = JS_NewContext(rt);
    reserve(4096);
    tag_key = JS_NewAtom(ctx, "$weir");
    JS_SetPropertyStr(ctx, ctx->class_proto[JS_CLASS_STRING], "repeat", JS_NewCFunction(ctx, string_repeat, "repeat", 1));
    bridge = JS_NewObject(ctx);
    JS_SetPropertyFunctionList(ctx, bridge, natives, countof(natives));
    JS_SetPropertyStr(ctx, bridge, "files", must(JS_ParseJSON(ctx, (char *)files.data, files.length, "files")));
    JS_SetPropertyStr(ctx, bridge, "lines", must(JS_NewArrayBufferCopy(ctx, lines.data, lines.length)));
    JS_DefinePropertyValueStr(ctx, ctx->global_obj, "__weir", js_dup(bridge), 0);

    evaluate(ctx, polyfills, "weir:polyfills", JS_EVAL_TYPE_GLOBAL);
    evaluate(ctx, bundle, "weir:bundle", JS_EVAL_TYPE_MODULE);
    free(program);

    size_t length;
    description.data = (u8 *)JS_ToCStringLen(ctx, &length, JS_GetPropertyStr(ctx, bridge, "description"));
    description.length = length;
    handlers = JS_GetPropertyStr(ctx, bridge, "handlers");
    checks = JS_GetPropertyStr(ctx, bridge, "checks");

    // A collection writes to every object, which makes an instance copy the shared image. Leave
    // room so that only handlers that create cycles cause one.
    JS_RunGC(rt);
    JS_SetGCThreshold(rt, rt->malloc_state.malloc_size + (2 << 20));
}

// weir_trace returns the source lines at which a limit has stopped start. The interpreter may be in
// any state, so this can trap, and the host discards the instance afterwards.
EXPORT(weir_trace) u64 weir_trace(void) {
    size_t length = 0;
    JS_SetGCThreshold(context->rt, -1);
    const char *text = JS_ToCStringLen(context, &length, JS_GetPropertyStr(context, JS_NewError(context), "stack"));
    return (u64)(uintptr_t)text << 32 | length;
}

EXPORT(weir_abi) int weir_abi(void) { return ABI_VERSION; }

EXPORT(weir_describe) u64 weir_describe(void) { return (u64)(uintptr_t)description.data << 32 | description.length; }
