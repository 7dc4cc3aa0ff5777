#include "node/cluster/cluster_traffic.h"

#include "core/cluster/member/bus/bus_publication.h"
#include "core/cluster/member/formats/member_bus.h"

#include "tests/unit/unit.h"

static enum traffic_type type_of(const struct member_message *message) {
    struct buffer body = BUFFER_EMPTY;
    member_message_write(message, &body);
    enum traffic_type type = cluster_traffic_type(BUS_MEMBER, buffer_span(&body));
    buffer_free(&body);
    return type;
}

static enum traffic_type type_of_publication(bool is_sharded) {
    struct buffer whole = BUFFER_EMPTY;
    struct buffer body = BUFFER_EMPTY;
    bus_publication_write(&whole, span_of_string("channel"), span_of_string("text"));
    struct span rest = buffer_span(&whole);
    ck_assert(bus_publication_next(&rest, is_sharded, &body));
    enum traffic_type type = cluster_traffic_type(BUS_PUBLICATION, buffer_span(&body));
    buffer_free(&body);
    buffer_free(&whole);
    return type;
}

START_TEST(messages_count_under_the_names_that_redis_has) {
    struct member_message pulse = {.kind = MEMBER_PULSE};
    ck_assert_int_eq(type_of(&pulse), TRAFFIC_PING);
    pulse.pulse.granted_ms = 5;
    ck_assert_int_eq(type_of(&pulse), TRAFFIC_PONG);
    ck_assert_int_eq(type_of(&(struct member_message){.kind = MEMBER_MEET_BACK}), TRAFFIC_MEET);
    ck_assert_int_eq(type_of(&(struct member_message){.kind = MEMBER_MAKE_WAY}), TRAFFIC_HAND_OVER);
    ck_assert_int_eq(type_of(&(struct member_message){.kind = MEMBER_STRANGER}), TRAFFIC_UPDATE);
    ck_assert_int_eq(type_of_publication(false), TRAFFIC_PUBLISH);
    ck_assert_int_eq(type_of_publication(true), TRAFFIC_PUBLISH_SHARD);
    ck_assert_int_eq(cluster_traffic_type(BUS_MEMBER, span_of_string("?")), TRAFFIC_UPDATE);
}
END_TEST

START_TEST(only_types_with_messages_have_a_line) {
    static struct cluster_traffic traffic;
    struct buffer text = BUFFER_EMPTY;
    atomic_store(&traffic.sent[TRAFFIC_PING], 4);
    atomic_store(&traffic.sent[TRAFFIC_PUBLISH_SHARD], 3);
    atomic_store(&traffic.received[TRAFFIC_HAND_OVER], 2);
    atomic_store(&traffic.links_over_limit, 1);
    cluster_traffic_append(&traffic, &text);
    buffer_append_byte(&text, '\0');
    ck_assert_str_eq(text.bytes, "cluster_stats_messages_ping_sent:4\r\n"
                                 "cluster_stats_messages_publishshard_sent:3\r\n"
                                 "cluster_stats_messages_sent:7\r\n"
                                 "cluster_stats_messages_mfstart_received:2\r\n"
                                 "cluster_stats_messages_received:2\r\n"
                                 "total_cluster_links_buffer_limit_exceeded:1\r\n");
    buffer_free(&text);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        messages_count_under_the_names_that_redis_has,
        only_types_with_messages_have_a_line,
    };
    return unit_run(unit_suite("cluster_traffic", tests, UNIT_COUNT(tests)));
}
