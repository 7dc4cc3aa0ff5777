/* The analysis works on tokens, and does not parse Lua. It has three passes:
 *
 *  1. find_roles() gives a role to each name that matters, such as a variable that holds KEYS[1].
 *  2. find_bindings() finds the variables whose value follows from the script's arguments.
 *  3. check_use() examines every other occurrence of a name with a role. It inspects the arguments
 *     of redis.call(), and assumes the worst if a name is reassigned or used in an unknown way.
 *
 * A parameter named `at` is an index into analysis.tokens.
 */
#include "core/execute/script_traits.h"

#include "base/buffer.h"
#include "base/numbers.h"
#include "core/execute/lua_scopes.h"
#include "core/execute/lua_tokens.h"

/* What a Lua variable is known to hold. */
enum role {
    ROLE_NONE,
    ROLE_REDIS,    /* the table `redis`, also named `server` */
    ROLE_CALL,     /* an alias of redis.call or redis.pcall */
    ROLE_ESCAPE,   /* gives access to globals without naming them */
    ROLE_KEYS,     /* the table of declared keys */
    ROLE_KEY,      /* one declared key */
    ROLE_DERIVED,  /* a declared key with a suffix */
    ROLE_READER,   /* a built-in function that does not modify its table argument */
    ROLE_CALLBACK, /* a function that is passed to redis.register_function */
};

struct token {
    struct span text;
    enum token_kind kind;
    size_t next;      /* index of the next token; after an opening bracket, skips its contents */
    bool is_declared; /* `local`, `for` or `function` introduces this name here */
    bool is_accepted; /* pass 1 has understood this occurrence, so pass 3 skips it */
};

/* Further variables count as unknown in templates. */
constexpr size_t BINDINGS_MAX = 32;

/* A variable that is bound once, to a string whose beginning is known. */
struct binding {
    struct span name;
    struct key_template value;
};

struct analysis {
    const struct command_table *commands;
    struct script_traits traits;
    struct token *tokens;
    size_t count;
    struct span names[SCRIPT_TRAITS_NAMES_MAX];
    enum role roles[SCRIPT_TRAITS_NAMES_MAX];
    size_t names_count;
    /* A key that looks derived may be any key: its variable is reassigned or declared again, or a
     * metatable may redefine the operator `..`. */
    bool changes_derived;
    bool has_other_keys;  /* a key argument is neither declared nor derived */
    size_t registrations; /* occurrences of redis.register_function */
    size_t keys_at;       /* the first parameter of a registered function, or 0 */
    /* The names of KEYS and ARGV. A name is empty if the script may change that table. */
    struct span keys_name;
    struct span args_name;
    struct binding bindings[BINDINGS_MAX];
    size_t bindings_count;
};

/* ---- tokens: these functions accept an index that is out of range ---- */

/* Returns the kind of a token, or TOKEN_END if the index is out of range. */
static enum token_kind kind_at(const struct analysis *self, size_t at) {
    return at < self->count ? self->tokens[at].kind : TOKEN_END;
}

/* Whether the token is this word or symbol. */
static bool is(const struct analysis *self, size_t at, const char *text) {
    return at < self->count && self->tokens[at].kind != TOKEN_STRING &&
           span_equal(self->tokens[at].text, span_of_string(text));
}

/* Whether the token is one of these single-character symbols. */
static bool is_any(const struct analysis *self, size_t at, const char *symbols) {
    return kind_at(self, at) == TOKEN_SYMBOL && self->tokens[at].text.length == 1 &&
           memchr(symbols, self->tokens[at].text.bytes[0], strlen(symbols)) != NULL;
}

/* Returns the index after a token. For an opening bracket, that is after the closing bracket. */
static size_t skip(const struct analysis *self, size_t at) {
    return at < self->count ? self->tokens[at].next : at + 1;
}

/* Sets token.next of all tokens. Works backwards, so that inner brackets are matched first. */
static void match_brackets(struct analysis *self) {
    for (size_t at = self->count; at-- > 0;) {
        size_t last = at;
        if (is_any(self, at, "([{")) {
            last++;
            while (last < self->count && !is_any(self, last, ")]}")) {
                last = skip(self, last);
            }
        }
        self->tokens[at].next = last + 1;
    }
}

