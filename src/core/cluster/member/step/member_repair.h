/* A request like those of member.h, for a node whose files were deleted or altered. */
#ifndef TARN_MEMBER_MEMBER_REPAIR_H
#define TARN_MEMBER_MEMBER_REPAIR_H

#include "base/io/file_stamp.h"
#include "core/cluster/member/member.h"

/* The identity that the member file on disk holds. */
struct member_file_check {
    int status; /* 0, or the negative errno of the read */
    struct raft_id id;
    struct raft_id group;
    uint64_t starts;
};

/* Reads the member file. Any thread. Blocks. */
struct member_file_check member_check_file(const struct disk *disk);
/* Whether the file was missing, corrupt, or from another node, group or startup. Does no I/O. */
bool member_is_file_lost(const struct member *member, struct member_file_check check);
/* Writes the lost files again from memory. Returns whether any was lost. The Raft log may be
 * saved later, and either write may fail, so the caller repeats this until it returns false. */
bool member_repair_files(struct member *member, uint64_t now_ms);
/* Returns a copy of the stamp of the Raft log, for a check on another thread. It may be blank. */
struct file_stamp member_log_stamp(const struct member *member);

#endif
