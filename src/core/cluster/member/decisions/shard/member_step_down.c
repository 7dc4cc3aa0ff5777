#include "core/cluster/member/bus/member_links.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/shard/member_shard.h"

#define ASK_MS 100

/* SENTINEL FAILOVER: any node asks a primary to make way for its best replica
 *
 *   asker -- step down --> primary: chooses the successor, and hands over (member_handover.c)
 *   asker <-- error ------ primary: if there is no successor, or the hand-over fails
 *
 * The asker repeats its message until the map that its clients see has another epoch of the shard.
 * The message names the epoch, so a late copy cannot start a second hand-over.
 */

/* ---- the primary ---- */

void member_step_down_refuse(struct member *member, const struct raft_id *asker,
                             const char *error) {
    struct member_message answer = {.kind = MEMBER_STEP_DOWN_ANSWER};
    answer.make_way.epoch = member->epoch;
    memcpy(answer.make_way.error, error, strnlen(error, MEMBER_ERROR_MAX));
    if (raft_id_equal(asker, &member->file.id)) {
        member_step_down_received(member, asker, &answer);
    } else {
        member_send(member, asker, &answer);
    }
}

/* Begins the hand-over that a node asks for, or refuses with Sentinel's errors. */
static void consider(struct member *member, const struct raft_id *asker, uint64_t epoch) {
    if (epoch != member->epoch || member->role != MEMBER_PRIMARY) {
        return; /* The asker repeats its message, or hears of the new primary. */
    }
    if (!member->handover->hand.is_active) {
        if (!member_hand_to_best(member, asker)) {
            member_step_down_refuse(member, asker, "NOGOODSLAVE No suitable replica to promote");
        }
    } else if (!raft_id_equal(&member->handover->hand_asker, asker)) {
        member_step_down_refuse(member, asker, "INPROG Failover already in progress");
    }
}

/* ---- the asker ---- */

void member_step_down_received(struct member *member, const struct raft_id *source,
                               const struct member_message *message) {
    struct member_step_down *step_down = member->step_down;
    if (message->kind == MEMBER_STEP_DOWN) {
        consider(member, source, message->make_way.epoch);
    } else if (step_down->wish.is_active && message->make_way.epoch == step_down->epoch &&
               raft_id_equal(source, &step_down->primary) && message->make_way.error[0] != '\0') {
        member_answer(member, &step_down->wish, message->make_way.error);
    }
}

/* Returns why the primary at this place of the map cannot be asked, or NULL. */
static const char *refusal(struct member *member, uint16_t primary) {
    if (member->step_down->wish.is_active) {
        return "INPROG Failover already in progress";
    }
    if (primary == MAP_NOBODY) {
        return "ERR The slot has no owner";
    }
    if (member->map->nodes[primary].has_failed) {
        return "NOGOODSLAVE The primary has failed, and no replica could be promoted "
               "automatically. Send CLUSTER FAILOVER FORCE to a replica";
    }
    return NULL;
}

void member_step_down_begin(struct member *member, uint64_t ticket, uint16_t slot) {
    const struct map *map = member->map;
    const uint16_t primary = map == NULL ? (uint16_t)MAP_NOBODY : map_slot_owner(map, slot);
    const char *refused = refusal(member, primary);
    if (refused != NULL) {
        member->plan.outlet.answer(member->plan.outlet.context, ticket, refused);
    } else {
        struct member_step_down *step_down = member->step_down;
        const struct map_shard *shard = &map->shards[map->nodes[primary].shard];
        *step_down = (struct member_step_down){.epoch = shard->epoch};
        memcpy(step_down->primary.bytes, map->nodes[primary].id, MAP_ID_BYTES);
        member_wish_begin(member, &step_down->wish, ticket, 0);
    }
}

/* Returns true if the wish has got its answer: the shard has another epoch, or time is up. */
static bool answer_if_over(struct member *member) {
    struct member_step_down *step_down = member->step_down;
    const struct map *map = member->map;
    const uint16_t place =
        map == NULL ? (uint16_t)MAP_NOBODY : map_find(map, step_down->primary.bytes);
    if (map != NULL && (place == MAP_NOBODY || !map_is_primary(map, place))) {
        member_answer(member, &step_down->wish, NULL);
    } else if (map != NULL && map->shards[map->nodes[place].shard].epoch != step_down->epoch) {
        member_answer(member, &step_down->wish,
                      "ERR The primary was re-elected while the failover was pending");
    } else if (member->now_ms >= step_down->wish.deadline_ms) {
        member_answer(member, &step_down->wish, "ERR The failover timed out");
    }
    return !step_down->wish.is_active;
}

bool member_step_down_settle(struct member *member) {
    struct member_step_down *step_down = member->step_down;
    if (!step_down->wish.is_active) {
        return false;
    }
    if (answer_if_over(member)) {
        return true;
    }
    if (step_down->asked_ms != 0 && member->now_ms - step_down->asked_ms < ASK_MS) {
        return false;
    }
    step_down->asked_ms = member->now_ms;
    if (raft_id_equal(&step_down->primary, &member->file.id)) {
        consider(member, &member->file.id, step_down->epoch);
        return true;
    }
    struct member_message message = {.kind = MEMBER_STEP_DOWN};
    message.make_way.epoch = step_down->epoch;
    member_send(member, &step_down->primary, &message);
    return false;
}
