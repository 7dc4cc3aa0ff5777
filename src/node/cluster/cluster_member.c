#include "node/cluster/cluster_member.h"

#include "base/compare.h"
#include "base/io/clock.h"
#include "base/io/network.h"
#include "base/io/offload.h"
#include "base/logger.h"
#include "base/memory.h"
#include "base/random.h"
#include "core/cluster/map/map_sites.h"
#include "core/cluster/map/site_scope.h"
#include "core/cluster/member/decisions/config/member_briefing.h"
#include "core/cluster/member/decisions/identity/member_identity.h"
#include "core/cluster/member/decisions/identity/member_recovery.h"
#include "core/cluster/member/decisions/joining/member_login.h"
#include "core/cluster/member/safety/member_stop.h"
#include "core/cluster/member/safety/weakness.h"
#include "core/store/features.h"
#include "node/cluster/address_checks.h"
#include "node/cluster/cluster_balance.h"
#include "node/cluster/cluster_connectivity.h"
#include "node/cluster/cluster_databases.h"
#include "node/cluster/cluster_deletions.h"
#include "node/cluster/cluster_files.h"
#include "node/cluster/cluster_publications.h"
#include "node/cluster/cluster_role.h"
#include "node/cluster/cluster_scripts.h"
#include "node/cluster/port_probes.h"
#include "node/config/parts.h"
#include "node/forwarding/connectivity.h"
#include "node/moves/moves.h"
#include "node/replication/replicator.h"
#include "node/worker/request/databases.h"

#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sysexits.h>

#define BUS_BACKLOG 128

/* A role that is told while another is reported is reported too; what is left then waits for the
 * next heartbeat. */
#define REPORTS_MAX 8
/* Questions that a MEET does not hold up, and the MEETs. */
#define ANSWERS_MAX (MEMBER_PROPOSALS_MAX + MEMBER_MEETS_MAX)

/* An answer waits for the map that it follows from. */
struct answered {
    uint64_t ticket;
    bool has_error;
    char error[MEMBER_ERROR_BYTES];
};

/* The part of the member's status that Raft can change without a new topology. */
struct voting {
    struct raft_id leader;
    uint16_t voters;
    bool is_voter;
};

struct cluster_member {
    struct cluster_seat *seat;
    struct member *member;
    struct database_set configured_sharded; /* from the options at startup */
    struct offload *raft_writer;
    struct loop_timer timer;
    uint64_t timer_ms; /* when it fires; 0: it does not run */
    uint64_t reported_ms;
    bool has_news; /* for the member: the local replication has another role */
    bool has_map;  /* for the workers */
    struct answered answered[ANSWERS_MAX];
    size_t answered_count;
    uint64_t peers_ms;   /* when the workers were told of the peers */
    struct voting shown; /* in INFO */
    struct raft_id self;
    struct cluster_links *links;
    struct address_checks *address_checks;
    struct port_probes *port_probes;
    struct cluster_balance *balance;
    struct cluster_scripts *scripts;
    struct cluster_deletions *deletions;
    struct cluster_connectivity connectivity;
    bool has_ports;                /* the member must announce other ports */
    struct member_target *targets; /* room for all that there can be */
    bool has_targets;              /* others than the links know */
    bool announces_address;
    char bound[BOUND_ADDRESSES_BYTES]; /* the addresses on which the bus listens */
    char own_ip[MAP_IP_BYTES]; /* the map's, if the machine had it at the last look; or "" */
    uint64_t unknown_messages;
    struct member_features features; /* that the workers were told of ... */
    bool has_features;               /* ... and that may be others now */
};

/* Each event has its own: a promise counts from when it was heard of, not from when the loop
 * woke. */
static uint64_t now_ms(const struct cluster_member *part) {
    return (uint64_t)machine_clock_ms(&part->seat->face.clock);
}

/* ---- what the member tells ---- */

static void outlet_send(void *context, const struct raft_id *target, struct span bytes) {
    const struct cluster_member *part = context;
    cluster_links_send(part->links, target, BUS_MEMBER, bytes);
}

static void outlet_flush(void *context) {
    const struct cluster_member *part = context;
    cluster_links_hurry(part->links);
}

/* Passes a relayed frame to the code for its kind. Only nodes of the map publish, or ask for the
 * page's figures. */
static void outlet_relayed(void *context, const struct raft_id *source, unsigned kind,
                           struct span body) {
    const struct cluster_member *part = context;
    const struct cluster_seat *seat = part->seat;
    if (map_find(member_map(part->member), source->bytes) == MAP_NOBODY) {
        return;
    }
    if (kind == BUS_PUBLICATION) {
        cluster_publications_receive_relayed(seat->publications, source, body);
    } else if (kind == BUS_FORWARDING) {
        connectivity_receive(seat->face.connectivity, source, body, now_ms(part));
    } else if (kind == BUS_PAGE && seat->receive_page != NULL) {
        seat->receive_page(seat->server, source, body);
    }
}

