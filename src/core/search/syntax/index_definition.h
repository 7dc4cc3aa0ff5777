/* Index definition: the parsed form of FT.CREATE. A definition never changes, and has an atomic
 * reference count, so all stores and searches of a node share it.
 *
 * The stored form of a definition is its source: the arguments of FT.CREATE after the index name,
 * as a RESP array of bulk strings. Equal sources give equal indexes.
 */
#ifndef TARN_SEARCH_INDEX_DEFINITION_H
#define TARN_SEARCH_INDEX_DEFINITION_H

#include "base/buffer.h"
#include "core/commands/json/json_path.h"

#include <stdatomic.h>

#define INDEX_SOURCE_BYTES_MAX ((size_t)1024 * 1024)
#define INDEX_FIELDS_MAX 1024
#define INDEX_PREFIXES_MAX 1024
#define INDEX_STOP_WORDS_MAX 1024
#define INDEX_DIMENSIONS_MAX 32768

enum index_field_type { INDEX_TAG, INDEX_NUMERIC, INDEX_TEXT, INDEX_VECTOR };

enum vector_metric { VECTOR_L2, VECTOR_IP, VECTOR_COSINE };

struct vector_format {
    uint32_t dimensions;
    enum vector_metric metric;
    bool is_approximate; /* HNSW: KNN may miss a neighbor */
};

/* Options of HNSW that have no effect. FT.INFO shows them. */
struct vector_tuning {
    uint64_t m;
    uint64_t ef_construction;
    uint64_t ef_runtime;
    double epsilon;
};

struct index_field {
    struct span identifier; /* the hash field, or the JSON path */
    struct span name;       /* in queries: the name after AS, or else the identifier */
    struct json_path *path; /* the compiled identifier; NULL in an index of hashes */
    enum index_field_type type;
    bool is_sortable;
    bool keeps_sort_form;        /* UNF: the value is sorted without case folding */
    char separator;              /* TAG; 0: values are not split */
    bool is_case_sensitive;      /* TAG */
    bool has_no_stems;           /* TEXT */
    double weight;               /* TEXT */
    struct vector_format vector; /* VECTOR */
    struct vector_tuning tuning; /* VECTOR */
    bool is_unsearchable;        /* NOINDEX: no query refers to the field */
    bool has_suffix_trie;        /* WITHSUFFIXTRIE, which has no effect */
};

struct index_definition {
    atomic_uint references;
    atomic_bool has_warned; /* the server log says that an index with it lacks memory */
    struct span name;
    struct span source;
    bool is_on_json;
    struct span *prefixes; /* at least one, which may be empty */
    uint32_t prefixes_count;
    double score;
    bool has_own_stop_words;
    const struct span *stop_words; /* case folded and sorted; its own or the default ones */
    uint32_t stop_words_count;
    struct index_field *fields;
    uint32_t fields_count;
    uint16_t *fields_by_name;      /* positions in `fields`, sorted by name */
    struct buffer stop_word_bytes; /* the memory of the index's own stop words */
};

/* Appends the source for the arguments of FT.CREATE that follow the index name. */
void index_source_write(struct buffer *source, const struct span *args, uint32_t args_count);
/* Returns a definition with one reference and its own copies of the name and the source. If the
 * source is invalid, returns NULL and appends the text of an error reply. */
struct index_definition *index_definition_parse(struct span name, struct span source,
                                                struct buffer *error);
struct index_definition *index_definition_hold(struct index_definition *definition);
void index_definition_release(struct index_definition *definition);

/* Whether a case-folded word is a stop word. */
bool index_definition_is_stop_word(const struct index_definition *definition, struct span word);
/* Returns the field that queries know by this name, or NULL. */
const struct index_field *index_definition_field(const struct index_definition *definition,
                                                 struct span name);

#endif
