#include "node/cluster/cluster_scripts.h"

#include "base/hash/hash.h"
#include "base/io/clock.h"
#include "base/io/disk_guard.h"
#include "base/io/offload.h"
#include "base/io/own_file.h"
#include "base/logger.h"
#include "base/memory.h"
#include "core/cluster/member/decisions/config/member_scripts.h"
#include "core/cluster/raft/fields.h"
#include "node/config/parts.h"
#include "node/worker/request/script_evidence.h"
#include "node/worker/request/session.h"

#include <errno.h>
#include <sys/uio.h>

#define FILE_NAME "unsafe-scripts"
#define TEMPORARY_NAME FILE_NAME ".tmp"
#define FILE_MAGIC OWN_FILE_MAGIC "SCR1"
#define MAGIC_BYTES 8
#define HEADER_BYTES 16
#define EXCHANGE_PERIOD_MS 100
/* A new version is saved at once. Newer times alone, and retries, wait for this period. */
#define SAVE_PERIOD_MS 60000

struct cluster_scripts {
    struct script_evidence *evidence;
    const struct disk *disk;
    struct disk_name directory; /* of the disk, for messages */
    struct offload *saver;
    uint64_t exchange_due_ms;
    uint64_t save_due_ms;
    uint64_t saved_version;
    /* The saver owns these two while it runs. */
    struct buffer encoded; /* the table, as it was last saved or loaded */
    int error;             /* of the last save */
};

/* ---- the file ---- */

/* Replaces the file atomically. Returns 0 or a negative errno. */
static int write_file(const struct disk *disk, const struct buffer *encoded) {
    int error = 0;
    struct disk_file *file = own_file_make(disk, TEMPORARY_NAME, OWN_FILE_MAGIC, &error);
    if (file == NULL) {
        return error;
    }
    char header[HEADER_BYTES] = FILE_MAGIC;
    bytes_store_u64(header + MAGIC_BYTES, checksum_bytes(buffer_span(encoded)));
    const struct iovec parts[] = {{.iov_base = header, .iov_len = sizeof(header)},
                                  {.iov_base = encoded->bytes, .iov_len = encoded->length}};
    error = disk->write(file, parts, encoded->length == 0 ? 1 : 2, 0);
    error = error != 0 ? error : disk->sync(file);
    disk->close(file);
    error = error != 0 ? error : disk->rename(disk->context, TEMPORARY_NAME, FILE_NAME);
    return error != 0 ? error : disk->sync_names(disk->context);
}

/* Saves the table if it differs from the file. Logs an error only when it first occurs. */
static void save(void *argument) {
    struct cluster_scripts *scripts = argument;
    struct buffer encoded = BUFFER_EMPTY;
    mutex_lock(&scripts->evidence->mutex);
    unsafe_scripts_write(&scripts->evidence->table, &encoded);
    mutex_unlock(&scripts->evidence->mutex);
    const bool is_deleted = encoded.length > 0 && disk_lacks(scripts->disk, FILE_NAME);
    if (scripts->error != 0 || is_deleted ||
        !span_equal(buffer_span(&encoded), buffer_span(&scripts->encoded))) {
        const int error = write_file(scripts->disk, &encoded);
        if (error != 0 && error != scripts->error) {
            log_warning("Cannot write %s/" FILE_NAME ": %s. Retrying every minute.",
                        scripts->directory.text, strerror(-error));
        }
        scripts->error = error;
    }
    buffer_free(&scripts->encoded);
    scripts->encoded = encoded;
}

/* Takes the table from the file's contents. Returns 0, or -EBADMSG if they are invalid. */
static int decode(struct cluster_scripts *scripts, struct span contents) {
    struct fields fields = {.rest = contents};
    const char *header = fields_take(&fields, HEADER_BYTES);
    if (header == NULL || memcmp(header, FILE_MAGIC, MAGIC_BYTES) != 0 ||
        bytes_load_u64(header + MAGIC_BYTES) != checksum_bytes(fields.rest) ||
        !unsafe_scripts_read(&scripts->evidence->table, fields.rest)) {
        return -EBADMSG;
    }
    buffer_append_span(&scripts->encoded, fields.rest);
    return 0;
}

/* Loads the file, if there is one. */
static void load(struct cluster_scripts *scripts) {
    const struct disk *disk = scripts->disk;
    int error = 0;
    struct disk_file *file = disk->open(disk->context, FILE_NAME, false, &error);
    if (file != NULL) {
        const size_t size_max = HEADER_BYTES + sizeof(struct unsafe_scripts);
        char *contents = memory_alloc(size_max);
        const int64_t length = disk->read(file, contents, size_max, 0);
        error = length < 0 ? (int)length : decode(scripts, span_of(contents, (size_t)length));
        memory_free(contents);
        disk->close(file);
    }
    if (error != 0 && error != -ENOENT) {
        log_warning("Ignoring %s/" FILE_NAME ": %s. Scripts that are unsafe to "
                    "shard are recorded again when they next run.",
                    scripts->directory.text,
                    error == -EBADMSG ? "the file is corrupt" : strerror(-error));
        scripts->error = error;
    }
}

/* ---- lifecycle ---- */

