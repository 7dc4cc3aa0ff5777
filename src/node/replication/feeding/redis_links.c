#include "node/replication/feeding/redis_links.h"

#include "base/logger.h"
#include "base/memory.h"
#include "core/replication/lag.h"
#include "core/replication/redis_padding.h"
#include "node/replication/feeding/link_socket.h"
#include "node/replication/feeding/replica_links.h"
#include "node/snapshot/redis_files.h"
#include "node/snapshot/replication.h"
#include "node/worker/state/worker.h"

#define READ_BYTES ((size_t)16 * 1024)

/* A question of core/replication/quorum.h, as the GETACK that begins at this offset. */
struct question {
    uint64_t number;
    uint64_t offset;
};

struct link {
    struct link_socket socket; /* in redis_links.links */
    struct redis_links *links;

    /* What was asked for. */
    bool is_old;
    bool wants_file;
    bool accepts_stale; /* a file from a replica whose primary is down */
    enum redis_file_kind file_kind;
    bool has_offset;
    char id[REDIS_ID_BYTES + 1];
    uint64_t offset;

    struct redis_feed *feed;         /* NULL: waits for a log */
    struct redis_stream *own_stream; /* if is_backup(); or NULL */
    uint64_t file;                   /* number of what it begins with, or 0 */
    uint64_t reserved;               /* the file will be of this position, or a later one */
    int64_t soft_since_ms; /* since when it is behind by more than the soft limit; 0: it is not */
    struct lag lag;
    struct question question; /* that is under way; number 0: none is */
    uint64_t answered;        /* the last one that it has answered */
    int64_t behind_ms;        /* since when it has not acknowledged all of the log; 0: it has */
    bool was_in_stream;
};

struct redis_links {
    struct replicator *replicator;
    struct server *server;
    struct served_log log;
    struct redis_files *files;   /* NULL: none has been asked for */
    struct redis_stream *stream; /* NULL: nobody has begun to read one */
    uint64_t lineage_changes;    /* that the stream is of */
    bool is_resumable;           /* a replica knows the stream's id, and may come back */
    int64_t deserted_ms;         /* when the last link ended */
    struct list links;
    uint32_t count;
    int64_t pinged_ms;
    struct question question; /* the last */
    uint64_t asked;           /* position up to which replicas have been asked what they hold */
};

/* ---- what a feed asks ---- */

static uint64_t log_end(const struct link *link) {
    return oplog_written_position(link->links->log.log);
}

static uint64_t source_end(void *context) {
    return log_end(context);
}

static void file_is_ready(void *context) {
    loop_wake(((struct redis_links *)context)->replicator->loop);
}

static enum redis_feed_file source_file(void *context, uint64_t *position, uint64_t *length) {
    struct link *link = context;
    struct redis_links *links = link->links;
    if (links->files == NULL) {
        links->files = redis_files_new(links->server, file_is_ready, links);
    }
    if (links->files == NULL) {
        return REDIS_FILE_FAILED;
    }
    if (link->file == 0) {
        link->reserved = oplog_written_position(links->log.log);
        link->file = redis_files_ask(links->files, link->file_kind);
    }
    enum redis_feed_file state = redis_files_look(links->files, link->file, position, length);
    if (state == REDIS_FILE_READY && link->file_kind == REDIS_FILE_WITHOUT_KEYS) {
        *position = link->reserved;
    }
    return state;
}

static bool source_file_read(void *context, uint64_t offset, size_t most, struct buffer *out) {
    struct link *link = context;
    return redis_files_read(link->links->files, link->file, offset, most, out);
}

static void source_file_error(void *context, struct buffer *cause) {
    const struct link *link = context;
    if (link->file != 0) {
        redis_files_explain(link->links->files, link->file, cause);
    }
}

static void source_file_end(void *context) {
    struct link *link = context;
    if (link->file != 0) {
        redis_files_release(link->links->files, link->file);
        link->file = 0;
    }
}

/* Whether the link gets only a file and no offset, as `redis-cli --rdb` does. */
static bool is_backup(const struct link *link) {
    return link->is_old && link->wants_file;
}

/* Others that read the stream. */
static bool has_readers(const struct redis_links *links) {
    LIST_FOR_EACH(at, &links->links) {
        const struct link *link = LIST_ENTRY(at, struct link, socket.list);
        if (link->feed != NULL && redis_feed_stream(link->feed) == links->stream) {
            return true;
        }
    }
    return false;
}

