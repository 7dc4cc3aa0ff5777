#include "core/search/run/index_report.h"

#define BYTES_PER_MB (1024.0 * 1024.0)
#define PERCENT_UNFINISHED_MAX 0.99
#define FLAGS_MAX 6

/* A map whose size is known only at its end. */
struct pairs {
    struct reply *reply;
    struct reply_mark mark;
    size_t count;
};

static struct pairs begin_pairs(struct reply *reply) {
    return (struct pairs){.reply = reply, .mark = reply_mark_here(reply)};
}

static void end_pairs(const struct pairs *pairs) {
    reply_map_at(pairs->reply, pairs->mark, pairs->count);
}

/* Writes a name, and returns the reply for its value. */
static struct reply *add(struct pairs *pairs, const char *name) {
    pairs->count++;
    reply_status(pairs->reply, name);
    return pairs->reply;
}

/* Writes a simple string, as RediSearch does, or a bulk string if the text has a line break. */
static void reply_name(struct reply *reply, struct span text) {
    for (size_t i = 0; i < text.length; i++) {
        if (text.bytes[i] == '\r' || text.bytes[i] == '\n') {
            reply_bulk(reply, text);
            return;
        }
    }
    buffer_append_byte(&reply->buffer, '+');
    buffer_append_span(&reply->buffer, text);
    buffer_append(&reply->buffer, "\r\n", 2);
}

/* ---- the definition ---- */

static void reply_definition(struct reply *reply, const struct index_definition *definition) {
    struct pairs pairs = begin_pairs(reply);
    reply_status(add(&pairs, "key_type"), definition->is_on_json ? "JSON" : "HASH");
    reply_array(add(&pairs, "prefixes"), definition->prefixes_count);
    for (uint32_t i = 0; i < definition->prefixes_count; i++) {
        reply_name(reply, definition->prefixes[i]);
    }
    reply_double(add(&pairs, "default_score"), definition->score);
    end_pairs(&pairs);
}

/* `algorithm` is the one that was asked for, because clients compare it with their schema. */
static void add_vector(struct pairs *pairs, const struct index_field *field) {
    static const char *const metrics[] = {
        [VECTOR_L2] = "L2", [VECTOR_IP] = "IP", [VECTOR_COSINE] = "COSINE"};
    reply_status(add(pairs, "algorithm"), field->vector.is_approximate ? "HNSW" : "FLAT");
    reply_status(add(pairs, "data_type"), "FLOAT32");
    reply_integer(add(pairs, "dim"), field->vector.dimensions);
    reply_status(add(pairs, "distance_metric"), metrics[field->vector.metric]);
    if (field->vector.is_approximate) {
        reply_integer(add(pairs, "M"), (int64_t)field->tuning.m);
        reply_integer(add(pairs, "ef_construction"), (int64_t)field->tuning.ef_construction);
        reply_status(add(pairs, "graph"), "none");
    }
}

/* Lists the flags of a field, and returns their number. */
static size_t list_flags(const struct index_field *field, const char **flags) {
    const struct {
        bool is_set;
        const char *name;
    } rows[FLAGS_MAX] = {
        {field->is_case_sensitive, "CASESENSITIVE"},
        {field->is_sortable, "SORTABLE"},
        {field->keeps_sort_form, "UNF"},
        {field->has_no_stems, "NOSTEM"},
        {field->is_unsearchable, "NOINDEX"},
        {field->has_suffix_trie, "WITHSUFFIXTRIE"},
    };
    size_t count = 0;
    for (size_t i = 0; i < FLAGS_MAX; i++) {
        if (rows[i].is_set) {
            flags[count++] = rows[i].name;
        }
    }
    return count;
}

/* In RESP2, the flags follow the pairs as single words. */
static void reply_attribute_of(struct reply *reply, const struct index_field *field) {
    static const char *const types[] = {[INDEX_TAG] = "TAG",
                                        [INDEX_NUMERIC] = "NUMERIC",
                                        [INDEX_TEXT] = "TEXT",
                                        [INDEX_VECTOR] = "VECTOR"};
    struct pairs pairs = begin_pairs(reply);
    reply_name(add(&pairs, "identifier"), field->identifier);
    reply_name(add(&pairs, "attribute"), field->name);
    reply_status(add(&pairs, "type"), types[field->type]);
    if (field->type == INDEX_TEXT) {
        reply_double(add(&pairs, "WEIGHT"), field->weight);
    } else if (field->type == INDEX_TAG) {
        reply_name(add(&pairs, "SEPARATOR"), span_of(&field->separator, field->separator != 0));
    } else if (field->type == INDEX_VECTOR) {
        add_vector(&pairs, field);
    }
    const char *flags[FLAGS_MAX];
    const size_t count = list_flags(field, flags);
    if (reply->protocol == 3) {
        reply_array(add(&pairs, "flags"), count);
    }
    for (size_t i = 0; i < count; i++) {
        reply_status(reply, flags[i]);
    }
    if (reply->protocol == 3) {
        end_pairs(&pairs);
    } else {
        reply_array_at(reply, pairs.mark, 2 * pairs.count + count);
    }
}

/* ---- metrics ---- */

static double ratio(uint64_t part, uint64_t whole) {
    return whole == 0 ? 0 : (double)part / (double)whole;
}

