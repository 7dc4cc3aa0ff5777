/* Decides which keys of a divergence are restored, and divides them into batches. */
#include "base/memory.h"
#include "tools/diverged_parts.h"

/* ---- choosing ---- */

static enum diverged_outcome outcome_of(const struct diverged_changes *changes, size_t step) {
    return diverged_transactions_outcome(&changes->transactions, changes->steps[step].transaction);
}

/* Whether the new primary took over without all of the key's slot. */
static bool lacked_slot(const struct diverged_changes *changes, const struct diverged_entry *key) {
    return changes->knows_fork_slots && !slot_set_has(&changes->fork_slots, key->slot);
}

/* Whether the former primary may have been migrating the key's slot. */
static bool was_in_transit(const struct diverged_changes *changes,
                           const struct diverged_entry *key) {
    return lacked_slot(changes, key) || slot_set_has(&changes->departed, key->slot);
}

/* Whether the key's last step may be the deletion by MIGRATE. If the target lost the key too,
 * replaying that step would delete the only copy. */
static bool ends_like_migrate(const struct diverged_changes *changes,
                              const struct diverged_entry *key) {
    if (key->last == DIVERGED_NONE || changes->steps[key->last].change == DIVERGED_NONE ||
        !was_in_transit(changes, key)) {
        return false;
    }
    const struct effect effect = diverged_record(changes, changes->steps[key->last].change).effect;
    return effect.kind == EFFECT_KEY_DELETE && !event_is_unasked(effect.event);
}

/* Sets the steps that restore the key: from its last complete value on, without aborted
 * transactions at the end. A renamed key needs all steps. Returns what prevents their replay, or
 * DIVERGED_UNWRITTEN. */
static enum diverged_choice select_steps(const struct diverged_changes *changes,
                                         struct diverged_entry *key) {
    const bool is_alone = changes->keys[key->group].group_keys == 1;
    key->last = key->steps;
    key->whole = DIVERGED_NONE;
    while (is_alone && outcome_of(changes, key->last) == TRANSACTION_ABORTED) {
        key->last = changes->steps[key->last].before;
        if (key->last == DIVERGED_NONE) {
            return DIVERGED_PROMISED;
        }
    }
    if (key->last != DIVERGED_NONE && is_alone && key->seen.lacks_base &&
        outcome_of(changes, key->last) == TRANSACTION_REPEATED) {
        return DIVERGED_PROMISED;
    }
    for (size_t at = key->last; at != DIVERGED_NONE; at = changes->steps[at].before) {
        const enum diverged_outcome outcome = outcome_of(changes, at);
        if (outcome != TRANSACTION_COMMITTED && outcome != TRANSACTION_REPEATED) {
            return DIVERGED_IN_DOUBT;
        }
        key->first = at;
        if (is_alone && changes->steps[at].is_whole) {
            key->whole = at;
            if (!changes->steps[at].keeps_expiry) {
                break;
            }
        }
    }
    if (ends_like_migrate(changes, key)) {
        return DIVERGED_FOREIGN;
    }
    return key->follows_swap ? DIVERGED_SWAPPED : DIVERGED_UNWRITTEN;
}

/* Whether a key that expired on the primary would also have expired with the saved partial updates.
 * Updates of different kinds may have emptied and recreated it, which drops the TTL. */
static bool expires_anyway(const struct diverged_changes *changes,
                           const struct diverged_entry *key) {
    enum effect_kind kind = EFFECT_KINDS;
    for (size_t at = key->last; at != DIVERGED_NONE; at = changes->steps[at].before) {
        const struct effect effect = diverged_record(changes, changes->steps[at].change).effect;
        if (effect.kind == EFFECT_KEY_EXPIRE_AT) {
            return effect.expiry_ms != ENTRY_NO_EXPIRY && effect.expiry_ms <= changes->latest_ms;
        }
        if (kind != EFFECT_KINDS && kind != effect.kind) {
            return false;
        }
        kind = effect.kind;
    }
    return true;
}

