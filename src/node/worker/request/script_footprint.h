/* Script footprint: detects that one run of a script depends on keys that could be on different
 * shards. A script is routed by its first declared key, or to SLOT_ANCHOR if it declares none. Any
 * access outside that slot is unsafe. Unsharded databases are checked too, since an operator may
 * want to shard them later.
 *
 * Lifecycle: script_footprint_begin(), the notes for each call, then script_evidence_record().
 * Thread: the worker that runs the script.
 */
#ifndef TARN_WORKER_SCRIPT_FOOTPRINT_H
#define TARN_WORKER_SCRIPT_FOOTPRINT_H

#include "core/cluster/member/formats/unsafe_scripts.h"
#include "core/execute/queued_command.h"
#include "node/worker/state/cluster.h"

/* Unsafe accesses to further databases in the same run are not recorded. */
#define FOOTPRINT_DATABASES_MAX 4

struct script_footprint {
    const struct connection *connection;
    const struct cluster *cluster;
    const struct span *first_key; /* NULL: the script declares no keys */
    uint32_t database;            /* in which the script began */
    uint16_t slot;                /* of the first key, or SLOT_ANCHOR */
    bool has_failed;              /* a call was refused because it needed another shard */
    uint32_t count;
    struct unsafe_access accesses[FOOTPRINT_DATABASES_MAX]; /* the first one in each database */
};

/* Begins a run in this database, and checks the declared keys. They must outlive the footprint. */
void script_footprint_begin(struct script_footprint *footprint, const struct connection *connection,
                            uint32_t database, const struct span *keys, uint32_t keys_count);

/* Notes that the script was refused before it began: for its declared keys, or else for others. */
void script_footprint_note_refusal(struct script_footprint *footprint);

/* Whether further keys of this database can add nothing, so that their slots are not needed. */
static inline bool script_footprint_covers(const struct script_footprint *footprint,
                                           uint32_t database) {
    return footprint->count > 0 && footprint->accesses[0].database == database;
}

/* The slow half of script_footprint_note_key(). */
void script_footprint_add_key(struct script_footprint *footprint, uint32_t database,
                              struct span key, uint16_t slot);

/* Notes a key of a call. `slot` is the key's own slot, even in an unsharded database. */
static inline void script_footprint_note_key(struct script_footprint *footprint, uint32_t database,
                                             struct span key, uint16_t slot) {
    if ((slot != footprint->slot || database != footprint->database) &&
        !script_footprint_covers(footprint, database)) {
        script_footprint_add_key(footprint, database, key, slot);
    }
}

/* The slow half of script_footprint_note_command(). */
void script_footprint_add_command(struct script_footprint *footprint,
                                  const struct queued_command *command);

/* Notes a call if it can use keys that it does not name, like SCAN or SORT with a pattern. */
static inline void script_footprint_note_command(struct script_footprint *footprint,
                                                 const struct queued_command *command) {
    const struct command *row = command->command->command;
    if (UNLIKELY(row->reads_any_key != NULL ||
                 (row->keys[0].flags == 0 && (row->categories & CATEGORY_KEYSPACE) != 0))) {
        script_footprint_add_command(footprint, command);
    }
}

#endif
