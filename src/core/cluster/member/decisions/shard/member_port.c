/* Port check: a primary fails over if nobody can connect to its client port. Established links
 * survive a wrong `bind` or a new firewall rule, so heartbeats and replication show no problem.
 *
 * The primary asks other nodes of its site for the probes in `steps`, one at a time. Any other
 * result ends the check, so a healthy primary gets one connection per check.
 *
 *  1. A probe is only a TCP connect, which the kernel completes. So maxclients, TLS and slow
 *     commands cannot fail it. A full listen queue can, so a busy or crowded primary ends the
 *     check.
 *  2. At least two nodes must fail to connect, and one of them must reach the successor. So the
 *     broken network of one node, or a rule that blocks all nodes, causes no failover.
 *  3. The failover is a planned one, and loses no writes. Repetitions back off exponentially,
 *     until none has been needed for BACKOFF_RESET_MS after a pause.
 */
#include "base/hash/hash.h"
#include "core/cluster/map/map_sites.h"
#include "core/cluster/member/bus/member_links.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/shard/member_shard.h"
#include "core/cluster/member/observation/member_observation.h"
#include "core/cluster/member/safety/fitness.h"

#define CHECK_PERIOD_MS UINT64_C(30000) /* unless an entry node doubts the port earlier */
#define STEP_MS_MIN 1000
#define DOUBLINGS_MAX 6 /* of the pause after a failover */
#define BACKOFF_RESET_MS (CHECK_PERIOD_MS << DOUBLINGS_MAX)

/* The witness is a third node. PARTY_ANY may also be the witness or the successor. The witness
 * probes the primary last, after it has shown that its own network works. */
static const struct port_step {
    enum port_party source;
    enum port_party target;
    enum port_state result; /* with which the check continues */
} steps[] = {
    {PARTY_SUCCESSOR, PARTY_PRIMARY, PORT_CLOSED}, {PARTY_ANY, PARTY_PRIMARY, PORT_CLOSED},
    {PARTY_PRIMARY, PARTY_SUCCESSOR, PORT_OPEN}, /* for replication after the failover */
    {PARTY_WITNESS, PARTY_SUCCESSOR, PORT_OPEN},   {PARTY_WITNESS, PARTY_PRIMARY, PORT_CLOSED},
};

/* ---- probes ---- */

/* A node runs one probe at a time. The check of another primary times out, and is repeated. */
void member_port_received(struct member *member, const struct raft_id *source,
                          const struct member_port_probe *probe) {
    struct port_check *check = member->port_check;
    if (probe->state == PORT_UNKNOWN && raft_id_is_none(&check->asker)) {
        check->asker = *source;
        check->probe = *probe;
    } else if (probe->state != PORT_UNKNOWN && probe->number == check->asked_ms) {
        check->answer = probe->state;
    }
}

/* Sends a request or an answer to a node, which may be this one. */
static void send_probe(struct member *member, const struct raft_id *target,
                       const struct member_port_probe *probe) {
    if (raft_id_equal(target, &member->file.id)) {
        member_port_received(member, target, probe);
    } else {
        member_send(member, target,
                    &(struct member_message){.kind = MEMBER_PORT_PROBE, .port_probe = *probe});
    }
}

const struct map_node *member_take_port_probe(struct member *member) {
    struct port_check *check = member->port_check;
    if (check->is_connecting || raft_id_is_none(&check->asker)) {
        return NULL;
    }
    const uint16_t place = map_find(member->map, check->probe.node.bytes);
    if (place == MAP_NOBODY || map_facts_host(&member->map->nodes[place].facts)[0] == '\0') {
        check->asker = RAFT_ID_NONE;
        return NULL;
    }
    check->is_connecting = true;
    return &member->map->nodes[place];
}

void member_port_probed(struct member *member, bool is_open) {
    struct port_check *check = member->port_check;
    check->probe.state = is_open ? PORT_OPEN : PORT_CLOSED;
    send_probe(member, &check->asker, &check->probe);
    member_drop_port_probe(member);
}

void member_drop_port_probe(struct member *member) {
    struct port_check *check = member->port_check;
    ASSERT(check->is_connecting);
    check->is_connecting = false;
    check->asker = RAFT_ID_NONE;
}

/* ---- the primary ---- */

/* Whether the node at this place of the topology can be this party of a check. */
static bool is_eligible(enum port_party party, struct member *member, uint16_t place) {
    const struct map *map = member->state.map;
    const struct member_node *node = member_node_at(member, place);
    if (node == member_self(member) || !member_reaches(node) || map->nodes[place].has_failed ||
        !map_same_site(map, place, member_me(member))) {
        return false;
    }
    if (party == PARTY_SUCCESSOR) {
        return member_can_hand_to(member, place) && member_disk_of(node) == MEMBER_DISK_WRITES;
    }
    return party == PARTY_ANY ||
           !raft_id_equal(&node->id, &member->port_check->parties[PARTY_SUCCESSOR]);
}

