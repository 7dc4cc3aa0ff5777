#include "core/access/permit.h"

#include "base/memory.h"
#include "core/access/categories.h"

#define KEYS_AT_ONCE 64

static struct denial denial_of(enum denial_reason reason, uint32_t argument) {
    return (struct denial){.reason = reason, .argument = argument};
}

/* ---- databases ---- */

static bool has_keys(const struct command *command) {
    return command->keys[0].flags != 0 && (command->keys[0].flags & KEY_NOT_KEY) == 0;
}

/* Whether the command works on the data of the selected database. SWAPDB does not.
 * CLUSTER GETKEYSINSLOT lists keys, although Redis has it in no category of data. */
static bool uses_selected_database(const struct command *command) {
    const unsigned on_data = CATEGORY_KEYSPACE | CATEGORY_READ | CATEGORY_WRITE;
    return has_keys(command) || strcmp(command->name, "getkeysinslot") == 0 ||
           (command->databases.first == 0 && (categories_of(command) & on_data) != 0);
}

/* Whether argument I is a database that exists and that the selector does not allow. */
static bool names_other_database(const struct selector *selector,
                                 const struct command_attempt *attempt, uint32_t i) {
    const char *keyword = attempt->command->command->databases.keyword;
    int64_t database = 0;
    return (keyword == NULL || span_is(attempt->args[i - 1], keyword)) &&
           number_parse(attempt->args[i], &database) && database >= 0 &&
           database < attempt->database_count &&
           !selector_has_database(selector, (uint32_t)database);
}

/* For a selector whose databases are limited. */
__attribute__((noinline)) static struct denial
check_databases(const struct selector *selector, const struct command_attempt *attempt) {
    const struct command *command = attempt->command->command;
    for (uint32_t i = command->databases.first; i != 0 && i < attempt->args_count; i++) {
        if (names_other_database(selector, attempt, i)) {
            return denial_of(DENIED_DATABASE, i);
        }
    }
    bool is_allowed =
        !uses_selected_database(command) || selector_has_database(selector, attempt->database);
    for (uint32_t i = 0; (command->rules & RULE_FLUSHES_ALL) != 0 && i < attempt->database_count;
         i++) {
        is_allowed = is_allowed && selector_has_database(selector, i);
    }
    return denial_of(is_allowed ? DENIED_NOTHING : DENIED_DATABASE, 0);
}

/* ---- keys and channels ---- */

/* A command that neither shows nor changes the value, such as EXISTS, is content with either
 * right. */
static inline bool allows_key(const struct patterns *keys, const struct command_attempt *attempt,
                              uint32_t i) {
    unsigned flags =
        command_key_flags(attempt->command->command, attempt->args, attempt->args_count, i);
    unsigned rights = ((flags & KEY_ACCESS) != 0 ? PATTERN_READ : 0) |
                      ((flags & (KEY_INSERT | KEY_UPDATE | KEY_DELETE)) != 0 ? PATTERN_WRITE : 0);
    return patterns_match(keys, attempt->args[i], rights);
}

/* The slow half of find_denied_key(). Arguments that do not fit the row name no keys: the command
 * refuses them itself. */
__attribute__((noinline)) static uint32_t search_keys(const struct patterns *keys,
                                                      const struct command_attempt *attempt) {
    const struct command *command = attempt->command->command;
    uint32_t few[KEYS_AT_ONCE];
    uint32_t *indexes = few;
    int count = command_keys(command, attempt->args, attempt->args_count, few, KEYS_AT_ONCE);
    if (count > KEYS_AT_ONCE) {
        indexes = memory_alloc((size_t)count * sizeof(*indexes));
        command_keys(command, attempt->args, attempt->args_count, indexes, count);
    }
    uint32_t denied = 0;
    for (int i = 0; i < count && denied == 0; i++) {
        denied = allows_key(keys, attempt, indexes[i]) ? 0 : indexes[i];
    }
    if (indexes != few) {
        memory_free(indexes);
    }
    return denied;
}

