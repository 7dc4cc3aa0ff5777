#include "core/cluster/member/bus/reachability.h"

#include "base/memory.h"
#include "core/cluster/map/site_scope.h"

#define ROUNDS_PER_TIMEOUT 4
/* One round of queries covers this many primaries, and asks this many other nodes about each. */
#define SUBJECTS_MAX 8
#define HELPERS_MAX 3

struct reachability_peer {
    uint64_t observed_until_ms[LINK_HEALTHS];
    uint64_t runs_until_ms; /* its report that its workers are running is valid until then */
};

struct message {
    unsigned kind;
    struct raft_id primary;
    uint64_t asked_ms;
    bool is_positive;
    uint16_t lacking;
};

void reachability_free(struct reachability *reachability) {
    map_return(reachability->input.map);
    memory_free(reachability->peers);
}

/* ---- forwarding links ---- */

bool reachability_observe(struct reachability *reachability, const unsigned char *primary,
                          enum link_health health, uint64_t now_ms) {
    const uint16_t node = map_find(reachability->input.map, primary);
    if (node == MAP_NOBODY) {
        return false;
    }
    reachability->peers[node].observed_until_ms[health] = now_ms + REACHABILITY_OBSERVATION_MS;
    return now_ms < reachability->peers[node].runs_until_ms;
}

/* Whether any worker has recently made this observation of its link to the node. */
static bool is_observed(const struct reachability *reachability, uint16_t node,
                        enum link_health health) {
    return reachability->input.now_ms < reachability->peers[node].observed_until_ms[health];
}

/* Whether any worker gets no answer from the node. */
static bool is_unanswered(const struct reachability *reachability, uint16_t node) {
    return is_observed(reachability, node, LINK_SILENT) ||
           is_observed(reachability, node, LINK_BROKEN);
}

/* Whether requests for the node are known to arrive. */
static bool reaches(const struct reachability *reachability, uint16_t node) {
    return node == reachability->input.myself ||
           (is_observed(reachability, node, LINK_WORKS) && !is_unanswered(reachability, node));
}

/* Counts the primaries that this node is not known to reach. */
static uint16_t count_lacking(const struct reachability *reachability) {
    const struct map *map = reachability->input.map;
    uint16_t count = 0;
    for (uint16_t node = 0; node < map->nodes_count; node++) {
        if (reachability_needs(map, node) && !reaches(reachability, node)) {
            count++;
        }
    }
    return count;
}

/* ---- messages ---- */

/* Encodes a message, and sends it to a node of the topology. */
static void send_message(const struct reachability *reachability, uint16_t node,
                         const struct message *message) {
    struct raft_id target;
    memcpy(target.bytes, reachability->input.map->nodes[node].id, MAP_ID_BYTES);
    struct buffer body = BUFFER_EMPTY;
    fields_put_u8(&body, message->kind);
    fields_put_id(&body, &message->primary);
    fields_put_u64(&body, message->asked_ms);
    fields_put_u8(&body, message->is_positive);
    fields_put_u16(&body, message->lacking);
    reachability->send(reachability->context, &target, buffer_span(&body),
                       raft_id_equal(&target, &message->primary));
    buffer_free(&body);
}

/* Asks a node about a primary. */
static void query(const struct reachability *reachability, uint16_t node, uint16_t primary) {
    struct message message = {.kind = REACHABILITY_QUERY, .asked_ms = reachability->input.now_ms};
    memcpy(message.primary.bytes, reachability->input.map->nodes[primary].id, MAP_ID_BYTES);
    send_message(reachability, node, &message);
}

/* Returns the current witness, or MAP_NOBODY. A witness counts only while its primary matters. */
static uint16_t witness_of(const struct reachability *reachability) {
    const struct map *map = reachability->input.map;
    const uint16_t primary = map_find(map, reachability->witnessed.bytes);
    const bool is_valid = reachability->input.now_ms < reachability->witness_until_ms &&
                          primary != MAP_NOBODY && reachability_needs(map, primary) &&
                          is_unanswered(reachability, primary);
    return is_valid ? map_find(map, reachability->witness.bytes) : (uint16_t)MAP_NOBODY;
}

