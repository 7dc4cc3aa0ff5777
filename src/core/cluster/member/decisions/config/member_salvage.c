#include "core/cluster/member/decisions/config/member_salvage.h"
#include "base/io/own_file.h"
#include "base/logger_style.h"
#include "core/access/users.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/config/member_overrides.h"
#include "core/cluster/member/formats/member_notes.h"
#include "core/cluster/member/group/member_group.h"

#include <errno.h>

/* Bounds a user's name in the server log. */
#define NAME_BYTES_MAX 128
/* Set in the version of a saved item that its group may have salvaged from an ancestor. */
#define VERSION_INDIRECT (UINT64_C(1) << 63)
/* The interval between offers of changes that did not fit. */
#define RETRY_MS 1000

/* The missed changes that fitted into the overrides. These values are permanent. */
enum extent { EXTENT_NO_LARGER, EXTENT_DELETIONS, EXTENT_BOTH, EXTENT_ALL, EXTENTS };

/* What the notes of this group say about an earlier group. */
struct ancestry {
    bool is_ancestor;   /* this group descends from it; otherwise the numbers are 0 */
    unsigned depth;     /* the number of groups in between */
    uint64_t forked;    /* the last version that both have */
    uint64_t salvaged;  /* its last version whose changes were considered here */
    enum extent extent; /* how much of that version was applied */
    uint64_t written;   /* this group's version of all salvaged items, or 0 */
};

/* Encodes a version and its extent as the major number of NOTE_SALVAGE. */
static uint64_t progress_of(uint64_t version, enum extent extent) {
    return version * EXTENTS + extent;
}

/* Reads the notes about GROUP. */
static struct ancestry ancestry_of(const struct fork_notes *notes, const struct raft_id *group) {
    for (unsigned depth = 0; depth < NOTE_ANCESTORS_MAX; depth++) {
        const struct note fork = fork_notes_get(notes, NOTE_FORK, depth);
        const struct note salvage = fork_notes_get(notes, NOTE_SALVAGE, depth);
        if (fork.major != 0 && fork.major == bytes_load_u64(group->bytes)) {
            const uint64_t progress =
                salvage.major == 0 ? progress_of(fork.minor, EXTENT_ALL) : salvage.major;
            return (struct ancestry){.is_ancestor = true,
                                     .depth = depth,
                                     .forked = fork.minor,
                                     .salvaged = progress / EXTENTS,
                                     .extent = (enum extent)(progress % EXTENTS),
                                     .written = salvage.minor};
        }
    }
    return (struct ancestry){.is_ancestor = false};
}

/* Whether this version of an ancestor's overrides was offered, but did not fit completely. */
static bool awaits_space(const struct ancestry *ancestry, uint64_t version) {
    return ancestry->is_ancestor && version == ancestry->salvaged && ancestry->extent != EXTENT_ALL;
}

/* Logs a warning about one change of a user. */
static void report(struct member *member, const struct override *change, const char *outcome) {
    static const char *const verbs[] = {
        [OVERRIDE_SET] = "changed", [OVERRIDE_DELETE] = "deleted", [OVERRIDE_RESET] = "reset"};
    const struct span name = log_user_data(change->name);
    member_say(member, MEMBER_WARNING,
               "The user '%.*s' was %s on nodes that were separated from this cluster. %s",
               (int)(name.length < NAME_BYTES_MAX ? name.length : NAME_BYTES_MAX), name.bytes,
               verbs[change->action], outcome);
}

/* ---- the leader ---- */

/* The overrides of an old group, and those of this group. */
struct comparison {
    const struct overrides *old;
    const struct overrides *current;
    const struct fork_notes *notes;
    struct ancestry ancestry;
};

/* Whether an item of this group, which may be NULL, is as the old group has left it. */
static bool is_inherited(const struct ancestry *ancestry, const struct override *item) {
    return item == NULL || item->version <= ancestry->forked || item->version == ancestry->written;
}

/* Whether an item of the state was salvaged from the ancestor at DEPTH, or from an earlier one. */
static bool was_salvaged(const struct fork_notes *notes, unsigned depth,
                         const struct override *item) {
    for (; depth < NOTE_ANCESTORS_MAX; depth++) {
        if (item->version == fork_notes_get(notes, NOTE_SALVAGE, depth).minor) {
            return true;
        }
    }
    return false;
}

