/* Error texts are RediSearch's where it has one, and so have no ERR prefix. */
#include "core/search/syntax/index_definition.h"

#include "base/memory.h"
#include "base/numbers.h"
#include "base/protocol/resp_command.h"
#include "core/search/syntax/case_folding.h"
#include "core/search/syntax/syntax_error.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#define NO_ARGUMENT "Expected an argument, but none provided"
#define WRONG_TYPE "Could not convert argument to expected type"
#define OUT_OF_BOUNDS "Value is outside acceptable bounds"
#define UNKNOWN_VALUE "Unknown argument"

static const struct span default_stop_words[] = {
    SPAN_LITERAL("a"),    SPAN_LITERAL("an"),    SPAN_LITERAL("and"),   SPAN_LITERAL("are"),
    SPAN_LITERAL("as"),   SPAN_LITERAL("at"),    SPAN_LITERAL("be"),    SPAN_LITERAL("but"),
    SPAN_LITERAL("by"),   SPAN_LITERAL("for"),   SPAN_LITERAL("if"),    SPAN_LITERAL("in"),
    SPAN_LITERAL("into"), SPAN_LITERAL("is"),    SPAN_LITERAL("it"),    SPAN_LITERAL("no"),
    SPAN_LITERAL("not"),  SPAN_LITERAL("of"),    SPAN_LITERAL("on"),    SPAN_LITERAL("or"),
    SPAN_LITERAL("such"), SPAN_LITERAL("that"),  SPAN_LITERAL("the"),   SPAN_LITERAL("their"),
    SPAN_LITERAL("then"), SPAN_LITERAL("there"), SPAN_LITERAL("these"), SPAN_LITERAL("they"),
    SPAN_LITERAL("this"), SPAN_LITERAL("to"),    SPAN_LITERAL("was"),   SPAN_LITERAL("will"),
    SPAN_LITERAL("with"),
};

/* What RediSearch knows and Tarn does not implement. Each list ends with NULL. */
static const char *const unsupported_index_options[] = {
    "FILTER",   "LANGUAGE_FIELD", "SCORE_FIELD", "PAYLOAD_FIELD",   "TEMPORARY", "NOOFFSETS",
    "NOFIELDS", "NOFREQS",        "INDEXALL",    "SKIPINITIALSCAN", "ASYNC",     NULL};
static const char *const unsupported_field_types[] = {"GEO", "GEOSHAPE", NULL};
static const char *const unsupported_field_options[] = {"PHONETIC", "INDEXMISSING", "INDEXEMPTY",
                                                        NULL};
static const char *const unsupported_vector_types[] = {"FLOAT64", "FLOAT16", "BFLOAT16",
                                                       "INT8",    "UINT8",   NULL};

/* The arguments that have not been parsed yet. Parsing functions return false after an error. */
struct reader {
    const struct span *args;
    size_t left;
    struct index_definition *definition;
    struct buffer *error;
};

/* ---- arguments ---- */

static struct span take(struct reader *reader) {
    ASSERT(reader->left > 0);
    reader->left--;
    return *reader->args++;
}

static bool take_keyword(struct reader *reader, const char *keyword) {
    if (reader->left == 0 || !span_is(reader->args[0], keyword)) {
        return false;
    }
    take(reader);
    return true;
}

/* Returns the keyword that the next argument equals, or NULL. */
static const char *peek_any(const struct reader *reader, const char *const *keywords) {
    while (*keywords != NULL && (reader->left == 0 || !span_is(reader->args[0], *keywords))) {
        keywords++;
    }
    return *keywords;
}

static bool fail_option(struct reader *reader, const char *option, const char *reason) {
    return syntax_error(reader->error, "Bad arguments for %s: %s", option, reason);
}

static bool take_value(struct reader *reader, const char *option, struct span *value) {
    *value = reader->left == 0 ? span_of("", 0) : reader->args[0];
    if (reader->left == 0) {
        return fail_option(reader, option, NO_ARGUMENT);
    }
    take(reader);
    return true;
}

static bool take_integer(struct reader *reader, const char *option, int64_t min, uint64_t *value) {
    struct span text;
    int64_t number;
    if (!take_value(reader, option, &text)) {
        return false;
    }
    if (!number_parse(text, &number)) {
        return fail_option(reader, option, WRONG_TYPE);
    }
    *value = (uint64_t)number;
    return number >= min || fail_option(reader, option, OUT_OF_BOUNDS);
}