/* Whether Sentinel ports can name the node. */
static bool has_standalone_port(const struct map *map, uint16_t node) {
    return map_ports_have_standalone(&map->nodes[node].ports);
}

/* Asks a few nodes of this site about the primary. A node may have to connect before it can say
 * yes, so the same nodes are asked in two consecutive rounds. */
static void query_helpers(const struct reachability *reachability, uint16_t primary) {
    const struct reachability_input *input = &reachability->input;
    const uint32_t first = input->myself + reachability->next_helper / 2 * HELPERS_MAX;
    for (uint32_t i = 0, asked = 0; i < input->map->nodes_count && asked < HELPERS_MAX; i++) {
        const uint16_t node = (uint16_t)((first + i) % input->map->nodes_count);
        if (node != input->myself && node != primary && !input->map->nodes[node].has_failed &&
            map_same_site(input->map, input->myself, node)) {
            query(reachability, node, primary);
            asked++;
        }
    }
}

/* Sends one round of queries about the primaries that do not answer. */
static void send_queries(struct reachability *reachability) {
    const struct reachability_input *input = &reachability->input;
    const struct map *map = input->map;
    for (uint32_t i = 0, subjects = 0; i < map->nodes_count && subjects < SUBJECTS_MAX; i++) {
        const uint16_t node = (uint16_t)(reachability->next_subject++ % map->nodes_count);
        const bool is_needed = input->is_entry_node && reachability_needs(map, node);
        reachability->needs_probes |= is_needed && input->contacts[node] == CONTACT_RELAYED;
        if (!is_unanswered(reachability, node)) {
            continue;
        }
        subjects++;
        query(reachability, node, node);
        if (is_needed) {
            reachability->needs_probes = true;
            query_helpers(reachability, node);
        }
    }
    const uint16_t witness = witness_of(reachability);
    if (witness != MAP_NOBODY) {
        query(reachability, witness, map_find(map, reachability->witnessed.bytes));
    }
    reachability->next_helper++;
}

/* Whether a worker has not been seen running for a quarter of the node timeout. */
static bool is_stalled(const struct reachability_input *input, uint64_t now_ms) {
    return now_ms > input->workers_ms + input->timeout_ms / ROUNDS_PER_TIMEOUT;
}

/* Turns a query into its report. */
static void fill_report(struct reachability *reachability, struct message *message,
                        uint64_t now_ms) {
    const struct reachability_input *input = &reachability->input;
    const uint16_t primary = map_find(input->map, message->primary.bytes);
    message->kind = REACHABILITY_REPORT;
    message->lacking = count_lacking(reachability);
    message->is_positive = !is_stalled(input, now_ms) && reaches(reachability, primary);
    if (primary == input->myself) {
        reachability->is_doubted = true;
        message->is_positive &= now_ms >= reachability->stalled_ms + 2 * input->timeout_ms;
    } else {
        reachability->needs_probes = true;
    }
}

/* Takes a positive report from a third node. The current witness is replaced only by a node that
 * clients can use instead of this one. */
static void take_testimony(struct reachability *reachability, uint16_t node,
                           const struct message *report) {
    const struct map *map = reachability->input.map;
    const uint16_t witness = witness_of(reachability);
    const bool is_same_primary = raft_id_equal(&report->primary, &reachability->witnessed);
    const bool is_preferred =
        witness == MAP_NOBODY ||
        (is_same_primary && (node == witness || has_standalone_port(map, node)));
    if (is_preferred && report->lacking < count_lacking(reachability)) {
        memcpy(reachability->witness.bytes, map->nodes[node].id, MAP_ID_BYTES);
        reachability->witnessed = report->primary;
        reachability->witness_until_ms = report->asked_ms + 2 * reachability->input.timeout_ms;
    }
}

