/* Promotion of a site without the other one, and fencing of the site that was lost.
 *
 *   CLUSTER SITE PROMOTE -> query to the nodes of this site, which stop reporting, test their
 *        disks and answer
 *     -> this node creates a Raft group with the next generation and the new primaries
 *     -> every node that receives a hello of that generation stops serving and joins the group
 *     -> the command succeeds once each new primary has taken its role
 */
#include "base/memory.h"
#include "core/cluster/member/bus/member_links.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/sites/member_sites.h"
#include "core/cluster/member/formats/member_notes.h"
#include "core/cluster/member/group/member_group.h"
#include "core/oplog/epoch_floor.h"

#include <errno.h>
#include <stdio.h>

/* How long a promotion waits for answers. */
#define QUERY_MS 2000
/* How long it waits for test writes. */
#define DISK_CHECK_MS 5000
/* How long an answer binds a node that hears neither a release nor the next generation. */
#define MUTE_MS 30000

/* ---- fencing ---- */

/* Ends this node's part in its generation. */
static void leave_generation(struct member *member, const struct map_generation *next) {
    member->next.generation = *next;
    member->sites->muted_until_ms = 0;
    member_proposals_end(member);
}

bool site_fence_if_superseded(struct member *member, const struct member_message *hello) {
    const struct map_generation *heard = &hello->hello.generation;
    const struct map_generation own =
        member->next.phase != 0 ? member->next.generation : site_generation(member);
    if (raft_id_is_none(&hello->group) || raft_id_equal(&hello->group, &member->file.group) ||
        !map_generation_supersedes(heard, &own)) {
        return false;
    }
    member_say(member, MEMBER_WARNING,
               "A site has been promoted (generation %llu). This node serves no requests until it "
               "has the new cluster topology.",
               (unsigned long long)heard->number);
    member_group_join(member, &hello->group);
    leave_generation(member, heard);
    return true;
}

void site_note_pulse(struct member *member, const struct member_node *node) {
    const struct map *map = member->state.map;
    if (member->sites->has_met_other_site || map == NULL || !map_has_standby(map)) {
        return;
    }
    const uint16_t me = member_me(member);
    const uint16_t sender = map_find(map, node->id.bytes);
    member->sites->has_met_other_site =
        me != MAP_NOBODY && sender != MAP_NOBODY &&
        (!map_same_site(map, sender, me) || (node->pulse.flags & MEMBER_PULSE_MET_OTHER_SITE) != 0);
}

bool site_may_be_superseded(const struct member *member) {
    return !member->sites->has_met_other_site && map_has_complete_node(member->state.map);
}

/* ---- the nodes that are asked ---- */

/* Binds this node to the promoter. Returns false if it is bound to another one. */
static bool bind_to(struct member *member, const struct raft_id *promoter) {
    struct member_sites *sites = member->sites;
    if (member->now_ms < sites->muted_until_ms && !raft_id_equal(&sites->promoter, promoter)) {
        return false;
    }
    sites->promoter = *promoter;
    sites->muted_until_ms = member->now_ms + MUTE_MS;
    return true;
}

/* Starts or polls the test write of an attempt. */
static int check_disk(const struct member *member, uint64_t attempt) {
    const struct member_outlet *outlet = &member->plan.outlet;
    return outlet->check_disk == NULL ? 0 : outlet->check_disk(outlet->context, attempt);
}

/* Describes this node's data, and whether it could accept writes as a primary. */
static struct site_message own_answer(const struct member *member, uint64_t attempt) {
    const struct member_replication *replication = &member->replication;
    const struct capacity capacity = {member->plan.settings.memory, replication->usage};
    const int error = check_disk(member, attempt);
    struct site_message answer = member_sites_describe(member, SITE_ANSWER);
    answer.attempt = attempt;
    answer.flags |= replication->awaits_rescue ? SITE_AWAITS_RESCUE : 0U;
    if (replication->disk != MEMBER_DISK_WRITES || (error != 0 && error != -EINPROGRESS)) {
        answer.flags |= SITE_CANNOT_WRITE;
    } else if (error != 0) {
        answer.flags |= SITE_CHECKS_DISK;
    }
    if (replication->is_disk_low || capacity_loss_bytes(&capacity) > 0) {
        answer.flags |= SITE_IS_SHORT;
    }
    return answer;
}

