/* The steps of FT.AGGREGATE, on rows that the test supplies. */
#include "core/search/aggregate/pipeline.h"

#include "base/random.h"
#include "core/search/aggregate/plan.h"
#include "tests/unit/unit.h"

#include <stdio.h>

#define ARGS_MAX 64
#define SHARDS 3
#define RANDOM_ROWS 3000

struct sample {
    const char *color; /* or NULL */
    double price;
};

static const struct sample samples[] = {
    {"red", 1.5}, {"blue", 4}, {"red", 2.5}, {NULL, 7}, {"blue", 4}, {"red", 11},
};

static struct index_definition *definition;
static struct vector_clause vector;
static struct buffer text;

static const char *terminated(struct buffer *buffer) {
    buffer_append_byte(buffer, '\0');
    return buffer->bytes;
}

/* Splits at spaces. */
static uint32_t split(const char *words, struct span *args) {
    uint32_t count = 0;
    struct span rest = span_of_string(words);
    while (span_take_until(&rest, ' ', &args[count])) {
        count++;
    }
    args[count] = rest;
    return count + (rest.length != 0);
}

/* Returns NULL, with the error in `text`, if the steps are invalid. */
static struct pipeline *parse(const char *steps) {
    struct span args[ARGS_MAX];
    const uint32_t count = split(steps, args);
    struct pipeline *pipeline = pipeline_new();
    enum pipeline_parsing state = PIPELINE_PARSED;
    buffer_clear(&text);
    for (uint32_t at = 0; at < count && state == PIPELINE_PARSED;) {
        state = pipeline_parse_step(pipeline, args, count, &at, &text);
    }
    if (state != PIPELINE_PARSED || !pipeline_end_parsing(pipeline, definition, &vector, &text)) {
        pipeline_free(pipeline);
        return NULL;
    }
    return pipeline;
}

static void add(struct pipeline *pipeline, size_t number, const struct sample *sample) {
    char key[NUMBER_TEXT_BYTES_MAX];
    const struct span key_span = span_of(key, number_format_unsigned(key, number));
    struct property values[ARGS_MAX] = {0};
    size_t count;
    const struct pipeline_input *inputs = pipeline_inputs(pipeline, &count);
    for (size_t i = 0; i < count; i++) {
        if (span_is(inputs[i].source, "price") || span_equal(inputs[i].source, vector.alias)) {
            values[i] = property_of_number(sample->price);
        } else if (span_is(inputs[i].source, "__key")) {
            values[i] = property_of_text(key_span);
        } else if (span_is(inputs[i].source, "size")) {
            const char *const sizes[2][2] = {{"small", "XL"}, {"small", "xl"}};
            values[i] = property_of_text(span_of_string(sizes[inputs[i].is_sort_text][number % 2]));
        } else if (span_is(inputs[i].source, "color") && sample->color != NULL) {
            values[i] = property_of_text(span_of_string(sample->color));
        }
    }
    pipeline_add(pipeline, key_span, values);
}

/* Frees the pipeline, and returns its reply with one space after each value. "*" begins a row. */
static const char *finish(struct pipeline *pipeline, int64_t step_work) {
    for (int64_t work = step_work; !pipeline_finish(pipeline, 2, true, &work);) {
        work = step_work;
    }
    struct reply reply;
    reply_init(&reply, 2);
    pipeline_reply(pipeline, &reply);
    buffer_clear(&text);
    struct span rest = buffer_span(&reply.buffer);
    struct span line;
    span_take_line(&rest, &line);
    while (span_take_line(&rest, &line)) {
        if (line.bytes[0] != '$' || line.bytes[1] == '-') {
            buffer_append_span(&text, line.bytes[0] == '*' ? span_of("*", 1) : line);
            buffer_append_byte(&text, ' ');
        }
    }
    reply_free(&reply);
    pipeline_free(pipeline);
    return terminated(&text);
}

static const char *run(const char *steps) {
    struct pipeline *pipeline = parse(steps);
    if (pipeline == NULL) {
        return terminated(&text);
    }
    for (size_t i = UNIT_COUNT(samples); i-- > 0;) {
        add(pipeline, i, &samples[i]);
    }
    return finish(pipeline, 1);
}

