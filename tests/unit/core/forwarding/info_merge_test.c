#include "core/forwarding/info_merge.h"

#include "core/forwarding/info_reuse.h"
#include "core/forwarding/info_saves.h"
#include "tests/unit/unit.h"

#define NODES 3
#define LEDGER "\n# Ledger\ngeneration:0\n"
#define RUN(id) "# Server\nrun_id:" id "\n\n"
#define HITS(count) "# Stats\nkeyspace_hits:" #count "\npubsub_channels:1\n"

/* An entry node that is a replica, and two primaries. */
struct fixture {
    struct info_ledger ledger;
    size_t removed;  /* nodes at the end that have left */
    bool has_failed; /* the last node */
    struct buffer out;
};

/* Merges the three replies, and returns the result. */
static const char *merged(struct fixture *fixture, const char *const texts[NODES]) {
    static const double percentiles[] = {50, 99.9};
    struct info_report reports[NODES];
    for (size_t i = 0; i < NODES; i++) {
        reports[i] = (struct info_report){.id = span_of(&"abc"[i], 1),
                                          .text = span_of_string(texts[i]),
                                          .is_own = i == 0,
                                          .serves_slots = i != 0,
                                          .has_failed = i == NODES - 1 && fixture->has_failed};
    }
    buffer_clear(&fixture->out);
    info_merge(
        &(struct info_merge){reports[0].text, reports, NODES - fixture->removed, percentiles, 2},
        &fixture->ledger, &fixture->out);
    buffer_append_byte(&fixture->out, '\0');
    return fixture->out.bytes;
}

#define MERGED(fixture, ...) merged(fixture, (const char *[]){__VA_ARGS__})

/* Asserts that the text contains the part. */
static void expect_part(const char *part, const char *text) {
    ck_assert_msg(strstr(text, part) != NULL, "got '%s', without '%s'", text, part);
}

static void fixture_free(struct fixture *fixture) {
    info_ledger_free(&fixture->ledger);
    buffer_free(&fixture->out);
}

START_TEST(memory_covers_primaries_and_derived_fields_follow_the_sums) {
    struct fixture fixture = {.removed = 0};
    ck_assert_str_eq(
        MERGED(&fixture,
               "# "
               "Memory\nused_memory:7\nused_memory_human:7B\nmaxmemory:5\nmaxmemory_policy:"
               "noeviction\nmem_fragmentation_ratio:9.00\nnumber_of_functions:0\n" LEDGER,
               "# "
               "Memory\nused_memory:1024\nused_memory_rss:1024\nmaxmemory:9\nnumber_of_functions:"
               "2\n" LEDGER,
               "# "
               "Memory\nused_memory:1024\nused_memory_rss:2048\nmaxmemory:0\nnumber_of_functions:"
               "2\n" LEDGER),
        "# "
        "Memory\r\nused_memory:2048\r\nused_memory_human:2.00K\r\nmaxmemory:0\r\nmaxmemory_policy:"
        "noeviction\r\nmem_fragmentation_ratio:1.50\r\nnumber_of_functions:2\r\n");
    fixture_free(&fixture);
}
END_TEST

START_TEST(internal_steps_are_omitted) {
    struct fixture fixture = {.removed = 0};
    ck_assert_str_eq(MERGED(&fixture, "# Commandstats\n+cmdstat_get:calls=4\n" LEDGER,
                            "# "
                            "Commandstats\ncmdstat_get:calls=3,usec=6\ncmdstat_exec:calls=2\n+"
                            "cmdstat_get:calls=-3\n+cmdstat_exec:calls=-2\n" LEDGER,
                            "# Commandstats\n" LEDGER),
                     "# "
                     "Commandstats\r\ncmdstat_get:calls=4,usec=6,usec_per_call=1.50,rejected_calls="
                     "0,failed_calls=0\r\n");
    fixture_free(&fixture);
}
END_TEST

#define READS(hits, misses, evicted)                                                               \
    "# Stats\nkeyspace_hits:" #hits "\nkeyspace_misses:" #misses                                   \
    "\ntarn_misses_recently_evicted:" #evicted                                                     \
    "\ntarn_misses_recently_evicted_perc:1.00\ntarn_double_memory_hit_perc:1.00\n" LEDGER

START_TEST(the_estimate_for_twice_the_memory_follows_the_sums) {
    struct fixture fixture = {.removed = 0};
    expect_part("evicted_perc:25.00\r\ntarn_double_memory_hit_perc:70.00\r",
                MERGED(&fixture, READS(0, 0, 0), READS(50, 10, 10), READS(10, 30, 0)));
    fixture_free(&fixture);
}
END_TEST

