/* Scripts: the texts that EVAL and SCRIPT LOAD have brought, by their SHA-1, for all workers.
 *
 * A text that came by EVAL alone makes room for later ones once there are SCRIPTS_EVALUATED_MAX of
 * them, as in Redis 7.4: the one that was called least recently goes, or nearly so. A worker that
 * has made a function of it holds it, and brings it back when it is called there again.
 *
 * Thread: any, a mutex guards the table.
 */
#ifndef TARN_SCRIPTS_SCRIPT_H
#define TARN_SCRIPTS_SCRIPT_H

#include "base/buffer.h"
#include "base/io/mutex.h"
#include "base/list.h"
#include "node/scripts/sha_table.h"

#include <stdatomic.h>
#include <stdint.h>

#define SCRIPTS_EVALUATED_MAX 500
#define SHA1_TEXT_BYTES 40

/* Flags of a script ("#!lua flags=...") or of a function. */
enum script_flag {
    SCRIPT_NO_WRITES = 1 << 0,
    SCRIPT_ALLOW_OOM = 1 << 1,
    SCRIPT_ALLOW_STALE = 1 << 2,
    SCRIPT_NO_CLUSTER = 1 << 3,
    SCRIPT_ALLOW_CROSS_SLOT = 1 << 4,
    SCRIPT_HAS_FLAGS = 1 << 5, /* it has such a line, so the rules for flags hold */
};

/* The flag of this name, or 0. */
unsigned script_flag_of(struct span name);
const char *script_flag_name(unsigned flag);

/* Reads the first line, if it is "#!...". True: *body is the source without it, its line break
 * kept. False: the error is appended. */
bool script_read_flags(struct span source, struct span *body, unsigned *flags,
                       struct buffer *error);

/* "1b2c...", in any case. False: it is none. */
bool script_parse_sha(struct span text, unsigned char sha[SHA1_BYTES]);

struct script {
    unsigned char sha[SHA1_BYTES];
    bool is_loaded;   /* by SCRIPT LOAD: stays */
    struct list link; /* of those that are not loaded, the oldest first */
    atomic_uint holders;
    atomic_bool was_called;   /* since the store last looked for one that can go */
    atomic_uint stopped_runs; /* so many of the next begin in a stop: isolation.h */
    size_t length;
    char source[];
};

struct script_store {
    struct mutex mutex;
    struct sha_table table;
    struct list evaluated;
    size_t evaluated_count;
    atomic_uint_least64_t evicted; /* scripts of EVAL that made room for newer ones */
    size_t bytes;
};

void script_store_init(struct script_store *store);
void script_store_free(struct script_store *store);
void script_store_clear(struct script_store *store);
/* The caller holds what these answer, until script_release(). NULL: there is no such script. */
struct script *script_store_add(struct script_store *store, const unsigned char sha[SHA1_BYTES],
                                struct span source, bool is_loaded);
struct script *script_store_find(struct script_store *store, const unsigned char sha[SHA1_BYTES]);
void script_release(struct script *script);
bool script_store_has(struct script_store *store, const unsigned char sha[SHA1_BYTES]);
/* Whether the available memory allows script_store_add() for a new source of this length. A few MiB
 * of scripts always fit, so that clients can still run scripts that delete keys. */
bool script_store_fits(struct script_store *store, size_t length, bool is_loaded);

/* The slow half of script_note_call(). */
void script_store_renew(struct script_store *store, struct script **held);
/* The script that the caller holds is called: others go before it. */
static inline void script_note_call(struct script_store *store, struct script **held) {
    if (UNLIKELY(!atomic_load_explicit(&(*held)->was_called, memory_order_relaxed))) {
        script_store_renew(store, held);
    }
}

#endif
