#include "core/store/json/json_names.h"

#include "base/hash/hash.h"
#include "base/memory.h"
#include "core/store/json/json_pack.h"

/* Objects with so many members at most get the quick test first. */
#define FEW_MEMBERS_MAX 128
#define SKETCH_BITS 9

/* A cheap hash of the length and both ends of a name. */
static uint32_t sketch_of(struct span name) {
    uint64_t ends = 0;
    if (name.length >= sizeof(uint32_t)) {
        ends = (uint64_t)bytes_load_u32(name.bytes + name.length - sizeof(uint32_t)) << 24 ^
               bytes_load_u32(name.bytes);
    } else {
        for (size_t i = 0; i < name.length; i++) {
            ends = ends << 8 | (unsigned char)name.bytes[i];
        }
    }
    return (uint32_t)(((ends << 4) + name.length) * UINT64_C(0x9e3779b97f4a7c15) >> 32);
}

/* The quick test: names with different sketches are different. */
static bool have_different_sketches(struct span members) {
    uint8_t numbers[1 << SKETCH_BITS] = {0};
    uint32_t sketches[FEW_MEMBERS_MAX + 1];
    for (uint8_t number = 1; members.length > 0; number++) {
        const uint32_t sketch = sketch_of(json_pack_take(&members).content);
        json_pack_take(&members);
        size_t i = sketch >> (32 - SKETCH_BITS);
        for (; numbers[i] != 0; i = (i + 1) % sizeof(numbers)) {
            if (sketches[numbers[i]] == sketch) {
                return false;
            }
        }
        numbers[i] = number;
        sketches[number] = sketch;
    }
    return true;
}

struct name_cell {
    uint32_t last;  /* 1 + the offset of the last member with the name; 0: the cell is free */
    uint16_t check; /* bits of the name's hash */
    bool is_written;
};

struct name_table {
    struct span members;
    struct name_cell *cells;
    size_t count;
    uint64_t seed;
};

static struct span members_from(const struct name_table *table, const struct name_cell *cell) {
    return span_of(table->members.bytes + cell->last - 1, table->members.length - cell->last + 1);
}

/* Takes a member from `rest`, and returns the cell for its name. */
static struct name_cell *take_cell(const struct name_table *table, struct span *rest) {
    const struct span name = json_pack_value(json_pack_skip(rest, 2)).content;
    const uint64_t hash = hash_bytes(name, table->seed);
    for (size_t i = (hash >> 16) % table->count;; i = (i + 1) % table->count) {
        struct name_cell *cell = &table->cells[i];
        if (cell->last == 0 ||
            (cell->check == (uint16_t)hash &&
             span_equal(name, json_pack_value(members_from(table, cell)).content))) {
            cell->check = (uint16_t)hash;
            return cell;
        }
    }
}

/* Returns true if a name came twice. */
static bool fill_table(const struct name_table *table) {
    bool has_repeats = false;
    for (struct span rest = table->members; rest.length > 0;) {
        const size_t offset = table->members.length - rest.length;
        struct name_cell *cell = take_cell(table, &rest);
        has_repeats |= cell->last != 0;
        cell->last = (uint32_t)offset + 1;
    }
    return has_repeats;
}

static void write_unique(const struct name_table *table, struct buffer *unique) {
    for (struct span rest = table->members; rest.length > 0;) {
        struct name_cell *cell = take_cell(table, &rest);
        if (!cell->is_written) {
            struct span last = members_from(table, cell);
            buffer_append_span(unique, json_pack_skip(&last, 2));
            cell->is_written = true;
        }
    }
}

void json_names_make_unique(struct buffer *pack, size_t start, uint32_t count) {
    const struct span members = span_of(pack->bytes + start, pack->length - start);
    if (count <= FEW_MEMBERS_MAX && have_different_sketches(members)) {
        return;
    }
    /* The seed depends on all names, so names that were chosen to collide change the seed. */
    struct name_table table = {
        .members = members, .count = 2 * (size_t)count, .seed = checksum_bytes(members)};
    table.cells = memory_alloc_zeroed(table.count * sizeof(*table.cells));
    if (fill_table(&table)) {
        struct buffer unique = BUFFER_EMPTY;
        write_unique(&table, &unique);
        pack->length = start;
        buffer_append_span(pack, buffer_span(&unique));
        buffer_free(&unique);
    }
    memory_free(table.cells);
}
