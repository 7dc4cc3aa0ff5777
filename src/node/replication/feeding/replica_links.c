#include "node/replication/feeding/replica_links.h"

#include "base/io/clock.h"
#include "base/logger.h"
#include "base/memory.h"
#include "core/store/features.h"
#include "node/moves/moves.h"
#include "node/replication/failover.h"
#include "node/replication/feeding/anti_entropy.h"
#include "node/replication/feeding/changed_slots.h"
#include "node/replication/feeding/link_socket.h"
#include "node/replication/feeding/redis_links.h"
#include "node/replication/following/primary_link.h"
#include "node/replication/following/replica.h"
#include "node/snapshot/image_cutter.h"
#include "node/snapshot/replication.h"
#include "node/snapshot/saving.h"
#include "node/worker/cold/cold_status.h"
#include "node/worker/slots/applying.h"
#include "node/worker/state/read_leases.h"
#include "node/worker/state/worker.h"

#include <inttypes.h>
#include <stdio.h>

#define READ_BYTES ((size_t)64 * 1024)
/* Reports are read this often while the other site waits for the failover candidates. */
#define HOLD_POLL_MS 5

struct link {
    struct link_socket socket; /* in replica_links.links */
    struct replica_links *links;
    uint32_t version; /* of message.h */
    uint64_t seed;
    unsigned features;  /* that the replica knows: core/store/features.h */
    bool is_of_cluster; /* the replica is a cluster member */
    int64_t read_ms;    /* when it was last looked whether something can be read */
    struct feed *feed;  /* NULL: waits for a log */
    const struct oplog *fed_from;
    char takes_over[HISTORY_TEXT_BYTES]; /* still to be done; empty: nothing is */
    struct image_queue images;
    struct buffer held; /* the content of a frame that the disk did not take */
    uint64_t needs;     /* feed_needs(), as it was last ... */
    int64_t needs_ms;   /* ... and when it last grew, or was the log's end */
    bool is_known;      /* its node's id is, and is not among the absent any more */
    bool has_followed;  /* was counted as a sync */
    bool lacks_space;   /* as the server log last said */

    struct map_link site; /* as of this step */
    struct feeding_hold hold;
    uint64_t counted_bytes; /* of the output, in replication.site_plain_bytes */
};

struct replica_links {
    struct replicator *replicator;
    struct server *server;
    struct node *node;
    struct served_log log;
    struct lineage lineage;
    uint64_t lineage_changes;
    struct image_cutter cutter;
    struct redis_links *redis; /* to those of another kind, which are counted, too */
    struct list links;
    uint32_t count;
    uint32_t numbers;    /* bits of those that are taken */
    bool has_backlog;    /* there was a replica, not too long ago */
    int64_t deserted_ms; /* when the last one left */
    uint64_t trim_end;   /* of the log, when it was last trimmed */
    int64_t trim_ms;
    uint64_t healed; /* slots, by links that have ended */
    char *input;
    struct loop_timer hold_poll; /* runs while WAL is held back from the other site */
    bool reads_reports;          /* that timer has expired */
};

static_assert(REPLICATION_LINKS_MAX <= 32, "numbers are bits");

/* ---- what a feed asks ---- */

static const struct lineage *source_lineage(void *context) {
    struct replica_links *links = ((struct link *)context)->links;
    replication_lineage_read(links->server->replication, &links->lineage, &links->lineage_changes);
    return &links->lineage;
}

static uint64_t source_start(void *context) {
    struct replica_links *links = ((struct link *)context)->links;
    return replication_log_start(links->server->replication, links->log.log);
}

/* Writes are held for a successor, and the disk does not take what came before. */
static bool gives_from_memory(const struct replica_links *links) {
    return UNLIKELY(oplog_error(links->log.log) != 0) &&
           atomic_load(&node_state(links->node)->pause_mode) != PAUSE_NONE;
}

static uint64_t source_end(void *context) {
    return oplog_written_position(((struct link *)context)->links->log.log);
}

static bool source_held(void *context, uint64_t position, struct oplog_frame *frame) {
    struct link *link = context;
    return gives_from_memory(link->links) &&
           oplog_read_held(link->links->log.log, position, &link->held, frame);
}

struct change_question {
    struct node *node;
    uint64_t since;
    struct slot_set *slots;
    bool is_known;
};

/* Under a stop. */
static void find_changed(void *context) {
    struct change_question *question = context;
    question->is_known = changed_slots_add(question->node, question->since, question->slots);
}

static bool source_changed(void *context, uint64_t since, struct slot_set *slots) {
    struct replica_links *links = ((struct link *)context)->links;
    struct change_question question = {.node = links->node, .since = since, .slots = slots};
    stop_visit(links->node, find_changed, &question);
    return question.is_known;
}

