#include "base/hash/hash.h"
#include "core/cluster/member/bus/member_links.h"
#include "core/cluster/member/common/member_core.h"

/* Routes: two nodes whose link is broken exchange their messages through other nodes, the relays.
 * So the consensus, the leases and the failure detector see no partial partition.
 *
 *   DIRECT --- the link is down, the other node is silent on it, or seeks this one ---> SEEKING
 *   SEEKING -- a probe comes back through relays, and none over the link -------------> RELAYED
 *   RELAYED -- no probe has come back for cluster-node-timeout -----------------------> SEEKING
 *   any ------ a probe comes back over the link, or the link is made anew ------------> DIRECT
 *
 *  1. A node uses a path only after its own probe has gone there and back on it. So a link that
 *     works in one direction counts as broken.
 *  2. A message carries its whole path. A relay keeps no state, and no message runs in a circle.
 *  3. A relay passes on only what the node before it in the path has sent over an authenticated
 *     link. Both nodes must be of this group, and a relay is trusted as any node of the group is.
 *  4. An outdated node is sent none of these messages.
 *  5. Nothing is sent while all links work.
 *  6. A path crosses between two sites at most once, so no lease depends on the standby site.
 *  7. Searches have a budget of messages for each heartbeat, however many nodes are missing.
 *     Without it, probes make busy nodes late, and late nodes cause more probes. The budget shrinks
 *     while this node or its answers are late, because silence then says little (Lifeguard).
 *
 * A relayed message may be late, or overtake others when the route changes. A lease counts from the
 * time of its request, so a delay only shortens it.
 */

/* In a cluster of up to so many nodes, a probe may spread: it goes to all of them, and each one
 * forwards copies to the others. A larger cluster tries only paths with one relay. */
#define SMALL_NODES 16u
/* A probe that does not spread tries so many relays. */
#define HELPERS_MAX 4u
/* Each heartbeat adds this many messages to a budget, which saves up to BUDGET_MESSAGES_MAX. */
#define BUDGET_BEAT_MESSAGES 16u
#define BUDGET_BEAT_MESSAGES_LATE 1u
#define BUDGET_MESSAGES_MAX 192u
/* Nodes for which one heartbeat seeks a path. */
#define SEEKS_MAX 16u
/* Heartbeats between two probes: for a node whose pulses are needed; for any other one; and in a
 * search that has long been in vain. */
#define URGENT_BEATS 2u
#define IDLE_BEATS 8u
#define HOPELESS_BEATS 20u
/* Of the probes for a failed node, one in so many spreads. */
#define SPREAD_EACH 4u

/* ---- paths ---- */

static bool can_relay(const struct member *member, const struct member_node *node) {
    return node != NULL && node->is_linked && node->is_greeted &&
           !member_is_outdated(member, node) && raft_id_equal(&node->group, &member->file.group);
}

static bool path_has(const struct member_path *path, const struct raft_id *id) {
    for (size_t i = 0; i < path->count; i++) {
        if (raft_id_equal(&path->nodes[i], id)) {
            return true;
        }
    }
    return false;
}

static struct member_path path_reversed(const struct member_path *path) {
    struct member_path reversed = {.count = path->count};
    for (size_t i = 0; i < path->count; i++) {
        reversed.nodes[i] = path->nodes[path->count - 1 - i];
    }
    return reversed;
}

static struct member_path path_direct(const struct member *member, const struct member_node *node) {
    return (struct member_path){.nodes = {member->file.id, node->id}, .count = 2};
}

/* Sends the message to the node that follows this one in its path, if a link leads there. */
static void pass_on(struct member *member, struct member_message *message, size_t place) {
    const struct raft_id *next = &message->relay.path.nodes[place + 1];
    if (can_relay(member, member_node_find(member, next))) {
        member_send_direct(member, next, message);
    }
}

bool member_reaches(const struct member_node *node) {
    return node != NULL && (node->is_linked || node->route->is_used);
}

