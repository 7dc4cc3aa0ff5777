/* The requests of member.h. Each goes to its part, and then all parts settle. */
#include "base/io/disk_guard.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/config/member_deletions.h"
#include "core/cluster/member/decisions/config/member_overrides.h"
#include "core/cluster/member/decisions/identity/member_identity.h"
#include "core/cluster/member/decisions/joining/member_join.h"
#include "core/cluster/member/decisions/shard/member_shard.h"
#include "core/cluster/member/decisions/sites/member_sites.h"
#include "core/cluster/member/group/member_group.h"
#include "core/cluster/member/step/member_repair.h"
#include "core/cluster/member/step/member_step.h"
#include "core/cluster/raft/raft_repair.h"

#include <errno.h>

static void advance_clock(struct member *member, uint64_t now_ms) {
    member->now_ms = now_ms > member->now_ms ? now_ms : member->now_ms;
}

void member_want_features(struct member *member, uint16_t features, uint64_t now_ms) {
    member_features_propose(member, features);
    member_tick(member, now_ms);
}

void member_databases_tell(struct member *member, uint32_t filled, uint64_t now_ms) {
    if (member_databases_propose(member, filled, now_ms)) {
        member_tick(member, now_ms);
    }
}

void member_refresh(struct member *member, uint64_t ticket, uint64_t now_ms) {
    advance_clock(member, now_ms);
    member_refresh_begin(member, ticket);
    member_settle(member);
}

void member_promote_site(struct member *member, uint64_t ticket, bool is_forced, uint64_t now_ms) {
    advance_clock(member, now_ms);
    if (member_promote_site_begin(member, ticket, is_forced)) {
        member_settle(member);
    }
}

bool member_duplicate_told(struct member *member, unsigned flags) {
    const bool must_leave = member_duplicate_note(member, flags);
    member_settle(member);
    return must_leave;
}

void member_overrides_change(struct member *member, uint64_t ticket, struct span changes,
                             uint64_t now_ms) {
    advance_clock(member, now_ms);
    member_overrides_change_begin(member, ticket, changes);
    member_settle(member);
}

void member_overrides_applied(struct member *member, uint64_t version, uint64_t now_ms) {
    member_overrides_note_applied(member, version);
    member_tick(member, now_ms);
}

void member_deletions_checked(struct member *member, struct span needed, uint64_t now_ms) {
    member_deletions_end_check(member, needed);
    member_tick(member, now_ms);
}

void member_fail_over(struct member *member, uint64_t ticket, enum member_failover how,
                      uint64_t now_ms) {
    advance_clock(member, now_ms);
    member_fail_over_begin(member, ticket, how);
    member_settle(member);
}

void member_leave(struct member *member, uint64_t ticket, uint64_t timeout_ms, uint64_t now_ms) {
    advance_clock(member, now_ms);
    member_leave_begin(member, ticket, timeout_ms);
    member_settle(member);
}

void member_stay(struct member *member, uint64_t now_ms) {
    advance_clock(member, now_ms);
    member_leave_cancel(member);
}

struct file_stamp member_log_stamp(const struct member *member) {
    return member->log == NULL ? (struct file_stamp){.kind = FILE_STAMP_BLANK}
                               : raft_member_stamp(member->log);
}

struct member_file_check member_check_file(const struct disk *disk) {
    struct member_file stored = MEMBER_FILE_EMPTY;
    const int status = member_file_load(disk, &stored);
    const struct member_file_check check = {
        .status = status, .id = stored.id, .group = stored.group, .starts = stored.starts};
    member_file_free(&stored);
    return check;
}

bool member_is_file_lost(const struct member *member, struct member_file_check check) {
    const bool is_other =
        check.status == 0 && member->next.phase == 0 &&
        (!raft_id_equal(&check.id, &member->file.id) ||
         !raft_id_equal(&check.group, &member->file.group) || check.starts != member->file.starts);
    return is_other || check.status == -ENOENT || check.status == -EBADMSG;
}

bool member_repair_files(struct member *member, uint64_t now_ms) {
    struct file_stamp stamp = member_log_stamp(member);
    const bool lacks_log = member->log != NULL &&
                           (disk_lacks(member->plan.disk, RAFT_STORE_NAME) ||
                            file_stamp_detect_change(&stamp, member->plan.disk, RAFT_STORE_NAME));
    const bool lacks_file = member_is_file_lost(member, member_check_file(member->plan.disk));
    advance_clock(member, now_ms);
    if (lacks_log) {
        raft_member_request_save(member->log);
    }
    if (lacks_file) {
        (void)member_file_save(member->plan.disk, &member->file);
    }
    member_settle(member);
    return lacks_log || lacks_file;
}

void member_check_port(struct member *member, struct member_port_news news, uint64_t now_ms) {
    advance_clock(member, now_ms);
    if (member_port_advance(member, news)) {
        member_settle(member);
    }
}

void member_step_down(struct member *member, uint64_t ticket, uint16_t slot, uint64_t now_ms) {
    advance_clock(member, now_ms);
    member_step_down_begin(member, ticket, slot);
    member_settle(member);
}

void member_meet(struct member *member, uint64_t ticket, const struct member_meeting *meeting,
                 uint64_t now_ms) {
    advance_clock(member, now_ms);
    member_meet_begin(member, ticket, meeting);
    member_settle(member);
}

void member_reset(struct member *member, uint64_t ticket, bool is_hard, uint64_t now_ms) {
    advance_clock(member, now_ms);
    if (member_reset_begin(member, ticket, is_hard)) {
        member_settle(member);
    }
}

void member_override(struct member *member, uint64_t ticket, uint64_t now_ms) {
    advance_clock(member, now_ms);
    member_override_begin(member, ticket);
    member_settle(member);
}
