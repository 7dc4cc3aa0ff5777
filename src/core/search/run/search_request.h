/* Search request: the parsed arguments of FT.SEARCH or FT.AGGREGATE, bound to an index definition.
 * It refers to none of the arguments.
 */
#ifndef TARN_SEARCH_REQUEST_H
#define TARN_SEARCH_REQUEST_H

#include "core/search/aggregate/pipeline.h"
#include "core/search/index/matcher.h"
#include "core/search/run/hits.h"
#include "core/store/store_options.h"

/* The highest offset and count of LIMIT, as in RediSearch. */
#define SEARCH_RESULTS_MAX 1000000
#define SEARCH_RETURN_FIELDS_MAX 1024

enum search_kind { SEARCH_DOCUMENTS, SEARCH_AGGREGATE };

enum selector_kind {
    SELECT_NOTHING, /* a name that is no JSON path */
    SELECT_KEY,
    SELECT_DISTANCE,
    SELECT_NUMBER,    /* of a NUMERIC field */
    SELECT_SORT_TEXT, /* of a SORTABLE field */
    SELECT_VALUE,     /* as the document has it */
    SELECT_ALL,       /* all fields of the document */
};

/* One value that a search reads from its matches. */
struct value_selector {
    enum selector_kind kind;
    struct span name; /* in the reply of FT.SEARCH */
    struct span identifier;
    const struct json_path *path;
    struct json_path *own_path; /* or NULL */
    uint16_t field;             /* SELECT_NUMBER and SELECT_SORT_TEXT */
    enum number_form number_form;
};

struct search_request {
    struct index_definition *definition; /* held */
    struct query *query;
    struct pipeline *pipeline; /* NULL for FT.SEARCH */

    /* The content of a result, or the inputs of the pipeline. */
    struct value_selector *selectors;
    size_t selectors_count;
    bool has_content;
    bool shows_all_matches; /* of a JSON path: DIALECT 3 */
    bool shows_scores;
    bool needs_scores;
    enum search_scorer scorer;
    uint64_t timeout_ms; /* 0: none */

    /* The best `capacity` matches by `selection` are sorted by `order`. Of these, the reply has
     * `limit` from `offset` on. FT.AGGREGATE has hits only with KNN. */
    struct hit_order selection;
    struct hit_order order;
    struct value_selector sort_value; /* for HITS_BY_VALUE */
    size_t capacity;
    size_t offset;
    size_t limit;

    char *names; /* the memory of the selectors' texts */
};

struct search_arguments {
    enum search_kind kind;
    const struct span *args; /* from the command's name on, with at least the index and the query */
    uint32_t args_count;
    /* search-default-dialect, or 0 for a question between nodes. Such a question lacks DIALECT only
     * if its entry node runs 0.5.0, and so uses dialect 1. */
    unsigned default_dialect;
    bool is_for_old_node; /* the entry node may be below FEATURES_SEARCH */
};

/* Returns NULL if the arguments are invalid, and then appends the text of an error reply. */
struct search_request *search_request_parse(const struct search_arguments *arguments,
                                            struct index_definition *definition,
                                            struct buffer *error);
void search_request_free(struct search_request *request);

/* The options of a search that are needed without its index. All zero if they are invalid. */
struct search_preview {
    uint64_t timeout_ms;
    /* The arguments that an entry node appends, so that all nodes use its dialect. */
    struct span suffix[2];
    uint32_t suffix_count; /* 0 if the search has DIALECT */
};

/* `command` is the full name of any command, and `args` begin with its name. */
struct search_preview search_request_preview(const char *command, const struct span *args,
                                             uint32_t args_count,
                                             const struct store_options *settings);

static inline bool search_request_is_knn(const struct search_request *request) {
    return request->query->vector.kind == VECTOR_CLAUSE_KNN;
}

/* Whether the matches go straight to the pipeline, without a list of hits. */
static inline bool search_request_streams(const struct search_request *request) {
    return request->pipeline != NULL && !search_request_is_knn(request);
}

#endif