/* The index of the first key that KEYS do not allow, or 0. */
static inline uint32_t find_denied_key(const struct patterns *keys,
                                       const struct command_attempt *attempt) {
    uint32_t first = (uint32_t)attempt->command->command->keys[0].begin;
    if (LIKELY(attempt->command->has_one_key && first < attempt->args_count)) {
        return allows_key(keys, attempt, first) ? 0 : first;
    }
    return search_keys(keys, attempt);
}

/* A pattern of PSUBSCRIBE must be one of the selector's patterns, letter for letter. */
static bool allows_channel(const struct selector *selector, struct span name, bool is_pattern) {
    return is_pattern ? patterns_have(&selector->channels, name, 0)
                      : patterns_match(&selector->channels, name, 0);
}

/* The index of the first channel that the selector does not allow, or 0. */
static uint32_t find_denied_channel(const struct selector *selector,
                                    const struct command_attempt *attempt) {
    enum command_channels channels = attempt->command->command->channels;
    uint32_t end = channels == CHANNELS_FIRST ? 2 : attempt->args_count;
    for (uint32_t i = 1; channels != CHANNELS_NONE && i < end; i++) {
        if (!allows_channel(selector, attempt->args[i], channels == CHANNELS_PATTERNS)) {
            return i;
        }
    }
    return 0;
}

/* ---- the checks ---- */

/* Everybody may log in and leave: AUTH, HELLO, RESET, QUIT. */
static bool allows_command(const struct command_set *commands,
                           const struct command_attempt *attempt) {
    return LIKELY(command_set_has(commands, attempt->command)) ||
           (attempt->command->command->flags & COMMAND_NO_AUTH) != 0 ||
           (attempt->args_count > 1 &&
            command_set_has_first_argument(commands, attempt->command, attempt->args[1]));
}

__attribute__((always_inline)) static inline struct denial
check_selector(const struct selector *selector, const struct command_attempt *attempt) {
    if (UNLIKELY(!selector->has_all_databases)) {
        struct denial denial = check_databases(selector, attempt);
        if (denial.reason != DENIED_NOTHING) {
            return denial;
        }
    }
    if (!allows_command(&selector->commands, attempt)) {
        return denial_of(DENIED_COMMAND, 0);
    }
    uint32_t key = selector->keys.is_all ? 0 : find_denied_key(&selector->keys, attempt);
    if (key != 0) {
        return denial_of(DENIED_KEY, key);
    }
    uint32_t channel = find_denied_channel(selector, attempt);
    return denial_of(channel == 0 ? DENIED_NOTHING : DENIED_CHANNEL, channel);
}

struct denial permit_command(const struct user *user, const struct command_attempt *attempt) {
    if (user->is_unrestricted) {
        return denial_of(DENIED_NOTHING, 0);
    }
    struct denial furthest = denial_of(DENIED_COMMAND, 0);
    for (size_t i = 0; i < user->selectors_count; i++) {
        struct denial denial = check_selector(&user->selectors[i], attempt);
        if (denial.reason == DENIED_NOTHING) {
            return denial;
        }
        if (i == 0 || denial.reason > furthest.reason ||
            (denial.reason == furthest.reason && denial.argument > furthest.argument)) {
            furthest = denial;
        }
    }
    return furthest;
}

/* Whether one selector allows the command, and has these rights on the pattern "*". */
static bool has_every_key(const struct user *user, const struct command_attempt *attempt,
                          unsigned rights, bool needs_all_databases) {
    bool is_allowed = user->is_unrestricted;
    for (size_t i = 0; i < user->selectors_count && !is_allowed; i++) {
        const struct selector *selector = &user->selectors[i];
        is_allowed = patterns_have(&selector->keys, span_of_string("*"), rights) &&
                     (selector->has_all_databases || !needs_all_databases) &&
                     check_selector(selector, attempt).reason == DENIED_NOTHING;
    }
    return is_allowed;
}

bool permit_unnamed_keys(const struct user *user, const struct command_attempt *attempt) {
    return has_every_key(user, attempt, PATTERN_READ, false);
}

