/* Libraries of functions: their names and sources, as FUNCTION LOAD brought them. They are the
 * node's, not a slot's: the store that owns slot 0 has them, and its image carries them.
 *
 * Lifecycle: libraries_init(), libraries_clear(). One owner: that of the store.
 */
#ifndef TARN_STORE_LIBRARIES_H
#define TARN_STORE_LIBRARIES_H

#include "base/list.h"
#include "base/span.h"
#include "core/store/payload/rdb_form.h"

#include <stdatomic.h>
#include <stdint.h>

struct library {
    struct list link;
    struct span name; /* in the bytes behind, as the source */
    struct span source;
    char bytes[];
};

struct libraries {
    struct list list; /* in the order of their names */
    uint32_t count;
    size_t bytes;
    atomic_uint_least64_t version; /* grows with each change; any thread may read it */
};

void libraries_init(struct libraries *libraries);
void libraries_clear(struct libraries *libraries);
/* In the place of one with this name, if there is one. */
void libraries_put(struct libraries *libraries, struct span name, struct span source);
/* False: there was none. */
bool libraries_remove(struct libraries *libraries, struct span name);
const struct library *libraries_find(const struct libraries *libraries, struct span name);
/* Applies the effects library_put and library_delete. Without a source the library is deleted,
 * and without a name all libraries are. */
void libraries_change(struct libraries *libraries, struct span name, const struct span *source);
/* Takes over all that the other one has, which is empty then. */
void libraries_take(struct libraries *libraries, struct libraries *other);

/* FUNCTION DUMP's payload before its footer, and what RDB files hold: this byte and a string of
 * core/store/payload/rdb_form.h for each library. */
#define LIBRARY_OPCODE 0xF5
void library_dump_append(struct buffer *payload, struct span source);
/* Takes the next source from the front. It stands in the payload, or in the scratch until that is
 * used again. False: there is none that is right. */
bool library_dump_next(struct span *payload, struct rdb_scratch *scratch, struct span *source);

/* Letters, digits and underscores: what libraries and functions may be called. */
bool library_is_name(struct span name);
/* Reads the name in a source's first line, "#!lua name=mylib" (core/store/head_line.h). False: the
 * line is wrong, and Redis' error for it is appended. */
bool library_read_name(struct span source, struct buffer *name, struct buffer *error);

#endif