START_TEST(percentiles_come_from_the_merged_histogram) {
    struct fixture fixture = {.removed = 0};
    ck_assert_str_eq(MERGED(&fixture, "# Latencystats\n+histogram_get:calls=10\n" LEDGER,
                            "# Latencystats\n+histogram_get:max=1000,35=9\n" LEDGER,
                            "# Latencystats\n+histogram_get:max=8000,47=1,9999=1\n" LEDGER),
                     "# Latencystats\r\nlatency_percentiles_usec_get:p50=1.023,p99.9=8.000\r\n");
    fixture_free(&fixture);
}
END_TEST

START_TEST(counters_survive_a_slow_failed_restarted_and_removed_node) {
    struct fixture fixture = {.removed = 0};
    const char *own = HITS(1) LEDGER;
    const char *other = RUN("b") HITS(20) LEDGER;
    expect_part("hits:321\r", MERGED(&fixture, own, other, RUN("c") HITS(300) LEDGER));
    expect_part("hits:321\r\npubsub_channels:3\r\ntarn_scope_nodes:3\r\ntarn_scope_nodes_missing:1",
                MERGED(&fixture, own, other, ""));
    fixture.has_failed = true;
    expect_part("hits:321\r\npubsub_channels:2\r", MERGED(&fixture, own, other, ""));
    fixture.has_failed = false;
    for (int i = 0; i < 2; i++) {
        expect_part("hits:325\r\npubsub_channels:3\r",
                    MERGED(&fixture, own, other, RUN("d") HITS(4) LEDGER));
    }
    fixture.removed = 1;
    expect_part("hits:325\r\npubsub_channels:2\r", MERGED(&fixture, own, other, ""));
    expect_part("hits:1\r",
                MERGED(&fixture, own, RUN("b") HITS(0) "\n# Ledger\ngeneration:1\n", ""));
    fixture_free(&fixture);
}
END_TEST

START_TEST(entry_nodes_agree_on_retired_counters_until_a_reset) {
    struct fixture fixture = {.removed = 0};
    const char *own = HITS(0) LEDGER;
    const char *witness = RUN("b") HITS(0) LEDGER "\n# Retired\nkeyspace_hits:=500\n";
    const char *restarted = RUN("d") HITS(1) LEDGER;
    expect_part("hits:300\r", MERGED(&fixture, own, "", RUN("c") HITS(300) LEDGER));
    expect_part("hits:300\r", MERGED(&fixture, own, witness, ""));
    fixture.has_failed = true;
    expect_part("hits:300\r", MERGED(&fixture, own, witness, ""));
    fixture.has_failed = false;
    expect_part("hits:501\r", MERGED(&fixture, own, witness, restarted));
    info_ledger_reset(&fixture.ledger, 0);
    expect_part("hits:1\r", MERGED(&fixture, own, witness, restarted));
    fixture_free(&fixture);
}
END_TEST

/* ---- the save fields ---- */

#define SAVES(busy, time, status, changes)                                                         \
    "# Persistence\r\nloading:0\r\nrdb_changes_since_last_save:" #changes                          \
    "\r\nrdb_bgsave_in_progress:" #busy "\r\nrdb_last_save_time:" #time                            \
    "\r\nrdb_last_bgsave_status:" #status "\r\n"
#define AFTER "\r\n# Stats\r\nrdb_saves:7\r\n"

/* Asserts what the merged status makes of the entry node's reply. */
static void expect_saves(const struct info_saves *saves, const char *wanted) {
    struct buffer out = BUFFER_EMPTY;
    info_saves_write(saves, span_of_string(SAVES(1, 5, ok, 1000) AFTER), &out);
    buffer_append_byte(&out, '\0');
    ck_assert_str_eq(out.bytes, wanted);
    buffer_free(&out);
}

START_TEST(saves_describe_the_primaries_and_the_failures_of_the_entry_node) {
    struct info_saves saves = {.primaries_count = 0};
    info_saves_add(&saves, span_of_string(SAVES(1, 5, ok, 1000)), false);
    info_saves_add(&saves, span_of_string(SAVES(0, 30, ok, 1)), true);
    expect_saves(&saves, SAVES(0, 30, ok, 1) AFTER);
    info_saves_add(&saves, span_of_string(SAVES(1, 20, ok, 2)), true);
    expect_saves(&saves, SAVES(1, 20, ok, 3) AFTER);
    info_saves_add(&saves, span_of_string(SAVES(0, 5, err, 1000)), false);
    expect_saves(&saves, SAVES(1, 20, err, 3) AFTER);
}
END_TEST

START_TEST(a_missing_primary_is_no_success_and_is_busy_while_it_may_answer) {
    struct info_saves saves = {.primaries_count = 0};
    info_saves_add(&saves, span_of_string(SAVES(0, 30, ok, 1)), true);
    info_saves_add_missing(&saves, false);
    expect_saves(&saves,
                 SAVES(0, 0, err, 1) "# The save status of 1 of 2 primaries is missing\r\n" AFTER);
    info_saves_add_missing(&saves, true);
    expect_saves(&saves,
                 SAVES(1, 0, err, 1) "# The save status of 2 of 3 primaries is missing\r\n" AFTER);
}
END_TEST