/* Returns the token after an operand, such as `'text'`, `(a + b)` or `name.field[1](x)`. */
static size_t skip_operand(const struct analysis *self, size_t at) {
    at = skip(self, at);
    while (is_any(self, at, ".:([{") || kind_at(self, at) == TOKEN_STRING) {
        at = is_any(self, at, ".:") ? at + 2 : skip(self, at);
    }
    return at;
}

/* Whether an assignment to a variable follows, as in `a = 1` or `a, b = 1, 2`. `at` is the token
 * after the variable. */
static bool is_assigned(const struct analysis *self, size_t at) {
    while (is(self, at, ",")) {
        at = skip_operand(self, at + 1);
    }
    return is(self, at, "=");
}

/* Whether the token cannot continue the preceding expression. */
static bool ends_expression(const struct analysis *self, size_t at) {
    return at >= self->count || is_any(self, at, ",;)}") ||
           (kind_at(self, at) == TOKEN_WORD && !is(self, at, "and") && !is(self, at, "or"));
}

/* ---- names ---- */

/* Returns the role of the variable at this token. A field name, as in `t.KEYS`, has no role. */
static enum role role_at(const struct analysis *self, size_t at) {
    if (kind_at(self, at) != TOKEN_WORD || is_any(self, at - 1, ".:")) {
        return ROLE_NONE;
    }
    for (size_t i = 0; i < self->names_count; i++) {
        if (span_equal(self->names[i], self->tokens[at].text)) {
            return self->roles[i];
        }
    }
    return ROLE_NONE;
}

/* Records the role of a new name. Does nothing if the table of names is full. */
static void add_name(struct analysis *self, struct span name, enum role role) {
    if (self->names_count < SCRIPT_TRAITS_NAMES_MAX) {
        self->names[self->names_count] = name;
        self->roles[self->names_count++] = role;
    }
}

/* Gives the role to the name at this token, and marks the token as accepted. Returns false if the
 * token is not a name, the name already has another role, or the table of names is full. */
static bool bind_name(struct analysis *self, size_t at, enum role role) {
    if (kind_at(self, at) != TOKEN_WORD) {
        return false;
    }
    if (role_at(self, at) == ROLE_NONE) {
        add_name(self, self->tokens[at].text, role);
    }
    self->tokens[at].is_accepted = role_at(self, at) == role;
    return self->tokens[at].is_accepted;
}

/* Classifies the expression that begins at `at` as ROLE_KEY, ROLE_DERIVED or ROLE_NONE. Unless the
 * result is ROLE_NONE, *end is the token after the expression. */
static enum role key_role_at(const struct analysis *self, size_t at, size_t *end) {
    enum role role = role_at(self, at++);
    if (role == ROLE_KEYS && is(self, at, "[")) {
        role = ROLE_KEY;
        at = skip(self, at);
    } else if (role != ROLE_KEY && role != ROLE_DERIVED) {
        return ROLE_NONE;
    }
    while (is(self, at, "..")) {
        role = ROLE_DERIVED;
        if (kind_at(self, at + 1) == TOKEN_SYMBOL && !is(self, at + 1, "(")) {
            return ROLE_NONE; /* A unary operator is not a whole operand. */
        }
        at = skip_operand(self, at + 1);
    }
    *end = at;
    return ends_expression(self, at) ? role : ROLE_NONE;
}

/* Whether the whole expression that begins here is `function(KEYS, ...)`. */
static bool reads_keys(const struct analysis *self, size_t at, const char *function) {
    return is(self, at, function) && is(self, at + 1, "(") && role_at(self, at + 2) == ROLE_KEYS &&
           is_any(self, at + 3, ",)") && ends_expression(self, skip(self, at + 1));
}

/* Whether the token names the table `redis`. */
static bool is_redis(const struct analysis *self, size_t at) {
    return is(self, at, "redis") || role_at(self, at) == ROLE_REDIS;
}

/* Whether `redis.call` or `redis.pcall` begins here. */
static bool is_redis_call(const struct analysis *self, size_t at) {
    return is_redis(self, at) && is(self, at + 1, ".") &&
           (is(self, at + 2, "call") || is(self, at + 2, "pcall"));
}

/* ---- declarations ---- */

