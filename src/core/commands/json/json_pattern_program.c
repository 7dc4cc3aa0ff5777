#include "core/commands/json/json_pattern_program.h"

#include "base/memory.h"
#include "core/commands/json/json_pattern_syntax.h"

#define GROUP_DEPTH_MAX 250 /* PCRE2's default limit */
#define NAME_BYTES_MAX 128
#define ATOM_OPTIONS (PCRE2_CASELESS | PCRE2_DOTALL | PCRE2_MULTILINE)
#define ATOM_WORK 1024                     /* also limits the memory of all atoms */
#define WIDTH_VARIABLE (UINT32_C(1) << 16) /* more than PCRE2 allows in a lookbehind */
#define NO_INDEX 0                         /* instruction 0 is always the OPEN of group 0 */

enum group_kind {
    GROUP_PLAIN,
    GROUP_CAPTURE,
    GROUP_BRANCH_RESET,
    GROUP_CONDITIONAL,
    GROUP_ATOMIC,
    GROUP_LOOKAHEAD,
    GROUP_LOOKBEHIND,
};

/* A group whose closing parenthesis has not been read yet. Widths count characters. */
struct group {
    enum group_kind kind;
    bool is_negative;
    uint32_t options;
    uint32_t start;        /* index of its first instruction */
    uint32_t branch;       /* index of the current branch's first instruction */
    uint32_t last_exit;    /* the JUMP that ends the previous branch; `number` links the others */
    uint32_t condition;    /* the FAIL that ends the condition */
    uint32_t branch_width; /* of the current branch */
    uint32_t width;        /* of the previous branches */
    uint32_t captures_before;
    uint32_t captures_max;
};

struct compiler {
    struct span rest;
    const pcre2_code *code;
    struct json_program *program;
    int64_t work_left;
    bool is_supported;
    bool is_quoted; /* between \Q and \E */
    bool has_call;
    uint32_t captures;
    struct group *group; /* the innermost one */
    struct group groups[GROUP_DEPTH_MAX + 1];
};

struct quantifier {
    struct json_bounds bounds;
    bool is_lazy;
};

/* ---- instructions ---- */

/* Inserts an instruction. Callers check JSON_PROGRAM_LENGTH_MAX before they add many. */
static void insert(struct json_program *program, uint32_t index, struct json_code code) {
    if (program->length == program->capacity) {
        program->capacity = program->capacity * 2 + 16;
        program->codes = memory_realloc(program->codes, program->capacity * sizeof(code));
    }
    memmove(program->codes + index + 1, program->codes + index,
            (program->length++ - index) * sizeof(code));
    program->codes[index] = code;
}

/* Appends an instruction. */
static void append(struct json_program *program, struct json_code code) {
    insert(program, program->length, code);
}

/* Appends a copy of the instructions from `start` to before `end`, with their calls unexpanded. */
static void append_copy(struct json_program *program, uint32_t start, uint32_t end) {
    for (uint32_t i = start; i < end; i++) {
        struct json_code code = program->codes[i];
        code.jump = code.kind == JSON_CODE_CALL ? 0 : code.jump;
        append(program, code);
    }
}

/* Points a jump at the next instruction that will be appended. */
static void jump_to_end(struct json_program *program, uint32_t index) {
    program->codes[index].jump = (int32_t)(program->length - index);
}

/* Turns the instructions from `start` on into an atomic group or an assertion. */
static void make_submatch(struct json_program *program, uint32_t start, const struct group *group) {
    insert(
        program, start,
        (struct json_code){.kind = JSON_CODE_ENTER, .is_assertion = group->kind != GROUP_ATOMIC});
    append(program, (struct json_code){.kind = JSON_CODE_LEAVE});
    jump_to_end(program, start);
    if (group->is_negative) {
        append(program, (struct json_code){.kind = JSON_CODE_JUMP, .jump = 2});
    }
    append(program, (struct json_code){.kind = JSON_CODE_FAIL});
}

