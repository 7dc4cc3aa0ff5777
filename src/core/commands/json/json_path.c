#include "core/commands/json/json_path.h"

#include "core/store/json/json_parser.h"
#include "core/store/json/json_string.h"

/* Larger indexes act like this one, which is beyond every array. */
#define INDEX_MAX ((int64_t)1 << 40)
/* A filter's first instruction is never a jump, so index 0 can mean "none". */
#define NO_JUMP 0

/* The part of a path that the compiler expects next. */
enum expectation {
    EXPECT_SEGMENT,
    EXPECT_TEST,
    EXPECT_COMPARISON,
    EXPECT_CONNECTIVE,
    EXPECT_NOTHING
};

/* A filter, or parentheses inside a filter. */
struct group {
    size_t filter; /* these three are instructions whose target is not known yet */
    size_t last_and;
    size_t last_or;
    unsigned relations; /* of the comparison whose right side is being read, or 0 */
    bool negates;       /* the test that is being read */
};

struct compiler {
    struct json_path *path;
    struct span rest;
    const char *error;
    size_t depth;
    struct group *groups;
};

/* ---- tokens ---- */

static enum expectation fail(struct compiler *compiler, const char *error) {
    compiler->error = compiler->error == NULL ? error : compiler->error;
    return EXPECT_NOTHING;
}

static inline void advance(struct compiler *compiler, size_t count) {
    compiler->rest = span_of(compiler->rest.bytes + count, compiler->rest.length - count);
}

/* Returns the next byte, or 0 at the end. */
static inline unsigned char next_byte(const struct compiler *compiler) {
    return compiler->rest.length == 0 ? 0 : (unsigned char)compiler->rest.bytes[0];
}

/* Skips white space first. */
static inline unsigned char peek(struct compiler *compiler) {
    while (byte_is_space((char)next_byte(compiler))) {
        advance(compiler, 1);
    }
    return next_byte(compiler);
}

/* Takes a token of one or two characters, if it is next. */
static inline bool take(struct compiler *compiler, const char *token) {
    if (peek(compiler) != (unsigned char)token[0] ||
        (token[1] != '\0' && (compiler->rest.length < 2 || compiler->rest.bytes[1] != token[1]))) {
        return false;
    }
    advance(compiler, token[1] == '\0' ? 1 : 2);
    return true;
}

static bool is_digit(unsigned char byte) {
    return byte >= '0' && byte <= '9';
}

static bool is_quote(unsigned char byte) {
    return byte == '"' || byte == '\'';
}

static inline bool is_in_bare_name(unsigned char byte) {
    static const bool is_punctuation[UINT8_MAX + 1] = {
        ['.'] = 1, ['['] = 1, [']'] = 1, ['('] = 1, [')'] = 1,  ['{'] = 1, ['}'] = 1,
        ['*'] = 1, [','] = 1, ['?'] = 1, ['~'] = 1, ['<'] = 1,  ['>'] = 1, ['='] = 1,
        ['!'] = 1, ['&'] = 1, ['|'] = 1, ['"'] = 1, ['\''] = 1, ['\\'] = 1};
    return byte > ' ' && !is_punctuation[byte];
}

/* Leaves *number as it is if no integer is next. */
static bool take_integer(struct compiler *compiler, int64_t *number) {
    const bool is_negative = take(compiler, "-");
    if (!is_digit(next_byte(compiler))) {
        if (is_negative) {
            fail(compiler, "expected a digit");
        }
        return false;
    }
    for (*number = 0; is_digit(next_byte(compiler)); advance(compiler, 1)) {
        *number = *number < INDEX_MAX ? *number * 10 + next_byte(compiler) - '0' : INDEX_MAX;
    }
    *number = is_negative ? -*number : *number;
    return true;
}

/* Converts a character between quotes. Beyond JSON's rules, \' is a quote, and control characters
 * and the backslash of an unknown escape stand for themselves, as in the pattern "\d". */
static char *take_quoted_character(struct compiler *compiler, char *out) {
    struct span rest = compiler->rest;
    const char *error = json_character_take(&rest, &out);
    if (error == NULL) {
        compiler->rest = rest;
    } else if (next_byte(compiler) > INT8_MAX) {
        fail(compiler, error);
    } else {
        advance(compiler, span_starts_with(compiler->rest, span_of_string("\\'")));
        out = json_character_write(out, next_byte(compiler));
        advance(compiler, 1);
    }
    return out;
}

