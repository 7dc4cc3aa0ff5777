/* The function libraries that a divergence loaded or deleted, each with its last change. Every
 * shard has its own libraries, so only the new primary of the same shard matters.
 *
 * Lifecycle: zeroed; diverged_libraries_free(). No I/O.
 */
#ifndef TARN_TOOLS_DIVERGED_LIBRARIES_H
#define TARN_TOOLS_DIVERGED_LIBRARIES_H

#include "core/commands/effect_codec.h"

struct diverged_library {
    struct buffer name;
    struct buffer source; /* empty: it was deleted */
    int64_t time_ms;
    int64_t written_ms; /* of the new primary's last change; 0: none */
    bool is_restored;
};

struct diverged_libraries {
    struct diverged_library *items;
    size_t count;
};

void diverged_libraries_free(struct diverged_libraries *libraries);
/* Takes a library record of the files. A flush deletes the libraries that they have named. */
void diverged_libraries_add(struct diverged_libraries *libraries, const struct effect *effect,
                            int64_t time_ms);
/* Takes a library record of the new primary. */
void diverged_libraries_seen(struct diverged_libraries *libraries, const struct effect *effect,
                             int64_t time_ms);
/* Whether the library still needs to be restored. */
bool diverged_library_is_due(const struct diverged_library *library, bool by_time);

#endif
