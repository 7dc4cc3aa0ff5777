/* Slot files: the divergence files that hold all keys of a slot that went to another shard, as
 * RESTORE commands. They have no WAL offset, so a replay cannot tell lost writes from old data.
 *
 * The functions block, and report errors on standard error.
 */
#ifndef TARN_TOOLS_DIVERGED_SLOTS_H
#define TARN_TOOLS_DIVERGED_SLOTS_H

#include "base/io/disk.h"

/* Whether this is the name of a slot file. */
bool diverged_slots_match(const char *name);
/* Whether the directory has a slot file. */
bool diverged_slots_exist(const struct disk *disk);
/* Prints a line for the named slot file, or for all if NAME is NULL. With BY_KEY, prints a line for
 * each key instead. Returns an exit code. */
int diverged_slots_print(const struct disk *disk, const char *name, bool by_key);
/* Explains on standard error how to restore the keys. */
void diverged_slots_advise(void);

#endif
