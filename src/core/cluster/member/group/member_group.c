#include "core/cluster/member/group/member_group.h"
#include "base/memory.h"
#include "core/cluster/map/map_databases.h"
#include "core/cluster/map/map_peers.h"
#include "core/cluster/member/bus/member_links.h"
#include "core/cluster/member/common/member_core.h"
#include "core/store/features.h"

#include <errno.h>

#define REOPEN_MS 1000
#define SNAPSHOT_ENTRIES 256
#define SNAPSHOT_BYTES ((uint64_t)1024 * 1024)
#define ENTRIES_KEPT 64

/* ---- the machine of raft_member.h ---- */

/* Applies a committed entry to the replicated state, and reports it to the higher layers. */
static void machine_apply(void *context, const struct raft_committed *committed) {
    struct member *member = context;
    if (committed->kind != RAFT_ENTRY_NORMAL) {
        return;
    }
    struct buffer error = BUFFER_EMPTY;
    struct member_entry entry;
    struct map *before = member->state.map == NULL ? NULL : map_borrow(member->state.map);
    enum member_outcome outcome =
        member_state_apply(&member->state, committed->position.index, committed->bytes, &error);
    buffer_append_byte(&error, '\0');
    if (before != NULL && outcome != MEMBER_SECOND && member_entry_read(committed->bytes, &entry)) {
        member->hooks->entry_applied(member, before, &entry, outcome, error.bytes);
    }
    map_return(before);
    buffer_free(&error);
}

static void machine_save(void *context, struct buffer *state) {
    struct member *member = context;
    member_state_write(&member->state, state);
}

static bool machine_restore(void *context, uint64_t index, struct span state) {
    struct member *member = context;
    (void)index;
    return member_state_read(&member->state, state);
}

static void machine_send(void *context, const struct raft_message *message) {
    struct member *member = context;
    if (!member_reaches(member_node_find(member, &message->target))) {
        return;
    }
    struct buffer bytes = BUFFER_EMPTY;
    raft_message_write(message, 0, &bytes);
    member_send(member, &message->target,
                &(struct member_message){.kind = MEMBER_RAFT, .bytes = buffer_span(&bytes)});
    buffer_free(&bytes);
}

static void machine_flush(void *context) {
    const struct member *member = context;
    if (member->plan.outlet.flush != NULL) {
        member->plan.outlet.flush(member->plan.outlet.context);
    }
}

/* Passes the result of a Raft read to the part that requested it. */
static void machine_read(void *context, uint64_t id, bool is_confirmed) {
    if ((id & MEMBER_READ_REFRESH) != 0) {
        member_refresh_read_done(context, id);
    } else if (is_confirmed) {
        struct member *member = context;
        member->hooks->read_confirmed(member, id);
    }
}

/* Starts a save of the Raft log. Waits briefly, so that a fast disk interrupts no event. */
static bool machine_offload(void *context, void (*run)(void *argument), void *argument) {
    struct member *member = context;
    const struct member_outlet *outlet = &member->plan.outlet;
    member->save_began_ms = member->now_ms;
    outlet->offload(outlet->context, run, argument);
    return outlet->await_offload(outlet->context, member->pace.heartbeat_ms / 2);
}

/* Checks or awaits the end of that save. */
static bool machine_has_saved(void *context, bool must_wait) {
    const struct member *member = context;
    const struct member_outlet *outlet = &member->plan.outlet;
    return outlet->await_offload(outlet->context, must_wait ? UINT64_MAX : 0);
}

/* Whether an entry that is about to be applied changes users or shared options. */
static bool commits_overrides(const struct member *member) {
    if (member->log == NULL) {
        return false; /* Opening the log has just synced it. */
    }
    const struct raft *raft = raft_member_raft(member->log);
    const uint64_t base = raft_log_of(raft)->base_index;
    struct raft_status status;
    raft_status_read(raft, &status);
    for (uint64_t index = status.commit; index > status.applied && index > base; index--) {
        const struct raft_entry *stored = raft_entry(raft, index);
        struct member_entry entry;
        if (stored->kind == RAFT_ENTRY_NORMAL && member_entry_read(stored->bytes, &entry) &&
            entry.kind == MEMBER_ENTRY_OVERRIDES) {
            return true;
        }
    }
    return false;
}