/* Whether an item of the state, which may be NULL, comes from the old group or an earlier one. */
static bool is_replaceable(const struct fork_notes *notes, const struct ancestry *ancestry,
                           const struct override *item) {
    return is_inherited(ancestry, item) || was_salvaged(notes, ancestry->depth + 1, item);
}

/* Whether the old group's item is a change that replaces ITEM, which may be NULL. */
static bool is_missed(const struct comparison *sets, const struct override *old,
                      const struct override *item) {
    const struct ancestry *ancestry = &sets->ancestry;
    const uint64_t version = old->version & ~VERSION_INDIRECT;
    /* A retry does not create an override of the default user. That override could replace a
     * newer requirepass, which the state does not record. */
    const bool may_undo_requirepass = item == NULL && awaits_space(ancestry, sets->old->version) &&
                                      span_equal(old->name, span_of_string(USER_DEFAULT_NAME));
    const bool may_be_outdated =
        may_undo_requirepass || (old->version & VERSION_INDIRECT) != 0 ||
        (item == NULL && notes_show_reset(sets->notes, ancestry->depth, old->name));
    const bool had_space =
        ancestry->extent >= (old->action == OVERRIDE_DELETE ? EXTENT_DELETIONS : EXTENT_ALL);
    return old->subject == OVERRIDE_USER && is_replaceable(sets->notes, ancestry, item) &&
           version > (item == NULL && had_space ? ancestry->salvaged : ancestry->forked) &&
           (old->action == OVERRIDE_DELETE || !may_be_outdated);
}

/* Kinds of changes, as flags. A deletion may also be CHANGES_NO_LARGER. */
enum change_kinds { CHANGES_NO_LARGER = 1, CHANGES_DELETIONS = 2, CHANGES_ALL = 4 };

/* Returns the kinds of a change that replaces ITEM, which may be NULL. */
static unsigned kinds_of(const struct override *change, const struct override *item) {
    const bool is_no_larger = item != NULL && change->value.length <= item->value.length;
    return CHANGES_ALL | (change->action == OVERRIDE_DELETE ? CHANGES_DELETIONS : 0U) |
           (is_no_larger ? CHANGES_NO_LARGER : 0U);
}

/* Appends the missed changes of these kinds. Items of an earlier salvage are written again, so that
 * one version identifies all salvaged items. Not with only deletions, which need the reserve. */
static void write_missed(const struct comparison *sets, unsigned kinds, struct buffer *batch) {
    for (size_t i = 0; i < sets->old->count; i++) {
        struct override change = sets->old->items[i];
        const struct override *item = overrides_find(sets->current, change.subject, change.name);
        if (!is_missed(sets, &change, item) || (kinds_of(&change, item) & kinds) == 0) {
            if (kinds == CHANGES_DELETIONS || item == NULL ||
                item->version != sets->ancestry.written) {
                continue;
            }
            change = *item;
        }
        change.version = item == NULL ? 0 : item->version;
        override_write(&change, batch);
    }
    /* A reset removes a user that no file defines. A deletion stays, which is the safe side. */
    for (size_t i = 0; i < sets->current->count; i++) {
        struct override item = sets->current->items[i];
        if (item.subject == OVERRIDE_USER && item.action == OVERRIDE_SET &&
            is_inherited(&sets->ancestry, &item) &&
            overrides_find(sets->old, item.subject, item.name) == NULL) {
            item.action = OVERRIDE_RESET;
            item.value.length = 0;
            override_write(&item, batch);
        }
    }
}

/* Fills an empty batch with the missed changes that fit. If space is short, deletions take
 * precedence, and then the changes that need no space. */
static enum extent write_fitting(const struct comparison *sets, struct buffer *batch) {
    static const unsigned kinds[] = {[EXTENT_NO_LARGER] = CHANGES_NO_LARGER,
                                     [EXTENT_DELETIONS] = CHANGES_DELETIONS,
                                     [EXTENT_BOTH] = CHANGES_DELETIONS | CHANGES_NO_LARGER,
                                     [EXTENT_ALL] = CHANGES_ALL};
    for (enum extent extent = EXTENT_ALL;; extent--) {
        write_missed(sets, kinds[extent], batch);
        if (extent == EXTENT_NO_LARGER ||
            !overrides_exceed_limit(sets->current, buffer_span(batch))) {
            return extent;
        }
        buffer_clear(batch);
    }
}

