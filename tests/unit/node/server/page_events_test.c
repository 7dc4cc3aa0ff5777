/* What the page makes of a row of maps: the letters of shards, and events. */
#include "core/cluster/member/formats/peer_address.h"
#include "node/server/page/page_events.h"

#include "tests/unit/core/cluster/map/maps.h"

static struct page_letters letters;
static struct page_events events;
static uint64_t now_ms;

/* As a survey does. */
static void look(void) {
    now_ms += 2000;
    page_letters_follow(&letters, maps.map, now_ms);
    page_events_follow_map(&events, maps.map, &letters, now_ms);
}

static void change(struct map_change wanted) {
    ck_assert_msg(maps_apply(wanted), "%s", maps.report.bytes);
    look();
}

static int letter_of(const struct page_letters *table, char node) {
    return 'A' + table->of_shard[maps.map->nodes[maps_find(node)].shard];
}

static void set_failed(char node, bool has_failed) {
    struct map_change health = maps_change(MAP_NODE_HEALTH, node);
    health.flag = has_failed;
    change(health);
}

static void promote(char node) {
    struct map_change promotion = maps_change(MAP_PROMOTE, node);
    promotion.epoch = maps_epoch(node);
    change(promotion);
}

/* Leaves the shards A (c), B (b) and D (e). Dealt anew, they would be B, A and C. */
static void reshape(void) {
    maps_fill();
    look();
    change(maps_node_add('d'));
    change(maps_node_add('e'));
    change(maps_pair(MAP_SLOT_OWNER, 'e', 0, 0));
    change(maps_pair(MAP_SLOT_OWNER, 'e', 0, 7));
    change(maps_pair(MAP_REPLICATE, 'd', 'b', 0));
    set_failed('a', true);
    promote('c');
    set_failed('a', false);
    change(maps_change(MAP_NODE_REMOVE, 'a'));
}

START_TEST(a_shard_keeps_its_letter_and_a_new_one_fills_the_gap) {
    reshape();
    change(maps_node_add('f'));
    for (int i = 0; i < 4; i++) {
        ck_assert_int_eq(letter_of(&letters, "cbfe"[i]), 'A' + i);
    }
}
END_TEST

START_TEST(the_shards_of_a_new_cluster_have_the_first_letters) {
    change(maps_node_add('a'));
    change(maps_node_add('b'));
    change(maps_node_add('c'));
    change(maps_slots(MAP_SLOTS_ADD, 'c', 100, SLOTS - 1));
    change(maps_slots(MAP_SLOTS_ADD, 'a', 0, 99));
    ck_assert_int_eq(letter_of(&letters, 'a'), 'A');
    ck_assert_int_eq(letter_of(&letters, 'c'), 'B');
}
END_TEST

START_TEST(letters_follow_the_addresses_and_not_the_order_of_joining) {
    change(maps_node_add('c'));
    change(maps_node_add('a'));
    change(maps_slots(MAP_SLOTS_ADD, 'c', 0, 99));
    change(maps_slots(MAP_SLOTS_ADD, 'a', 100, SLOTS - 1));
    ck_assert_int_eq(letter_of(&letters, 'a'), 'A');
    ck_assert_int_eq(letter_of(&letters, 'c'), 'B');
}
END_TEST

START_TEST(a_node_is_named_by_its_entry_with_the_client_port) {
    static char *entries[] = {"tarn-0", "Tarn-1:7000@7001", "[::1]", "[::1]:7000", "tarn-2@7001"};
    static const char *const expected[] = {"tarn-0:6379", "Tarn-1:7000", "[::1]:6379", "[::1]:7000",
                                           "tarn-2:6379"};
    struct page_names names = {.rows = BUFFER_EMPTY};
    struct map_node node = {.shard = 0};
    page_names_add(&names, &(struct option_list){entries, UNIT_COUNT(entries)});
    ck_assert_str_eq(page_name_of(&names, &node), "");
    for (size_t i = 0; i < UNIT_COUNT(entries); i++) {
        struct peer_address address;
        ck_assert_ptr_null(peer_address_parse(span_of_string(entries[i]), &address));
        node.listing.name = address.name;
        ck_assert_str_eq(page_name_of(&names, &node), expected[i]);
    }
    page_names_free(&names);
}
END_TEST

static enum page_offer offer(const struct page_letters *source, struct page_letters *target) {
    return page_letters_consider(target, maps.map, page_letters_table(source));
}

START_TEST(a_restarted_node_takes_the_older_letters) {
    struct page_letters fresh = {.dealt_ms = 0};
    reshape();
    ck_assert(page_letters_follow(&fresh, maps.map, now_ms));
    ck_assert_int_eq(letter_of(&fresh, 'e'), 'C');
    ck_assert_int_eq(offer(&fresh, &letters), PAGE_OFFER_BEATEN);
    ck_assert_int_eq(offer(&letters, &fresh), PAGE_OFFER_TAKEN);
    ck_assert_int_eq(offer(&fresh, &letters), PAGE_OFFER_IGNORED);
    ck_assert(!page_letters_follow(&fresh, maps.map, now_ms));
    ck_assert_int_eq(letter_of(&fresh, 'e'), 'D');
}
END_TEST