/* Under a stop. A worker of a replica that no frame concerned stands where the last one did: images
 * are of the log's end. */
static void catch_up(void *context) {
    applying_drain(context);
}

static bool source_images_begin(void *context, const struct slot_set *slots) {
    struct link *link = context;
    struct node *node = link->links->node;
    if (!replica_is_whole(link->links->server->replica)) {
        return false; /* A replica that is being copied itself. */
    }
    if (node_state(node)->is_replica) {
        stop_visit(node, catch_up, node);
    }
    image_queue_begin(&link->images, slots);
    return true;
}

static enum feed_image source_images_next(void *context, struct buffer *chunk,
                                          struct message_slot *slots, size_t *count) {
    return image_queue_next(&((struct link *)context)->images, chunk, slots, count);
}

static void source_images_end(void *context) {
    image_queue_end(&((struct link *)context)->images);
}

/* Counts the replicas that follow the log: either the remote copies, or all others. */
static uint32_t count_following(const struct replica_links *links, bool is_remote_copy) {
    uint32_t count = 0;
    LIST_FOR_EACH(at, &links->links) {
        const struct link *link = LIST_ENTRY(at, struct link, socket.list);
        count += link->has_followed && link->site.is_remote_copy == is_remote_copy;
    }
    return count;
}

/* Passes a replica's digest on to the comparison. */
static void source_digest(void *context, const struct message_digest *digest) {
    const struct link *link = context;
    struct feed_figures figures;
    feed_figures_read(link->feed, &figures);
    const bool is_awaited = !link->site.is_remote_copy || count_following(link->links, false) == 0;
    anti_entropy_report(link->links->replicator->anti_entropy, figures.node_id, digest, is_awaited);
}

static void source_value(void *context, const struct message_value *value) {
    const struct link *link = context;
    anti_entropy_value(link->links->replicator->anti_entropy, value);
}

/* Whether this node's role and the topology allow the link, and a head has caught up with its
 * replica. */
static bool source_admits(void *context, const struct message_hello *hello) {
    struct link *link = context;
    if (link->is_of_cluster && atomic_load(&link->links->server->replication->lacks_role)) {
        return false;
    }
    struct replica *replica = link->links->server->replica;
    const struct map_link site =
        replication_link_to(link->links->server->replication, hello->node_id);
    /* This node may have started from a disk that is older than the replica's membership. */
    if (link->is_of_cluster && site.is_unknown) {
        return false;
    }
    if (site.is_forbidden || !site.is_remote_copy || !replica_is_on(replica)) {
        return !site.is_forbidden;
    }
    /* The head may have lost its own link while the replica waited. */
    const struct feeding_source source = replica_links_source(link->links);
    struct feeding_chain chain = {.own.end = source_end(link),
                                  .replica = {.lineage = &hello->lineage, .end = hello->position}};
    chain.own.lineage = source_lineage(link);
    mutex_lock(&replica->mutex);
    chain.primary_end = replica->figures.knows_end ? replica->figures.primary_end : UINT64_MAX;
    mutex_unlock(&replica->mutex);
    return source.is_whole && !source.is_cut_off && !feeding_step_is_ahead(&chain);
}

/* Whether the replica is to skip the WAL with a sync, because it lacks disk space. */
static bool skips_log(const struct link *link) {
    struct feed_figures figures;
    feed_figures_read(link->feed, &figures);
    if (figures.space.level != SPACE_EXHAUSTED) {
        return false;
    }
    struct feeding_space space = {.replica = figures.space,
                                  .data_bytes = cold_status_data_bytes(link->links->node)};
    LIST_FOR_EACH(at, &link->links->links) {
        const struct link *other = LIST_ENTRY(at, struct link, socket.list);
        if (other->feed != NULL && !other->site.is_remote_copy) {
            feed_figures_read(other->feed, &figures);
            space.is_other_resyncing |=
                feeding_step_is_resyncing(feed_stage(other->feed), &figures);
        }
    }
    return feeding_step_skips_log(&space);
}

static bool source_skips_log(void *context) {
    return skips_log(context);
}

/* Creates the link's feed, which reads the current WAL. */
static void feed_begin(struct link *link) {
    struct replica_links *links = link->links;
    struct feed_plan plan = {
        .source = {.context = link,
                   .log = links->log.folder,
                   .lineage = source_lineage,
                   .start = source_start,
                   .end = source_end,
                   .held = source_held,
                   .changed = source_changed,
                   .images_begin = source_images_begin,
                   .images_next = source_images_next,
                   .images_end = source_images_end,
                   .digest = source_digest,
                   .value = source_value,
                   .admits = source_admits,
                   .skips_log = source_skips_log},
        .version = link->version,
        .seed = link->seed,
        .features = link->features,
        .now_ms = links->replicator->now_ms,
        .compresses = !network_peer_is_local(link->socket.stream.transport.fd),
    };
    replication_name(links->server->replication, plan.node_id);
    link->feed = feed_new(&plan);
    link->fed_from = links->log.log;
}

