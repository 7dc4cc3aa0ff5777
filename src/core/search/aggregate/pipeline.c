/* A shard runs only the first stage. Its part has the number of rows that passed the filters, and
 * then the records of the grouping, or the label and the values of each row of the ordering. */
#include "core/search/aggregate/pipeline.h"

#include "base/bytes.h"
#include "base/memory.h"
#include "base/varint.h"
#include "core/search/aggregate/grouping.h"

#define VALUE_WORK 10
#define BYTES_PER_WORK 32
#define SEALED_BYTES_MIN ((size_t)64 * 1024)

struct stage {
    const struct stage_plan *plan;
    struct grouping *grouping; /* or NULL */
    struct ordering ordering;
    int64_t row_work;    /* of adding one row */
    uint64_t rows_count; /* that have passed the filters */
    uint64_t rank;       /* of the ordering's next row */
};

struct pipeline {
    struct plan plan;
    struct stage *stages;
    uint32_t current; /* the stage whose rows are being taken */
    bool has_begun_part;
    struct reply results;
    size_t results_count;
};

struct pipeline *pipeline_new(void) {
    struct pipeline *pipeline = memory_alloc_zeroed(sizeof(*pipeline));
    reply_init(&pipeline->results, 2);
    return pipeline;
}

static void release_rows(struct stage *stage) {
    if (stage->grouping != nullptr) {
        grouping_free(stage->grouping);
        stage->grouping = nullptr;
    }
    ordering_free(&stage->ordering);
}

void pipeline_free(struct pipeline *pipeline) {
    if (pipeline == NULL) {
        return;
    }
    for (uint32_t i = 0; pipeline->stages != NULL && i < pipeline->plan.stages_count; i++) {
        release_rows(&pipeline->stages[i]);
    }
    memory_free(pipeline->stages);
    plan_clear(&pipeline->plan);
    reply_free(&pipeline->results);
    memory_free(pipeline);
}

enum pipeline_parsing pipeline_parse_step(struct pipeline *pipeline, const struct span *args,
                                          uint32_t args_count, uint32_t *at, struct buffer *error) {
    return plan_add_step(&pipeline->plan, args, args_count, at, error);
}

static struct stage stage_of(const struct stage_plan *plan) {
    size_t work = VALUE_WORK * ((size_t)1 + plan->columns->count + plan->grouping.reducers_count);
    for (uint32_t i = 0; i < plan->filters_count; i++) {
        work += expression_length(plan->filters[i]);
    }
    return (struct stage){
        .plan = plan,
        .grouping = plan->is_grouping ? grouping_new(&plan->grouping) : NULL,
        .ordering = {.plan = &plan->ordering, .columns_count = plan->columns->count},
        .row_work = (int64_t)work,
    };
}

bool pipeline_end_parsing(struct pipeline *pipeline, const struct index_definition *definition,
                          const struct vector_clause *vector, struct buffer *error) {
    struct plan *plan = &pipeline->plan;
    if (!plan_resolve(plan, definition, vector, error)) {
        return false;
    }
    pipeline->stages = memory_alloc(plan->stages_count * sizeof(*pipeline->stages));
    for (uint32_t i = 0; i < plan->stages_count; i++) {
        pipeline->stages[i] = stage_of(plan->stages[i]);
    }
    return true;
}

const struct pipeline_input *pipeline_inputs(const struct pipeline *pipeline, size_t *count) {
    *count = pipeline->plan.stages[0]->columns->count;
    return pipeline->plan.inputs;
}

/* ---- adding rows ---- */

void pipeline_pack_field(struct buffer *all, struct span name, struct span value) {
    varint_append(all, name.length);
    buffer_append_span(all, name);
    varint_append(all, value.length);
    buffer_append_span(all, value);
}

static bool passes_filters(const struct stage_plan *plan, const struct property *values) {
    for (uint32_t i = 0; i < plan->filters_count; i++) {
        if (!expression_accepts(plan->filters[i], values)) {
            return false;
        }
    }
    return true;
}

static void stage_add(struct stage *stage, const struct row *row) {
    if (!passes_filters(stage->plan, row->values)) {
        return;
    }
    stage->rows_count++;
    if (stage->grouping != NULL) {
        grouping_add(stage->grouping, row->values);
    } else {
        ordering_add(&stage->ordering, row);
    }
}

void pipeline_add(struct pipeline *pipeline, struct span key, const struct property *values) {
    stage_add(&pipeline->stages[0], &(struct row){.label = key, .values = values});
}

int64_t pipeline_add_work(const struct pipeline *pipeline) {
    return pipeline->stages[0].row_work;
}

size_t pipeline_bytes(const struct pipeline *pipeline) {
    size_t bytes = reply_memory_bytes(&pipeline->results);
    for (uint32_t i = 0; i < pipeline->plan.stages_count; i++) {
        const struct stage *stage = &pipeline->stages[i];
        bytes += stage->grouping != NULL ? grouping_bytes(stage->grouping)
                                         : stage->ordering.bytes + stage->ordering.rows.capacity;
    }
    return bytes;
}