/* Replication links get the topology at once. The workers get it after the current event. */
static void outlet_map(void *context, struct map *map) {
    struct cluster_member *part = context;
    replication_set_topology(part->seat->server->replication, map);
    part->has_map = true;
}

static void outlet_answer(void *context, uint64_t ticket, const char *error) {
    struct cluster_member *part = context;
    ASSERT(part->answered_count < ANSWERS_MAX);
    struct answered *answered = &part->answered[part->answered_count++];
    *answered = (struct answered){.ticket = ticket, .has_error = error != NULL};
    if (error != NULL) {
        memcpy(answered->error, error, strnlen(error, MEMBER_ERROR_BYTES - 1));
    }
}

static void outlet_role(void *context, const struct member_role *role) {
    struct cluster_member *part = context;
    cluster_role_take(part->seat, role);
    part->has_news = true;
}

static void outlet_lease(void *context, uint64_t until_ms) {
    const struct cluster_member *part = context;
    cluster_role_lease(part->seat, until_ms);
}

/* Publishes what the other site has, for slot migrations and waiting clients. */
static void outlet_standby(void *context, const struct standby_progress *progress) {
    const struct cluster_member *part = context;
    quorum_set_standby(&part->seat->server->node.quorum, progress);
    if (part->seat->is_running && map_moves_running(member_map(part->member)) > 0) {
        loop_wake(part->seat->server->replicator->loop);
    }
}

static void outlet_rescue(void *context, enum rescue_scope scope) {
    const struct cluster_member *part = context;
    atomic_store(&part->seat->server->replica->rescue_scope, scope);
}

static int outlet_check_disk(void *context, uint64_t attempt) {
    const struct cluster_member *part = context;
    return cluster_role_poll_disk(part->seat, attempt);
}

static void outlet_targets(void *context) {
    struct cluster_member *part = context;
    part->has_targets = true;
}

static void outlet_say(void *context, enum member_weight weight, const char *text) {
    (void)context;
    log_write(weight == MEMBER_WARNING ? LOG_WARNING : LOG_NOTICE, "%s", text);
}

static void outlet_draw(void *context, void *bytes, size_t length) {
    (void)context;
    random_seed_bytes(bytes, length);
}

static void outlet_measure(void *context) {
    const struct cluster_member *part = context;
    cluster_balance_measure(part->balance);
}

static uint64_t outlet_wall_ms(void *context) {
    (void)context;
    return (uint64_t)clock_wall_ms();
}

/* Starts a save of the Raft log on its own thread. */
static void outlet_offload(void *context, void (*run)(void *argument), void *argument) {
    const struct cluster_member *part = context;
    offload_start(part->raft_writer, run, argument);
}

/* Waits for that save. Startup sends no heartbeats yet, and waits without a limit. */
static bool outlet_await_offload(void *context, uint64_t wait_ms) {
    const struct cluster_member *part = context;
    return offload_wait(part->raft_writer, part->seat->is_running ? wait_ms : UINT64_MAX);
}

/* Collects the options and callbacks with which the member is opened. */
static struct member_plan plan_of(struct cluster_member *part,
                                  const struct cluster_settings *settings) {
    const struct cluster_options *options = &part->seat->server->options->cluster;
    const bool is_configured = cluster_options_get_sharded(options, &part->configured_sharded);
    return (struct member_plan){
        .disk = &part->seat->disk,
        .seed = random_seed_draw(),
        .facts = settings->facts,
        .settings = settings->member,
        .features = FEATURES_KNOWN,
        .databases = part->seat->server->node.keyspace->database_count,
        .sharded = is_configured ? &part->configured_sharded : NULL,
        .is_sharded_by_count = options->sharded_databases.count == 0 && options->databases > 1,
        .peers = {.addresses = options->peers.items,
                  .count = options->peers.count,
                  .remote_addresses = options->remote_peers.items,
                  .remote_count = options->remote_peers.count,
                  .copies = (size_t)options->copies,
                  .may_create = options->bootstrap},
        .shares_config = part->seat->server->options->cluster.shared_config,
        .outlet =
            {
                .context = part,
                .send = outlet_send,
                .flush = outlet_flush,
                .relayed = outlet_relayed,
                .map = outlet_map,
                .answer = outlet_answer,
                .role = outlet_role,
                .lease = outlet_lease,
                .standby = outlet_standby,
                .rescue = outlet_rescue,
                .check_disk = outlet_check_disk,
                .targets = outlet_targets,
                .say = outlet_say,
                .draw = outlet_draw,
                .measure = outlet_measure,
                .wall_ms = outlet_wall_ms,
                .offload = outlet_offload,
                .await_offload = outlet_await_offload,
            },
    };
}

/* ---- what the links bring ---- */

/* Tells the member an address of this node that other hosts can use. */
static void link_outward(void *context, const char *ip) {
    struct cluster_member *part = context;
    char bound[NETWORK_ADDRESS_BYTES];
    if (!part->announces_address) {
        member_set_outward_address(part->member,
                                   bound_addresses_replace(part->bound, ip, bound) ? bound : ip);
    }
}

