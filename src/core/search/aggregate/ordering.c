#include "core/search/aggregate/ordering.h"

#include "base/memory.h"

#include <math.h>

#define COMPARISON_WORK 5

static struct row **rows_of(const struct ordering *ordering) {
    return (void *)ordering->rows.bytes;
}

static size_t count_of(const struct ordering *ordering) {
    return ordering->rows.length / sizeof(struct row *);
}

void ordering_free(struct ordering *ordering) {
    for (size_t i = 0; i < count_of(ordering); i++) {
        memory_free(rows_of(ordering)[i]);
    }
    buffer_free(&ordering->rows);
}

static bool precedes(const struct ordering_plan *plan, const struct row *one,
                     const struct row *other) {
    for (uint32_t i = 0; i < plan->keys_count; i++) {
        const struct property *left = &one->values[plan->keys[i].column];
        const struct property *right = &other->values[plan->keys[i].column];
        const int order = property_compare(left, right);
        if (order != 0) {
            const bool has_null = left->type == PROPERTY_NULL || right->type == PROPERTY_NULL;
            return (order > 0) == (has_null || plan->keys[i].is_descending);
        }
    }
    return span_compare(one->label, other->label) < 0;
}

/* The first byte of a value in a key. A descending order inverts all of them but KEY_NULL. */
enum key_class : uint8_t { KEY_NAN = 1, KEY_NUMBER, KEY_TEXT, KEY_NULL = UINT8_MAX };

/* Appends a value that is not null. No result is a prefix of another one: a text ends with two zero
 * bytes, and each zero byte within it is followed by a one. */
static void write_key_value(const struct property *value, struct buffer *key) {
    if (value->type == PROPERTY_TEXT) {
        buffer_append_byte(key, KEY_TEXT);
        struct span rest = value->text;
        for (struct span piece; span_take_until(&rest, '\0', &piece);) {
            buffer_append_span(key, piece);
            buffer_append(key, "\0\1", 2);
        }
        buffer_append_span(key, rest);
        buffer_append(key, "\0\0", 2);
    } else if (isnan(value->number)) {
        buffer_append_byte(key, KEY_NAN);
    } else {
        char bytes[sizeof(double)];
        bytes_store_double(bytes, value->number + 0.0); /* Adding zero turns -0 into 0. */
        bytes_store_u64(bytes, __builtin_bswap64(ordering_number_bits(bytes)));
        buffer_append_byte(key, KEY_NUMBER);
        buffer_append(key, bytes, sizeof(bytes));
    }
}

void ordering_write_key(const struct ordering_plan *plan, const struct property *values,
                        struct buffer *key) {
    for (uint32_t i = 0; i < plan->keys_count; i++) {
        const struct property *value = &values[plan->keys[i].column];
        if (value->type == PROPERTY_NULL) {
            buffer_append_byte(key, (char)KEY_NULL);
            continue;
        }
        const size_t begin = key->length;
        write_key_value(value, key);
        for (size_t at = begin; plan->keys[i].is_descending && at < key->length; at++) {
            key->bytes[at] = (char)~key->bytes[at];
        }
    }
}

/* Copies a text to *place, and advances that. */
static struct span copy_text(char **place, struct span text) {
    if (text.length != 0) {
        memcpy(*place, text.bytes, text.length);
    }
    *place += text.length;
    return span_of(*place - text.length, text.length);
}

/* Returns the row, its values and their texts in one allocation. */
static struct row *copy_row(struct ordering *ordering, const struct row *row) {
    const uint32_t count = ordering->columns_count;
    size_t bytes = sizeof(*row) + count * sizeof(*row->values) + row->label.length;
    for (uint32_t i = 0; i < count; i++) {
        bytes += row->values[i].text.length;
    }
    struct row *copy = memory_alloc(bytes);
    struct property *values = (void *)(copy + 1);
    char *place = (char *)(values + count);
    *copy = (struct row){.label = copy_text(&place, row->label), .values = values};
    for (uint32_t i = 0; i < count; i++) {
        values[i] = row->values[i];
        values[i].text = copy_text(&place, values[i].text);
    }
    ordering->bytes += memory_block_bytes(copy);
    return copy;
}

static void free_row(struct ordering *ordering, struct row **row) {
    if (*row != NULL) {
        ordering->bytes -= memory_block_bytes(*row);
        memory_free(*row);
        *row = NULL;
    }
}

/* Puts the row into the heap in place of the top one. Returns the number of levels that it sank. */
static int64_t sink(struct ordering *ordering, struct row *row) {
    struct row **rows = rows_of(ordering);
    size_t at = 0;
    int64_t levels = 0;
    for (size_t child = 1; child < ordering->heap_count; child = 2 * at + 1, levels++) {
        child += child + 1 < ordering->heap_count &&
                 precedes(ordering->plan, rows[child], rows[child + 1]);
        if (!precedes(ordering->plan, row, rows[child])) {
            break;
        }
        rows[at] = rows[child];
        at = child;
    }
    rows[at] = row;
    return levels;
}

void ordering_add(struct ordering *ordering, const struct row *row) {
    ASSERT(ordering->heap_count == count_of(ordering));
    if (ordering->heap_count < ordering->plan->end) {
        struct row *copy = copy_row(ordering, row);
        buffer_append(&ordering->rows, &copy, sizeof(struct row *));
        struct row **rows = rows_of(ordering);
        size_t at = ordering->heap_count++;
        for (; at > 0 && precedes(ordering->plan, rows[(at - 1) / 2], copy); at = (at - 1) / 2) {
            rows[at] = rows[(at - 1) / 2];
        }
        rows[at] = copy;
    } else if (ordering->heap_count > 0 && precedes(ordering->plan, row, rows_of(ordering)[0])) {
        free_row(ordering, &rows_of(ordering)[0]);
        sink(ordering, copy_row(ordering, row));
    }
}

bool ordering_sort(struct ordering *ordering, int64_t *work_left) {
    struct row **rows = rows_of(ordering);
    while (ordering->heap_count > 1 && *work_left > 0) {
        struct row *displaced = rows[--ordering->heap_count];
        rows[ordering->heap_count] = rows[0];
        *work_left -= (sink(ordering, displaced) + 1) * 2 * COMPARISON_WORK;
    }
    return ordering->heap_count <= 1;
}

const struct row *ordering_take(struct ordering *ordering) {
    if (ordering->taken_count > 0) {
        free_row(ordering, &rows_of(ordering)[ordering->taken_count - 1]);
    }
    return ordering->taken_count < count_of(ordering) ? rows_of(ordering)[ordering->taken_count++]
                                                      : NULL;
}
