// Implements PromiseHooks of src/workflow/hooks.ts. QuickJS's own hooks do not see await, so
// engine.c redirects three of its functions here. Outside a workflow, each only tests a flag.

static struct {
    bool on;
    JSValue scope;
    double arrival;
    int late_resolves;
    JSAtom scope_key, arrival_key; // private properties
} hooks;

static JSValue *hidden(JSValueConst object, JSAtom key) {
    JSProperty *property;
    return find_own_property(&property, JS_VALUE_GET_OBJ(object), key) ? &property->u.value : NULL;
}

static void hide(JSContext *ctx, JSValueConst object, JSAtom key, JSValue value) {
    JSValue *old = hidden(object, key);
    if (old) return set_value(ctx, old, value);
    JSProperty *property = add_property(ctx, JS_VALUE_GET_OBJ(object), key, JS_PROP_C_W_E);
    if (!property) abort();
    property->u.value = value;
}

// settled_by returns the promise that a built-in callback leads to, or undefined.
static JSValueConst settled_by(JSValueConst callback) {
    if (!JS_IsObject(callback)) return JS_UNDEFINED;
    JSObject *p = JS_VALUE_GET_OBJ(callback);
    switch (p->class_id) {
    case JS_CLASS_PROMISE_RESOLVE_FUNCTION:
    case JS_CLASS_PROMISE_REJECT_FUNCTION:
        return p->u.promise_function_data->promise;
    case JS_CLASS_ASYNC_FUNCTION_RESOLVE:
    case JS_CLASS_ASYNC_FUNCTION_REJECT:
        return settled_by(p->u.async_function_data->resolving_funcs[0]);
    case JS_CLASS_C_FUNCTION_DATA:
        if (p->u.c_function_data_record->func == js_promise_all_resolve_element) return settled_by(p->u.c_function_data_record->data[3]);
    }
    return JS_UNDEFINED;
}

// dependent returns the promise that waits through a reaction, or undefined.
static JSValueConst dependent(JSValueConst handler, JSValueConst resolve) {
    JSValueConst promise = settled_by(handler);
    return JS_IsUndefined(promise) ? settled_by(resolve) : promise;
}

static double arrival_of(JSValueConst promise) {
    JSValue *arrival = hidden(promise, hooks.arrival_key);
    return arrival ? JS_VALUE_GET_FLOAT64(*arrival) : hooks.arrival;
}

static void raise_arrival(JSContext *ctx, JSValueConst promise, double arrival) {
    if (JS_PromiseState(ctx, promise) != JS_PROMISE_PENDING) return;
    JSValue *old = hidden(promise, hooks.arrival_key);
    if (!old || JS_VALUE_GET_FLOAT64(*old) < arrival) hide(ctx, promise, hooks.arrival_key, js_float64(arrival));
}

// scope_holder returns a function that only one reaction has. An await has no resolving function.
static JSValueConst scope_holder(JSValueConst handler, JSValueConst resolve) { return JS_IsObject(resolve) ? resolve : handler; }

static int hooked_then(JSContext *ctx, JSValueConst promise, JSValueConst *handlers, JSValueConst *resolving) {
    if (hooks.on) {
        for (int i = 0; i < 2 && !JS_IsUndefined(hooks.scope); i++) {
            JSValueConst holder = scope_holder(handlers[i], resolving[0]);
            if (JS_IsObject(holder)) hide(ctx, holder, hooks.scope_key, js_dup(hooks.scope));
        }
        int state = JS_PromiseState(ctx, promise);
        if (state != JS_PROMISE_PENDING) raise_arrival(ctx, dependent(handlers[state - JS_PROMISE_FULFILLED], resolving[0]), arrival_of(promise));
    }
    return plain_then(ctx, promise, handlers, resolving);
}