/* Announces a bound address if this node does not listen on the link's source address. Also tells
 * the member which node has answered at an entry of cluster-peers. */
static void link_dialed(void *context, int fd, const struct raft_id *id, uint64_t peer_name) {
    struct cluster_member *part = context;
    member_peer_found(part->member, peer_name, id);
    char ip[NETWORK_ADDRESS_BYTES];
    if (bound_addresses_replace_source(part->bound, fd, ip)) {
        member_suggest_address(part->member, ip);
    }
}

/* The bus has a new link to a node. */
static void link_up(void *context, const struct raft_id *id, const char *ip, uint16_t bus_port) {
    struct cluster_member *part = context;
    part->peers_ms = 0;
    cluster_publications_link_up(part->seat->publications);
    address_checks_link_up(part->address_checks, member_map(part->member), id);
    member_link_up(part->member, id, ip, bus_port, now_ms(part));
}

/* The bus has lost its link to a node. */
static void link_down(void *context, const struct raft_id *id, bool is_dead) {
    struct cluster_member *part = context;
    part->peers_ms = 0;
    cluster_publications_forget(part->seat->publications, id, member_is_relayed(part->member, id));
    member_link_down(part->member, id, is_dead, now_ms(part));
}

/* Who is not in the map may want to be, but publishes nothing here. */
static bool publication_receive(const struct cluster_member *part, const struct raft_id *id,
                                struct span body) {
    return map_find(member_map(part->member), id->bytes) == MAP_NOBODY ||
           cluster_publications_receive(part->seat->publications, id, body);
}

/* Only nodes of the map may ask for the page's figures, or send theirs. */
static void page_receive(const struct cluster_member *part, const struct raft_id *id,
                         struct span body) {
    const struct cluster_seat *seat = part->seat;
    if (seat->receive_page != NULL && map_find(member_map(part->member), id->bytes) != MAP_NOBODY) {
        seat->receive_page(seat->server, id, body);
    }
}

/* Sends a message of the page over the node's link, or through relays. */
static void page_send(const struct cluster_member *part, const struct raft_id *target,
                      struct span body) {
    if (member_is_relayed(part->member, target) && body.length <= MEMBER_RELAYED_BYTES_MAX) {
        member_relay(part->member, target, BUS_PAGE, body);
    } else {
        cluster_links_send(part->links, target, BUS_PAGE, body);
    }
}

void cluster_member_send_page(struct cluster_member *part, const struct raft_id *target,
                              struct span body) {
    if (!raft_id_is_none(target)) {
        page_send(part, target, body);
        return;
    }
    const struct map *map = member_map(part->member);
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        struct raft_id id;
        memcpy(id.bytes, map->nodes[i].id, MAP_ID_BYTES);
        page_send(part, &id, body); /* It has no link to itself. */
    }
}

/* Takes another member's correction of this node's address. cluster-announce-ip overrules it. */
static void correction_receive(const struct cluster_member *part, const struct raft_id *id,
                               struct span body) {
    struct address_correction correction;
    if (!part->announces_address && map_find(member_map(part->member), id->bytes) != MAP_NOBODY &&
        address_correction_read(body, &correction)) {
        member_correct_address(part->member, &correction);
    }
}

/* Passes a frame to the code for its kind. Frames of later versions are counted and skipped. */
static bool link_receive(void *context, const struct raft_id *id, unsigned kind, struct span body) {
    struct cluster_member *part = context;
    switch (kind) {
    case BUS_MEMBER:
        return member_receive(part->member, id, body, now_ms(part));
    case BUS_PUBLICATION:
        return publication_receive(part, id, body);
    case BUS_PUBLICATIONS:
        return map_find(member_map(part->member), id->bytes) == MAP_NOBODY ||
               cluster_publications_receive_batch(part->seat->publications, id, body);
    case BUS_PUBLICATION_NUMBER:
        cluster_publications_receive_number(part->seat->publications, id, body);
        return true;
    case BUS_PAGE:
        page_receive(part, id, body);
        return true;
    case BUS_FORWARDING:
        if (map_find(member_map(part->member), id->bytes) != MAP_NOBODY) {
            connectivity_receive(part->seat->face.connectivity, id, body, now_ms(part));
        }
        return true;
    case BUS_ADDRESS:
        correction_receive(part, id, body);
        return true;
    case BUS_DUPLICATE:
        if (body.length > 1) {
            member_briefing_take(part->member, span_of(body.bytes + 1, body.length - 1));
        }
        if (body.length > 0 && member_duplicate_told(part->member, (uint8_t)body.bytes[0])) {
            cluster_links_withdraw(part->links);
        }
        return true;
    default:
        part->unknown_messages++;
        return true;
    }
}

/* Appends the cluster's users for a clone. */
static void link_brief(void *context, struct buffer *out) {
    const struct cluster_member *part = context;
    member_briefing_write(part->member, out);
}