/* A stream that nobody reads is replaced: counting up to the position would take as long as
 * sending. A backup does not start the shared stream, because the log is not padded for a
 * backup. */
static struct redis_stream *source_stream(void *context, uint64_t position) {
    struct link *link = context;
    struct redis_links *links = link->links;
    if (is_backup(link)) {
        ASSERT(link->own_stream == NULL);
        link->own_stream = redis_stream_new(position);
        return link->own_stream;
    }
    if (links->stream != NULL && !has_readers(links) &&
        redis_stream_end(links->stream).position != position) {
        redis_stream_free(links->stream);
        links->stream = NULL;
    }
    if (links->stream == NULL) {
        links->stream = redis_stream_new(position);
        links->is_resumable = false;
        links->asked = 0;
        links->question.number = 0;
        replication_lineage_changes(links->server->replication, &links->lineage_changes);
    }
    links->is_resumable |= !link->is_old;
    return links->stream;
}

/* Has the log padded while a stream exists, or a link waits for the file that a stream will follow.
 * No Sentinel watches a cluster, so its log needs no padding. */
static void update_padding(struct redis_links *links) {
    bool is_wanted = links->stream != NULL;
    LIST_FOR_EACH(at, &links->links) {
        const struct link *link = LIST_ENTRY(at, struct link, socket.list);
        is_wanted |= link->feed != NULL && !is_backup(link);
    }
    if (links->log.log != NULL && links->server->node.cluster == NULL) {
        oplog_set_padding(links->log.log, is_wanted ? redis_padding_add_note : NULL);
    }
}

/* Adds a command that is not from the log to the stream. The log then owes as many bytes. */
static void add_extra(struct redis_links *links, enum redis_extra extra) {
    const uint64_t before = redis_stream_end(links->stream).offset;
    redis_stream_add(links->stream, extra);
    oplog_owe_padding(links->log.log, redis_stream_end(links->stream).offset - before);
}

/* The log still holds what follows the offset. */
static bool is_known(const struct link *link) {
    const struct redis_links *links = link->links;
    struct redis_cursor cursor;
    if (!link->has_offset || links->stream == NULL ||
        strcmp(link->id, redis_stream_id(links->stream)) != 0) {
        return false;
    }
    bool is_there =
        redis_cursor_at_offset(&cursor, links->stream, link->offset) &&
        cursor.at.position >= replication_log_start(links->server->replication, links->log.log);
    redis_cursor_close(&cursor);
    return is_there;
}

static void feed_begin(struct link *link) {
    struct redis_links *links = link->links;
    struct redis_feed_plan plan = {
        .source = {.context = link,
                   .log = links->log.folder,
                   .end = source_end,
                   .file = source_file,
                   .file_read = source_file_read,
                   .file_error = source_file_error,
                   .file_end = source_file_end,
                   .stream = source_stream},
        .is_old = link->is_old,
        .wants_file = link->wants_file,
        .now_ms = links->replicator->now_ms,
    };
    if (is_known(link)) {
        plan.stream = links->stream;
        plan.offset = link->offset;
    }
    link->feed = redis_feed_new(&plan);
    update_padding(links); /* before the feed asks for its file */
    struct redis_feed_figures figures;
    redis_feed_figures_read(link->feed, &figures);
    replication_count_sync(links->server->replication, figures.is_whole ? PLAN_RESET : PLAN_GO_ON,
                           link->has_offset);
    log_notice("Replica %s:%u (Redis protocol) %s", link->socket.address, link->socket.port,
               figures.is_whole ? "is starting a full sync from an RDB file"
                                : "is resuming with a partial sync");
}

/* ---- begin and end ---- */

static void report(const struct link *link, const struct quorum_member *member) {
    quorum_report(&link->links->server->node.quorum, link->socket.number, member);
}

/* Logs why the link ends, and frees it. */
static void link_close(struct link_socket *socket) {
    struct link *link = LIST_ENTRY(socket, struct link, socket);
    struct redis_links *links = link->links;
    const char *reason = link->socket.reason;
    if (reason[0] == '\0' && link->feed != NULL) {
        reason = redis_feed_reason(link->feed);
    }
    log_notice("Connection to replica %s:%u closed: %s", link->socket.address, link->socket.port,
               reason[0] == '\0' ? "the requested transfer is complete" : reason);
    redis_feed_free(link->feed);
    redis_stream_free(link->own_stream);
    link_socket_close(socket);
    links->count--;
    links->deserted_ms = links->replicator->now_ms;
    memory_free(link);
}

