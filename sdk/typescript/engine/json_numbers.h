// Finds the JSON numbers that a double would round. src/numbers.ts does the same in Node.js.

enum { SAFE_DIGITS = 15, MAX_DOUBLE_DIGITS = 17, WARNING_COUNTERS = 509, MAX_WARNING_PART = 64, LOG_WARN = 4 };

IMPORT(log) void weir_log(int level, const u8 *text, u32 length);

// A Decimal is n / 10^places, where n has no trailing zeros. n overflows after 19 digits.
typedef struct {
    u64 n;
    int digits, places;
    bool integer; // written without a point or an exponent
} Decimal;

static Decimal read_decimal(const u8 *p) {
    Decimal d = {.integer = true};
    u64 n = 0;
    int digits = 0;
    for (p += *p == '-'; is_digit(*p) || *p == '.'; p++) {
        if (*p == '.') d.integer = false, p++;
        d.places += !d.integer;
        n = n * 10 + (*p - '0');
        digits += digits || n;
        if (*p != '0') d.n = n, d.digits = digits;
    }
    d.places -= digits - d.digits;
    if ((*p | 0x20) == 'e') d.integer = false, d.places -= (u32)strtol((char *)p + 1, NULL, 10);
    return d;
}

// is_shortest reports whether value, the double nearest to d, certainly prints as d. It spares
// ordinary doubles the cost of printing (BenchmarkNumbers in tsbuild).
static bool is_shortest(Decimal d, double value) {
    int exponent;
    u64 mantissa = frexp(value, &exponent) * 0x1p53, fives = 1;
    int shift = 53 - exponent - d.places;
    if (d.places < 0 || d.places > 27 || shift < 0 || shift > 63) return false;
    for (int i = 0; i < d.places; i++) fives *= 5;
    // Both are in units of d's last digit. The products overflow, but their difference does not.
    double error = (int64_t)(mantissa * fives - (d.n << shift)) / (double)(1ull << shift);
    double spacing = fives / (double)(1ull << shift);
    double to_shorter = 5 - fabs(d.n % 10 + error - 5);
    return fabs(error) < 0.499 && to_shorter > 0.501 * spacing;
}

// is_rounded reports whether a valid token is an unsafe integer, or its value prints as another number.
static bool is_rounded(const u8 *token, double value) {
    Decimal d = read_decimal(token);
    if (d.integer) return fabs(value) > MAX_SAFE_INTEGER;
    if (d.digits > MAX_DOUBLE_DIGITS) return true;
    if (isnormal(value) && (d.digits <= SAFE_DIGITS || is_shortest(d, fabs(value)))) return false;
    char text[32];
    JSDTOATempMem memory;
    js_dtoa(text, value, 10, 0, JS_DTOA_FORMAT_FREE, &memory);
    return read_decimal((u8 *)text).n != d.n;
}

// next_rounded advances *number to the next rounded number in valid JSON that ends with a NUL, and
// *key to the last key before it.
static bool next_rounded(Span *number, Span *key) {
    Span string = {0};
    for (u8 *p = number->data + number->length; *p;) {
        u8 *start = p++;
        if (*start == '"') {
            while (*p != '"') p += 1 + (*p == '\\');
            string = (Span){start, ++p - start};
        } else if (*start == ':') {
            *key = string;
        } else if (*start == '-' || is_digit(*start)) {
            while (is_digit(*p) || *p == '.') p++;
            if ((*p | 0x20) == 'e') for (p += 2; is_digit(*p);) p++;
            else if (p - start <= SAFE_DIGITS) continue;
            *number = (Span){start, p - start};
            JSATODTempMem memory;
            if (read_decimal(start).digits > MAX_DOUBLE_DIGITS) return true;
            if (is_rounded(start, js_atod((char *)start, NULL, 10, 0, &memory))) return true;
        }
    }
    return false;
}

// prints_back reports whether a number is written back as it was read, as a stored 1e18 is.
static bool prints_back(Span number) {
    if (read_decimal(number.data).digits > MAX_DOUBLE_DIGITS) return false;
    char text[32];
    JSATODTempMem parsing;
    JSDTOATempMem printing;
    u32 length = js_dtoa(text, js_atod((char *)number.data, NULL, 10, 0, &parsing), 10, 0, JS_DTOA_FORMAT_FREE, &printing);
    return length == number.length && !memcmp(text, number.data, length);
}

// warn_rounded logs the 1st, 2nd, 4th, 8th... rounded number of each key, so that a frequent field
// neither floods the log nor hides a rare one.
static no_inline void warn_rounded(u8 *text) {
    static u32 counts[WARNING_COUNTERS];
    for (Span number = {text, 0}, key = {(u8 *)"$", 1}; next_rounded(&number, &key);) {
        u32 hash = 0, shown = min_uint32(key.length, MAX_WARNING_PART);
        for (u32 i = 0; i < shown; i++) hash = hash * 31 + key.data[i];
        u32 *count = &counts[hash % WARNING_COUNTERS];
        bool due = !(*count & (*count + 1));
        if (due && prints_back(number)) continue;
        ++*count;
        if (!due) continue;
        char line[128 + 2 * MAX_WARNING_PART];
        int length = sprintf(line, "JSON number %.*s at %.*s is rounded; to keep its digits, wrap the schema in weir.exact",
                             min_int(number.length, MAX_WARNING_PART), number.data, (int)shown, key.data);
        weir_log(LOG_WARN, (u8 *)line, length);
    }
}

// quote_rounded returns a copy of text in which the rounded numbers are strings. The caller frees it.
static no_inline Span quote_rounded(u8 *text, u32 n) {
    u8 *copy = allocate(n + n / 2 + 1), *to = copy, *from = text; // such a number has 5 bytes or more
    for (Span number = {text, 0}, key; next_rounded(&number, &key); from = number.data + number.length) {
        to = mempcpy(to, from, number.data - from);
        *to++ = '"';
        to = mempcpy(to, number.data, number.length);
        *to++ = '"';
    }
    to = mempcpy(to, from, text + n - from);
    return (Span){copy, to - copy};
}
