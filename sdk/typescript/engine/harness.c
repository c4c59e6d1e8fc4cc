// The parts of the engine that the test harness runs, as src/testing/engine-parts.ts. The build script
// also exports the C library's mathematical functions.
#include "quickjs.c"

#include "dates.h"

// Never linked, but node.patch leaves it undefined.
static JSValue js_Date_parse(JSContext *ctx, JSValueConst self, int argc, JSValueConst *argv) { abort(); }

static JSString *text;

// newText returns room for the UTF-16 argument of parseDate.
uint16_t *newText(int length) {
    free(text);
    text = calloc(1, sizeof *text + 2 * length);
    text->len = length;
    text->is_wide_char = true;
    return str16(text);
}

double parseDate(bool as_node) { return parse_date(text, as_node); }

double power(double base, double exponent) { return js_math_pow(base, exponent); }