static void hooked_settle(JSContext *ctx, JSValueConst promise, JSValueConst value, bool rejected) {
    if (hooks.on) {
        double arrival = arrival_of(promise);
        raise_arrival(ctx, promise, arrival);
        struct list_head *link;
        list_for_each(link, &JS_VALUE_GET_OBJ(promise)->u.promise_data->promise_reactions[rejected]) {
            JSPromiseReactionData *r = list_entry(link, JSPromiseReactionData, link);
            raise_arrival(ctx, dependent(r->handler, r->resolving_funcs[0]), arrival);
        }
    }
    plain_settle(ctx, promise, value, rejected);
}

// scoped_job gets a scope and a job function before that function's arguments.
static JSValue scoped_job(JSContext *ctx, int argc, JSValueConst *argv) {
    set_value(ctx, &hooks.scope, js_dup(argv[0]));
    JSValue result = ((JSJobFunc *)(intptr_t)JS_VALUE_GET_INT(argv[1]))(ctx, argc - 2, argv + 2);
    set_value(ctx, &hooks.scope, JS_UNDEFINED);
    return result;
}

static int hooked_enqueue(JSContext *ctx, JSJobFunc *job, int argc, JSValueConst *argv) {
    if (!hooks.on) return plain_enqueue(ctx, job, argc, argv);
    JSValue *scope = &hooks.scope;
    if (job == promise_reaction_job) {
        JSValueConst holder = scope_holder(argv[2], argv[0]);
        scope = JS_IsObject(holder) ? hidden(holder, hooks.scope_key) : NULL;
    }
    if (!scope || JS_IsUndefined(*scope)) return plain_enqueue(ctx, job, argc, argv);
    JSValueConst args[2 + argc];
    args[0] = *scope;
    args[1] = js_int32((intptr_t)job);
    memcpy(args + 2, argv, argc * sizeof *argv);
    return plain_enqueue(ctx, scoped_job, 2 + argc, args);
}

static JSValue counting_resolve(JSContext *ctx, JSValueConst function, JSValueConst self, int argc, JSValueConst *argv, int flags) {
    hooks.late_resolves += JS_VALUE_GET_OBJ(function)->u.promise_function_data->presolved->already_resolved;
    return js_promise_resolve_function_call(ctx, function, self, argc, argv, flags);
}

static void enable_hooks(JSContext *ctx, bool on) {
    if (!hooks.scope_key) {
        hooks.scope_key = JS_ValueToAtom(ctx, JS_NewPrivateSymbol(ctx, "scope"));
        hooks.arrival_key = JS_ValueToAtom(ctx, JS_NewPrivateSymbol(ctx, "arrival"));
        hooks.scope = JS_UNDEFINED;
    }
    hooks.on = on;
    ctx->rt->class_array[JS_CLASS_PROMISE_RESOLVE_FUNCTION].call = on ? counting_resolve : js_promise_resolve_function_call;
}

NATIVE(host_scope) { return js_dup(hooks.scope); }

NATIVE(host_set_scope) {
    set_value(ctx, &hooks.scope, js_dup(argv[0]));
    return JS_UNDEFINED;
}

NATIVE(host_arrival_of) { return js_float64(arrival_of(argv[0])); }

NATIVE(host_set_arrival) {
    double arrival;
    if (JS_ToFloat64(ctx, &arrival, argv[0])) return JS_EXCEPTION;
    if (JS_IsUndefined(argv[1])) hooks.arrival = arrival;
    else raise_arrival(ctx, argv[1], arrival);
    return JS_UNDEFINED;
}

NATIVE(host_dependents) {
    JSValue promises = JS_NewArray(ctx);
    JSPromiseData *data = JS_GetOpaque(argv[0], JS_CLASS_PROMISE);
    if (!data) return promises;
    struct list_head *link;
    list_for_each(link, &data->promise_reactions[0]) {
        JSPromiseReactionData *r = list_entry(link, JSPromiseReactionData, link);
        JSValueConst promise = dependent(r->handler, r->resolving_funcs[0]);
        if (JS_PromiseState(ctx, promise) == JS_PROMISE_PENDING) add_fast_array_element(ctx, JS_VALUE_GET_OBJ(promises), js_dup(promise), 0);
    }
    return promises;
}

NATIVE(host_late_resolves) { return js_int32(hooks.late_resolves); }
