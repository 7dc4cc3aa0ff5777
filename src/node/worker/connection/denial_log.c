#include "node/worker/connection/denial_log.h"

#include "base/io/clock.h"
#include "base/io/mutex_ranks.h"
#include "base/memory.h"
#include "base/units.h"
#include "node/worker/connection/client_info.h"
#include "node/worker/request/session.h"

#include <string.h>

struct denial_entry {
    struct list link;
    enum denial_reason reason;
    const char *context;
    struct buffer object;
    struct buffer user;
    struct buffer client;
    int64_t count;
    int64_t id;
    int64_t created_ms;
    int64_t updated_ms;
};

static void free_entry(struct denial_entry *entry) {
    buffer_free(&entry->object);
    buffer_free(&entry->user);
    buffer_free(&entry->client);
    memory_free(entry);
}

/* Takes ENTRY out of the log and frees it. With the mutex. */
static void drop_entry(struct denial_log *log, struct denial_entry *entry) {
    ASSERT_HELD(&log->mutex);
    list_remove(&entry->link);
    log->count--;
    free_entry(entry);
}

/* Drops the oldest entries until COUNT are left at most. With the mutex. */
static void trim(struct denial_log *log, int64_t count) {
    ASSERT_HELD(&log->mutex);
    while (log->count > count) {
        drop_entry(log, LIST_ENTRY(log->entries.previous, struct denial_entry, link));
    }
}

void denial_log_init(struct denial_log *log) {
    *log = (struct denial_log){.count = 0};
    mutex_init(&log->mutex, MUTEX_DENIAL_LOG);
    list_init(&log->entries);
}

void denial_log_free(struct denial_log *log) {
    mutex_lock(&log->mutex);
    trim(log, 0);
    mutex_unlock(&log->mutex);
    mutex_destroy(&log->mutex);
}

static const char *context_of(const struct connection *connection) {
    if ((connection->flags & CONNECTION_IN_SCRIPT) != 0) {
        return "lua";
    }
    bool is_in_exec = (connection->flags & CONNECTION_IN_EXEC) != 0;
    return is_in_exec || connection_in_multi(connection) ? "multi" : "toplevel";
}

/* An entry without its client. */
static struct denial_entry *make_entry(const struct denial_note *note, const char *context) {
    struct denial_entry *entry = memory_alloc_zeroed(sizeof(*entry));
    entry->reason = note->reason;
    entry->context = context;
    entry->count = 1;
    entry->created_ms = clock_wall_ms();
    entry->updated_ms = entry->created_ms;
    buffer_append_span(&entry->object, quoted_part(note->object, DENIAL_LOG_TEXT_BYTES_MAX));
    buffer_append_span(&entry->user, quoted_part(note->user, DENIAL_LOG_TEXT_BYTES_MAX));
    return entry;
}

/* A recent entry about the same refusal as ENTRY, or NULL. With the mutex. */
static struct denial_entry *find_equal(const struct denial_log *log,
                                       const struct denial_entry *entry) {
    ASSERT_HELD(&log->mutex);
    struct list *link = log->entries.next;
    for (int i = 0; i < DENIAL_LOG_MERGED_ENTRIES && link != &log->entries; i++) {
        struct denial_entry *old = LIST_ENTRY(link, struct denial_entry, link);
        if (old->reason == entry->reason && strcmp(old->context, entry->context) == 0 &&
            entry->updated_ms - old->updated_ms <= DENIAL_LOG_MERGED_MS &&
            span_equal(buffer_span(&old->object), buffer_span(&entry->object)) &&
            span_equal(buffer_span(&old->user), buffer_span(&entry->user))) {
            return old;
        }
        link = link->next;
    }
    return NULL;
}