static void add_sizes(struct pairs *pairs, const uint64_t *sums) {
    const uint64_t inverted_bytes = sums[SUM_BYTES] - sums[SUM_VECTOR_BYTES];
    reply_double(add(pairs, "inverted_sz_mb"), (double)inverted_bytes / BYTES_PER_MB);
    reply_double(add(pairs, "vector_index_sz_mb"), (double)sums[SUM_VECTOR_BYTES] / BYTES_PER_MB);
    reply_integer(add(pairs, "total_inverted_index_blocks"), 0);
    reply_double(add(pairs, "offset_vectors_sz_mb"), 0);
    reply_double(add(pairs, "doc_table_size_mb"), 0);
    reply_double(add(pairs, "sortable_values_size_mb"), 0);
    reply_double(add(pairs, "key_table_size_mb"), 0);
    reply_double(add(pairs, "tag_overhead_sz_mb"), 0);
    reply_double(add(pairs, "text_overhead_sz_mb"), 0);
    reply_double(add(pairs, "total_index_memory_sz_mb"), (double)sums[SUM_BYTES] / BYTES_PER_MB);
    reply_double(add(pairs, "geoshapes_sz_mb"), 0);
    reply_double(add(pairs, "records_per_doc_avg"), ratio(sums[SUM_RECORDS], sums[SUM_DOCUMENTS]));
    reply_double(add(pairs, "bytes_per_record_avg"), ratio(inverted_bytes, sums[SUM_RECORDS]));
    reply_double(add(pairs, "offsets_per_term_avg"), 0);
    reply_double(add(pairs, "offset_bits_per_record_avg"), 0);
}

static void add_progress(struct pairs *pairs, const uint64_t *sums) {
    const uint64_t left = sums[SUM_KEYS_TO_SCAN];
    const double done = left >= sums[SUM_KEYS] ? 0 : 1 - ratio(left, sums[SUM_KEYS]);
    const double unfinished = done < PERCENT_UNFINISHED_MAX ? done : PERCENT_UNFINISHED_MAX;
    reply_integer(add(pairs, "hash_indexing_failures"), (int64_t)sums[SUM_FAILURES]);
    reply_double(add(pairs, "total_indexing_time"), 0);
    reply_integer(add(pairs, "indexing"), left != 0);
    reply_double(add(pairs, "percent_indexed"), left == 0 ? 1 : unfinished);
    reply_integer(add(pairs, "number_of_uses"), 0);
    reply_integer(add(pairs, "cleaning"), 0);
}

/* Tarn has no garbage collector and no cursors, but clients expect these maps. */
static void add_unused(struct pairs *pairs) {
    static const char *const collector[] = {
        "bytes_collected",       "total_ms_run",     "total_cycles",
        "average_cycle_time_ms", "last_run_time_ms", "gc_numeric_trees_missed",
        "gc_blocks_denied",
    };
    static const char *const cursors[] = {"global_idle", "global_total", "index_capacity",
                                          "index_total"};
    struct pairs inner = begin_pairs(add(pairs, "gc_stats"));
    for (size_t i = 0; i < sizeof(collector) / sizeof(collector[0]); i++) {
        reply_double(add(&inner, collector[i]), 0);
    }
    end_pairs(&inner);
    inner = begin_pairs(add(pairs, "cursor_stats"));
    for (size_t i = 0; i < sizeof(cursors) / sizeof(cursors[0]); i++) {
        reply_integer(add(&inner, cursors[i]), 0);
    }
    end_pairs(&inner);
}

static void reply_errors(struct reply *reply, const uint64_t *sums,
                         const struct index_failure *failure) {
    const bool has_failed = failure->cause.length != 0;
    const struct span none = span_of_string("N/A");
    struct pairs pairs = begin_pairs(reply);
    reply_integer(add(&pairs, "indexing failures"), (int64_t)sums[SUM_FAILURES]);
    reply_name(add(&pairs, "last indexing error"), has_failed ? failure->cause : none);
    reply_bulk(add(&pairs, "last indexing error key"), has_failed ? failure->key : none);
    reply_status(add(&pairs, "background indexing status"),
                 sums[SUM_PAUSED] == 0 ? "OK" : "OOM: paused until memory is available");
    end_pairs(&pairs);
}

void index_report_reply(const struct index_definition *definition, const uint64_t *sums,
                        const struct index_failure *failure, struct reply *reply) {
    struct pairs pairs = begin_pairs(reply);
    reply_name(add(&pairs, "index_name"), definition->name);
    reply_array(add(&pairs, "index_options"), 0);
    reply_definition(add(&pairs, "index_definition"), definition);
    reply_array(add(&pairs, "attributes"), definition->fields_count);
    for (uint32_t i = 0; i < definition->fields_count; i++) {
        reply_attribute_of(reply, &definition->fields[i]);
    }
    reply_integer(add(&pairs, "num_docs"), (int64_t)sums[SUM_DOCUMENTS]);
    reply_integer(add(&pairs, "max_doc_id"), (int64_t)sums[SUM_DOCUMENTS]);
    reply_integer(add(&pairs, "num_terms"), (int64_t)sums[SUM_TERMS]);
    reply_integer(add(&pairs, "num_records"), (int64_t)sums[SUM_RECORDS]);
    add_sizes(&pairs, sums);
    add_progress(&pairs, sums);
    add_unused(&pairs);
    if (definition->has_own_stop_words) {
        reply_array(add(&pairs, "stopwords_list"), definition->stop_words_count);
        for (uint32_t i = 0; i < definition->stop_words_count; i++) {
            reply_bulk(reply, definition->stop_words[i]);
        }
    }
    reply_errors(add(&pairs, "Index Errors"), sums, failure);
    end_pairs(&pairs);
}
