/* The report of /memory: the same content as the reply of MEMORY PATTERNS. */
#include "node/server/page/page_report.h"

#include "base/io/clock.h"
#include "core/cluster/map/map.h"
#include "node/config/parts.h"
#include "node/server/info/memory_reports.h"
#include "node/server/page/json.h"

#include <math.h>

static void write_amount(struct buffer *out, const char *name, double amount) {
    json_number(out, name, (uint64_t)llround(amount));
}

static void write_group(const struct key_group *group, bool has_name, struct buffer *out) {
    json_open(out, NULL, '{');
    if (has_name) {
        json_number(out, "database", group->database);
        json_bytes(out, "pattern", key_pattern_text(&group->pattern));
    }
    json_open(out, "types", '[');
    for (uint32_t left = group->types; left != 0; left &= left - 1) {
        json_text(out, NULL, value_type_name((enum value_type)__builtin_ctz(left)));
    }
    json_close(out, ']');
    write_amount(out, "keys", group->keys);
    write_amount(out, "bytes", group->bytes);
    write_amount(out, "disk_bytes", group->disk_bytes);
    write_amount(out, "keys_without_ttl", group->keys_without_ttl);
    write_amount(out, "requests", group->requests);
    write_amount(out, "hits", group->hits);
    write_amount(out, "misses", group->misses);
    json_close(out, '}');
}

static void write_key(const struct largest_key *key, bool has_name, struct buffer *out) {
    json_open(out, NULL, '{');
    json_number(out, "database", key->database);
    if (has_name) {
        json_bytes(out, "name", span_of(key->name, key->length));
    }
    json_bool(out, "is_cut", key->is_cut);
    json_text(out, "type", value_type_name(key->type));
    json_number(out, "bytes", key->bytes);
    json_number(out, "disk_bytes", key->disk_bytes);
    json_bool(out, "has_ttl", key->has_ttl);
    json_close(out, '}');
}

static void write_report(const struct memory_report *report, struct buffer *out) {
    const struct census_result *census = &report->census;
    json_open(out, "report", '{');
    json_number(out, "age_ms", (uint64_t)(clock_monotonic_us() - report->finished_us) / US_PER_MS);
    json_bool(out, "is_replica", report->is_replica);
    json_bool(out, "is_exact", census->is_exact);
    write_amount(out, "seconds", census->seconds);
    json_open(out, "patterns", '[');
    for (size_t i = 0; i < census->groups_count; i++) {
        write_group(&census->groups[i], true, out);
    }
    if (census->other.keys + census->other.requests > 0) {
        write_group(&census->other, false, out);
    }
    json_close(out, ']');
    json_open(out, "largest", '[');
    for (size_t i = 0; i < census->largest_count; i++) {
        write_key(&census->largest[i], report->shows_name[i], out);
    }
    json_close(out, ']');
    json_close(out, '}');
}

void page_report_memory(const struct page_viewer *viewer, struct buffer *out) {
    const struct survey *survey = viewer->survey;
    const bool is_allowed = page_viewer_may(viewer, "memory|patterns");
    char id[MAP_ID_TEXT_BYTES] = "";
    if (survey->map != NULL) {
        map_id_format(id, survey->map->nodes[survey->myself].id);
    }
    json_open(out, NULL, '{');
    json_text(out, "kind", "memory");
    json_text(out, "id", id);
    json_bool(out, "is_allowed", is_allowed);
    if (is_allowed) {
        struct memory_reports *reports = viewer->server->memory_reports;
        json_bool(out, "is_running", memory_reports_refresh(reports, PAGE_MEMORY_AGE_MS_MAX));
        struct memory_report *report = memory_reports_copy(reports, viewer->user);
        if (report != NULL) {
            write_report(report, out);
        }
        memory_report_free(report);
    }
    json_close(out, '}');
    buffer_append_byte(out, '\n');
}
