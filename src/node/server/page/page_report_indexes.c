/* The search indexes in a report: the names of FT._LIST, with some metrics of FT.INFO. */
#include "node/server/page/page_report_parts.h"

#include "base/hash/hash.h"
#include "core/access/permit.h"
#include "node/config/parts.h"
#include "node/server/page/json.h"

/* Whether the viewer may run the command in the index's database. `args` begins with its name. */
static bool may_attempt(const struct page_viewer *viewer, const struct tally_index *index,
                        struct command_attempt *attempt) {
    const struct node *node = &viewer->server->node;
    attempt->command = command_table_named(node->commands, attempt->args[0]);
    attempt->database = index->database;
    attempt->database_count = node->keyspace->database_count;
    return page_command_is_offered(attempt->command) &&
           permit_command(viewer->user, attempt).reason == DENIED_NOTHING;
}

static bool may_see_name(const struct page_viewer *viewer, const struct tally_index *index) {
    const struct span args[] = {SPAN_LITERAL("ft._list")};
    return may_attempt(viewer, index, &(struct command_attempt){.args = args, .args_count = 1});
}

/* As in FT.INFO, the metrics need read access to all keys that the index can have. */
static bool may_see_metrics(const struct page_viewer *viewer, const struct tally_index *index) {
    const struct index_definition *definition = index->definition;
    const struct span args[] = {SPAN_LITERAL("ft.info"), definition->name};
    struct command_attempt attempt = {.args = args, .args_count = 2};
    bool is_allowed = may_attempt(viewer, index, &attempt);
    for (uint32_t i = 0; is_allowed && i < definition->prefixes_count; i++) {
        is_allowed =
            permit_found_prefix(viewer->user, &attempt, definition->prefixes[i], PATTERN_READ);
    }
    return is_allowed;
}

static void write_index(const struct page_viewer *viewer, const struct tally_index *index,
                        struct buffer *out) {
    const struct span name = index->definition->name;
    const struct index_statistics *statistics = &index->statistics;
    json_open(out, nullptr, '{');
    json_number(out, "database", index->database);
    json_bytes(out, "name", quoted_part(name, PAGE_NAME_BYTES_MAX));
    json_bool(out, "is_cut", name.length > PAGE_NAME_BYTES_MAX);
    if (name.length > PAGE_NAME_BYTES_MAX) {
        json_number(out, "name_hash", (uint32_t)checksum_bytes(name));
    }
    if (may_see_metrics(viewer, index)) {
        json_open(out, "metrics", '{');
        json_number(out, "documents", statistics->documents);
        json_number(out, "bytes", statistics->bytes);
        json_number(out, "vector_bytes", statistics->vector_bytes);
        json_number(out, "failures", statistics->failures);
        json_number(out, "keys_to_scan", statistics->keys_to_scan);
        json_number(out, "paused", statistics->paused);
        json_close(out, '}');
    }
    json_close(out, '}');
}

void page_write_indexes(const struct page_viewer *viewer, struct buffer *out) {
    size_t count = 0;
    const struct tally_index *indexes = tally_indexes(&viewer->survey->tally, &count);
    json_number(out, "indexes_count", count);
    json_open(out, "indexes", '[');
    for (size_t i = 0, listed = 0; i < count && listed < PAGE_INDEXES_MAX; i++) {
        if (may_see_name(viewer, &indexes[i])) {
            write_index(viewer, &indexes[i], out);
            listed++;
        }
    }
    json_close(out, ']');
}
