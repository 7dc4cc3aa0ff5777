/* Snapshot save: writes the images of a whole store into a snapshot file, all at
 * SNAPSHOT_OWN_POSITION. For who has the store to himself, and may wait for the disk. Thread: the
 * store's.
 */
#ifndef TARN_EXECUTE_SNAPSHOT_SAVE_H
#define TARN_EXECUTE_SNAPSHOT_SAVE_H

#include "core/snapshot/snapshot_writer.h"
#include "core/store/store.h"

/* has_access: as in struct cut_plan. What goes wrong, the writer's end tells. */
void snapshot_save_store(struct snapshot_writer *writer, struct store *store, bool has_access);

#endif
