#include "core/cluster/member/bus/bus_link.h"
#include "core/cluster/member/bus/member_links.h"
#include "core/cluster/member/common/member_core.h"
#include "core/store/features.h"

bool member_is_outdated(const struct member *member, const struct member_node *node) {
    const uint16_t known = node->features.known;
    return node->has_current_features && node->is_linked &&
           (known < FEATURES_OLDEST ||
            (known < member->state.features && raft_id_equal(&node->group, &member->file.group)));
}

/* A hello announces an upgrade, and STRANGER tells the node that it has been removed. */
static bool member_features_exclude(const struct member *member, const struct member_node *node,
                                    enum member_message_kind kind) {
    return member_is_outdated(member, node) && kind != MEMBER_HELLO && kind != MEMBER_STRANGER;
}

bool member_is_excluded(const struct member *member, const struct member_node *node,
                        enum member_message_kind kind) {
    return member_features_exclude(member, node, kind) ||
           (node->has_diverged && kind != MEMBER_HELLO);
}

void member_send_direct(struct member *member, const struct raft_id *target,
                        struct member_message *message) {
    const struct member_node *node = member_node_find(member, target);
    if (node == NULL || !node->is_linked || member_is_excluded(member, node, message->kind) ||
        (member_has_withdrawn(member) && message->kind != MEMBER_HELLO)) {
        return;
    }
    struct buffer bytes = BUFFER_EMPTY;
    message->group = member->file.group;
    member_message_write(message, &bytes);
    ASSERT(bytes.length <=
           (message->kind == MEMBER_RELAYED ? BUS_BODY_BYTES_MAX : MEMBER_MESSAGE_BYTES_MAX));
    member->plan.outlet.send(member->plan.outlet.context, target, buffer_span(&bytes));
    buffer_free(&bytes);
}

bool member_message_is_about_joining(enum member_message_kind kind) {
    return kind == MEMBER_HELLO || kind == MEMBER_WELCOME || kind == MEMBER_MEET_BACK ||
           kind == MEMBER_MEET_REFUSED || kind == MEMBER_ADOPT || kind == MEMBER_ADOPT_ANSWER ||
           kind == MEMBER_PEER_QUERY || kind == MEMBER_PEER_STATUS;
}

bool member_message_is_about_routes(enum member_message_kind kind) {
    return kind == MEMBER_PROBE || kind == MEMBER_PROBE_ANSWER || kind == MEMBER_RELAYED;
}

bool member_message_may_be_relayed(enum member_message_kind kind) {
    return kind == MEMBER_HELLO ||
           !(member_message_is_about_joining(kind) || member_message_is_about_routes(kind));
}

void member_send(struct member *member, const struct raft_id *target,
                 struct member_message *message) {
    if (!member_is_relayed(member, target) || !member_message_may_be_relayed(message->kind)) {
        member_send_direct(member, target, message);
        return;
    }
    if (member_is_excluded(member, member_node_find(member, target), message->kind)) {
        return;
    }
    struct buffer bytes = BUFFER_EMPTY;
    message->group = member->file.group;
    member_message_write(message, &bytes);
    member_relay(member, target, BUS_MEMBER, buffer_span(&bytes));
    buffer_free(&bytes);
}