/* Takes a finite number that is not negative. */
static bool take_double(struct reader *reader, const char *option, double *value) {
    struct span text;
    return take_value(reader, option, &text) &&
           (number_parse_double(text, value) || fail_option(reader, option, WRONG_TYPE)) &&
           ((isfinite(*value) && *value >= 0) || fail_option(reader, option, OUT_OF_BOUNDS));
}

/* Takes a count and that many arguments, and makes `list` a reader of those. */
static bool take_list(struct reader *reader, const char *option, size_t count_max,
                      struct reader *list) {
    uint64_t count = 0;
    if (!take_integer(reader, option, 0, &count)) {
        return false;
    }
    if (count > reader->left) {
        return fail_option(reader, option, NO_ARGUMENT);
    }
    if (count > count_max) {
        return syntax_error(reader->error, "%s is limited to %zu values", option, count_max);
    }
    *list = *reader;
    list->left = count;
    reader->args += count;
    reader->left -= count;
    return true;
}

/* ---- options of the index ---- */

static int compare_spans(const void *one, const void *other) {
    return span_compare(*(const struct span *)one, *(const struct span *)other);
}

static bool parse_key_type(struct reader *reader) {
    struct span type;
    if (!take_value(reader, "ON", &type)) {
        return false;
    }
    reader->definition->is_on_json = span_is(type, "JSON");
    return reader->definition->is_on_json || span_is(type, "HASH") ||
           syntax_error(reader->error, "Invalid rule type: %.*s", SYNTAX_SHOWN(type));
}

static bool parse_prefixes(struct reader *reader) {
    struct index_definition *definition = reader->definition;
    struct reader list = {.left = 0};
    if (!take_list(reader, "PREFIX", INDEX_PREFIXES_MAX, &list)) {
        return false;
    }
    if (list.left > 0) {
        memory_free(definition->prefixes);
        definition->prefixes = memory_copy(list.args, list.left * sizeof(struct span));
        definition->prefixes_count = (uint32_t)list.left;
    }
    return true;
}

static void free_stop_words(struct index_definition *definition) {
    if (definition->has_own_stop_words) {
        memory_free((void *)definition->stop_words);
        buffer_free(&definition->stop_word_bytes);
    }
}

static bool parse_stop_words(struct reader *reader) {
    struct index_definition *definition = reader->definition;
    struct reader list = {.left = 0};
    if (!take_list(reader, "STOPWORDS", INDEX_STOP_WORDS_MAX, &list)) {
        return false;
    }
    free_stop_words(definition);
    struct buffer *bytes = &definition->stop_word_bytes;
    struct span *words = memory_alloc((list.left + 1) * sizeof(struct span));
    buffer_reserve(bytes, 1); /* so that empty words have an address */
    for (size_t i = 0; i < list.left; i++) {
        const size_t start = bytes->length;
        case_fold_append(bytes, list.args[i]);
        words[i].length = bytes->length - start;
    }
    for (size_t i = 0, start = 0; i < list.left; start += words[i++].length) {
        words[i].bytes = bytes->bytes + start;
    }
    qsort(words, list.left, sizeof(struct span), compare_spans);
    uint32_t count = 0;
    for (size_t i = 0; i < list.left; i++) {
        if (count == 0 || !span_equal(words[count - 1], words[i])) {
            words[count++] = words[i];
        }
    }
    definition->has_own_stop_words = true;
    definition->stop_words = words;
    definition->stop_words_count = count;
    return true;
}

static bool parse_language(struct reader *reader) {
    struct span language;
    return take_value(reader, "LANGUAGE", &language) &&
           (span_is(language, "english") ||
            syntax_error(reader->error, "LANGUAGE `%.*s` is not supported. Use english",
                         SYNTAX_SHOWN(language)));
}

static bool parse_score(struct reader *reader) {
    double *score = &reader->definition->score;
    struct span text;
    return take_value(reader, "SCORE", &text) &&
           ((number_parse_double(text, score) && *score >= 0 && *score <= 1) ||
            syntax_error(reader->error, "Invalid score"));
}