/* Appends the stored form of a quoted string to path->converted. */
static void take_quoted(struct compiler *compiler) {
    struct buffer *converted = &compiler->path->converted;
    const unsigned char quote = next_byte(compiler);
    advance(compiler, 1);
    while (compiler->error == NULL) {
        char *place = buffer_reserve(converted, JSON_CHARACTER_BYTES_MAX);
        if (compiler->rest.length == 0) {
            fail(compiler, "expected a closing quote");
        } else if (next_byte(compiler) == quote) {
            advance(compiler, 1);
            return;
        } else {
            buffer_commit(converted, (size_t)(take_quoted_character(compiler, place) - place));
        }
    }
}

/* ---- instructions ---- */

static size_t next_index(const struct compiler *compiler) {
    return compiler->path->instructions.count;
}

static inline struct json_instruction *emit(const struct compiler *compiler,
                                            enum json_opcode opcode) {
    struct json_instruction *instruction =
        json_list_push(&compiler->path->instructions, sizeof(*instruction));
    *instruction = (struct json_instruction){.opcode = opcode};
    compiler->path->is_static &= opcode <= JSON_OP_INDEX;
    return instruction;
}

/* Emits an instruction whose operand is path->converted from `offset` on. */
static void emit_converted(const struct compiler *compiler, enum json_opcode opcode,
                           size_t offset) {
    struct json_instruction *instruction = emit(compiler, opcode);
    instruction->is_converted = true;
    instruction->offset = offset;
    instruction->length = compiler->path->converted.length - offset;
}

/* Lets a pending jump lead to the next instruction. */
static void land(const struct compiler *compiler, size_t *jump) {
    if (*jump != NO_JUMP) {
        json_path_at(compiler->path, *jump)->target = next_index(compiler);
        *jump = NO_JUMP;
    }
}

static enum expectation open_group(struct compiler *compiler, size_t filter) {
    if (compiler->depth == JSON_PATH_NESTING_MAX) {
        return fail(compiler, "filters and parentheses are nested deeper than the limit of 64");
    }
    compiler->groups[compiler->depth++] = (struct group){.filter = filter};
    return EXPECT_TEST;
}

/* ---- segments ---- */

static enum expectation compile_bare_name(struct compiler *compiler) {
    const char *start = compiler->rest.bytes;
    while (is_in_bare_name(next_byte(compiler))) {
        char unused[JSON_CHARACTER_BYTES_MAX];
        if (LIKELY(next_byte(compiler) <= INT8_MAX)) {
            advance(compiler, 1);
        } else if (take_quoted_character(compiler, unused) == unused) {
            return EXPECT_NOTHING;
        }
    }
    struct json_instruction *name = emit(compiler, JSON_OP_NAME);
    name->offset = (size_t)(start - compiler->path->text.bytes);
    name->length = (size_t)(compiler->rest.bytes - start);
    return name->length > 0 ? EXPECT_SEGMENT : fail(compiler, "expected a name, `*` or `[`");
}

static void compile_index_or_slice(struct compiler *compiler) {
    int64_t start = 0;
    const bool has_start = take_integer(compiler, &start);
    const bool is_slice = take(compiler, ":");
    struct json_instruction *selector = emit(compiler, is_slice ? JSON_OP_SLICE : JSON_OP_INDEX);
    selector->start = start;
    selector->end = INDEX_MAX;
    selector->stride = 1;
    if (is_slice) {
        take_integer(compiler, &selector->end);
        if (take(compiler, ":") && take_integer(compiler, &selector->stride) &&
            selector->stride <= 0) {
            fail(compiler, "the step of a slice must be positive");
        }
    } else if (!has_start) {
        fail(compiler, "expected an index, a slice, a quoted name, `*` or `?`");
    }
}

static void compile_selector(struct compiler *compiler) {
    const size_t offset = compiler->path->converted.length;
    if (is_quote(peek(compiler))) {
        take_quoted(compiler);
        emit_converted(compiler, JSON_OP_NAME, offset);
    } else if (take(compiler, "*")) {
        emit(compiler, JSON_OP_ALL);
    } else {
        compile_index_or_slice(compiler);
    }
}

static enum expectation compile_brackets(struct compiler *compiler) {
    if (take(compiler, "?")) {
        emit(compiler, compiler->path->is_of_valkey ? JSON_OP_ELEMENTS_OR_SELF : JSON_OP_ALL);
        emit(compiler, JSON_OP_FILTER);
        return open_group(compiler, next_index(compiler) - 1);
    }
    compile_selector(compiler);
    while (compiler->error == NULL && take(compiler, ",")) {
        json_path_at(compiler->path, next_index(compiler) - 1)->joins_next = true;
        compiler->path->is_static = false;
        compile_selector(compiler);
    }
    return compiler->error == NULL && take(compiler, "]") ? EXPECT_SEGMENT
                                                          : fail(compiler, "expected `,` or `]`");
}