/* ---- begin and end ---- */

struct redis_links *replica_links_redis(struct replica_links *links) {
    return links->redis;
}

struct image_cutter *replica_links_cutter(struct replica_links *links) {
    return &links->cutter;
}

bool replica_links_are_on(const struct replica_links *links) {
    return links->count > 0;
}

bool replica_links_want_time(const struct replica_links *links) {
    return links->count > 0 || links->has_backlog || image_cutter_is_busy(&links->cutter) ||
           (links->log.log != NULL && links->log.is_memory);
}

void replica_links_expect(struct replica_links *links) {
    links->has_backlog = true;
    links->deserted_ms = links->replicator->now_ms;
    replication_set_backlog(links->server->replication, true);
}

bool replica_links_take_number(struct replica_links *links, const struct client_link *client,
                               uint32_t *number) {
    if (links->count == REPLICATION_LINKS_MAX) {
        return false;
    }
    *number = 0;
    while ((links->numbers >> *number & 1) != 0) {
        (*number)++;
    }
    links->numbers |= UINT32_C(1) << *number;
    links->count++;
    replica_links_expect(links);
    replication_client_set(links->server->replication, *number, client);
    return true;
}

void replica_links_return_number(struct replica_links *links, uint32_t number) {
    links->numbers &= ~(UINT32_C(1) << number);
    links->count--;
    links->deserted_ms = links->replicator->now_ms;
}

static void report(const struct link *link, const struct quorum_member *member) {
    quorum_report(&link->links->node->quorum, link->socket.number, member);
}

/* Keeps for a while what the replica needs of the log. The cluster does that for remote copies. */
static void remember(const struct link *link) {
    static const unsigned char nobody[MESSAGE_NODE_ID_BYTES];
    struct feed_figures figures;
    feed_figures_read(link->feed, &figures);
    link->links->healed += figures.healed;
    struct replication_absent absent = {
        .position = feed_needs(link->feed),
        .since_ms = clock_wall_ms(),
    };
    memcpy(absent.node_id, figures.node_id, sizeof(absent.node_id));
    const struct feeding_past past = {
        .is_known = link->is_known,
        .is_node = memcmp(absent.node_id, nobody, sizeof(nobody)) != 0,
        .needs = absent.position,
    };
    if (feeding_step_keeps_log(&past) && !link->site.is_remote_copy) {
        replication_absent_add(link->links->server->replication, &absent);
    }
}

/* What not all replicas know is not written while they are there. */
static void features_tell(struct replica_links *links) {
    struct features_limit limit = {.known = FEATURES_KNOWN};
    size_t length = 0;
    LIST_FOR_EACH(place, &links->links) {
        const struct link *link = LIST_ENTRY(place, struct link, socket.list);
        limit.known = link->features < limit.known ? link->features : limit.known;
        if (link->features < FEATURES_KNOWN && length < sizeof(limit.behind)) {
            length +=
                (size_t)snprintf(limit.behind + length, sizeof(limit.behind) - length, "%s%s:%u",
                                 length == 0 ? "" : ", ", link->socket.address, link->socket.port);
        }
    }
    limit.used = limit.known;
    features_limit_replicas(&links->node->features, &limit);
    parking_wake(links->node, HOLD_FEATURES);
}

static void link_close(struct link_socket *socket) {
    struct link *link = LIST_ENTRY(socket, struct link, socket);
    struct replica_links *links = link->links;
    const char *reason = link->socket.reason;
    log_notice("Connection to replica %s:%u closed: %s", link->socket.address, link->socket.port,
               reason[0] == '\0' ? feed_reason(link->feed) : reason);
    if (link->feed != NULL) {
        remember(link);
        read_leases_link_ended(links->node, socket->number);
        links->trim_ms = 0; /* Perhaps the log was kept for it alone. */
        feed_free(link->feed);
    }
    buffer_free(&link->held);
    link_socket_close(socket);
    features_tell(links);
    memory_free(link);
}

/* ---- the beginning ---- */

struct arrival {
    struct link_arrival of;
    uint32_t version; /* of message.h */
    uint64_t seed;
    unsigned features;
    bool is_of_cluster;
    char takes_over[HISTORY_TEXT_BYTES];
};

