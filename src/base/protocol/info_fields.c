#include "base/protocol/info_fields.h"

#include "base/numbers.h"

#include <math.h>

#define KIB 1024.0
/* Below this, the error of a scaled number is less than TIE_MARGIN. */
#define SCALED_MAX 1e12
#define TIE_MARGIN 1e-3

/* INFO has hundreds of fields, and printf() would take most of its time. */

/* Appends the name of a field with its colon. */
static void append_name(struct buffer *info, const char *name) {
    const size_t length = strlen(name);
    char *place = buffer_reserve(info, length + 1);
    memcpy(place, name, length + 1);
    place[length] = ':';
    buffer_commit(info, length + 1);
}

static void append_unsigned(struct buffer *text, uint64_t value) {
    buffer_commit(text, number_format_unsigned(buffer_reserve(text, NUMBER_TEXT_BYTES_MAX), value));
}

/* Appends the value exactly as "%.*f" does. */
static void append_fixed(struct buffer *text, double value, int decimals) {
    uint64_t unit = 1;
    for (int i = 0; i < decimals; i++) {
        unit *= 10;
    }
    const double scaled = value * (double)unit;
    const bool is_in_range = !signbit(scaled) && scaled < SCALED_MAX;
    const double fraction = is_in_range ? scaled - (double)(uint64_t)scaled : 0;
    if (!is_in_range || fabs(fraction - 0.5) < TIE_MARGIN) {
        buffer_format(text, "%.*f", decimals, value);
        return;
    }
    const uint64_t rounded = (uint64_t)scaled + (fraction > 0.5);
    append_unsigned(text, rounded / unit);
    /* Adding the unit keeps the leading zeros. The point replaces its digit. */
    const size_t point = text->length;
    append_unsigned(text, unit + rounded % unit);
    text->bytes[point] = '.';
}

void info_text(struct buffer *info, const char *name, const char *value) {
    append_name(info, name);
    buffer_append_string(info, value);
    buffer_append(info, "\r\n", 2);
}

void info_bool(struct buffer *info, const char *name, bool value) {
    info_unsigned(info, name, value);
}

void info_unsigned(struct buffer *info, const char *name, uint64_t value) {
    append_name(info, name);
    append_unsigned(info, value);
    buffer_append(info, "\r\n", 2);
}

void info_signed(struct buffer *info, const char *name, int64_t value) {
    append_name(info, name);
    buffer_commit(info, number_format(buffer_reserve(info, NUMBER_TEXT_BYTES_MAX), value));
    buffer_append(info, "\r\n", 2);
}

void info_ratio(struct buffer *info, const char *name, double value) {
    append_name(info, name);
    append_fixed(info, value, 2);
    buffer_append(info, "\r\n", 2);
}

void info_percent(struct buffer *info, const char *name, double value) {
    append_name(info, name);
    append_fixed(info, value, 2);
    buffer_append(info, "%\r\n", 3);
}

void info_seconds(struct buffer *info, const char *name, double seconds) {
    append_name(info, name);
    append_fixed(info, seconds, 6);
    buffer_append(info, "\r\n", 2);
}

void info_size(struct buffer *info, const char *name, uint64_t bytes) {
    append_name(info, name);
    info_append_size(info, bytes);
    buffer_append(info, "\r\n", 2);
}

void info_append_size(struct buffer *text, uint64_t bytes) {
    static const char units[] = "KMGTP";
    if (bytes < 1024) {
        append_unsigned(text, bytes);
        buffer_append_byte(text, 'B');
        return;
    }
    double size = (double)bytes / KIB;
    size_t unit = 0;
    while (size >= KIB && unit + 2 < sizeof(units)) {
        size /= KIB;
        unit++;
    }
    append_fixed(text, size, 2);
    buffer_append_byte(text, units[unit]);
}

bool info_take_line(struct span *rest, struct span *name, struct span *value) {
    if (!span_take_line(rest, value)) {
        return false;
    }
    if (!span_take_until(value, ':', name)) {
        *name = *value;
        value->length = 0;
    }
    return true;
}

bool info_take_pair(struct span *rest, struct span *name, struct span *value) {
    if (!span_take_until(rest, '=', name)) {
        return false;
    }
    if (!span_take_until(rest, ',', value)) {
        *value = *rest;
        rest->length = 0;
    }
    return true;
}

/* Splits `rest` into lines or pairs with `take`, and returns the first value with this name. */
static struct span find(struct span rest, const char *name,
                        bool (*take)(struct span *, struct span *, struct span *)) {
    const struct span wanted = span_of_string(name);
    for (struct span found, value; rest.length > 0 && take(&rest, &found, &value);) {
        if (span_equal(found, wanted)) {
            return value;
        }
    }
    return span_of(NULL, 0);
}

struct span info_find(struct span info, const char *name) {
    return find(info, name, info_take_line);
}

struct span info_find_pair(struct span pairs, const char *name) {
    return find(pairs, name, info_take_pair);
}
