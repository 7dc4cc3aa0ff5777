/* A step is parsed in two passes. The first one only finds where the step ends. The second one
 * follows when the query has been parsed, and so knows all names. */
#include "core/search/aggregate/plan.h"

#include "base/memory.h"
#include "core/search/syntax/syntax_error.h"

#include <ctype.h>

#define COUNT_OF(array) (sizeof(array) / sizeof((array)[0]))

static const struct {
    const char *name;
    enum reducer_kind kind;
    uint32_t args_count;
} reducer_rows[] = {
    {"COUNT", REDUCER_COUNT, 0},
    {"COUNT_DISTINCT", REDUCER_COUNT_DISTINCT, 1},
    {"COUNT_DISTINCTISH", REDUCER_COUNT_DISTINCT, 1},
    {"SUM", REDUCER_SUM, 1},
    {"MIN", REDUCER_MIN, 1},
    {"MAX", REDUCER_MAX, 1},
    {"AVG", REDUCER_AVG, 1},
    {"STDDEV", REDUCER_STDDEV, 1},
    {"QUANTILE", REDUCER_QUANTILE, 2},
};

/* Returns zeroed memory that lives as long as the plan. */
static void *allocate(struct plan *plan, size_t size_bytes) {
    void *block = memory_alloc_zeroed(size_bytes + 1);
    buffer_append(&plan->allocations, &block, sizeof(block));
    return block;
}

static struct span keep(struct plan *plan, struct span text) {
    char *copy = allocate(plan, text.length);
    if (text.length != 0) {
        memcpy(copy, text.bytes, text.length);
    }
    return span_of(copy, text.length);
}

void plan_clear(struct plan *plan) {
    for (uint32_t i = 0; i < plan->stages_count; i++) {
        struct stage_plan *stage = plan->stages[i];
        for (uint32_t j = 0; j < stage->filters_count; j++) {
            expression_free(stage->filters[j]);
        }
        memory_free(stage->grouping.reducers);
        memory_free(stage->columns->names);
        memory_free(stage->columns->are_computed);
        *stage->columns = (struct columns){}; /* The next stage may share the columns. */
    }
    void *const *blocks = (void *)plan->allocations.bytes;
    for (size_t i = 0; i < plan->allocations.length / sizeof(*blocks); i++) {
        memory_free(blocks[i]);
    }
    buffer_free(&plan->allocations);
    memory_free(plan->args);
    memory_free(plan->inputs);
}

/* ---- arguments ---- */

struct arguments {
    const struct span *at;
    const struct span *end;
};

static uint32_t count_of(struct arguments arguments) {
    return (uint32_t)(arguments.end - arguments.at);
}

/* Takes the next argument if it is this keyword. */
static bool take_keyword(struct arguments *rest, const char *keyword) {
    const bool is_next = rest->at < rest->end && span_is(*rest->at, keyword);
    rest->at += is_next;
    return is_next;
}

static bool take_text(struct arguments *rest, struct span *text) {
    if (rest->at == rest->end) {
        return false;
    }
    *text = *rest->at++;
    return true;
}

static bool take_number(struct arguments *rest, uint64_t *number) {
    struct span text;
    return take_text(rest, &text) && number_parse_unsigned(text, number) && *number <= INT64_MAX;
}

/* Takes a count, and as many arguments. */
static bool take_list(struct arguments *rest, struct arguments *list) {
    uint64_t count;
    if (!take_number(rest, &count) || count > count_of(*rest) ||
        count > (uint64_t)3 * PLAN_COLUMNS_MAX) {
        return false;
    }
    *list = (struct arguments){.at = rest->at, .end = rest->at + count};
    rest->at = list->end;
    return true;
}

/* The same for a list that the first pass has accepted. */
static struct arguments take_checked_list(struct arguments *rest) {
    struct arguments list;
    const bool is_valid = take_list(rest, &list);
    ASSERT(is_valid);
    return list;
}

static struct span without_at_sign(struct span name) {
    return name.length != 0 && name.bytes[0] == '@' ? span_of(name.bytes + 1, name.length - 1)
                                                    : name;
}

/* ---- the first pass: each function passes the arguments after its step's keyword ---- */

static bool skip_load(struct arguments *rest) {
    struct arguments list;
    return take_keyword(rest, "*") || take_list(rest, &list);
}

static bool skip_filter(struct arguments *rest) {
    struct span text;
    return take_text(rest, &text);
}

