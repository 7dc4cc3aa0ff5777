#include "core/search/aggregate/numbering.h"

#include "base/hash/hash.h"
#include "base/memory.h"

#define NUMBERING_CELLS_MIN 16

struct numbering_cell {
    uint32_t hash;
    uint32_t number; /* plus 1; 0 in a free cell */
};

struct span numbering_string(const struct numbering *numbering, uint32_t number) {
    const size_t *ends = (void *)numbering->ends.bytes;
    const size_t start = number == 0 ? 0 : ends[number - 1];
    return start == ends[number] ? span_of("", 0)
                                 : span_of(numbering->bytes.bytes + start, ends[number] - start);
}

static void numbering_grow(struct numbering *numbering) {
    const size_t count =
        numbering->cells_count == 0 ? NUMBERING_CELLS_MIN : 2 * numbering->cells_count;
    struct numbering_cell *cells = memory_alloc_zeroed(count * sizeof(*cells));
    for (size_t i = 0; i < numbering->cells_count; i++) {
        if (numbering->cells[i].number != 0) {
            size_t at = numbering->cells[i].hash & (count - 1);
            while (cells[at].number != 0) {
                at = (at + 1) & (count - 1);
            }
            cells[at] = numbering->cells[i];
        }
    }
    memory_free(numbering->cells);
    numbering->cells = cells;
    numbering->cells_count = count;
}

bool numbering_add(struct numbering *numbering, struct span string, uint32_t *number) {
    if (numbering->count >= numbering->cells_count / 2) {
        numbering_grow(numbering);
    }
    /* The address is a seed that clients cannot know. No result depends on it. */
    const uint32_t hash = (uint32_t)hash_bytes(string, (uintptr_t)numbering);
    const size_t mask = numbering->cells_count - 1;
    size_t at = hash & mask;
    for (; numbering->cells[at].number != 0; at = (at + 1) & mask) {
        *number = numbering->cells[at].number - 1;
        if (numbering->cells[at].hash == hash &&
            span_equal(numbering_string(numbering, *number), string)) {
            return false;
        }
    }
    *number = numbering->count++;
    numbering->cells[at] = (struct numbering_cell){.hash = hash, .number = numbering->count};
    buffer_append_span(&numbering->bytes, string);
    buffer_append(&numbering->ends, &numbering->bytes.length, sizeof(size_t));
    return true;
}

size_t numbering_bytes(const struct numbering *numbering) {
    return numbering->bytes.capacity + numbering->ends.capacity +
           numbering->cells_count * sizeof(*numbering->cells);
}

void numbering_free(struct numbering *numbering) {
    buffer_free(&numbering->bytes);
    buffer_free(&numbering->ends);
    memory_free(numbering->cells);
}