bool member_is_relayed(const struct member *member, const struct raft_id *target) {
    const struct member_node *node = member_node_find(member, target);
    return node != NULL && node->route->is_used;
}

void member_relay(struct member *member, const struct raft_id *target, unsigned kind,
                  struct span body) {
    const struct member_node *node = member_node_find(member, target);
    ASSERT(node != NULL && node->route->is_used);
    ASSERT(body.length <= MEMBER_RELAYED_BYTES_MAX);
    struct member_message message = {
        .kind = MEMBER_RELAYED,
        .relay = {.path = node->route->path, .kind = kind, .body = body},
    };
    pass_on(member, &message, 0);
}

/* ---- a route begins and ends ---- */

static void say_route(struct member *member, const struct member_node *node) {
    char id[MAP_ID_TEXT_BYTES];
    char relay[MAP_ID_TEXT_BYTES];
    member_say(member, MEMBER_WARNING,
               "The link to node %s does not work: messages go through node %s. Check the network "
               "between the two.",
               map_id_format(id, node->id.bytes),
               map_id_format(relay, node->route->path.nodes[1].bytes));
}

/* Sends all further messages for the node along the path that was found. */
static void route_use(struct member *member, struct member_node *node) {
    ASSERT(node->route->path.count > 2);
    ASSERT(raft_id_equal(&node->route->path.nodes[0], &member->file.id));
    node->route->is_used = true;
    node->is_dead = false; /* A firewall may refuse connections, too. */
    say_route(member, node);
    member->hooks->route_opened(member, node);
}

void member_route_end(struct member *member, struct member_node *node) {
    if (node->route->is_used && node->is_linked) {
        char id[MAP_ID_TEXT_BYTES];
        member_say(member, MEMBER_NOTICE, "The link to node %s works again.",
                   map_id_format(id, node->id.bytes));
    }
    *node->route = (struct member_route){.heard_ms = member->now_ms};
}

void member_route_heard(const struct member *member, struct member_node *node) {
    node->route->heard_ms = member->now_ms;
}

void member_route_link_down(struct member *member, struct member_node *node) {
    if (node->is_linked) {
        node->route->heard_ms = member->now_ms;
        member->routes->has_work = true;
    }
}

void member_routes_forget(struct member *member) {
    for (size_t i = 0; i < member->node_count; i++) {
        *member->nodes[i].route = (struct member_route){.heard_ms = member->now_ms};
    }
}

static void seek_begin(struct member *member, struct member_route *route) {
    route->seeks_ms = route->seeks_ms == 0 ? member->now_ms : route->seeks_ms;
    member->routes->has_work = true;
}

void member_doubt_link(struct member *member, const struct raft_id *target) {
    struct member_node *node = member_node_find(member, target);
    if (node != NULL) {
        node->route->has_own_doubt = true;
        seek_begin(member, node->route);
    }
}

/* ---- probes that this node sends ---- */

static bool is_small(const struct member *member) {
    return member->state.map != NULL && member->state.map->nodes_count <= SMALL_NODES;
}

static void probe_send(struct member *member, const struct member_relay *probe,
                       const struct member_path *path) {
    struct member_message message = {.kind = MEMBER_PROBE, .relay = *probe};
    message.relay.path = *path;
    pass_on(member, &message, 0);
}

/* Whether the helper is in another site than both this node and the target. */
static bool is_detour(const struct member *member, const struct raft_id *helper,
                      const struct raft_id *target) {
    const struct map *map = member->state.map;
    const uint16_t me = member_me(member);
    if (me == MAP_NOBODY || !map_has_standby(map)) {
        return false;
    }
    const uint16_t via = map_find(map, helper->bytes);
    const uint16_t to = map_find(map, target->bytes);
    return via != MAP_NOBODY && to != MAP_NOBODY && !map_same_site(map, via, me) &&
           !map_same_site(map, via, to);
}

