/* Diverged folder: the divergence files of a node, and which of them belong together.
 *
 * Files that follow each other in the log are one divergence: a chain. Lifecycle:
 * diverged_folder_open(), then diverged_folder_close() if it answered EX_OK. Functions that answer
 * an int answer an exit code, and have said on standard error what is wrong. Blocks.
 */
#ifndef TARN_TOOLS_DIVERGED_FOLDER_H
#define TARN_TOOLS_DIVERGED_FOLDER_H

#include "base/io/disk.h"
#include "core/oplog/divergence.h"
#include "core/replication/lineage.h"
#include "tools/diverged_changes.h"

struct diverged_folder {
    struct disk disk;
    struct divergence_files files;
    struct buffer report;
};

int diverged_folder_open(struct diverged_folder *folder, const char *path);
void diverged_folder_close(struct diverged_folder *folder);

/* A divergence: its files, oldest first, as indexes. The caller frees them. */
struct diverged_chain {
    size_t *files;
    size_t count;
};

/* The chain that has this file. */
void diverged_chain_of(const struct diverged_folder *folder, size_t file,
                       struct diverged_chain *chain);
/* The same by the file's name; NULL: the newest file that is no copy of a slot, if there is one. */
int diverged_chain_find(const struct diverged_folder *folder, const char *name,
                        struct diverged_chain *chain);
/* Where the chain goes on from: a history that begins with it goes on from its parent. */
struct lineage_part diverged_chain_fork(const struct diverged_folder *folder,
                                        const struct diverged_chain *chain);

int diverged_chain_read(struct diverged_folder *folder, const struct diverged_chain *chain,
                        divergence_frame frame, void *context);
/* What the chain changed, finished. The caller frees it, whatever was answered. */
int diverged_chain_changes(struct diverged_folder *folder, const struct diverged_chain *chain,
                           struct diverged_changes **changes);

#endif