/* A promotion starts from the topology on the disks of its site, without a leader to complete
 * it. Home nodes sync too, because the entries to be applied may contain a switchover.
 * CLUSTER OVERRIDE has no leader either, and must not bring back a revoked login. */
static bool machine_syncs_commit(void *context) {
    const struct member *member = context;
    return member_me(member) == MAP_NOBODY || map_has_standby(member->state.map) ||
           commits_overrides(member);
}

/* ---- opening ---- */

static struct raft_store_plan store_plan(const struct member *member) {
    return (struct raft_store_plan){.disk = member->plan.disk,
                                    .self = member->file.id,
                                    .allocate_bytes = member->plan.allocate_bytes};
}

/* Configures the Raft log. Its first term is the session number, which follows the wall clock. */
static struct raft_member_plan log_plan(struct member *member) {
    return (struct raft_member_plan){
        .raft = {.seed = member->plan.seed + ++member->raft->opens,
                 .election_ms = member->timing.election_ms,
                 .heartbeat_ms = member->timing.raft_heartbeat_ms,
                 .snapshot_entries = SNAPSHOT_ENTRIES,
                 .snapshot_bytes = SNAPSHOT_BYTES,
                 .entries_kept = ENTRIES_KEPT,
                 .first_term = member->file.starts},
        .store = store_plan(member),
        .machine = {.context = member,
                    .apply = machine_apply,
                    .save = machine_save,
                    .restore = machine_restore,
                    .send = machine_send,
                    .flush = machine_flush,
                    .read = machine_read,
                    .syncs_commit = machine_syncs_commit,
                    .offload = member->plan.outlet.offload == NULL ? NULL : machine_offload,
                    .has_saved = machine_has_saved},
    };
}

/* A log as the phase wants it, in place of any that is there. */
static enum raft_store_status make_log(struct member *member, struct buffer *report) {
    int status = raft_store_remove(member->plan.disk);
    if (status != 0 && status != -ENOENT) {
        buffer_format(report, "Cannot create a new " RAFT_STORE_NAME ": %s. ",
                      status == -EEXIST ? "a file with this name exists and was not created by Tarn"
                                        : strerror(-status));
        return RAFT_STORE_FAILED;
    }
    struct raft_saved saved = {.term = 0};
    if (member->file.phase == MEMBER_FOUNDS) {
        struct raft_config config = RAFT_CONFIG_EMPTY;
        raft_config_found(&config, &member->file.id);
        struct member_state first = MEMBER_STATE_EMPTY;
        const struct span bytes = buffer_span(&member->file.state);
        raft_found_at(&saved, &config, bytes,
                      member_state_read(&first, bytes) ? first.map->index : 1);
        member_state_free(&first);
        raft_config_free(&config);
    }
    struct raft_store_plan plan = store_plan(member);
    enum raft_store_status made = raft_store_create(&plan, &member->file.group, &saved, report);
    raft_saved_free(&saved);
    return made;
}

static enum raft_store_status settle_phase(struct member *member, struct buffer *report) {
    if (member->file.phase == MEMBER_KEEPS) {
        return RAFT_STORE_DONE;
    }
    enum raft_store_status made = make_log(member, report);
    if (made != RAFT_STORE_DONE) {
        return made;
    }
    member->file.phase = MEMBER_KEEPS;
    buffer_clear(&member->file.state);
    int status = member_file_save(member->plan.disk, &member->file);
    if (status != 0) {
        buffer_format(report, "Cannot write " MEMBER_FILE_NAME ": %s.", strerror(-status));
    }
    return status == 0 ? RAFT_STORE_DONE : RAFT_STORE_FAILED;
}

int member_group_enter(struct member *member, struct buffer *report) {
    ASSERT(member->log == NULL);
    ASSERT(member->raft->backlog.length == 0);
    enum raft_store_status status = settle_phase(member, report);
    if (status == RAFT_STORE_DONE) {
        member_state_free(&member->state);
        struct raft_member_plan plan = log_plan(member);
        status = raft_member_open(&plan, member->now_ms, &member->log, report);
    }
    if (status != RAFT_STORE_DONE) {
        buffer_clear(&member->raft->problem);
        buffer_append_span(&member->raft->problem, buffer_span(report));
        buffer_append_byte(&member->raft->problem, '\0');
        member->raft->reopen_ms = member->now_ms + REOPEN_MS;
    } else {
        buffer_clear(&member->raft->problem);
    }
    return (int)status;
}

