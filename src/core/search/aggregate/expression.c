#include "core/search/aggregate/expression.h"

#include "base/memory.h"
#include "core/search/syntax/syntax_error.h"

#include <ctype.h>
#include <math.h>

enum opcode {
    OP_LITERAL,
    OP_COLUMN,
    OP_EXISTS,
    OP_NOT,
    OP_NEGATE,
    OP_OR,
    OP_AND,
    OP_EQUAL,
    OP_UNEQUAL,
    OP_AT_MOST,
    OP_AT_LEAST,
    OP_LESS,
    OP_GREATER,
    OP_ADD,
    OP_SUBTRACT,
    OP_MULTIPLY,
    OP_DIVIDE,
    OP_MODULO,
    OP_POWER,
    OP_PARENTHESIS, /* only among the waiting operators */
};

/* A token precedes the tokens that are its prefixes. */
static const struct {
    const char *token;
    int precedence;
} operators[] = {
    [OP_NOT] = {"!", 3},      [OP_NEGATE] = {"-", 8},      [OP_OR] = {"||", 1},
    [OP_AND] = {"&&", 2},     [OP_EQUAL] = {"==", 4},      [OP_UNEQUAL] = {"!=", 4},
    [OP_AT_MOST] = {"<=", 4}, [OP_AT_LEAST] = {">=", 4},   [OP_LESS] = {"<", 4},
    [OP_GREATER] = {">", 4},  [OP_ADD] = {"+", 5},         [OP_SUBTRACT] = {"-", 5},
    [OP_MULTIPLY] = {"*", 6}, [OP_DIVIDE] = {"/", 6},      [OP_MODULO] = {"%", 6},
    [OP_POWER] = {"^", 7},    [OP_PARENTHESIS] = {"(", 0},
};

struct instruction {
    enum opcode opcode;
    uint32_t column;
    struct property literal;
};

struct expression {
    struct buffer instructions;
    size_t strings_length;
    char strings[]; /* the unescaped literals */
};

/* ---- parsing, by Dijkstra's shunting-yard algorithm ---- */

struct parser {
    struct expression *expression;
    struct span text;
    size_t at;
    struct column_finder finder;
    struct buffer *error;
    enum opcode waiting[EXPRESSION_NESTING_MAX];
    size_t waiting_count;
};

/* Skips spaces, and returns the text that follows. */
static struct span rest_of(struct parser *parser) {
    while (parser->at < parser->text.length && byte_is_space(parser->text.bytes[parser->at])) {
        parser->at++;
    }
    return span_of(parser->text.bytes + parser->at, parser->text.length - parser->at);
}

/* Reports a syntax error at the current position. Always returns false. */
static bool fail(struct parser *parser) {
    const struct span rest = rest_of(parser);
    return syntax_error(parser->error, "Syntax error at offset %zu near '%.*s'", parser->at,
                        SYNTAX_SHOWN(rest));
}

/* Takes the token if it is next. */
static bool take(struct parser *parser, const char *token) {
    const bool is_next = span_starts_with(rest_of(parser), span_of_string(token));
    parser->at += is_next ? strlen(token) : 0;
    return is_next;
}

/* Takes a name or a number. A number may have a signed exponent. */
static struct span take_word(struct parser *parser) {
    const struct span rest = rest_of(parser);
    size_t length = 0;
    for (; length < rest.length; length++) {
        const unsigned char byte = (unsigned char)rest.bytes[length];
        const bool is_exponent_sign = (byte == '-' || byte == '+') && length > 0 &&
                                      isdigit((unsigned char)rest.bytes[0]) &&
                                      tolower((unsigned char)rest.bytes[length - 1]) == 'e';
        if (!isalnum(byte) && isascii(byte) && byte != '_' && byte != '.' && !is_exponent_sign) {
            break;
        }
    }
    parser->at += length;
    return span_of(rest.bytes, length);
}

static void emit(struct parser *parser, struct instruction instruction) {
    buffer_append(&parser->expression->instructions, &instruction, sizeof(instruction));
}

/* Parses the name after an @. */
static bool parse_column(struct parser *parser, enum opcode opcode) {
    struct instruction instruction = {.opcode = opcode};
    const struct span name = take_word(parser);
    if (name.length == 0) {
        return fail(parser);
    }
    if (!parser->finder.find(parser->finder.context, name, &instruction.column, parser->error)) {
        return false;
    }
    emit(parser, instruction);
    return true;
}

