/* Chooses and checks the names of a server's directories in `dir`. Startup, --check-config and the
 * switch to Redis all begin with this, so they find the same files.
 */
#ifndef TARN_SERVER_START_NAMES_H
#define TARN_SERVER_START_NAMES_H

#include "node/config/config.h"
#include "node/snapshot/directory_claim.h"
#include "node/snapshot/log_folder.h"

/* Completes the default of appendonly, which with save "" depends on the directory
 * (node/config/config_persistence.h). Appends a line that explains the result to NOTES. */
void start_names_settle_wal(struct config *config, const struct options *options,
                            struct buffer *notes);

/* Like directory_claim_choose(). log->is_there says whether the server has a WAL directory to open.
 * Changes no file. */
int start_names_choose(const struct options *options, struct directory_claim *claim,
                       struct disk *home, struct log_folder *log, struct buffer *report);

#endif