void member_group_leave(struct member *member) {
    if (member->log != NULL) {
        raft_member_close(member->log);
        member->log = NULL;
    }
    buffer_free(&member->raft->backlog);
}

/* ---- going over ---- */

/* An outdated node remains outdated. Its old index means nothing in the new log, so 1 replaces
 * it. */
void member_group_join(struct member *member, const struct raft_id *group) {
    member_file_free(&member->next);
    member->next = (struct member_file){.phase = MEMBER_JOINS,
                                        .id = member->file.id,
                                        .group = *group,
                                        .starts = member->file.starts,
                                        .outdated_index = member->file.outdated_index != 0 ? 1 : 0};
}

void member_group_found(struct member *member, const struct raft_id *id, struct buffer *state) {
    member_file_free(&member->next);
    member->next = (struct member_file){
        .phase = MEMBER_FOUNDS, .id = *id, .starts = member->file.starts, .state = *state};
    *state = BUFFER_EMPTY;
    struct member_state founding = MEMBER_STATE_EMPTY;
    bool is_read = member_state_read(&founding, buffer_span(&member->next.state));
    ASSERT(is_read);
    memcpy(member->next.group.bytes, founding.map->group, MAP_ID_BYTES);
    member_state_free(&founding);
}

/* The map of a group of one, at index 1, as raft_found() has it. */
static struct map *map_alone(const struct member *member, const struct raft_id *id) {
    struct raft_id group;
    struct map_change *change = memory_alloc_zeroed(sizeof(*change));
    member->plan.outlet.draw(member->plan.outlet.context, group.bytes, sizeof(group.bytes));
    change->kind = MAP_NODE_ADD;
    memcpy(change->node, id->bytes, MAP_ID_BYTES);
    member->plan.outlet.draw(member->plan.outlet.context, change->peer, MAP_ID_BYTES);
    change->facts = member->facts;
    struct buffer entry = BUFFER_EMPTY;
    struct buffer report = BUFFER_EMPTY;
    map_change_write(change, &entry);
    struct map *empty = map_new(group.bytes);
    struct map *map = map_change_apply(empty, 1, buffer_span(&entry), &report);
    ASSERT(map != NULL);
    memcpy(map->shards[0].granted, member->start.bytes, MAP_ID_BYTES);
    memcpy(map->sites.names[0], member->plan.settings.site, MAP_SITE_BYTES);
    map->shards[0].quorum = member->plan.settings.quorum == 0 ? 1 : member->plan.settings.quorum;
    if (member->plan.sharded != NULL) {
        const bool is_set = map_databases_shard(map, member->plan.sharded, &report);
        ASSERT(is_set);
    }
    map_return(empty);
    buffer_free(&entry);
    buffer_free(&report);
    memory_free(change);
    return map;
}

struct map *member_group_placeholder(const struct member *member) {
    struct map *map = map_alone(member, &member->file.id);
    map->index = 0;
    return map;
}

/* Prepares a group of this node alone. A node with cluster-peers records there that it has left a
 * cluster, so that it does not rejoin, not even after a crash. */
void member_group_found_alone(struct member *member, bool is_new_id, const struct overrides *kept) {
    struct raft_id id = member->file.id;
    member_proposals_end(member);
    if (is_new_id) {
        member->plan.outlet.draw(member->plan.outlet.context, id.bytes, sizeof(id.bytes));
    }
    /* Should it come back to the group that it leaves, whose log says what it was there: it is not
     * any more. */
    member->plan.outlet.draw(member->plan.outlet.context, member->start.bytes, RAFT_ID_BYTES);
    struct member_state state = MEMBER_STATE_EMPTY;
    struct buffer bytes = BUFFER_EMPTY;
    state.map = map_alone(member, &id);
    member->databases->has_offered_spread = true; /* The new topology has the configured set. */
    const struct map *old = member->state.map;
    if (member->plan.peers.count + member->plan.peers.remote_count > 0 && old != NULL &&
        (!map_is_vacant(old) || map_marks_removal(old))) {
        memcpy(state.map->removed[state.map->removed_count++], old->group, MAP_ID_BYTES);
    }
    state.features = FEATURES_OLDEST;
    if (kept->count != 0) {
        state.overrides = overrides_copy(kept);
    }
    member_state_write(&state, &bytes);
    member_state_free(&state);
    member_group_found(member, &id, &bytes);
    buffer_free(&bytes);
}