/* Appends the entry that salvages the old set. A retry appends one only if more changes fit. */
static void propose(struct member *member, const struct comparison *sets) {
    ASSERT(member_has_applied_log(member));
    const bool is_retry = awaits_space(&sets->ancestry, sets->old->version);
    struct salvage_state *own = &member->overrides->salvage;
    if (is_retry && own->full_version == sets->current->version &&
        own->full_depth == sets->ancestry.depth) {
        return;
    }
    struct buffer batch = BUFFER_EMPTY;
    const enum extent extent = write_fitting(sets, &batch);
    const bool keeps_written = extent == EXTENT_DELETIONS && sets->ancestry.written != 0;
    const struct note note = {.major = progress_of(sets->old->version, extent),
                              .minor = keeps_written ? sets->ancestry.written
                                                     : sets->current->version + 1};
    struct member_entry entry =
        note_entry(&member->state, note_key_at(NOTE_SALVAGE, sets->ancestry.depth), note);
    entry.kind = MEMBER_ENTRY_OVERRIDES;
    entry.changes = buffer_span(&batch);
    if (is_retry && extent <= sets->ancestry.extent) {
        own->full_version = sets->current->version;
        own->full_depth = sets->ancestry.depth;
    } else if (member_submit(member, &entry)) {
        struct fields fields = {.rest = entry.changes};
        for (struct override change; override_take(&fields, &change);) {
            report(member, &change, "Applying that lost change now.");
        }
    }
    buffer_free(&batch);
}

void member_salvage_received(struct member *member, struct span body) {
    /* The entry must directly follow the state that it was computed from. */
    if (member->leads_since_ms == 0 || !member_leads(member) || !member_has_applied_log(member) ||
        member->state.merge.number != 0) {
        return;
    }
    struct fields fields = {.rest = body};
    struct overrides old = {.count = 0};
    const struct raft_id group = fields_take_id(&fields);
    overrides_take(&fields, &old);
    const struct fork_notes notes = fork_notes_of(&member->state);
    const struct comparison sets = {.old = &old,
                                    .current = &member->state.overrides,
                                    .notes = &notes,
                                    .ancestry = ancestry_of(&notes, &group)};
    if (fields_end(&fields) && sets.ancestry.is_ancestor &&
        (old.version > sets.ancestry.salvaged || awaits_space(&sets.ancestry, old.version))) {
        propose(member, &sets);
    }
    overrides_free(&old);
}

/* ---- the returning node ---- */

/* Reads a file into an empty set, if the file exists. Returns its group. */
static struct raft_id read_set(struct member *member, const char *name, struct overrides *set) {
    struct member_file file = MEMBER_FILE_EMPTY;
    const int status = member_file_load_from(member->plan.disk, name, &file);
    const struct raft_id group = file.group;
    if (status == 0) {
        overrides_take(&(struct fields){.rest = buffer_span(&file.state)}, set);
    } else if (status != -ENOENT) {
        member_say(member, MEMBER_WARNING,
                   "Cannot read %s: %s. Changes of users may be lost. Review them with "
                   "tarn-cluster users, and delete that file.",
                   name, strerror(-status));
    }
    member_file_free(&file);
    return group;
}

/* Replaces a file with the set and the node's current group, or logs a warning. */
static void write_set(struct member *member, const char *name, const struct overrides *set) {
    struct member_file file = {
        .phase = MEMBER_FOUNDS, .id = member->file.id, .group = member->file.group};
    overrides_write(set, &file.state);
    const int status = member_file_save_as(member->plan.disk, name, &file);
    if (status != 0) {
        member_say(
            member, MEMBER_WARNING,
            "Cannot write %s: %s. If this node restarts, repeat the latest changes of users.", name,
            strerror(-status));
    }
    member_file_free(&file);
}

