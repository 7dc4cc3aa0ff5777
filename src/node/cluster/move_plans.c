/* Plans that begin and cancel moves. The errors are those of Valkey 9.1 and Redis 8.8. */
#include "base/io/clock.h"
#include "base/numbers.h"
#include "node/cluster/cluster_plans.h"
#include "node/cluster/move_commands.h"
#include "node/worker/request/session.h"

#define WRONG_COUNT "wrong number of arguments for 'cluster|migration' command"

static uint16_t my_shard(const struct cluster_plan *plan) {
    return plan->map->nodes[plan->myself].shard;
}

/* Returns a change that begins a move under a new id. */
static struct map_change *begin_new(const struct cluster_plan *plan, uint16_t source,
                                    uint16_t target, const struct slot_set *slots) {
    struct map_change *change = plan_change_new(plan, MAP_MOVE_BEGIN);
    memcpy(change->node, plan->map->nodes[source].id, MAP_ID_BYTES);
    plan_peer(plan, change, target);
    change->slots = *slots;
    random_seed_bytes(change->move.id, MAP_ID_BYTES);
    change->move.time_ms = (uint64_t)clock_wall_ms();
    return change;
}

static void cancel(struct cluster_plan *plan, const struct map_move *move) {
    struct map_change *change = plan_change_new(plan, MAP_MOVE_CANCEL);
    memcpy(change->move.id, move->id, MAP_ID_BYTES);
    change->move.time_ms = (uint64_t)clock_wall_ms();
    plan_change(plan, change);
}

/* Refuses a move whose source or target is known to be down. */
static bool is_up(struct cluster_plan *plan, uint16_t node) {
    char id[MAP_ID_TEXT_BYTES];
    if (plan->map->nodes[node].has_failed) {
        plan_refuse(plan, "Node %s has failed", map_id_format(id, plan->map->nodes[node].id));
    }
    return !plan->map->nodes[node].has_failed;
}

/* ---- MIGRATESLOTS, CANCELSLOTMIGRATIONS ---- */

/* Reads the arguments of MIGRATESLOTS from left to right. */
struct export_reader {
    struct cluster_plan *plan;
    const struct span *args;
    uint32_t args_count;
    uint32_t next;
    uint32_t first_range;  /* argument at which the ranges of this group begin */
    uint16_t owner;        /* shard of this group's slots */
    struct slot_set group; /* slots since the last SLOTSRANGE */
    struct slot_set earlier;
};

/* Refuses a range that has a slot of an earlier range of its group, and names that range. */
static void refuse_overlap(struct export_reader *reader, uint16_t first, uint16_t last) {
    uint16_t from = 0;
    uint16_t to = 0;
    for (uint32_t i = reader->first_range; i < reader->next; i += 2) {
        plan_slot(reader->plan, reader->args[i], &from);
        plan_slot(reader->plan, reader->args[i + 1], &to);
        if (from <= last && first <= to) {
            break;
        }
    }
    plan_refuse(reader->plan, "Slot range %u-%u overlaps with previous range %u-%u.", first, last,
                from, to);
}

static bool add_export_range(struct export_reader *reader, uint16_t first, uint16_t last) {
    struct cluster_plan *plan = reader->plan;
    if (first > last) {
        plan_refuse(plan, "Start slot number %u is greater than end slot number %u.", first, last);
        return false;
    }
    for (uint16_t slot = first; slot <= last; slot++) {
        uint16_t owner = plan->map->slots[slot].owner;
        if (owner == MAP_NOBODY) {
            plan_refuse(plan, "Slot %u has no node served.", slot);
            return false;
        }
        if (reader->owner != MAP_NOBODY && owner != reader->owner) {
            plan_refuse(plan, "Requested slots span multiple shards");
            return false;
        }
        if (slot_set_has(&reader->group, slot)) {
            refuse_overlap(reader, first, last);
            return false;
        }
        reader->owner = owner;
        slot_set_add(&reader->group, slot);
    }
    return true;
}

