/* Redis files: the RDB files that replicas which are redis-servers, and tools, begin with. Each is
 * made of a snapshot that was begun after it was asked for, on a thread of its own; all who asked
 * before it was begun share it. It has no name: with its last reader, or the process, it is gone.
 *
 * Lifecycle: redis_files_new(), redis_files_end() while the workers still run and saving.h's thread
 * has not been freed, redis_files_free() when nobody reads any more. Thread: any, but for these
 * three, which are of one.
 */
#ifndef TARN_SAVING_REDIS_FILES_H
#define TARN_SAVING_REDIS_FILES_H

#include "base/buffer.h"
#include "core/replication/redis_feed.h"
#include "node/config/parts.h"

struct redis_files;

/* progress: a file is ready, or could not be made. Called by the thread. NULL: errno says why
 * not. */
struct redis_files *redis_files_new(struct server *server, void (*progress)(void *context),
                                    void *context);
/* Breaks off what is being made, ends the thread. What is asked for afterwards has failed. */
void redis_files_end(struct redis_files *files);
void redis_files_free(struct redis_files *files);

enum redis_file_kind {
    REDIS_FILE_OF_REDIS,
    REDIS_FILE_OF_VALKEY, /* of version 9 or later */
    REDIS_FILE_OF_BACKUP, /* the first kind, with the definitions of search indexes */
    REDIS_FILE_WITHOUT_KEYS,
};

/* Answers the file's number, for the functions below. */
uint64_t redis_files_ask(struct redis_files *files, enum redis_file_kind kind);
/* READY: it holds what the log does before that position. */
enum redis_feed_file redis_files_look(struct redis_files *files, uint64_t number,
                                      uint64_t *position, uint64_t *length);
/* Appends the cause for which a file has FAILED, if that is known. */
void redis_files_explain(struct redis_files *files, uint64_t number, struct buffer *cause);
/* Appends bytes of one that is READY. False: it cannot be read. */
bool redis_files_read(struct redis_files *files, uint64_t number, uint64_t offset, size_t most,
                      struct buffer *out);
/* Once for each time it was asked for. */
void redis_files_release(struct redis_files *files, uint64_t number);

#endif