/* Whether another process with this ID may take over the link. */
static bool link_yields(void *context, const struct raft_id *id) {
    const struct cluster_member *part = context;
    return member_link_yields(part->member, id);
}

static struct bus_membership link_membership(void *context, const struct raft_id *id) {
    const struct cluster_member *part = context;
    return member_login_membership(part->member, id);
}

static void link_denied(void *context, const char *ip, uint16_t bus_port) {
    const struct cluster_member *part = context;
    member_login_denied(part->member, ip, bus_port);
}

static void publications_step(const struct cluster_member *part) {
    cluster_publications_send(part->seat->publications, part->links, part->member, &part->self);
    cluster_publications_deliver(part->seat->publications);
}

size_t cluster_member_reply_links(struct cluster_member *part, struct reply *reply) {
    return cluster_links_reply(part->links, reply);
}

void cluster_member_reply_balance(struct cluster_member *part, struct reply *reply) {
    cluster_balance_reply(part->balance, reply);
}

/* ---- this node's address ---- */

/* A machine may get another address while the node runs. Unless it announces one, the node then
 * learns the new one from new links. Behind NAT the map's address never was the machine's. */
static void address_check(struct cluster_member *part) {
    const struct map *map = member_map(part->member);
    uint16_t myself = map_find(map, part->self.bytes);
    if (part->announces_address || myself == MAP_NOBODY) {
        return;
    }
    const char *ip = map->nodes[myself].facts.ip;
    if (ip[0] != '\0' && !network_lacks_address(ip)) {
        memcpy(part->own_ip, ip, sizeof(part->own_ip));
    } else if (ip[0] != '\0' && strcmp(ip, part->own_ip) == 0) {
        log_notice("This host no longer has the address %s. Reconnecting to all cluster nodes.",
                   ip);
        part->own_ip[0] = '\0';
        member_forget_address(part->member);
        cluster_links_rename(part->links, &part->self);
    }
}

/* ---- what is told of the group ---- */

/* Whether a partner (link_trials.h) is running, but only relays reach it. */
static bool has_unlinked_partner(const struct cluster_member *part) {
    const struct map *map = member_map(part->member);
    const uint16_t myself = map_find(map, part->self.bytes);
    for (uint16_t i = 0; myself != MAP_NOBODY && i < map->nodes_count; i++) {
        struct raft_id id;
        struct member_peer peer;
        memcpy(id.bytes, map->nodes[i].id, MAP_ID_BYTES);
        if (link_trials_are_partners(map, myself, i) &&
            member_peer_read(part->member, &id, &peer) && peer.is_relayed && !peer.is_linked) {
            return true;
        }
    }
    return false;
}

/* Whether the leader or the voters have changed since figures_show(). */
static bool has_voting_changed(const struct cluster_member *part) {
    struct member_status status;
    member_status_read(part->member, &status);
    return !raft_id_equal(&status.leader, &part->shown.leader) ||
           status.voters != part->shown.voters || status.is_voter != part->shown.is_voter;
}

/* Publishes the member's status for INFO and CLUSTER INFO. */
static void figures_show(struct cluster_member *part) {
    struct member_status status;
    member_status_read(part->member, &status);
    part->shown = (struct voting){
        .leader = status.leader, .voters = status.voters, .is_voter = status.is_voter};
    const char *problem = status.problem == NULL ? "" : status.problem;
    const char *weakness = status.weakness == NULL ? "" : status.weakness;
    struct cluster_figures figures = {
        .is_leader = status.is_leader,
        .is_voter = status.is_voter,
        .is_rolled_back = status.is_rolled_back,
        .is_refilled = status.is_refilled,
        .voters = status.voters,
        .quorum = status.quorum,
        .links = cluster_links_count(part->links),
        .links_bytes = cluster_links_bytes(part->links),
        .unknown_messages = part->unknown_messages + status.unknown_messages,
        .has_other_config = status.has_other_config,
        .has_unlinked_partner = has_unlinked_partner(part),
        .awaits_swap = status.outlook != OUTLOOK_STABLE,
        .problem_code = status.problem_code,
        .has_weakness = problem[0] != '\0' || weakness[0] != '\0',
    };
    if (!raft_id_is_none(&status.leader)) {
        map_id_format(figures.leader, status.leader.bytes);
    }
    snprintf(figures.weakness, sizeof(figures.weakness), "%s%s%s", problem,
             problem[0] != '\0' && weakness[0] != '\0' ? WEAKNESS_SEPARATOR : "", weakness);
    snprintf(figures.weaknesses, sizeof(figures.weaknesses), "%s", status.weakness_counts);
    snprintf(figures.waiting_for, sizeof(figures.waiting_for), "%s", status.waiting_for);
    member_site_status_read(part->member, &figures.sites);
    cluster_set_figures(part->seat, &figures);
}

/* ---- after an event ---- */

/* The workers see it with the map, which is published again if it has changed. */
static void loss_tell(struct cluster_member *part, atomic_bool *seen, bool is_lacking) {
    part->has_map |= atomic_exchange(seen, is_lacking) != is_lacking;
}