/* ---- quantifiers ---- */

/* Tells whether the instructions from `start` on match exactly one character. */
static bool is_character(const struct json_program *program, uint32_t start) {
    return program->length == start + 1 && program->codes[start].kind == JSON_CODE_ATOM &&
           program->codes[start].atom->kind == JSON_ATOM_CHARACTER;
}

/* Repeats the instructions from `start` on one or more times. */
static void make_loop(struct json_program *program, uint32_t start, bool is_lazy) {
    if (!is_character(program, start)) {
        insert(program, start, (struct json_code){.kind = JSON_CODE_ITERATE});
        append(program, (struct json_code){.kind = JSON_CODE_ITERATED});
    }
    append(program, (struct json_code){.kind = JSON_CODE_SPLIT,
                                       .is_reversed = !is_lazy,
                                       .jump = -(int32_t)(program->length - start)});
}

/* Repeats a single character a positive number of times. */
static void repeat_character(struct json_program *program, struct quantifier quantifier) {
    const uint32_t start = program->length - 1;
    const struct json_bounds bounds = quantifier.bounds;
    const bool is_unbounded = bounds.max == JSON_SYNTAX_UNBOUNDED;
    if (is_unbounded) {
        append_copy(program, start, start + 1);
        make_loop(program, start + 1, quantifier.is_lazy);
    }
    struct json_code *code = &program->codes[start];
    code->kind = JSON_CODE_REPEAT;
    code->is_reversed = quantifier.is_lazy;
    code->min = (uint16_t)(bounds.min - is_unbounded);
    code->max = is_unbounded ? code->min : (uint16_t)bounds.max;
}

/* Repeats the instructions from `start` on a positive number of times, by copying them. Returns
 * false if the program would be too long. */
static bool repeat_by_copying(struct json_program *program, uint32_t start,
                              struct quantifier quantifier) {
    const struct json_bounds bounds = quantifier.bounds;
    const uint32_t length = program->length - start;
    const uint32_t copies = bounds.max == JSON_SYNTAX_UNBOUNDED ? bounds.min : bounds.max;
    if (start + (uint64_t)copies * (length + 1) > JSON_PROGRAM_LENGTH_MAX) {
        return false;
    }
    for (uint32_t i = 1; i < copies; i++) {
        if (i >= bounds.min) {
            append(program, (struct json_code){.kind = JSON_CODE_SPLIT,
                                               .is_reversed = quantifier.is_lazy,
                                               .jump = (int32_t)((copies - i) * (length + 1)),
                                               .number = i > bounds.min ? length + 1 : 0});
        }
        append_copy(program, start, start + length);
    }
    if (bounds.max == JSON_SYNTAX_UNBOUNDED) {
        make_loop(program, program->length - length, quantifier.is_lazy);
    }
    return true;
}

/* Applies a quantifier to the instructions from `start` on. An item with {0} stays in the program,
 * because a call may name a group in it. */
static void repeat(struct compiler *compiler, uint32_t start, struct quantifier quantifier) {
    struct json_program *program = compiler->program;
    const struct json_bounds given = quantifier.bounds;
    const uint32_t counted = given.max == JSON_SYNTAX_UNBOUNDED ? given.min : given.max;
    quantifier.bounds.min += given.min == 0;
    if (counted > 1 && is_character(program, start)) {
        repeat_character(program, quantifier);
    } else if (given.max > 1) {
        compiler->is_supported &= repeat_by_copying(program, start, quantifier);
    }
    if (given.min == 0) {
        insert(program, start,
               (struct json_code){.kind = given.max == 0 ? JSON_CODE_JUMP : JSON_CODE_SPLIT,
                                  .is_reversed = quantifier.is_lazy});
        jump_to_end(program, start);
    }
}

/* Removes the next token if it is the given one, and is not quoted. */
static bool take_token(struct compiler *compiler, const char *token) {
    json_syntax_skip_ignored(&compiler->rest, (compiler->group->options & PCRE2_EXTENDED) != 0,
                             &compiler->is_quoted);
    return !compiler->is_quoted && json_syntax_take(&compiler->rest, token);
}

