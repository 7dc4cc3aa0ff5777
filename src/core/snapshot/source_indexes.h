/* Source indexes: the names of the search indexes that an import from Redis or Valkey has met.
 *
 * An import leaves such indexes out, because the modules' formats are private and change between
 * versions. No key is lost by that, so the import continues, and then reports this list.
 *
 * A zeroed struct is empty, and owns no memory. One thread at a time.
 */
#ifndef TARN_SNAPSHOT_SOURCE_INDEXES_H
#define TARN_SNAPSHOT_SOURCE_INDEXES_H

#include "base/span.h"

#include <stdint.h>
#include <stdio.h>

#define SOURCE_INDEXES_MAX 32
#define SOURCE_INDEX_NAME_BYTES_MAX ((size_t)64)

/* The beginning of a name. */
struct source_index {
    size_t length; /* of the whole name */
    char bytes[SOURCE_INDEX_NAME_BYTES_MAX];
};

struct source_indexes {
    struct source_index names[SOURCE_INDEXES_MAX];
    size_t count;
    bool has_unnamed; /* indexes that do not fit, or whose names could not be found */
};

static inline bool source_indexes_are_empty(const struct source_indexes *list) {
    return list->count == 0 && !list->has_unnamed;
}

struct source_index source_index_named(struct span name);
void source_indexes_add(struct source_indexes *list, const struct source_index *index);
void source_indexes_remove(struct source_indexes *list, const struct source_index *index);

/* Writes the names and the user's next step, unless the list is empty. */
void source_indexes_print(const struct source_indexes *list, FILE *file);
/* Writes the same to the server log. */
void source_indexes_log(const struct source_indexes *list);

#endif
