#include "core/undo/key_marks.h"

#include "base/bytes.h"
#include "base/hash/hash.h"
#include "base/memory.h"
#include "core/store/slot.h"

#include <stdatomic.h>

#define MARK_BITS UINT64_C(0xf)
#define CELLS_MIN 4
#define HEADER_BYTES 6
#define COUNT_OFFSET 2

/* The keys of one slot, with linear probing. A free cell is 0. */
struct marks_table {
    uint64_t *cells;
    uint32_t capacity; /* 0, or a power of two */
    uint32_t count;
};

struct key_marks {
    uint64_t secret;
    size_t keys_max;
    atomic_size_t keys_count;
    atomic_bool has_overflowed;
    struct marks_table tables[SLOTS];
};

struct key_marks *key_marks_new(uint64_t secret, size_t keys_max) {
    struct key_marks *marks = memory_alloc_zeroed(sizeof(*marks));
    marks->secret = secret;
    marks->keys_max = keys_max;
    return marks;
}

void key_marks_free(struct key_marks *marks) {
    for (size_t slot = 0; marks != NULL && slot < SLOTS; slot++) {
        memory_free(marks->tables[slot].cells);
    }
    memory_free(marks);
}

static uint64_t fingerprint_of(const struct marked_key *key) {
    const struct span name = key->is_whole_slot ? span_of_string("") : key->name;
    const uint64_t seed = (uint64_t)key->database * 2 + key->is_whole_slot;
    return XXH3_64bits_withSeed(name.bytes, name.length, XXH3_64bits_withSeed("", 0, seed)) &
           ~MARK_BITS;
}

/* Returns the cell with the same fingerprint, or else the free cell where it belongs. */
static uint64_t *find_cell(const struct key_marks *marks, const struct marks_table *table,
                           uint64_t cell) {
    ASSERT(table->count < table->capacity);
    const uint64_t fingerprint = cell & ~MARK_BITS;
    for (uint64_t i = XXH3_64bits_withSeed(&fingerprint, sizeof(fingerprint), marks->secret);;
         i++) {
        uint64_t *found = &table->cells[i & (table->capacity - 1)];
        if (*found == 0 || (*found & ~MARK_BITS) == fingerprint) {
            return found;
        }
    }
}

/* Doubles a table that is three quarters full. Returns false if there is no memory. */
static bool make_room(const struct key_marks *marks, struct marks_table *table) {
    if (table->count < table->capacity / 4 * 3) {
        return true;
    }
    struct marks_table larger = {.capacity = table->capacity == 0 ? CELLS_MIN : 2 * table->capacity,
                                 .count = table->count};
    larger.cells = memory_try_alloc(larger.capacity * sizeof(uint64_t));
    if (larger.cells == NULL) {
        return false;
    }
    memset(larger.cells, 0, larger.capacity * sizeof(uint64_t));
    for (uint32_t i = 0; i < table->capacity; i++) {
        if (table->cells[i] != 0) {
            *find_cell(marks, &larger, table->cells[i]) = table->cells[i];
        }
    }
    memory_free(table->cells);
    *table = larger;
    return true;
}

static void add_cell(struct key_marks *marks, struct marks_table *table, uint64_t cell) {
    uint64_t *found = !key_marks_have_overflowed(marks) && make_room(marks, table)
                          ? find_cell(marks, table, cell)
                          : NULL;
    if (found == NULL ||
        (*found == 0 && atomic_fetch_add(&marks->keys_count, 1) >= marks->keys_max)) {
        atomic_store(&marks->has_overflowed, true);
        return;
    }
    table->count += *found == 0;
    *found |= cell;
}

void key_marks_add(struct key_marks *marks, const struct marked_key *key, unsigned bits) {
    ASSERT(bits != 0 && bits <= MARK_BITS);
    add_cell(marks, &marks->tables[key->slot], fingerprint_of(key) | bits);
}

unsigned key_marks_find(const struct key_marks *marks, const struct marked_key *key) {
    const struct marks_table *table = &marks->tables[key->slot];
    if (table->count == 0) {
        return 0;
    }
    const struct marked_key slot = {.database = key->database, .is_whole_slot = true};
    const uint64_t own = *find_cell(marks, table, fingerprint_of(key));
    return (unsigned)((own | *find_cell(marks, table, fingerprint_of(&slot))) & MARK_BITS);
}

bool key_marks_have_overflowed(const struct key_marks *marks) {
    return atomic_load(&marks->has_overflowed);
}

void key_marks_encode(const struct key_marks *marks, uint16_t slot, struct buffer *records) {
    const struct marks_table *table = &marks->tables[slot];
    if (table->count == 0) {
        return;
    }
    char bytes[sizeof(uint64_t)];
    bytes_store_u16(bytes, slot);
    bytes_store_u32(bytes + COUNT_OFFSET, table->count);
    buffer_append(records, bytes, HEADER_BYTES);
    for (uint32_t i = 0; i < table->capacity; i++) {
        if (table->cells[i] != 0) {
            bytes_store_u64(bytes, table->cells[i]);
            buffer_append(records, bytes, sizeof(bytes));
        }
    }
}

bool key_marks_decode(struct key_marks *marks, struct span records) {
    size_t offset = 0;
    while (records.length - offset >= HEADER_BYTES) {
        const uint16_t slot = bytes_load_u16(records.bytes + offset);
        uint32_t count = bytes_load_u32(records.bytes + offset + COUNT_OFFSET);
        offset += HEADER_BYTES;
        if (slot >= SLOTS || count > (records.length - offset) / sizeof(uint64_t)) {
            return false;
        }
        for (; count > 0; count--, offset += sizeof(uint64_t)) {
            const uint64_t cell = bytes_load_u64(records.bytes + offset);
            if ((cell & MARK_BITS) == 0) {
                return false;
            }
            add_cell(marks, &marks->tables[slot], cell);
        }
    }
    return offset == records.length;
}