static void link_begin(struct link_arrival *of, uint32_t number) {
    const struct arrival *arrival = (const struct arrival *)of;
    struct replica_links *links = of->replicator->replica_links;
    struct link *link = memory_alloc_zeroed(sizeof(*link));
    link->links = links;
    link->version = arrival->version;
    link->seed = arrival->seed;
    link->features = arrival->features;
    link->is_of_cluster = arrival->is_of_cluster;
    memcpy(link->takes_over, arrival->takes_over, sizeof(link->takes_over));
    image_queue_init(&link->images, &links->cutter);
    link_socket_begin(&link->socket, of, number, &links->links);
    features_tell(links);
    if (links->replicator->settings.is_delayed) {
        network_set_delay(link->socket.stream.transport.fd);
    }
    if (link->takes_over[0] == '\0') {
        stream_listen(&link->socket.stream, false); /* Until there is a feed. */
    }
    log_notice("Replica %s:%u has connected", link->socket.address, link->socket.port);
}

struct detachment *replica_links_offer(struct replicator *replicator,
                                       const struct link_offer *offer) {
    const struct connection *connection = offer->connection;
    struct arrival *arrival = memory_alloc_zeroed(sizeof(*arrival));
    link_arrival_init(&arrival->of, replicator, connection, "replconf");
    arrival->of.begin = link_begin;
    arrival->version = offer->version;
    arrival->seed = offer->seed;
    arrival->features = connection->replica_words->features;
    arrival->is_of_cluster = connection->replica_words->is_of_cluster;
    ASSERT(offer->takes_over.length < sizeof(arrival->takes_over));
    memcpy(arrival->takes_over, offer->takes_over.bytes, offer->takes_over.length);
    return &arrival->of.detachment;
}

/* ---- a link's step ---- */

/* Logs when the replica begins or ceases to lack disk space. */
static void log_space(struct link *link, bool lacks_space) {
    if (lacks_space && !link->lacks_space) {
        log_warning("Replica %s:%u is out of disk space. Writes whose quorum needs it are refused, "
                    "except for deletions. Delete data, or see the replica's server log.",
                    link->socket.address, link->socket.port);
    } else if (!lacks_space && link->lacks_space) {
        log_notice("Replica %s:%u has disk space again", link->socket.address, link->socket.port);
    }
    link->lacks_space = lacks_space;
}

/* Passes the replica's last report on to the quorum, and logs the steps of its sync. */
static void heard(struct link *link) {
    struct replica_links *links = link->links;
    struct feed_figures figures;
    feed_figures_read(link->feed, &figures);
    if (!link->is_known && feed_stage(link->feed) > FEED_HELLO) {
        link->is_known = true;
        replication_absent_remove(links->server->replication, figures.node_id);
        replication_count_sync(links->server->replication, figures.mode, figures.held_data);
        log_notice("Replica %s:%u %s", link->socket.address, link->socket.port,
                   replication_plan_name(figures.mode));
    }
    if (figures.follows && !link->has_followed) {
        link->has_followed = true;
        log_notice("Replica %s:%u is now streaming the WAL, after receiving %" PRIu64
                   " slot snapshots (%" PRIu64 " bytes)",
                   link->socket.address, link->socket.port, figures.images, figures.image_bytes);
    }
    log_space(link, figures.space.level != SPACE_ENOUGH);
    struct quorum_member member = {
        .lacks_space = link->lacks_space,
        .is_connected = figures.follows,
        .is_remote_copy = link->site.is_remote_copy,
        .written = figures.written,
        .synced = figures.synced,
        .applied = figures.applied,
        .answered = figures.answered,
        .transit_bytes = figures.transit_bytes,
        .save_id = figures.saved.id,
        .has_save_failed = figures.saved.has_failed,
        .heard_ms = figures.heard_ms,
    };
    static_assert(sizeof(member.node_id) == sizeof(figures.node_id), "names of nodes are alike");
    memcpy(member.node_id, figures.node_id, sizeof(member.node_id));
    report(link, &member);
}

/* What a replica reports is of no use at once, unless somebody waits for it: to be woken for each
 * report would cost as much as sending the log does. */
static bool link_listens(const struct link *link) {
    return !link->has_followed || quorum_is_awaited(&link->links->node->quorum);
}

static void link_read(struct link *link) {
    struct replica_links *links = link->links;
    if ((link->socket.stream.events & LOOP_READ) == 0 &&
        (links->reads_reports ||
         links->replicator->now_ms - link->read_ms >= REPLICATOR_PERIOD_MS)) {
        link->socket.stream.is_readable = true;
    }
    if (link->socket.stream.is_readable) {
        link->read_ms = links->replicator->now_ms;
    }
    size_t budget = LINK_READ_BYTES_MAX;
    struct span bytes;
    while (link->socket.stream.is_readable && link->socket.reason == NULL && budget > 0 &&
           link_socket_read(&link->socket, links->input, READ_BYTES, &bytes)) {
        if (!feed_receive(link->feed, bytes, links->replicator->now_ms)) {
            link->socket.reason = "";
        }
        budget -= bytes.length < budget ? bytes.length : budget;
        heard(link);
    }
}