/* Chooses a party at random, so that one broken node cannot end every check. The fittest successor
 * gets the first attempt. Returns false if no node is eligible. */
static bool choose(struct member *member, enum port_party party) {
    const bool is_selective = party == PARTY_SUCCESSOR && !member->port_check->was_inconclusive;
    const struct member_node *best = NULL;
    uint64_t best_rank = 0;
    for (uint16_t i = 0; i < member->state.map->nodes_count; i++) {
        const struct member_node *node = member_node_at(member, i);
        const uint64_t rank =
            XXH3_64bits_withSeed(&node->id, sizeof(node->id), member->now_ms + party) | 1;
        const int fitness = is_selective && best != NULL ? fitness_compare(node, best) : 0;
        if ((fitness > 0 || (fitness == 0 && rank > best_rank)) && is_eligible(party, member, i)) {
            best = node;
            best_rank = rank;
            member->port_check->parties[party] = node->id;
        }
    }
    return best != NULL;
}

/* Requests the probe of a step. */
static void begin_step(struct member *member, size_t step) {
    struct port_check *check = member->port_check;
    check->is_active = true;
    check->step = step;
    check->asked_ms = member->now_ms;
    check->answer = PORT_UNKNOWN;
    send_probe(member, &check->parties[steps[step].source],
               &(struct member_port_probe){.number = check->asked_ms,
                                           .node = check->parties[steps[step].target]});
}

/* Begins a check if the shard has slots, and all parties exist. */
static void begin_check(struct member *member) {
    struct port_check *check = member->port_check;
    check->asked_ms = member->now_ms;
    check->parties[PARTY_PRIMARY] = member->file.id;
    if (member_shard(member)->slots > 0 && choose(member, PARTY_SUCCESSOR) &&
        choose(member, PARTY_WITNESS) && choose(member, PARTY_ANY)) {
        begin_step(member, 0);
    }
}

/* Begins the planned failover. Returns false if it could no longer succeed. */
static bool fail_over(struct member *member) {
    struct port_check *check = member->port_check;
    const struct raft_id *successor = &check->parties[PARTY_SUCCESSOR];
    const uint16_t place = map_find(member->state.map, successor->bytes);
    if (place == MAP_NOBODY || !is_eligible(PARTY_SUCCESSOR, member, place) ||
        !member_hears_voters(member)) {
        return false;
    }
    char text[MAP_ID_TEXT_BYTES];
    member_say(member, MEMBER_WARNING,
               "Other nodes cannot connect to this primary's client port. Failing over to replica "
               "%s. Check bind, the announced address and the firewall.",
               map_id_format(text, successor->bytes));
    if (member->now_ms >= check->rests_until_ms + BACKOFF_RESET_MS) {
        check->doublings = 0;
    }
    check->rests_until_ms = member->now_ms + (CHECK_PERIOD_MS << check->doublings);
    check->doublings += check->doublings < DOUBLINGS_MAX;
    member_hand_begin(member, successor);
    return true;
}

bool member_port_advance(struct member *member, struct member_port_news news) {
    struct port_check *check = member->port_check;
    if (member->role != MEMBER_PRIMARY || member_shard(member) == NULL ||
        member->epoch != check->epoch) {
        check->is_active = false;
        check->epoch = member->epoch;
        check->asked_ms = member->now_ms;
        return false;
    }
    if (news.is_crowded || member_is_busy(member) || member->handover->hand.is_active ||
        member->now_ms < check->rests_until_ms) {
        check->is_active = false;
        return false;
    }
    const uint64_t waited_ms = member->now_ms - check->asked_ms;
    if (waited_ms < STEP_MS_MIN + member->timing.dial_extra_ms) {
        return false;
    }
    if (!check->is_active) {
        if (news.is_doubted || waited_ms >= CHECK_PERIOD_MS) {
            begin_check(member);
        }
    } else if (check->answer != steps[check->step].result) {
        check->is_active = check->answer == PORT_UNKNOWN &&
                           waited_ms < MEMBER_PORT_PROBE_MS + member_wish_ms(member);
        check->was_inconclusive = check->step > 0 || check->answer != PORT_OPEN;
    } else if (check->step + 1 < sizeof(steps) / sizeof(steps[0])) {
        begin_step(member, check->step + 1);
    } else {
        check->is_active = false;
        return fail_over(member);
    }
    return false;
}