/* Sends copies of a probe, each with another relay before the target, as far as the budget
 * allows. This node is the last but one of the probe's path. The relays take turns, so those that
 * one probe omits get the next. */
static void probe_spread(struct member *member, const struct member_relay *probe,
                         uint32_t *budget) {
    ASSERT(*budget <= BUDGET_MESSAGES_MAX);
    ASSERT(probe->path.count < MEMBER_PATH_NODES_MAX);
    const struct member_path *path = &probe->path;
    struct member_message copy = {.kind = MEMBER_PROBE, .relay = *probe};
    copy.relay.path.nodes[copy.relay.path.count++] = path->nodes[path->count - 1];
    /* A copy causes a message to the relay, one to the target, and one for each link back. */
    const uint32_t cost = 2 + (uint32_t)path->count;
    size_t room = probe->spreads ? SMALL_NODES : HELPERS_MAX;
    for (size_t i = 0; i < member->node_count && room > 0 && *budget >= cost; i++) {
        const struct member_node *helper =
            &member->nodes[member->routes->next_helper++ % member->node_count];
        if (can_relay(member, helper) && !helper->route->is_used && !path_has(path, &helper->id) &&
            !is_detour(member, &helper->id, &path->nodes[path->count - 1])) {
            copy.relay.path.nodes[path->count - 1] = helper->id;
            member_send_direct(member, &helper->id, &copy);
            room--;
            *budget -= cost;
        }
    }
}

/* ---- heartbeats ---- */

/* How long a node that sends a pulse with each heartbeat may be silent before a path is sought. A
 * busy leader of a large cluster must not get probes of all nodes on top of its work. */
static uint64_t patience_ms(const struct member *member) {
    return is_small(member) ? 2 * member->timing.heartbeat_ms : member->timing.silent_ms;
}

/* Facts about the whole group, computed once for each heartbeat. */
struct survey {
    struct raft_id leader;
    bool needs_voters; /* this node votes, and an election may come */
    size_t seeks_left;
};

static struct survey survey_of(const struct member *member) {
    struct survey survey = {.leader = member_leader(member), .seeks_left = SEEKS_MAX};
    const struct member_node *leader = member_node_find(member, &survey.leader);
    bool misses_leader =
        leader == NULL ||
        (leader != member_self(member) && member->now_ms - leader->heard_ms > patience_ms(member));
    survey.needs_voters = misses_leader && member_is_voter(member, &member->file.id);
    return survey;
}

/* Returns how long the direct link to the node may be silent. Retransmissions are normal between
 * the sites, and outside a switchover no lease depends on that link. */
static uint64_t link_patience_ms(const struct member *member, uint16_t place) {
    const struct map *map = member->state.map;
    const uint16_t me = member_me(member);
    return me != MAP_NOBODY && !map_same_site(map, me, place) && !map->sites.is_switching
               ? member->timing.failed_ms
               : patience_ms(member);
}

/* Tells whether the direct link to the node may be broken. Time counts only while the node is
 * expected to send pulses to this one, and while this one runs. */
static bool is_link_doubtful(struct member *member, uint16_t place, bool sends_pulses) {
    struct member_node *node = member_node_at(member, place);
    struct member_route *route = node->route;
    if (sends_pulses) {
        if (member->now_ms - route->expected_ms > 2 * member->timing.heartbeat_ms) {
            route->heard_ms = member->now_ms;
        }
        route->expected_ms = member->now_ms;
    }
    return !node->is_linked || member->now_ms - route->heard_ms > link_patience_ms(member, place);
}

/* A link that is up may only have been slow. So a path through relays waits half a heartbeat for
 * the answer to the direct probe. */
static void route_follow(struct member *member, struct member_node *node) {
    struct member_route *route = node->route;
    if (route->found_ms == 0) {
        return;
    }
    if (member->now_ms - route->found_ms >= member->timing.failed_ms) {
        route->is_used = false;
        route->found_ms = 0;
        route->path.count = 0;
    } else if (!route->is_used &&
               member->now_ms - route->found_ms >= member->timing.heartbeat_ms / 2) {
        route_use(member, node);
    }
}