/* Marks a list of names as declared, and returns the token after the list. */
static size_t declare(struct analysis *self, size_t at) {
    while (kind_at(self, at) == TOKEN_WORD) {
        self->tokens[at++].is_declared = true;
        if (!is(self, at, ",")) {
            break;
        }
        at++;
    }
    return at;
}

/* Finds variables in `local a, b = ...` that hold keys or redis.call. `name` is the token `a`. */
static void read_local(struct analysis *self, size_t name) {
    const size_t end = declare(self, name);
    if (!is(self, end, "=")) {
        return;
    }
    size_t value = end + 1;
    if (is_redis_call(self, value) && ends_expression(self, value + 3)) {
        self->tokens[value].is_accepted = bind_name(self, name, ROLE_CALL);
    }
    for (; name < end && is_any(self, value - 1, "=,"); name += 2, value++) {
        const enum role role = key_role_at(self, value, &value);
        if (role == ROLE_NONE) {
            return;
        }
        bind_name(self, name, role);
    }
}

/* Finds the key variable in `for i, key in ipairs(KEYS)`. `name` is the token after `for`. */
static void read_for(struct analysis *self, size_t name) {
    const size_t end = declare(self, name);
    if (end == name + 3 && is(self, end, "in") &&
        (reads_keys(self, end + 1, "ipairs") || reads_keys(self, end + 1, "pairs"))) {
        bind_name(self, name + 2, ROLE_KEY);
    }
}

/* Marks the name and parameters after `function` as declared. If the function is registered, its
 * first parameter holds the declared keys. */
static void read_function(struct analysis *self, size_t name) {
    size_t open = declare(self, name);
    if (role_at(self, name) == ROLE_CALLBACK && is(self, open, "(")) {
        bind_name(self, name, ROLE_CALLBACK);
        bind_name(self, open + 1, ROLE_KEYS);
        self->keys_at = open + 1;
    }
    while (is_any(self, open, ".:")) {
        open += 2;
    }
    declare(self, open + 1);
}

/* Finds the callback of redis.register_function, in the positional or the table form. `open` is the
 * bracket before the arguments. */
static void read_registration(struct analysis *self, size_t open) {
    size_t callback = open + 3;
    if (kind_at(self, open + 1) != TOKEN_STRING) {
        size_t field = is(self, open, "(") ? open + 2 : open + 1;
        while (field < skip(self, open) && !is(self, field, "callback")) {
            field = skip(self, field);
        }
        callback = field + 2;
    }
    if (callback >= skip(self, open) || !is_any(self, callback - 1, ",=")) {
        return;
    }
    if (is(self, callback, "function")) {
        bind_name(self, callback + 2, ROLE_KEYS);
        self->keys_at = callback + 2;
    } else if (ends_expression(self, callback + 1)) {
        bind_name(self, callback, ROLE_CALLBACK);
    }
}

/* Pass 1: gives roles to Lua's built-in names, and to the variables that the source declares. */
static void find_roles(struct analysis *self) {
    static const struct {
        const char *name;
        enum role role;
    } predefined[] = {
        {"redis", ROLE_REDIS},   {"KEYS", ROLE_KEYS},         {"unpack", ROLE_READER},
        {"ipairs", ROLE_READER}, {"pairs", ROLE_READER},      {"_G", ROLE_ESCAPE},
        {"load", ROLE_ESCAPE},   {"loadstring", ROLE_ESCAPE},
    };
    for (size_t i = 0; i < sizeof(predefined) / sizeof(predefined[0]); i++) {
        add_name(self, span_of_string(predefined[i].name), predefined[i].role);
    }
    for (size_t at = 0; at < self->count; at++) {
        if (is(self, at, "register_function") && is_redis(self, at - 2)) {
            self->registrations++;
            read_registration(self, at + 1);
        }
    }
    for (size_t at = 0; at < self->count; at++) {
        if (is(self, at, "local")) {
            read_local(self, at + 1);
        } else if (is(self, at, "for")) {
            read_for(self, at + 1);
        } else if (is(self, at, "function")) {
            read_function(self, at + 1);
        }
    }
}

/* ---- templates ---- */

/* Whether this occurrence of KEYS or ARGV only reads the table. Passing the table to an unknown
 * function, or storing it in a variable, could change its contents. */