/* Completes the item whose instructions begin at `start`: applies its quantifier, if it has one,
 * and adds its width to the branch. */
static void end_item(struct compiler *compiler, uint32_t start, uint64_t width) {
    struct group *group = compiler->group;
    struct json_bounds bounds;
    if (take_token(compiler, "") && json_syntax_take_bounds(&compiler->rest, &bounds)) {
        const bool is_possessive = take_token(compiler, "+");
        const bool is_lazy =
            !is_possessive && take_token(compiler, "?") != ((group->options & PCRE2_UNGREEDY) != 0);
        repeat(compiler, start, (struct quantifier){.bounds = bounds, .is_lazy = is_lazy});
        if (is_possessive) {
            make_submatch(compiler->program, start, &(struct group){.kind = GROUP_ATOMIC});
        }
        width *= bounds.min == bounds.max ? bounds.min : WIDTH_VARIABLE;
    }
    width += group->branch_width;
    group->branch_width = width < WIDTH_VARIABLE ? (uint32_t)width : WIDTH_VARIABLE;
    compiler->work_left -= 1 + compiler->program->length - start;
}

/* ---- atoms and calls ---- */

/* Returns the program's atom with this text, and compiles it if it is new. NULL: it is invalid. */
static struct json_atom *find_atom(struct compiler *compiler, struct span source) {
    struct json_program *program = compiler->program;
    const uint32_t options = compiler->group->options & ATOM_OPTIONS;
    for (size_t i = 0; i < program->atom_count; i++, compiler->work_left--) {
        struct json_atom *known = program->atoms[i];
        if (known->options == options && span_equal(buffer_span(&known->source), source)) {
            return known;
        }
    }
    compiler->work_left -= ATOM_WORK;
    struct json_atom *atom = json_atom_new(source, options);
    if (atom != NULL) {
        program->atoms =
            memory_realloc(program->atoms, (program->atom_count + 1) * sizeof(struct json_atom *));
        program->atoms[program->atom_count++] = atom;
    }
    return atom;
}

/* Compiles an atom and its quantifier. Every search starts at offset 0, so \G is the same as \A. */
static void compile_atom(struct compiler *compiler) {
    struct buffer source = BUFFER_EMPTY;
    const char *start = compiler->rest.bytes;
    if (compiler->is_quoted) {
        buffer_append_string(&source, "\\Q");
        json_syntax_skip_character(&compiler->rest);
    } else if (json_syntax_take(&compiler->rest, "\\G")) {
        buffer_append_string(&source, "\\A");
        start = compiler->rest.bytes;
    } else {
        compiler->is_supported &= json_syntax_take_atom(&compiler->rest);
    }
    buffer_append(&source, start, (size_t)(compiler->rest.bytes - start));
    struct json_atom *atom = find_atom(compiler, buffer_span(&source));
    buffer_free(&source);
    if (atom == NULL) {
        compiler->is_supported = false;
        return;
    }
    append(compiler->program, (struct json_code){.kind = JSON_CODE_ATOM, .atom = atom});
    end_item(compiler, compiler->program->length - 1,
             atom->kind == JSON_ATOM_SEQUENCE ? WIDTH_VARIABLE : atom->kind == JSON_ATOM_CHARACTER);
}

/* Removes a group's absolute number, relative number or name, and the terminator. Returns false if
 * that does not identify exactly one group. */