void reachability_receive(struct reachability *reachability, const struct raft_id *source,
                          struct span body, uint64_t now_ms) {
    struct fields fields = {.rest = body};
    struct message message = {.kind = fields_take_u8(&fields)};
    message.primary = fields_take_id(&fields);
    message.asked_ms = fields_take_u64(&fields);
    message.is_positive = fields_take_u8(&fields) == 1;
    message.lacking = fields_take_u16(&fields);
    const uint16_t node = map_find(reachability->input.map, source->bytes);
    const uint16_t primary = map_find(reachability->input.map, message.primary.bytes);
    if (fields.is_bad || node == MAP_NOBODY || primary == MAP_NOBODY) {
        return;
    }
    const bool is_report = message.kind == REACHABILITY_REPORT && message.asked_ms <= now_ms;
    if (message.kind == REACHABILITY_QUERY) {
        fill_report(reachability, &message, now_ms);
        send_message(reachability, node, &message);
    } else if (is_report && node == primary) {
        reachability->peers[node].runs_until_ms =
            message.is_positive ? message.asked_ms + reachability->input.timeout_ms : 0;
    } else if (is_report && message.is_positive) {
        take_testimony(reachability, node, &message);
    } else if (is_report && raft_id_equal(source, &reachability->witness) &&
               raft_id_equal(&message.primary, &reachability->witnessed)) {
        reachability->witness_until_ms = 0;
    }
}

/* ---- the state ---- */

/* Whether losing the node says anything about this one. A home node ignores the standby site. */
static bool matters(const struct reachability_input *input, uint16_t node) {
    return site_scope_awaits(input->map, input->myself, node) ||
           (input->map->nodes[node].is_in_sync && !map_is_primary(input->map, node));
}

/* Whether this node reads within its site, and is not cut off from the rest of that site. */
static bool has_local_reads(const struct reachability_input *input) {
    const struct map *map = input->map;
    if (input->is_fenced || !site_scope_reads_locally(map, input->myself)) {
        return false;
    }
    bool has_reads = map->shards[map->nodes[input->myself].shard].slots == map->slots_owned;
    for (uint16_t node = 0; node < map->nodes_count; node++) {
        has_reads |= node != input->myself && map_same_site(map, input->myself, node) &&
                     input->contacts[node] != CONTACT_LOST;
    }
    return has_reads;
}

/* Whether more nodes may be running elsewhere than the `present` ones on this side. If they all
 * belong to one shard, it is as likely that the shard is down for everybody. */
static bool is_in_minority(const struct reachability_input *input, uint32_t present) {
    uint32_t lost = 0;
    uint16_t shard = MAP_NOBODY;
    bool spans_shards = false;
    for (uint16_t node = 0; node < input->map->nodes_count; node++) {
        if (node != input->myself && input->contacts[node] == CONTACT_LOST &&
            matters(input, node)) {
            spans_shards |= lost > 0 && input->map->nodes[node].shard != shard;
            shard = input->map->nodes[node].shard;
            lost++;
        }
    }
    return spans_shards && lost > present;
}

/* Judges a node without a leader. Nobody can change an in-sync set then, so a shard keeps its lease
 * only if all its members are on this side of the partition, and it has no reserves. */
static enum entry_state state_without_leader(const struct reachability_input *input) {
    const struct map *map = input->map;
    const uint16_t own_shard = map->nodes[input->myself].shard;
    bool is_down[MAP_NODES_MAX] = {false}; /* by shard */
    uint32_t present = 0;
    uint32_t absent = 0;
    for (uint16_t node = 0; node < map->nodes_count; node++) {
        const struct map_node *place = &map->nodes[node];
        const bool is_present = node == input->myself || input->contacts[node] < CONTACT_LOST;
        const bool is_member = place->is_in_sync || map_is_primary(map, node);
        present += is_present && matters(input, node);
        absent += !is_present && matters(input, node);
        is_down[place->shard] |= place->is_reserve || (is_member && !is_present);
    }
    if (map_is_primary(map, input->myself)) {
        is_down[own_shard] = !input->has_lease;
    }
    uint32_t served_slots = 0;
    for (uint16_t node = 0; node < map->nodes_count; node++) {
        const uint16_t shard = map->nodes[node].shard;
        served_slots += map_is_primary(map, node) && !is_down[shard] ? map->shards[shard].slots : 0;
    }
    if (absent == 0 || served_slots == map->slots_owned) {
        return ENTRY_SERVING;
    }
    if (served_slots == 0) {
        return ENTRY_ISOLATED;
    }
    if (is_in_minority(input, present)) {
        return ENTRY_PARTITIONED;
    }
    return is_down[own_shard] ? ENTRY_SERVING : ENTRY_SURVIVING;
}