static enum expectation compile_behind_dot(struct compiler *compiler) {
    if (take(compiler, "*")) {
        emit(compiler, JSON_OP_ALL);
        return EXPECT_SEGMENT;
    }
    return take(compiler, "[") ? compile_brackets(compiler) : compile_bare_name(compiler);
}

static enum expectation compile_segment(struct compiler *compiler) {
    if (take(compiler, ".")) {
        if (take(compiler, ".")) {
            emit(compiler, JSON_OP_DESCEND);
        }
        return compile_behind_dot(compiler);
    }
    if (take(compiler, "[")) {
        return compile_brackets(compiler);
    }
    if (compiler->depth > 0) {
        return EXPECT_COMPARISON;
    }
    return compiler->rest.length == 0 ? EXPECT_NOTHING : fail(compiler, "expected `.` or `[`");
}

/* ---- filters ---- */

static enum expectation compile_literal(struct compiler *compiler) {
    struct buffer *converted = &compiler->path->converted;
    const size_t offset = converted->length;
    const struct span start = compiler->rest;
    if (is_quote(next_byte(compiler))) {
        json_pack_open(converted);
        take_quoted(compiler);
        json_pack_close(converted, offset, JSON_STRING);
    } else {
        while (is_in_bare_name(next_byte(compiler)) || next_byte(compiler) == '.') {
            advance(compiler, 1);
        }
        if (json_parse(span_of(start.bytes, start.length - compiler->rest.length), converted)
                .error != NULL) {
            compiler->rest = start;
            return fail(compiler, "expected `@`, `$`, a string, a number, true, false or null");
        }
    }
    emit_converted(compiler, JSON_OP_LITERAL, offset);
    return EXPECT_COMPARISON;
}

static enum expectation compile_operand(struct compiler *compiler) {
    const bool is_current = take(compiler, "@");
    if (!is_current && !take(compiler, "$")) {
        return compile_literal(compiler);
    }
    emit(compiler, is_current ? JSON_OP_CURRENT : JSON_OP_ROOT);
    return EXPECT_SEGMENT;
}

static struct group *innermost(const struct compiler *compiler) {
    return &compiler->groups[compiler->depth - 1];
}

static enum expectation compile_test(struct compiler *compiler) {
    while (take(compiler, "!")) {
        innermost(compiler)->negates ^= true;
    }
    return take(compiler, "(") ? open_group(compiler, NO_JUMP) : compile_operand(compiler);
}

/* Tells whether two instructions are the same name or index. */
static bool is_same_step(const struct json_path *path, const struct json_instruction *left,
                         const struct json_instruction *right) {
    if (left->opcode != right->opcode || left->joins_next || right->joins_next) {
        return false;
    }
    return left->opcode == JSON_OP_NAME
               ? span_equal(json_path_operand(path, left), json_path_operand(path, right))
               : left->opcode == JSON_OP_INDEX && left->start == right->start;
}

/* Links the COMPARE at `index` to the previous one, if it runs whenever that one is false, and if
 * both compare the same value with a literal. The instructions must end like this, where `steps`
 * are the same names and indexes:
 *
 *   CURRENT steps LITERAL COMPARE, either OR or NOT AND, CURRENT steps LITERAL COMPARE
 */
static void extend_list(const struct json_path *path, size_t index) {
    const struct json_instruction *step = json_path_at(path, index - 2);
    struct json_instruction *previous = json_path_at(path, index - 2);
    while (previous->opcode <= JSON_OP_INDEX) {
        previous--;
    }
    if (step[1].opcode != JSON_OP_LITERAL || previous->opcode != JSON_OP_CURRENT) {
        return;
    }
    if (previous[-1].opcode == JSON_OP_OR) {
        previous -= 2;
    } else if (previous[-1].opcode == JSON_OP_AND && previous[-2].opcode == JSON_OP_NOT) {
        previous -= 3;
    }
    if (previous->opcode != JSON_OP_COMPARE || previous[-1].opcode != JSON_OP_LITERAL) {
        return;
    }
    const struct json_instruction *previous_step = previous - 2;
    for (; is_same_step(path, previous_step, step); step--) {
        previous_step--;
    }
    if (step->opcode == JSON_OP_CURRENT && previous_step->opcode == JSON_OP_CURRENT) {
        previous->next_in_list = index;
    }
}

