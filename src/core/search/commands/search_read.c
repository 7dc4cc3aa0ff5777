#include "core/search/commands/search_read.h"

#include "core/search/commands/named_index.h"
#include "core/search/run/search.h"

/* Does one run of a search. */
static void run_step(struct call *call, enum search_kind kind) {
    if (call->environment->search_host->state != NULL) {
        search_resume(call);
        return;
    }
    struct index_definition *definition = search_named_definition(call, call->args[1]);
    if (definition != NULL) {
        search_begin(call, kind, definition);
    }
}

static void ft_search(struct call *call) {
    run_step(call, SEARCH_DOCUMENTS);
}

static void ft_aggregate(struct call *call) {
    run_step(call, SEARCH_AGGREGATE);
}

#define SEARCHING_ROW                                                                              \
    .arity = -3, .flags = COMMAND_READONLY | COMMAND_GATHERS, .rules = RULE_SEARCHES,              \
    .categories = CATEGORY_SEARCH, .group = "search", .since = "8.0.0"

const struct command search_read_commands[] = {
    {
        .name = "ft.aggregate",
        SEARCHING_ROW,
        .run = ft_aggregate,
        .complexity = "O(N log N) where N is the number of documents that pass the filter",
        .summary = "Groups, filters and sorts the documents that match a query.",
        .syntax = "index(string) query(string) [VERBATIM] [TIMEOUT milliseconds(integer)] [PARAMS "
                  "count(integer) parameter "
                  "[parameter ...]] [DIALECT dialect(integer)] [step [step ...]]",
    },
    {
        .name = "ft.search",
        SEARCHING_ROW,
        .run = ft_search,
        .complexity = "O(N log K) where N is the number of documents that pass the filter, and K "
                      "is the offset plus the number of results",
        .summary = "Returns the documents that match a query.",
        .syntax =
            "index(string) query(string) [NOCONTENT] [VERBATIM] [WITHSCORES] "
            "[SCORER scorer(string)] [RETURN count(integer) [field [field ...]]] "
            "[SORTBY field(string) [order=ASC|DESC]] [LIMIT offset(integer) count(integer)] "
            "[TIMEOUT milliseconds(integer)] [PARAMS count(integer) parameter [parameter ...]] "
            "[DIALECT dialect(integer)]",
    },
    {.name = NULL},
};