void member_salvage_load(struct member *member) {
    struct salvage_state *own = &member->overrides->salvage;
    struct overrides_view *view = &member->overrides->view;
    if (!own->is_loaded) {
        own->is_loaded = true;
        own->group = read_set(member, SALVAGE_FILE_NAME, &own->set);
        (void)read_set(member, LOST_FILE_NAME, &view->lost);
        view->serial += view->lost.count != 0 || own->set.version != 0;
    }
}

/* Returns the version of the user's override in this group, or 0 if there is none. */
static uint64_t version_of(const struct member *member, struct span name) {
    const struct override *item = overrides_find(&member->state.overrides, OVERRIDE_USER, name);
    return item == NULL ? 0 : item->version;
}

/* Lists the ADDED changes as lost, and drops those whose user has changed. Takes ADDED over. */
static void update_lost(struct member *member, struct overrides added) {
    struct overrides_view *view = &member->overrides->view;
    struct overrides next = added;
    for (size_t i = 0; i < view->lost.count; i++) {
        if (view->lost.items[i].version == version_of(member, view->lost.items[i].name)) {
            overrides_add(&next, &view->lost.items[i]);
        }
    }
    next.version = member->state.overrides.version;
    if (added.count != 0 || next.count != view->lost.count) {
        view->serial++;
        if (next.count == 0) {
            (void)own_file_remove(member->plan.disk, LOST_FILE_NAME, OWN_FILE_MAGIC);
        } else {
            write_set(member, LOST_FILE_NAME, &next);
        }
    }
    overrides_free(&view->lost);
    view->lost = next;
}

/* Reports the saved changes that the state lacks. Without a known fork, a higher version in the
 * state counts as a later change. */
static void report_missing(struct member *member) {
    const struct salvage_state *own = &member->overrides->salvage;
    const struct fork_notes notes = fork_notes_of(&member->state);
    const struct ancestry ancestry = ancestry_of(&notes, &own->group);
    const bool is_old_disk = raft_id_equal(&own->group, &member->file.group) &&
                             own->set.version < member->state.overrides.version;
    struct overrides lost = {.count = 0};
    for (size_t i = 0; own->set.version >= ancestry.salvaged && i < own->set.count; i++) {
        const struct override *old = &own->set.items[i];
        const struct override *item =
            overrides_find(&member->state.overrides, old->subject, old->name);
        const uint64_t version = old->version & ~VERSION_INDIRECT;
        const bool differs =
            item == NULL || item->action != old->action || !span_equal(item->value, old->value);
        if (old->subject == OVERRIDE_USER && version > ancestry.forked && differs &&
            (ancestry.is_ancestor || item == NULL || item->version <= version)) {
            report(member, old,
                   "That change is lost or superseded. Review the user, and repeat the change if "
                   "it is still needed.");
            if (ancestry.is_ancestor ? is_replaceable(&notes, &ancestry, item) : !is_old_disk) {
                struct override listed = *old;
                listed.version = version_of(member, old->name);
                overrides_add(&lost, &listed);
            }
        }
    }
    update_lost(member, lost);
}

/* Sets VERSION_INDIRECT in a copy of the node's overrides. An item from a briefing can be newer
 * than the state, whose notes then do not show its origin. */
static void mark_indirect(const struct fork_notes *notes, struct overrides *set) {
    const struct note fork = fork_notes_get(notes, NOTE_FORK, 0);
    for (size_t i = 0; fork.major != 0 && i < set->count; i++) {
        struct override *item = &set->items[i];
        if (was_salvaged(notes, 0, item) || item->version > notes->version) {
            item->version |= VERSION_INDIRECT;
        }
    }
}

void member_salvage_save(struct member *member) {
    struct salvage_state *own = &member->overrides->salvage;
    const struct overrides *set = member_overrides_latest(member);
    if (member->next.phase != MEMBER_JOINS || set->version == 0 || member->state.map == NULL ||
        member->state.map->slots_owned == 0) {
        return;
    }
    member_salvage_load(member);
    if (own->set.version == set->version && raft_id_equal(&own->group, &member->file.group)) {
        return;
    }
    report_missing(member);
    overrides_free(&own->set);
    *own = (struct salvage_state){
        .is_loaded = true, .group = member->file.group, .set = overrides_copy(set)};
    const struct fork_notes notes = fork_notes_of(&member->state);
    mark_indirect(&notes, &own->set);
    write_set(member, SALVAGE_FILE_NAME, &own->set);
}

