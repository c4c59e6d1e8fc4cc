// Date.parse, for the engine and, through harness.c, for tests. ECMAScript specifies only one format.
// node_date has the results of Node.js for all text, which test/agreement.test.ts checks.
// Local time is always UTC.

typedef struct {
    JSString *text;
    int at;
    int date[3], dates;  // in the order of the text
    int time[4], times;  // hours to milliseconds
    int month;           // from its name, or 0
    int half_day;        // 1 after AM, 2 after PM
    int sign;            // of the zone's offset, or 0 without one
    int hours, minutes;  // of that offset; minutes is -1 until they follow
} DateText;

typedef struct { int value, digits; } Numeral;

static const int time_limits[] = {24, 60, 60, 1000};

static inline int char_at(DateText *d, int at) { return at < d->text->len ? string_get(d->text, at) : 0; }
static inline int next_char(DateText *d) { return char_at(d, d->at); }
static inline bool skip_char(DateText *d, int c) { return next_char(d) == c && ++d->at; }
static inline int sign_of(int c) { return (c == '+') - (c == '-'); }
static bool is_blank(int c) { return c != 0x2028 && c != 0x2029 && lre_is_space(c); }
static bool in_word(int c) { return c >= 'A' && (c < 128 || !is_blank(c)); }
static bool at_letter(DateText *d, int lower) { return (next_char(d) | 32) == lower && !in_word(char_at(d, d->at + 1)); }

// numeral keeps the first 9 significant digits.
static Numeral numeral(DateText *d) {
    Numeral n = {0};
    for (int c; is_digit(c = next_char(d)); d->at++, n.digits++) {
        if (n.value < 100000000) n.value = 10 * n.value + c - '0';
    }
    return n;
}

static int milliseconds(Numeral n) {
    for (int i = n.digits; i < 3; i++) n.value *= 10;
    for (int i = min_int(n.digits, 9); i > 3; i--) n.value /= 10;
    return n.value;
}

// date_field reads a number if it has the given length and range.
static bool date_field(DateText *d, int *field, int digits, int min, int max) {
    int start = d->at;
    Numeral n = numeral(d);
    bool fits = n.digits == digits && n.value >= min && n.value <= max;
    if (fits) *field = n.value;
    else d->at = start;
    return fits;
}

// iso_date reads as much of YYYY-MM-DD as there is, and reports whether that is a whole date.
static bool iso_date(DateText *d) {
    int sign = sign_of(next_char(d));
    d->at += sign != 0;
    if (!date_field(d, d->date, sign ? 6 : 4, 0, 999999) || (sign < 0 && !d->date[0])) return false;
    if (sign) d->date[0] *= sign;
    for (d->dates = 1; d->dates < 3 && skip_char(d, '-'); d->dates++) {
        if (!date_field(d, &d->date[d->dates], 2, 1, d->dates == 1 ? 12 : 31)) return false;
    }
    return !next_char(d) || at_letter(d, 't');
}

// iso_time reads the rest of the text, from its T.
static bool iso_time(DateText *d) {
    do {
        d->at++;
        if (!date_field(d, &d->time[d->times++], 2, 0, 59)) return false;
    } while (d->times < 3 && next_char(d) == ':');
    if (d->times == 3 && skip_char(d, '.')) {
        Numeral fraction = numeral(d);
        if (!fraction.digits || (d->time[0] == 24 && fraction.value)) return false;
        d->time[3] = milliseconds(fraction);
    }
    d->sign = sign_of(next_char(d));
    d->at += d->sign || at_letter(d, 'z');
    if (d->sign && date_field(d, &d->hours, 4, 0, 2359)) {
        d->minutes = d->hours % 100;
        d->hours /= 100;
    } else if (d->sign && !(date_field(d, &d->hours, 2, 0, 23) && skip_char(d, ':') && date_field(d, &d->minutes, 2, 0, 59))) {
        return false;
    }
    return d->times > 1 && d->minutes < 60 && !next_char(d);
}

// loose_number assigns a number to the time, the offset or the date.
static bool loose_number(DateText *d) {
    int n = numeral(d).value;
    if (skip_char(d, ':')) {
        if (d->times == 4) return false;
        d->time[d->times++] = n;
        if (skip_char(d, ':')) return ++d->times == 2;
        skip_char(d, '.');
        return true;
    }
    bool dot = skip_char(d, '.'), ends_time = d->times % 4 && n < time_limits[d->times];
    if (d->minutes < 0 && n < 60 && !(dot && ends_time)) {
        d->minutes = n;
        return true;
    }
    if (!ends_time) {
        if (d->dates == 3) return false;
        d->date[d->dates++] = n;
        skip_char(d, '-');
        return true;
    }
    Numeral fraction = numeral(d);
    d->time[d->times] = n;
    if (d->times < 3) d->time[d->times + 1] = milliseconds(fraction);
    d->times = 4;
    int c = next_char(d);
    return dot ? fraction.digits : !c || is_blank(c) || sign_of(c) || at_letter(d, 'z');
}

