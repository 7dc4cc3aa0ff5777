/* A request like those of member.h, for a node whose files were deleted while it was running. */
#ifndef TARN_MEMBER_MEMBER_REPAIR_H
#define TARN_MEMBER_MEMBER_REPAIR_H

#include "core/cluster/member/member.h"

/* Writes the missing files again from memory. Returns whether any was missing. The Raft log may be
 * saved later, and either write may fail, so the caller repeats this until it returns false. */
bool member_repair_files(struct member *member, uint64_t now_ms);

#endif
