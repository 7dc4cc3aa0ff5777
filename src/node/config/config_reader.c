#include "node/config/config_reader.h"

#include "base/io/files.h"
#include "base/io/offload.h"
#include "base/memory.h"
#include "node/config/config_loading.h"
#include "node/config/config_users.h"

#include <errno.h>

struct config_reader {
    const struct config *config; /* the thread uses only fields that do not change after startup */
    struct offload *thread;
    /* The thread owns these fields during a reading. */
    struct file_stamps config_stamps;
    struct config_reading reading;
};

/* Whether the configuration has a file that can be read a second time. */
static bool has_file(const struct config *config) {
    return config->file[0] != '\0' && !config->has_read_pipe;
}

struct config *config_load_leniently(const struct config *config) {
    if (!has_file(config)) {
        return NULL;
    }
    struct config *fresh = config_sources_new(config);
    struct buffer ignored = BUFFER_EMPTY;
    fresh->rejects_pipes = true;
    fresh->skips_errors = true;
    if (config_load(fresh, &ignored, &ignored) == CONFIG_REQUEST_FAIL) {
        config_sources_free(fresh);
        fresh = NULL;
    }
    buffer_free(&ignored);
    return fresh;
}

/* Reads the ACL file. After an error the stamps are empty, so that the next reading tries again. */
static void read_users(const char *path, struct config_reading *reading) {
    file_stamps_free(&reading->users_stamps);
    file_stamps_add(&reading->users_stamps, path);
    const enum file_status status =
        file_read_whole(path, USERS_FILE_BYTES_MAX, &reading->users_text);
    if (status != FILE_DONE) {
        reading->users_error = status == FILE_TOO_LARGE ? EFBIG : errno;
        file_stamps_free(&reading->users_stamps);
    }
}

/* Runs one reading on the helper thread. */
static void read_changed_files(void *argument) {
    struct config_reader *reader = argument;
    struct config_reading *reading = &reader->reading;
    const char *path = reader->config->options->server.aclfile;
    reading->has_config =
        has_file(reader->config) && !file_stamps_are_current(&reader->config_stamps);
    if (reading->has_config) {
        reading->fresh = config_load_leniently(reader->config);
    }
    reading->has_users = path[0] != '\0' && !file_stamps_are_current(&reading->users_stamps) &&
                         !config_is_pipe(path);
    if (reading->has_users) {
        read_users(path, reading);
    }
}

struct config_reader *config_reader_new(const struct config *config) {
    struct config_reader *reader = memory_alloc_zeroed(sizeof(*reader));
    reader->config = config;
    reader->thread = offload_new(THREAD_BACKGROUND);
    return reader;
}

void config_reader_free(struct config_reader *reader) {
    if (reader != NULL) {
        offload_free(reader->thread);
        config_reader_release(reader);
        memory_free(reader);
    }
}

const struct config_reading *config_reader_read(struct config_reader *reader, uint64_t wait_ms) {
    const struct config *config = reader->config;
    if (!offload_wait(reader->thread, wait_ms == UINT64_MAX ? UINT64_MAX : 0)) {
        return NULL;
    }
    /* A result that came too late may be older than a reload, so it is not used. */
    config_reader_release(reader);
    if (has_file(config) || config->options->server.aclfile[0] != '\0') {
        file_stamps_copy(&reader->config_stamps, &config->stamps);
        file_stamps_copy(&reader->reading.users_stamps, &config->edits.users.stamps);
        offload_start(reader->thread, read_changed_files, reader);
    }
    return offload_wait(reader->thread, wait_ms) ? &reader->reading : NULL;
}

void config_reader_release(struct config_reader *reader) {
    if (reader->reading.fresh != NULL) {
        config_sources_free(reader->reading.fresh);
    }
    buffer_free(&reader->reading.users_text);
    file_stamps_free(&reader->reading.users_stamps);
    file_stamps_free(&reader->config_stamps);
    reader->reading = (struct config_reading){0};
}