static bool skip_group(struct arguments *rest) {
    struct arguments list;
    struct span text;
    bool is_valid = take_list(rest, &list);
    for (uint32_t count = 0; is_valid && take_keyword(rest, "REDUCE"); count++) {
        is_valid = count < PLAN_COLUMNS_MAX && take_text(rest, &text) && take_list(rest, &list) &&
                   (!take_keyword(rest, "AS") || take_text(rest, &text));
    }
    return is_valid;
}

static bool skip_sort(struct arguments *rest) {
    struct arguments list;
    uint64_t number;
    return take_list(rest, &list) && (!take_keyword(rest, "MAX") || take_number(rest, &number));
}

static bool skip_limit(struct arguments *rest) {
    uint64_t offset;
    uint64_t count;
    return take_number(rest, &offset) && take_number(rest, &count);
}

/* ---- the second pass: names ---- */

struct resolver {
    struct plan *plan;
    const struct index_definition *definition;
    struct span distance; /* its name, or empty */
    struct buffer *error;
    struct columns *columns;  /* of the rows after the steps so far */
    struct stage_plan *stage; /* the last one */
    bool is_grouped;          /* the rows are no longer documents */
    bool loads_all;
    bool has_limit;               /* the last stage has a LIMIT or MAX */
    struct ordering_plan *sorted; /* of a SORTBY that no LIMIT or MAX has bounded yet, or NULL */
};

static bool find_name(const struct columns *columns, struct span name, uint32_t *column) {
    for (*column = 0; *column < columns->count; ++*column) {
        if (span_equal(columns->names[*column], name)) {
            return true;
        }
    }
    return false;
}

static bool add_column(struct resolver *resolver, struct span name, bool is_computed) {
    struct columns *columns = resolver->columns;
    if (columns->count == PLAN_COLUMNS_MAX) {
        return syntax_error(resolver->error, "A row has more than %d properties", PLAN_COLUMNS_MAX);
    }
    columns->names = memory_realloc(columns->names, (columns->count + 1) * sizeof(name));
    columns->are_computed =
        memory_realloc(columns->are_computed, (columns->count + 1) * sizeof(bool));
    columns->are_computed[columns->count] = is_computed;
    columns->names[columns->count++] = keep(resolver->plan, name);
    return true;
}

/* Adds a column that is read from the documents. */
static bool add_input(struct resolver *resolver, struct span name, struct pipeline_input input) {
    struct plan *plan = resolver->plan;
    const uint32_t column = resolver->columns->count;
    plan->inputs = memory_realloc(plan->inputs, (column + 1) * sizeof(input));
    input.source = keep(plan, input.source);
    plan->inputs[column] = input;
    return add_column(resolver, name, span_equal(input.source, resolver->distance));
}

/* Whether a document can have a value for this source. A hash can have any field, but a JSON
 * document has only the index's fields and paths. */
static bool may_have_value(const struct resolver *resolver, struct span source) {
    return !resolver->definition->is_on_json ||
           index_definition_field(resolver->definition, source) != nullptr ||
           span_starts_with(source, span_of_string("$")) ||
           span_equal(source, span_of_string("__key")) || span_equal(source, resolver->distance);
}

/* Finds a column. A field of the index is loaded when a step first names it. As in RediSearch, a
 * SORTABLE field of a hash is then taken from the index, and so sorts and groups without case. */
static bool find_column(void *context, struct span name, uint32_t *column, struct buffer *error) {
    struct resolver *resolver = context;
    name = without_at_sign(name);
    const bool is_loaded = name.length != 0 && find_name(resolver->columns, name, column);
    if (is_loaded && (resolver->is_grouped ||
                      may_have_value(resolver, resolver->plan->inputs[*column].source))) {
        return true;
    }
    const struct index_field *field = index_definition_field(resolver->definition, name);
    if (!is_loaded && name.length != 0 && !resolver->is_grouped &&
        (resolver->loads_all ? may_have_value(resolver, name) : field != NULL)) {
        const bool is_sort_text = !resolver->loads_all && !resolver->definition->is_on_json &&
                                  field->is_sortable && field->type != INDEX_NUMERIC;
        return add_input(resolver, name,
                         (struct pipeline_input){.source = name, .is_sort_text = is_sort_text});
    }
    return syntax_error(error, "Property `%.*s` not loaded nor in %s", SYNTAX_SHOWN(name),
                        resolver->is_grouped ? "pipeline" : "schema");
}

/* ---- the second pass: stages ---- */