/* Tells the workers which failures the member sees, and whether it may claim slots. */
static void losses_tell(struct cluster_member *part) {
    struct member_status status;
    member_status_read(part->member, &status);
    loss_tell(part, &part->seat->lacks_leader, status.lacks_leader);
    loss_tell(part, &part->seat->lacks_primary, status.lacks_primary);
    loss_tell(part, &part->seat->lacks_owner, status.lacks_owner);
    loss_tell(part, &part->seat->is_held_up, status.is_held_up);
    loss_tell(part, &part->seat->may_claim, status.may_claim);
}

/* Whether this node must serve no data, because its history, its cluster or its site has been
 * replaced, or its site may have been. */
static bool is_fenced(const struct cluster_member *part) {
    struct member_site_status sites;
    member_site_status_read(part->member, &sites);
    const struct map *map = member_map(part->member);
    const uint16_t myself = map_find(map, part->self.bytes);
    return member_fence(part->member) != NULL || member_recovery_fence(part->member) != NULL ||
           sites.is_fenced ||
           (sites.awaits_other_site && myself != MAP_NOBODY &&
            !site_scope_reads_locally(map, myself));
}

/* Decides again whether this node can serve the clients of its standalone port. */
static void judge_connectivity(struct cluster_member *part) {
    part->has_ports |= cluster_connectivity_step(&part->connectivity, part->seat, part->member);
}

/* Publishes the result for /health/stoppable. */
static void stop_risk_show(struct cluster_member *part) {
    atomic_store(&part->seat->stop_shortage_bytes, member_stop_shortage_bytes(part->member));
    atomic_store(&part->seat->stop_risk, (int)member_stop_risk(part->member));
}

/* Gives the workers the member's topology, and the state that follows from it. */
static void publish(struct cluster_member *part) {
    struct member_status status;
    member_status_read(part->member, &status);
    part->has_map = false;
    atomic_store(&part->seat->is_held_up, status.is_held_up); /* the new map may end it */
    if (!raft_id_equal(&status.id, &part->self)) {
        part->self = status.id;
        cluster_links_rename(part->links, &part->self);
    }
    if (part->own_ip[0] == '\0') {
        address_check(part);
    }
    atomic_store(&part->seat->is_fenced, is_fenced(part));
    judge_connectivity(part);
    figures_show(part); /* first, so that INFO is never older than the topology */
    stop_risk_show(part);
    cluster_publish(part->seat, member_map(part->member), status.id.bytes);
}

/* Tells the member how the local replication stands. At least once per heartbeat. */
static void report(struct cluster_member *part) {
    struct member_replication state;
    part->has_news = false;
    part->reported_ms = now_ms(part);
    cluster_role_read(part->seat, member_map(part->member), &part->self, &state);
    member_replication_set(part->member, &state, part->reported_ms);
    part->connectivity.workers_ms = state.workers_ms;
    loss_tell(part, &part->seat->is_fenced, is_fenced(part));
    loss_tell(part, &part->seat->has_whole_data,
              map_has_standby(member_map(part->member)) && state.is_loaded && state.is_whole &&
                  !history_is_none(&state.history));
    judge_connectivity(part);
}

static void timer_is_due(void *context) {
    ((struct cluster_member *)context)->timer_ms = 0;
}

static void targets_set(struct cluster_member *part) {
    part->has_targets = false;
    size_t count = member_targets(part->member, part->targets, MEMBER_TARGETS_MAX);
    cluster_links_set_targets(part->links, part->targets, count);
}

/* Sets the timer for the next step. Readings may be due between heartbeats. */
static void timer_arm(struct cluster_member *part) {
    uint64_t due_ms = member_tick_ms(part->member);
    uint64_t links_ms = cluster_links_due_ms(part->links);
    due_ms = links_ms < due_ms ? links_ms : due_ms;
    const uint64_t deletions_ms = cluster_deletions_due_ms(part->deletions);
    due_ms = deletions_ms < due_ms ? deletions_ms : due_ms;
    const uint64_t reading_ms = part->reported_ms + member_reading_period_ms(part->member);
    due_ms = reading_ms < due_ms ? reading_ms : due_ms;
    uint64_t now = now_ms(part);
    if (due_ms != part->timer_ms) {
        part->timer_ms = due_ms;
        loop_timer_start(part->seat->loop, &part->timer, due_ms > now ? due_ms - now : 0, 0,
                         timer_is_due, part);
    }
}

/* Takes what an event has led to where it belongs. The map goes first: whoever is answered sees
 * it. */
static void settle(struct cluster_member *part) {
    for (int i = 0; part->has_news && i < REPORTS_MAX; i++) {
        report(part);
    }
    part->has_map |= cluster_overrides_offer(part->seat, part->member);
    if (has_voting_changed(part)) {
        losses_tell(part); /* Tools expect service once INFO names a leader. */
        part->has_map = true;
    }
    if (part->has_map) {
        publish(part);
    }
    if (part->has_targets) {
        targets_set(part);
    }
    for (size_t i = 0; i < part->answered_count; i++) {
        const struct answered *answered = &part->answered[i];
        cluster_answer(part->seat, answered->ticket, answered->has_error ? answered->error : NULL);
    }
    part->answered_count = 0;
}