void site_promotion_received(struct member *member, struct member_node *node,
                             const struct site_message *message) {
    if (message->kind == SITE_QUERY && bind_to(member, &node->id)) {
        const struct site_message answer = own_answer(member, message->attempt);
        member_sites_send(member, &node->id, &answer);
    } else if (message->kind == SITE_ANSWER) {
        node->site->site_answer = *message;
    } else if (message->kind == SITE_RELEASE &&
               raft_id_equal(&member->sites->promoter, &node->id)) {
        member->sites->muted_until_ms = 0;
    }
}

/* ---- the promoter ---- */

static bool is_local(const struct member *member, uint16_t node) {
    return map_same_site(member->state.map, node, member_me(member));
}

/* Sends a query or a release to the other nodes of this site. */
static void tell_site(struct member *member, enum site_message_kind kind) {
    const struct site_message message = member_sites_describe(member, kind);
    for (uint16_t i = 0; i < member->state.map->nodes_count; i++) {
        if (is_local(member, i) && i != member_me(member)) {
            member_sites_send(member, &member_node_at(member, i)->id, &message);
        }
    }
}

/* Returns the node's answer to the current query, or NULL. */
static const struct site_message *answer_of(struct member *member, uint16_t node) {
    const struct site_message *answer = &member_node_at(member, node)->site->site_answer;
    return answer->attempt == member->sites->attempt ? answer : NULL;
}

/* Whether a connected node of this site has yet to answer, or to finish its test write. */
static bool awaits_answers(struct member *member) {
    const bool is_query_over =
        member->now_ms + (DISK_CHECK_MS - QUERY_MS) >= member->sites->promotion.deadline_ms;
    for (uint16_t i = 0; i < member->state.map->nodes_count; i++) {
        const struct site_message *answer = answer_of(member, i);
        if (answer != NULL ? (answer->flags & SITE_CHECKS_DISK) != 0
                           : !is_query_over && is_local(member, i) &&
                                 member_reaches(member_node_at(member, i))) {
            return true;
        }
    }
    return false;
}

/* Whether slot migrations have waited for the node. */
static bool has_all_slots(const struct map_node *node) {
    return node->is_complete || node->is_in_sync;
}

enum fitness { FIT_PARTIAL, FIT_WHOLE, FIT_COMPLETE, FIT_SERVING };

/* Rates a node that has answered as the primary of its shard. */
static enum fitness fitness_of(struct member *member, uint16_t node) {
    const struct map *map = member->state.map;
    const struct site_message *answer = answer_of(member, node);
    if ((answer->flags & SITE_IS_WHOLE) == 0) {
        return FIT_PARTIAL;
    }
    if (memcmp(map->shards[map->nodes[node].shard].granted, answer->start.bytes, MAP_ID_BYTES) ==
        0) {
        return FIT_SERVING;
    }
    return has_all_slots(&map->nodes[node]) && !history_is_none(&answer->history) ? FIT_COMPLETE
                                                                                  : FIT_WHOLE;
}

/* Whether the first node would lose less data as the primary than the second. */
static bool is_newer(struct member *member, uint16_t one, uint16_t other) {
    const struct site_message *a = answer_of(member, one);
    const struct site_message *b = answer_of(member, other);
    if (fitness_of(member, one) != fitness_of(member, other)) {
        return fitness_of(member, one) > fitness_of(member, other);
    }
    /* The epochs of primaries before 0.4.0 start over when the home site loses its data. A node
     * that awaits its rescue then has the earlier history, and will still save it. */
    const bool are_ordered =
        a->history.epoch >= EPOCH_FLOOR_STEP || b->history.epoch >= EPOCH_FLOOR_STEP;
    if (!are_ordered && ((a->flags ^ b->flags) & SITE_AWAITS_RESCUE) != 0 &&
        !history_equal(&a->history, &b->history)) {
        return (b->flags & SITE_AWAITS_RESCUE) != 0;
    }
    return a->history.epoch != b->history.epoch ? a->history.epoch > b->history.epoch
                                                : a->position > b->position;
}

