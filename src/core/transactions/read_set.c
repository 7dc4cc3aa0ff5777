#include "core/transactions/read_set.h"

#include "base/memory.h"

/* Most changes are to other keys. In a sparse index, their lookups end at the first cell. */
#define INDEX_CELLS_PER_KEY 8

struct journal_use {
    const struct change_journal *journal;
    uint64_t since;
};

/* A search for the first read whose key appears in a journal. */
struct search {
    const struct read_key *keys;
    size_t keys_count;
    uint32_t *index; /* open addressing: a key's index plus one. NULL until the first change */
    size_t mask;
    uint32_t valid_count;
};

void read_set_add(struct read_set *set, struct change_journal *journal, struct read_key key) {
    key.position = change_journal_observe(journal);
    buffer_append(&set->keys, &key, sizeof(key));
    const struct journal_use *uses = (const void *)set->journals.bytes;
    for (size_t i = 0; i < set->journals.length / sizeof(*uses); i++) {
        if (uses[i].journal == journal) {
            return;
        }
    }
    const struct journal_use use = {.journal = journal, .since = key.position};
    buffer_append(&set->journals, &use, sizeof(use));
}

void read_set_free(struct read_set *set) {
    buffer_free(&set->keys);
    buffer_free(&set->journals);
    set->unlocked_count = 0;
}

/* Returns the index cell that has the key, or the empty cell where the key belongs. */
static uint32_t *find_cell(const struct search *search, uint64_t key) {
    size_t at = key & search->mask;
    while (search->index[at] != 0 && search->keys[search->index[at] - 1].key != key) {
        at = (at + 1) & search->mask;
    }
    return &search->index[at];
}

/* Indexes the first read of each key. A change that outdates a later read outdates that one too. */
static void build_index(struct search *search) {
    size_t cells = 1;
    while (cells < search->keys_count * INDEX_CELLS_PER_KEY) {
        cells *= 2;
    }
    search->index = memory_alloc_zeroed(cells * sizeof(*search->index));
    search->mask = cells - 1;
    for (size_t i = search->keys_count; i > 0; i--) {
        *find_cell(search, search->keys[i - 1].key) = (uint32_t)i;
    }
}

/* Ends the valid reads at the first one that saw the key before this change. */
static void note_change(void *context, uint64_t key, uint64_t position) {
    struct search *search = context;
    if (search->index == NULL) {
        build_index(search);
    }
    const uint32_t cell = *find_cell(search, key);
    const struct read_key *found = cell == 0 ? NULL : &search->keys[cell - 1];
    if (found != NULL && position >= found->position && found->read < search->valid_count) {
        search->valid_count = found->read;
    }
}

uint32_t read_set_validate(struct read_set *set, const struct read_validation *validation) {
    struct search search = {.keys = (const void *)set->keys.bytes,
                            .keys_count = set->keys.length / sizeof(struct read_key),
                            .valid_count = validation->reads_count};
    /* Slot locks come first: a transaction's changes are in the journal before it unlocks. A lock
     * that is taken later belongs to a transaction that no read of the stretch has seen. */
    for (size_t i = 0; i < search.keys_count && search.keys[i].read < search.valid_count; i++) {
        const struct read_key *key = &search.keys[i];
        const bool is_locked = i >= set->unlocked_count && pins_has(validation->pins, key->slot);
        if (is_locked && validation->may_wait) {
            set->unlocked_count = i;
            return READ_SET_WAITS;
        }
        if (is_locked || key->expiry_ms <= validation->now_ms ||
            !validation->serves(validation->context, key->slot)) {
            search.valid_count = key->read;
        }
    }
    const struct journal_use *uses = (const void *)set->journals.bytes;
    for (size_t i = 0; i < set->journals.length / sizeof(*uses); i++) {
        if (!change_journal_scan(uses[i].journal, uses[i].since, note_change, &search)) {
            search.valid_count = 0;
        }
    }
    memory_free(search.index);
    return search.valid_count;
}
