#include "core/commands/key_tally.h"

#include "base/memory.h"

void key_tally_end_run(struct key_tally *tally) {
    tally->earlier.length = (tally->runs - 1) * sizeof(tally->last);
    buffer_append(&tally->earlier, &tally->last, sizeof(tally->last));
    tally->runs++;
}

static uint64_t mark_of(const struct key_tally *tally, size_t run) {
    uint64_t mark = tally->last;
    if (run + 1 < tally->runs) {
        memcpy(&mark, tally->earlier.bytes + run * sizeof(mark), sizeof(mark));
    }
    return mark;
}

/* Puts the mark into a hash table that has a free cell. False: its key is there already. */
static bool put_new(uint64_t *cells, size_t cells_count, uint64_t mark) {
    size_t i = (mark >> KEY_TALLY_HASH_SHIFT) % cells_count;
    for (; cells[i] != 0; i = i + 1 == cells_count ? 0 : i + 1) {
        if ((cells[i] ^ mark) <= KEY_TALLY_REMOVED) {
            return false;
        }
    }
    cells[i] = mark;
    return true;
}

struct key_counts key_tally_count(const struct key_tally *tally) {
    struct key_counts counts = {0};
    const size_t cells_count = 2 * tally->runs;
    uint64_t *cells = tally->runs > 1 ? memory_alloc_zeroed(cells_count * sizeof(*cells)) : NULL;
    for (size_t run = tally->runs; run > 0; run--) {
        const uint64_t mark = mark_of(tally, run - 1);
        if (cells == NULL || put_new(cells, cells_count, mark)) {
            counts.removed += (mark & KEY_TALLY_REMOVED) != 0;
            counts.written += (mark & KEY_TALLY_REMOVED) == 0;
        }
    }
    memory_free(cells);
    return counts;
}

void key_tally_free(struct key_tally *tally) {
    buffer_free(&tally->earlier);
    tally->runs = 0;
}
