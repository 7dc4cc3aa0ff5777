#include "core/cluster/member/step/member_hints.h"

#include "base/hash/hash.h"
#include "core/cluster/member/decisions/config/member_overrides.h"
#include "core/cluster/member/observation/member_watermarks.h"

#include <errno.h>

/* Whether the node has entered a group, but has not received its topology yet. */
static bool awaits_topology(const struct member *member) {
    return member->log != NULL && member->state.map == NULL;
}

/* Returns the ID to store in the file's group field. Normally this is the node's group. If the
 * overrides may come from an earlier group, it is the node's own ID, so that the node does not
 * mistake them for the current group's overrides after a restart. */
static const struct raft_id *file_group(const struct member *member) {
    return member_overrides_may_be_foreign(member) ? &member->file.id : &member->file.group;
}

/* Whether the node uses hints. A cluster of one node has no other copy to prefer. */
static bool has_hints(const struct member *member) {
    const struct map *map = member->state.map;
    return awaits_topology(member) || (map != NULL && map->nodes_count > 1);
}

/* Passes the contents of the file to their owners. */
static void decode(struct member *member, const struct member_file *file) {
    struct fields fields = {.rest = buffer_span(&file->state)};
    struct overrides set = {.count = 0};
    overrides_take(&fields, &set);
    if (!fields.is_bad && !raft_id_equal(&file->group, &member->file.group)) {
        member_overrides_adopt(member, &set);
    } else if (!fields.is_bad) {
        member_overrides_recall(member, &set);
    }
    overrides_free(&set);
    for (size_t i = 0; i < MAP_NODES_MAX; i++) {
        const struct raft_id id = fields_take_id(&fields);
        const struct member_watermark watermark = member_watermark_take(&fields);
        if (fields.is_bad) {
            return;
        }
        member_watermark_note(member, member_node_get(member, &id), watermark);
    }
}

void member_hints_load(struct member *member) {
    if (!has_hints(member) || (member->file.outdated_index != 0 && !awaits_topology(member))) {
        return;
    }
    struct member_file file = MEMBER_FILE_EMPTY;
    const int status = member_file_load_from(member->plan.disk, HINTS_FILE_NAME, &file);
    if (status == 0 && raft_id_equal(&file.id, &member->file.id) &&
        (raft_id_equal(&file.group, file_group(member)) ||
         (raft_id_equal(&file.group, &member->file.group) && member->file.outdated_index == 0))) {
        decode(member, &file);
    } else if (status != 0 && status != -ENOENT) {
        member_say(member, MEMBER_WARNING,
                   "Ignoring " HINTS_FILE_NAME ": %s. It will be rebuilt from the other nodes.",
                   status == -EBADMSG ? "the file is corrupt" : strerror(-status));
    }
    member_file_free(&file);
}

/* Returns the overrides that the Raft log could not restore, or an empty set. */
static const struct overrides *unlogged_overrides(const struct member *member) {
    static const struct overrides none;
    if (awaits_topology(member)) {
        return &member_overrides(member)->set;
    }
    const struct overrides *latest = member_overrides_latest(member);
    return latest == &member->state.overrides ? &none : latest;
}

/* Hashes the facts whose old values would admit a revoked user, or make this node seem restored. */
static uint64_t urgent_hash(const struct member *member) {
    const struct member_watermark *own = &member_self(member)->watermark;
    const uint64_t facts[] = {unlogged_overrides(member)->version,
                              bytes_load_u64(member->overrides->briefed_group.bytes),
                              awaits_topology(member),
                              own->shard,
                              own->epoch,
                              own->history,
                              own->position == 0};
    return XXH3_64bits(facts, sizeof(facts));
}

/* Appends the state of the file. */
static void encode(const struct member *member, struct buffer *out) {
    overrides_write(unlogged_overrides(member), out);
    for (size_t i = 0; member->state.map != NULL && i < member->node_count; i++) {
        const struct member_node *node = &member->nodes[i];
        if (node->watermark.epoch != 0 &&
            map_find(member->state.map, node->id.bytes) != MAP_NOBODY) {
            fields_put_id(out, &node->id);
            member_watermark_write(&node->watermark, out);
        }
    }
}

bool member_hints_collect(const struct member *member, struct member_hints *hints) {
    if (!has_hints(member) ||
        (awaits_topology(member) && unlogged_overrides(member)->version == 0)) {
        return false;
    }
    const uint64_t hash = urgent_hash(member);
    if (member->now_ms < hints->due_ms && hash == hints->urgent_hash) {
        return false;
    }
    hints->due_ms = member->now_ms + HINTS_PERIOD_MS;
    hints->urgent_hash = hash;
    struct member_file file = {
        .phase = MEMBER_FOUNDS, .id = member->file.id, .group = *file_group(member)};
    encode(member, &file.state);
    const bool has_changed = !raft_id_equal(&file.group, &hints->file.group) ||
                             !span_equal(buffer_span(&file.state), buffer_span(&hints->file.state));
    member_file_free(&hints->file);
    hints->file = file;
    return has_changed || hints->error != 0;
}

void member_hints_save(const struct disk *disk, struct member_hints *hints) {
    hints->error =
        member_file_save_via(disk, HINTS_FILE_NAME, &hints->file, HINTS_FILE_NAME ".tmp");
}
