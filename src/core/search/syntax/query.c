/* The operators of a query. The parser alternates between two steps: it opens groups until it has
 * read a condition, and then closes the groups that end after that condition.
 *
 * A group has two lists of operands. The operator of the inner list binds tighter: OR in dialect 1,
 * AND in dialect 2. The other operator ends the inner list, which becomes an operand of the outer.
 */
#include "base/numbers.h"
#include "core/search/syntax/query_parser.h"
#include "core/search/syntax/syntax_error.h"

enum group_kind { GROUP_QUERY, GROUP_PARENTHESES, GROUP_NEGATION, GROUP_FIELDS };

struct group {
    enum group_kind kind;
    struct query_operands inner;
    struct query_operands outer;
    struct field_set fields; /* where words are searched */
    struct span unusable;    /* the name of one of those fields that matches nothing, or empty */
    bool has_named_fields;   /* this group or one around it is a GROUP_FIELDS */
    bool has_alternatives;
    bool follows_vector_clause;
};

struct group_stack {
    struct query_parser parser;
    struct group groups[QUERY_NESTING_MAX + 1];
    size_t count;
};

/* A condition or a closed group. With neither flag, it had only stop words. */
struct operand {
    bool has_nodes;
    bool has_vector_range;
};

static struct group *top(struct group_stack *stack) {
    return &stack->groups[stack->count - 1];
}

static bool is_dialect_1(const struct query_parser *parser) {
    return parser->lexer.source->dialect == 1;
}

static bool has_vector_clause(const struct query_parser *parser) {
    return parser->builder.query->vector.kind != VECTOR_CLAUSE_NONE;
}

/* ---- sets of TEXT fields ---- */

#define BITMAP_WORD_BITS 64

struct field_bitmap {
    uint64_t words[INDEX_FIELDS_MAX / BITMAP_WORD_BITS];
    struct span unusable; /* the name of a field that has been left out, or empty */
};

static void bitmap_add(struct field_bitmap *bitmap, size_t position) {
    bitmap->words[position / BITMAP_WORD_BITS] |= (uint64_t)1 << position % BITMAP_WORD_BITS;
}

static struct field_set keep_fields(struct query_parser *parser,
                                    const struct field_bitmap *bitmap) {
    uint16_t positions[INDEX_FIELDS_MAX];
    uint32_t count = 0;
    for (uint32_t first = 0; first < parser->definition->fields_count; first += BITMAP_WORD_BITS) {
        for (uint64_t bits = bitmap->words[first / BITMAP_WORD_BITS]; bits != 0; bits &= bits - 1) {
            positions[count++] = (uint16_t)(first + (uint32_t)__builtin_ctzll(bits));
        }
    }
    return (struct field_set){
        .positions = query_builder_keep(&parser->builder, positions, count * sizeof(uint16_t)),
        .count = count};
}

static struct field_set all_text_fields(struct query_parser *parser) {
    struct field_bitmap bitmap = {};
    for (uint32_t i = 0; i < parser->definition->fields_count; i++) {
        const struct index_field *field = &parser->definition->fields[i];
        if (field->type == INDEX_TEXT && !field->is_unsearchable) {
            bitmap_add(&bitmap, i);
        }
    }
    return keep_fields(parser, &bitmap);
}

static bool add_text_field(struct query_parser *parser, struct field_bitmap *bitmap,
                           struct span name) {
    const struct index_field *field;
    if (!query_find_field(parser, name, INDEX_TEXT, &field)) {
        return false;
    }
    if (field != nullptr) {
        bitmap_add(bitmap, (size_t)(field - parser->definition->fields));
    } else {
        bitmap->unusable = name;
    }
    return true;
}

/* ---- groups ---- */

static bool open_group(struct group_stack *stack, enum group_kind kind) {
    struct query_parser *parser = &stack->parser;
    if (stack->count > QUERY_NESTING_MAX) {
        return syntax_error(parser->lexer.error, "A query is limited to %d levels of nesting",
                            QUERY_NESTING_MAX);
    }
    const bool is_root = stack->count == 0;
    const struct group group = {
        .kind = kind,
        .inner = query_builder_begin(&parser->builder, is_dialect_1(parser) ? QUERY_OR : QUERY_AND),
        .outer = query_builder_begin(&parser->builder, is_dialect_1(parser) ? QUERY_AND : QUERY_OR),
        .fields = is_root ? all_text_fields(parser) : top(stack)->fields,
        .unusable = is_root ? (struct span){} : top(stack)->unusable,
        .has_named_fields = kind == GROUP_FIELDS || (!is_root && top(stack)->has_named_fields),
        .follows_vector_clause = has_vector_clause(parser)};
    stack->groups[stack->count++] = group;
    return true;
}