/* Asserts the bytes of a reply, and clears it. */
static void expect_reply(struct reply *reply, const char *wanted) {
    buffer_append_byte(&reply->buffer, '\0');
    ck_assert_str_eq(reply->buffer.bytes, wanted);
    reply_clear(reply);
}

START_TEST(a_transaction_reports_all_primaries_and_its_own_save) {
    struct info_saves saves = {.primaries_count = 0};
    struct reply reply;
    reply_init(&reply, 3);
    info_saves_add(&saves, span_of_string(SAVES(0, 30, err, 1)), true);
    reply_verbatim(&reply, "txt", span_of_string(SAVES(1, 40, ok, 9)));
    info_saves_correct(&saves, &(struct info_saves_command){.name = "info", .ran_on_primary = true},
                       &reply);
    expect_reply(&reply, "=138\r\ntxt:" SAVES(1, 30, err, 1) "\r\n");

    const struct info_saves_command lastsave = {.name = "lastsave"};
    reply_integer(&reply, 40);
    info_saves_correct(&saves, &lastsave, &reply);
    expect_reply(&reply, ":30\r\n");
    info_saves_add_missing(&saves, true);
    reply_integer(&reply, 40);
    info_saves_correct(&saves, &lastsave, &reply);
    expect_reply(&reply, "-CLUSTERDOWN LASTSAVE needs a reply from every primary\r\n");
    reply_free(&reply);
}
END_TEST

START_TEST(a_name_that_another_node_reports_as_an_error_code_is_omitted) {
    struct fixture fixture = {};
    ck_assert_str_eq(MERGED(&fixture, "# Errorstats\nerrorstat_OOM:count=1\n" LEDGER,
                            "# Errorstats\nerrorstat_customer7::count=1\n" LEDGER, ""),
                     "# Errorstats\r\nerrorstat_OOM:count=1\r\n");
    fixture_free(&fixture);
}
END_TEST

START_TEST(statistics_are_reused_only_after_a_burst_and_while_they_are_recent) {
    constexpr int64_t start_ms = 5000;
    const struct span reply = span_of_string("# Stats\r\nkeyspace_hits:9\r\n");
    struct info_reuse reuse = {};
    info_reuse_store(&reuse, reply, start_ms);
    for (int i = 0; i < INFO_REUSE_BURST; i++) {
        ck_assert_uint_eq(info_reuse_take(&reuse, start_ms).length, 0);
    }
    for (int64_t at_ms = start_ms; at_ms <= start_ms + INFO_REUSE_AGE_MS_MAX;
         at_ms += INFO_REUSE_INTERVAL_MS) {
        ck_assert(span_equal(info_reuse_take(&reuse, at_ms), reply));
        ck_assert_uint_eq(info_reuse_take(&reuse, at_ms + INFO_REUSE_INTERVAL_MS).length, 0);
    }
    ck_assert_uint_eq(info_reuse_take(&reuse, start_ms + INFO_REUSE_AGE_MS_MAX + 1).length, 0);
    info_reuse_clear(&reuse);
}
END_TEST

START_TEST(reuse_replaces_only_the_cluster_wide_sections) {
    struct info_reuse reuse = {};
    struct buffer out = BUFFER_EMPTY;
    info_reuse_store(&reuse, span_of_string("# Server\r\nuptime:1\r\n\r\n# Stats\r\nhits:9\r\n"),
                     0);
    info_reuse_splice(
        &(struct info_splice){
            .own = span_of_string(
                "# Server\r\nuptime:2\r\n\r\n# Stats\r\nhits:1\r\n\r\n# Keyspace\r\n"),
            .reused = buffer_span(&reuse.sections)},
        &out);
    buffer_append_byte(&out, '\0');
    ck_assert_str_eq(out.bytes,
                     "# Server\r\nuptime:2\r\n\r\n# Stats\r\nhits:9\r\n\r\n# Keyspace\r\n");
    buffer_free(&out);
    info_reuse_clear(&reuse);
}
END_TEST

int main(void) {
    const TTest *tests[] = {a_name_that_another_node_reports_as_an_error_code_is_omitted,
                            statistics_are_reused_only_after_a_burst_and_while_they_are_recent,
                            reuse_replaces_only_the_cluster_wide_sections,
                            memory_covers_primaries_and_derived_fields_follow_the_sums,
                            internal_steps_are_omitted,
                            the_estimate_for_twice_the_memory_follows_the_sums,
                            percentiles_come_from_the_merged_histogram,
                            counters_survive_a_slow_failed_restarted_and_removed_node,
                            entry_nodes_agree_on_retired_counters_until_a_reset,
                            saves_describe_the_primaries_and_the_failures_of_the_entry_node,
                            a_missing_primary_is_no_success_and_is_busy_while_it_may_answer,
                            a_transaction_reports_all_primaries_and_its_own_save};
    return unit_run(unit_suite("info_merge", tests, UNIT_COUNT(tests)));
}
