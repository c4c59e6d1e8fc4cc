// The JavaScript call stack, for weir profile. The host calls weir_stack in the middle of any other
// code, so it must not allocate, use the C stack or change the interpreter.

enum { STACK_FRAMES = 32, FRAME_NAME_CHARS = 64 };

// append_function_name writes UTF-8, and nothing if the function is anonymous.
ALWAYS_INLINE u8 *append_function_name(u8 *at, JSValue function) {
    if (!JS_IsObject(function)) return at;
    JSProperty *property;
    JSShapeProperty *shape = find_own_property(&property, JS_VALUE_GET_OBJ(function), JS_ATOM_name);
    if (!shape || (shape->flags & JS_PROP_TMASK) != JS_PROP_NORMAL) return at;
    if (JS_VALUE_GET_TAG(property->u.value) != JS_TAG_STRING) return at;
    JSString *name = JS_VALUE_GET_STRING(property->u.value);
    for (int i = 0; i < name->len && i < FRAME_NAME_CHARS; i++) at += utf8_encode(at, string_get(name, i));
    return at;
}

// weir_stack returns the address and length of one line per function, innermost first.
EXPORT(weir_stack) u64 weir_stack(void) {
    static u8 text[STACK_FRAMES * (3 * FRAME_NAME_CHARS + 1)];
    u8 *at = text;
    JSStackFrame *frame = context->rt->current_stack_frame;
    for (int n = 0; frame && n < STACK_FRAMES; frame = frame->prev_frame, n++) {
        at = append_function_name(at, frame->cur_func);
        *at++ = '\n';
    }
    return (u64)(uintptr_t)text << 32 | (at - text);
}
