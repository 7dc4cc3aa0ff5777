#include "base/structures/top_keys.h"

#include "base/assertion.h"
#include "base/memory.h"

struct row {
    struct top_key key; /* name.bytes is NULL while the row is free */
    double score;       /* its count, and the score that it inherited */
};

struct top_keys {
    uint32_t rows_count;
    size_t name_bytes_max;
    char *names; /* name_bytes_max for each row */
    struct row rows[];
};

struct top_keys *top_keys_new(uint32_t rows, size_t name_bytes_max) {
    ASSERT(rows > 0 && rows % TOP_KEYS_WAYS == 0);
    struct top_keys *top = memory_alloc_zeroed(sizeof(*top) + rows * sizeof(top->rows[0]));
    top->rows_count = rows;
    top->name_bytes_max = name_bytes_max;
    top->names = memory_alloc(rows * name_bytes_max);
    return top;
}

void top_keys_free(struct top_keys *top) {
    if (top != NULL) {
        memory_free(top->names);
        memory_free(top);
    }
}

static bool is_free(const struct row *row) {
    return row->key.name.bytes == NULL;
}

static bool is_row_of(const struct row *row, const struct top_key *key) {
    return row->key.hash == key->hash && row->key.database == key->database && !is_free(row);
}

/* The index of the key's row, or else of the row that the key would take. */
static size_t find(const struct top_keys *top, const struct top_key *key) {
    const size_t first = (size_t)(key->hash % (top->rows_count / TOP_KEYS_WAYS)) * TOP_KEYS_WAYS;
    size_t lowest = first;
    for (size_t i = first; i < first + TOP_KEYS_WAYS; i++) {
        const struct row *row = &top->rows[i];
        if (is_free(row) || is_row_of(row, key)) {
            return i; /* A bucket fills from its front. */
        }
        lowest = row->score < top->rows[lowest].score ? i : lowest;
    }
    return lowest;
}

void top_keys_add(struct top_keys *top, const struct top_key *key) {
    const size_t index = find(top, key);
    struct row *row = &top->rows[index];
    row->score += key->count;
    if (is_row_of(row, key)) {
        row->key.count += key->count;
        return;
    }
    char *name = top->names + index * top->name_bytes_max;
    const bool is_cut = key->name.length > top->name_bytes_max;
    row->key = *key;
    row->key.name = span_of(name, is_cut ? top->name_bytes_max : key->name.length);
    row->key.is_cut |= is_cut;
    if (key->name.length > 0) {
        memcpy(name, key->name.bytes, row->key.name.length);
    }
}

void top_keys_merge(struct top_keys *top, const struct top_keys *source) {
    for (uint32_t i = 0; i < source->rows_count; i++) {
        if (!is_free(&source->rows[i])) {
            top_keys_add(top, &source->rows[i].key);
        }
    }
}

void top_keys_scale(struct top_keys *top, double factor) {
    if (factor <= 0) {
        memset(top->rows, 0, top->rows_count * sizeof(top->rows[0]));
        return;
    }
    for (uint32_t i = 0; i < top->rows_count; i++) {
        top->rows[i].score *= factor;
        top->rows[i].key.count *= factor;
    }
}

double top_keys_count(const struct top_keys *top, const struct top_key *key) {
    const struct row *row = &top->rows[find(top, key)];
    return is_row_of(row, key) ? row->key.count : 0;
}

size_t top_keys_list(const struct top_keys *top, struct top_key *keys, size_t room) {
    size_t count = 0;
    for (uint32_t i = 0; i < top->rows_count; i++) {
        const struct row *row = &top->rows[i];
        if (is_free(row)) {
            continue;
        }
        size_t place = count;
        for (; place > 0 && keys[place - 1].count < row->key.count; place--) {
            if (place < room) {
                keys[place] = keys[place - 1];
            }
        }
        if (place < room) {
            keys[place] = row->key;
        }
        count += count < room;
    }
    return count;
}