/* Counts the refusal, and takes its entry into the log, which keeps COUNT_MAX entries. */
static void add_entry(struct denial_log *log, struct denial_entry *entry, int64_t count_max) {
    atomic_fetch_add(&log->totals[entry->reason], 1);
    mutex_lock(&log->mutex);
    struct denial_entry *old = find_equal(log, entry);
    entry->id = old == NULL ? log->next_id++ : old->id;
    if (old != NULL) {
        entry->count += old->count;
        entry->created_ms = old->created_ms;
        drop_entry(log, old);
    }
    list_push_front(&log->entries, &entry->link);
    log->count++;
    trim(log, count_max);
    mutex_unlock(&log->mutex);
}

void denial_log_add(struct worker *worker, const struct connection *connection,
                    const struct denial_note *note) {
    struct denial_entry *entry = make_entry(note, context_of(connection));
    client_info_append_running(&entry->client, worker, connection);
    add_entry(&worker->node->denials, entry, worker->node->options->acllog_max_len);
}

void denial_log_add_http(struct denial_log *log, struct span user, const char *address,
                         int64_t count_max) {
    const struct denial_note note = {DENIED_LOGIN, span_of_string("HTTP"), user};
    struct denial_entry *entry = make_entry(&note, "toplevel");
    /* Client libraries expect these fields. */
    buffer_format(
        &entry->client,
        "id=0 addr=%s laddr= fd=-1 name= age=0 idle=0 flags=N db=0 sub=0 psub=0 ssub=0 "
        "multi=-1 watch=0 qbuf=0 qbuf-free=0 argv-mem=0 multi-mem=0 rbs=0 rbp=0 obl=0 oll=0 "
        "omem=0 tot-mem=0 events=r cmd=NULL user=default redir=-1 resp=2",
        address);
    add_entry(log, entry, count_max);
}

static void reply_text(struct reply *reply, const char *name, struct span text) {
    reply_bulk_string(reply, name);
    reply_bulk(reply, text);
}

static void reply_number(struct reply *reply, const char *name, int64_t number) {
    reply_bulk_string(reply, name);
    reply_integer(reply, number);
}

static void reply_entry(struct reply *reply, const struct denial_entry *entry, int64_t now_ms) {
    static const char *const reasons[DENIAL_REASONS] = {
        [DENIED_DATABASE] = "database", [DENIED_COMMAND] = "command",
        [DENIED_KEY] = "key",           [DENIED_CHANNEL] = "channel",
        [DENIED_LOGIN] = "auth",        [DENIED_CERTIFICATE] = "tls-cert",
    };
    const size_t fields = 10;
    reply_map(reply, fields);
    reply_number(reply, "count", entry->count);
    reply_text(reply, "reason", span_of_string(reasons[entry->reason]));
    reply_text(reply, "context", span_of_string(entry->context));
    reply_text(reply, "object", buffer_span(&entry->object));
    reply_text(reply, "username", buffer_span(&entry->user));
    reply_bulk_string(reply, "age-seconds");
    reply_double(reply, (double)(now_ms - entry->updated_ms) / MS_PER_SECOND);
    reply_text(reply, "client-info", buffer_span(&entry->client));
    reply_number(reply, "entry-id", entry->id);
    reply_number(reply, "timestamp-created", entry->created_ms);
    reply_number(reply, "timestamp-last-updated", entry->updated_ms);
}

void denial_log_reply(struct denial_log *log, int64_t count, struct reply *reply) {
    mutex_lock(&log->mutex);
    int64_t now_ms = clock_wall_ms();
    count = count < 0 ? 0 : count < log->count ? count : log->count;
    reply_array(reply, (size_t)count);
    for (struct list *link = log->entries.next; count-- > 0; link = link->next) {
        reply_entry(reply, LIST_ENTRY(link, struct denial_entry, link), now_ms);
    }
    mutex_unlock(&log->mutex);
}

void denial_log_clear(struct denial_log *log) {
    mutex_lock(&log->mutex);
    trim(log, 0);
    mutex_unlock(&log->mutex);
}

void denial_log_reset_totals(struct denial_log *log) {
    for (size_t i = 0; i < DENIAL_REASONS; i++) {
        atomic_store(&log->totals[i], 0);
    }
}
