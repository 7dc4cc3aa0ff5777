#include "node/cluster/address_checks.h"

#include "base/hash/hash.h"
#include "base/memory.h"
#include "base/random.h"
#include "core/cluster/raft/fields.h"
#include "node/dial/node_dial.h"

#include <stdio.h>

#define PERIOD_MS 200 /* between the starts of two checks */
#define CONNECT_MS 1000
#define RETRY_MS UINT64_C(1000)
#define RETRY_DOUBLINGS_MAX 5
#define CORRECTIONS_MAX 7

enum stage { STAGE_IDLE, STAGE_ADDRESS, STAGE_NAME, STAGE_ADDRESS_AGAIN };
enum outcome { OUTCOME_PENDING, OUTCOME_REACHED, OUTCOME_FAILED };

/* The schedule for one position in the topology. */
struct schedule {
    uint64_t hash; /* of the ID and facts of the node to which the rest applies */
    uint64_t due_ms;
    unsigned failures;
    unsigned corrections;
};

struct address_checks {
    struct cluster_links *links;
    struct cluster_links_settings settings; /* as of the start of the running check */
    struct schedule schedules[MAP_NODES_MAX];
    uint64_t now_ms;
    uint64_t next_ms;

    enum stage stage; /* the rest describes the running check */
    struct schedule *schedule;
    struct raft_id self;
    struct member_target target; /* its host is the node's name */
    struct address_correction correction;
    uint64_t deadline_ms;
    struct replica_identity identity;
    struct stream stream;
    struct node_dial dial;
    struct bus_link *bus; /* NULL until the socket is connected */
};

/* ---- one connection ---- */

static void hang_up(struct address_checks *checks) {
    node_dial_hang_up(&checks->dial);
    bus_link_free(checks->bus);
    checks->bus = NULL;
}

/* Starts to connect to the host of this stage. */
static void begin_stage(struct address_checks *checks, enum stage stage) {
    const struct cluster_links_settings *settings = &checks->settings;
    const struct node_dial_plan plan = {
        .host = stage == STAGE_NAME ? checks->target.host : checks->correction.unreached,
        .port = checks->target.bus_port,
        .uses_tls = cluster_links_dials_by_tls(settings, checks->target.lacks_tls),
        .timeout_ms = (int64_t)(CONNECT_MS + settings->dial_extra_ms),
    };
    hang_up(checks);
    checks->stage = stage;
    checks->deadline_ms = checks->now_ms;
    if (node_dial_begin(&checks->dial, &plan) == NULL) {
        checks->deadline_ms += (uint64_t)plan.timeout_ms + LINKS_PROOF_MS + settings->extra_ms;
    }
}

/* Queues the hello on a new connection, and notes where the name has led. */
static void greet(struct address_checks *checks) {
    struct bus_link_plan plan = {.is_connector = true, .self = checks->self};
    random_seed_bytes(plan.nonce, sizeof(plan.nonce));
    checks->bus = bus_link_new(&plan, &checks->stream.out);
    if (checks->stage == STAGE_NAME) {
        char ip[NETWORK_ADDRESS_BYTES];
        uint16_t port = 0;
        network_peer_host(checks->stream.transport.fd, ip, &port);
        snprintf(checks->correction.reached, MAP_IP_BYTES, "%.*s", MAP_IP_BYTES - 1, ip);
    }
}

/* Takes a part of the other side's hello. The reply to it is never sent. */
static enum outcome take_hello(struct address_checks *checks, struct span bytes) {
    struct buffer reply = BUFFER_EMPTY;
    struct bus_frame frame;
    bus_link_receive(checks->bus, bytes);
    const enum bus_event event = bus_link_next(checks->bus, &frame, &reply);
    buffer_free(&reply);
    const struct raft_id *id = bus_link_peer(checks->bus);
    if (event == BUS_NOTHING && raft_id_is_none(id)) {
        return OUTCOME_PENDING;
    }
    return raft_id_equal(id, &checks->target.id) ? OUTCOME_REACHED : OUTCOME_FAILED;
}

/* Sends and receives as much as the socket allows. */
static enum outcome continue_stage(struct address_checks *checks) {
    struct stream *stream = &checks->stream;
    if (checks->now_ms >= checks->deadline_ms || node_dial_poll(&checks->dial) != NULL) {
        return OUTCOME_FAILED;
    }
    if (!stream_is_open(stream)) {
        return OUTCOME_PENDING;
    }
    if (checks->bus == NULL) {
        greet(checks);
    }
    if (stream->is_readable) {
        char input[BUS_HELLO_BYTES];
        const struct network_result result = stream_read(stream, input, sizeof(input));
        if (result.status != NETWORK_WOULD_BLOCK) {
            return result.status == NETWORK_MOVED ? take_hello(checks, span_of(input, result.bytes))
                                                  : OUTCOME_FAILED;
        }
    }
    return stream_flush(stream) ? OUTCOME_PENDING : OUTCOME_FAILED;
}

/* ---- one check ---- */

static void send_correction(const struct address_checks *checks) {
    struct buffer body = BUFFER_EMPTY;
    fields_put_text(&body, checks->correction.unreached);
    fields_put_text(&body, checks->correction.reached);
    cluster_links_send(checks->links, &checks->target.id, BUS_ADDRESS, buffer_span(&body));
    buffer_free(&body);
}