static struct stage_plan *begin_stage(struct resolver *resolver) {
    struct plan *plan = resolver->plan;
    ASSERT(plan->stages_count < COUNT_OF(plan->stages));
    resolver->stage = allocate(plan, sizeof(*resolver->stage));
    resolver->stage->columns = resolver->columns;
    resolver->stage->ordering.end = UINT64_MAX;
    resolver->has_limit = false;
    plan->stages[plan->stages_count++] = resolver->stage;
    return resolver->stage;
}

/* Returns a stage that neither groups nor orders yet. */
static struct stage_plan *open_stage(struct resolver *resolver) {
    return resolver->has_limit || resolver->stage->ordering.keys_count != 0 ? begin_stage(resolver)
                                                                            : resolver->stage;
}

/* LOAD * gives the documents' own values to all steps, also to earlier ones. */
static bool load_all(struct resolver *resolver) {
    if (resolver->loads_all) {
        return true;
    }
    resolver->loads_all = true;
    for (uint32_t i = 0; i < resolver->columns->count; i++) {
        resolver->plan->inputs[i].is_sort_text = false;
    }
    return add_input(resolver, span_of("", 0), (struct pipeline_input){.is_all = true});
}

/* The first column with a name stays, unless it has a sort text. That remains only for the earlier
 * steps. */
static bool load_one(struct resolver *resolver, struct span name, struct pipeline_input input) {
    uint32_t column;
    if (find_name(resolver->columns, name, &column)) {
        if (!resolver->plan->inputs[column].is_sort_text) {
            return true;
        }
        resolver->columns->names[column].length = 0;
    }
    return add_input(resolver, name, input);
}

static bool resolve_load(struct resolver *resolver, struct arguments *rest) {
    if (resolver->is_grouped) {
        return syntax_error(resolver->error, "LOAD cannot be applied after projectors or reducers");
    }
    if (take_keyword(rest, "*")) {
        return load_all(resolver);
    }
    struct arguments list = take_checked_list(rest);
    for (struct span source; take_text(&list, &source);) {
        struct span name = source = without_at_sign(source);
        if ((take_keyword(&list, "AS") && !take_text(&list, &name)) || name.length == 0) {
            return syntax_error(resolver->error,
                                "LOAD path AS name - must be accompanied with NAME");
        }
        if (!load_one(resolver, name, (struct pipeline_input){.source = source})) {
            return false;
        }
    }
    return true;
}

static bool resolve_filter(struct resolver *resolver, struct arguments *rest) {
    struct stage_plan *stage = open_stage(resolver);
    const struct column_finder finder = {.find = find_column, .context = resolver};
    struct expression *filter = expression_parse(*rest->at++, finder, resolver->error);
    if (filter != NULL) {
        stage->filters[stage->filters_count++] = filter;
    }
    return filter != NULL;
}

/* Returns the name that RediSearch gives to the result of a reducer without AS. */
static struct span generate_alias(struct plan *plan, struct span function, struct arguments list) {
    struct buffer alias = BUFFER_EMPTY;
    buffer_append_string(&alias, "__generated_alias");
    buffer_append_span(&alias, function);
    for (const struct span *at = list.at; at < list.end; at++) {
        buffer_append_string(&alias, at == list.at ? "" : ",");
        buffer_append_span(&alias, without_at_sign(*at));
    }
    for (size_t i = 0; i < alias.length; i++) {
        alias.bytes[i] = (char)tolower((unsigned char)alias.bytes[i]);
    }
    const struct span kept = keep(plan, buffer_span(&alias));
    buffer_free(&alias);
    return kept;
}

/* Parses the arguments after REDUCE, and sets the name of the result. */
static bool resolve_reducer(struct resolver *resolver, struct arguments *rest,
                            struct reducer *reducer, struct span *alias) {
    const struct span function = *rest->at++;
    struct arguments list = take_checked_list(rest);
    *alias =
        take_keyword(rest, "AS") ? *rest->at++ : generate_alias(resolver->plan, function, list);
    size_t row = 0;
    while (row < COUNT_OF(reducer_rows) && !span_is(function, reducer_rows[row].name)) {
        row++;
    }
    if (row == COUNT_OF(reducer_rows)) {
        return syntax_error(resolver->error, "The reducer '%.*s' is not supported",
                            SYNTAX_SHOWN(function));
    }
    *reducer = (struct reducer){.kind = reducer_rows[row].kind};
    if (count_of(list) != reducer_rows[row].args_count ||
        (reducer->kind == REDUCER_QUANTILE &&
         (!number_parse_double(list.at[1], &reducer->quantile) || reducer->quantile < 0 ||
          reducer->quantile > 1))) {
        return syntax_error(resolver->error, "Bad arguments for %s", reducer_rows[row].name);
    }
    return reducer->kind == REDUCER_COUNT ||
           find_column(resolver, list.at[0], &reducer->column, resolver->error);
}