static bool only_reads_table(const struct analysis *self, size_t at) {
    if (is(self, at + 1, "[")) {
        return !is_assigned(self, skip(self, at + 1));
    }
    return is(self, at - 1, "#") || (is(self, at - 1, "(") && role_at(self, at - 2) == ROLE_READER);
}

/* Whether a variable keeps its first value. `declared` is its declaration, or 0 for a global. */
static bool is_constant(const struct analysis *self, struct span name, size_t declared,
                        bool is_table) {
    for (size_t at = 0; at < self->count; at++) {
        const struct token *token = &self->tokens[at];
        if (token->kind == TOKEN_WORD && (at != declared || declared == 0) &&
            span_equal(token->text, name) && !is_any(self, at - 1, ".:") &&
            (token->is_declared ||
             (is_table ? !only_reads_table(self, at) : is_assigned(self, at + 1)))) {
            return false;
        }
    }
    return true;
}

/* Appends the operand between the tokens `at` and `end`. */
static void add_operand(const struct analysis *self, size_t at, size_t end,
                        struct key_template *template) {
    const struct span text = self->tokens[at].text;
    const bool is_word = kind_at(self, at) == TOKEN_WORD;
    const bool is_keys = is_word && span_equal(text, self->keys_name);
    uint64_t index = 0;
    if (kind_at(self, at) == TOKEN_STRING && end == at + 1) {
        key_template_add_text(template, text);
        return;
    }
    if ((is_keys || (is_word && span_equal(text, self->args_name))) && end == at + 4 &&
        is(self, at + 1, "[") && kind_at(self, at + 2) == TOKEN_WORD &&
        number_parse_unsigned(self->tokens[at + 2].text, &index)) {
        key_template_add_element(template, is_keys ? SCRIPT_TABLE_KEYS : SCRIPT_TABLE_ARGV, index);
        return;
    }
    for (size_t i = 0; is_word && end == at + 1 && i < self->bindings_count; i++) {
        if (span_equal(self->bindings[i].name, text)) {
            key_template_add(template, &self->bindings[i].value);
            return;
        }
    }
    template->has_unknown_rest = true;
}

/* Reads the concatenation that begins at *at, and advances *at to the token after it. Returns false
 * if the expression has any other operator. */
[[nodiscard]] static bool read_template(const struct analysis *self, size_t *at,
                                        struct key_template *template) {
    *template = (struct key_template){};
    for (;; (*at)++) {
        if (*at >= self->count || (kind_at(self, *at) == TOKEN_SYMBOL && !is(self, *at, "("))) {
            return false;
        }
        const size_t end = skip_operand(self, *at);
        add_operand(self, *at, end, template);
        *at = end;
        if (!is(self, *at, "..")) {
            return ends_expression(self, *at);
        }
    }
}

/* Records the bindings in `local a, b = ...`. `name` is the token `a`. */
static void read_bindings(struct analysis *self, size_t name) {
    const size_t end = declare(self, name);
    for (size_t value = end + 1;
         name < end && is(self, end, "=") && is_any(self, value - 1, "=,") &&
         self->bindings_count < BINDINGS_MAX;
         name += 2, value++) {
        struct binding binding = {.name = self->tokens[name].text};
        if (!read_template(self, &value, &binding.value)) {
            return;
        }
        if (binding.value.length > 0 && is_constant(self, binding.name, name, false)) {
            self->bindings[self->bindings_count++] = binding;
        }
    }
}

/* Returns the name of KEYS or ARGV if the table is constant, or else an empty span. `parameter` is
 * the token that a library's function has in its place. */
static struct span table_name(const struct analysis *self, const char *global, size_t parameter) {
    const bool is_library = self->registrations > 0;
    if (is_library &&
        (kind_at(self, parameter) != TOKEN_WORD || !is_any(self, parameter - 1, "(,"))) {
        return span_of_string("");
    }
    const struct span name = is_library ? self->tokens[parameter].text : span_of_string(global);
    return is_constant(self, name, is_library ? parameter : 0, true) ? name : span_of_string("");
}

/* Pass 2: finds the constant tables and variables. */
static void find_bindings(struct analysis *self) {
    self->traits.has_several_functions =
        self->registrations > 1 || (self->registrations == 1 && self->keys_at == 0);
    self->keys_name = table_name(self, "KEYS", self->keys_at);
    self->args_name = table_name(self, "ARGV", self->keys_at + 2);
    for (size_t at = 0; at < self->count; at++) {
        if (is(self, at, "local")) {
            read_bindings(self, at + 1);
        }
    }
}