uint64_t replica_links_log_from(const struct replica_links *links, uint64_t next) {
    const uint64_t trimmed = replication_trimmed(links->server->replication);
    if (next >= trimmed || links->log.log == NULL || links->log.is_memory) {
        return trimmed;
    }
    /* A new link would resume within a partly released segment, so an existing one may, too. */
    return replication_backlog_start(links->server->replication, links->log.log);
}

/* stage: of its feed, which may have ended since. */
static struct feeding_link view_of(const struct link *link, enum feed_stage stage) {
    const struct replica_links *links = link->links;
    struct feed_figures figures;
    feed_figures_read(link->feed, &figures);
    return (struct feeding_link){
        .stage = stage,
        .is_remote_copy = link->site.is_remote_copy,
        .is_of_log = link->fed_from == links->log.log,
        .is_memory = links->log.is_memory,
        .log_from = replica_links_log_from(links, figures.sent),
        .sent = figures.sent,
        .is_awaited = image_queue_holds_up(&link->images),
        .is_short = replication_is_short(links->server->replication),
        .skips_log = skips_log(link),
        .heard_ms = figures.heard_ms,
        .moved_ms = link->socket.moved_ms,
        .needs_ms = link->needs_ms,
        .now_ms = links->replicator->now_ms,
        .timeout_ms = links->replicator->settings.timeout_ms,
    };
}

/* Calls feed_fill(), and counts the output for the other site. */
static bool link_fill(struct link *link) {
    struct buffer *out = &link->socket.stream.out;
    const size_t length = out->length;
    const bool goes_on =
        feed_fill(link->feed, out, LINK_FILL_BYTES, link->links->replicator->now_ms);
    if (link->site.crosses_sites) {
        struct replication *replication = link->links->server->replication;
        struct feed_figures figures;
        feed_figures_read(link->feed, &figures);
        atomic_fetch_add(&replication->site_plain_bytes, figures.plain_bytes - link->counted_bytes);
        atomic_fetch_add(&replication->site_sent_bytes, out->length - length);
        link->counted_bytes = figures.plain_bytes;
    }
    return goes_on;
}

/* Fills and sends about BYTES_MAX, as far as the socket takes it. True: there is more. */
static bool link_write(struct link *link, size_t bytes_max) {
    /* Compression takes time, so the other site yields to local replicas after each filling. */
    uint64_t sent_max = link->socket.stream.sent_bytes + (link->site.crosses_sites ? 1 : bytes_max);
    while (link->socket.reason == NULL && !link->socket.stream.is_full &&
           link->socket.stream.sent_bytes < sent_max) {
        if (!link_socket_send(&link->socket)) {
            return false;
        }
        enum feed_stage stage = feed_stage(link->feed);
        if (!link_fill(link)) {
            link_socket_send(&link->socket); /* The last word says why. */
            const struct feeding_link view = view_of(link, stage);
            const char *reason = feeding_step_lacks_log(&view);
            link->socket.reason = reason == NULL ? "" : reason;
        }
        if (feed_stage(link->feed) == FEED_LOG) {
            link_socket_mark_streaming(&link->socket);
        }
        if (link->socket.stream.out.length == 0) {
            return false;
        }
    }
    return link->socket.reason == NULL && !link->socket.stream.is_full;
}

/* Calls link_write(). Sending slot snapshots takes its turn in the CPU budget, but never waits for
 * it: the workers' pauses set its pace. */
static bool link_write_paced(struct link *link) {
    struct replicator *replicator = link->links->replicator;
    if (feed_stage(link->feed) != FEED_IMAGES) {
        return link_write(link, LINK_SENT_BYTES_MAX);
    }
    const bool is_paced = pacer_applies(replicator->account.pacer);
    if (is_paced) {
        replicator_poll_pacer(replicator); /* No other thread of a full sync sees late wake-ups. */
    }
    pacer_step_begin(&replicator->account);
    const bool has_more = link_write(link, is_paced ? LINK_FILL_BYTES : LINK_SENT_BYTES_MAX);
    pacer_step_end(&replicator->account, false);
    return has_more;
}

/* Notes when the replica last came to need less of the log. */
static void note_needs(struct link *link) {
    const struct oplog *log = link->links->log.log;
    uint64_t needs = feed_needs(link->feed);
    if (needs != link->needs || log == NULL || needs >= oplog_end_position(log)) {
        link->needs = needs;
        link->needs_ms = link->links->replicator->now_ms;
    }
}

/* Ends the link if its log has gone, or if the replica is silent or holds up others. */
static void link_check(struct link *link) {
    note_needs(link);
    const struct feeding_link view = view_of(link, feed_stage(link->feed));
    link->socket.reason = feeding_step_end(&view);
}