/* ---- the beginning ---- */

struct arrival {
    struct link_arrival of;
    struct link link; /* as it begins */
};

static void link_begin(struct link_arrival *of, uint32_t number) {
    struct redis_links *links = replica_links_redis(of->replicator->replica_links);
    struct link *link = memory_alloc(sizeof(*link));
    *link = ((const struct arrival *)of)->link;
    link->links = links;
    link_socket_begin(&link->socket, of, number, &links->links);
    links->count++;
    log_notice("Replica %s:%u asks for synchronization", link->socket.address, link->socket.port);
}

struct detachment *redis_links_offer(struct replicator *replicator,
                                     const struct redis_offer *offer) {
    const struct connection *connection = offer->connection;
    const struct replica_words *words = connection->replica_words;
    struct arrival *arrival = memory_alloc_zeroed(sizeof(*arrival));
    struct link *link = &arrival->link;
    link_arrival_init(&arrival->of, replicator, connection, offer->is_old ? "sync" : "replconf");
    arrival->of.begin = link_begin;
    link->is_old = offer->is_old;
    if (offer->has_offset && offer->id.length == REDIS_ID_BYTES) {
        memcpy(link->id, offer->id.bytes, REDIS_ID_BYTES);
        link->has_offset = true;
        link->offset = offer->offset;
    }
    if (words != NULL) {
        link->wants_file = words->wants_file;
        link->accepts_stale = words->wants_file && words->accepts_stale;
        link->file_kind = words->without_keys ? REDIS_FILE_WITHOUT_KEYS
                          : words->is_valkey  ? REDIS_FILE_OF_VALKEY
                          : words->wants_file ? REDIS_FILE_OF_BACKUP
                                              : REDIS_FILE_OF_REDIS;
    }
    return &arrival->of.detachment;
}

/* ---- a link's step ---- */

/* Each link has one question under way, since the next one may be put before it is answered. */
static void take_question(struct link *link) {
    const struct question *last = &link->links->question;
    if (link->question.number == 0 && last->number > link->answered) {
        link->question = *last;
    }
}

static void note_answers(struct link *link, uint64_t acknowledged) {
    take_question(link);
    while (link->question.number != 0 && acknowledged >= link->question.offset) {
        link->answered = link->question.number;
        link->question.number = 0;
        take_question(link);
    }
}

/* Tells the quorum of the replica's last REPLCONF ACK. A redis-server acknowledges only commands
 * that it has run. */
static void heard(struct link *link) {
    struct redis_feed_figures figures;
    redis_feed_figures_read(link->feed, &figures);
    note_answers(link, figures.acknowledged);
    report(link, &(struct quorum_member){
                     .is_connected = link->was_in_stream && !link->is_old,
                     .written = figures.heard.position,
                     .synced = figures.synced.position,
                     .applied = figures.heard.position,
                     .answered = link->answered,
                     .heard_ms = figures.heard_ms,
                 });
}

static void link_read(struct link *link) {
    char place[READ_BYTES];
    struct span bytes;
    while (link->socket.stream.is_readable && link->socket.reason == NULL &&
           link_socket_read(&link->socket, place, sizeof(place), &bytes)) {
        if (link->feed == NULL) {
            /* Nothing that it says before is of interest. */
            link->socket.stream.is_readable = false;
            return;
        }
        if (!redis_feed_receive(link->feed, bytes, link->links->replicator->now_ms)) {
            link->socket.reason = "";
        }
        heard(link);
    }
}

/* Fills and sends about BYTES_MAX, as far as the socket takes it. True: there is more. */
static bool link_write(struct link *link, size_t bytes_max) {
    uint64_t sent_max = link->socket.stream.sent_bytes + bytes_max;
    bool goes_on = true;
    while (link->socket.reason == NULL && !link->socket.stream.is_full &&
           link->socket.stream.sent_bytes < sent_max) {
        if (redis_feed_stage(link->feed) >= REDIS_FEED_SEND) {
            link_socket_mark_streaming(&link->socket); /* These bytes may complete the sync. */
        }
        if (!link_socket_send(&link->socket)) {
            return false;
        }
        if (!goes_on) {
            link->socket.reason = ""; /* All that it was to get has been sent. */
            return false;
        }
        enum redis_feed_stage before = redis_feed_stage(link->feed);
        goes_on = redis_feed_fill(link->feed, &link->socket.stream.out, LINK_FILL_BYTES,
                                  link->links->replicator->now_ms);
        if (link->socket.stream.out.length == 0 && goes_on) {
            /* What is counted sends nothing. */
            return before == REDIS_FEED_COUNT && redis_feed_stage(link->feed) == REDIS_FEED_COUNT;
        }
    }
    return link->socket.reason == NULL && !link->socket.stream.is_full;
}

