/* Undo folder: BASES_FOLDER in `dir`, with the earlier snapshots that the undo window keeps.
 *
 *   oplog_sync_wait(), undo_folder_keep()  before a new snapshot takes the name of the last one
 *   bases_list(), undo_window_fit()        which bases stay
 *   undo_folder_clean(), oplog_trim()      the others go
 *
 * A crash may come at any point. A file that it leaves is either a base, or bases_list() leaves it
 * out and the next cleaning removes it. The folder may be that of another application: only files
 * with our names and our content are removed, and never the folder.
 *
 * `home` is `dir`. Any thread; blocks. The functions answer 0 or a negative errno.
 */
#ifndef TARN_SAVING_UNDO_FOLDER_H
#define TARN_SAVING_UNDO_FOLDER_H

#include "core/undo/bases.h"

/* Gives the last snapshot a second name in the folder, durably, and drops it from the system's
 * cache. Does nothing if there is no such snapshot. */
int undo_folder_keep(const struct disk *home, const char *snapshot);

/* Removes the kept snapshots that are not in the list. The second name of BASE_LAST stays. */
int undo_folder_clean(const struct disk *home, const struct bases *bases);

#endif