/* Parses a string after its opening quote. A backslash escapes the next byte. */
static bool parse_string(struct parser *parser) {
    const struct span text = parser->text;
    const char quote = text.bytes[parser->at - 1];
    char *string = parser->expression->strings + parser->expression->strings_length;
    size_t length = 0;
    for (; parser->at < text.length && text.bytes[parser->at] != quote; parser->at++) {
        parser->at += text.bytes[parser->at] == '\\' && parser->at + 1 < text.length;
        string[length++] = text.bytes[parser->at];
    }
    if (parser->at == text.length) {
        return fail(parser);
    }
    parser->at++;
    parser->expression->strings_length += length;
    emit(parser, (struct instruction){.literal = property_of_text(span_of(string, length))});
    return true;
}

/* Parses the arguments of a function, after the opening parenthesis. */
static bool parse_call(struct parser *parser, struct span name) {
    if (!span_is(name, "exists")) {
        return syntax_error(parser->error, "The function '%.*s' is not supported in FILTER",
                            SYNTAX_SHOWN(name));
    }
    return (take(parser, "@") || fail(parser)) && parse_column(parser, OP_EXISTS) &&
           (take(parser, ")") || fail(parser));
}

static bool parse_operand(struct parser *parser) {
    if (take(parser, "@")) {
        return parse_column(parser, OP_COLUMN);
    }
    if (take(parser, "'") || take(parser, "\"")) {
        return parse_string(parser);
    }
    const size_t start = parser->at;
    const struct span word = take_word(parser);
    if (word.length != 0 && take(parser, "(")) {
        return parse_call(parser, word);
    }
    struct instruction instruction = {.opcode = OP_LITERAL};
    if (number_parse_double(word, &instruction.literal.number)) {
        instruction.literal.type = PROPERTY_NUMBER;
    } else if (span_is(word, "null")) {
        instruction.literal.text = span_of_string("NULL");
    } else {
        parser->at = start;
        return fail(parser);
    }
    emit(parser, instruction);
    return true;
}

static bool push_waiting(struct parser *parser, enum opcode opcode) {
    if (parser->waiting_count == EXPRESSION_NESTING_MAX) {
        return syntax_error(parser->error,
                            "The FILTER expression is nested more than %d levels deep",
                            EXPRESSION_NESTING_MAX);
    }
    parser->waiting[parser->waiting_count++] = opcode;
    return true;
}

/* Emits the waiting operators that have at least this precedence, which is positive. */
static void emit_waiting(struct parser *parser, int precedence) {
    while (parser->waiting_count > 0 &&
           operators[parser->waiting[parser->waiting_count - 1]].precedence >= precedence) {
        emit(parser, (struct instruction){.opcode = parser->waiting[--parser->waiting_count]});
    }
}

/* Parses an operand with the unary operators and parentheses around it. */
static bool parse_term(struct parser *parser) {
    for (;;) {
        const enum opcode prefix = take(parser, "(")   ? OP_PARENTHESIS
                                   : take(parser, "!") ? OP_NOT
                                   : take(parser, "-") ? OP_NEGATE
                                                       : OP_LITERAL;
        if (prefix == OP_LITERAL) {
            break;
        }
        if (!push_waiting(parser, prefix)) {
            return false;
        }
    }
    (void)take(parser, "+");
    if (!parse_operand(parser)) {
        return false;
    }
    while (take(parser, ")")) {
        emit_waiting(parser, 1);
        if (parser->waiting_count == 0) {
            parser->at--;
            return fail(parser);
        }
        parser->waiting_count--;
    }
    return true;
}

static bool parse_binary_operator(struct parser *parser) {
    for (enum opcode opcode = OP_OR; opcode <= OP_POWER; opcode++) {
        if (take(parser, operators[opcode].token)) {
            /* Powers associate to the right. */
            emit_waiting(parser, operators[opcode].precedence + (opcode == OP_POWER));
            return push_waiting(parser, opcode);
        }
    }
    return fail(parser);
}

static bool parse(struct parser *parser) {
    while (parse_term(parser)) {
        if (rest_of(parser).length == 0) {
            emit_waiting(parser, 1);
            return parser->waiting_count == 0 || fail(parser);
        }
        if (!parse_binary_operator(parser)) {
            break;
        }
    }
    return false;
}

struct expression *expression_parse(struct span text, struct column_finder finder,
                                    struct buffer *error) {
    struct expression *expression = memory_alloc_zeroed(sizeof(*expression) + text.length);
    struct parser parser = {
        .expression = expression, .text = text, .finder = finder, .error = error};
    if (!parse(&parser)) {
        expression_free(expression);
        return NULL;
    }
    return expression;
}

void expression_free(struct expression *expression) {
    buffer_free(&expression->instructions);
    memory_free(expression);
}

size_t expression_length(const struct expression *expression) {
    return expression->instructions.length / sizeof(struct instruction);
}

/* ---- evaluation ---- */

