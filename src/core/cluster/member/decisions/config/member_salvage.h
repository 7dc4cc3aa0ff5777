/* Salvage: changes of users that a node has, but that the group which it joins has missed. A site
 * promotion or CLUSTER OVERRIDE creates a group from one node's state, which may lack revocations.
 *
 *   the creator         records the old group and its version of the overrides in NOTE_FORK
 *   a returning node    saves its overrides in SALVAGE_FILE_NAME before it discards its Raft log,
 *                       and offers them to the leader until NOTE_SALVAGE covers their version
 *   the leader          appends the missed changes and NOTE_SALVAGE as one entry
 *
 * New users are salvaged too, because one of them may have replaced a deleted administrator.
 *
 * Invariants
 *  1. A user that the new group has set or deleted does not change. After a reset or a purge
 *     there, only a deletion is salvaged.
 *  2. A change is salvaged once. A later change of the old group replaces an earlier one, in
 *     whichever order the nodes return. After several forks, a later ancestor's own change or
 *     deletion replaces that of an earlier one. An offer advances only its own group's note.
 *  3. The returning node logs the users whose changes were not salvaged. That includes groups
 *     without a matching NOTE_FORK, such as one that was restored from old disks.
 *  4. Unless such a change is known to be superseded, the node lists it for tarn-cluster check,
 *     until the user's override next changes. The list is overrides_view.lost, and LOST_FILE_NAME.
 *     Its items have the version of that override, or 0 if there is none.
 *  5. Uncertain evidence never sets or resets a user. NOTE_RESETS only withholds a change, which is
 *     then listed. So does VERSION_INDIRECT, because the group that made the change may have
 *     replaced it. Neither withholds a deletion.
 *  6. An ancestor that lacks an earlier ancestor's lost change may have reset the user, or never
 *     received the change. The change applies, and the server log names the user.
 *  7. If some changes do not fit, the nodes with the salvaged version keep offering it. A retry
 *     writes an entry only if it reaches a greater enum extent. Older versions stay rejected.
 *     A retry creates no override of the default user, whose requirepass may have changed.
 *  8. Two exceptions to 2 keep a user deleted, which is the safe side. After EXTENT_NO_LARGER, a
 *     retry repeats a salvaged deletion that the operator has reset. Deletions that follow an
 *     earlier salvage and reach only EXTENT_DELETIONS count as the new group's own.
 *  9. A returning node keeps the missed changes in effect until the leader has considered them.
 *     Other changes apply as usual. This needs the new group's
 *     notes, from the state or from a briefing since startup.
 *
 * NOTE_FORK: the first 8 bytes of the old group's ID, and the version.
 * NOTE_SALVAGE: the salvaged version of the old group times EXTENTS plus its extent, and the
 * version that the entry has written. EXTENT_DELETIONS keeps that of an earlier entry.
 * NOTE_RESETS: a Bloom filter of the users whose overrides the new group has removed. Resets
 * that were salvaged from depth N count at depth N + 1, so they affect only earlier ancestors.
 * The body of OVERRIDES_SALVAGE: the old group (20), overrides_write() with VERSION_INDIRECT.
 * Each file is a member file (member_file.h) whose state is overrides_write().
 *
 * Thread: the member's.
 */
#ifndef TARN_MEMBER_MEMBER_SALVAGE_H
#define TARN_MEMBER_MEMBER_SALVAGE_H

#include "core/cluster/member/formats/overrides.h"

struct member;

#define SALVAGE_FILE_NAME "member.users"
#define LOST_FILE_NAME "member.lost"

struct salvage_state {
    bool is_loaded;       /* the files have been read since startup */
    struct raft_id group; /* that the node has left */
    struct overrides set; /* of that group; version 0: nothing is pending */
    uint64_t offer_due_ms;
    uint64_t reported_progress; /* version and extent of the last partial salvage logged here */
    /* On the leader: the version of the overrides and the ancestor at the last futile retry. */
    uint64_t full_version;
    unsigned full_depth;
};

/* Reads the files that an earlier process has left, once. */
void member_salvage_load(struct member *member);
/* Returns the overrides to put into effect: those of the view, with the changes that this node
 * expects the leader to salvage. All versions are the view's. The caller frees the set. */
struct overrides member_salvage_preview(const struct member *member);
/* Saves the overrides if the node is about to discard them with its Raft log. */
void member_salvage_save(struct member *member);
/* Offers saved overrides, or finishes with them. Call only while the state is confirmed. */
void member_salvage_settle(struct member *member);
/* Takes the body of OVERRIDES_SALVAGE. */
void member_salvage_received(struct member *member, struct span body);

#endif
