/* The rules of users. The input is read twice: as an ACL file, and as arguments of ACL SETUSER, one
 * in each line. Users that result are written out and read back, and must be the same again. Each
 * line is also checked as a command, and must get the same verdict from both copies. */
#include "core/access/permit.h"
#include "node/config/config_users.h"
#include "node/server/server.h"

#include <stdint.h>

#define WORDS_MAX 64
#define DATABASES 16

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length);

static size_t split(struct span text, char separator, struct span parts[WORDS_MAX]) {
    size_t count = 0;
    while (count < WORDS_MAX && text.length != 0) {
        const char *end = memchr(text.bytes, separator, text.length);
        size_t length = end == NULL ? text.length : (size_t)(end - text.bytes);
        parts[count++] = span_of(text.bytes, length);
        text = rule_behind(text, length + (end != NULL));
    }
    return count;
}

static void check_command(const struct command_table *commands, const struct users *users,
                          const struct users *copy, struct span line) {
    struct span args[WORDS_MAX];
    const struct command_entry *container = NULL;
    struct command_attempt attempt = {
        .args = args, .args_count = (uint32_t)split(line, ' ', args), .database_count = DATABASES};
    attempt.command = attempt.args_count == 0
                          ? NULL
                          : command_table_resolve(commands, args, attempt.args_count, &container);
    if (attempt.command == NULL ||
        !command_arity_fits(attempt.command->command, attempt.args_count)) {
        return;
    }
    for (size_t i = 0; i < users->count; i++) {
        struct denial denial = permit_command(users->items[i], &attempt);
        ASSERT(denial.argument < attempt.args_count);
        ASSERT(permit_command(copy->items[i], &attempt).reason == denial.reason);
    }
}

static void check_round_trip(const struct rule_setting *setting, const struct users *users,
                             const struct span *lines, size_t count) {
    struct buffer text = BUFFER_EMPTY;
    struct buffer again = BUFFER_EMPTY;
    struct users copy;
    users_init(&copy);
    users_describe(users, &text);
    bool is_read = config_users_parse(&copy, setting, "written", buffer_span(&text), &again);
    ASSERT(is_read);
    users_describe(&copy, &again);
    ASSERT(span_equal(buffer_span(&text), buffer_span(&again)));
    for (size_t i = 0; i < count; i++) {
        check_command(setting->commands, users, &copy, lines[i]);
    }
    users_free(&copy);
    buffer_free(&text);
    buffer_free(&again);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length) {
    struct command_table *commands =
        command_table_new(server_command_families, server_command_families_count);
    const struct rule_setting setting = {.commands = commands, .has_all_channels = length % 2 == 0};
    struct users users;
    users_init(&users);
    struct buffer error = BUFFER_EMPTY;
    if (!config_users_parse(&users, &setting, "input", span_of(bytes, length), &error)) {
        ASSERT(memchr(error.bytes, '\n', error.length) == NULL);
    }
    struct span lines[WORDS_MAX];
    size_t count = split(span_of(bytes, length), '\n', lines);
    struct user *user = user_new(span_of_string("set"), setting.has_all_channels);
    struct rule_error refusal;
    if (!user_apply(user, &setting, lines, count, &refusal)) {
        /* The rules before the faulty one are sound. */
        bool is_done = user_apply(user, &setting, lines, refusal.first, &refusal);
        ASSERT(is_done);
    }
    users_put(&users, user);
    check_round_trip(&setting, &users, lines, count);
    buffer_free(&error);
    users_free(&users);
    command_table_free(commands);
    return 0;
}
