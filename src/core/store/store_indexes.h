/* Store indexes: how a store tells its search indexes (core/search/index/) about changes. The
 * indexes belong to a higher layer, so the store calls them through hooks.
 *
 * Every change of a visible key is reported after it has happened: by key if that is cheap, and
 * otherwise by slot or by database. Spilling, warming, compressing and relocating change no key.
 *
 * One thread: the store's.
 */
#ifndef TARN_STORE_STORE_INDEXES_H
#define TARN_STORE_STORE_INDEXES_H

#include "core/store/place.h"

struct json_edit;

enum key_change_kind {
    KEY_CHANGE_ANY,    /* including creation and deletion */
    KEY_CHANGE_EXPIRY, /* only the key's expiration time */
    KEY_CHANGE_FIELD,  /* only one field of a hash, which may have created the key */
    KEY_CHANGE_JSON,   /* one edit of a JSON document, which may have created the key */
};

struct key_change {
    enum key_change_kind kind;
    struct span field;            /* KEY_CHANGE_FIELD */
    const struct json_edit *edit; /* KEY_CHANGE_JSON */
    bool is_of_scalar;            /* KEY_CHANGE_JSON: see json_edit_is_of_scalar() */
};

struct index_hooks {
    /* The place needs no cell. The hook may read other keys, but moves no entry. */
    void (*after_key)(const struct place *place, const struct key_change *change);
    void (*after_slot)(struct store *store, uint32_t database, uint16_t slot);
    void (*after_flush)(struct store *store, uint32_t database);
    void (*after_swap)(struct store *store, uint32_t first, uint32_t second);
    /* store_hides() may give other results from now on. */
    void (*after_hiding)(struct store *store);
    /* See base/relocation.h. */
    bool (*relocate)(struct store *store, struct relocation *relocation);
    /* Moves all indexes to the graveyard, and sets store.indexes to NULL. */
    void (*drop_all)(struct store *store);
};

/* The first member of the higher layer's structure. */
struct store_indexes {
    const struct index_hooks *hooks;
};

static inline bool store_has_indexes(const struct store *store) {
    return UNLIKELY(store->indexes != NULL);
}

/* The key at the place has changed in any way. */
static inline void store_indexes_after_key(const struct place *place) {
    if (store_has_indexes(place->store)) {
        place->store->indexes->hooks->after_key(place,
                                                &(struct key_change){.kind = KEY_CHANGE_ANY});
    }
}

/* Any keys of the slot may have changed. */
static inline void store_indexes_after_slot(struct store *store, uint32_t database, uint16_t slot) {
    if (store_has_indexes(store)) {
        store->indexes->hooks->after_slot(store, database, slot);
    }
}

static inline void store_indexes_after_hiding(struct store *store) {
    if (store_has_indexes(store)) {
        store->indexes->hooks->after_hiding(store);
    }
}

#endif
