#include "core/forwarding/info_ledger.h"

#include "base/memory.h"
#include "base/numbers.h"

const char *const info_section_names[INFO_SECTIONS] = {
    "clients", "memory", "search", "stats", "errorstats", "commandstats", "latencystats"};

struct info_record {
    struct buffer id;
    struct buffer run_id;
    struct buffer sections[INFO_SECTIONS];
};

enum info_section info_section_titled(struct span title) {
    enum info_section section = 0;
    while (section < INFO_SECTIONS && !span_is(title, info_section_names[section])) {
        section++;
    }
    return section;
}

/* ---- reports ---- */

/* Returns the value of a field, or an empty span. */
static struct span value_of(struct span lines, const char *name) {
    for (struct span field, value; info_take_field(&lines, &field, &value);) {
        if (span_is(field, name)) {
            return value;
        }
    }
    return span_of("", 0);
}

/* Returns the sender's generation, or -1 for a missing report. */
static int64_t generation_of(const struct info_report *report) {
    struct span lines;
    int64_t generation = 0;
    const bool is_valid = info_find_section(report->text, INFO_LEDGER_TITLE, &lines) &&
                          number_parse(value_of(lines, "generation"), &generation) &&
                          generation < INT64_MAX / 2;
    return is_valid ? generation : -1;
}

/* Whether a field of the stats, errorstats or commandstats section only grows. */
static bool is_counter(struct span field) {
    static const char *const gauges[] = {
        "instantaneous_*",        "current_*", "pubsub*", "tracking_*", "*_perc",
        "migrate_cached_sockets", NULL};
    return !info_field_matches(field, gauges);
}

/* ---- records ---- */

/* Frees what the record knows about its node's current process. */
static void record_clear(struct info_record *record) {
    buffer_free(&record->run_id);
    for (int section = 0; section < INFO_SECTIONS; section++) {
        buffer_free(&record->sections[section]);
    }
}

/* Finds or adds a node's record. Pointers to other records become invalid. */
static struct info_record *record_of(struct info_ledger *ledger, struct span id) {
    for (size_t i = 0; i < ledger->records_count; i++) {
        if (span_equal(buffer_span(&ledger->records[i].id), id)) {
            return &ledger->records[i];
        }
    }
    ledger->records =
        memory_realloc(ledger->records, (ledger->records_count + 1) * sizeof(*ledger->records));
    struct info_record *record = &ledger->records[ledger->records_count++];
    *record = (struct info_record){.id = BUFFER_EMPTY};
    buffer_append_span(&record->id, id);
    return record;
}

/* Adds a record's counters to the sums, without its gauges. */
static void add_counters(struct info_sums *sums, const struct info_record *record) {
    for (int section = INFO_STATS; section <= INFO_COMMANDS; section++) {
        info_sums_add(sums, buffer_span(&record->sections[section]), is_counter);
    }
}

/* Joins the sums with the retired counters, by maximum or by addition. Frees the sums. */
static void join_retired(struct info_ledger *ledger, struct info_sums *sums, bool takes_max) {
    struct buffer text = BUFFER_EMPTY;
    info_sums_add(sums, buffer_span(&ledger->retired), NULL);
    info_sums_settle(sums);
    for (size_t i = 0; i < sums->count; i++) {
        const struct info_sum *sum = &sums->items[i];
        const double value = takes_max ? sum->max : sum->total;
        if (value > 0) {
            buffer_format(&text, "%.*s:%.*s=%.0f\r\n", (int)sum->field.length, sum->field.bytes,
                          (int)sum->part.length, sum->part.bytes, value);
        }
    }
    info_sums_free(sums);
    buffer_free(&ledger->retired);
    ledger->retired = text;
}

/* Moves the counters of a process that has ended to the retired ones. */
static void retire(struct info_ledger *ledger, struct info_record *record) {
    struct info_sums sums = {.count = 0};
    add_counters(&sums, record);
    join_retired(ledger, &sums, false);
    record_clear(record);
}

/* Retires and removes the records of nodes that have left the topology. */
static void retire_removed(struct info_ledger *ledger, const struct info_report *reports,
                           size_t count) {
    for (size_t i = ledger->records_count; i-- > 0;) {
        struct info_record *record = &ledger->records[i];
        size_t at = 0;
        while (at < count && !span_equal(reports[at].id, buffer_span(&record->id))) {
            at++;
        }
        if (at == count) {
            retire(ledger, record);
            buffer_free(&record->id);
            *record = ledger->records[--ledger->records_count];
        }
    }
}