struct overrides member_salvage_preview(const struct member *member) {
    const struct salvage_state *own = &member->overrides->salvage;
    const struct fork_notes notes = member_briefing_notes(member, &member->overrides->view.set);
    const struct comparison sets = {.old = &own->set,
                                    .current = &member->overrides->view.set,
                                    .notes = &notes,
                                    .ancestry = ancestry_of(&notes, &own->group)};
    struct overrides set = overrides_copy(sets.current);
    if (!sets.ancestry.is_ancestor || own->set.version <= sets.ancestry.salvaged) {
        return set;
    }
    struct buffer batch = BUFFER_EMPTY;
    if (set.version == notes.version) {
        (void)write_fitting(&sets, &batch);
    } else {
        /* A briefing may include resets that the notes do not show yet. */
        write_missed(&sets, CHANGES_DELETIONS, &batch);
    }
    (void)overrides_apply(&set, buffer_span(&batch));
    buffer_free(&batch);
    /* Acknowledgments and new changes must name the versions that the group has. */
    set.version = sets.current->version;
    for (size_t i = 0; i < set.count; i++) {
        struct override *item = &set.items[i];
        const struct override *stored = overrides_find(sets.current, item->subject, item->name);
        item->version = stored == NULL ? 0 : stored->version;
    }
    return set;
}

/* Logs the users from earlier groups that the saved group has either reset or never received. */
static void report_unordered(struct member *member, const struct ancestry *ancestry) {
    const struct overrides *current = &member->state.overrides;
    const struct fork_notes notes = fork_notes_of(&member->state);
    for (size_t i = 0; ancestry->is_ancestor && i < current->count; i++) {
        const struct override *item = &current->items[i];
        if (item->action == OVERRIDE_SET && was_salvaged(&notes, ancestry->depth + 1, item) &&
            overrides_find(&member->overrides->salvage.set, item->subject, item->name) == NULL) {
            report(member, item, "A later reset may be lost. Review the user.");
        }
    }
}

/* Sends the saved overrides to the leader, which may be this node. */
static void offer(struct member *member, const struct member_node *leader) {
    struct salvage_state *own = &member->overrides->salvage;
    struct buffer body = BUFFER_EMPTY;
    fields_put_id(&body, &own->group);
    overrides_write(&own->set, &body);
    if (leader == member_self(member)) {
        member_salvage_received(member, buffer_span(&body));
    } else {
        member_overrides_send(member, leader, OVERRIDES_SALVAGE, buffer_span(&body));
    }
    buffer_free(&body);
}

void member_salvage_settle(struct member *member) {
    struct salvage_state *own = &member->overrides->salvage;
    if (member->overrides->view.lost.version != member->state.overrides.version) {
        update_lost(member, (struct overrides){.count = 0});
    }
    if (own->set.version == 0) {
        return;
    }
    const struct fork_notes notes = fork_notes_of(&member->state);
    const struct ancestry ancestry = ancestry_of(&notes, &own->group);
    const struct raft_id id = member_leader(member);
    const struct member_node *leader = member_node_find(member, &id);
    const bool is_retry = awaits_space(&ancestry, own->set.version);
    const uint64_t progress = progress_of(ancestry.salvaged, ancestry.extent);
    if (is_retry && own->reported_progress != progress) {
        own->reported_progress = progress;
        report_missing(member);
        member_say(member, MEMBER_WARNING,
                   "Some lost changes of users do not fit into the cluster's overrides. They apply "
                   "once there is space. Remove unused overrides with tarn-cluster users reset.");
    }
    if (!is_retry && (!ancestry.is_ancestor || own->set.version <= ancestry.salvaged)) {
        report_missing(member);
        report_unordered(member, &ancestry);
        overrides_free(&own->set);
        /* A file that survives is harmless, by invariant 2. */
        (void)own_file_remove(member->plan.disk, SALVAGE_FILE_NAME, OWN_FILE_MAGIC);
    } else if (leader != NULL && member->now_ms >= own->offer_due_ms) {
        own->offer_due_ms = member->now_ms + (is_retry ? RETRY_MS : member->timing.heartbeat_ms);
        offer(member, leader);
    }
}