static bool take_reference(struct compiler *compiler, char terminator, uint32_t *number) {
    struct span text = json_syntax_take_until(&compiler->rest, terminator);
    const bool is_earlier = json_syntax_take(&text, "-");
    const bool is_later = json_syntax_take(&text, "+");
    if (json_syntax_take_number(&text, number)) {
        *number = is_earlier ? compiler->captures + 1 - *number : *number;
        *number += is_later ? compiler->captures : 0;
        return text.length == 0;
    }
    char name[NAME_BYTES_MAX + 1] = "";
    memcpy(name, text.bytes, text.length < NAME_BYTES_MAX ? text.length : NAME_BYTES_MAX);
    const int found = pcre2_substring_number_from_name(compiler->code, (PCRE2_SPTR)name);
    *number = (uint32_t)found;
    return found > 0;
}

/* Compiles a recursion or a subroutine call, and its quantifier. Returns false if none follows. */
static bool compile_call(struct compiler *compiler) {
    struct span *rest = &compiler->rest;
    struct span ahead = *rest;
    struct json_code call = {.kind = JSON_CODE_CALL};
    if (json_syntax_take(rest, "(?&") || json_syntax_take(rest, "(?P>")) {
        compiler->is_supported &= take_reference(compiler, ')', &call.number);
    } else if (json_syntax_take(rest, "\\g<")) {
        compiler->is_supported &= take_reference(compiler, '>', &call.number);
    } else if ((json_syntax_take(&ahead, "(?-") || json_syntax_take(&ahead, "(?+") ||
                json_syntax_take(&ahead, "(?")) &&
               json_syntax_take_number(&ahead, &call.number)) {
        json_syntax_take(rest, "(?");
        compiler->is_supported &= take_reference(compiler, ')', &call.number);
    } else if (!json_syntax_take(rest, "(?R)")) {
        return false;
    }
    compiler->has_call = true;
    append(compiler->program, call);
    end_item(compiler, compiler->program->length - 1, WIDTH_VARIABLE);
    return true;
}

/* ---- groups ---- */

/* Compiles the condition that follows "(?". An assertion is left to be compiled as a group. */
static void compile_condition(struct compiler *compiler, struct group *group) {
    struct span *rest = &compiler->rest;
    struct json_code test = {.kind = JSON_CODE_IF_SET};
    if (span_starts_with(*rest, span_of_string("(?"))) {
        return;
    }
    if (json_syntax_take(rest, "(<") || json_syntax_take(rest, "('")) {
        compiler->is_supported &=
            take_reference(compiler, rest->bytes[-1] == '<' ? '>' : '\'', &test.number) &&
            json_syntax_take(rest, ")") && json_group_bit(test.number) != 0;
    } else if (!json_syntax_take(rest, "(DEFINE)")) {
        compiler->is_supported &= json_syntax_take(rest, "(") &&
                                  take_reference(compiler, ')', &test.number) &&
                                  json_group_bit(test.number) != 0;
    }
    compiler->program->tested_groups |= json_group_bit(test.number);
    append(compiler->program, test);
    group->condition = compiler->program->length;
    append(compiler->program, (struct json_code){.kind = JSON_CODE_FAIL});
}

/* Removes what follows an opening parenthesis, and sets the group's kind and options. Returns false
 * for an option setting such as (?i), which is not a group. */
static bool take_opener(struct compiler *compiler, struct group *group) {
    struct span *rest = &compiler->rest;
    if (!json_syntax_take(rest, "?")) {
        compiler->is_supported &= !json_syntax_take(rest, "*");
        group->kind = (group->options & PCRE2_NO_AUTO_CAPTURE) != 0 ? GROUP_PLAIN : GROUP_CAPTURE;
    } else if (json_syntax_take(rest, "=") || json_syntax_take(rest, "!")) {
        group->kind = GROUP_LOOKAHEAD;
        group->is_negative = rest->bytes[-1] == '!';
    } else if (json_syntax_take(rest, "<=") || json_syntax_take(rest, "<!")) {
        group->kind = GROUP_LOOKBEHIND;
        group->is_negative = rest->bytes[-1] == '!';
    } else if (json_syntax_take(rest, "<") || json_syntax_take(rest, "P<") ||
               json_syntax_take(rest, "'")) {
        compiler->is_supported &= !json_syntax_take(rest, "*");
        json_syntax_take_until(rest, rest->bytes[-1] == '<' ? '>' : '\'');
        group->kind = GROUP_CAPTURE;
    } else if (json_syntax_take(rest, ">")) {
        group->kind = GROUP_ATOMIC;
    } else if (json_syntax_take(rest, "|")) {
        group->kind = GROUP_BRANCH_RESET;
    } else if (span_starts_with(*rest, span_of_string("("))) {
        group->kind = GROUP_CONDITIONAL;
        compile_condition(compiler, group);
    } else {
        json_syntax_take_options(rest, &group->options);
        if (json_syntax_take(rest, ")")) {
            return false;
        }
        compiler->is_supported &= json_syntax_take(rest, ":");
    }
    return true;
}

