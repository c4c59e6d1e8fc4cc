// Completion of async code, and the text of its errors.

// Rejected promises that have no handler yet.
static struct Rejection {
    JSValue promise;
    struct Rejection *next;
} *rejections;

static void remove_rejection(JSContext *ctx, struct Rejection **link) {
    struct Rejection *r = *link;
    *link = r->next;
    JS_FreeValue(ctx, r->promise);
    free(r);
}

static void track_rejection(JSContext *ctx, JSValueConst promise, JSValueConst reason, bool handled, void *opaque) {
    if (!handled) {
        struct Rejection *r = (struct Rejection *)allocate(sizeof *r);
        *r = (struct Rejection){js_dup(promise), rejections};
        rejections = r;
        return;
    }
    struct Rejection **link = &rejections;
    while (*link && JS_VALUE_GET_PTR((*link)->promise) != JS_VALUE_GET_PTR(promise)) link = &(*link)->next;
    if (*link) remove_rejection(ctx, link);
}

static void keep_first(JSContext *ctx, JSValue *first, JSValue error) {
    if (JS_IsUninitialized(*first)) *first = error;
    else JS_FreeValue(ctx, error);
}

// settle consumes the result of a call and runs all microtasks, so that none runs during another
// key's invocation. It throws and returns false if the call or any unawaited promise failed.
static bool settle(JSContext *ctx, JSValue result) {
    if (likely(JS_IsUndefined(result) && !rejections && !JS_IsJobPending(ctx->rt))) return true;
    JSValue error = JS_IsException(result) ? JS_GetException(ctx) : JS_UNINITIALIZED;
    JSContext *unused;
    for (int status; (status = JS_ExecutePendingJob(ctx->rt, &unused));) {
        if (status < 0) keep_first(ctx, &error, JS_GetException(ctx));
    }
    int state = JS_PromiseState(ctx, result);
    if (state == JS_PROMISE_REJECTED) keep_first(ctx, &error, JS_PromiseResult(ctx, result));
    JS_FreeValue(ctx, result);
    for (; rejections; remove_rejection(ctx, &rejections)) {
        keep_first(ctx, &error, JS_PromiseResult(ctx, rejections->promise));
    }
    if (!JS_IsUninitialized(error)) JS_Throw(ctx, error);
    else if (state != JS_PROMISE_PENDING) return true;
    else JS_ThrowPlainError(ctx, "an awaited promise never settles; functions cannot wait for I/O or timers, use ctx.sendAfter");
    return false;
}

enum { CODE_ERROR = 1, MAX_FAILURE_BYTES = 4096 };

// take_exception puts the text of the pending exception in scratch and returns its failure code.
static no_inline int take_exception(JSContext *ctx) {
    JSValue error = JS_GetException(ctx), explain = JS_GetPropertyStr(ctx, bridge, "explain");
    JSValue failure = JS_Call(ctx, explain, JS_UNDEFINED, 1, &error);
    // explain is missing if the bundle does not parse, and fails if a getter of the error throws.
    bool explained = !JS_IsException(failure);
    int code = explained ? JS_VALUE_GET_INT(JS_GetPropertyStr(ctx, failure, "code")) : CODE_ERROR;
    JSValue text = explained ? JS_GetPropertyStr(ctx, failure, "text") : JS_ToString(ctx, error);
    scratch.length = 0;
    if (!append_and_free(ctx, text)) abort();
    if (scratch.length > MAX_FAILURE_BYTES) {
        scratch.length = MAX_FAILURE_BYTES;
        while ((scratch.data[scratch.length] & 0xC0) == 0x80) scratch.length--;
    }
    JS_FreeValue(ctx, JS_GetException(ctx));
    JS_FreeValue(ctx, failure);
    JS_FreeValue(ctx, explain);
    JS_FreeValue(ctx, error);
    return code;
}
