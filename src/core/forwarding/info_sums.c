#include "core/forwarding/info_sums.h"

#include "base/glob.h"
#include "base/memory.h"
#include "base/numbers.h"

#include <stdlib.h>

/* No field has a larger magnitude. Rejecting such numbers keeps all sums finite. */
#define NUMBER_MAX 2e19

bool info_take_section(struct span *text, struct span *title, struct span *lines) {
    struct span line;
    do {
        if (!span_take_line(text, &line)) {
            return false;
        }
    } while (!span_starts_with(line, span_of_string("# ")));
    *title = span_of(line.bytes + 2, line.length - 2);
    *lines = span_of(text->bytes, 0);
    while (span_take_line(text, &line) && line.length > 0) {
        lines->length = (size_t)(text->bytes - lines->bytes);
    }
    return true;
}

bool info_find_section(struct span text, const char *title, struct span *lines) {
    for (struct span found; info_take_section(&text, &found, lines);) {
        if (span_is(found, title)) {
            return true;
        }
    }
    *lines = span_of("", 0);
    return false;
}

bool info_take_field(struct span *lines, struct span *field, struct span *value) {
    for (struct span line; span_take_line(lines, &line);) {
        /* The last colon ends the field, because a script's error code may contain one. */
        size_t at = line.length;
        while (at > 0 && line.bytes[at - 1] != ':') {
            at--;
        }
        if (at > 1) {
            *field = span_of(line.bytes, at - 1);
            *value = span_of(line.bytes + at, line.length - at);
            return true;
        }
    }
    return false;
}

bool info_field_matches(struct span field, const char *const *patterns) {
    while (*patterns != NULL && !glob_match(span_of_string(*patterns), field)) {
        patterns++;
    }
    return *patterns != NULL;
}

/* Adds "number" or "part=number" to the field of `sum`. The array doubles at each power of two. */
static void add_number(struct info_sums *sums, struct info_sum sum, struct span text) {
    if (!span_take_until(&text, '=', &sum.part)) {
        sum.part = span_of("", 0);
    }
    if (!number_parse_double(text, &sum.total) ||
        !(sum.total > -NUMBER_MAX && sum.total < NUMBER_MAX)) {
        return;
    }
    sum.min = sum.total;
    sum.max = sum.total;
    if ((sums->count & (sums->count - 1)) == 0) {
        sums->items = memory_realloc(sums->items, (2 * sums->count + 1) * sizeof(sum));
    }
    sums->items[sums->count++] = sum;
}

void info_sums_add(struct info_sums *sums, struct span lines, bool (*test)(struct span field)) {
    for (struct span field, value; info_take_field(&lines, &field, &value);) {
        if (field.bytes[0] == INFO_CORRECTION[0]) {
            field = span_of(field.bytes + 1, field.length - 1);
        }
        if (test != NULL && !test(field)) {
            continue;
        }
        for (struct span part; span_take_until(&value, ',', &part);) {
            add_number(sums, (struct info_sum){.field = field}, part);
        }
        add_number(sums, (struct info_sum){.field = field}, value);
    }
}

/* Orders sums by field, and then by part. */
static int compare(const void *lhs, const void *rhs) {
    const struct info_sum *left = lhs;
    const struct info_sum *right = rhs;
    const int order = span_compare(left->field, right->field);
    return order != 0 ? order : span_compare(left->part, right->part);
}

void info_sums_settle(struct info_sums *sums) {
    if (sums->count == 0) {
        return;
    }
    qsort(sums->items, sums->count, sizeof(*sums->items), compare);
    struct info_sum *last = sums->items;
    for (const struct info_sum *next = last + 1; next < sums->items + sums->count; next++) {
        if (compare(last, next) != 0) {
            *++last = *next;
            continue;
        }
        last->total += next->total;
        last->min = next->min < last->min ? next->min : last->min;
        last->max = next->max > last->max ? next->max : last->max;
    }
    sums->count = (size_t)(last - sums->items) + 1;
}

const struct info_sum *info_sums_find(const struct info_sums *sums, struct span field,
                                      const char *part) {
    const struct info_sum key = {.field = field, .part = span_of_string(part)};
    return sums->count == 0 ? NULL : bsearch(&key, sums->items, sums->count, sizeof(key), compare);
}

void info_sums_free(struct info_sums *sums) {
    memory_free(sums->items);
    *sums = (struct info_sums){.count = 0};
}