START_TEST(a_node_that_has_missed_maps_renames_no_shard) {
    maps_fill();
    change(maps_node_add('d'));
    struct page_letters cut_off = letters;
    change(maps_change(MAP_NODE_REMOVE, 'd'));
    change(maps_node_add('g'));
    change(maps_node_add('e'));
    change(maps_change(MAP_NODE_REMOVE, 'g'));
    change(maps_node_add('f'));
    page_letters_follow(&cut_off, maps.map, now_ms + 1);
    ck_assert_int_eq(letter_of(&cut_off, 'e'), 'C');
    ck_assert_int_eq(offer(&cut_off, &letters), PAGE_OFFER_BEATEN);
    ck_assert_int_eq(letter_of(&letters, 'e'), 'D');
}
END_TEST

START_TEST(a_table_that_is_cut_too_long_or_has_a_shard_twice_is_ignored) {
    static char bytes[sizeof(letters.shards) + MAP_ID_BYTES];
    static const size_t lengths[] = {0, 20, 41, 60, sizeof(bytes)};
    maps_fill();
    look();
    memset(bytes, 'B', sizeof(bytes));
    memset(bytes + MAP_ID_BYTES, 'A', MAP_ID_BYTES);
    for (size_t i = 0; i < UNIT_COUNT(lengths); i++) {
        ck_assert_int_eq(
            page_letters_consider(&letters, maps.map,
                                  (struct letter_table){1, 1, span_of(bytes, lengths[i])}),
            PAGE_OFFER_IGNORED);
    }
    ck_assert_int_eq(
        page_letters_consider(&letters, maps.map, (struct letter_table){1, 1, span_of(bytes, 40)}),
        PAGE_OFFER_TAKEN);
}
END_TEST

START_TEST(letters_go_on_after_z) {
    char text[PAGE_LETTER_TEXT_BYTES];
    ck_assert_str_eq(page_letter_format(text, 25), "Z");
    ck_assert_str_eq(page_letter_format(text, 26), "AA");
    ck_assert_str_eq(page_letter_format(text, MAP_NODES_MAX - 1), "AMJ");
}
END_TEST

START_TEST(each_change_is_one_event_and_a_move_adds_up) {
    static const char *const texts[] = {
        "10.0.0.1:6379 left the cluster",
        "10.0.0.1:6379 came back",
        "Failover in shard A: 10.0.0.3:6379 took over from 10.0.0.1:6379",
        "10.0.0.1:6379 went down",
        "10.0.0.4:6379 became a replica in shard B",
        "migrated from shard A to shard D",
        "10.0.0.5:6379 joined the cluster",
        "10.0.0.4:6379 joined the cluster",
    };
    reshape();
    ck_assert_uint_eq(events.count, UNIT_COUNT(texts));
    for (size_t i = 0; i < UNIT_COUNT(texts); i++) {
        ck_assert_str_eq(events.list[i].text, texts[i]);
    }
    ck_assert_uint_eq(events.list[5].slots, 2);
    now_ms += PAGE_EVENT_MERGE_MS;
    change(maps_pair(MAP_SLOT_OWNER, 'e', 0, 9));
    ck_assert_uint_eq(events.list[0].slots, 1);
}
END_TEST

START_TEST(a_node_that_joins_and_fails_between_two_surveys_has_both_events) {
    maps_fill();
    look();
    ck_assert(maps_apply(maps_node_add('d')));
    set_failed('d', true);
    ck_assert_str_eq(events.list[1].text, "10.0.0.4:6379 joined the cluster");
    ck_assert_str_eq(events.list[0].text, "10.0.0.4:6379 went down");
}
END_TEST

START_TEST(a_full_list_loses_its_oldest_events) {
    reshape();
    for (int i = 0; i < PAGE_EVENTS_MAX; i++) {
        set_failed('d', i % 2 == 0);
    }
    ck_assert_uint_eq(events.count, PAGE_EVENTS_MAX);
    ck_assert_uint_eq(events.list[0].time_ms, now_ms);
    ck_assert_str_eq(events.list[PAGE_EVENTS_MAX - 1].text, "10.0.0.4:6379 went down");
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_shard_keeps_its_letter_and_a_new_one_fills_the_gap,
        the_shards_of_a_new_cluster_have_the_first_letters,
        letters_follow_the_addresses_and_not_the_order_of_joining,
        a_node_is_named_by_its_entry_with_the_client_port,
        a_restarted_node_takes_the_older_letters,
        a_node_that_has_missed_maps_renames_no_shard,
        a_table_that_is_cut_too_long_or_has_a_shard_twice_is_ignored,
        letters_go_on_after_z,
        each_change_is_one_event_and_a_move_adds_up,
        a_node_that_joins_and_fails_between_two_surveys_has_both_events,
        a_full_list_loses_its_oldest_events,
    };
    return unit_run(maps_suite((char[]){"page_events"}, tests, UNIT_COUNT(tests)));
}
