#include "core/cluster/member/safety/fitness.h"

#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/observation/member_observation.h"

int fitness_compare(const struct member_node *node, const struct member_node *other) {
    const int writes = (member_disk_of(node) == MEMBER_DISK_WRITES) -
                       (member_disk_of(other) == MEMBER_DISK_WRITES);
    if (writes != 0) {
        return writes;
    }
    const int memory = capacity_is_worse(&other->pulse.capacity, &node->pulse.capacity) -
                       capacity_is_worse(&node->pulse.capacity, &other->pulse.capacity);
    return memory != 0 ? memory : member_disk_is_low(other) - member_disk_is_low(node);
}