enum disk_rank { DISK_REJECTS, DISK_UNKNOWN, DISK_ACCEPTS };

static enum disk_rank disk_rank_of(const struct site_message *answer) {
    if ((answer->flags & SITE_CANNOT_WRITE) != 0) {
        return DISK_REJECTS;
    }
    return (answer->flags & SITE_CHECKS_DISK) != 0 ? DISK_UNKNOWN : DISK_ACCEPTS;
}

/* Whether the first node is the better primary. A working disk outweighs the latest writes, but not
 * older data. Free disk space and memory decide between equal copies. */
static bool is_better(struct member *member, uint16_t one, uint16_t other) {
    const struct site_message *a = answer_of(member, one);
    const struct site_message *b = answer_of(member, other);
    const bool are_comparable =
        (fitness_of(member, one) >= FIT_COMPLETE && fitness_of(member, other) >= FIT_COMPLETE) ||
        (fitness_of(member, one) == fitness_of(member, other) &&
         history_equal(&a->history, &b->history));
    if (are_comparable && disk_rank_of(a) != disk_rank_of(b)) {
        return disk_rank_of(a) > disk_rank_of(b);
    }
    if (is_newer(member, one, other) || is_newer(member, other, one)) {
        return is_newer(member, one, other);
    }
    return (a->flags & SITE_IS_SHORT) < (b->flags & SITE_IS_SHORT);
}

/* Returns the best node of the shard that has answered, or MAP_NOBODY. */
static uint16_t choose_primary(struct member *member, uint16_t shard) {
    uint16_t best = MAP_NOBODY;
    MAP_FOR_SHARD(member->state.map, shard, i) {
        if (answer_of(member, i) != NULL && (best == MAP_NOBODY || is_better(member, i, best))) {
            best = i;
        }
    }
    return best;
}

/* Whether the node's disk prevents its promotion, although its shard needs its data. Writes that it
 * has only in memory were never acknowledged to the other site. */
static bool is_needed_but_unwritable(struct member *member, uint16_t node) {
    const struct site_message *answer = answer_of(member, node);
    const uint16_t shard = member->state.map->nodes[node].shard;
    if (answer == NULL || disk_rank_of(answer) == DISK_ACCEPTS ||
        member->state.map->shards[shard].slots == 0) {
        return false;
    }
    const uint16_t best = choose_primary(member, shard);
    if (best == node) {
        return disk_rank_of(answer) == DISK_REJECTS;
    }
    const struct site_message *chosen = answer_of(member, best);
    return is_newer(member, node, best) && (fitness_of(member, node) == FIT_SERVING ||
                                            !history_equal(&answer->history, &chosen->history) ||
                                            answer->written > chosen->position);
}

/* Returns how this node's own disk prevents the promotion, or NULL. If no node has a better disk, a
 * slow one must do. A full one may still have space for the topology, so FORCE tries it. */
static const char *own_disk_obstacle(struct member *member) {
    const int error = check_disk(member, member->sites->attempt);
    if (error == 0) {
        return NULL;
    }
    for (uint16_t i = 0; i < member->state.map->nodes_count; i++) {
        const struct site_message *answer = answer_of(member, i);
        if (answer != NULL && disk_rank_of(answer) == DISK_ACCEPTS) {
            return "cannot save the promotion, because its disk is full, failing or slow. Run the "
                   "command on another node";
        }
    }
    return error == -EINPROGRESS || member->sites->is_forced
               ? NULL
               : "cannot write to its disk, and no other node passed the test. Fix the disks, or "
                 "use FORCE to try anyway";
}

