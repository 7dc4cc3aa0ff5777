/* Cold pass: shows many entries to a function that needs their values, and warms none. The pass
 * collects the cold entries, and reads their values in sorted runs. The pass waits for the disk, so
 * it is for rare work that cannot pause, such as DEBUG DIGEST.
 *
 * Lifecycle: set the first three fields; add entries; cold_pass_finish(). The store must not change
 * meanwhile. One thread: the store's.
 */
#ifndef TARN_STORE_COLD_PASS_H
#define TARN_STORE_COLD_PASS_H

#include "base/buffer.h"
#include "core/store/store.h"

/* The collected values are read once they have so many bytes. */
#define COLD_PASS_BYTES ((size_t)8 * 1024 * 1024)

struct cold_pass {
    const struct store *store;
    /* Gets each entry, or a warm copy that lasts until the function returns, in any order. */
    void (*visit)(const struct entry *entry, void *context);
    void *context;

    struct buffer entries; /* addresses of the cold entries that wait */
    size_t value_bytes;
};

/* Adds all entries of the table, which may be NULL. */
void cold_pass_add(struct cold_pass *pass, const struct table *table);
/* Visits the entries that still wait. More entries may be added afterwards. */
void cold_pass_finish(struct cold_pass *pass);

#endif