START_TEST(reducers_summarize_each_group) {
    ck_assert_str_eq(
        run("GROUPBY 1 @color REDUCE COUNT 0 AS n REDUCE SUM 1 price AS s REDUCE MIN 1 "
            "@price AS l REDUCE MAX 1 @price AS h REDUCE COUNT_DISTINCT 1 @price AS d "
            "REDUCE QUANTILE 2 @price 0.5 AS q SORTBY 1 @color"),
        ":3 * color blue n 2 s 8 l 4 h 4 d 1 q 4 * color red n 3 s 15 l 1.5 h 11 d 3 "
        "q 2.5 * color $-1 n 1 s 7 l 7 h 7 d 1 q 7 ");
    ck_assert_str_eq(run("GROUPBY 0 REDUCE AVG 1 @price REDUCE STDDEV 1 @price AS d"),
                     ":1 * __generated_aliasavgprice 5 d 3.47850542619 ");
}
END_TEST

START_TEST(steps_apply_in_their_order) {
    ck_assert_str_eq(run("LOAD 3 __key AS k SORTBY 2 @price DESC LIMIT 1 3"),
                     ":6 * k 3 price 7 * k 1 price 4 * k 4 price 4 ");
    ck_assert_str_eq(run("SORTBY 2 @price DESC MAX 3 FILTER @price<10"), ":2 * price 7 * price 4 ");
    ck_assert_str_eq(run("FILTER @price<10 LIMIT 0 1 SORTBY 2 @price DESC"), ":5 * price 7 ");
    ck_assert_str_eq(run("GROUPBY 1 @color REDUCE COUNT 0 AS n GROUPBY 0 REDUCE MAX 1 @n AS m"),
                     ":1 * m 3 ");
    ck_assert_str_eq(run("LIMIT 0 0"), ":6 ");
}
END_TEST

START_TEST(nearest_neighbors_come_first_without_sortby) {
    vector = (struct vector_clause){.kind = VECTOR_CLAUSE_KNN, .alias = SPAN_LITERAL("d")};
    ck_assert_str_eq(run("LOAD 1 __key LIMIT 0 2"), ":6 * d 1.5 __key 0 * d 2.5 __key 2 ");
    ck_assert_str_eq(run("SORTBY 2 @d DESC MAX 1"), ":6 * d 11 ");
    vector = (struct vector_clause){0};
}
END_TEST

START_TEST(a_sortable_field_has_its_sort_text_until_it_is_loaded) {
    ck_assert_str_eq(run("SORTBY 2 @size DESC MAX 1"), ":6 * size xl ");
    ck_assert_str_eq(run("SORTBY 2 @size DESC MAX 1 LOAD 1 @size"), ":6 * size XL ");
    ck_assert_str_eq(run("LOAD 1 @size SORTBY 2 @size DESC MAX 1"), ":6 * size small ");
    ck_assert_str_eq(run("SORTBY 1 @size MAX 1 LOAD *"), ":6 * size XL ");
}
END_TEST

START_TEST(the_steps_together_have_a_size_limit) {
    struct buffer steps = BUFFER_EMPTY;
    buffer_format(&steps, "FILTER %0*d", (int)PLAN_BYTES_MAX / 2, 0);
    ck_assert_str_eq(run(terminated(&steps)), ":0 ");
    steps.length--;
    buffer_format(&steps, " FILTER %0*d", (int)PLAN_BYTES_MAX / 2, 0);
    ck_assert_str_eq(run(terminated(&steps)),
                     "An aggregation is limited to 64 steps with 1048576 bytes in total");
    buffer_free(&steps);
}
END_TEST

START_TEST(filters_follow_precedence_and_skip_missing_values) {
    static const struct {
        const char *expression;
        int matches;
    } rows[] = {
        {"@color=='red'&&@price<2||@price==7", 2},
        {"@color=='red'&&(@price<2||@price==7)", 1},
        {"!exists(@color)", 1},
        {"@color!=\"r\\ed\"", 2},
        {"@color<'z'", 5},
        {"@price-1*2==2^2^0", 2},
        {"-@price<=-7e+0", 2},
        {"@price=='4.0'", 2},
        {"@color+1>0", 0},
        /* One row has no color, and its price is 7. */
        {"!(@color=='red')", 2},
        {"!@color", 0},
        {"!(@color=='green'||@price>7)", 4},
        {"!(@color=='green'&&@price>7)", 6},
        {"@color!='red'&&@price==7", 0},
        {"@color==NULL", 1},
        {"NULL!=@color", 5},
        {"!(@color<NULL)||NULL", 0},
    };
    for (size_t i = 0; i < UNIT_COUNT(rows); i++) {
        char steps[128];
        char expected[16];
        (void)snprintf(steps, sizeof(steps), "FILTER %s LIMIT 0 0", rows[i].expression);
        (void)snprintf(expected, sizeof(expected), ":%d ", rows[i].matches);
        ck_assert_msg(strcmp(run(steps), expected) == 0, "%s: %s", steps, text.bytes);
    }
}
END_TEST