static bool is_fresh(const struct member *member, const struct member_route *route) {
    return route->found_ms != 0 && route->unanswered <= 1 &&
           member->now_ms - route->found_ms < member->timing.failed_ms;
}

static uint64_t probe_beats(const struct member *member, const struct member_node *node,
                            bool is_urgent) {
    const struct member_route *route = node->route;
    bool is_recent = route->is_used || member->now_ms - route->seeks_ms < member->timing.failed_ms;
    if (is_recent) {
        bool is_quick = is_urgent || route->unanswered > 0;
        return !is_quick ? IDLE_BEATS : is_small(member) ? URGENT_BEATS : 2 * URGENT_BEATS;
    }
    return is_urgent && !node->is_dead && is_small(member) ? IDLE_BEATS : HOPELESS_BEATS;
}

/* Whether the budget allows a search. Half of it is reserved for urgent ones. */
static bool can_afford_search(const struct member *member, bool is_urgent) {
    return member->routes->own_budget >=
           (is_urgent ? BUDGET_BEAT_MESSAGES : BUDGET_MESSAGES_MAX / 2);
}

/* Probes the link and the known path. If the last probe has not come back, seeks other paths: at
 * first with one relay, then with more. */
static void probes_send(struct member *member, uint16_t place, bool is_urgent,
                        struct survey *survey) {
    struct member_node *node = member_node_at(member, place);
    struct member_route *route = node->route;
    const bool has_failed = member->state.map->nodes[place].has_failed;
    const bool seeks = (route->found_ms == 0 || route->unanswered > 0) && survey->seeks_left > 0 &&
                       can_afford_search(member, is_urgent);
    /* A search that must wait stays due. A known path is tested regardless. */
    if (!seeks && route->path.count == 0) {
        return;
    }
    struct member_relay probe = {.path = path_direct(member, node),
                                 .sent_ms = member->now_ms,
                                 .is_reaction = !route->has_own_doubt};
    probe_send(member, &probe, &probe.path);
    if (route->path.count != 0) {
        probe_send(member, &probe, &route->path);
    }
    if (seeks) {
        /* A link that still delivers is probably just slow, and a flood of probes would slow it
         * further. If it works in this direction only, the other node spreads its own probes. */
        const bool delivers = node->is_linked && route->heard_ms > route->seeks_ms &&
                              member->now_ms - route->heard_ms < member->timing.silent_ms;
        probe.spreads = is_small(member) && route->unanswered > 0 && !delivers &&
                        (!has_failed || route->unanswered % SPREAD_EACH == 1);
        probe_spread(member, &probe, &member->routes->own_budget);
        survey->seeks_left--;
    }
    route->probed_ms = member->now_ms;
    route->unanswered++;
}

/* Keeps up the route to one node of the map. Every node that has not failed needs one, for PUBLISH
 * and the page. Returns false if the node needs no look with the next heartbeat. */
static bool look_at(struct member *member, uint16_t place, struct survey *survey) {
    struct member_node *node = member_node_at(member, place);
    struct member_route *route = node->route;
    bool has_failed = member->state.map->nodes[place].has_failed;
    bool sends_pulses = member->leads_since_ms != 0 || member_is_mate(member, place) ||
                        raft_id_equal(&node->id, &survey->leader);
    bool is_urgent = sends_pulses || (survey->needs_voters && member_is_voter(member, &node->id));
    bool is_wanted =
        is_urgent || !has_failed ||
        (route->sought_ms != 0 && member->now_ms - route->sought_ms < member->timing.failed_ms);
    if (node == member_self(member) || member_is_outdated(member, node) || !is_wanted) {
        member_route_end(member, node);
        return false;
    }
    /* Most links that are down are being dialed, or their node is about to be known as failed. */
    uint64_t since_ms = route->heard_ms > node->known_ms ? route->heard_ms : node->known_ms;
    bool is_long_down = !node->is_linked && member->now_ms - since_ms >= member->timing.failed_ms;
    if (is_urgent ? is_link_doubtful(member, place, sends_pulses) : is_long_down) {
        route->has_own_doubt = true;
        seek_begin(member, route);
    }
    if (route->seeks_ms == 0) {
        return !node->is_linked;
    }
    route_follow(member, node);
    uint64_t period_ms = probe_beats(member, node, is_urgent) * member->timing.heartbeat_ms;
    if (route->probed_ms == 0 || member->now_ms - route->probed_ms >= period_ms) {
        probes_send(member, place, is_urgent, survey);
    }
    return !sends_pulses || route->is_used;
}

