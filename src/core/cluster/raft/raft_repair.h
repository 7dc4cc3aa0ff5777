/* Forces a save of the Raft state. Any save replaces a deleted or altered raft.log (raft_store.h),
 * but an idle group saves nothing.
 */
#ifndef TARN_RAFT_RAFT_REPAIR_H
#define TARN_RAFT_RAFT_REPAIR_H

#include "base/io/file_stamp.h"
#include "core/cluster/raft/raft_member.h"

/* An event of raft.h: the next output needs a sync. */
void raft_request_save(struct raft *raft);
/* An event of raft_member.h: starts that save. */
void raft_member_request_save(struct raft_member *member);
/* Returns a copy of the stamp of raft.log, which is blank during a save. */
struct file_stamp raft_member_stamp(const struct raft_member *member);
/* The same for a store that no other thread is using. */
struct file_stamp raft_store_stamp(const struct raft_store *store);

#endif