START_TEST(an_error_names_its_cause) {
    ck_assert_str_eq(run("GROUPBY 1 @shape"), "Property `shape` not loaded nor in schema");
    ck_assert_str_eq(run("GROUPBY 0 SORTBY 1 @price"),
                     "Property `price` not loaded nor in pipeline");
    ck_assert_str_eq(run("GROUPBY 0 REDUCE TOLIST 1 @color"),
                     "The reducer 'TOLIST' is not supported");
    ck_assert_str_eq(run("FILTER upper(@color)"),
                     "The function 'upper' is not supported in FILTER");
    ck_assert_str_eq(run("FILTER (@price>1"), "Syntax error at offset 9 near ''");
    ck_assert_str_eq(run("LOAD 2 @price"), "Bad arguments for LOAD");
    char nested[512] = "FILTER ";
    memset(nested + strlen(nested), '(', 200);
    ck_assert_str_eq(run(nested), "The FILTER expression is nested more than 128 levels deep");
}
END_TEST

/* Passes a shard's part to the entry node, and frees the shard's pipeline. */
static void send_part(struct pipeline *shard, struct pipeline *entry) {
    struct buffer part = BUFFER_EMPTY;
    for (int64_t work = 1; !pipeline_write_part(shard, &part, &work);) {
        work = 1;
    }
    ck_assert(pipeline_add_part(entry, buffer_span(&part)));
    buffer_free(&part);
    pipeline_free(shard);
}

START_TEST(shards_give_the_result_of_one_server) {
    static const char *const colors[] = {"red", "blue", "", NULL};
    static const char *const plans[] = {
        "GROUPBY 1 @color REDUCE SUM 1 @price REDUCE STDDEV 1 @price REDUCE MIN 1 @price REDUCE "
        "MAX "
        "1 @price REDUCE COUNT_DISTINCT 1 @price REDUCE QUANTILE 2 @price 0.9 REDUCE COUNT 0",
        "GROUPBY 1 @price REDUCE COUNT 0 AS n SORTBY 2 @n DESC LIMIT 5 50",
        "LOAD 1 __key FILTER @price>0 SORTBY 3 @color DESC @price LIMIT 100 200",
        "LOAD 2 __key color LIMIT 7 30",
    };
    struct random random;
    random_seed(&random, 1);
    for (size_t plan = 0; plan < UNIT_COUNT(plans); plan++) {
        struct pipeline *one = parse(plans[plan]);
        struct pipeline *shards[SHARDS] = {parse(plans[plan]), parse(plans[plan]),
                                           parse(plans[plan])};
        for (size_t i = 0; i < RANDOM_ROWS; i++) {
            /* Large values that cancel would show the order of a plain sum. */
            struct sample sample = {colors[i / 2 % UNIT_COUNT(colors)],
                                    (double)random_below(&random, 500) / 7};
            sample.price += i % 100 >= 2 ? 0 : i % 2 == 0 ? 1e13 : -1e13;
            add(one, i, &sample);
            add(shards[random_below(&random, SHARDS)], i, &sample);
        }
        struct pipeline *entry = parse(plans[plan]);
        for (size_t i = 0; i < SHARDS; i++) {
            send_part(shards[i], entry);
        }
        struct buffer expected = BUFFER_EMPTY;
        buffer_append_string(&expected, finish(one, INT32_MAX));
        ck_assert_uint_gt(expected.length, 200);
        ck_assert(strcmp(finish(entry, 1), terminated(&expected)) == 0);
        buffer_free(&expected);
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        reducers_summarize_each_group,
        steps_apply_in_their_order,
        nearest_neighbors_come_first_without_sortby,
        a_sortable_field_has_its_sort_text_until_it_is_loaded,
        the_steps_together_have_a_size_limit,
        filters_follow_precedence_and_skip_missing_values,
        an_error_names_its_cause,
        shards_give_the_result_of_one_server,
    };
    struct span args[ARGS_MAX];
    index_source_write(&text, args,
                       split("SCHEMA color TAG price NUMERIC size TAG SORTABLE", args));
    struct buffer error = BUFFER_EMPTY;
    definition = index_definition_parse(span_of_string("shop"), buffer_span(&text), &error);
    const int status = unit_run(unit_suite("pipeline", tests, UNIT_COUNT(tests)));
    index_definition_release(definition);
    buffer_free(&text);
    return status;
}