/* ---- pages ---- */

bool pipeline_page(const struct pipeline *pipeline, uint64_t *first, uint64_t *end) {
    const struct stage_plan *plan = pipeline->plan.stages[0];
    *first = plan->ordering.first;
    *end = plan->ordering.end;
    return !plan->is_grouping && *end != UINT64_MAX;
}

bool pipeline_ranks_by(const struct pipeline *pipeline, uint32_t input) {
    const struct stage_plan *plan = pipeline->plan.stages[0];
    bool is_used = false;
    for (uint32_t i = 0; i < plan->filters_count; i++) {
        is_used |= expression_uses(plan->filters[i], input);
    }
    for (uint32_t i = 0; i < plan->ordering.keys_count; i++) {
        is_used |= plan->ordering.keys[i].column == input;
    }
    return is_used;
}

bool pipeline_rank(const struct pipeline *pipeline, const struct property *values,
                   struct buffer *sort_key) {
    const struct stage_plan *plan = pipeline->plan.stages[0];
    if (!passes_filters(plan, values)) {
        return false;
    }
    ordering_write_key(&plan->ordering, values, sort_key);
    return true;
}

void pipeline_begin_page(struct pipeline *pipeline, uint64_t others_count) {
    struct stage *stage = &pipeline->stages[0];
    ASSERT(stage->rows_count == 0);
    stage->rows_count = others_count;
    stage->rank = stage->plan->ordering.first;
}

/* ---- parts ---- */

/* Appends the next row or record of the first stage. Returns false at the end. */
static bool write_record(struct stage *stage, struct buffer *part) {
    if (stage->grouping != NULL) {
        return grouping_write_record(stage->grouping, part);
    }
    const struct row *row = ordering_take(&stage->ordering);
    if (row == NULL) {
        return false;
    }
    varint_append(part, row->label.length);
    buffer_append_span(part, row->label);
    for (uint32_t i = 0; i < stage->plan->columns->count; i++) {
        property_write(part, &row->values[i]);
    }
    return true;
}

bool pipeline_write_part(struct pipeline *pipeline, struct buffer *part, int64_t *work_left) {
    struct stage *stage = &pipeline->stages[0];
    if (!pipeline->has_begun_part) {
        pipeline->has_begun_part = true;
        varint_append(part, stage->rows_count);
    }
    while (*work_left > 0) {
        const size_t before = part->length;
        if (!write_record(stage, part)) {
            return true;
        }
        *work_left -= VALUE_WORK + (int64_t)((part->length - before) / BYTES_PER_WORK);
    }
    return false;
}

/* Adds the row at the front of `rest` to the ordering. `values` is scratch space for it. */
static bool read_row(struct stage *stage, struct span *rest, struct property *values) {
    struct row row = {.values = values};
    if (!varint_read_span(rest, &row.label)) {
        return false;
    }
    for (uint32_t i = 0; i < stage->plan->columns->count; i++) {
        if (!property_read(rest, &values[i])) {
            return false;
        }
    }
    ordering_add(&stage->ordering, &row);
    return true;
}

bool pipeline_add_part(struct pipeline *pipeline, struct span part) {
    struct stage *stage = &pipeline->stages[0];
    struct property *values = memory_alloc((stage->plan->columns->count + 1) * sizeof(*values));
    uint64_t rows_count;
    bool is_valid = varint_read(&part, &rows_count);
    stage->rows_count += rows_count;
    while (is_valid && part.length != 0) {
        is_valid = stage->grouping != NULL ? grouping_read_record(stage->grouping, &part)
                                           : read_row(stage, &part, values);
    }
    memory_free(values);
    return is_valid;
}

/* ---- results ---- */

/* Whether one of the row's columns with a value has this name. */
static bool has_value(const struct columns *columns, const struct row *row, struct span name) {
    for (uint32_t i = 0; i < columns->count; i++) {
        if (row->values[i].type != PROPERTY_NULL && span_equal(columns->names[i], name)) {
            return name.length != 0;
        }
    }
    return false;
}

/* Writes the fields that LOAD * has packed, except for those that a column shows. Returns their
 * number. */
static size_t reply_packed(struct reply *reply, const struct columns *columns,
                           const struct row *row, struct span packed) {
    size_t count = 0;
    struct span name;
    struct span value;
    while (varint_read_span(&packed, &name) && varint_read_span(&packed, &value)) {
        if (!has_value(columns, row, name)) {
            reply_bulk(reply, name);
            reply_bulk(reply, value);
            count++;
        }
    }
    return count;
}