/* ---- what the workers know of the other nodes ---- */

/* Returns the observations of a node that the workers need for their replies. */
static struct map_peer peer_of(const struct cluster_member *part, const struct map_node *node,
                               uint64_t now, int64_t wall_ms) {
    struct raft_id id;
    struct member_peer peer;
    memcpy(id.bytes, node->id, MAP_ID_BYTES);
    if (!member_peer_read(part->member, &id, &peer)) {
        return (struct map_peer){.is_connected = false};
    }
    bool has_pong = peer.heard_ms != 0 && !raft_id_equal(&id, &part->self);
    return (struct map_peer){
        .pong_received_ms = has_pong ? wall_ms - (int64_t)(now - peer.heard_ms) : 0,
        .replication_offset = peer.position,
        .data_mib = peer.capacity.data_mib,
        .free_disk_mib = peer.capacity.free_disk_mib,
        .is_impaired = peer.capacity.lacks_shard || peer.disk != MEMBER_DISK_WRITES,
        .is_connected = peer.is_linked || peer.is_relayed,
        .is_suspected = peer.is_suspected,
        .is_loading = peer.is_loading,
        .is_outdated = peer.is_outdated,
    };
}

static void peers_show(struct cluster_member *part) {
    const struct map *map = member_map(part->member);
    uint64_t now = now_ms(part);
    int64_t wall_ms = clock_wall_ms();
    struct map_peer *peers = memory_alloc_zeroed(map->nodes_count * sizeof(*peers));
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        peers[i] = peer_of(part, &map->nodes[i], now, wall_ms);
    }
    cluster_set_peers(part->seat, map, peers);
    memory_free(peers);
    part->peers_ms = now;
}

/* ---- feature levels ---- */

/* Tells the workers the cluster's levels, if they may have changed. */
static void features_publish(struct cluster_member *part) {
    struct member_features features = member_features(part->member);
    /* A node without a topology has no level to wait for. */
    if (!member_awaits_level(part->member)) {
        features.used = LARGER(features.used, FEATURES_OLDEST);
        features.known_by_group = LARGER(features.known_by_group, features.used);
    }
    if (!part->has_features && memcmp(&features, &part->features, sizeof(features)) == 0) {
        return;
    }
    part->has_features = false;
    part->features = features;
    struct buffer behind = BUFFER_EMPTY;
    struct features_limit limit = {.used = features.used, .known = features.known_by_group};
    /* Errors name the nodes that keep the cluster from its next level. */
    member_features_behind(part->member, (uint16_t)(features.known_by_group + 1), &behind);
    snprintf(limit.behind, sizeof(limit.behind), "%.*s", (int)behind.length,
             behind.length == 0 ? "" : behind.bytes);
    features_limit_cluster(&part->seat->server->node.features, &limit);
    parking_wake(&part->seat->server->node, HOLD_FEATURES);
    buffer_free(&behind);
}

/* Passes on the level that a command waits for. */
static void features_step(struct cluster_member *part) {
    const unsigned wanted = atomic_load(&part->seat->server->node.features.wanted);
    const struct member_features features = member_features(part->member);
    if (wanted > features.used && wanted <= features.known_by_group) {
        member_want_features(part->member, (uint16_t)wanted, now_ms(part));
    }
    features_publish(part);
}

/* Passes on what the workers and the member have found out about databases. */
static void databases_step(struct cluster_member *part) {
    struct anchor *anchor = &part->seat->face.anchor;
    atomic_store(&anchor->poorest_node, member_databases_poorest(part->member));
    atomic_store(&anchor->least_databases, member_databases(part->member).least);
    uint32_t filled;
    if (databases_read_filled(anchor, part->seat->server->node.keyspace->store_count, &filled)) {
        member_databases_tell(part->member, filled, now_ms(part));
    }
}

/* ---- events ---- */