// loose_word accepts an unknown word, such as a weekday, only before all numbers.
static bool loose_word(DateText *d) {
    enum { NODE_ZONES = 12 }; // js_tzabbr starts with the names of UTC and the American zones
    char word[5] = {0};
    for (int n = 0, c; in_word(c = next_char(d)); d->at++) {
        if (n < 4) word[n++] = c < 128 ? to_upper_ascii(c) : '?';
    }
    int month = find_abbrev((uint8_t *)word, 0, month_names, 12) + 1;
    if (month) {
        d->month = month;
        skip_char(d, '-');
        return true;
    }
    if (!d->dates && !d->times) return !is_digit(next_char(d));
    for (int i = 0; i < NODE_ZONES; i++) {
        if (strcmp(word, js_tzabbr[i].name)) continue;
        d->sign = -1;
        d->hours = js_tzabbr[i].offset / -60;
        d->minutes = 0;
        return true;
    }
    d->half_day = !strcmp(word, "AM") ? 1 : !strcmp(word, "PM") ? 2 : 0;
    return d->half_day && d->times;
}

// loose_symbol reads an offset, or skips punctuation or a comment in parentheses.
static bool loose_symbol(DateText *d) {
    int c = char_at(d, d->at++);
    if (sign_of(c) && (d->times || (d->sign && !d->hours && !d->minutes))) {
        Numeral n = numeral(d);
        bool colon = next_char(d) == ':', joined = !colon && n.digits > 2;
        d->sign = sign_of(c);
        d->hours = joined ? n.value / 100 : n.value;
        d->minutes = joined ? n.value % 100 : -colon;
        return colon || (n.digits && n.digits <= 4);
    }
    for (int open = c == '('; open && next_char(d); d->at++) open += (next_char(d) == '(') - (next_char(d) == ')');
    return !(sign_of(c) || c == ')') || (!d->dates && !d->times);
}

// date_value returns NaN if a field is out of range. month starts at 0, and offset is in seconds.
static double date_value(int year, int month, int day, const int *time, double offset) {
    if (month < 0 || month > 11 || day < 1 || day > 31) return NAN;
    bool midnight = time[0] == 24 && !(time[1] | time[2] | time[3]);
    for (int i = midnight; i < 4; i++) {
        if (time[i] >= time_limits[i]) return NAN;
    }
    return set_date_fields((double[]){year, month, day, time[0], time[1], time[2] - offset, time[3]}, false);
}

static double node_date(JSString *text) {
    DateText d = {text, .date = {1, 1, 1}};
    bool iso = iso_date(&d);
    for (int c; (c = next_char(&d));) {
        if (!(iso ? iso_time(&d) : is_digit(c) ? loose_number(&d) : in_word(c) ? loose_word(&d) : loose_symbol(&d))) return NAN;
    }
    uint32_t offset = 3600u * d.hours + 60 * max_int(d.minutes, 0);
    if (!d.dates || (d.half_day && d.time[0] > 12) || offset > INT32_MAX) return NAN;
    if (d.half_day) d.time[0] = d.time[0] % 12 + 12 * (d.half_day - 1);

    // The year comes last, unless the first number cannot be a day.
    bool year_first = iso || d.date[0] < 1 || d.date[0] > 31;
    int *next = d.date + year_first;
    int month = d.month ? d.month : *next++, day = *next++, year = year_first ? d.date[0] : *next;
    if (!iso && year >= 0 && year < 100) year += year < 50 ? 2000 : 1900;
    return date_value(year, month - 1, day, d.time, d.sign * (double)offset);
}

// quickjs_date accepts some valid dates that Node.js does not, such as those with the zone CET.
static double quickjs_date(JSString *text) {
    uint8_t ascii[128] = {0};
    for (int i = 0; i < min_int(text->len, sizeof ascii - 1); i++) {
        int c = string_get(text, i);
        ascii[i] = is_blank(c) ? ' ' : c == 0x2212 ? '-' : c > 255 ? 'x' : c;
    }
    int f[9];
    bool local;
    if (!js_date_parse_isostring(ascii, f, &local) && !js_date_parse_otherstring(ascii, f, &local)) return NAN;
    return date_value(f[0], f[1], f[2], f + 3, 60 * f[8]);
}

static double parse_date(JSString *text, bool as_node) {
    double time = as_node ? NAN : quickjs_date(text);
    return isnan(time) ? node_date(text) : time;
}
