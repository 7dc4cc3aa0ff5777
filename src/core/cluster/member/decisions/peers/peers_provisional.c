/* A node with keys creates its cluster without its peers, so that a single server can be converted
 * first. But its keys may be left over, or its cluster/ directory may have been deleted, while the
 * silent peers have the real cluster. So a note in the Raft log records the new cluster's standing:
 *
 *   PROVISIONAL -- a listed peer has another cluster --> SUPERSEDED: its nodes serve nothing
 *   either one --- every listed peer has joined -------> ESTABLISHED: all slots get an owner
 *
 * A cluster without the note counts as established, as do those of earlier versions.
 */
#include "core/cluster/member/bus/member_links.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/peers/member_peers.h"
#include "core/cluster/member/formats/member_notes.h"
#include "core/cluster/member/group/member_group.h"

/* Permanent. A note can only rise. */
enum standing { PROVISIONAL = 1, SUPERSEDED = 2, ESTABLISHED = 3 };

/* Returns the cluster's enum standing, or 0 if none was ever recorded. */
static uint64_t standing_of(const struct member *member) {
    struct note note;
    notes_read(&member->state, NOTE_STANDING, &note, 1);
    return note.major;
}

/* Proposes a new standing. The proposal can be lost, so callers repeat it until it is applied. */
static void submit(struct member *member, enum standing standing) {
    const struct member_entry entry =
        note_entry(&member->state, NOTE_STANDING, (struct note){.major = standing});
    (void)member_submit(member, &entry);
}

bool peers_are_provisional(const struct member *member) {
    const uint64_t standing = standing_of(member);
    return standing == PROVISIONAL || standing == SUPERSEDED;
}

bool peers_provisional_begin(struct member *member) {
    if (standing_of(member) == 0 && member->state.map != NULL) {
        submit(member, PROVISIONAL);
    }
    return standing_of(member) != 0;
}

/* Whether the peer has another cluster that takes precedence. Of two provisional clusters, only a
 * larger one continues. A lone node does not stop several that an operator has given all slots. */
static bool has_rival_cluster(const struct member *member, const struct listed_peer *peer) {
    const struct member_node *node = member_peers_node_at(member, peer);
    const struct map *map = member->state.map;
    if (node == NULL || raft_id_equal(&node->group, &member->file.group) ||
        (node->group_nodes == 1 && map->nodes_count > 1 && map->slots_owned == SLOTS)) {
        return false;
    }
    if (member_is_outdated(member, node)) { /* It sends no status. */
        return node->group_nodes > 1;
    }
    const struct peer_contact *contact = member_peers_contact_at(member, peer);
    return contact != NULL && raft_id_equal(&contact->group, &node->group) &&
           contact->status.condition > PEER_JOINING &&
           (!node->is_provisional || node->group_nodes >= map->nodes_count);
}

/* Establishes the cluster. If only one shard has slots, that shard first gets the free slots. */
static void establish(struct member *member) {
    const struct map *map = member->state.map;
    struct map_change change = {.kind = MAP_SLOTS_ADD};
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        if (map->slots[slot].owner == MAP_NOBODY) {
            slot_set_add(&change.slots, slot);
        }
    }
    struct buffer changes = BUFFER_EMPTY;
    for (uint16_t shard = 0; shard < map->shards_count; shard++) {
        if (map->shards[shard].slots == map->slots_owned && map->slots_owned < SLOTS) {
            memcpy(change.node, map->nodes[map->shards[shard].primary].id, MAP_ID_BYTES);
            map_change_write(&change, &changes);
        }
    }
    if (changes.length > 0) {
        (void)member_submit(member, &(struct member_entry){.kind = MEMBER_ENTRY_CHANGES,
                                                           .changes = buffer_span(&changes)});
    } else {
        submit(member, ESTABLISHED);
    }
    buffer_free(&changes);
}

void peers_provisional_beat(struct member *member) {
    struct member_peers *peers = member->peers;
    if (peers->count == 0 || !peers_are_provisional(member) ||
        member->state.map->slots_owned == 0) {
        peers->is_superseded = false;
        return;
    }
    bool have_all_joined = true;
    bool is_superseded = standing_of(member) == SUPERSEDED;
    for (size_t i = 0; i < peers->count; i++) {
        const struct listed_peer *peer = &peers->list[i];
        if (map_find(member->state.map, peer->id.bytes) == MAP_NOBODY) {
            const bool is_rival = has_rival_cluster(member, peer);
            /* A stopped cluster waits for unreachable remote peers, because one of them may have
             * the other cluster. */
            const struct peer_contact *contact = member_peers_contact_at(member, peer);
            const bool is_unknown = contact == NULL || contact->status.condition == PEER_UNDECIDED;
            have_all_joined &= peer->is_remote && !is_rival && !(is_superseded && is_unknown);
            is_superseded |= is_rival;
            member_peers_query(member, peer, RAFT_ID_NONE);
        }
    }
    if (is_superseded && !peers->is_superseded) {
        peers->is_superseded = true;
        member_say(member, MEMBER_WARNING, PEERS_SUPERSEDED ".");
    }
    if (have_all_joined) {
        establish(member);
    } else if (peers->is_superseded && standing_of(member) == PROVISIONAL) {
        submit(member, SUPERSEDED);
    }
}
