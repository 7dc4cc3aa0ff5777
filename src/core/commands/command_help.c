#include "core/commands/command_help.h"

#include <string.h>

static void line_end(struct command_help *help, struct buffer *line) {
    buffer_append_byte(line, '\0');
    reply_status(help->reply, line->bytes);
    buffer_clear(line);
    help->lines++;
}

static bool is_digit(char byte) {
    return byte >= '0' && byte <= '9';
}

static bool is_lower(char byte) {
    return byte >= 'a' && byte <= 'z';
}

/* Appends a row's syntax as people read it: names of arguments in angle brackets, alternatives in
 * round ones, and neither types nor versions. node/config/syntax.h has the grammar. */
static void append_syntax(struct buffer *line, const char *at) {
    while (*at != '\0') {
        size_t word = strcspn(at, " []<>|=~@()");
        if (word > 0 && at[word] == '=' && is_lower(at[0])) {
            at += word + 1; /* The name of a group of alternatives. */
        } else if (word > 0) {
            buffer_format(line, is_lower(at[0]) ? "<%.*s>" : "%.*s", (int)word, at);
            at += word;
        } else if (*at == '(') {
            at += strcspn(at, ")") + 1;
        } else if ((*at == '@' || *at == '~') && is_digit(at[1])) {
            at += 1 + strspn(at + 1, "0123456789.");
        } else {
            buffer_append_byte(line, *at == '<' ? '(' : *at == '>' ? ')' : *at);
            at++;
        }
    }
}

void command_help_begin(struct command_help *help, struct reply *reply, const char *title) {
    struct buffer line = BUFFER_EMPTY;
    *help = (struct command_help){.reply = reply, .mark = reply_mark_here(reply)};
    buffer_format(&line, "%s <subcommand> [<arg> [value] [opt] ...]. Subcommands are:", title);
    line_end(help, &line);
    buffer_free(&line);
}

void command_help_add(struct command_help *help, const char *name, const char *syntax,
                      const char *summary) {
    struct buffer line = BUFFER_EMPTY;
    for (const char *at = name; *at != '\0'; at++) {
        buffer_append_byte(&line, is_lower(*at) ? (char)(*at - 'a' + 'A') : *at);
    }
    if (syntax[0] != '\0') {
        buffer_append_byte(&line, ' ');
        append_syntax(&line, syntax);
    }
    line_end(help, &line);
    buffer_format(&line, "    %s", summary);
    line_end(help, &line);
    buffer_free(&line);
}

void command_help_end(struct command_help *help) {
    command_help_add(help, "help", "", "Prints this help.");
    reply_array_at(help->reply, help->mark, help->lines);
}

void command_help(struct reply *reply, const char *title, const struct command *subcommands) {
    struct command_help help;
    command_help_begin(&help, reply, title);
    for (const struct command *row = subcommands; row->name != NULL; row++) {
        if (strcmp(row->name, "help") != 0) {
            command_help_add(&help, row->name, row->syntax, row->summary);
        }
    }
    command_help_end(&help);
}