/* Reads pairs of slots up to the first word that is no number. */
static bool read_export_ranges(struct export_reader *reader) {
    struct cluster_plan *plan = reader->plan;
    int64_t number;
    reader->first_range = reader->next;
    reader->owner = MAP_NOBODY;
    slot_set_clear(&reader->group);
    while (reader->next < reader->args_count && number_parse(reader->args[reader->next], &number)) {
        uint16_t first;
        uint16_t last;
        if (reader->next + 1 == reader->args_count) {
            plan_refuse(plan, "No end slot for final slot range");
            return false;
        }
        if (!plan_slot(plan, reader->args[reader->next], &first) ||
            !plan_slot(plan, reader->args[reader->next + 1], &last) ||
            !add_export_range(reader, first, last)) {
            return false;
        }
        reader->next += 2;
    }
    if (reader->owner != my_shard(plan)) {
        plan_refuse(plan, reader->owner == MAP_NOBODY ? "No slot ranges specified"
                                                      : "Slots are not served by this node.");
    }
    return reader->owner == my_shard(plan);
}

/* Checks that no slot of the group is on its way already, and notes the group's slots. */
static bool claim_group(struct export_reader *reader) {
    struct slot_set busy = {.bits = {0}};
    map_add_leaving_slots(reader->plan->map, reader->owner, &busy);
    for (uint32_t slot = 0; (slot = slot_set_next(&reader->group, slot)) < SLOTS; slot++) {
        if (slot_set_has(&busy, (uint16_t)slot)) {
            plan_refuse(reader->plan, "I am already migrating slot %u.", slot);
            return false;
        }
        if (slot_set_has(&reader->earlier, (uint16_t)slot)) {
            plan_refuse(reader->plan, "Slot ranges in migrations overlap");
            return false;
        }
    }
    slot_set_add_all(&reader->earlier, &reader->group);
    return true;
}

/* Whether the argument is the keyword. Valkey compares only up to a zero byte, and valkey-cli 9.1
 * sends one behind SLOTSRANGE. */
static bool is_keyword(struct span argument, const char *word) {
    struct span before_zero = argument;
    span_take_until(&argument, '\0', &before_zero);
    return span_is(before_zero, word);
}

/* Reads one keyword. */
static bool read_word(struct export_reader *reader, const char *word) {
    bool is_there =
        reader->next + 1 < reader->args_count && is_keyword(reader->args[reader->next], word);
    if (!is_there) {
        plan_refuse(reader->plan, "syntax error");
    }
    reader->next++;
    return is_there;
}

/* Reads the id behind NODE. Returns MAP_NOBODY if that node cannot be a target. */
static uint16_t read_target(struct export_reader *reader) {
    struct cluster_plan *plan = reader->plan;
    struct span id = reader->args[reader->next++];
    uint16_t node = map_find_text(plan->map, id);
    if (node == MAP_NOBODY) {
        struct span shown = quoted_part(id, QUOTED_BYTES_MAX);
        plan_refuse(plan, "%s node name: %.*s",
                    id.length == MAP_ID_TEXT_BYTES - 1 ? "Unknown" : "Invalid", (int)shown.length,
                    shown.bytes);
    } else if (node == plan->myself) {
        plan_refuse(plan, "Target node can not be this node.");
    } else if (!map_is_primary(plan->map, node)) {
        plan_refuse(plan, "Target node is not a primary.");
    } else if (is_up(plan, node)) {
        return node;
    }
    return MAP_NOBODY;
}

void plan_migrate_slots(struct cluster_plan *plan, const struct span *args, uint32_t args_count) {
    if (!map_is_primary(plan->map, plan->myself)) {
        plan_refuse(plan, "Slot migration can only be used on primary nodes.");
        return;
    }
    struct export_reader reader = {.plan = plan, .args = args, .args_count = args_count, .next = 2};
    while (reader.next < args_count) {
        if (!read_word(&reader, "slotsrange") || !read_export_ranges(&reader) ||
            !claim_group(&reader) || !read_word(&reader, "node")) {
            return;
        }
        uint16_t target = read_target(&reader);
        if (target == MAP_NOBODY) {
            return;
        }
        plan_change(plan, begin_new(plan, plan->myself, target, &reader.group));
    }
}

void plan_cancel_exports(struct cluster_plan *plan, const struct span *args, uint32_t args_count) {
    const struct map *map = plan->map;
    size_t before = plan->entry->length;
    (void)args;
    (void)args_count;
    for (uint16_t i = 0; i < map->moves_count && map_is_primary(map, plan->myself); i++) {
        const struct map_move *move = &map->moves[i];
        if (move->state == MAP_MOVE_RUNNING && map_move_source(map, move) == my_shard(plan)) {
            cancel(plan, move);
        }
    }
    if (plan->entry->length == before) {
        plan_refuse(plan, "No migrations ongoing");
    }
}

/* ---- MIGRATION ---- */