/* Begins a group, or applies an option setting, after its opening parenthesis. */
static void open_group(struct compiler *compiler) {
    struct json_program *program = compiler->program;
    struct group group = {.options = compiler->group->options,
                          .start = program->length,
                          .captures_before = compiler->captures};
    if (!take_opener(compiler, &group)) {
        compiler->group->options = group.options;
        return;
    }
    if (group.kind == GROUP_CAPTURE) {
        append(program, (struct json_code){.kind = JSON_CODE_OPEN, .number = ++compiler->captures});
    }
    group.branch = program->length;
    if (compiler->group == &compiler->groups[GROUP_DEPTH_MAX]) {
        compiler->is_supported = false;
        return;
    }
    *++compiler->group = group;
}

/* Completes the current branch of the innermost group. */
static void end_branch(struct compiler *compiler) {
    struct group *group = compiler->group;
    if (group->kind == GROUP_LOOKBEHIND) {
        compiler->is_supported &= group->branch_width != WIDTH_VARIABLE;
        insert(compiler->program, group->branch,
               (struct json_code){.kind = JSON_CODE_BACK, .number = group->branch_width});
    }
    const bool is_same = group->last_exit == NO_INDEX || group->width == group->branch_width;
    group->width = is_same ? group->branch_width : WIDTH_VARIABLE;
    group->branch_width = 0;
    if (compiler->captures > group->captures_max) {
        group->captures_max = compiler->captures;
    }
}

/* Begins the next branch of the innermost group. */
static void begin_branch(struct compiler *compiler) {
    struct json_program *program = compiler->program;
    struct group *group = compiler->group;
    end_branch(compiler);
    if (group->kind != GROUP_CONDITIONAL) {
        insert(program, group->branch, (struct json_code){.kind = JSON_CODE_SPLIT});
    }
    append(program, (struct json_code){.kind = JSON_CODE_JUMP, .number = group->last_exit});
    group->last_exit = program->length - 1;
    if (group->kind == GROUP_CONDITIONAL) {
        compiler->is_supported &= group->condition != NO_INDEX;
        program->codes[group->condition].kind = JSON_CODE_JUMP;
    }
    jump_to_end(program, group->kind == GROUP_CONDITIONAL ? group->condition : group->branch);
    group->branch = program->length;
    if (group->kind == GROUP_BRANCH_RESET) {
        compiler->captures = group->captures_before;
    }
}

/* Completes the instructions of the innermost group. */
static void end_group(struct compiler *compiler) {
    struct json_program *program = compiler->program;
    const struct group *group = compiler->group;
    if (group->kind == GROUP_CONDITIONAL && group->last_exit == NO_INDEX) {
        begin_branch(compiler);
    }
    end_branch(compiler);
    compiler->captures = group->captures_max;
    for (uint32_t i = group->last_exit; i != NO_INDEX; i = program->codes[i].number) {
        jump_to_end(program, i);
    }
    if (group->kind == GROUP_CAPTURE) {
        jump_to_end(program, group->start);
        append(program, (struct json_code){.kind = JSON_CODE_CLOSE,
                                           .number = program->codes[group->start].number});
    } else if (group->kind >= GROUP_ATOMIC) {
        make_submatch(program, group->start, group);
    }
}