/* Writes one result. A document omits the fields that it lacks, but a group shows a null key. */
static void reply_row(struct pipeline *pipeline, const struct columns *columns,
                      const struct row *row) {
    struct reply *reply = &pipeline->results;
    const bool is_group = columns != pipeline->plan.stages[0]->columns;
    if (reply->protocol == 3) {
        reply_map(reply, 2);
        reply_status(reply, "extra_attributes");
    }
    const struct reply_mark mark = reply_mark_here(reply);
    size_t count = 0;
    for (uint32_t i = 0; i < columns->count; i++) {
        if (!is_group && pipeline->plan.inputs[i].is_all) {
            count += reply_packed(reply, columns, row, row->values[i].text);
        } else if (is_group ||
                   (row->values[i].type != PROPERTY_NULL && columns->names[i].length != 0)) {
            reply_bulk(reply, columns->names[i]);
            (columns->are_computed[i] ? property_reply : property_reply_exact)(reply,
                                                                               &row->values[i]);
            count++;
        }
    }
    reply_map_at(reply, mark, count);
    if (reply->protocol == 3) {
        reply_status(reply, "values");
        reply_array(reply, 0);
    }
    pipeline->results_count++;
}

/* Passes a row of the current stage to the next stage, or to the reply. Returns the work. */
static int64_t pass_row(struct pipeline *pipeline, const struct row *row) {
    const bool is_last = pipeline->current + 1 == pipeline->plan.stages_count;
    struct stage *target = &pipeline->stages[pipeline->current + !is_last];
    const struct columns *columns = target->plan->columns;
    if (is_last) {
        reply_row(pipeline, columns, row);
    } else {
        stage_add(target, row);
    }
    size_t bytes = 0;
    for (uint32_t i = 0; i < columns->count; i++) {
        bytes += row->values[i].text.length;
    }
    return target->row_work + (int64_t)(bytes / BYTES_PER_WORK);
}

/* Passes on the current stage's next row. Returns false at the end of the stage. */
static bool advance_stage(struct pipeline *pipeline, int64_t *work_left) {
    struct stage *stage = &pipeline->stages[pipeline->current];
    if (stage->grouping != NULL) {
        struct row row;
        const bool has_row = grouping_take(stage->grouping, &row, work_left);
        *work_left -= has_row ? pass_row(pipeline, &row) : 0;
        return has_row;
    }
    if (!ordering_sort(&stage->ordering, work_left)) {
        return true;
    }
    const struct row *row = ordering_take(&stage->ordering);
    *work_left -= VALUE_WORK;
    if (row != NULL && stage->rank++ >= stage->plan->ordering.first) {
        /* A big-endian rank as the label makes the next stage keep this order. */
        char label[sizeof(stage->rank)];
        bytes_store_u64(label, __builtin_bswap64(stage->rank));
        *work_left -= pass_row(
            pipeline, &(struct row){.label = span_of(label, sizeof(label)), .values = row->values});
    }
    return row != NULL;
}

bool pipeline_finish(struct pipeline *pipeline, int protocol, bool may_seal, int64_t *work_left) {
    pipeline->results.protocol = protocol;
    while (*work_left > 0 && pipeline->current < pipeline->plan.stages_count) {
        if (!advance_stage(pipeline, work_left)) {
            release_rows(&pipeline->stages[pipeline->current++]);
        }
    }
    const bool is_done = pipeline->current == pipeline->plan.stages_count;
    if (may_seal && !is_done) {
        reply_seal(&pipeline->results, 0, SEALED_BYTES_MIN);
    }
    return is_done;
}

size_t pipeline_reply_bytes(const struct pipeline *pipeline) {
    return reply_bytes(&pipeline->results);
}

/* The blocks of `results` are copies, so the limits on client memory must count them. */
static void append_results(struct reply *reply, const struct reply *results) {
    reply_append(reply, results);
    reply->private_bytes += results->private_bytes;
    reply->checked_bytes += results->private_bytes;
}

void pipeline_reply_results(struct reply *reply, const struct reply *results, size_t count,
                            int64_t total) {
    if (reply->protocol == 2) {
        reply_array(reply, 1 + count);
        reply_integer(reply, total);
        append_results(reply, results);
        return;
    }
    reply_map(reply, 5);
    reply_status(reply, "attributes");
    reply_array(reply, 0);
    reply_status(reply, "format");
    reply_status(reply, "STRING");
    reply_status(reply, "results");
    reply_array(reply, count);
    append_results(reply, results);
    reply_status(reply, "total_results");
    reply_integer(reply, total);
    reply_status(reply, "warning");
    reply_array(reply, 0);
}

void pipeline_reply(const struct pipeline *pipeline, struct reply *reply) {
    ASSERT(pipeline->current == pipeline->plan.stages_count);
    ASSERT(reply->protocol == pipeline->results.protocol);
    const int64_t total = (int64_t)pipeline->stages[pipeline->current - 1].rows_count;
    pipeline_reply_results(reply, &pipeline->results, pipeline->results_count, total);
}