/* Whether this node has recently been late, or has received a late answer to a probe. */
static bool is_late(const struct member *member) {
    const uint64_t answer_ms = member->routes->late_answer_ms;
    const uint64_t late_ms = answer_ms > member->woke_ms ? answer_ms : member->woke_ms;
    return late_ms != 0 && member->now_ms - late_ms < member->timing.failed_ms;
}

/* Adds one heartbeat's messages to a budget. The first heartbeat fills it. */
static void budget_refill(const struct member *member, uint32_t *budget) {
    *budget += is_late(member) ? BUDGET_BEAT_MESSAGES_LATE : BUDGET_BEAT_MESSAGES;
    if (*budget > BUDGET_MESSAGES_MAX || member->beats == 1) {
        *budget = BUDGET_MESSAGES_MAX;
    }
}

/* While all links work, only the leader looks at all nodes. */
void member_routes_beat(struct member *member) {
    const struct map *map = member->state.map;
    struct member_routes *routes = member->routes;
    budget_refill(member, &routes->own_budget);
    budget_refill(member, &routes->relay_budget);
    if (map == NULL) {
        return;
    }
    struct survey survey = survey_of(member);
    bool looks_at_all = routes->has_work || routes->map_index != map->index ||
                        member->leads_since_ms != 0 || survey.needs_voters;
    routes->map_index = map->index;
    bool has_work = false;
    if (looks_at_all) {
        /* The first nodes get the budget, so the start must not follow any period. */
        const uint64_t first =
            XXH3_64bits(&member->beats, sizeof(member->beats)) % map->nodes_count;
        for (uint64_t i = 0; i < map->nodes_count; i++) {
            uint64_t place = (first + i) % map->nodes_count;
            has_work |= look_at(member, (uint16_t)place, &survey);
        }
    } else {
        MEMBER_FOR_MATES(member, i) {
            has_work |= look_at(member, i, &survey);
        }
        uint16_t leader = map_find(map, survey.leader.bytes);
        has_work |= leader != MAP_NOBODY && look_at(member, leader, &survey);
    }
    routes->has_work = has_work;
}

/* ---- messages that come ---- */

/* Tells whether this node has spread a copy of the probe already, and notes the probe. */
static bool note_probe(struct member_routes *routes, const struct member_relay *probe) {
    const struct member_path *path = &probe->path;
    uint64_t hash = XXH3_64bits_withSeed(path->nodes[0].bytes, RAFT_ID_BYTES, probe->sent_ms);
    hash = XXH3_64bits_withSeed(path->nodes[path->count - 1].bytes, RAFT_ID_BYTES, hash);
    uint64_t *seen = &routes->spread[hash % MEMBER_PROBES_SEEN];
    bool is_known = *seen == hash;
    *seen = hash;
    return is_known;
}

/* A probe that has come through relays means that its sender doubts the link. Then this node doubts
 * it, too, and tries the probe's path unless its own still works. A reaction starts no search,
 * because two nodes would continue forever. */