static bool parse_index_option(struct reader *reader) {
    if (take_keyword(reader, "ON")) {
        return parse_key_type(reader);
    }
    if (take_keyword(reader, "PREFIX")) {
        return parse_prefixes(reader);
    }
    if (take_keyword(reader, "STOPWORDS")) {
        return parse_stop_words(reader);
    }
    if (take_keyword(reader, "LANGUAGE")) {
        return parse_language(reader);
    }
    if (take_keyword(reader, "SCORE")) {
        return parse_score(reader);
    }
    /* These two only save memory or lift a limit in RediSearch. */
    if (take_keyword(reader, "NOHL") || take_keyword(reader, "MAXTEXTFIELDS")) {
        return true;
    }
    const char *unsupported = peek_any(reader, unsupported_index_options);
    if (unsupported != NULL) {
        return syntax_error(reader->error, "The option %s of FT.CREATE is not supported",
                            unsupported);
    }
    return syntax_error(reader->error, "Unknown argument `%.*s`", SYNTAX_SHOWN(reader->args[0]));
}

/* ---- vector fields ---- */

struct vector_options {
    struct index_field *field;
    const char *algorithm;
    bool has_type;
    bool has_metric;
};

static bool parse_vector_type(struct reader *reader, const char *option) {
    const char *unsupported = peek_any(reader, unsupported_vector_types);
    if (unsupported != NULL) {
        return syntax_error(reader->error, "The vector type %s is not supported. Use FLOAT32",
                            unsupported);
    }
    struct span type;
    return take_value(reader, option, &type) &&
           (span_is(type, "FLOAT32") || fail_option(reader, option, UNKNOWN_VALUE));
}

static bool parse_dimensions(struct reader *reader, const char *option,
                             struct vector_format *format) {
    uint64_t dimensions = 0;
    if (!take_integer(reader, option, 1, &dimensions)) {
        return false;
    }
    format->dimensions = (uint32_t)dimensions;
    return dimensions <= INDEX_DIMENSIONS_MAX ||
           syntax_error(reader->error, "DIM is limited to %d", INDEX_DIMENSIONS_MAX);
}

static bool parse_metric(struct reader *reader, const char *option, struct vector_format *format) {
    struct span name;
    if (!take_value(reader, option, &name)) {
        return false;
    }
    format->metric = span_is(name, "IP")       ? VECTOR_IP
                     : span_is(name, "COSINE") ? VECTOR_COSINE
                                               : VECTOR_L2;
    return format->metric != VECTOR_L2 || span_is(name, "L2") ||
           fail_option(reader, option, UNKNOWN_VALUE);
}

static bool parse_vector_option(struct reader *reader, struct vector_options *options) {
    struct index_field *field = options->field;
    const bool is_hnsw = field->vector.is_approximate;
    const struct span name = take(reader);
    char option[64];
    snprintf(option, sizeof(option), "vector similarity %s index `%.*s`", options->algorithm,
             SYNTAX_SHOWN(name));
    uint64_t unused;
    if (span_is(name, "TYPE")) {
        options->has_type = true;
        return parse_vector_type(reader, option);
    }
    if (span_is(name, "DIM")) {
        return parse_dimensions(reader, option, &field->vector);
    }
    if (span_is(name, "DISTANCE_METRIC")) {
        options->has_metric = true;
        return parse_metric(reader, option, &field->vector);
    }
    if (span_is(name, "INITIAL_CAP")) {
        return take_integer(reader, option, 0, &unused);
    }
    if (!is_hnsw && span_is(name, "BLOCK_SIZE")) {
        return take_integer(reader, option, 1, &unused);
    }
    if (is_hnsw && span_is(name, "M")) {
        return take_integer(reader, option, 1, &field->tuning.m);
    }
    if (is_hnsw && span_is(name, "EF_CONSTRUCTION")) {
        return take_integer(reader, option, 1, &field->tuning.ef_construction);
    }
    if (is_hnsw && span_is(name, "EF_RUNTIME")) {
        return take_integer(reader, option, 1, &field->tuning.ef_runtime);
    }
    if (is_hnsw && span_is(name, "EPSILON")) {
        return take_double(reader, option, &field->tuning.epsilon);
    }
    return syntax_error(reader->error, "Bad arguments for algorithm %s: %.*s", options->algorithm,
                        SYNTAX_SHOWN(name));
}