/* As often as it came to another primary it was deleted where it had been: nobody wrote it. */
static bool has_only_moved(const struct diverged_entry *key) {
    return key->arrivals == key->departures && (key->arrivals == 0 || key->deletions > 0);
}

/* Whether a client may have written the key since the fork. */
static bool may_be_written(const struct diverged_entry *key) {
    return key->seen.is_written ||
           (key->may_have_left && (key->elsewhere.is_written || !has_only_moved(key)));
}

/* Whether the writes that may_be_written() counts could all precede the fork. The current owner got
 * the slot after the fork. So did the former owners, if each of them returned it to the new
 * primary, or if the chain of transfers since the fork includes them all. */
static bool may_precede_fork(const struct diverged_changes *changes,
                             const struct diverged_entry *key) {
    if (key->seen.is_written || key->deletions > key->arrivals) {
        return false;
    }
    if (lacked_slot(changes, key) && !slot_set_has(&changes->departed, key->slot)) {
        return true;
    }
    return !key->is_written_by_owner && key->slot_exits > key->slot_returns &&
           key->slot_exits > key->later_exits;
}

/* Returns why the key must be skipped whatever was written since, or DIVERGED_UNWRITTEN. */
static enum diverged_choice hold_of(const struct diverged_changes *changes,
                                    const struct diverged_entry *key) {
    if (key->begins_like_copy && lacked_slot(changes, key)) {
        return key->is_from_client ? DIVERGED_FOREIGN : DIVERGED_COPIED;
    }
    return may_be_written(key) && may_precede_fork(changes, key) ? DIVERGED_UNORDERED
                                                                 : key->seen.held;
}

/* Adds what is known about a key to what is known about its group. */
static void group_add_seen(const struct diverged_changes *changes, struct diverged_seen *group,
                           const struct diverged_entry *key) {
    group->is_written |= may_be_written(key);
    group->lacks_base |= key->seen.lacks_base;
    group->written_ms = diverged_later(group->written_ms, key->seen.written_ms);
    group->time_ms = diverged_later(group->time_ms, key->seen.time_ms);
    if (key->may_have_left) {
        /* A copy from the former primary already includes the saved updates. */
        group->lacks_base |=
            key->elsewhere.lacks_base || (key->has_copy_elsewhere && was_in_transit(changes, key));
        group->written_ms = diverged_later(
            group->written_ms,
            diverged_later(key->elsewhere.written_ms, has_only_moved(key) ? 0 : key->moved_ms));
    }
}

/* Decides for the group that begins with this key. */
static enum diverged_choice decide(struct diverged_changes *changes, size_t first, bool by_time) {
    struct diverged_seen seen = {.held = DIVERGED_UNWRITTEN};
    enum diverged_choice obstacle = DIVERGED_UNWRITTEN;
    for (size_t i = first; i != DIVERGED_NONE; i = changes->keys[i].next) {
        struct diverged_entry *member = &changes->keys[i];
        group_add_seen(changes, &seen, member);
        seen.held = seen.held == DIVERGED_UNWRITTEN ? hold_of(changes, member) : seen.held;
        obstacle = obstacle == DIVERGED_UNWRITTEN ? select_steps(changes, member) : obstacle;
    }
    struct diverged_entry *key = &changes->keys[first];
    key->first = seen.is_written || seen.lacks_base ? key->whole : key->first;
    if (seen.held != DIVERGED_UNWRITTEN) {
        return seen.held;
    }
    if (seen.is_written && (!by_time || seen.time_ms <= seen.written_ms)) {
        return by_time ? DIVERGED_OLDER : DIVERGED_WRITTEN;
    }
    if (obstacle != DIVERGED_UNWRITTEN) {
        return obstacle;
    }
    if (seen.is_written) {
        return key->whole == DIVERGED_NONE ? DIVERGED_PARTIAL : DIVERGED_NEWER;
    }
    if (!seen.lacks_base || key->whole != DIVERGED_NONE) {
        return DIVERGED_UNWRITTEN;
    }
    return key->group_keys == 1 && key->has_expired && expires_anyway(changes, key)
               ? DIVERGED_EXPIRED
               : DIVERGED_BASELESS;
}