/* Calls link_write(), within the CPU budget while the link sends its RDB file. */
static bool link_write_paced(struct link *link) {
    struct replicator *replicator = link->links->replicator;
    struct pacer_account *account = &replicator->account;
    if (redis_feed_stage(link->feed) != REDIS_FEED_SEND) {
        return link_write(link, LINK_SENT_BYTES_MAX);
    }
    if (!link->socket.stream.is_full && pacer_is_pausing(account)) {
        replicator_poll_pacer(replicator);
        return false;
    }
    pacer_step_begin(account);
    const bool has_more =
        link_write(link, pacer_applies(account->pacer) ? LINK_FILL_BYTES : LINK_SENT_BYTES_MAX);
    pacer_step_end(account, false);
    return has_more;
}

/* A replica that neither takes nor sends bytes would hold the log, or the file, for nobody. A
 * redis-server that loads its file takes none, but sends a line feed each second. */
static bool is_stalled(const struct link *link, const struct redis_feed_figures *figures) {
    const struct redis_links *links = link->links;
    int64_t moved_ms = link->socket.moved_ms;
    int64_t alive_ms = figures->heard_ms > moved_ms ? figures->heard_ms : moved_ms;
    return link->socket.stream.is_full &&
           links->replicator->now_ms - alive_ms > links->replicator->settings.timeout_ms;
}

/* Bytes of the log that are kept for what has not been sent. A backup receives no log, so it
 * does not lag, however long its upload takes. */
static uint64_t behind_bytes(const struct link *link, const struct redis_feed_figures *figures) {
    uint64_t end = log_end(link);
    uint64_t from = end;
    if (redis_feed_stage(link->feed) == REDIS_FEED_STREAM) {
        from = figures->sent.position;
    } else if (link->file != 0 && !is_backup(link)) {
        from = link->reserved;
    }
    return end - from;
}

/* As in Redis, though what is kept is no memory of the link's. */
static bool is_too_far_behind(struct link *link, const struct redis_feed_figures *figures) {
    const struct replication_settings *settings = &link->links->replicator->settings;
    int64_t now_ms = link->links->replicator->now_ms;
    uint64_t bytes = behind_bytes(link, figures);
    if (bytes < settings->behind_bytes_soft) {
        link->soft_since_ms = 0;
    } else if (link->soft_since_ms == 0) {
        link->soft_since_ms = now_ms;
    }
    return bytes >= settings->behind_bytes_max ||
           (link->soft_since_ms != 0 && now_ms - link->soft_since_ms > settings->behind_soft_ms);
}

/* Why a link in the stream ends; NULL: it goes on. Only a newer redis-server says that it lives. */
static const char *reason_to_end(const struct link *link,
                                 const struct redis_feed_figures *figures) {
    const struct redis_links *links = link->links;
    int64_t now_ms = links->replicator->now_ms;
    int64_t began_ms = link->socket.began_ms;
    int64_t heard_ms = figures->heard_ms > began_ms ? figures->heard_ms : began_ms;
    const struct feeding_link view = {
        .stage = FEED_LOG,
        .is_of_log = true, /* end_stream() */
        .is_memory = links->log.is_memory,
        .log_from =
            replica_links_log_from(links->replicator->replica_links, figures->sent.position),
        .sent = figures->sent.position,
        .heard_ms = link->is_old ? now_ms : heard_ms,
        .now_ms = now_ms,
        .timeout_ms = links->replicator->settings.timeout_ms,
    };
    return feeding_step_end(&view);
}