static bool open_negation(struct group_stack *stack) {
    const struct span unusable = top(stack)->unusable;
    const struct index_field *field;
    stack->parser.negations_count++;
    /* Look the field up again: in "@a:-x", the first lookup preceded the negation. */
    return (unusable.length == 0 ||
            query_find_field(&stack->parser, unusable, INDEX_TEXT, &field)) &&
           open_group(stack, GROUP_NEGATION);
}

static void end_inner_list(struct query_builder *builder, struct group *group) {
    if (query_builder_end(builder, &group->inner)) {
        query_builder_add_operand(builder, &group->outer);
    }
    group->inner = query_builder_begin(builder, group->inner.op);
}

/* In dialect 2, "@t:a b" searches only the first word in the field. If the second word has a star,
 * is a parameter or is a whole number, RediSearch searches both there. */
static bool stays_in_fields(const struct token *token) {
    uint64_t number;
    return token->affix != QUERY_WHOLE || token->kind == TOKEN_PARAMETER ||
           (token->kind == TOKEN_WORD && number_parse_unsigned(token->text, &number));
}

/* Whether the innermost group ends before the current token, which follows an operand. */
static bool group_ends(struct group_stack *stack) {
    const struct lexer *lexer = &stack->parser.lexer;
    const struct token *next = &lexer->token;
    if (next->kind == TOKEN_END || next->kind == TOKEN_ARROW || lexer_is_at(lexer, ')')) {
        return true;
    }
    switch (top(stack)->kind) {
    case GROUP_FIELDS:
        return is_dialect_1(&stack->parser) ? !lexer_is_at(lexer, '|') : !stays_in_fields(next);
    case GROUP_NEGATION:
        /* In dialect 1, RediSearch extends a negation to the next phrase or negation. */
        return !is_dialect_1(&stack->parser) || next->kind == TOKEN_QUOTED ||
               lexer_is_at(lexer, '-');
    default:
        return false;
    }
}

static bool close_group(struct group_stack *stack, struct operand *result) {
    struct query_parser *parser = &stack->parser;
    struct group *group = top(stack);
    stack->count--;
    end_inner_list(&parser->builder, group);
    result->has_nodes = query_builder_end(&parser->builder, &group->outer);
    result->has_vector_range = has_vector_clause(parser) && !group->follows_vector_clause;
    /* The vector clause applies to all matches of the filter, which is right only below ANDs. */
    if (result->has_vector_range && (group->has_alternatives || group->kind == GROUP_NEGATION)) {
        return lexer_refuse(&parser->lexer, "VECTOR_RANGE inside a union (|) or a negation (-)");
    }
    /* Dropping this condition would make the query match more than was asked for. */
    if (group->kind == GROUP_FIELDS && !result->has_nodes) {
        query_builder_add_leaf(&parser->builder, (struct query_node){.op = QUERY_NONE});
        result->has_nodes = true;
    }
    parser->negations_count -= group->kind == GROUP_NEGATION;
    if (group->kind == GROUP_NEGATION && result->has_nodes) {
        const struct query_operands negated = {
            .op = QUERY_NOT, .first = group->outer.first, .count = 1};
        query_builder_end(&parser->builder, &negated);
    }
    return group->kind != GROUP_PARENTHESES || lexer_expect(&parser->lexer, ')');
}

/* ---- from the start of an operand to its first condition ---- */

static bool is_at_plain_word(const struct lexer *lexer) {
    return lexer->token.kind == TOKEN_WORD && lexer->token.affix == QUERY_WHOLE;
}