bool address_correction_read(struct span body, struct address_correction *correction) {
    struct fields fields = {.rest = body};
    fields_take_text(&fields, correction->unreached, MAP_IP_BYTES);
    fields_take_text(&fields, correction->reached, MAP_IP_BYTES);
    return !fields.is_bad && network_is_address(correction->reached);
}

/* Begins the next stage, or ends the check. */
static void end_stage(struct address_checks *checks, bool is_reached) {
    const enum stage stage = checks->stage;
    ASSERT(stage != STAGE_IDLE);
    if (stage == STAGE_ADDRESS && !is_reached) {
        begin_stage(checks, STAGE_NAME);
        return;
    }
    if (stage == STAGE_NAME && is_reached &&
        strcmp(checks->correction.reached, checks->correction.unreached) != 0) {
        begin_stage(checks, STAGE_ADDRESS_AGAIN);
        return;
    }
    hang_up(checks);
    checks->stage = STAGE_IDLE;
    checks->schedule->due_ms = UINT64_MAX;
    if (stage == STAGE_ADDRESS_AGAIN && !is_reached) {
        send_correction(checks);
    }
    /* A correction is repeated for a while, because a node that is still joining ignores it. */
    if (!is_reached && (stage == STAGE_NAME || ++checks->schedule->corrections < CORRECTIONS_MAX)) {
        const unsigned failures = checks->schedule->failures++;
        checks->schedule->due_ms =
            checks->now_ms +
            (RETRY_MS << (failures < RETRY_DOUBLINGS_MAX ? failures : RETRY_DOUBLINGS_MAX));
    }
}

/* Starts a check of the node, if rule 1 applies to it. Repeated checks alternate its two names. */
static void begin_check(struct address_checks *checks, const struct member *member,
                        const struct map_node *node, struct schedule *schedule) {
    const struct map_facts *facts = &node->facts;
    const char *name = member_listed_host(member, node);
    if (facts->hostname[0] != '\0' && (name[0] == '\0' || schedule->failures % 2 == 1)) {
        name = facts->hostname;
    }
    checks->target =
        (struct member_target){.bus_port = facts->bus_port, .lacks_tls = facts->tls_port == 0};
    memcpy(checks->target.id.bytes, node->id, MAP_ID_BYTES);
    struct member_peer peer;
    if (name[0] == '\0' || strcmp(name, facts->ip) == 0 ||
        !network_is_address(map_facts_host(facts)) ||
        cluster_links_refusal(checks->links, name) != NULL ||
        !member_peer_read(member, &checks->target.id, &peer) || !peer.is_linked) {
        return;
    }
    snprintf(checks->target.host, sizeof(checks->target.host), "%s", name);
    memcpy(checks->correction.unreached, facts->ip, MAP_IP_BYTES);
    checks->settings = *cluster_links_settings(checks->links);
    checks->schedule = schedule;
    begin_stage(checks, STAGE_ADDRESS);
}

/* ---- scheduling ---- */

/* Starts the first check that rule 2 makes due. */
static void select_node(struct address_checks *checks, const struct member *member) {
    const struct map *map = member_map(member);
    const uint16_t me = map_find(map, checks->self.bytes);
    const uint16_t count = me == MAP_NOBODY ? 0 : map->nodes_count;
    for (uint16_t i = 0; i < count && checks->stage == STAGE_IDLE; i++) {
        const struct map_node *node = &map->nodes[i];
        const bool is_neighbor = (i + 1) % count == me || (me + 1) % count == i;
        if (i == me || (!is_neighbor && node->shard != map->nodes[me].shard)) {
            continue;
        }
        struct schedule *schedule = &checks->schedules[i];
        const uint64_t hash = XXH3_64bits_withSeed(&node->facts, sizeof(node->facts),
                                                   XXH3_64bits(node->id, MAP_ID_BYTES));
        if (schedule->hash != hash) {
            *schedule = (struct schedule){.hash = hash};
        }
        if (schedule->due_ms <= checks->now_ms) {
            begin_check(checks, member, node, schedule);
        }
    }
}

void address_checks_link_up(struct address_checks *checks, const struct map *map,
                            const struct raft_id *id) {
    const uint16_t node = map_find(map, id->bytes);
    if (node != MAP_NOBODY) {
        checks->schedules[node].hash = 0;
    }
}

void address_checks_step(struct address_checks *checks, const struct member *member,
                         const struct raft_id *self, uint64_t now_ms) {
    checks->now_ms = now_ms;
    checks->self = *self;
    if (checks->stage != STAGE_IDLE) {
        const enum outcome outcome = continue_stage(checks);
        if (outcome != OUTCOME_PENDING) {
            end_stage(checks, outcome == OUTCOME_REACHED);
        }
    } else if (now_ms >= checks->next_ms) {
        checks->next_ms = now_ms + PERIOD_MS;
        select_node(checks, member);
    }
}

/* ---- lifecycle ---- */

struct address_checks *address_checks_new(struct loop *loop, struct cluster_links *links) {
    struct address_checks *checks = memory_alloc_zeroed(sizeof(*checks));
    checks->links = links;
    checks->identity.source_address = checks->settings.source_ip;
    node_dial_init(&checks->dial, &(struct node_dial_owner){.loop = loop,
                                                            .tls = &checks->settings.tls,
                                                            .identity = &checks->identity,
                                                            .stream = &checks->stream});
    return checks;
}

void address_checks_free(struct address_checks *checks) {
    hang_up(checks);
    node_dial_destroy(&checks->dial);
    memory_free(checks);
}
