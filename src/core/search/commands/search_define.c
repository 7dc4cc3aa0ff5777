#include "core/search/commands/search_define.h"

#include "core/commands/catalog_changes.h"
#include "core/commands/value_needs.h"
#include "core/search/commands/document_deletion.h"
#include "core/search/commands/named_index.h"
#include "core/search/run/search_merge.h"

/* Whether the user has the right on all keys that the index covers. If not, replies with an
 * error. A command from an imported file has no host, and no user. */
static bool check_prefixes(struct call *call, const struct index_definition *definition,
                           enum key_right right) {
    const struct search_host *host = call->environment->search_host;
    for (uint32_t i = 0; host != NULL && i < definition->prefixes_count; i++) {
        if (!search_host_covers(host, definition->prefixes[i], right)) {
            reply_error_format(
                call->reply, "NOPERM No permissions to %s all keys with the prefixes of this index",
                right == KEY_RIGHT_READ ? "read" : "write");
            return false;
        }
    }
    return true;
}

/* ---- FT.CREATE ---- */

/* Whether the catalog can take the definition. If not, replies with an error. */
static bool check_limits(struct call *call, const struct catalog_item *item) {
    const struct index_catalog *catalog = keyspace_catalog(call->environment->keyspace);
    if (item->name.length == 0 || item->name.length > CATALOG_NAME_BYTES_MAX) {
        reply_error_format(call->reply, "ERR An index name must have 1 to %zu bytes",
                           CATALOG_NAME_BYTES_MAX);
    } else if (item->source.length > CATALOG_SOURCE_BYTES_MAX) {
        reply_error_format(call->reply, "ERR An index definition can have at most %zu bytes",
                           CATALOG_SOURCE_BYTES_MAX);
    } else if (catalog->count >= CATALOG_DEFINITIONS_MAX) {
        reply_error_format(call->reply, "ERR There can be at most %d indexes. Drop one first",
                           CATALOG_DEFINITIONS_MAX);
    } else if (catalog->bytes + item->name.length + item->source.length > CATALOG_BYTES_MAX) {
        reply_error_format(call->reply,
                           "ERR All index definitions together can have at most %zu bytes. Drop an "
                           "index first",
                           CATALOG_BYTES_MAX);
    } else {
        return true;
    }
    return false;
}

/* Whether the definition is valid, and the user may create it. If not, replies with an error. */
static bool check_definition(struct call *call, const struct catalog_item *item) {
    struct buffer error = BUFFER_EMPTY;
    struct index_definition *definition = index_definition_parse(item->name, item->source, &error);
    const bool is_allowed = definition != NULL && check_prefixes(call, definition, KEY_RIGHT_READ);
    if (definition == NULL) {
        reply_error_format(call->reply, "%.*s", (int)error.length, error.bytes);
    } else {
        index_definition_release(definition);
    }
    buffer_free(&error);
    return is_allowed;
}

static void create(struct call *call) {
    const struct index_catalog *catalog = keyspace_catalog(call->environment->keyspace);
    if (index_catalog_find(catalog, call->database, call->args[1]) != NULL) {
        reply_error(call->reply, "Index already exists");
        return;
    }
    struct buffer source = BUFFER_EMPTY;
    index_source_write(&source, call->args + 2, call->args_count - 2);
    const struct catalog_item item = {
        .database = call->database, .name = call->args[1], .source = buffer_span(&source)};
    if (check_limits(call, &item) && check_definition(call, &item)) {
        catalog_emit(call, &item);
        reply_ok(call->reply);
    }
    buffer_free(&source);
}

/* ---- FT.DROPINDEX ---- */

/* Removes the definition that the command names, and replies. */
static void drop_definition(struct call *call) {
    catalog_emit(call, &(struct catalog_item){.database = call->database, .name = call->args[1]});
    reply_ok(call->reply);
}

/* FT.DROPINDEX without DD. Anybody may drop a definition that does not parse, because it has no
 * prefixes. The end of a cross-shard DD gets no note, because its parts have one. */
static void drop_without_documents(struct call *call, const struct catalog_item *item,
                                   bool ends_dd) {
    struct buffer error = BUFFER_EMPTY;
    struct index_definition *definition = index_definition_parse(item->name, item->source, &error);
    if (definition == NULL || check_prefixes(call, definition, KEY_RIGHT_READ)) {
        if (!ends_dd) {
            document_deletion_note(call, 0);
        }
        drop_definition(call);
    }
    if (definition != NULL) {
        index_definition_release(definition);
    }
    buffer_free(&error);
}