static const struct property unknown = {.type = PROPERTY_NULL};

static bool is_true(const struct property *value) {
    return value->type == PROPERTY_NUMBER ? value->number != 0
                                          : value->type == PROPERTY_TEXT && value->text.length != 0;
}

/* The literal has a text, which distinguishes it from a missing value. */
static bool is_null_literal(const struct property *value) {
    return value->type == PROPERTY_NULL && value->text.length != 0;
}

/* Evaluates one of the six comparisons. Only an equality may have a null operand. */
static bool compare(enum opcode opcode, struct property left, struct property right) {
    double numbers[2];
    if (left.type != right.type && property_number(&left, &numbers[0]) &&
        property_number(&right, &numbers[1])) {
        left = property_of_number(numbers[0]);
        right = property_of_number(numbers[1]);
    }
    const int order = property_compare(&left, &right);
    if (opcode == OP_EQUAL || opcode == OP_UNEQUAL) {
        return (order == 0) == (opcode == OP_EQUAL);
    }
    if (left.type != right.type || isunordered(left.number, right.number)) {
        return false;
    }
    return order == 0 ? opcode == OP_AT_MOST || opcode == OP_AT_LEAST
                      : (order < 0) == (opcode == OP_AT_MOST || opcode == OP_LESS);
}

static double calculate(enum opcode opcode, const double operands[2]) {
    switch (opcode) {
    case OP_ADD:
        return operands[0] + operands[1];
    case OP_SUBTRACT:
        return operands[0] - operands[1];
    case OP_MULTIPLY:
        return operands[0] * operands[1];
    case OP_DIVIDE:
        return operands[0] / operands[1];
    case OP_MODULO:
        return fmod(trunc(operands[0]), trunc(operands[1])); /* as in RediSearch */
    default:
        return pow(operands[0], operands[1]);
    }
}

static struct property apply_binary(enum opcode opcode, const struct property operands[2]) {
    const bool has_null = operands[0].type == PROPERTY_NULL || operands[1].type == PROPERTY_NULL;
    if (opcode == OP_OR || opcode == OP_AND) {
        const bool decisive = opcode == OP_OR; /* One such operand decides the result. */
        for (size_t i = 0; i < 2; i++) {
            if (operands[i].type != PROPERTY_NULL && is_true(&operands[i]) == decisive) {
                return property_of_number(decisive);
            }
        }
        return has_null ? unknown : property_of_number(!decisive);
    }
    if (opcode <= OP_GREATER) {
        const bool tests_null = opcode <= OP_UNEQUAL &&
                                (is_null_literal(&operands[0]) || is_null_literal(&operands[1]));
        return has_null && !tests_null
                   ? unknown
                   : property_of_number(compare(opcode, operands[0], operands[1]));
    }
    double numbers[2];
    return property_number(&operands[0], &numbers[0]) && property_number(&operands[1], &numbers[1])
               ? property_of_number(calculate(opcode, numbers))
               : unknown;
}

static struct property apply_unary(enum opcode opcode, const struct property *operand) {
    double number;
    if (opcode == OP_NOT) {
        return operand->type == PROPERTY_NULL ? unknown : property_of_number(!is_true(operand));
    }
    return property_number(operand, &number) ? property_of_number(-number) : unknown;
}

bool expression_accepts(const struct expression *expression, const struct property *row) {
    /* Each value but the last one is the left operand of an operator that waited. */
    struct property stack[EXPRESSION_NESTING_MAX + 1];
    size_t count = 0;
    const struct instruction *at = (const void *)expression->instructions.bytes;
    for (const struct instruction *end = at + expression_length(expression); at < end; at++) {
        if (at->opcode == OP_LITERAL) {
            stack[count++] = at->literal;
        } else if (at->opcode == OP_COLUMN) {
            stack[count++] = row[at->column];
        } else if (at->opcode == OP_EXISTS) {
            stack[count++] = property_of_number(row[at->column].type != PROPERTY_NULL);
        } else if (at->opcode <= OP_NEGATE) {
            ASSERT(count >= 1);
            stack[count - 1] = apply_unary(at->opcode, &stack[count - 1]);
        } else {
            ASSERT(count >= 2);
            count--;
            stack[count - 1] = apply_binary(at->opcode, &stack[count - 1]);
        }
    }
    ASSERT(count == 1);
    return is_true(&stack[0]);
}

bool expression_uses(const struct expression *expression, uint32_t column) {
    const struct instruction *at = (const void *)expression->instructions.bytes;
    for (const struct instruction *end = at + expression_length(expression); at < end; at++) {
        if ((at->opcode == OP_COLUMN || at->opcode == OP_EXISTS) && at->column == column) {
            return true;
        }
    }
    return false;
}