/* Ends a group at its closing parenthesis. It becomes a condition or an item of the outer group. */
static void close_group(struct compiler *compiler) {
    end_group(compiler);
    const struct group *closed = compiler->group--;
    if (compiler->group->kind == GROUP_CONDITIONAL && compiler->group->condition == NO_INDEX) {
        compiler->group->condition = compiler->program->length - 1;
    } else {
        end_item(compiler, closed->start, closed->kind >= GROUP_LOOKAHEAD ? 0 : closed->width);
    }
}

/* ---- programs ---- */

/* Compiles the next token. \K only moves the reported start of a match, so it is ignored. */
static void compile_token(struct compiler *compiler) {
    if (take_token(compiler, "\\K") || compiler->rest.length == 0 ||
        (!compiler->is_quoted && compile_call(compiler))) {
        return;
    }
    if (take_token(compiler, "(")) {
        open_group(compiler);
    } else if (take_token(compiler, "|")) {
        begin_branch(compiler);
    } else if (compiler->group > compiler->groups && take_token(compiler, ")")) {
        close_group(compiler);
    } else {
        compile_atom(compiler);
    }
}

struct json_program *json_program_new(struct span pattern, const pcre2_code *code,
                                      int64_t *work_left) {
    struct json_program *program = memory_alloc_zeroed(sizeof(*program));
    uint32_t options = 0;
    uint32_t newline = 0;
    pcre2_pattern_info(code, PCRE2_INFO_ALLOPTIONS, &options);
    pcre2_pattern_info(code, PCRE2_INFO_NEWLINE, &newline);
    program->is_anchored = (options & PCRE2_ANCHORED) != 0;
    struct compiler compiler = {.rest = pattern,
                                .code = code,
                                .program = program,
                                .work_left = *work_left,
                                .is_supported = newline == PCRE2_NEWLINE_LF,
                                .groups = {{.kind = GROUP_CAPTURE, .branch = 1}}};
    compiler.group = compiler.groups;
    append(program, (struct json_code){.kind = JSON_CODE_OPEN});
    while (compiler.rest.length > 0 && compiler.is_supported) {
        compile_token(&compiler);
        compiler.is_supported &=
            compiler.work_left >= 0 && program->length <= JSON_PROGRAM_LENGTH_MAX;
    }
    *work_left = compiler.work_left;
    if (!compiler.is_supported || compiler.group != compiler.groups ||
        (compiler.has_call && program->tested_groups != 0)) {
        json_program_free(program);
        return NULL;
    }
    end_group(&compiler);
    append(program, (struct json_code){.kind = JSON_CODE_LEAVE});
    return program;
}

bool json_program_expand(struct json_program *program, uint32_t index, int64_t *work_left) {
    uint32_t open = 0;
    while (open < program->length &&
           (program->codes[open].kind != JSON_CODE_OPEN ||
            program->codes[open].number != program->codes[index].number)) {
        open++;
    }
    *work_left -= open;
    if (open == program->length || program->length > JSON_PROGRAM_LENGTH_MAX) {
        return false;
    }
    const uint32_t close = open + (uint32_t)program->codes[open].jump;
    *work_left -= close - open;
    jump_to_end(program, index);
    append_copy(program, open + 1, close);
    append(program, (struct json_code){.kind = JSON_CODE_JUMP,
                                       .jump = -(int32_t)(program->length - index - 1)});
    return true;
}

size_t json_program_bytes(const struct json_program *program) {
    if (program == NULL) {
        return 0;
    }
    return program->capacity * sizeof(struct json_code) +
           program->atom_count * sizeof(struct json_atom);
}

void json_program_free(struct json_program *program) {
    if (program == NULL) {
        return;
    }
    for (size_t i = 0; i < program->atom_count; i++) {
        json_atom_free(program->atoms[i]);
    }
    memory_free(program->atoms);
    memory_free(program->codes);
    memory_free(program);
}