/* One run of FT.DROPINDEX DD. The definition goes after the last document, so the command can be
 * repeated after a crash or a failover.
 *
 * In a cluster, the entry node sends each shard a part, which never drops the definition. An empty
 * part asks for the source. A part with that source deletes the shard's documents. */
static void drop_with_documents(struct call *call, const struct span *part) {
    struct index_definition *definition = search_named_definition(call, call->args[1]);
    if (definition == NULL || !check_prefixes(call, definition, KEY_RIGHT_WRITE)) {
        return;
    }
    if (part != NULL && part->length == 0) {
        reply_bulk(call->reply, definition->source);
    } else if (part != NULL && !span_equal(*part, definition->source)) {
        search_reply_unknown_index(call, call->args[1]);
    } else if (document_deletion_run(call, definition)) {
        if (part == NULL) {
            drop_definition(call);
        } else {
            reply_ok(call->reply);
        }
    }
}

/* Older versions of redis-py send an empty argument in place of DD. */
static void dropindex(struct call *call) {
    const struct catalog_item *item = index_catalog_find(
        keyspace_catalog(call->environment->keyspace), call->database, call->args[1]);
    const bool is_part = search_is_part(call->args, call->args_count);
    const uint32_t args_count = is_part ? call->args_count - 2 : call->args_count;
    const bool has_dd = args_count == 3 && span_is(call->args[2], "dd");
    const bool ends_dd = args_count == 3 && span_is(call->args[2], SEARCH_DELETED_WORD);
    if (args_count > 3 || (is_part && !has_dd)) {
        call_reply_wrong_arity(call);
    } else if (item == NULL) {
        search_reply_unknown_index(call, call->args[1]);
    } else if (has_dd) {
        drop_with_documents(call, is_part ? &call->args[4] : NULL);
    } else if (args_count == 3 && call->args[2].length != 0 && !ends_dd) {
        reply_error(call->reply, "ERR Unknown argument: FT.DROPINDEX takes only DD");
    } else {
        drop_without_documents(call, item, ends_dd);
    }
}

/* ---- FT._LIST ---- */

static void list(struct call *call) {
    if (!gather_is_first(call->gather)) {
        return;
    }
    const struct index_catalog *catalog = keyspace_catalog(call->environment->keyspace);
    const struct reply_mark mark = reply_mark_here(call->reply);
    size_t count = 0;
    for (uint32_t i = 0; i < catalog->count; i++) {
        if (catalog->entries[i]->item.database == call->database) {
            reply_bulk(call->reply, catalog->entries[i]->item.name);
            count++;
        }
    }
    reply_set_at(call->reply, mark, count);
}

/* ---- rows ---- */

const struct command search_define_commands[] = {
    {
        .name = "ft._list",
        .arity = 1,
        .flags = COMMAND_READONLY | COMMAND_GATHERS,
        .categories = CATEGORY_SEARCH,
        .run = list,
        .group = "search",
        .since = "8.0.0",
        .complexity = "O(N) where N is the number of indexes",
        .summary = "Lists the search indexes of the database.",
        .syntax = "",
    },
    {
        .name = "ft.create",
        .arity = -5,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_ALL_WORKERS,
        .rules = RULE_SEARCHES,
        .categories = CATEGORY_SEARCH,
        .run = create,
        .group = "search",
        .since = "8.0.0",
        .complexity =
            "O(N) where N is the number of fields; existing keys are indexed incrementally",
        .summary = "Creates a search index over hashes or JSON documents.",
        .syntax = "index(string) [ON data-type(string)] [PREFIX count prefix [prefix ...]] "
                  "[SCORE score] [STOPWORDS count [word [word ...]]] SCHEMA field [field ...]",
    },
    {
        .name = "ft.dropindex",
        .arity = -2,
        .flags = COMMAND_WRITE | COMMAND_ALL_WORKERS,
        .rules = RULE_SEARCHES | RULE_DELETES,
        .categories = CATEGORY_SEARCH | CATEGORY_DANGEROUS,
        .skips_value = value_skip_all,
        .run = dropindex,
        .group = "search",
        .since = "8.0.0",
        .complexity = "O(1), or with DD O(N) where N is the number of documents",
        .summary = "Drops a search index, and optionally deletes its documents.",
        .syntax = "index(string) [DD]",
    },
    {.name = NULL},
};
