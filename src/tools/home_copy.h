/* Home copy: a copy of a server's data as it is before a cut, in a new folder "before-cut-TIME" of
 * its `dir`. A server can start there.
 *
 * The copy reaches back to the last base before the cut. Snapshots, and segments that the cut
 * removes, are hard links where that is possible. The log between that base and the cut is copied.
 * The folder gets its name when all of it is on the disk.
 */
#ifndef TARN_TOOLS_HOME_COPY_H
#define TARN_TOOLS_HOME_COPY_H

#include "tools/log_home.h"

/* position: of the cut. 0, and `name` is the folder's; or a negative errno, and no folder is
 * left. */
int home_copy_make(const struct log_home *home, const struct bases *bases, uint64_t position,
                   char name[DISK_NAME_BYTES_MAX]);

#endif