static void probe_received(struct member *member, struct member_node *source,
                           const struct member_relay *probe) {
    struct member_message answer = {
        .kind = MEMBER_PROBE_ANSWER,
        .relay = {.path = path_reversed(&probe->path), .sent_ms = probe->sent_ms},
    };
    pass_on(member, &answer, 0);
    if (probe->path.count > 2 && !probe->is_reaction) {
        struct member_route *route = source->route;
        route->sought_ms = member->now_ms;
        seek_begin(member, route);
        if (route->found_ms == 0 || route->unanswered > 1) {
            route->path = answer.relay.path;
        }
        /* A search that was in vain need not wait for its next turn. */
        if (route->found_ms == 0 && member->now_ms - route->probed_ms >= patience_ms(member)) {
            route->probed_ms = 0;
        }
    }
}

/* A path that works stays, unless a shorter one is found. */
static void answer_received(struct member *member, struct member_node *source,
                            const struct member_relay *answer) {
    struct member_route *route = source->route;
    if (member->now_ms - answer->sent_ms >= member->timing.silent_ms) {
        member->routes->late_answer_ms = member->now_ms;
    }
    if (route->seeks_ms == 0 || answer->sent_ms < route->seeks_ms ||
        member->now_ms - answer->sent_ms >= member->timing.failed_ms) {
        return;
    }
    if (answer->path.count == 2) {
        member_route_end(member, source);
        return;
    }
    struct member_path path = path_reversed(&answer->path);
    bool is_same = path.count == route->path.count &&
                   memcmp(path.nodes, route->path.nodes, path.count * sizeof(path.nodes[0])) == 0;
    if (!is_same && is_fresh(member, route) && path.count >= route->path.count) {
        return;
    }
    route->path = path;
    route->found_ms = member->now_ms;
    route->unanswered = 0;
    if (!route->is_used && !source->is_linked) {
        route_use(member, source);
    }
}

/* Passes on a message for another node. Only the first copy of a probe spreads further. */
static void relay(struct member *member, struct member_message *message, size_t place) {
    const struct member_relay *probe = &message->relay;
    pass_on(member, message, place);
    if (message->kind == MEMBER_PROBE && probe->spreads && place + 2 == probe->path.count &&
        probe->path.count < MEMBER_PATH_NODES_MAX && !note_probe(member->routes, probe)) {
        probe_spread(member, probe, &member->routes->relay_budget);
    }
}

/* Returns the node that the message comes from, which an old topology may lack. Returns NULL for an
 * unknown node if member_nodes_trim() could not bring the table down to its limit. */
static struct member_node *source_of(struct member *member, const struct member_path *path) {
    return member->node_count <= MEMBER_PEERS_MAX - MAP_NODES_MAX
               ? member_node_get(member, &path->nodes[0])
               : member_node_find(member, &path->nodes[0]);
}

/* Returns this node's place in the path, or 0 if the sender is not the node before that place. */
static size_t place_in(const struct member *member, const struct member_path *path,
                       const struct member_node *sender) {
    for (size_t i = 0; i < path->count; i++) {
        if (raft_id_equal(&path->nodes[i], &member->file.id)) {
            return i > 0 && raft_id_equal(&path->nodes[i - 1], &sender->id) ? i : 0;
        }
    }
    return 0;
}

struct member_node *member_route_received(struct member *member, const struct member_node *sender,
                                          struct member_message *message) {
    const struct member_path *path = &message->relay.path;
    size_t place = place_in(member, path, sender);
    if (place == 0 || !raft_id_equal(&message->group, &member->file.group)) {
        return NULL;
    }
    if (place + 1 < path->count) {
        const struct map *map = member->state.map;
        if (map != NULL && map_find(map, sender->id.bytes) != MAP_NOBODY) {
            relay(member, message, place);
        }
        return NULL;
    }
    struct member_node *source = source_of(member, path);
    if (source != NULL && message->kind == MEMBER_PROBE) {
        probe_received(member, source, &message->relay);
    } else if (source != NULL && message->kind == MEMBER_PROBE_ANSWER) {
        answer_received(member, source, &message->relay);
    }
    return message->kind == MEMBER_RELAYED ? source : NULL;
}