/* Remembers the sections that another node has sent. */
static void store_report(struct info_ledger *ledger, const struct info_report *report) {
    struct info_record *record = record_of(ledger, report->id);
    struct span lines;
    info_find_section(report->text, "server", &lines);
    const struct span run_id = value_of(lines, "run_id");
    if (!span_equal(run_id, buffer_span(&record->run_id))) {
        retire(ledger, record);
        buffer_append_span(&record->run_id, run_id);
    }
    for (int section = 0; section < INFO_SECTIONS; section++) {
        if (info_find_section(report->text, info_section_names[section], &lines)) {
            buffer_clear(&record->sections[section]);
            buffer_append_span(&record->sections[section], lines);
        }
    }
}

/* Adopts the retired counters of other nodes, unless a recorded node has not answered. The others
 * may have seen that node restart, and its record would then be retired twice. */
static void adopt_retired(struct info_ledger *ledger, const struct info_report *reports,
                          size_t count) {
    for (size_t i = 0; i < count; i++) {
        if (reports[i].text.length == 0 && !reports[i].is_own &&
            record_of(ledger, reports[i].id)->run_id.length > 0) {
            return;
        }
    }
    for (size_t i = 0; i < count; i++) {
        struct span lines;
        if (info_find_section(reports[i].text, INFO_RETIRED_TITLE, &lines) &&
            !span_equal(lines, buffer_span(&ledger->retired)) &&
            generation_of(&reports[i]) == ledger->generation) {
            struct info_sums sums = {.count = 0};
            info_sums_add(&sums, lines, NULL);
            join_retired(ledger, &sums, true);
        }
    }
}

/* Adds one node's share of the sections that the entry node's own reply has. */
static void add_share(struct info_ledger *ledger, const struct info_report *report,
                      const struct span own[INFO_SECTIONS], struct info_sums *sums) {
    const struct info_record *record = report->is_own ? NULL : record_of(ledger, report->id);
    if (record != NULL && report->has_failed) {
        add_counters(sums, record);
        return;
    }
    for (int section = 0; section < INFO_SECTIONS; section++) {
        const bool describes_data = section == INFO_MEMORY || section == INFO_SEARCH;
        if (own[section].bytes != NULL && (!describes_data || report->serves_slots)) {
            info_sums_add(sums,
                          record == NULL ? own[section] : buffer_span(&record->sections[section]),
                          NULL);
        }
    }
}

/* Finds the sections of the entry node's own reply. Leaves the spans of other sections alone. */
static void find_own(const struct info_report *report, struct span own[INFO_SECTIONS]) {
    for (int section = 0; section < INFO_SECTIONS; section++) {
        struct span lines;
        if (info_find_section(report->text, info_section_names[section], &lines)) {
            own[section] = lines;
        }
    }
}

uint32_t info_ledger_sum(struct info_ledger *ledger, const struct info_report *reports,
                         size_t count, struct info_sums *sums) {
    struct span own[INFO_SECTIONS] = {{.bytes = NULL}};
    uint32_t missing = 0;
    for (size_t i = 0; i < count; i++) {
        const int64_t generation = generation_of(&reports[i]);
        missing += generation < 0;
        if (generation > ledger->generation) {
            info_ledger_free(ledger);
            ledger->generation = generation;
        }
    }
    retire_removed(ledger, reports, count);
    for (size_t i = 0; i < count; i++) {
        if (reports[i].is_own) {
            find_own(&reports[i], own);
        } else if (reports[i].text.length > 0) {
            store_report(ledger, &reports[i]);
        }
    }
    adopt_retired(ledger, reports, count);
    for (size_t i = 0; i < count; i++) {
        add_share(ledger, &reports[i], own, sums);
    }
    info_sums_add(sums, buffer_span(&ledger->retired), NULL);
    info_sums_settle(sums);
    return missing;
}

void info_ledger_write(const struct info_ledger *ledger, struct buffer *report) {
    buffer_format(report,
                  "\r\n# " INFO_LEDGER_TITLE "\r\ngeneration:%lld\r\n\r\n# " INFO_RETIRED_TITLE
                  "\r\n",
                  (long long)ledger->generation);
    buffer_append_span(report, buffer_span(&ledger->retired));
}

void info_ledger_reset(struct info_ledger *ledger, int64_t now_ms) {
    const int64_t next = ledger->generation + 1;
    info_ledger_free(ledger);
    ledger->generation = now_ms > next ? now_ms : next;
}

void info_ledger_free(struct info_ledger *ledger) {
    for (size_t i = 0; i < ledger->records_count; i++) {
        record_clear(&ledger->records[i]);
        buffer_free(&ledger->records[i].id);
    }
    memory_free(ledger->records);
    buffer_free(&ledger->retired);
    *ledger = (struct info_ledger){.generation = 0};
}
