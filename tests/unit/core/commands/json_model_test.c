/* Random changes of a document, compared with a simple tree. Along the way the document must
 * survive each form in which it travels: effects, exported commands, pieces, a payload and a held
 * snapshot. TARN_JSON_SEED sets the first seed, and TARN_JSON_SEEDS the number of seeds. */
#include "base/memory.h"
#include "core/commands/families.h"
#include "core/commands/log_export.h"
#include "core/store/image/digest.h"
#include "core/store/json/json_pieces.h"
#include "core/store/json/json_printer.h"
#include "core/store/json/json_type.h"

#include "tests/integration/variables.h"
#include "tests/unit/core/commands/call_harness.h"
#include "tests/unit/unit.h"

#define ROUNDS 12
#define CHANGES_PER_ROUND 150
#define ELEMENTS_AT_ONCE_MAX 200

static const struct command *const families[] = {DATA_COMMAND_FAMILIES, NULL};
static struct call_harness harness;
static struct call_harness follower; /* gets only the exported commands */
static struct call_observer plain_observer;
static struct random dice;
static unsigned long seed;

static size_t below(size_t bound) {
    return (size_t)random_below(&dice, bound);
}

/* ---- the model ---- */

struct model {
    enum json_kind kind;
    size_t name;        /* of a member */
    struct buffer text; /* of a scalar */
    struct model *children;
    size_t count;
};

static void model_free(struct model *model) {
    for (size_t i = 0; i < model->count; i++) {
        model_free(&model->children[i]);
    }
    memory_free(model->children);
    buffer_free(&model->text);
}

static void model_insert(struct model *parent, size_t index, struct model child) {
    parent->children = memory_realloc(parent->children, (parent->count + 1) * sizeof(child));
    memmove(parent->children + index + 1, parent->children + index,
            (parent->count++ - index) * sizeof(child));
    parent->children[index] = child;
}

static void model_remove(struct model *parent, size_t index, size_t count) {
    for (size_t i = 0; i < count; i++) {
        model_free(&parent->children[index + i]);
    }
    parent->count -= count;
    memmove(parent->children + index, parent->children + index + count,
            (parent->count - index) * sizeof(*parent));
}

static void print_name(size_t name, struct buffer *text) {
    buffer_format(text, "\"%s%0*zu\"", name % 7 == 0 ? "\\\"\\n\\\\" : "",
                  name % 499 == 0 ? 3000 : 1, name);
}

static void model_print(const struct model *model, struct buffer *text) {
    static const char *const brackets[] = {"", "", "", "", "\"\"", "[]", "{}"};
    const size_t bracket = model->kind >= JSON_STRING;
    buffer_append(text, brackets[model->kind], bracket);
    buffer_append_span(text, buffer_span(&model->text));
    for (size_t i = 0; i < model->count; i++) {
        buffer_append(text, ",", i > 0);
        if (model->kind == JSON_OBJECT) {
            print_name(model->children[i].name, text);
            buffer_append_byte(text, ':');
        }
        model_print(&model->children[i], text);
    }
    buffer_append(text, brackets[model->kind] + 1, bracket);
}

static struct model random_value(size_t size);

/* `size` is about the number of values or characters. Each value gets a name of its own. */
static struct model random_of_kind(enum json_kind kind, size_t size) {
    static const char *const characters[] = {"plain", "é", "😀", "\\\\", "\\u0001", "\\\""};
    struct model model = {.kind = kind, .name = below(SIZE_MAX) >> 16};
    if (kind < JSON_NUMBER) {
        buffer_append_span(&model.text, json_word(kind));
    } else if (kind == JSON_NUMBER) {
        buffer_format(&model.text, "%zu", below((size_t)1 << below(20)));
    }
    for (size_t i = 0; kind == JSON_STRING && i < 4 * size; i++) {
        buffer_append_string(&model.text, characters[below(UNIT_COUNT(characters))]);
    }
    if (json_is_container(kind)) {
        const size_t count = below(2) == 0 || size < 3 ? size : 1 + below(3);
        model.children = memory_alloc((count + 1) * sizeof(model));
        while (model.count < count) {
            model.children[model.count++] = random_value(size / count - 1);
        }
    }
    return model;
}

static struct model random_value(size_t size) {
    return random_of_kind((enum json_kind)(size == 0 ? below(7) : JSON_STRING + below(3)), size);
}

static size_t random_size(void) {
    return below(below(25) == 0 ? 6000 : below(4) == 0 ? 300 : 4);
}

/* ---- commands ---- */

/* The arguments behind the key. The first one is the path. */
struct arguments {
    struct buffer words[ELEMENTS_AT_ONCE_MAX + 2];
    uint32_t count;
};

static struct buffer *next_word(struct arguments *arguments) {
    return &arguments->words[arguments->count++];
}