static bool parse_vector(struct reader *reader, struct index_field *field) {
    if (take_keyword(reader, "SVS-VAMANA")) {
        return syntax_error(reader->error,
                            "The algorithm SVS-VAMANA is not supported. Use FLAT or HNSW");
    }
    struct span algorithm;
    if (!take_value(reader, "vector similarity algorithm", &algorithm)) {
        return false;
    }
    field->vector.is_approximate = span_is(algorithm, "HNSW");
    if (!field->vector.is_approximate && !span_is(algorithm, "FLAT")) {
        return fail_option(reader, "vector similarity algorithm", UNKNOWN_VALUE);
    }
    field->tuning =
        (struct vector_tuning){.m = 16, .ef_construction = 200, .ef_runtime = 10, .epsilon = 0.01};
    struct vector_options options = {.field = field,
                                     .algorithm = field->vector.is_approximate ? "HNSW" : "FLAT"};
    uint64_t count = 0;
    if (!take_integer(reader, "vector similarity number of parameters", 0, &count)) {
        return false;
    }
    if (count % 2 != 0) {
        return syntax_error(reader->error,
                            "Bad number of arguments for vector similarity index: got %" PRIu64
                            " but expected even number as algorithm parameters (should be "
                            "submitted as named arguments)",
                            count);
    }
    for (uint64_t found = 0; found < count; found += 2) {
        if (reader->left == 0) {
            return syntax_error(reader->error, "Expected %" PRIu64 " parameters but got %" PRIu64,
                                count, found);
        }
        if (!parse_vector_option(reader, &options)) {
            return false;
        }
    }
    const char *missing = !options.has_type               ? "TYPE"
                          : field->vector.dimensions == 0 ? "DIM"
                          : !options.has_metric           ? "DISTANCE_METRIC"
                                                          : NULL;
    return missing == NULL ||
           syntax_error(reader->error,
                        "Missing mandatory parameter: cannot create %s index without specifying "
                        "%s argument",
                        options.algorithm, missing);
}

/* ---- fields ---- */

/* Takes the keyword, unless it is the name of the next field, as in "weight NUMERIC". */
static bool take_valued_option(struct reader *reader, const char *keyword) {
    static const char *const after_name[] = {"AS", "TAG", "TEXT", "NUMERIC", "VECTOR", NULL};
    struct reader ahead = *reader;
    return take_keyword(&ahead, keyword) && peek_any(&ahead, after_name) == NULL &&
           take_keyword(reader, keyword);
}

static bool parse_separator(struct reader *reader, struct index_field *field) {
    if (reader->left == 0) {
        return syntax_error(reader->error, "SEPARATOR requires an argument");
    }
    const struct span separator = take(reader);
    if (separator.length != 1) {
        return syntax_error(reader->error, "Tag separator must be a single character. Got `%.*s`",
                            SYNTAX_SHOWN(separator));
    }
    field->separator = separator.bytes[0];
    return true;
}

/* Parses the options after a field's type, in any order. Any other argument begins the next
 * field. */
static bool parse_field_options(struct reader *reader, struct index_field *field) {
    const bool is_tag = field->type == INDEX_TAG;
    const bool is_text = field->type == INDEX_TEXT;
    const bool is_vector = field->type == INDEX_VECTOR;
    for (bool is_valid = true; is_valid;) {
        if (is_tag && take_valued_option(reader, "SEPARATOR")) {
            is_valid = parse_separator(reader, field);
        } else if (is_tag && take_keyword(reader, "CASESENSITIVE")) {
            field->is_case_sensitive = true;
        } else if (is_text && take_valued_option(reader, "WEIGHT")) {
            is_valid = take_double(reader, "weight", &field->weight);
        } else if (is_text && take_keyword(reader, "NOSTEM")) {
            field->has_no_stems = true;
        } else if ((is_tag || is_text) && take_keyword(reader, "WITHSUFFIXTRIE")) {
            field->has_suffix_trie = true;
        } else if (!is_vector && take_keyword(reader, "SORTABLE")) {
            field->is_sortable = true;
            field->keeps_sort_form |= take_keyword(reader, "UNF");
        } else if (!is_vector && take_keyword(reader, "NOINDEX")) {
            field->is_unsearchable = true;
        } else {
            const char *unsupported = peek_any(reader, unsupported_field_options);
            return unsupported == NULL ||
                   syntax_error(reader->error, "The option %s of field `%.*s` is not supported",
                                unsupported, SYNTAX_SHOWN(field->name));
        }
    }
    return false;
}