static void link_check(struct link *link) {
    const struct redis_links *links = link->links;
    struct redis_feed_figures figures;
    redis_feed_figures_read(link->feed, &figures);
    if (is_stalled(link, &figures)) {
        link->socket.reason = "the replica did not read any data within repl-timeout";
        return;
    }
    lag_note(&link->lag, log_end(link), links->replicator->now_ms);
    link->behind_ms = lag_since(&link->lag, figures.heard.position);
    bool is_in_stream = redis_feed_stage(link->feed) == REDIS_FEED_STREAM;
    if (is_in_stream && !link->was_in_stream) {
        link->was_in_stream = true;
        link->socket.began_ms = links->replicator->now_ms;
        log_notice("Synchronization with replica %s:%u succeeded", link->socket.address,
                   link->socket.port);
        heard(link);
    }
    if (is_too_far_behind(link, &figures)) {
        link->socket.reason = "the replica's lag exceeds client-output-buffer-limit";
        atomic_fetch_add(&links->server->node.counters.clients_over_output, 1);
        return;
    }
    link->socket.reason = is_in_stream ? reason_to_end(link, &figures) : NULL;
}

/* Starts the feed once this node can serve it. A replica that has left is noticed when its socket
 * is read. */
static void begin_if_ready(struct link *link) {
    const struct replicator *replicator = link->links->replicator;
    const struct feeding_wait wait = {
        .began_ms = link->socket.began_ms,
        .now_ms = replicator->now_ms,
        .timeout_ms = link->links->replicator->settings.timeout_ms,
    };
    struct feeding_source source = replica_links_source(replicator->replica_links);
    source.is_cut_off &= !link->accepts_stale;
    struct feeding_move move = feeding_step_begin(&wait, &source);
    link->socket.reason = move.reason;
    if (move.action == FEEDING_GOES_ON) {
        feed_begin(link);
    }
}

/* Sends line feeds to a replica that waits for its feed, so that the replica does not time out. */
static void keep_alive(struct link *link) {
    struct link_socket *socket = &link->socket;
    if (socket->replicator->now_ms - socket->moved_ms >= REDIS_FEED_KEEPALIVE_MS) {
        if (stream_waiting_bytes(&socket->stream) == 0) {
            buffer_append_byte(&socket->stream.out, '\n');
        }
        link_socket_send(socket);
    }
}

/* Reads, writes and checks one link. Returns whether the link has more to send at once. */
static bool link_step(struct link *link) {
    if (link->feed == NULL && link->socket.reason == NULL) {
        begin_if_ready(link);
    }
    if (link->feed == NULL && link->socket.reason == NULL) {
        keep_alive(link);
    }
    link_read(link);
    bool has_more = link->feed != NULL && link_write_paced(link);
    if (link->socket.reason == NULL) {
        if (link->feed != NULL) {
            link_check(link);
        }
    }
    return has_more;
}

/* ---- all of them ---- */

static void close_ended(struct redis_links *links) {
    link_sockets_close_ended(&links->links, link_close);
}

void redis_links_kill(struct redis_links *links, uint64_t client_id) {
    link_sockets_kill(&links->links, client_id);
    close_ended(links);
}

void redis_links_close_all(struct redis_links *links, const char *reason) {
    link_sockets_end(&links->links, reason);
    close_ended(links);
}

/* Who has begun to read has to begin again. */
static void end_stream(struct redis_links *links, const char *reason) {
    LIST_FOR_EACH(at, &links->links) {
        struct link *link = LIST_ENTRY(at, struct link, socket.list);
        if (link->feed != NULL && link->socket.reason == NULL) {
            link->socket.reason = reason;
        }
    }
    close_ended(links);
    redis_stream_free(links->stream);
    links->stream = NULL;
    links->asked = 0;
    links->question.number = 0;
}

/* Whether no replica can come back to the stream, or none has within repl-backlog-ttl. */
static bool is_stream_abandoned(const struct redis_links *links) {
    const struct feeding_backlog backlog = {.since_ms = links->deserted_ms,
                                            .now_ms = links->replicator->now_ms,
                                            .ttl_ms = links->replicator->settings.backlog_ms};
    return links->count == 0 &&
           (!links->is_resumable || feeding_step_is_deserted(&backlog) ||
            redis_stream_end(links->stream).position <
                replication_log_start(links->server->replication, links->log.log));
}

static bool is_stream_at_log_end(const struct redis_links *links) {
    return redis_stream_end(links->stream).position == oplog_written_position(links->log.log);
}

/* Adds a PING each period, but never before frames that are written already: these frames could
 * not be padded for the PING, and they keep the link alive themselves. True: one was added. */
static bool ping(struct redis_links *links) {
    int64_t now_ms = links->replicator->now_ms;
    if (links->stream == NULL || links->count == 0) {
        links->pinged_ms = now_ms;
    } else if (now_ms - links->pinged_ms >= links->replicator->settings.ping_ms &&
               is_stream_at_log_end(links)) {
        add_extra(links, REDIS_EXTRA_PING);
        links->pinged_ms = now_ms;
        return true;
    }
    return false;
}

