// Calls to stdhost, which does cryptography and time zone lookups for the guest.

__attribute__((import_module("wasi_snapshot_preview1"), import_name("sock_send")))
int stdhost_call(u32 descriptor, u32 operation, int n, void *buffers, u32 count);

enum { STDHOST_DESCRIPTOR = 0x57454952, STDHOST_BUFFERS = 5 };

NATIVE(host_library) {
    struct { u64 address, length, capacity; } buffers[STDHOST_BUFFERS];
    int n, count = 0;
    if (JS_ToInt32(ctx, &n, argv[1])) return JS_EXCEPTION;
    for (; count < min_int(argc - 2, STDHOST_BUFFERS); count++) {
        size_t length;
        u8 *data = JS_GetUint8Array(ctx, &length, argv[2 + count]);
        if (!data) return JS_EXCEPTION;
        buffers[count].address = (uintptr_t)data;
        buffers[count].length = buffers[count].capacity = length;
    }
    return js_int32(~stdhost_call(STDHOST_DESCRIPTOR, JS_VALUE_GET_INT(argv[0]), n, buffers, count));
}
