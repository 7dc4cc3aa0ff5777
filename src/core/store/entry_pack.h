/* The list pack that stands in an entry, and changes of it: the entry is always as large as the
 * pack needs, and may move. One thread: the store's.
 */
#ifndef TARN_STORE_ENTRY_PACK_H
#define TARN_STORE_ENTRY_PACK_H

#include "base/structures/listpack.h"
#include "core/store/store.h"

/* A pack stays well below what its 32 bits of length can say, whatever the options allow: the limit
 * that Redis has. */
#define ENTRY_PACK_BYTES_MAX ((size_t)1 << 30)

static inline const unsigned char *entry_pack(const struct entry *entry) {
    return (const unsigned char *)entry_content(entry).bytes;
}

/* The pack gets a room of so many bytes. Answers where it is now. */
unsigned char *entry_pack_resize(struct store *store, struct table_cell *cell, size_t size_bytes);
/* As in base/structures/listpack.h. Text must not point into the pack. */
void entry_pack_insert(struct store *store, struct table_cell *cell, size_t position,
                       struct span text);
void entry_pack_replace(struct store *store, struct table_cell *cell, size_t position,
                        struct span text);
void entry_pack_delete(struct store *store, struct table_cell *cell, size_t position, size_t count);

/* What the entry holds becomes large: that address. */
void entry_pack_leave(struct store *store, struct table_cell *cell, const void *large);
/* The other way round: what was large is the caller's, to free it. */
void entry_pack_enter(struct store *store, struct table_cell *cell, struct span pack);

#endif
