#define _GNU_SOURCE 1 /* F_GETPIPE_SZ */

#include "base/logger.h"

#include "tests/unit/unit.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <regex.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

enum { TEXT_BYTES_MAX = 1 << 20 };

/* A folder of its own for each test, with the file of the log in it. */
static char folder[64];
static char path[96];
static char other_path[96];
static char text[TEXT_BYTES_MAX];

static void folder_make(void) {
    snprintf(folder, sizeof(folder), "logger_test.XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(folder));
    snprintf(path, sizeof(path), "%s/log", folder);
    snprintf(other_path, sizeof(other_path), "%s/other", folder);
}

static void folder_remove(void) {
    unlink(path);
    unlink(other_path);
    rmdir(folder);
}

static const char *file_text(const char *name) {
    FILE *file = fopen(name, "r");
    ck_assert_ptr_nonnull(file);
    size_t length = fread(text, 1, sizeof(text) - 1, file);
    text[length] = '\0';
    fclose(file);
    return text;
}

static bool log_to(const char *name, enum log_level level) {
    struct logger_options options = {.level = level, .file = name};
    return logger_configure(&options);
}

START_TEST(logger_line_has_the_shape_of_redis) {
    ck_assert(log_to(path, LOG_DEBUG));
    logger_set_role('M');
    log_notice("Ready to accept connections %s", "tcp");
    char expression[200];
    snprintf(expression, sizeof(expression),
             "^%d:M [0-9]{2} [A-Z][a-z]{2} [0-9]{4} [0-9]{2}:[0-9]{2}:[0-9]{2}\\.[0-9]{3} \\* "
             "Ready to accept connections tcp\n$",
             (int)getpid());
    regex_t compiled;
    ck_assert_int_eq(regcomp(&compiled, expression, REG_EXTENDED | REG_NOSUB), 0);
    ck_assert_msg(regexec(&compiled, file_text(path), 0, NULL, 0) == 0, "line: %s", text);
    regfree(&compiled);
}
END_TEST

START_TEST(logger_marks_each_level) {
    ck_assert(log_to(path, LOG_DEBUG));
    log_debug("one");
    log_verbose("two");
    log_notice("three");
    log_warning("four");
    file_text(path);
    ck_assert_ptr_nonnull(strstr(text, " . one\n"));
    ck_assert_ptr_nonnull(strstr(text, " - two\n"));
    ck_assert_ptr_nonnull(strstr(text, " * three\n"));
    ck_assert_ptr_nonnull(strstr(text, " # four\n"));
}
END_TEST

START_TEST(logger_escapes_control_characters) {
    ck_assert(log_to(path, LOG_DEBUG));
    log_warning("user %s\n", "x\r\n\033[2J\177\302\233 \303\234");
    file_text(path);
    ck_assert_ptr_nonnull(strstr(text, " # user x\\x0d\\x0a\\x1b[2J\\x7f\\xc2\\x9b \303\234\n"));
}
END_TEST

START_TEST(logger_writes_nothing_below_its_level) {
    ck_assert(log_to(path, LOG_WARNING));
    ck_assert_int_eq(logger_level(), LOG_WARNING);
    log_notice("hidden");
    log_warning("shown");
    file_text(path);
    ck_assert_ptr_null(strstr(text, "hidden"));
    ck_assert_ptr_nonnull(strstr(text, "shown"));
    ck_assert(log_to(path, LOG_NOTHING));
    log_warning("silence");
    ck_assert_ptr_null(strstr(file_text(path), "silence"));
}
END_TEST

START_TEST(logger_message_of_a_thousand_bytes_is_whole_and_a_huge_one_is_cut) {
    static char message[3 * LOGGER_LINE_BYTES_MAX];
    ck_assert(log_to(path, LOG_NOTICE));
    memset(message, 'm', sizeof(message) - 1);
    log_notice("%.*s|", 1024, message);
    file_text(path);
    ck_assert_str_eq(text + strlen(text) - 3, "m|\n");
    ck_assert_uint_gt(strlen(text), 1024);
    ck_assert_int_eq(truncate(path, 0), 0);
    log_notice("%s", message);
    file_text(path);
    ck_assert_uint_eq(strlen(text), LOGGER_LINE_BYTES_MAX);
    ck_assert_int_eq(text[strlen(text) - 1], '\n');
}
END_TEST

START_TEST(logger_configured_again_goes_on_in_a_new_file) {
    ck_assert(log_to(path, LOG_NOTICE));
    log_notice("first");
    ck_assert(log_to(other_path, LOG_NOTICE));
    log_notice("second");
    ck_assert_ptr_null(strstr(file_text(path), "second"));
    ck_assert_ptr_nonnull(strstr(file_text(other_path), "second"));
}
END_TEST

START_TEST(logger_stays_as_it_was_when_the_file_cannot_be_opened) {
    ck_assert(log_to(path, LOG_NOTICE));
    ck_assert(!log_to("no such folder/log", LOG_WARNING));
    ck_assert_int_eq(errno, ENOENT);
    ck_assert_int_eq(logger_level(), LOG_NOTICE);
    log_notice("still here");
    ck_assert_ptr_nonnull(strstr(file_text(path), "still here"));
}
END_TEST

/* What is written to the descriptor from here on stands in other_path. */
static void capture(int descriptor) {
    int file = open(other_path, O_WRONLY | O_CREAT | O_APPEND, 0600);
    ck_assert_int_ge(file, 0);
    ck_assert_int_eq(dup2(file, descriptor), descriptor);
    close(file);
}

START_TEST(logger_without_a_file_writes_to_standard_output_at_once) {
    ck_assert(log_to(path, LOG_NOTICE));
    capture(STDOUT_FILENO);
    ck_assert(log_to("", LOG_NOTICE));
    log_notice("to standard output");
    logger_write_raw("as it is");
    ck_assert_ptr_null(strstr(file_text(path), "output"));
    file_text(other_path);
    ck_assert_ptr_nonnull(strstr(text, " * to standard output\nas it is"));
}
END_TEST

START_TEST(logger_goes_on_in_a_new_file_once_the_old_one_is_renamed_or_removed) {
    ck_assert(log_to(path, LOG_NOTICE));
    log_notice("first");
    ck_assert_int_eq(rename(path, other_path), 0);
    log_notice("second");
    ck_assert_ptr_null(strstr(file_text(other_path), "second"));
    ck_assert_ptr_nonnull(strstr(file_text(path), "second"));
    ck_assert_int_eq(unlink(path), 0);
    logger_write_raw("a crash report");
    log_notice("third");
    ck_assert_ptr_nonnull(strstr(file_text(path), "a crash report"));
    ck_assert_ptr_nonnull(strstr(file_text(path), "third"));
}
END_TEST

START_TEST(logger_loses_no_line_while_the_folder_of_its_file_is_away) {
    char moved[80];
    char moved_path[96];
    snprintf(moved, sizeof(moved), "%s.moved", folder);
    snprintf(moved_path, sizeof(moved_path), "%s/log", moved);
    ck_assert(log_to(path, LOG_NOTICE));
    ck_assert_int_eq(rename(folder, moved), 0);
    log_notice("while it has another name");
    ck_assert_ptr_nonnull(strstr(file_text(moved_path), "while it has another name"));
    ck_assert_int_eq(unlink(moved_path), 0);
    /* Nothing but standard error is left. */
    snprintf(other_path, sizeof(other_path), "%s/other", moved);
    capture(STDERR_FILENO);
    log_notice("while there is none");
    ck_assert_ptr_nonnull(strstr(file_text(other_path), "while there is none"));
    ck_assert_int_eq(rename(moved, folder), 0);
    log_notice("when it is back");
    ck_assert_ptr_nonnull(strstr(file_text(path), "when it is back"));
    snprintf(other_path, sizeof(other_path), "%s/other", folder);
    ck_assert_ptr_null(strstr(file_text(other_path), "when it is back"));
}
END_TEST

static void limit_file_size(rlim_t bytes) {
    struct rlimit limit;
    ck_assert_int_eq(getrlimit(RLIMIT_FSIZE, &limit), 0);
    limit.rlim_cur = bytes;
    ck_assert_int_eq(setrlimit(RLIMIT_FSIZE, &limit), 0);
}

/* A limit on the file's size stands for the end of the disk. The program's own output may be a
 * file, too. */
START_TEST(logger_writes_to_standard_error_what_a_full_disk_does_not_take) {
    int ends[2];
    char got[1024];
    signal(SIGXFSZ, SIG_IGN);
    ck_assert_int_eq(pipe(ends), 0);
    ck_assert_int_eq(dup2(ends[1], STDERR_FILENO), STDERR_FILENO);
    ck_assert(log_to(path, LOG_NOTICE));
    log_notice("first");
    limit_file_size(strlen(file_text(path)) + 10);
    log_notice("second");
    log_notice("third");
    limit_file_size(RLIM_INFINITY);
    log_notice("fourth");
    ssize_t length = read(ends[0], got, sizeof(got) - 1);
    ck_assert_int_gt(length, 0);
    got[length] = '\0';
    ck_assert_ptr_nonnull(strstr(got, " * second\n"));
    ck_assert_ptr_nonnull(strstr(got, " * third\n"));
    /* What came of the second line ends before the fourth begins. */
    char *line = strchr(file_text(path), '\n') + 1;
    ck_assert_uint_eq(strcspn(line, "\n"), 10);
    ck_assert_ptr_nonnull(strstr(line + 11, " * fourth\n"));
    ck_assert_ptr_eq(strchr(line + 11, '\n'), line + strlen(line) - 1);
}
END_TEST

START_TEST(logger_is_not_stopped_by_a_pipe_that_nobody_reads) {
    int ends[2];
    signal(SIGPIPE, SIG_IGN);
    ck_assert_int_eq(pipe(ends), 0);
    ck_assert_int_eq(dup2(ends[1], STDOUT_FILENO), STDOUT_FILENO);
    ck_assert(log_to("", LOG_NOTICE));
    int lines = 0;
    for (size_t bytes = 0; bytes < 2 * (size_t)fcntl(ends[0], F_GETPIPE_SZ); bytes += 40) {
        log_notice("line %d", lines++);
    }
    ck_assert_int_eq(fcntl(ends[0], F_SETFL, O_NONBLOCK), 0);
    char *end = text;
    for (int round = 0; round < 2; round++) {
        ssize_t length;
        while ((length = read(ends[0], end, (size_t)(text + sizeof(text) - 1 - end))) > 0) {
            end += length;
        }
        if (round == 0) {
            log_notice("read again");
        }
    }
    *end = '\0';
    int got = 0;
    int lost = 0;
    for (const char *at = text; (at = strstr(at, "* line ")) != NULL; at++) {
        got++;
    }
    const char *note = strstr(text, "read again\n");
    ck_assert_ptr_nonnull(note);
    note = strstr(note, " # ");
    ck_assert_ptr_nonnull(note);
    ck_assert_int_eq(sscanf(note, " # Dropped %d server log lines", &lost), 1);
    ck_assert_int_gt(lost, 0);
    ck_assert_int_eq(got + lost, lines);
    close(ends[0]);
    log_notice("nobody is there at all");
}
END_TEST

START_TEST(logger_leaves_errno_alone) {
    ck_assert(log_to("", LOG_NOTICE));
    close(STDOUT_FILENO);
    close(STDERR_FILENO);
    errno = ENOSPC;
    log_notice("to nowhere");
    logger_write_raw("to nowhere");
    ck_assert_int_eq(errno, ENOSPC);
}
END_TEST

enum { THREADS = 3, LINES = 1000 };

static void *lines_write(void *context) {
    for (int i = 0; i < LINES; i++) {
        log_notice("thread %d line %d end", *(int *)context, i);
    }
    return NULL;
}

START_TEST(logger_lines_of_several_threads_do_not_mix_while_files_change) {
    pthread_t threads[THREADS];
    int numbers[THREADS];
    ck_assert(log_to(path, LOG_NOTICE));
    for (int i = 0; i < THREADS; i++) {
        numbers[i] = i;
        pthread_create(&threads[i], NULL, lines_write, &numbers[i]);
    }
    for (int i = 0; i < 100; i++) {
        ck_assert(log_to(i % 2 == 0 ? other_path : path, LOG_NOTICE));
    }
    for (int i = 0; i < THREADS; i++) {
        pthread_join(threads[i], NULL);
    }
    int lines = 0;
    const char *paths[] = {path, other_path};
    for (int i = 0; i < 2; i++) {
        char *rest = NULL;
        file_text(paths[i]);
        for (char *line = strtok_r(text, "\n", &rest); line != NULL;
             line = strtok_r(NULL, "\n", &rest)) {
            ck_assert_str_eq(line + strlen(line) - 4, " end");
            lines++;
        }
    }
    ck_assert_int_eq(lines, THREADS * LINES);
}
END_TEST

int main(void) {
    Suite *suite = suite_create("logger");
    TCase *tcase = tcase_create("logger");
    tcase_set_timeout(tcase, UNIT_TIMEOUT_SECONDS);
    tcase_add_checked_fixture(tcase, folder_make, folder_remove);
    tcase_add_test(tcase, logger_line_has_the_shape_of_redis);
    tcase_add_test(tcase, logger_marks_each_level);
    tcase_add_test(tcase, logger_escapes_control_characters);
    tcase_add_test(tcase, logger_writes_nothing_below_its_level);
    tcase_add_test(tcase, logger_message_of_a_thousand_bytes_is_whole_and_a_huge_one_is_cut);
    tcase_add_test(tcase, logger_configured_again_goes_on_in_a_new_file);
    tcase_add_test(tcase, logger_stays_as_it_was_when_the_file_cannot_be_opened);
    tcase_add_test(tcase, logger_without_a_file_writes_to_standard_output_at_once);
    tcase_add_test(tcase, logger_goes_on_in_a_new_file_once_the_old_one_is_renamed_or_removed);
    tcase_add_test(tcase, logger_loses_no_line_while_the_folder_of_its_file_is_away);
    tcase_add_test(tcase, logger_writes_to_standard_error_what_a_full_disk_does_not_take);
    tcase_add_test(tcase, logger_is_not_stopped_by_a_pipe_that_nobody_reads);
    tcase_add_test(tcase, logger_leaves_errno_alone);
    tcase_add_test(tcase, logger_lines_of_several_threads_do_not_mix_while_files_change);
    suite_add_tcase(suite, tcase);
    return unit_run(suite);
}
