/* A group of log records: what one command, script or transaction step wrote. No state. */
#ifndef TARN_TOOLS_DIVERGED_GROUP_H
#define TARN_TOOLS_DIVERGED_GROUP_H

#include "core/commands/effect_codec.h"

struct diverged_group {
    struct span records;
    struct span
        transaction; /* the ID of the cross-shard transaction that it belongs to, or empty */
    bool changes_data;
    bool is_from_client; /* it has something that a slot migration never writes, such as an event */
};

/* Takes the next group from a record batch. Returns false at the end; remaining bytes then mean
 * corruption. */
bool diverged_group_take(struct span *content, struct diverged_group *group);
/* Whether an atomic slot migration can have written this record of the group. Some commands write
 * such records too, so the caller must also check who owned the slot. */
bool diverged_group_may_migrate(const struct diverged_group *group, const struct effect *effect);

#endif