static bool parse_field_type(struct reader *reader, struct index_field *field) {
    if (reader->left == 0) {
        return syntax_error(reader->error, "Field `%.*s` does not have a type",
                            SYNTAX_SHOWN(field->name));
    }
    if (take_keyword(reader, "TAG")) {
        field->type = INDEX_TAG;
        field->separator = reader->definition->is_on_json ? '\0' : ',';
        return true;
    }
    if (take_keyword(reader, "TEXT")) {
        field->type = INDEX_TEXT;
        field->weight = 1;
        return true;
    }
    if (take_keyword(reader, "NUMERIC")) {
        field->type = INDEX_NUMERIC;
        return true;
    }
    if (take_keyword(reader, "VECTOR")) {
        field->type = INDEX_VECTOR;
        return parse_vector(reader, field);
    }
    const char *unsupported = peek_any(reader, unsupported_field_types);
    if (unsupported != NULL) {
        return syntax_error(reader->error, "The type %s of field `%.*s` is not supported",
                            unsupported, SYNTAX_SHOWN(field->name));
    }
    return syntax_error(reader->error, "Invalid field type for field `%.*s`",
                        SYNTAX_SHOWN(field->name));
}

static bool compile_path(struct reader *reader, struct index_field *field) {
    field->path = memory_alloc(sizeof(struct json_path));
    json_path_init(field->path);
    size_t offset;
    return json_path_compile(field->path, field->identifier, &offset) == NULL ||
           syntax_error(reader->error,
                        "Invalid JSONPath '%.*s' in attribute '%.*s' in index '%.*s'",
                        SYNTAX_SHOWN(field->identifier), SYNTAX_SHOWN(field->name),
                        SYNTAX_SHOWN(reader->definition->name));
}