static struct feeding_wait wait_of(const struct link *link) {
    return (struct feeding_wait){
        .has_left = transport_peer_has_left(&link->socket.stream.transport),
        .has_spoken = link->socket.stream.is_readable,
        .began_ms = link->socket.began_ms,
        .now_ms = link->links->replicator->now_ms,
        .timeout_ms = link->links->replicator->settings.timeout_ms,
    };
}

static void take_over(struct link *link) {
    struct server *server = link->links->server;
    const struct feeding_wait wait = wait_of(link);
    struct feeding_move move = feeding_step_take_over(&wait);
    link->socket.reason = move.reason;
    if (move.action == FEEDING_GOES_ON) {
        link->socket.reason = failover_refusal(server, span_of_string(link->takes_over));
        link->takes_over[0] = '\0';
        if (link->socket.reason == NULL) {
            failover_take_over(server);
        }
    }
}

/* A primary that becomes this node's replica ends the old link first, then begins the new one. The
 * loop may tell of the new one first. */
struct feeding_source replica_links_source(const struct replica_links *links) {
    return (struct feeding_source){
        .has_log = links->log.log != NULL,
        .is_whole = replica_is_whole(links->server->replica),
        .is_cut_off = (node_has_flag(links->node, NODE_IS_CUT_OFF) ||
                       primary_link_has_left(links->replicator->primary_link)) &&
                      replica_is_on(links->server->replica),
    };
}

/* The log that the replica would read may not be there yet. */
static void begin_if_ready(struct link *link) {
    const struct feeding_wait wait = wait_of(link);
    const struct feeding_source source = replica_links_source(link->links);
    struct feeding_move move = feeding_step_begin(&wait, &source);
    link->socket.reason = move.reason;
    if (move.action == FEEDING_GOES_ON) {
        feed_begin(link);
    }
}

/* Tells the node's read leases what the replica has applied and asked, and passes on the answer. */
static void grant_read_lease(struct link *link) {
    const struct node *node = link->links->node;
    if (!link->has_followed || !read_leases_are_used(node) || link->site.crosses_sites ||
        link->fed_from != link->links->log.log) {
        return;
    }
    struct feed_figures figures;
    feed_figures_read(link->feed, &figures);
    const struct lease_news news = {.applied = figures.applied, .ask = figures.ask};
    struct message_grant grant;
    if (read_leases_grant(node, link->socket.number, link->fed_from, &news, &grant)) {
        feed_grant(link->feed, &grant);
    }
}

/* Whether the replica is a cluster member below the agreed feature level. An external replica
 * follows until it meets data that it cannot read. */
static bool is_outdated_member(const struct link *link) {
    if (link->features >= atomic_load(&link->links->node->features.agreed)) {
        return false;
    }
    struct feed_figures figures;
    feed_figures_read(link->feed, &figures);
    return moves_has_node(link->links->replicator->moves, figures.node_id);
}

static void hold_poll_due(void *context) {
    ((struct replica_links *)context)->reads_reports = true;
}

/* Applies the latest topology to the link. The end of the WAL is read first and limits this step,
 * so nothing is sent that was written under a topology that forbids the link. */
static void apply_topology(struct link *link) {
    struct replica_links *links = link->links;
    struct feed_figures figures;
    feed_figures_read(link->feed, &figures);
    const uint64_t end = oplog_end_position(links->log.log);
    link->site = replication_link_to(links->server->replication, figures.node_id);
    if (link->site.is_forbidden && feed_stage(link->feed) > FEED_HELLO) {
        link->socket.reason = "the cluster topology no longer makes this node its source";
    }
    if (link->site.crosses_sites) {
        feed_compress(link->feed);
    }
    uint64_t limit = end;
    if (link->site.is_held_back) {
        const struct feeding_offsets offsets = {.end = end,
                                                .kept = quorum_kept(&links->node->quorum, false)};
        limit = feeding_step_release(&link->hold, offsets, links->replicator->now_ms);
    }
    feed_limit(link->feed, link->site.crosses_sites ? limit : UINT64_MAX);
    if (limit < end && !loop_timer_is_running(&links->hold_poll)) {
        loop_timer_start(links->replicator->loop, &links->hold_poll, HOLD_POLL_MS, 0, hold_poll_due,
                         links);
    }
}

/* Passes this node's latest snapshot request on to the replica. */
static void request_save(const struct link *link) {
    const struct message_save request = {.id = link->links->replicator->save.id};
    if (request.id != 0 && link->links->log.log != NULL) {
        feed_save(link->feed, request, oplog_end_position(link->links->log.log));
    }
}