void cluster_member_step(struct cluster_member *part) {
    int64_t stood_ms = machine_clock_step(&part->seat->face.clock);
    if (stood_ms > 0) {
        log_warning("The machine was paused for %lld ms (for example, a suspended VM), and its "
                    "clocks did not advance during the pause.",
                    (long long)stood_ms);
    }
    cluster_links_set_peer_timeout(part->links, member_shortest_timeout_ms(part->member));
    cluster_profile_tell_links(&part->seat->profile, part->seat->server, part->links);
    cluster_links_step(part->links, now_ms(part));
    uint64_t now = now_ms(part);
    if (now >= part->reported_ms + member_reading_period_ms(part->member)) {
        report(part);
    }
    if (now >= member_tick_ms(part->member)) {
        member_tick(part->member, now);
    }
    port_probes_step(part->port_probes, part->member, now);
    settle(part);
    if (now >= part->peers_ms + CLUSTER_PEERS_PERIOD_MS) {
        address_check(part);
        cluster_profile_tell(&part->seat->profile, part->seat->server, part->member);
        peers_show(part);
        losses_tell(part);
        figures_show(part);
        stop_risk_show(part);
        part->has_features = true;
    }
    features_step(part);
    databases_step(part);
    address_checks_step(part->address_checks, part->member, &part->self, now_ms(part));
    cluster_deletions_step(part->deletions, part->member, now_ms(part));
    if (cluster_files_step(part->seat->files, part->member, now_ms(part))) {
        cluster_scripts_save_again(part->scripts);
    }
    cluster_scripts_step(part->scripts, part->member, now_ms(part));
    cluster_balance_step(part->balance, part->member, now_ms(part));
    publications_step(part);
    if (part->has_ports) {
        part->has_ports = false;
        cluster_connectivity_announce(&part->connectivity, part->seat, part->member);
    }
    cluster_connectivity_flush(part->seat, part->member, part->links);
    cluster_links_flush(part->links, now_ms(part));
    settle(part); /* a link may have ended */
    timer_arm(part);
}

void cluster_member_start(struct cluster_member *part) {
    report(part);
    settle(part);
}

void cluster_member_replication_changed(struct cluster_seat *seat) {
    struct cluster_member *part = seat->member;
    report(part);
    settle(part);
}

void cluster_member_configure(struct cluster_member *part,
                              const struct cluster_settings *settings) {
    part->announces_address = settings->facts.ip[0] != '\0';
    part->connectivity.settings = settings->member;
    cluster_connectivity_announce(&part->connectivity, part->seat, part->member);
    member_set_facts(part->member, &settings->facts, now_ms(part));
    cluster_links_configure(part->links, &settings->links);
    port_probes_configure(part->port_probes, settings);
    settle(part);
}

/* ---- wishes ---- */

void cluster_member_propose(struct cluster_member *part, struct span entry, uint64_t ticket) {
    member_propose(part->member, ticket, entry, now_ms(part));
    settle(part);
}

void cluster_member_change_overrides(struct cluster_member *part, struct span changes,
                                     uint64_t ticket) {
    member_overrides_change(part->member, ticket, changes, now_ms(part));
    settle(part);
}

void cluster_member_overrides_applied(struct cluster_member *part, uint64_t version) {
    member_overrides_applied(part->member, version, now_ms(part));
    settle(part);
}

void cluster_member_refresh(struct cluster_member *part, uint64_t ticket) {
    member_refresh(part->member, ticket, now_ms(part));
    settle(part);
}

void cluster_member_meet(struct cluster_member *part, const struct cluster_wish *wish,
                         uint64_t ticket) {
    const char *refusal = cluster_links_refusal(part->links, wish->ip);
    if (refusal != NULL) {
        cluster_answer(part->seat, ticket, refusal);
        return;
    }
    member_meet(part->member, ticket,
                &(struct member_meeting){.ip = wish->ip,
                                         .bus_port = wish->bus_port,
                                         .old_data_wins = wish->old_data_wins},
                now_ms(part));
    settle(part);
}

void cluster_member_step_down(struct cluster_member *part, uint64_t ticket) {
    member_step_down(part->member, ticket, SLOT_ANCHOR, now_ms(part));
    settle(part);
}

void cluster_member_fail_over(struct cluster_member *part, enum member_failover how,
                              uint64_t ticket) {
    member_fail_over(part->member, ticket, how, now_ms(part));
    settle(part);
}

void cluster_member_reset(struct cluster_member *part, bool is_hard, uint64_t ticket) {
    member_reset(part->member, ticket, is_hard, now_ms(part));
    settle(part);
}

void cluster_member_leave(struct cluster_member *part, uint64_t timeout_ms, uint64_t ticket) {
    member_leave(part->member, ticket, timeout_ms, now_ms(part));
    settle(part);
}

void cluster_member_stay(struct cluster_member *part) {
    member_stay(part->member, now_ms(part));
    settle(part);
}

void cluster_member_override(struct cluster_member *part, uint64_t ticket) {
    member_override(part->member, ticket, now_ms(part));
    settle(part);
}

void cluster_member_promote_site(struct cluster_member *part, bool is_forced, uint64_t ticket) {
    member_promote_site(part->member, ticket, is_forced, now_ms(part));
    settle(part);
}

/* ---- lifecycle ---- */

void cluster_member_end(struct cluster_member *part) {
    cluster_files_finish(part->seat->files, part->member, now_ms(part));
    loop_timer_stop(part->seat->loop, &part->timer);
    cluster_links_end(part->links);
}

void cluster_member_close(struct cluster_member *part) {
    port_probes_free(part->port_probes);
    address_checks_free(part->address_checks);
    cluster_links_free(part->links);
    if (part->member != NULL) {
        member_close(part->member);
    }
    offload_free(part->raft_writer);
    cluster_balance_free(part->balance);
    cluster_deletions_free(part->deletions);
    cluster_files_free(part->seat->files);
    cluster_scripts_close(part->scripts);
    memory_free(part->targets);
    memory_free(part);
}