/* Behind an operand: ends a comparison, begins one, or tests that the operand exists. */
static enum expectation compile_comparison(struct compiler *compiler) {
    static const struct {
        const char *token;
        unsigned relations;
    } operators[] = {{"==", JSON_EQUAL},
                     {"!=", JSON_EQUAL},
                     {"<=", JSON_LESS | JSON_EQUAL},
                     {">=", JSON_GREATER | JSON_EQUAL},
                     {"<", JSON_LESS},
                     {">", JSON_GREATER},
                     {"=~", JSON_MATCHES}};
    struct group *group = innermost(compiler);
    if (group->relations != 0) {
        *emit(compiler, JSON_OP_COMPARE) = (struct json_instruction){
            .opcode = JSON_OP_COMPARE, .relations = group->relations, .next_in_list = 0};
        extend_list(compiler->path, next_index(compiler) - 1);
        group->relations = 0;
        return EXPECT_CONNECTIVE;
    }
    if (compiler->path->is_of_valkey && take(compiler, "!=")) {
        /* In Valkey, a missing value or a value of another type is not unequal. */
        group->relations = JSON_LESS | JSON_GREATER;
        return compile_operand(compiler);
    }
    for (size_t i = 0; i < sizeof(operators) / sizeof(operators[0]); i++) {
        if (take(compiler, operators[i].token)) {
            group->relations = operators[i].relations;
            group->negates ^= operators[i].token[0] == '!';
            return compile_operand(compiler);
        }
    }
    /* Every literal exists, but a bare `false` fails the test. */
    const struct json_instruction *last = json_path_at(compiler->path, next_index(compiler) - 1);
    group->negates ^= last->opcode == JSON_OP_LITERAL &&
                      json_pack_value(json_path_operand(compiler->path, last)).kind == JSON_FALSE;
    emit(compiler, JSON_OP_EXISTS);
    return EXPECT_CONNECTIVE;
}

static enum expectation close_group(struct compiler *compiler) {
    struct group *group = &compiler->groups[--compiler->depth];
    if (group->filter == NO_JUMP) {
        return take(compiler, ")") ? EXPECT_CONNECTIVE
                                   : fail(compiler, "expected an operator or `)`");
    }
    emit(compiler, JSON_OP_FILTER_END)->target = group->filter + 1;
    land(compiler, &group->filter);
    return take(compiler, "]") ? EXPECT_SEGMENT : fail(compiler, "expected an operator or `]`");
}

/* Behind a test. A jump of && passes one test, and a jump of || a whole chain of &&. */
static enum expectation compile_connective(struct compiler *compiler) {
    struct group *group = innermost(compiler);
    if (group->negates) {
        emit(compiler, JSON_OP_NOT);
        group->negates = false;
    }
    land(compiler, &group->last_and);
    if (take(compiler, "&&")) {
        group->last_and = next_index(compiler);
        emit(compiler, JSON_OP_AND);
        return EXPECT_TEST;
    }
    land(compiler, &group->last_or);
    if (take(compiler, "||")) {
        group->last_or = next_index(compiler);
        emit(compiler, JSON_OP_OR);
        return EXPECT_TEST;
    }
    return close_group(compiler);
}

/* ---- paths ---- */

static enum expectation compile_start(struct compiler *compiler) {
    if (compiler->rest.length > JSON_PATH_BYTES_MAX) {
        return fail(compiler, "the path is longer than the limit of 128 KiB");
    }
    if (!compiler->path->is_legacy) {
        advance(compiler, 1);
        return EXPECT_SEGMENT;
    }
    if (next_byte(compiler) != '.') {
        return compile_behind_dot(compiler);
    }
    return compiler->rest.length == 1 ? EXPECT_NOTHING : EXPECT_SEGMENT;
}

void json_path_init(struct json_path *path) {
    path->is_of_valkey = false;
    path->converted = BUFFER_EMPTY;
    json_list_init(&path->instructions);
}

const char *json_path_compile(struct json_path *path, struct span text, size_t *offset) {
    static enum expectation (*const readers[])(struct compiler *) = {
        [EXPECT_SEGMENT] = compile_segment,
        [EXPECT_TEST] = compile_test,
        [EXPECT_COMPARISON] = compile_comparison,
        [EXPECT_CONNECTIVE] = compile_connective,
    };
    struct group groups[JSON_PATH_NESTING_MAX];
    struct compiler compiler = {.path = path, .rest = text, .groups = groups};
    path->text = text;
    path->is_legacy = json_path_is_legacy(text);
    path->is_static = true;
    path->instructions.count = 0;
    buffer_clear(&path->converted);
    enum expectation next = compile_start(&compiler);
    while (next != EXPECT_NOTHING && compiler.error == NULL) {
        next = readers[next](&compiler);
    }
    *offset = text.length - compiler.rest.length;
    return compiler.error;
}

void json_path_free(struct json_path *path) {
    if (path->converted.bytes != NULL) {
        buffer_free(&path->converted);
    }
    json_list_free(&path->instructions);
}