/* Exchanges messages with the replica. Returns true if there is more to send. */
static bool link_step(struct link *link) {
    if (link->takes_over[0] != '\0') {
        take_over(link);
    }
    if (link->takes_over[0] == '\0' && link->socket.reason == NULL && link->feed == NULL) {
        begin_if_ready(link);
    }
    if (link->images.error[0] != '\0' && link->socket.reason == NULL) {
        log_warning("Full sync of replica %s:%u failed: %s. Check this node's disk, the network "
                    "and the replica.",
                    link->socket.address, link->socket.port, link->images.error);
        link->socket.reason = "the full sync failed";
    }
    if (link->feed == NULL || link->socket.reason != NULL) {
        return false;
    }
    link_read(link);
    apply_topology(link);
    if (is_outdated_member(link)) {
        feed_refuse_version(link->feed, &link->socket.stream.out);
    }
    grant_read_lease(link);
    request_save(link);
    feed_ask(link->feed, quorum_asked(&link->links->node->quorum));
    bool has_more = link_write_paced(link);
    if (link->socket.reason == NULL) {
        link_check(link);
        stream_listen(&link->socket.stream, link_listens(link));
    }
    return has_more;
}

/* ---- what others are told ---- */

static struct replication_link published_of(const struct link *link) {
    struct replication_link published = link_socket_published(&link->socket);
    published.waits = link->feed == NULL;
    published.held_bytes += link->images.bytes;
    if (link->feed != NULL) {
        published.stage = feed_stage(link->feed);
        published.is_remote_copy = link->site.is_remote_copy;
        published.needs = feed_needs(link->feed);
        feed_figures_read(link->feed, &published.figures);
    }
    return published;
}

static void publish(struct replica_links *links) {
    struct replication_link published[REPLICATION_LINKS_MAX];
    uint32_t count = 0;
    uint64_t needs = moves_need_log(links->replicator->moves);
    LIST_FOR_EACH(at, &links->links) {
        const struct link *link = LIST_ENTRY(at, struct link, socket.list);
        published[count++] = published_of(link);
        uint64_t needed = link->feed == NULL || link->site.is_remote_copy ? RETENTION_NOBODY
                                                                          : feed_needs(link->feed);
        needs = needed < needs ? needed : needs;
    }
    count += redis_links_publish(links->redis, published + count, &needs);
    replication_links_publish(links->server->replication, published, count, needs);
}

/* Keeps a log for replicas, until none has been connected for repl-backlog-ttl. A replica keeps
 * its backlog, as in Redis, because it may be promoted. */
static void keep_log(struct replica_links *links) {
    struct saving *saving = atomic_load(&links->server->saving);
    int64_t now_ms = links->replicator->now_ms;
    const struct feeding_backlog backlog = {.since_ms = links->deserted_ms,
                                            .now_ms = now_ms,
                                            .ttl_ms = links->replicator->settings.backlog_ms};
    if (saving == NULL || !links->has_backlog) {
        return;
    }
    if (links->count == 0 && feeding_step_is_deserted(&backlog) &&
        !replica_is_on(links->server->replica)) {
        links->has_backlog = false;
        replication_set_backlog(links->server->replication, false);
    }
    saving_want_log(saving, links->has_backlog);
}

/* Trims a log in memory, or asks for a trim of the backlog on disk, as the log grows. */
static void trim_log(struct replica_links *links) {
    struct saving *saving = atomic_load(&links->server->saving);
    const int64_t now_ms = links->replicator->now_ms;
    if (saving == NULL || links->log.log == NULL || !(links->log.is_memory || links->has_backlog)) {
        return;
    }
    if (links->log.is_memory) {
        saving_spool_pace(saving, links->log.log);
    }
    const uint64_t end = oplog_end_position(links->log.log);
    if (end - links->trim_end < LINK_TRIM_BYTES && now_ms - links->trim_ms < 1000) {
        return;
    }
    links->trim_end = end;
    links->trim_ms = now_ms;
    if (links->log.is_memory) {
        saving_trim_memory_log(saving, links->log.log);
    } else {
        saving_want_trim(saving);
    }
}

static void close_ended(struct replica_links *links) {
    link_sockets_close_ended(&links->links, link_close);
}

bool replica_links_step(struct replica_links *links) {
    if (!replica_links_want_time(links)) {
        return false;
    }
    bool has_more = false;
    image_cutter_step(&links->cutter);
    const uint64_t watermark = read_leases_watermark_to_tell(links->node, links->log.log);
    LIST_FOR_EACH(at, &links->links) {
        has_more |= link_step(LIST_ENTRY(at, struct link, socket.list));
    }
    links->reads_reports = false;
    /* A later link's report may have moved the watermark that an earlier link has sent. */
    has_more |=
        links->count > 1 && watermark != read_leases_watermark_to_tell(links->node, links->log.log);
    has_more |= redis_links_step(links->redis);
    close_ended(links);
    image_cutter_step(&links->cutter);
    publish(links);
    keep_log(links);
    trim_log(links);
    return has_more;
}