/* Forgets what was learned in the old group. A promise remains, because it was made to a node. */
static void forget_group(struct member *member) {
    member_self(member)->id = member->file.id;
    member_nodes_index(member);
    member_routes_forget(member);
    member->hooks->group_left(member);
    member->levels->features_index = 0;
    member->raft->has_caught_up = false;
    member->leads_since_ms = 0;
    member_proposals_restart(member);
}

/* Switches to the prepared group. If the member file cannot be written, tries again later. */
static void go_over(struct member *member) {
    ASSERT(member->next.phase == MEMBER_JOINS || member->next.phase == MEMBER_FOUNDS);
    char text[MAP_ID_TEXT_BYTES];
    member->next.promise_ms = member->file.promise_ms;
    int status = member_file_save(member->plan.disk, &member->next);
    if (status != 0) {
        member_say(member, MEMBER_WARNING, "Cannot write " MEMBER_FILE_NAME ": %s.",
                   strerror(-status));
        member->raft->reopen_ms = member->now_ms + REOPEN_MS;
        return;
    }
    member_group_leave(member);
    member_say(member, MEMBER_NOTICE, "This node %s cluster %s.",
               member->next.phase == MEMBER_JOINS ? "is joining" : "is creating",
               map_id_format(text, member->next.group.bytes));
    member_file_free(&member->file);
    member->file = member->next;
    member->next = MEMBER_FILE_EMPTY;
    forget_group(member);
    struct buffer report = BUFFER_EMPTY;
    if (member_group_enter(member, &report) != RAFT_STORE_DONE) {
        member_say(member, MEMBER_WARNING, "%.*s", (int)report.length, report.bytes);
    }
    buffer_free(&report);
    member->hooks->group_entered(member);
}

/* What a leader before it decided may be in the log only, and not in the map yet: who leads
 * decides once both are one. */
static bool decides(const struct member *member) {
    struct raft_status status = {.is_current = false};
    if (member->log != NULL) {
        raft_status_read(raft_member_raft(member->log), &status);
    }
    return status.is_current && member->state.map != NULL && !member_has_withdrawn(member);
}

bool member_group_settle(struct member *member) {
    if (member->next.phase != 0 && member->now_ms >= member->raft->reopen_ms) {
        go_over(member);
        return true;
    }
    const char *problem = member->log == NULL ? NULL : raft_member_problem(member->log);
    if (problem != NULL) {
        member_say(member, MEMBER_WARNING, "%s Retrying.", problem);
        buffer_clear(&member->raft->problem);
        buffer_append_string(&member->raft->problem, problem);
        buffer_append_byte(&member->raft->problem, '\0');
        member_group_leave(member);
        member->raft->reopen_ms = member->now_ms + REOPEN_MS;
    }
    struct raft_id leader = member_leader(member);
    if (!raft_id_is_none(&leader)) {
        member->lost_ms = 0;
    } else if (member->lost_ms == 0) {
        member->lost_ms = member->now_ms;
    }
    if (decides(member) != (member->leads_since_ms != 0)) {
        member->leads_since_ms = member->leads_since_ms == 0 ? member->now_ms : 0;
    }
    return false;
}

void member_group_tick(struct member *member) {
    member_backlog_resume(member);
    if (member->log != NULL) {
        raft_member_tick(member->log, member->now_ms);
    } else if (member->now_ms >= member->raft->reopen_ms) {
        struct buffer report = BUFFER_EMPTY;
        member_group_enter(member, &report);
        buffer_free(&report);
    }
}

bool member_has_caught_up(struct member *member) {
    struct raft_status status;
    if (!member->raft->has_caught_up && member->log != NULL) {
        raft_status_read(raft_member_raft(member->log), &status);
        member->raft->has_caught_up =
            status.applied >= status.commit_heard && status.applied >= member->file.outdated_index;
    }
    return member->raft->has_caught_up;
}

bool member_has_applied_log(const struct member *member) {
    struct raft_status status;
    raft_status_read(raft_member_raft(member->log), &status);
    return !member_is_saving(member) && status.applied == status.last_index;
}