bool permit_all_keys(const struct user *user, const struct command_attempt *attempt) {
    return has_every_key(user, attempt, PATTERN_READ_WRITE, true);
}

bool permit_key_name(const struct user *user, uint32_t database, struct span name, bool is_cut) {
    bool is_allowed = user->is_unrestricted;
    for (size_t i = 0; i < user->selectors_count && !is_allowed; i++) {
        const struct selector *selector = &user->selectors[i];
        is_allowed = selector_has_database(selector, database) &&
                     (is_cut ? patterns_have(&selector->keys, span_of_string("*"), PATTERN_READ)
                             : patterns_match(&selector->keys, name, PATTERN_READ));
    }
    return is_allowed;
}

bool permit_key_prefix(const struct user *user, uint32_t database, struct span prefix) {
    bool is_allowed = user->is_unrestricted;
    for (size_t i = 0; i < user->selectors_count && !is_allowed; i++) {
        const struct selector *selector = &user->selectors[i];
        is_allowed = selector_has_database(selector, database) &&
                     patterns_cover(&selector->keys, prefix, PATTERN_READ);
    }
    return is_allowed;
}

bool permit_all_key_names(const struct user *user, uint32_t database_count) {
    for (uint32_t database = 0; !user->is_unrestricted && database < database_count; database++) {
        if (!permit_key_prefix(user, database, span_of("", 0))) {
            return false;
        }
    }
    return true;
}

bool permit_found_key(const struct user *user, const struct command_attempt *attempt,
                      struct span key) {
    bool is_allowed = user->is_unrestricted;
    for (size_t i = 0; i < user->selectors_count && !is_allowed; i++) {
        const struct selector *selector = &user->selectors[i];
        is_allowed = patterns_match(&selector->keys, key, PATTERN_READ) &&
                     check_selector(selector, attempt).reason == DENIED_NOTHING;
    }
    return is_allowed;
}

bool permit_found_prefix(const struct user *user, const struct command_attempt *attempt,
                         struct span prefix, unsigned rights) {
    bool is_allowed = user->is_unrestricted;
    for (size_t i = 0; i < user->selectors_count && !is_allowed; i++) {
        const struct selector *selector = &user->selectors[i];
        is_allowed = patterns_cover(&selector->keys, prefix, rights) &&
                     check_selector(selector, attempt).reason == DENIED_NOTHING;
    }
    return is_allowed;
}

bool permit_subscription(const struct user *user, struct span name, bool is_pattern) {
    bool is_allowed = user->is_unrestricted;
    for (size_t i = 0; i < user->selectors_count && !is_allowed; i++) {
        is_allowed = allows_channel(&user->selectors[i], name, is_pattern);
    }
    return is_allowed;
}

/* ---- as text ---- */

struct span denial_object(struct denial denial, const struct command_attempt *attempt) {
    return denial.argument == 0 ? span_of_string(attempt->command->full_name)
                                : attempt->args[denial.argument];
}

void denial_describe(struct denial denial, const struct user *user,
                     const struct command_attempt *attempt, bool is_detailed, struct buffer *text) {
    static const struct {
        const char *brief;
        const char *before; /* the object */
        const char *after;
    } words[DENIAL_REASONS] = {
        [DENIED_DATABASE] = {"database", "access database ", ""},
        [DENIED_COMMAND] = {NULL, "run the '", "' command"},
        [DENIED_KEY] = {"a key", "access the '", "' key"},
        [DENIED_CHANNEL] = {"a channel", "access the '", "' channel"},
    };
    if (!is_detailed && words[denial.reason].brief != NULL) {
        buffer_format(text, "No permissions to access %s", words[denial.reason].brief);
        return;
    }
    buffer_format(text, "User %s has no permissions to %s", user->name,
                  words[denial.reason].before);
    bool is_database = denial.reason == DENIED_DATABASE; /* Valkey repeats the client's word. */
    buffer_append_span(text, is_database ? attempt->args[denial.argument]
                                         : denial_object(denial, attempt));
    buffer_append_string(text, words[denial.reason].after);
}