struct cluster_scripts *cluster_scripts_open(struct cluster_seat *seat) {
    struct cluster_scripts *scripts = memory_alloc_zeroed(sizeof(*scripts));
    scripts->evidence = script_evidence_new();
    scripts->disk = &seat->disk;
    scripts->directory = server_file_name(seat->server, CLUSTER_FOLDER);
    scripts->saver = offload_new(THREAD_SCRIPT_SAVER);
    seat->face.evidence = scripts->evidence;
    cluster_scripts_configure(seat);
    load(scripts);
    return scripts;
}

void cluster_scripts_close(struct cluster_scripts *scripts) {
    offload_free(scripts->saver);
    save(scripts);
    script_evidence_free(scripts->evidence);
    buffer_free(&scripts->encoded);
    memory_free(scripts);
}

void cluster_scripts_configure(struct cluster_seat *seat) {
    const int64_t seconds = seat->server->options->cluster.unsafe_scripts_window_seconds;
    atomic_store(&seat->face.evidence->window_ms, (uint64_t)seconds * 1000);
}

/* Updates the counts that INFO shows. */
static void count_entries(struct script_evidence *evidence, const struct map *map) {
    ASSERT_HELD(&evidence->mutex);
    const uint64_t now_ms = (uint64_t)clock_wall_ms();
    unsigned at_risk = 0;
    unsigned failing = 0;
    for (size_t i = 0; i < evidence->table.count; i++) {
        at_risk += unsafe_script_is_at_risk(&evidence->table.items[i], map);
        failing += unsafe_script_is_failing(&evidence->table.items[i], map, now_ms);
    }
    atomic_store(&evidence->at_risk_count, at_risk);
    atomic_store(&evidence->failing_count, failing);
}

void cluster_scripts_step(struct cluster_scripts *scripts, struct member *member, uint64_t now_ms) {
    struct script_evidence *evidence = scripts->evidence;
    if (now_ms < scripts->exchange_due_ms) {
        return;
    }
    scripts->exchange_due_ms = now_ms + EXCHANGE_PERIOD_MS;
    mutex_lock(&evidence->mutex);
    member_scripts_exchange(member, &evidence->table, atomic_load(&evidence->window_ms));
    count_entries(evidence, member_map(member));
    const uint64_t version = evidence->table.version;
    const bool is_used = version > 0 || evidence->table.count > 0;
    mutex_unlock(&evidence->mutex);
    member_scripts_send(member, false);
    if (is_used && (version != scripts->saved_version || now_ms >= scripts->save_due_ms) &&
        offload_wait(scripts->saver, 0)) {
        scripts->saved_version = version;
        scripts->save_due_ms = now_ms + SAVE_PERIOD_MS;
        offload_start(scripts->saver, save, scripts);
    }
}

void cluster_scripts_save_again(struct cluster_scripts *scripts) {
    scripts->save_due_ms = 0;
}

/* ---- CLUSTER UNSAFE-SCRIPTS ---- */

/* Writes the sample keys. A truncated key ends with three dots. */
static void reply_keys(struct reply *reply, const struct unsafe_access *access) {
    reply_array(reply, access->key_count);
    for (size_t i = 0; i < access->key_count; i++) {
        struct buffer key = BUFFER_EMPTY;
        buffer_append(&key, access->keys[i].bytes, access->keys[i].length);
        buffer_append_string(&key, access->keys[i].is_truncated ? "..." : "");
        reply_bulk(reply, buffer_span(&key));
        buffer_free(&key);
    }
}

/* Writes one entry as a map. */
static void reply_script(struct reply *reply, const struct unsafe_script *script,
                         const struct map *map) {
    reply_map(reply, 9);
    reply_bulk_string(reply, "db");
    reply_integer(reply, script->access.database);
    reply_bulk_string(reply, "type");
    reply_bulk_string(reply, script->is_function ? "function" : "script");
    reply_bulk_string(reply, "name");
    reply_bulk_string(reply, script->name);
    reply_bulk_string(reply, "reason");
    reply_bulk_string(reply, unsafe_reason_name(script->access.reason));
    reply_bulk_string(reply, "command");
    reply_bulk_string(reply, script->access.command);
    reply_bulk_string(reply, "keys");
    reply_keys(reply, &script->access);
    reply_bulk_string(reply, "at-risk");
    reply_integer(reply, unsafe_script_is_at_risk(script, map));
    reply_bulk_string(reply, "last-run-ms");
    reply_integer(reply, (int64_t)script->seen_ms);
    reply_bulk_string(reply, "last-failure-ms");
    reply_integer(reply, (int64_t)unsafe_script_failed_ms(script));
}

void cluster_scripts_command(struct session *session) {
    const struct cluster *cluster = session_node(session)->cluster;
    if (session->args_count == 3 && span_is(session->args[2], "reset")) {
        script_evidence_reset(cluster->evidence);
        reply_ok(session->reply);
        return;
    }
    if (session->args_count > 2) {
        reply_error(session->reply, "ERR syntax error");
        return;
    }
    struct unsafe_scripts *table =
        script_evidence_read(cluster->evidence, session->connection->user);
    reply_array(session->reply, table->count);
    for (size_t i = 0; i < table->count; i++) {
        reply_script(session->reply, &table->items[i], cluster->map);
    }
    memory_free(table);
}