bool replica_links_rely_on_snapshots(const struct replica_links *links) {
    LIST_FOR_EACH(at, &links->links) {
        const struct link *link = LIST_ENTRY(at, struct link, socket.list);
        if (link->feed != NULL) {
            struct feed_figures figures;
            feed_figures_read(link->feed, &figures);
            if (figures.relies_on_snapshots) {
                return true;
            }
        }
    }
    return false;
}

uint64_t replica_links_healed(const struct replica_links *links) {
    uint64_t healed = links->healed;
    LIST_FOR_EACH(at, &links->links) {
        const struct link *link = LIST_ENTRY(at, struct link, socket.list);
        struct feed_figures figures = {.healed = 0};
        if (link->feed != NULL) {
            feed_figures_read(link->feed, &figures);
        }
        healed += figures.healed;
    }
    return healed;
}

uint32_t replica_links_following(const struct replica_links *links) {
    const uint32_t count = count_following(links, false);
    return count > 0 ? count : count_following(links, true);
}

/* NULL: that replica is not linked. */
static struct link *link_of(const struct replica_links *links, const unsigned char *node_id) {
    LIST_FOR_EACH(at, &links->links) {
        struct link *link = LIST_ENTRY(at, struct link, socket.list);
        struct feed_figures figures;
        if (link->feed != NULL) {
            feed_figures_read(link->feed, &figures);
            if (memcmp(figures.node_id, node_id, MESSAGE_NODE_ID_BYTES) == 0) {
                return link;
            }
        }
    }
    return NULL;
}

bool replica_links_fetch(struct replica_links *links, const unsigned char *node_id,
                         const struct message_fetch *fetch, uint64_t position) {
    const struct link *link = link_of(links, node_id);
    if (link != NULL) {
        feed_fetch(link->feed, fetch, position);
    }
    return link != NULL;
}

void replica_links_name(const struct replica_links *links, const unsigned char *node_id,
                        struct buffer *name) {
    const struct link *link = link_of(links, node_id);
    if (link == NULL) {
        buffer_append_string(name, "(disconnected)");
    } else {
        buffer_format(name, "%s:%u", link->socket.address, link->socket.port);
    }
}

void replica_links_heal(struct replica_links *links, const unsigned char *node_id,
                        const struct slot_set *slots, bool are_outvoted) {
    LIST_FOR_EACH(at, &links->links) {
        struct link *link = LIST_ENTRY(at, struct link, socket.list);
        struct feed_figures figures;
        if (link->feed == NULL) {
            continue;
        }
        feed_figures_read(link->feed, &figures);
        if (node_id == NULL || memcmp(figures.node_id, node_id, MESSAGE_NODE_ID_BYTES) == 0) {
            feed_heal(link->feed, slots, are_outvoted);
        }
    }
}

void replica_links_kill(struct replica_links *links, uint64_t client_id) {
    link_sockets_kill(&links->links, client_id);
    close_ended(links);
    redis_links_kill(links->redis, client_id);
    publish(links);
}

void replica_links_close_all(struct replica_links *links, const char *reason) {
    link_sockets_end(&links->links, reason);
    close_ended(links);
    redis_links_close_all(links->redis, reason);
    publish(links);
}

void replica_links_set_log(struct replica_links *links, const struct served_log *log) {
    links->log = *log;
    LIST_FOR_EACH(at, &links->links) {
        struct link *link = LIST_ENTRY(at, struct link, socket.list);
        if (link->feed != NULL && link->socket.reason == NULL) {
            link_check(link);
        }
    }
    close_ended(links);
    redis_links_set_log(links->redis, log);
    publish(links);
    links->trim_end = log->log == NULL ? 0 : oplog_end_position(log->log);
    if (log->log != NULL && log->is_memory) {
        replica_links_expect(links); /* It is there for no one else. */
    }
}

/* ---- lifecycle ---- */

static void cutter_is_ready(void *context) {
    loop_wake(((struct replica_links *)context)->replicator->loop);
}

struct replica_links *replica_links_new(struct replicator *replicator) {
    struct replica_links *links = memory_alloc_zeroed(sizeof(*links));
    links->replicator = replicator;
    links->server = replicator->server;
    links->node = &replicator->server->node;
    list_init(&links->links);
    image_cutter_init(&links->cutter, links->node, cutter_is_ready, links);
    links->redis = redis_links_new(replicator);
    links->input = memory_alloc(READ_BYTES);
    return links;
}

void replica_links_free(struct replica_links *links) {
    replica_links_close_all(links, "the server is shutting down");
    loop_timer_stop(links->replicator->loop, &links->hold_poll);
    image_cutter_stop(&links->cutter);
    redis_links_free(links->redis);
    memory_free(links->input);
    memory_free(links);
}