/* Whether a column of the groups has computed values. `source` has the grouped columns. */
static bool has_computed_values(const struct grouping_plan *grouping, const struct columns *source,
                                size_t column) {
    if (column < grouping->keys_count) {
        return source->are_computed[grouping->keys[column]];
    }
    const struct reducer *reducer = &grouping->reducers[column - grouping->keys_count];
    const bool selects = reducer->kind == REDUCER_MIN || reducer->kind == REDUCER_MAX ||
                         reducer->kind == REDUCER_QUANTILE;
    return !selects || source->are_computed[reducer->column];
}

/* Marks the inputs whose values the first grouping tells apart. */
static void mark_grouped_inputs(struct plan *plan, const struct grouping_plan *grouping) {
    for (uint32_t i = 0; i < grouping->keys_count; i++) {
        plan->inputs[grouping->keys[i]].number_form = NUMBER_GROUPED;
    }
    for (uint32_t i = 0; i < grouping->reducers_count; i++) {
        if (grouping->reducers[i].kind == REDUCER_COUNT_DISTINCT) {
            plan->inputs[grouping->reducers[i].column].number_form = NUMBER_GROUPED;
        }
    }
}

/* Makes the groups' columns the current ones, in a new stage. */
static bool name_groups(struct resolver *resolver, const struct span *names, size_t count) {
    const struct stage_plan *grouped = resolver->stage;
    if (!resolver->is_grouped) {
        mark_grouped_inputs(resolver->plan, &grouped->grouping);
    }
    resolver->columns = allocate(resolver->plan, sizeof(*resolver->columns));
    resolver->is_grouped = true;
    resolver->sorted = NULL;
    begin_stage(resolver);
    for (size_t i = 0; i < count; i++) {
        uint32_t column;
        if (names[i].length == 0 || find_name(resolver->columns, names[i], &column)) {
            return syntax_error(resolver->error,
                                "Property `%.*s` is empty or specified more than once",
                                SYNTAX_SHOWN(names[i]));
        }
        if (!add_column(resolver, names[i],
                        has_computed_values(&grouped->grouping, grouped->columns, i))) {
            return false;
        }
    }
    return true;
}

static bool resolve_group(struct resolver *resolver, struct arguments *rest) {
    struct stage_plan *stage = open_stage(resolver);
    struct grouping_plan *grouping = &stage->grouping;
    struct arguments list = take_checked_list(rest);
    stage->is_grouping = true;
    grouping->keys = allocate(resolver->plan, count_of(list) * sizeof(*grouping->keys));
    struct buffer names = BUFFER_EMPTY;
    bool is_valid = true;
    for (struct span name; is_valid && take_text(&list, &name);) {
        is_valid =
            find_column(resolver, name, &grouping->keys[grouping->keys_count++], resolver->error);
        name = without_at_sign(name);
        buffer_append(&names, &name, sizeof(name));
    }
    while (is_valid && take_keyword(rest, "REDUCE")) {
        struct span name;
        const uint32_t i = grouping->reducers_count++;
        grouping->reducers = memory_realloc(grouping->reducers, (i + 1) * sizeof(struct reducer));
        is_valid = resolve_reducer(resolver, rest, &grouping->reducers[i], &name);
        buffer_append(&names, &name, sizeof(name));
    }
    is_valid =
        is_valid && name_groups(resolver, (void *)names.bytes, names.length / sizeof(struct span));
    buffer_free(&names);
    return is_valid;
}

/* As in RediSearch, a LIMIT directly before SORTBY applies to the sorted rows. */
static bool resolve_sort(struct resolver *resolver, struct arguments *rest) {
    struct stage_plan *stage =
        resolver->stage->ordering.keys_count == 0 ? resolver->stage : begin_stage(resolver);
    struct ordering_plan *ordering = &stage->ordering;
    struct arguments list = take_checked_list(rest);
    for (struct span name; take_text(&list, &name); ordering->keys_count++) {
        if (ordering->keys_count == PLAN_SORT_KEYS_MAX) {
            return syntax_error(resolver->error, "Cannot sort by more than %d fields",
                                PLAN_SORT_KEYS_MAX);
        }
        if (!find_column(resolver, name, &ordering->keys[ordering->keys_count].column,
                         resolver->error)) {
            return false;
        }
        ordering->keys[ordering->keys_count].is_descending =
            !take_keyword(&list, "ASC") && take_keyword(&list, "DESC");
    }
    uint64_t rows_max = 0;
    if (take_keyword(rest, "MAX") && take_number(rest, &rows_max) && rows_max != 0) {
        ordering->end = ordering->first + rows_max;
        resolver->has_limit = true;
    }
    resolver->sorted = resolver->has_limit ? NULL : ordering;
    return true;
}

