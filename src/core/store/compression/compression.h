/* Compression: a store's compressed values. README.md has the design.
 *
 * A compressed value is a cold value (core/store/cold/cold.h) whose bytes stay in its entry, after
 * a struct compressed_head. cold_warm() and cold_borrow() read it without waiting.
 *
 * Invariants
 *  1. Compressing and decompressing change nothing that a client can see. They move the entry, and
 *     keep its cell and its access data.
 *  2. Each compressed entry and each visit holds a reference to its dictionary.
 *  3. Nothing is compressed inside a command, because the command may hold pointers to entries.
 *
 * One thread: the store's. Unless a function says otherwise, store.compression is not NULL.
 */
#ifndef TARN_STORE_COMPRESSION_H
#define TARN_STORE_COMPRESSION_H

#include "core/store/compression/compression_sweep.h"
#include "core/store/compression/compression_visits.h"
#include "core/store/compression/costly_values.h"
#include "core/store/compression/dictionaries.h"
#include "core/store/compression/regrouping.h"

#define COMPRESSION_VALUE_BYTES_MIN ((size_t)64)
#define COMPRESSION_VALUE_BYTES_MAX ((size_t)1 << COMPRESSED_LENGTH_BITS)

/* Sums over the compressed entries of one dictionary. */
struct compressed_sums {
    uint64_t keys;
    uint64_t bytes;
    uint64_t original_bytes;    /* serialized */
    uint64_t plain_bytes;       /* in memory */
    uint64_t quick_bytes;       /* the part of `bytes` that was not compressed thoroughly */
    int64_t costly_saved_bytes; /* plain_bytes less `bytes`, for costly values only */
};

struct compression_statistics {
    uint64_t compressions;
    uint64_t failures;       /* attempts that saved too little */
    uint64_t decompressions; /* for commands and log records */
};

struct compression {
    struct dictionaries dictionaries;
    struct compressed_sums sums[DICTIONARIES_MAX];
    struct compressed_sums totals;
    struct compression_statistics statistics;
    struct compression_visits visits;
    struct compression_sweep sweep;
    struct regrouping regrouping;
    struct costly_values costly;
    atomic_uint_least64_t hidden_bytes; /* published by the node: node_hidden_bytes() */
    int64_t demanded_ms;                /* the time of the node's last compressing_demand() */
    /* After each failure with a value that looks random, more such values are skipped. */
    uint32_t random_skips;
    uint32_t random_skips_left;
    bool is_drilled; /* core/store/cold/cold_drill.h: even values that grow are compressed */
};

/* Creates store.compression, which stays until store_free(). */
void compression_attach(struct store *store);
void compression_detach(struct store *store);
/* Returns the sums over all dictionaries. */
struct compressed_sums compression_totals(const struct store *store);
/* Returns the size that the heap would have without compression. store.compression may be NULL. */
uint64_t compression_expanded_bytes(const struct store *store);
/* Forgets all samples. Only the dictionaries of existing values remain. */
void compression_drop_samples(struct store *store);
/* A database has been flushed. If no key is left, drops the samples and any claim to the
 * reserve. */
void compression_note_flush(struct store *store);

/* ---- compressing ---- */

/* Returns the memory of a value that may be compressed now, or else 0. */
size_t compression_candidate_bytes(const struct store *store, uint32_t database,
                                   const struct entry *entry);
/* Whether a value that takes plain_bytes of memory should be replaced by so many bytes. */
static inline bool compression_is_worthwhile(size_t plain_bytes, size_t compressed_bytes) {
    return compressed_bytes <= plain_bytes - plain_bytes / 8;
}
/* Returns true, and counts that, if the value looks random and recent such values have failed. */
bool compression_take_skip(struct store *store, struct span value);
/* Compresses a candidate if that saves enough, and otherwise marks it (entry_with_mark()). Returns
 * the number of bytes that were processed. The place needs no key and no hash. */
size_t compression_try(const struct place *place, size_t plain_bytes);
/* Compresses a compressed value again, thoroughly and with the same dictionary. */
void compression_tighten(const struct place *place);
/* Replaces the bytes of a compressed value with `payload`, which was compressed with this
 * dictionary, and marks the value as thoroughly compressed. */
void compression_replace(const struct place *place, struct span payload, uint32_t dictionary);
/* Frees the value at the place, and puts the content of a compressed entry there. */
void compression_put(const struct place *place, struct span content);

/* ---- decompressing ---- */

/* Returns the bytes that LZ4 has produced for a compressed entry. */
struct span compression_payload(const struct entry *entry);
/* Writes the value of a compressed entry, which has entry_locator().length bytes. It uses the
 * dictionary's work space, so it needs exclusive access to the store. */
void compression_read(const struct store *store, const struct entry *entry, char *target);
/* Makes the compressed value at the place a plain one. Returns the store_hash() of its bytes. */
uint64_t compression_expand(const struct place *place);
/* For value_free(): the compressed entry is about to be freed. */
void compression_forget(struct store *store, const struct entry *entry);

#endif