/* Sets the choice of a group, if this is its first key and the choice is not final. */
static void choose(struct diverged_changes *changes, size_t first, bool by_time) {
    if (changes->keys[first].group != first || changes->keys[first].is_settled) {
        return;
    }
    const enum diverged_choice choice = decide(changes, first, by_time);
    const bool is_superseded =
        choice == DIVERGED_WRITTEN || choice == DIVERGED_OLDER || choice == DIVERGED_PARTIAL;
    for (size_t i = first; i != DIVERGED_NONE; i = changes->keys[i].next) {
        changes->keys[i].choice =
            is_superseded && !may_be_written(&changes->keys[i]) ? DIVERGED_LINKED : choice;
    }
}

void diverged_changes_hold(struct diverged_changes *changes, size_t index,
                           enum diverged_choice why) {
    ASSERT(index < changes->keys_count);
    changes->keys[index].seen.held = why;
}

void diverged_changes_hold_apart(struct diverged_changes *changes, const uint16_t *owners) {
    for (size_t i = 0; i < changes->keys_count; i++) {
        struct diverged_entry *key = &changes->keys[i];
        if (owners[key->slot] != owners[changes->keys[key->group].slot]) {
            key->seen.held = DIVERGED_APART;
        }
    }
}

void diverged_changes_choose(struct diverged_changes *changes, bool by_time) {
    for (size_t i = 0; i < changes->keys_count; i++) {
        choose(changes, i, by_time);
    }
}

void diverged_changes_choose_batch(struct diverged_changes *changes,
                                   const struct diverged_batch *batch, bool by_time) {
    for (size_t i = 0; i < batch->count; i++) {
        choose(changes, batch->keys[i], by_time);
    }
}

/* ---- batches ---- */

/* Whether a key of this slot may join a batch that begins with the other one. */
static bool may_join(const struct diverged_limits *limits, uint16_t first, uint16_t slot) {
    return first == slot ||
           (!limits->is_one_slot &&
            (limits->owners == NULL || limits->owners[first] == limits->owners[slot]));
}

void diverged_changes_batch(const struct diverged_changes *changes, size_t place,
                            const struct diverged_limits *limits, struct diverged_batch *batch) {
    ASSERT(limits->groups_max > 0);
    *batch = (struct diverged_batch){.keys = NULL};
    size_t bytes = 0;
    for (; place < changes->keys_count && batch->count < DIVERGED_BATCH_KEYS &&
           batch->groups < limits->groups_max;
         place++) {
        const size_t first = changes->places[place];
        const struct diverged_entry *key = &changes->keys[first];
        if (key->group != first || !diverged_is_restorable(key->choice)) {
            continue;
        }
        if (batch->count > 0 &&
            (bytes + key->bytes > DIVERGED_BATCH_BYTES ||
             !may_join(limits, changes->keys[batch->keys[0]].slot, key->slot))) {
            break;
        }
        batch->keys =
            memory_realloc(batch->keys, (batch->count + key->group_keys) * sizeof(size_t));
        for (size_t i = first; i != DIVERGED_NONE; i = changes->keys[i].next) {
            batch->keys[batch->count++] = i;
            bytes += changes->keys[i].bytes;
        }
        batch->groups++;
    }
    batch->next = place;
}

void diverged_changes_settle(struct diverged_changes *changes, const struct diverged_batch *batch) {
    for (size_t i = 0; i < batch->count; i++) {
        changes->keys[batch->keys[i]].is_settled = true;
    }
}

void diverged_changes_fail(struct diverged_changes *changes, size_t index,
                           enum diverged_choice why) {
    for (size_t i = changes->keys[index].group; i != DIVERGED_NONE; i = changes->keys[i].next) {
        struct diverged_entry *key = &changes->keys[i];
        if (!key->is_settled && diverged_is_restorable(key->choice)) {
            key->choice = why;
            key->is_settled = true;
        }
    }
}

void diverged_batch_free(struct diverged_batch *batch) {
    memory_free(batch->keys);
    *batch = (struct diverged_batch){.keys = NULL};
}
