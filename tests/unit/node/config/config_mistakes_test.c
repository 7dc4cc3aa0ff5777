#include "node/config/config.h"
#include "node/server/server.h"

#include "tests/unit/unit.h"

#include "base/buffer.h"

#define ARGUMENTS_MAX 8

/* What a configuration with this text is refused with; the caller frees it. */
static struct buffer refusal(const char *bytes, size_t length) {
    struct options options;
    struct config *config =
        config_new(&options, server_command_families, server_command_families_count);
    struct buffer notes = BUFFER_EMPTY;
    struct buffer error = BUFFER_EMPTY;
    ck_assert_msg(!config_load_text(config, "x.conf", span_of(bytes, length), &notes, &error),
                  "'%s' is taken", bytes);
    *buffer_reserve(&error, 1) = '\0';
    buffer_free(&notes);
    config_free(config);
    return error;
}

static void says(const char *line, const char *cause) {
    struct buffer error = refusal(line, strlen(line));
    ck_assert_msg(strstr(error.bytes, cause) != NULL, "'%s' is not said of '%s':\n%s", cause, line,
                  error.bytes);
    buffer_free(&error);
}

START_TEST(a_mistake_is_told_with_its_cause) {
    static const char comment[] = "A comment must be on a line of its own that begins with #\n";
    static const char assignment[] = "Separate the name and the value with a space, not with '";
    static const char space[] = "The line has a no-break space (U+00A0)";
    static const struct {
        const char *line;
        const char *cause;
    } mistakes[] = {
        {"maxmemory 100mb # note", comment},
        {"save 60 1 #note", comment},
        {"requirepass x # note", comment},
        {"bind 127.0.0.1 # note", comment},
        {"; note", comment},
        {"// note", comment},
        {"maxmemory = 100mb", assignment},
        {"maxmemory=100mb", assignment},
        {"maxmemory: 100mb", assignment},
        {"maxmemory 1.5gb", "such as 1536mb\n"},
        {"maxmemory 0,5mb", "such as 512kb\n"},
        {"maxmemory 100 mb", "A size must be an integer followed directly by its unit"},
        {"repl-backlog-size 50%", "repl-backlog-size does not accept a percentage\n"},
        {"maxmemmory 100mb", "Did you mean maxmemory?\n"},
        {"maxmemory_policy noeviction", "Did you mean maxmemory-policy?\n"},
        {"hz_", "Did you mean hz?\n"},
        {"inculde x", "Did you mean include?\n"},
        {"maxmemory", "The value of maxmemory is missing. Expected: size or percentage\n"},
        {"save 900", "save takes pairs of seconds and changes\n"},
        {"--port 7000", "In a config file, write option names without leading dashes\n"},
        {"logfile /my logs/x", "A value with spaces must be in quotes\n"},
        {"[server]", "Config files do not support [sections]\n"},
        {"sentinel monitor a 1 2 3", "redis-sentinel"},
        {"rename-command GET", "rename-command takes two names"},
        {"maxmemory\xc2\xa0"
         "100mb",
         space},
        {"maxmemory\xa0"
         "100mb",
         space},
        {"port 7000\n\xc2\xa0\n", space},
        {"maxmemory \xe2\x80\x9c"
         "100mb\xe2\x80\x9d",
         "typographic quotes"},
    };
    for (size_t i = 0; i < UNIT_COUNT(mistakes); i++) {
        says(mistakes[i].line, mistakes[i].cause);
    }
}
END_TEST

START_TEST(what_is_like_no_name_gets_no_guess) {
    struct buffer error = refusal("foo bar", 7);
    ck_assert_str_eq(error.bytes, "Reading the configuration file 'x.conf', at line 1\n"
                                  ">>> 'foo bar'\nBad directive or wrong number of arguments\n");
    buffer_free(&error);
}
END_TEST

START_TEST(no_password_is_shown_however_the_line_is_mistyped) {
    static const char *const lines[] = {
        "requirepass=s3cr",
        "requirepass = s3cr",
        "requirepass: s3cr",
        "requirepass s3cr # note",
        "requirepass \"s3cr",
        "requirepass\xc2\xa0s3cr",
        "--requirepass s3cr",
        "requirepasss3cr",
        "requierpass s3cr",
        "reqirepsas s3cr",
        "\"requirepass s3cr\"",
        "password s3cr",
        "masterauth=s3cr",
        "masteruath s3cr",
        "master-auth s3cr",
        "masteruser me s3cr",
        "cluster-secret=s3cr",
        "cluster_secret s3cr",
        "clustersecert s3cr",
        "tls-key-file-pass=s3cr",
        "tls-client-key-file-pas s3cr",
        "user default on >s3cr +nosuch",
        "user default on s3cr ~* &* +@all",
        "user ann on <s3cr ~* &* +@all",
        "users ann on >s3cr",
        "sentinel auth-pass a s3cr",
        "port 7000 requirepass s3cr",
    };
    for (size_t i = 0; i < UNIT_COUNT(lines); i++) {
        struct buffer error = refusal(lines[i], strlen(lines[i]));
        ck_assert_msg(strstr(error.bytes, "s3cr") == NULL, "%s", error.bytes);
        buffer_free(&error);
    }
}
END_TEST