/* Returns how the node prevents the promotion, as the rest of a sentence, or NULL. */
static const char *obstacle_of(struct member *member, uint16_t node) {
    const struct map *map = member->state.map;
    const struct site_message *answer = answer_of(member, node);
    const uint16_t shard = map->nodes[node].shard;
    const bool has_newer_topology = answer != NULL && answer->map_index > map->index;
    if (has_newer_topology && disk_rank_of(answer) == DISK_ACCEPTS) {
        return "has a newer cluster topology. Run the command there";
    }
    const char *obstacle = node == member_me(member) ? own_disk_obstacle(member) : NULL;
    if (obstacle != NULL || member->sites->is_forced) {
        return obstacle;
    }
    if (answer != NULL && (answer->flags & SITE_HEARS_OTHER) != 0) {
        return "still reaches the other site. Use a switchover, which loses nothing, or FORCE";
    }
    /* A node that has not failed may have become complete in a topology that only it has. */
    if (answer == NULL && is_local(member, node) &&
        (has_all_slots(&map->nodes[node]) || !map->nodes[node].has_failed)) {
        return "is not responding, and may have newer data. Start it, or use FORCE";
    }
    if (has_newer_topology || is_needed_but_unwritable(member, node)) {
        return "has the newest data or topology, but cannot write to its disk. Fix the disk, or "
               "accept the loss with FORCE";
    }
    if (map_is_primary(map, node) && map->shards[shard].slots > 0) {
        const uint16_t best = choose_primary(member, shard);
        if (best == MAP_NOBODY || fitness_of(member, best) < FIT_COMPLETE) {
            return "has no complete replica in this site. FORCE accepts the loss of older data";
        }
    }
    return NULL;
}

/* Creates the Raft group of the next generation. */
static void create_group(struct member *member) {
    struct map_promotion *promotion = memory_alloc_zeroed(sizeof(*promotion));
    struct member_state state = member->state; /* borrows everything but the topology */
    state.map = map_copy(member->state.map);
    state.merge = (struct member_merge){.number = 0};
    promotion->site = state.map->nodes[member_me(member)].site;
    member->plan.outlet.draw(member->plan.outlet.context, promotion->group, MAP_ID_BYTES);
    for (uint16_t shard = 0; shard < state.map->shards_count; shard++) {
        const uint16_t node = choose_primary(member, shard);
        promotion->primaries[shard].node = node;
        if (node != MAP_NOBODY) {
            memcpy(promotion->primaries[shard].start, answer_of(member, node)->start.bytes,
                   MAP_ID_BYTES);
        }
    }
    map_sites_promote(state.map, promotion);
    member_say(member, MEMBER_WARNING, "Promoting site %s to the home site (generation %llu).",
               map_site_name(state.map, promotion->site),
               (unsigned long long)state.map->sites.generation.number);
    ASSERT(state.map->sites.generation.number > site_generation(member).number);
    struct buffer bytes = BUFFER_EMPTY;
    member_state_write(&state, &bytes);
    notes_mark_fork(&bytes, &member->state, member->hooks->latest_overrides(member));
    member_group_found(member, &member->file.id, &bytes);
    leave_generation(member, &state.map->sites.generation);
    map_return(state.map);
    memory_free(promotion);
}

/* Promotes this site, or rejects the promotion and releases the nodes. */
static void decide(struct member *member) {
    const struct map *map = member->state.map;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        const char *obstacle = obstacle_of(member, i);
        if (obstacle != NULL) {
            char error[MEMBER_ERROR_BYTES];
            const struct map_facts *facts = &map->nodes[i].facts;
            (void)snprintf(error, sizeof(error), "ERR Node %.128s:%u %s", map_facts_host(facts),
                           map_facts_port(facts, false), obstacle);
            tell_site(member, SITE_RELEASE);
            member->sites->muted_until_ms = 0;
            member_answer(member, &member->sites->promotion, error);
            return;
        }
    }
    member->sites->promotion.is_done = true;
    member->sites->promotion.deadline_ms = member->now_ms + member_wish_ms(member);
    create_group(member);
}