/* Creates the links and helpers that the member needs. */
static struct cluster_member *part_new(struct cluster_seat *seat,
                                       const struct cluster_settings *settings) {
    struct cluster_member *part = memory_alloc_zeroed(sizeof(*part));
    part->seat = seat;
    part->connectivity.settings = settings->member;
    part->raft_writer = offload_new(THREAD_RAFT_WRITER);
    part->announces_address = settings->facts.ip[0] != '\0';
    part->balance = cluster_balance_new(seat);
    seat->files = cluster_files_new(seat);
    part->scripts = cluster_scripts_open(seat);
    part->deletions = cluster_deletions_new(seat->server);
    part->targets = memory_alloc(MEMBER_TARGETS_MAX * sizeof(*part->targets));
    part->links = cluster_links_new(&(struct cluster_links_plan){
        .loop = seat->loop,
        .traffic = &seat->traffic,
        .outlet = {.context = part,
                   .outward = link_outward,
                   .dialed = link_dialed,
                   .up = link_up,
                   .down = link_down,
                   .receive = link_receive,
                   .brief = link_brief,
                   .yields = link_yields,
                   .membership = link_membership,
                   .denied = link_denied},
        .settings = &settings->links,
    });
    part->port_probes = port_probes_new(seat, settings);
    part->address_checks = address_checks_new(seat->loop, part->links);
    return part;
}

/* The old sockets may overlap the new ones, and only the cluster thread may close them. shutdown()
 * frees their addresses at once. */
bool cluster_member_open_sockets(struct cluster_seat *seat) {
    struct cluster_sockets *sockets = &seat->sockets;
    for (int i = 0; i < sockets->count; i++) {
        (void)shutdown(sockets->fds[i], SHUT_RDWR);
    }
    const struct server_options *options = &seat->server->options->server;
    struct buffer bind = BUFFER_EMPTY;
    options_bind_addresses(options, &bind);
    const struct network_listen_options wanted = {
        .bind = bind.bytes, .port = seat->bus_port, .backlog = BUS_BACKLOG};
    sockets->count = network_listen_tcp(&wanted, sockets->fds);
    buffer_free(&bind);
    memcpy(sockets->addresses, options->bound, sizeof(sockets->addresses));
    /* A running node may stop listening altogether, as it may on its client ports. */
    const bool is_open = sockets->count > 0 || (sockets->count == 0 && seat->member != NULL);
    if (!is_open) {
        log_warning("Failed listening on port %u (cluster bus)", seat->bus_port);
    }
    return is_open;
}

/* The announced address is kept if this host does not have it, because it then comes from NAT. */
void cluster_member_listen(struct cluster_member *part, const struct cluster_sockets *sockets) {
    cluster_links_listen(part->links, sockets);
    memcpy(part->bound, sockets->addresses, sizeof(part->bound));
    const char *own = member_address(part->member);
    char ip[NETWORK_ADDRESS_BYTES];
    if (!part->announces_address && own[0] != '\0' && !network_lacks_address(own) &&
        bound_addresses_replace(part->bound, own, ip)) {
        member_forget_address(part->member);
        member_suggest_address(part->member, ip);
    }
}

/* Opens the Raft log and the member file. Returns 0 or an exit code. */
static int open_member(struct cluster_member *part, const struct cluster_settings *settings) {
    struct member_plan *plan = memory_alloc(sizeof(*plan));
    struct buffer report = BUFFER_EMPTY;
    *plan = plan_of(part, settings);
    enum raft_store_status status = member_open(plan, now_ms(part), &part->member, &report);
    memory_free(plan);
    if (report.length > 0) {
        log_warning("%.*s", (int)report.length, report.bytes);
    }
    buffer_free(&report);
    if (status == RAFT_STORE_DONE) {
        return 0;
    }
    log_warning("Cannot use the cluster's Raft log in %s",
                server_file_name(part->seat->server, CLUSTER_FOLDER).text);
    return status == RAFT_STORE_FAILED ? EX_IOERR : EX_DATAERR;
}

int cluster_member_open(struct cluster_seat *seat) {
    struct cluster_settings *settings = memory_alloc(sizeof(*settings));
    cluster_settings_read(seat, settings);
    struct cluster_member *part = part_new(seat, settings);
    int code = open_member(part, settings);
    memory_free(settings);
    if (code == 0 && !cluster_databases_suffice(seat->server, member_map(part->member))) {
        code = EX_CONFIG;
    }
    if (code == 0 && !cluster_member_open_sockets(seat)) {
        code = EX_UNAVAILABLE;
    }
    if (code != 0) {
        cluster_member_close(part);
        return code;
    }
    seat->member = part;
    cluster_member_listen(part, &seat->sockets);
    seat->profile = cluster_profile_read(seat->server);
    (void)cluster_overrides_offer(seat, part->member);
    publish(part);
    part->has_features = true;
    features_publish(part);
    return 0;
}