/* Behind what has been sent replicas are asked what they hold, as soon as somebody waits for it:
 * by themselves they say it once a second. */
static bool ask(struct redis_links *links) {
    struct quorum *quorum = &links->server->node.quorum;
    if (links->stream == NULL || !quorum_is_awaited(quorum)) {
        return false;
    }
    uint64_t question = quorum_asked(quorum);
    uint64_t end = redis_stream_end(links->stream).position;
    bool is_new =
        (end > links->asked || question > links->question.number) && is_stream_at_log_end(links);
    if (is_new) {
        links->asked = end;
        /* A redis-server answers with the offset before GETACK. With a PING there, the answer
         * differs from those that it gave before the question. */
        if (question > links->question.number) {
            add_extra(links, REDIS_EXTRA_PING);
        }
        links->question.number = question;
        links->question.offset = redis_stream_end(links->stream).offset;
        add_extra(links, REDIS_EXTRA_GETACK);
        LIST_FOR_EACH(at, &links->links) {
            take_question(LIST_ENTRY(at, struct link, socket.list));
        }
    }
    return is_new;
}

bool redis_links_step(struct redis_links *links) {
    bool has_more = false;
    uint64_t changes = links->lineage_changes;
    if (links->stream != NULL &&
        replication_lineage_changes(links->server->replication, &changes)) {
        end_stream(links, "the replication ID has changed");
    }
    LIST_FOR_EACH(at, &links->links) {
        has_more |= link_step(LIST_ENTRY(at, struct link, socket.list));
    }
    close_ended(links);
    has_more |= ping(links);
    has_more |= ask(links);
    if (links->stream != NULL && is_stream_abandoned(links)) {
        end_stream(links, "no replica is reading the replication stream");
    }
    update_padding(links);
    return has_more;
}

void redis_links_set_log(struct redis_links *links, const struct served_log *log) {
    if (links->log.log != log->log) {
        end_stream(links, "this node switched to a new append-only log");
    }
    links->log = *log;
}

/* In the terms of other links. */
static struct replication_link published_of(const struct link *link) {
    struct replication_link published = link_socket_published(&link->socket);
    published.waits = link->feed == NULL;
    published.is_redis = true;
    published.is_backup = link->wants_file;
    published.stage = FEED_IMAGES;
    if (link->feed != NULL) {
        struct redis_feed_figures figures;
        redis_feed_figures_read(link->feed, &figures);
        published.stage = link->was_in_stream ? FEED_LOG : FEED_IMAGES;
        published.figures = (struct feed_figures){
            .mode = figures.is_whole ? PLAN_RESET : PLAN_GO_ON,
            .follows = link->was_in_stream,
            .sent = figures.sent.position,
            .written = figures.heard.position,
            .synced = figures.synced.position,
            .applied = figures.heard.position,
            .heard_ms = figures.heard_ms,
            .behind_ms = link->behind_ms,
            .image_bytes = figures.file_bytes,
        };
    }
    return published;
}

uint32_t redis_links_publish(const struct redis_links *links, struct replication_link *published,
                             uint64_t *needs) {
    uint32_t count = 0;
    LIST_FOR_EACH(at, &links->links) {
        const struct link *link = LIST_ENTRY(at, struct link, socket.list);
        published[count++] = published_of(link);
        if (is_backup(link) && link->feed != NULL &&
            redis_feed_stage(link->feed) == REDIS_FEED_SEND) {
            continue; /* Its file is complete, so a slow upload retains no log. */
        }
        uint64_t needed = link->feed == NULL ? RETENTION_NOBODY : redis_feed_needs(link->feed);
        if (link->file != 0 && link->reserved < needed) {
            needed = link->reserved;
        }
        *needs = needed < *needs ? needed : *needs;
    }
    return count;
}

/* ---- lifecycle ---- */

struct redis_links *redis_links_new(struct replicator *replicator) {
    struct redis_links *links = memory_alloc_zeroed(sizeof(*links));
    links->replicator = replicator;
    links->server = replicator->server;
    list_init(&links->links);
    return links;
}

void redis_links_free(struct redis_links *links) {
    redis_links_close_all(links, "the server is shutting down");
    if (links->files != NULL) {
        redis_files_end(links->files);
        redis_files_free(links->files);
    }
    redis_stream_free(links->stream);
    memory_free(links);
}