static bool resolve_limit(struct resolver *resolver, struct arguments *rest) {
    struct ordering_plan *ordering = &resolver->stage->ordering;
    uint64_t count = 0;
    take_number(rest, &ordering->first);
    take_number(rest, &count);
    ordering->end = ordering->first + count;
    resolver->has_limit = true;
    resolver->sorted = NULL;
    return true;
}

/* ---- both passes ---- */

static const struct step_row {
    const char *keyword;
    bool (*skip)(struct arguments *rest);
    bool (*resolve)(struct resolver *resolver, struct arguments *rest);
} step_rows[] = {
    {"LOAD", skip_load, resolve_load},      {"FILTER", skip_filter, resolve_filter},
    {"GROUPBY", skip_group, resolve_group}, {"SORTBY", skip_sort, resolve_sort},
    {"LIMIT", skip_limit, resolve_limit},
};

/* Takes the keyword of a step. Returns NULL if there is none. */
static const struct step_row *take_step(struct arguments *rest) {
    for (size_t i = 0; i < COUNT_OF(step_rows); i++) {
        if (take_keyword(rest, step_rows[i].keyword)) {
            return &step_rows[i];
        }
    }
    return NULL;
}

enum pipeline_parsing plan_add_step(struct plan *plan, const struct span *args, uint32_t args_count,
                                    uint32_t *at, struct buffer *error) {
    struct arguments rest = {.at = args + *at, .end = args + args_count};
    const struct step_row *step = take_step(&rest);
    if (step == NULL) {
        return PIPELINE_NO_STEP;
    }
    if (!step->skip(&rest)) {
        buffer_format(error, "Bad arguments for %s", step->keyword);
        return PIPELINE_INVALID;
    }
    const size_t added = (size_t)(rest.at - (args + *at));
    for (size_t i = 0; i < added; i++) {
        plan->args_bytes += args[*at + i].length + 1;
    }
    if (++plan->steps_count > PLAN_STEPS_MAX || plan->args_bytes > PLAN_BYTES_MAX) {
        buffer_format(error, "An aggregation is limited to %d steps with %zu bytes in total",
                      PLAN_STEPS_MAX, PLAN_BYTES_MAX);
        return PIPELINE_INVALID;
    }
    plan->args = memory_realloc(plan->args, (plan->args_count + added) * sizeof(*args));
    for (size_t i = 0; i < added; i++) {
        plan->args[plan->args_count++] = keep(plan, args[(*at)++]);
    }
    return PIPELINE_PARSED;
}

static bool resolve_steps(struct resolver *resolver) {
    const struct plan *plan = resolver->plan;
    struct arguments rest = {.at = plan->args, .end = plan->args + plan->args_count};
    for (const struct step_row *step; (step = take_step(&rest)) != NULL;) {
        if (!step->resolve(resolver, &rest)) {
            return false;
        }
    }
    if (resolver->sorted != NULL) {
        resolver->sorted->end = PLAN_SORTED_ROWS_DEFAULT;
    }
    return true;
}

bool plan_resolve(struct plan *plan, const struct index_definition *definition,
                  const struct vector_clause *vector, struct buffer *error) {
    struct resolver resolver = {.plan = plan,
                                .definition = definition,
                                .distance = vector->alias,
                                .error = error,
                                .columns = allocate(plan, sizeof(struct columns))};
    begin_stage(&resolver);
    if (vector->alias.length != 0) {
        add_input(&resolver, vector->alias, (struct pipeline_input){.source = vector->alias});
    }
    if (plan->args_count != 0 && !resolve_steps(&resolver)) {
        return false;
    }
    for (uint32_t i = 0; !resolver.is_grouped && i < resolver.columns->count; i++) {
        plan->inputs[i].number_form = NUMBER_SHOWN;
    }
    /* Without SORTBY, the nearest neighbors come first. Their distance is the first column. */
    struct ordering_plan *first = &plan->stages[0]->ordering;
    if (vector->kind == VECTOR_CLAUSE_KNN && first->keys_count == 0) {
        ASSERT(vector->alias.length != 0);
        first->keys[first->keys_count++].column = 0;
    }
    return true;
}