/* Derives the node's state from the latest input, observations and reports. */
static enum entry_state state_of(const struct reachability *reachability) {
    const struct reachability_input *input = &reachability->input;
    if (reachability->was_member && input->map->slots_owned == 0 && input->map->nodes_count == 1) {
        return ENTRY_REMOVED;
    }
    enum entry_state state = input->lacks_leader ? state_without_leader(input) : ENTRY_SERVING;
    state = input->is_fenced ? ENTRY_ISOLATED : state;
    if (state >= ENTRY_PARTITIONED && reachability->leaderless_ms >= 2 * input->timeout_ms) {
        return state;
    }
    if (witness_of(reachability) != MAP_NOBODY &&
        is_observed(reachability, map_find(input->map, reachability->witnessed.bytes),
                    LINK_BROKEN)) {
        return ENTRY_DEGRADED;
    }
    return state == ENTRY_SURVIVING ? state : ENTRY_SERVING;
}

/* Whether any node has a Sentinel port. */
static bool has_sentinels(const struct map *map) {
    for (uint16_t node = 0; node < map->nodes_count; node++) {
        if (map_ports_have_sentinel(&map->nodes[node].ports)) {
            return true;
        }
    }
    return false;
}

/* Borrows a new topology, and moves the peers to their new indexes. */
static void follow_map(struct reachability *reachability, struct map *map) {
    struct map *before = reachability->input.map;
    struct reachability_peer *peers = memory_alloc_zeroed(map->nodes_count * sizeof(*peers));
    for (uint16_t i = 0; before != NULL && i < before->nodes_count; i++) {
        const uint16_t node = map_find(map, before->nodes[i].id);
        if (node != MAP_NOBODY) {
            peers[node] = reachability->peers[i];
        }
    }
    reachability_free(reachability);
    reachability->peers = peers;
    reachability->input.map = map_borrow(map);
    if (map->nodes_count > 1 || map->slots_owned > 0) {
        reachability->was_member = map->nodes_count > 1 && map->slots_owned > 0;
    }
}

void reachability_step(struct reachability *reachability, const struct reachability_input *input) {
    const uint64_t round_ms = input->timeout_ms / ROUNDS_PER_TIMEOUT;
    const uint64_t elapsed_ms = input->now_ms - reachability->input.now_ms;
    if (input->map != reachability->input.map) {
        follow_map(reachability, input->map);
    }
    reachability->input = *input;
    if (elapsed_ms > round_ms || is_stalled(input, input->now_ms)) {
        reachability->stalled_ms = input->now_ms;
    }
    reachability->leaderless_ms += elapsed_ms < round_ms ? elapsed_ms : round_ms;
    if (!input->lacks_leader && !input->is_fenced) {
        reachability->leaderless_ms = 0;
    }
    /* The second condition holds after the node timeout has been lowered. */
    if (input->now_ms >= reachability->next_query_ms ||
        input->now_ms + round_ms < reachability->next_query_ms) {
        reachability->next_query_ms = input->now_ms + round_ms;
        send_queries(reachability);
    }
    reachability->state = state_of(reachability);
    reachability->has_local_reads = has_local_reads(input);
    reachability->hides_ports = reachability->state == ENTRY_DEGRADED &&
                                has_standalone_port(input->map, witness_of(reachability)) &&
                                has_sentinels(input->map);
    reachability->input.contacts = NULL;
}
