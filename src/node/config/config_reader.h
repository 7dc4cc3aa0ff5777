/* The config reader finds out whether the config file, its includes or the ACL file have changed,
 * and reads them again if so. It does that on a helper thread, because its callers have stopped all
 * workers, and must not keep them waiting for a hung disk.
 *
 * Thread: one at a time.
 */
#ifndef TARN_CONFIG_CONFIG_READER_H
#define TARN_CONFIG_CONFIG_READER_H

#include "node/config/config.h"
#include "node/config/file_stamps.h"

/* The result of one reading. A part whose files have not changed is empty. */
struct config_reading {
    bool has_config;
    struct config *fresh; /* NULL if the config file cannot be read */

    bool has_users;
    int users_error; /* why the ACL file cannot be read, or 0 */
    struct buffer users_text;
    struct file_stamps users_stamps;
};

struct config_reader;

/* CONFIG must outlive the reader. The thread starts with the first reading. */
struct config_reader *config_reader_new(const struct config *config);
/* Waits for the thread. READER may be NULL. */
void config_reader_free(struct config_reader *reader);

/* Reads the files that differ from the configuration's stamps, and waits at most WAIT_MS for that;
 * UINT64_MAX means no limit. Returns NULL if the time has run out. Calls with a limit then return
 * NULL at once, until the disk responds. Release any other result. */
const struct config_reading *config_reader_read(struct config_reader *reader, uint64_t wait_ms);
/* Frees the last result. */
void config_reader_release(struct config_reader *reader);

/* Loads the sources again on the calling thread, skipping invalid lines. Returns NULL if there is
 * no file to read. Free the result with config_sources_free(). */
struct config *config_load_leniently(const struct config *config);

#endif