static bool read_import_ranges(struct cluster_plan *plan, const struct span *args,
                               uint32_t args_count, struct slot_set *slots) {
    for (uint32_t i = 3; i < args_count; i += 2) {
        uint16_t first;
        uint16_t last;
        if (!plan_range(plan, &args[i], &first, &last)) {
            return false;
        }
        for (uint16_t slot = first; slot <= last; slot++) {
            if (slot_set_has(slots, slot)) {
                plan_refuse(plan, "Slot %u specified multiple times", slot);
                return false;
            }
            slot_set_add(slots, slot);
        }
    }
    return true;
}

/* Returns the primary that owns all of the slots, or MAP_NOBODY with an error. */
static uint16_t find_source(struct cluster_plan *plan, const struct slot_set *slots) {
    struct slot_set busy = {.bits = {0}};
    map_add_arriving_slots(plan->map, my_shard(plan), &busy);
    uint16_t source = MAP_NOBODY;
    for (uint32_t slot = 0; (slot = slot_set_next(slots, slot)) < SLOTS; slot++) {
        uint16_t owner = map_slot_owner(plan->map, (uint16_t)slot);
        if (slot_set_has(&busy, (uint16_t)slot)) {
            plan_refuse(plan, "overlapping import exists for slot range: %u-%u", slot,
                        slot_set_next_missing(slots, slot) - 1);
            return MAP_NOBODY;
        }
        if (owner == MAP_NOBODY) {
            plan_refuse(plan, "slot has no owner: %u", slot);
            return MAP_NOBODY;
        }
        if (source != MAP_NOBODY && owner != source) {
            plan_refuse(plan, "slots belong to different source nodes");
            return MAP_NOBODY;
        }
        source = owner;
    }
    if (source == plan->myself) {
        plan_refuse(plan, "this node is already the owner of the slot range");
        return MAP_NOBODY;
    }
    return source;
}

static void plan_import(struct cluster_plan *plan, const struct span *args, uint32_t args_count) {
    struct slot_set slots = {.bits = {0}};
    if (args_count % 2 == 0) {
        plan_refuse(plan, WRONG_COUNT);
        return;
    }
    if (!read_import_ranges(plan, args, args_count, &slots)) {
        return;
    }
    if (!map_is_primary(plan->map, plan->myself)) {
        plan_refuse(plan, "slot migration not allowed on replica.");
        return;
    }
    uint16_t source = find_source(plan, &slots);
    if (source == MAP_NOBODY || !is_up(plan, source)) {
        return;
    }
    struct map_change *change = begin_new(plan, source, plan->myself, &slots);
    char id[MAP_ID_TEXT_BYTES];
    plan->form = CLUSTER_REPLY_BULK;
    buffer_append(plan->status, map_id_format(id, change->move.id), sizeof(id));
    plan_change(plan, change);
}

const char *move_choice_read(const struct span *args, uint32_t args_count,
                             struct move_choice *choice) {
    *choice = (struct move_choice){.is_all = span_is(args[3], "all")};
    if (!choice->is_all && !span_is(args[3], "id")) {
        return "unknown argument";
    }
    if (args_count != (choice->is_all ? 4 : 5)) {
        return WRONG_COUNT;
    }
    choice->has_id = !choice->is_all && map_id_parse(args[4], choice->id);
    return NULL;
}

static void plan_cancel(struct cluster_plan *plan, const struct span *args, uint32_t args_count) {
    const struct map *map = plan->map;
    struct move_choice choice;
    const char *error = move_choice_read(args, args_count, &choice);
    if (error != NULL) {
        plan_refuse(plan, "%s", error);
        return;
    }
    plan->form = CLUSTER_REPLY_COUNT;
    for (uint16_t i = 0; i < map->moves_count && map_is_primary(map, plan->myself); i++) {
        const struct map_move *move = &map->moves[i];
        bool is_ours = map_move_source(map, move) == my_shard(plan) ||
                       map_move_target(map, move) == my_shard(plan);
        if (move->state == MAP_MOVE_RUNNING && is_ours && move_is_chosen(&choice, move)) {
            cancel(plan, move);
            plan->count++;
        }
    }
}

void plan_migration(struct cluster_plan *plan, const struct span *args, uint32_t args_count) {
    if (span_is(args[2], "import")) {
        plan_import(plan, args, args_count);
    } else if (span_is(args[2], "cancel")) {
        plan_cancel(plan, args, args_count);
    } else {
        plan_refuse(plan, "unknown argument");
    }
}