/* In dialect 1, a run of plain words is one operand. */
static bool parse_words(struct query_parser *parser, struct field_set fields) {
    struct query_operands words = query_builder_begin(&parser->builder, QUERY_AND);
    const bool is_run = is_dialect_1(parser) && is_at_plain_word(&parser->lexer);
    do {
        const uint32_t nodes_count = parser->builder.query->nodes_count;
        if (!query_parse_text(parser, fields)) {
            return false;
        }
        if (parser->builder.query->nodes_count > nodes_count) {
            query_builder_add_operand(&parser->builder, &words);
        }
    } while (is_run && is_at_plain_word(&parser->lexer) && !parser->builder.is_full);
    query_builder_end(&parser->builder, &words);
    return true;
}

/* A star matches all documents if it is the whole filter, or is alone in parentheses. */
static bool parse_star(struct group_stack *stack) {
    struct query_parser *parser = &stack->parser;
    const struct group *group = top(stack);
    if (group->has_named_fields || group->kind == GROUP_NEGATION || group->has_alternatives ||
        parser->builder.query->nodes_count > group->outer.first) {
        return lexer_fail(&parser->lexer);
    }
    lexer_advance(&parser->lexer);
    query_builder_add_leaf(&parser->builder, (struct query_node){.op = QUERY_ALL});
    return group_ends(stack) || lexer_fail(&parser->lexer);
}

/* Parses a condition on a field, or opens the group of the words after "@a|b:". */
static bool parse_field(struct group_stack *stack) {
    struct query_parser *parser = &stack->parser;
    struct lexer *lexer = &parser->lexer;
    if (top(stack)->has_named_fields && !is_dialect_1(parser)) {
        return lexer_fail(lexer);
    }
    if (query_is_at_comparison(parser)) {
        return query_parse_comparison(parser);
    }
    const struct span name = lexer->token.text;
    struct field_bitmap fields = {};
    bool is_single = true;
    for (lexer_advance(lexer); lexer_accept(lexer, '|'); lexer_advance(lexer)) {
        if (!is_at_plain_word(lexer)) {
            return lexer_fail(lexer);
        }
        if (!add_text_field(parser, &fields, lexer->token.text)) {
            return false;
        }
        is_single = false;
    }
    if (!lexer_expect(lexer, ':')) {
        return false;
    }
    if (is_single && lexer_is_at(lexer, '{')) {
        return query_parse_tags(parser, name);
    }
    if (is_single && lexer_is_at(lexer, '[')) {
        return query_is_at_vector_range(parser) ? query_parse_vector_range(parser, name)
                                                : query_parse_range(parser, name);
    }
    if (!add_text_field(parser, &fields, name) || !open_group(stack, GROUP_FIELDS)) {
        return false;
    }
    top(stack)->fields = keep_fields(parser, &fields);
    top(stack)->unusable = fields.unusable;
    return true;
}

static bool parse_symbol(struct group_stack *stack) {
    struct lexer *lexer = &stack->parser.lexer;
    switch (lexer->token.text.bytes[0]) {
    case '(':
        lexer_advance(lexer);
        return open_group(stack, GROUP_PARENTHESES);
    case '-':
        lexer_advance(lexer);
        return open_negation(stack);
    case '*':
        return parse_star(stack);
    case '~':
        return lexer_refuse(lexer, "An optional term (~)");
    case '%':
        /* A lone percent sign is more likely to be unescaped text. */
        return memchr(lexer->token.text.bytes + 1, '%',
                      lexer->source->text.length - lexer->token.end) != NULL
                   ? lexer_refuse(lexer, "Fuzzy matching (%)")
                   : lexer_fail(lexer);
    default:
        return lexer_fail(lexer);
    }
}

/* Opens one group, or parses one condition. */
static bool parse_group_or_condition(struct group_stack *stack) {
    struct lexer *lexer = &stack->parser.lexer;
    const struct token *token = &lexer->token;
    switch (token->kind) {
    case TOKEN_WORD:
    case TOKEN_QUOTED:
    case TOKEN_PARAMETER:
        if (span_is(token->text, "ismissing") && lexer_byte(lexer, token->end) == '(') {
            return lexer_refuse(lexer, "The function ismissing()");
        }
        return parse_words(&stack->parser, top(stack)->fields);
    case TOKEN_FIELD:
        return parse_field(stack);
    case TOKEN_SYMBOL:
        return parse_symbol(stack);
    case TOKEN_PATTERN:
        return lexer_refuse(lexer, "Wildcard matching with w'...'");
    default:
        return lexer_fail(lexer);
    }
}