/* Returns how many fields have a name that sorts before this one. */
static uint32_t rank_of_name(const struct index_definition *definition, struct span name) {
    uint32_t low = 0;
    for (uint32_t high = definition->fields_count; low < high;) {
        const uint32_t middle = (low + high) / 2;
        if (span_compare(definition->fields[definition->fields_by_name[middle]].name, name) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static struct index_field *add_field(struct index_definition *definition,
                                     struct index_field field) {
    const uint32_t rank = rank_of_name(definition, field.name);
    const uint32_t position = definition->fields_count++;
    definition->fields =
        memory_realloc(definition->fields, definition->fields_count * sizeof(field));
    definition->fields[position] = field;
    uint16_t *by_name =
        memory_realloc(definition->fields_by_name, definition->fields_count * sizeof(uint16_t));
    memmove(by_name + rank + 1, by_name + rank, (position - rank) * sizeof(uint16_t));
    by_name[rank] = (uint16_t)position;
    definition->fields_by_name = by_name;
    return &definition->fields[position];
}

static bool parse_field(struct reader *reader) {
    struct index_definition *definition = reader->definition;
    if (definition->fields_count == INDEX_FIELDS_MAX) {
        return syntax_error(reader->error, "Schema is limited to %d fields", INDEX_FIELDS_MAX);
    }
    const struct span identifier = take(reader);
    struct span name = identifier;
    if (take_keyword(reader, "AS")) {
        if (reader->left == 0) {
            return syntax_error(reader->error, "AS requires an argument");
        }
        name = take(reader);
    }
    if (name.length == 0) {
        return syntax_error(reader->error, "Field name cannot be empty");
    }
    if (index_definition_field(definition, name) != NULL) {
        return syntax_error(reader->error, "Duplicate field in schema - %.*s", SYNTAX_SHOWN(name));
    }
    struct index_field *field =
        add_field(definition, (struct index_field){.identifier = identifier, .name = name});
    if (!parse_field_type(reader, field) || !parse_field_options(reader, field)) {
        return false;
    }
    /* As in RediSearch, UNF is implied for every sortable field of a JSON document. */
    field->keeps_sort_form |=
        field->is_sortable &&
        (definition->is_on_json || field->is_case_sensitive || field->type == INDEX_NUMERIC);
    return !definition->is_on_json || compile_path(reader, field);
}

static bool parse_arguments(struct reader *reader) {
    while (!take_keyword(reader, "SCHEMA")) {
        if (reader->left == 0) {
            return syntax_error(reader->error, "No schema found");
        }
        if (!parse_index_option(reader)) {
            return false;
        }
    }
    if (reader->left == 0) {
        return syntax_error(reader->error, "Fields arguments are missing");
    }
    while (reader->left > 0) {
        if (!parse_field(reader)) {
            return false;
        }
    }
    return true;
}

/* ---- the source ---- */

void index_source_write(struct buffer *source, const struct span *args, uint32_t args_count) {
    resp_command_append(source, args, args_count);
}

/* Takes a RESP header, whose number cannot exceed the bytes that follow it. */
static bool take_header(struct span *rest, char type, uint64_t *number) {
    struct span line;
    return span_take_line(rest, &line) && line.length > 1 && line.bytes[0] == type &&
           number_parse_unsigned(span_of(line.bytes + 1, line.length - 1), number) &&
           *number <= rest->length;
}

/* Appends a span for each argument to `args`. Returns false if the source is damaged. */
static bool split_source(struct span rest, struct buffer *args) {
    uint64_t count;
    if (!take_header(&rest, '*', &count)) {
        return false;
    }
    for (uint64_t i = 0; i < count; i++) {
        uint64_t length;
        if (!take_header(&rest, '$', &length) || length + 2 > rest.length) {
            return false;
        }
        const struct span argument = span_of(rest.bytes, length);
        buffer_append(args, &argument, sizeof(argument));
        rest = span_of(rest.bytes + length + 2, rest.length - length - 2);
    }
    return rest.length == 0;
}

/* ---- definitions ---- */

static struct span copy_to(char *place, struct span text) {
    if (text.length > 0) {
        memcpy(place, text.bytes, text.length);
    }
    return span_of(place, text.length);
}

/* Returns a definition with default options and no fields. The name and the source follow it in
 * the same block. */
static struct index_definition *new_definition(struct span name, struct span source) {
    const struct span all_keys = SPAN_LITERAL("");
    struct index_definition *definition =
        memory_alloc_zeroed(sizeof(*definition) + name.length + source.length);
    atomic_init(&definition->references, 1);
    definition->name = copy_to((char *)(definition + 1), name);
    definition->source = copy_to((char *)(definition + 1) + name.length, source);
    definition->prefixes = memory_copy(&all_keys, sizeof(all_keys));
    definition->prefixes_count = 1;
    definition->score = 1;
    definition->stop_words = default_stop_words;
    definition->stop_words_count = sizeof(default_stop_words) / sizeof(default_stop_words[0]);
    return definition;
}

struct index_definition *index_definition_parse(struct span name, struct span source,
                                                struct buffer *error) {
    if (name.length + source.length > INDEX_SOURCE_BYTES_MAX) {
        syntax_error(error, "An index definition is limited to %zu bytes", INDEX_SOURCE_BYTES_MAX);
        return NULL;
    }
    struct index_definition *definition = new_definition(name, source);
    struct buffer args = BUFFER_EMPTY;
    bool is_valid = split_source(definition->source, &args) ||
                    syntax_error(error, "The stored index definition is corrupt");
    struct reader reader = {.args = (const struct span *)(const void *)args.bytes,
                            .left = args.length / sizeof(struct span),
                            .definition = definition,
                            .error = error};
    is_valid = is_valid && parse_arguments(&reader);
    buffer_free(&args);
    if (!is_valid) {
        index_definition_release(definition);
        return NULL;
    }
    return definition;
}

struct index_definition *index_definition_hold(struct index_definition *definition) {
    atomic_fetch_add_explicit(&definition->references, 1, memory_order_relaxed);
    return definition;
}

void index_definition_release(struct index_definition *definition) {
    if (definition == NULL ||
        atomic_fetch_sub_explicit(&definition->references, 1, memory_order_acq_rel) > 1) {
        return;
    }
    for (uint32_t i = 0; i < definition->fields_count; i++) {
        if (definition->fields[i].path != NULL) {
            json_path_free(definition->fields[i].path);
            memory_free(definition->fields[i].path);
        }
    }
    memory_free(definition->fields);
    memory_free(definition->fields_by_name);
    memory_free(definition->prefixes);
    free_stop_words(definition);
    memory_free(definition);
}

bool index_definition_is_stop_word(const struct index_definition *definition, struct span word) {
    if (!definition->has_own_stop_words && word.length > sizeof("their") - 1) {
        return false;
    }
    return bsearch(&word, definition->stop_words, definition->stop_words_count, sizeof(word),
                   compare_spans) != NULL;
}

const struct index_field *index_definition_field(const struct index_definition *definition,
                                                 struct span name) {
    const uint32_t rank = rank_of_name(definition, name);
    if (rank == definition->fields_count) {
        return NULL;
    }
    const struct index_field *field = &definition->fields[definition->fields_by_name[rank]];
    return span_equal(field->name, name) ? field : NULL;
}