/* What the command line is refused with. */
static void argues(const char *const *arguments, const char *expected) {
    struct options options;
    struct config *config =
        config_new(&options, server_command_families, server_command_families_count);
    struct buffer notes = BUFFER_EMPTY;
    struct buffer error = BUFFER_EMPTY;
    char *argv[ARGUMENTS_MAX] = {(char[]){"tarn-server"}};
    int argc = 1;
    for (; arguments[argc - 1] != NULL; argc++) {
        argv[argc] = strdup(arguments[argc - 1]);
    }
    ck_assert_int_eq(config_load_arguments(config, argc, argv, &notes, &error),
                     CONFIG_REQUEST_FAIL);
    *buffer_reserve(&error, 1) = '\0';
    ck_assert_str_eq(error.bytes, expected);
    while (--argc > 0) {
        free(argv[argc]);
    }
    buffer_free(&notes);
    buffer_free(&error);
    config_free(config);
}

#define ARGUES(expected, ...) argues((const char *const[]){__VA_ARGS__, NULL}, (expected))
#define COMMAND_LINE "Reading the command line\n>>> '"

START_TEST(a_mistake_on_the_command_line_is_told_with_its_cause) {
    ARGUES(COMMAND_LINE "maxmemory=100mb'\nBad directive or wrong number of arguments\n"
                        "Separate the name and the value with a space, not with '=': "
                        "--maxmemory VALUE\n",
           "--maxmemory=100mb", "--port", "7000");
    ARGUES(COMMAND_LINE "maxmemmory 100mb'\nBad directive or wrong number of arguments\n"
                        "Did you mean --maxmemory?\n",
           "--maxmemmory", "100mb");
    ARGUES(COMMAND_LINE "appendonly --port 7000'\nwrong number of arguments\n"
                        "--appendonly has no value, so the next option was read as its value\n",
           "--appendonly", "--port", "7000");
    ARGUES(COMMAND_LINE "save 60 1 --loglevel warning'\nInvalid save parameters\n"
                        "One argument contains several options. Pass each as a separate argument\n",
           "--save", "60 1 --loglevel warning");
    ARGUES(COMMAND_LINE "appendonly no --save '\nwrong number of arguments\n"
                        "One argument contains several options. Pass each as a separate argument\n",
           "--appendonly no --save \"\"");
    ARGUES(COMMAND_LINE "requirepass (hidden)'\nBad directive or wrong number of arguments\n"
                        "Separate the name and the value with a space, not with '=': "
                        "--requirepass VALUE\n",
           "--requirepass=s3cr");
    ARGUES(COMMAND_LINE "port 7000 /etc/tarn/tarn.conf'\nwrong number of arguments\n"
                        "The config file must come before all options\n",
           "--port", "7000", "/etc/tarn/tarn.conf");
    ARGUES("Can't read config file '/none.conf': No such file or directory\n"
           "Included by the command line\n",
           "--include", "/none.conf");
}
END_TEST

START_TEST(a_file_in_utf16_is_told_so) {
    static const char *const texts[] = {"\xff\xfep\0o\0r\0t\0", "\xfe\xff\0p\0o\0r\0t",
                                        "p\0o\0r\0t\0 \0", "\0p\0o\0r\0t\0 "};
    for (size_t i = 0; i < UNIT_COUNT(texts); i++) {
        struct buffer error = refusal(texts[i], 10);
        ck_assert_str_eq(error.bytes,
                         "Can't read config file 'x.conf': it is UTF-16: save it as UTF-8\n");
        buffer_free(&error);
    }
}
END_TEST

START_TEST(a_file_is_read_with_any_line_ends_and_byte_order_mark) {
    static const char *const texts[] = {
        "port 7000\nhz 20",
        "port 7000\r\nhz 20\r\n",
        "port 7000\rhz 20\r",
        "\xef\xbb\xbfport 7000\n\xef\xbb\xbfhz 20\n",
        "\xef\xbb\xbf# note\r\nport 7000\r\n\r\nhz\t20",
    };
    for (size_t i = 0; i < UNIT_COUNT(texts); i++) {
        struct options options;
        struct config *config =
            config_new(&options, server_command_families, server_command_families_count);
        struct buffer notes = BUFFER_EMPTY;
        struct buffer error = BUFFER_EMPTY;
        ck_assert_msg(config_load_text(config, "x.conf", span_of_string(texts[i]), &notes, &error),
                      "%zu", i);
        ck_assert_int_eq(options.server.port, 7000);
        ck_assert_int_eq(options.worker.hz, 20);
        buffer_free(&notes);
        buffer_free(&error);
        config_free(config);
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_mistake_is_told_with_its_cause,
        what_is_like_no_name_gets_no_guess,
        no_password_is_shown_however_the_line_is_mistyped,
        a_mistake_on_the_command_line_is_told_with_its_cause,
        a_file_in_utf16_is_told_so,
        a_file_is_read_with_any_line_ends_and_byte_order_mark,
    };
    return unit_run(unit_suite("config_mistakes", tests, UNIT_COUNT(tests)));
}