static bool begin_operand(struct group_stack *stack, struct operand *operand) {
    struct query_parser *parser = &stack->parser;
    const uint32_t nodes_count = parser->builder.query->nodes_count;
    const bool had_vector_clause = has_vector_clause(parser);
    size_t groups_count;
    do {
        groups_count = stack->count;
        if (!parse_group_or_condition(stack)) {
            return false;
        }
    } while (stack->count > groups_count);
    operand->has_nodes = parser->builder.query->nodes_count > nodes_count;
    operand->has_vector_range = has_vector_clause(parser) && !had_vector_clause;
    return true;
}

/* ---- from a condition to the start of the next operand ---- */

static bool is_at_attributes(const struct lexer *lexer) {
    return lexer->token.kind == TOKEN_ARROW && lexer_byte(lexer, lexer->token.end) == '{';
}

/* Adds the operand to its group, and closes all groups that end here. */
static bool end_operand(struct group_stack *stack, struct operand operand) {
    struct query_parser *parser = &stack->parser;
    while (stack->count > 0) {
        if (is_at_attributes(&parser->lexer)) {
            lexer_advance(&parser->lexer);
            if (!query_parse_attributes(parser, operand.has_vector_range && !operand.has_nodes)) {
                return false;
            }
        }
        struct group *group = top(stack);
        if (operand.has_nodes) {
            query_builder_add_operand(&parser->builder, &group->inner);
        }
        if (!group_ends(stack)) {
            const enum query_operator op = lexer_accept(&parser->lexer, '|') ? QUERY_OR : QUERY_AND;
            group->has_alternatives |= op == QUERY_OR;
            if (op == group->outer.op) {
                end_inner_list(&parser->builder, group);
            }
            return true;
        }
        if (!close_group(stack, &operand)) {
            return false;
        }
    }
    return true;
}

/* ---- the whole query ---- */

static bool parse_filter(struct group_stack *stack) {
    bool is_valid = open_group(stack, GROUP_QUERY);
    while (is_valid && stack->count > 0) {
        struct operand operand;
        is_valid =
            begin_operand(stack, &operand) && end_operand(stack, operand) &&
            (!stack->parser.builder.is_full ||
             syntax_error(stack->parser.lexer.error,
                          "A query is limited to %d conditions and operators", QUERY_NODES_MAX));
    }
    return is_valid;
}

static bool parse_query(struct group_stack *stack) {
    struct query_parser *parser = &stack->parser;
    struct lexer *lexer = &parser->lexer;
    if (lexer->token.kind != TOKEN_END && !parse_filter(stack)) {
        return false;
    }
    if (lexer->token.kind == TOKEN_ARROW) {
        lexer_advance(lexer);
        if (!query_parse_knn(parser)) {
            return false;
        }
    }
    if (parser->builder.query->nodes_count == 0) {
        const bool is_range = parser->builder.query->vector.kind == VECTOR_CLAUSE_RANGE;
        const struct query_node root = {.op = is_range ? QUERY_ALL : QUERY_NONE};
        query_builder_add_leaf(&parser->builder, root);
    }
    return lexer->token.kind == TOKEN_END || lexer_fail(lexer);
}

struct query *query_parse(const struct query_source *source,
                          const struct index_definition *definition, struct analyzer *analyzer,
                          struct buffer *error) {
    ASSERT(source->dialect >= 1);
    if (source->text.length > QUERY_BYTES_MAX) {
        syntax_error(error, "A query is limited to %zu bytes", QUERY_BYTES_MAX);
        return NULL;
    }
    struct group_stack stack;
    stack.count = 0;
    struct query_parser *parser = &stack.parser;
    *parser = (struct query_parser){.definition = definition, .analyzer = analyzer};
    lexer_init(&parser->lexer, source, error);
    query_builder_init(&parser->builder);
    const bool is_valid = parse_query(&stack);
    lexer_free(&parser->lexer);
    buffer_free(&parser->scratch);
    if (!is_valid) {
        query_free(parser->builder.query);
        return NULL;
    }
    return parser->builder.query;
}