/* Adds the template of the key argument that begins at this token, unless it is a duplicate.
 * Returns false if the key has none, or if it does not fit. */
[[nodiscard]] static bool add_template(struct analysis *self, size_t at) {
    struct script_traits *traits = &self->traits;
    struct key_template template;
    if (!read_template(self, &at, &template) || template.length == 0) {
        return false;
    }
    for (size_t i = 0; i < traits->templates_count; i++) {
        if (memcmp(&traits->templates[i], &template, sizeof(template)) == 0) {
            return true;
        }
    }
    if (traits->templates_count == SCRIPT_TRAITS_TEMPLATES_MAX) {
        return false;
    }
    traits->templates[traits->templates_count++] = template;
    return true;
}

/* ---- calls ---- */

/* Whether the command may take a key at this argument position or, with `or_later`, at a later one.
 * Always true for a command whose key positions depend on its arguments, such as ZUNIONSTORE. */
static bool may_be_key(const struct command *row, int position, bool or_later) {
    bool may_be = row->find_keys != NULL;
    for (size_t i = 0; i < COMMAND_KEY_SPECS_MAX && row->keys[i].flags != 0; i++) {
        const struct key_spec *spec = &row->keys[i];
        const int offset = position - spec->begin;
        if (spec->keyword != NULL || spec->step == 0) {
            return true;
        }
        may_be |= (spec->flags & KEY_NOT_KEY) == 0 && (spec->last < 0 || offset <= spec->last) &&
                  (or_later || (offset >= 0 && offset % spec->step == 0));
    }
    return may_be;
}

/* Whether the command always takes a key at this argument position, if it has such an argument. */
static bool is_key(const struct command *row, int position) {
    bool is_found = false;
    for (size_t i = 0; i < COMMAND_KEY_SPECS_MAX && row->keys[i].flags != 0; i++) {
        const struct key_spec *spec = &row->keys[i];
        const int offset = position - spec->begin;
        const int last = spec->last < -1 ? 0 : spec->last;
        is_found |= spec->keyword == NULL && spec->step > 0 && (spec->flags & KEY_NOT_KEY) == 0 &&
                    offset >= 0 && offset % spec->step == 0 && (last == -1 || offset <= last);
    }
    return is_found && row->find_keys == NULL;
}

/* Classifies the key arguments of one redis.call(), and adds their templates. `open`
 * is the call's opening parenthesis. */
static void check_keys(struct analysis *self, const struct command *row, size_t open) {
    const size_t close = skip(self, open) - 1;
    int position = 1;
    for (size_t first = open + 3; first < close; position++) {
        size_t end = first;
        while (end < close && !is(self, end, ",")) {
            end = skip(self, end);
        }
        /* A function call or `...` at the end expands to any number of arguments. */
        const bool is_single = end < close || is(self, end - 1, "]") ||
                               kind_at(self, end - 1) == TOKEN_WORD ||
                               (end == first + 1 && kind_at(self, first) == TOKEN_STRING);
        if (may_be_key(row, position, !is_single) && !reads_keys(self, first, "unpack")) {
            size_t ignored;
            const enum role role = key_role_at(self, first, &ignored);
            self->has_other_keys |= role == ROLE_NONE;
            self->traits.has_derived_keys |= role == ROLE_DERIVED;
            self->traits.lacks_templates |=
                role != ROLE_KEY && !(is_key(row, position) && add_template(self, first));
        }
        first = end + 1;
    }
}

/* Adds the command and the keys of one redis.call() to the traits. `open` is the token after the
 * function name. Unless a literal command name follows, any command may be called. */