static void run(const char *name, const char *key, struct arguments *arguments) {
    struct span args[UNIT_COUNT(arguments->words) + 2] = {span_of_string(name),
                                                          span_of_string(key)};
    for (uint32_t i = 0; i < arguments->count; i++) {
        args[2 + i] = buffer_span(&arguments->words[i]);
    }
    const char *reply = call_harness_run(&harness, args, 2 + arguments->count);
    ck_assert_msg(harness.effects_count > 0, "TARN_JSON_SEED=%lu: %s: %.99s", seed, name, reply);
    for (uint32_t i = 0; i < arguments->count; i++) {
        buffer_free(&arguments->words[i]);
    }
}

static void set_whole(const char *key, const struct model *model) {
    struct arguments arguments = {.count = 0};
    buffer_append_byte(next_word(&arguments), '$');
    model_print(model, next_word(&arguments));
    run("JSON.SET", key, &arguments);
}

static void export_effect(void *context, const struct call *call, const struct place *place,
                          const struct effect *effect) {
    struct buffer commands = BUFFER_EMPTY;
    plain_observer.effect(context, call, place, effect);
    log_export_commands(&(struct log_export){.database = 0},
                        &(struct effect_record){.effect = *effect, .key = place->key}, &commands);
    buffer_append_byte(&commands, '\0');
    for (const char *at = commands.bytes; *at == '*';) {
        struct span args[CALL_HARNESS_ARGS_MAX];
        const uint32_t count = (uint32_t)strtoul(at + 1, NULL, 10);
        at = strchr(at, '$');
        for (uint32_t i = 0; i < count; i++) {
            at = call_harness_bulk(at, &args[i]);
        }
        call_harness_run(&follower, args, count);
    }
    buffer_free(&commands);
}

/* ---- changes: each one changes the model, adds arguments, and returns the command's name ---- */

static struct model *step_to(struct model *parent, size_t index, struct arguments *arguments) {
    buffer_append_byte(arguments->words, '[');
    if (parent->kind == JSON_OBJECT) {
        print_name(parent->children[index].name, arguments->words);
    } else {
        buffer_format(arguments->words, "%zu", index);
    }
    buffer_append_byte(arguments->words, ']');
    return &parent->children[index];
}

static const char *replace(struct model *model, struct arguments *arguments) {
    const size_t name = model->name;
    model_free(model);
    *model = random_value(random_size());
    model->name = name;
    model_print(model, next_word(arguments));
    return "JSON.SET";
}

static const char *change_string(struct model *string, struct arguments *arguments) {
    struct model suffix = random_of_kind(JSON_STRING, random_size());
    buffer_append_span(&string->text, buffer_span(&suffix.text));
    model_print(&suffix, next_word(arguments));
    model_free(&suffix);
    return "JSON.STRAPPEND";
}

static const char *change_array(struct model *array, struct arguments *arguments) {
    const bool appends = below(4) == 0;
    const size_t index = appends ? array->count : below(array->count + 1);
    if (!appends) {
        buffer_format(next_word(arguments), "%zu", index);
    }
    if (index < array->count && below(3) == 0) {
        model_remove(array, index, 1);
        return "JSON.ARRPOP";
    }
    if (index < array->count && below(10) == 0) {
        const size_t last = index + below(array->count - index);
        buffer_format(next_word(arguments), "%zu", last);
        model_remove(array, last + 1, array->count - last - 1);
        model_remove(array, 0, index);
        return "JSON.ARRTRIM";
    }
    const size_t count = 1 + below(below(2) == 0 ? ELEMENTS_AT_ONCE_MAX : 2);
    for (size_t i = 0; i < count; i++) {
        model_insert(array, index + i, random_value(i == 1 ? random_size() : 0));
        model_print(&array->children[index + i], next_word(arguments));
    }
    return appends ? "JSON.ARRAPPEND" : "JSON.ARRINSERT";
}

static const char *change_object(struct model *object, struct arguments *arguments) {
    const size_t index = below(object->count + 1);
    if (index == object->count || below(2) == 0) {
        model_insert(object, object->count, random_value(0));
        return replace(step_to(object, object->count - 1, arguments), arguments);
    }
    if (below(4) != 0) {
        step_to(object, index, arguments);
        model_remove(object, index, 1);
        return "JSON.DEL";
    }
    const size_t count = 1 + below(object->count - index);
    struct buffer *patch = next_word(arguments);
    for (size_t i = 0; i < count; i++) {
        buffer_append_byte(patch, i == 0 ? '{' : ',');
        print_name(object->children[index + i].name, patch);
        buffer_append_string(patch, i + 1 == count ? ":null}" : ":null");
    }
    model_remove(object, index, count);
    return "JSON.MERGE";
}

