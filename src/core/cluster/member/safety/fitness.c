#include "core/cluster/member/safety/fitness.h"

#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/observation/member_observation.h"

struct capacity fitness_capacity_of(const struct member_node *node, uint64_t used_bytes) {
    if (node->pulse.capacity.usage.used_bytes != 0) {
        return node->pulse.capacity;
    }
    return (struct capacity){.options = {.limit_bytes = (uint64_t)node->memory_mib << 20,
                                         .policy = CAPACITY_EVICTS_ANY,
                                         .compresses = true},
                             .usage.used_bytes = used_bytes};
}

int fitness_compare(const struct member_node *node, const struct member_node *other) {
    const int writes = (member_disk_of(node) == MEMBER_DISK_WRITES) -
                       (member_disk_of(other) == MEMBER_DISK_WRITES);
    if (writes != 0) {
        return writes;
    }
    const struct capacity own = fitness_capacity_of(node, other->pulse.capacity.usage.used_bytes);
    const struct capacity others = fitness_capacity_of(other, own.usage.used_bytes);
    const int memory = capacity_is_worse(&others, &own) - capacity_is_worse(&own, &others);
    return memory != 0 ? memory : member_disk_is_low(other) - member_disk_is_low(node);
}
