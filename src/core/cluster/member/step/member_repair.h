/* A request like those of member.h, for a node whose files were deleted or altered. */
#ifndef TARN_MEMBER_MEMBER_REPAIR_H
#define TARN_MEMBER_MEMBER_REPAIR_H

#include "base/io/file_stamp.h"
#include "core/cluster/member/member.h"

/* Writes the lost files again from memory. Returns whether any was lost. The Raft log may be
 * saved later, and either write may fail, so the caller repeats this until it returns false. */
bool member_repair_files(struct member *member, uint64_t now_ms);
/* Returns a copy of the stamp of the Raft log, for a check on another thread. It may be blank. */
struct file_stamp member_log_stamp(const struct member *member);

#endif