/* The root keeps its children, so the key stays. */
static void change_somewhere(struct model *model) {
    struct arguments arguments = {.count = 0};
    buffer_append_byte(next_word(&arguments), '$');
    do {
        model = step_to(model, below(model->count), &arguments);
    } while (model->count > 0 && below(3) != 0);
    const char *name = model->kind < JSON_STRING || below(40) == 0 ? replace(model, &arguments)
                       : model->kind == JSON_STRING ? change_string(model, &arguments)
                       : model->kind == JSON_ARRAY  ? change_array(model, &arguments)
                                                    : change_object(model, &arguments);
    run(name, "k", &arguments);
}

/* ---- checks ---- */

static void expect_text(struct json_value value, const struct buffer *expected, const char *what) {
    struct buffer text = BUFFER_EMPTY;
    json_print(&value, &text);
    ck_assert_msg(span_equal(buffer_span(&text), buffer_span(expected)) &&
                      json_text_bytes(&value) == text.length,
                  "TARN_JSON_SEED=%lu: %s differs", seed, what);
    buffer_free(&text);
}

static void add_piece(struct span name, struct span value, void *builder) {
    ck_assert_uint_lt(value.length, 3 * JSON_PIECE_BYTES);
    ck_assert(json_type.is_element(name, value));
    ck_assert_int_eq(builder_add(builder, name, value), VALUE_DECODED);
}

static void sum_piece(struct span name, struct span value, void *sum) {
    *(uint64_t *)sum += digest_element(VALUE_JSON, name, value, 1);
}

static uint64_t digest_of(const struct entry *entry) {
    uint64_t sum = json_type.count(entry);
    value_each(entry, sum_piece, &sum);
    return sum;
}

static void expect_all_forms(struct store *store, const struct buffer *text) {
    const struct entry *entry = call_harness_entry(&harness, "k");
    expect_text(json_root(entry), text, "the document");
    expect_text(json_root(call_harness_entry(&follower, "k")), text, "the export");

    struct builder builder;
    builder_open(&builder, store, VALUE_JSON);
    value_each(entry, add_piece, &builder);
    expect_text(json_root(table_cell_element(builder.cell)), text, "the sum of the pieces");
    builder_finish(&builder, VALUE_DAMAGED, NULL);

    call_harness_line(&harness, "COPY k copy REPLACE");
    expect_text(json_root(call_harness_entry(&harness, "copy")), text, "the payload");
    ck_assert_uint_eq(digest_of(entry), digest_of(call_harness_entry(&harness, "copy")));
}

/* `text` is the model's text, before and after. */
static void run_round(struct store *store, struct model *model, struct buffer *text) {
    struct json_value held = json_root(call_harness_entry(&harness, "k"));
    held.tree = held.tree != NULL && below(3) != 0 ? json_tree_share(store, held.tree) : NULL;
    for (int i = 0; i < CHANGES_PER_ROUND; i++) {
        change_somewhere(model);
    }
    if (held.tree != NULL) {
        expect_text(held, text, "the snapshot");
        while (!json_type.free(store, held.tree, &(size_t){3})) {
        }
    }
    buffer_clear(text);
    model_print(model, text);
    expect_all_forms(store, text);
}

/* Gives both keys a tiny value, and returns the memory in use. */
static size_t shrink(struct store *store) {
    call_harness_line(&harness, "JSON.MSET k $ 0 copy $ 0");
    store_bury_step(store, SIZE_MAX);
    return store->heap.used_bytes;
}

static void run_seed(struct store *store) {
    const size_t empty_bytes = shrink(store);
    struct buffer text = BUFFER_EMPTY;
    random_seed(&dice, seed);
    struct model model = {.kind = below(2) == 0 ? JSON_ARRAY : JSON_OBJECT};
    for (size_t i = 0; i < 6; i++) {
        model_insert(&model, i,
                     random_of_kind((enum json_kind)(JSON_STRING + i % 3), seed % 2 * 3000));
    }
    model_print(&model, &text);
    set_whole("k", &model);
    for (int i = 0; i < ROUNDS; i++) {
        run_round(store, &model, &text);
    }
    ck_assert_ptr_null(call_harness_difference(&harness));
    ck_assert_uint_eq(shrink(store), empty_bytes);
    model_free(&model);
    buffer_free(&text);
}

START_TEST(random_changes_agree_with_a_simple_tree_in_every_form) {
    call_harness_open(&harness, families, 1);
    call_harness_open(&follower, families, 1);
    plain_observer = harness.environment.observer;
    harness.environment.observer.effect = export_effect;
    seed = variable_number("TARN_JSON_SEED", 1);
    for (unsigned long left = variable_number("TARN_JSON_SEEDS", 2); left > 0; left--, seed++) {
        run_seed(harness.keyspace->stores[0]);
    }
    call_harness_close(&harness);
    call_harness_close(&follower);
}
END_TEST

int main(void) {
    const TTest *tests[] = {random_changes_agree_with_a_simple_tree_in_every_form};
    return unit_run(unit_suite("json model", tests, UNIT_COUNT(tests)));
}
