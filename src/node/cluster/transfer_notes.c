#include "node/cluster/transfer_notes.h"

#include "base/hash/hash.h"
#include "node/worker/state/cluster.h"
#include "node/worker/store/notes.h"

/* Returns what the new topology does to a slot, or TRANSFER_STEPS if that needs no note. */
static enum transfer_step step_of(const struct cluster *face, const struct map *map,
                                  uint16_t myself, uint16_t slot) {
    const struct map_slot *before = &face->map->slots[slot];
    const struct map_slot *after = &map->slots[slot];
    const bool was_ours = before->owner == face->map->nodes[face->myself].shard;
    const bool is_ours = after->owner == map->nodes[myself].shard;
    const bool was_importing = before->importer == face->myself;
    if (before->owner == MAP_NOBODY || after->owner == MAP_NOBODY) {
        return TRANSFER_STEPS;
    }
    if (was_ours != is_ours) {
        return was_ours ? TRANSFER_DEPARTED : was_importing ? TRANSFER_IMPORTED : TRANSFER_ARRIVED;
    }
    if (is_ours && before->migrating_to != MAP_NOBODY && after->migrating_to == MAP_NOBODY) {
        return TRANSFER_KEPT;
    }
    return after->importer == myself && !was_importing ? TRANSFER_IMPORTING : TRANSFER_STEPS;
}

/* Adds the Raft group and the slot's owner to a hash. */
static uint64_t hash_owner(const struct map *map, uint16_t slot, uint64_t hash) {
    return XXH3_64bits_withSeed(map->shards[map->slots[slot].owner].id, MAP_ID_BYTES,
                                XXH3_64bits_withSeed(map->group, MAP_ID_BYTES, hash));
}

/* Appends the note if it has slots, and clears them. */
static void flush(struct node *node, struct note *note) {
    if (!slot_set_is_empty(&note->slots)) {
        notes_append(node, note);
        slot_set_clear(&note->slots);
    }
}

void transfer_notes_write(struct node *node, const struct map *map, uint16_t myself) {
    const struct cluster *face = node->cluster;
    ASSERT(node_is_stopped(node));
    ASSERT(face->is_primary && map_is_primary(map, myself));
    if (node_state(node)->log == NULL) {
        return;
    }
    struct note note = {.kind = NOTE_TRANSFER,
                        .transfer = {.index_before = face->map->index, .index_after = map->index}};
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        const enum transfer_step step = step_of(face, map, myself, slot);
        if (step == TRANSFER_STEPS) {
            continue;
        }
        const uint64_t route = hash_owner(map, slot, hash_owner(face->map, slot, 0));
        if (step != note.transfer.step || route != note.transfer.route) {
            flush(node, &note);
            note.transfer.step = step;
            note.transfer.route = route;
        }
        slot_set_add(&note.slots, slot);
    }
    flush(node, &note);
}