/* Returns a promoted primary that has not taken its role or cannot write, or MAP_NOBODY. */
static uint16_t find_unready_primary(struct member *member) {
    const unsigned hindrances =
        MEMBER_PULSE_WAITS | MEMBER_PULSE_DISK_FULL | MEMBER_PULSE_DISK_FAILS;
    const struct map *map = member->state.map;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        const struct map_shard *shard = &map->shards[map->nodes[i].shard];
        const struct member_pulse *pulse = &member_node_at(member, i)->pulse;
        const bool was_promoted = map_is_primary(map, i) && shard->slots > 0 &&
                                  memcmp(shard->granted, RAFT_ID_NONE.bytes, MAP_ID_BYTES) != 0;
        if (was_promoted && (pulse->epoch < shard->epoch || (pulse->flags & hindrances) != 0)) {
            return i;
        }
    }
    return MAP_NOBODY;
}

/* Answers the command once the promotion has taken effect, or at the deadline. */
static void verify(struct member *member, bool is_late) {
    struct member_wish *wish = &member->sites->promotion;
    const struct raft_id leader = member_leader(member);
    if (member->next.phase != 0 || member_me(member) == MAP_NOBODY ||
        map_is_standby(member->state.map, member_me(member)) || raft_id_is_none(&leader)) {
        if (is_late) {
            member_answer(member, wish,
                          "ERR Timed out saving the promotion. Check this node's disk");
        }
        return;
    }
    const uint16_t unready = find_unready_primary(member);
    if (unready == MAP_NOBODY) {
        member_answer(member, wish, NULL);
    } else if (is_late) {
        char error[MEMBER_ERROR_BYTES];
        const struct map_facts *facts = &member->state.map->nodes[unready].facts;
        (void)snprintf(error, sizeof(error),
                       "ERR The site was promoted, but primary %.128s:%u accepts no writes. Check "
                       "its disk and server log",
                       map_facts_host(facts), map_facts_port(facts, false));
        member_answer(member, wish, error);
    }
}

bool site_promotion_settle(struct member *member) {
    struct member_wish *wish = &member->sites->promotion;
    const bool is_late = member->now_ms >= wish->deadline_ms;
    if (!wish->is_active) {
        return false;
    }
    if (wish->is_done) {
        verify(member, is_late);
        return false;
    }
    if (member->next.phase != 0 || member_me(member) == MAP_NOBODY) {
        member_answer(member, wish, MEMBER_IS_LEAVING);
        return false;
    }
    member_self(member)->site->site_answer = own_answer(member, member->sites->attempt);
    if (is_late || !awaits_answers(member)) {
        decide(member);
    } else if (member->is_beating) {
        tell_site(member, SITE_QUERY);
    }
    return wish->is_done;
}

/* Returns why this node cannot begin a promotion, or NULL. */
static const char *refusal_of(const struct member *member) {
    const struct map *map = member->state.map;
    const uint16_t me = member_me(member);
    if (me == MAP_NOBODY || member->next.phase != 0) {
        return MEMBER_IS_LEAVING;
    }
    if (!map_has_standby(map)) {
        return "ERR The cluster has no standby site";
    }
    return map_is_standby(map, me) || map->sites.is_switching
               ? NULL
               : "ERR This node is already in the home site";
}

bool member_promote_site_begin(struct member *member, uint64_t ticket, bool is_forced) {
    const struct member_outlet *outlet = &member->plan.outlet;
    const char *refusal = refusal_of(member);
    if (refusal == NULL &&
        (member->sites->promotion.is_active || !bind_to(member, &member->file.id))) {
        refusal = "ERR A promotion is already in progress";
    }
    if (refusal != NULL) {
        outlet->answer(outlet->context, ticket, refusal);
        return false;
    }
    member_wish_begin(member, &member->sites->promotion, ticket, DISK_CHECK_MS);
    outlet->draw(outlet->context, &member->sites->attempt, sizeof(member->sites->attempt));
    member->sites->attempt |= 1;
    member->sites->is_forced = is_forced;
    member->is_beating = true;
    return true;
}
