/* Hellos, in which a node describes itself, its group and the history of its Raft log. */
#include "base/hash/hash.h"
#include "core/cluster/member/bus/member_links.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/config/member_overrides.h"
#include "core/cluster/member/decisions/identity/member_identity.h"
#include "core/cluster/member/decisions/joining/member_join.h"
#include "core/cluster/member/decisions/peers/member_peers.h"
#include "core/cluster/member/decisions/placement/member_placement.h"
#include "core/cluster/member/decisions/shard/member_shard.h"
#include "core/cluster/member/decisions/sites/member_sites.h"
#include "core/cluster/member/group/member_group.h"
#include "core/cluster/member/observation/member_watermarks.h"

/* Describes this node and its group to another node. */
static struct member_message hello_of(const struct member *member, const struct member_node *node) {
    struct member_message message = {.kind = MEMBER_HELLO};
    message.hello.nodes = member->state.map == NULL ? 0 : member->state.map->nodes_count;
    message.hello.merge = member->state.merge.number;
    message.hello.facts = member->facts;
    message.hello.barrier = member_placement_barrier(member);
    message.hello.memory_mib = member_memory_mib(member);
    message.hello.capacity = member_self(member)->capacity;
    message.hello.is_move_due = member_self(member)->is_move_due;
    message.hello.timeouts = member_self(member)->timeouts;
    message.hello.watermark = node->watermark;
    message.hello.features = member_features(member);
    message.hello.databases = member_databases(member);
    message.hello.generation = site_generation(member);
    message.hello.timeline = member_timeline(member);
    message.hello.timeline.wants_reply = node->identity->is_suspect;
    message.hello.is_provisional = peers_are_provisional(member);
    return message;
}

/* Sends the hello over the link, with the address at which this node sees the other one. */
void member_hello_send(struct member *member, struct member_node *node) {
    struct member_message message = hello_of(member, node);
    memcpy(message.hello.seen_ip, node->ip, sizeof(node->ip));
    member_send_direct(member, &node->id, &message);
}

void member_hello_relay(struct member *member, const struct member_node *node) {
    struct member_message message = hello_of(member, node);
    member_send(member, &node->id, &message);
}

void member_hello_broadcast(struct member *member) {
    for (size_t i = 1; i < member->node_count; i++) {
        member_hello_relay(member, &member->nodes[i]);
    }
}

/* Repeats a changed hello to the nodes of other groups. All nodes are told a new address, because
 * they would otherwise assume the source address of the link. */
void member_hellos_settle(struct member *member) {
    uint64_t hash = member->state.map == NULL ? 0 : member->state.map->nodes_count;
    struct member_features features = member_features(member);
    hash = XXH3_64bits_withSeed(member->file.group.bytes, RAFT_ID_BYTES,
                                hash << 32 ^ member->state.merge.number);
    hash = XXH3_64bits_withSeed(&features, sizeof(features), hash);
    const struct member_databases databases = member_databases(member);
    hash = XXH3_64bits_withSeed(&databases, sizeof(databases), hash);
    hash += member->peers->count > 0 && peers_are_provisional(member);
    const bool has_moved = strcmp(member->joining->hello_ip, member->facts.ip) != 0;
    if (hash == member->joining->hello_hash && !has_moved) {
        return;
    }
    memcpy(member->joining->hello_ip, member->facts.ip, MAP_IP_BYTES);
    member->joining->hello_hash = hash;
    for (size_t i = 1; i < member->node_count; i++) {
        struct member_node *node = &member->nodes[i];
        if (node->is_linked &&
            (has_moved || !node->is_greeted || !raft_id_equal(&node->group, &member->file.group))) {
            member_hello_send(member, node);
        }
    }
}

void member_history_yielded(struct member *member) {
    member_overrides_doubt(member);
    member_role_settle(member);
}

void member_history_compare(struct member *member, struct member_node *node,
                            const struct timeline *timeline) {
    const enum identity_result result = member_identity_compare(member, node, timeline);
    if (result == IDENTITY_YIELDED) {
        member_history_yielded(member);
    } else if (result == IDENTITY_MUST_REPLY) {
        member_hello_relay(member, node);
    }
}

/* Records the sender's state. Fences this node if the hello shows a newer site promotion, or a
 * Raft history that prevails over its own. */
void member_hello_received(struct member *member, struct member_node *node,
                           const struct member_message *message) {
    const struct member_hello *hello = &message->hello;
    node->joining->is_anew = node->joining->is_anew && raft_id_equal(&node->group, &message->group);
    node->is_greeted = true;
    node->group = message->group;
    node->group_nodes = hello->nodes;
    node->merge = hello->merge;
    node->facts = hello->facts;
    member_features_told(member, node, hello);
    if (site_fence_if_superseded(member, message)) {
        member_role_settle(member);
    }
    member_duplicate_review(member, node);
    node->is_provisional = hello->is_provisional;
    if (raft_id_equal(&message->group, &member->file.group)) {
        member_history_compare(member, node, &hello->timeline);
        if (!node->has_diverged) {
            member_watermark_told(member, hello->watermark);
        }
    } else {
        member_identity_forget_node(node);
    }
    if (hello->facts.bus_port != 0) {
        node->bus_port = hello->facts.bus_port;
    }
    member_suggest_address(member, hello->seen_ip);
}