static void check_call(struct analysis *self, size_t open) {
    const bool is_literal = is(self, open, "(") && kind_at(self, open + 1) == TOKEN_STRING &&
                            is_any(self, open + 2, ",)");
    const struct command_entry *entry =
        is_literal ? command_table_find(self->commands, self->tokens[open + 1].text) : NULL;
    if (entry == NULL || entry->command->subcommands != NULL) {
        script_traits_add_unknown(&self->traits);
        return;
    }
    const struct command *row = entry->command;
    const bool writes = (row->flags & COMMAND_WRITE) != 0;
    self->traits.flags |= row->flags & (COMMAND_WRITE | COMMAND_DENY_OOM);
    self->traits.adds_data |= writes && (row->rules & RULE_DELETES) == 0;
    self->traits.has_undeclared_keys |= (writes && row->keys[0].flags == 0) ||
                                        row->reads_any_key != NULL || row->databases.first != 0;
    self->traits.has_effects |= (row->flags & (COMMAND_WRITE | COMMAND_MAY_REPLICATE)) != 0;
    self->traits.scans_keyspace |= row->keys[0].flags == 0 && row->databases.first == 0 &&
                                   (row->categories & (CATEGORY_KEYSPACE | CATEGORY_SEARCH)) != 0;
    check_keys(self, row, open);
}

/* Pass 3: updates the traits for one occurrence of a name that has a role. */
static void check_use(struct analysis *self, size_t at, enum role role) {
    if (role == ROLE_ESCAPE || (role == ROLE_REDIS && !is(self, at + 1, "."))) {
        script_traits_add_unknown(&self->traits);
    } else if (role == ROLE_CALL) {
        check_call(self, at + 1);
    } else if (is_redis_call(self, at)) {
        check_call(self, at + 3);
    }
    const bool is_changed = self->tokens[at].is_declared || is_assigned(self, at + 1);
    self->changes_derived |= is_changed && role == ROLE_DERIVED;
    self->traits.has_undeclared_keys |= (is_changed && role != ROLE_DERIVED) ||
                                        role == ROLE_CALLBACK ||
                                        (role == ROLE_KEYS && !only_reads_table(self, at));
}

/* ---- the source ---- */

void script_traits_add_unknown(struct script_traits *traits) {
    traits->has_unknown_commands = true;
    traits->has_undeclared_keys = true;
    traits->lacks_templates = true;
    traits->has_effects = true;
    traits->adds_data = true;
    traits->flags |= COMMAND_WRITE | COMMAND_DENY_OOM;
}

void script_traits_add_word(struct script_traits *traits, const struct command_table *commands,
                            struct span word) {
    const struct command_entry *entry = command_table_find(commands, word);
    if (entry != NULL) {
        const struct command *row = entry->command;
        traits->leaves_database |=
            row->databases.first != 0 || (row->rules & RULE_FLUSHES_ALL) != 0;
        traits->has_search |= (row->categories & CATEGORY_SEARCH) != 0;
    }
}

bool script_traits_uses_server(struct span source) {
    return lua_scopes_reads_global(source, "server");
}

struct script_traits script_traits_of(const struct command_table *commands, struct span source) {
    struct analysis self = {.commands = commands};
    if (script_traits_uses_server(source)) {
        add_name(&self, span_of_string("server"), ROLE_REDIS);
    }
    struct buffer tokens = BUFFER_EMPTY;
    struct token token = {.kind = TOKEN_END};
    while ((token.kind = lua_tokens_take(&source, &token.text)) != TOKEN_END) {
        if (token.kind == TOKEN_STRING) {
            script_traits_add_word(&self.traits, commands, token.text);
            self.traits.builds_tags |= memchr(token.text.bytes, '{', token.text.length) != NULL;
        }
        if (self.count++ < SCRIPT_TRAITS_TOKENS_MAX) {
            buffer_append(&tokens, &token, sizeof(token));
        }
    }
    if (self.count > SCRIPT_TRAITS_TOKENS_MAX) {
        script_traits_add_unknown(&self.traits);
        self.count = 0;
    }
    self.tokens = (void *)tokens.bytes;
    match_brackets(&self);
    find_roles(&self);
    find_bindings(&self);
    for (size_t at = 0; at < self.count; at++) {
        const enum role role = role_at(&self, at);
        if (role != ROLE_NONE && !self.tokens[at].is_accepted) {
            check_use(&self, at, role);
        }
        self.changes_derived |= is(&self, at, "setmetatable");
    }
    self.traits.has_undeclared_keys |= self.changes_derived && self.traits.has_derived_keys;
    self.traits.lacks_templates |= self.traits.has_undeclared_keys;
    self.traits.has_undeclared_keys |= self.has_other_keys;
    buffer_free(&tokens);
    return self.traits;
}
