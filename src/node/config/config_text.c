/* Files: lines of words, and the files that they include. */
#include "node/config/config_loading.h"

#include "base/io/files.h"
#include "base/memory.h"
#include "node/config/config_mistakes.h"

#include <errno.h>
#include <glob.h>
#include <sys/stat.h>

/* Stamps the directory of a pattern, whose timestamp changes when a file is added to it. */
static void stamp_directory(struct config *config, const char *pattern) {
    char *directory = memory_copy_string(pattern);
    directory[strcspn(directory, "*?[")] = '\0';
    strrchr(directory, '/')[1] = '\0';
    file_stamps_add(&config->stamps, directory);
    memory_free(directory);
}

/* Loads one file, or all that a pattern finds, in the order of their names. False: `reason` says
 * why when the line is at fault; what is wrong in a file has been reported, and `reason` is
 * empty. */
bool loading_include(struct loading *loading, struct span pattern, struct buffer *reason) {
    if (pattern.length == 0 || memchr(pattern.bytes, '\0', pattern.length) != NULL) {
        buffer_append_string(reason, "wrong number of arguments");
        return false;
    }
    if (loading->depth == CONFIG_INCLUDE_DEPTH_MAX) {
        buffer_format(reason, "include directives are nested more than %d deep",
                      CONFIG_INCLUDE_DEPTH_MAX);
        return false;
    }
    char *path = config_start_path(loading->config, pattern);
    glob_t found = {0};
    loading->depth++;
    bool done = true;
    int status = GLOB_ABORTED;
    if (strpbrk(path, "*?[") != NULL) {
        stamp_directory(loading->config, path);
        status = glob(path, 0, NULL, &found);
    }
    if (status == GLOB_ABORTED) {
        done = loading_file(loading, path);
    }
    for (size_t i = 0; status == 0 && done && i < found.gl_pathc; i++) {
        done = loading_continues(loading, loading_file(loading, found.gl_pathv[i]));
    }
    loading->depth--;
    globfree(&found);
    memory_free(path);
    return done;
}

struct line {
    const char *file;
    size_t number;
    struct span text; /* without the spaces around it */
};

/* Obeys a line that is neither empty nor a comment. False: the error has been reported. */
static bool line_load(struct loading *loading, const struct line *line) {
    size_t max =
        config_line_is_user(line->text) ? line->text.length / 2 + 2 : CONFIG_LINE_WORDS_MAX;
    struct span *words = memory_alloc(max * sizeof(*words));
    size_t count = 0;
    struct buffer bytes = BUFFER_EMPTY;
    struct buffer reason = BUFFER_EMPTY;
    bool done = false;
    if (!option_split_line(line->text, &bytes, words, max, &count)) {
        buffer_append_string(&reason, count == max ? "Too many words in configuration line"
                                                   : "Unbalanced quotes in configuration line");
        count = 0;
    } else if (span_is(words[0], "include") && count == 2) {
        done = loading_include(loading, words[1], &reason);
    } else {
        loading->config->has_file_settings = true;
        done = loading_words(loading, words, count, &reason);
    }
    if (!done && reason.length == 0) {
        buffer_format(loading->error, "Included by '%s', at line %zu\n", line->file, line->number);
    } else if (!done && !loading->config->skips_errors) {
        buffer_format(loading->error, "Reading the configuration file '%s', at line %zu\n",
                      line->file, line->number);
        mistake_report(
            loading->config,
            &(struct mistake){
                .line = line->text, .words = words, .count = count, .reason = buffer_span(&reason)},
            loading->error);
    }
    buffer_free(&reason);
    buffer_free(&bytes);
    memory_free(words);
    return done;
}

struct span config_line_trimmed(struct span text) {
    while (text.length != 0 && byte_is_space(text.bytes[0])) {
        text = span_of(text.bytes + 1, text.length - 1);
    }
    while (text.length != 0 && byte_is_space(text.bytes[text.length - 1])) {
        text.length--;
    }
    return text;
}

bool config_line_is_user(struct span line) {
    return span_is(rule_take_word(&line), "user");
}

struct config_lines config_lines_of(struct span text) {
    bool has_feeds = text.length != 0 && memchr(text.bytes, '\n', text.length) != NULL;
    return (struct config_lines){.rest = text, .end = has_feeds ? '\n' : '\r'};
}

bool config_lines_next(struct config_lines *lines, struct span *line) {
    static const struct span mark = SPAN_LITERAL("\xef\xbb\xbf");
    struct span rest = lines->rest;
    if (rest.length == 0) {
        return false;
    }
    const char *end = memchr(rest.bytes, lines->end, rest.length);
    size_t length = end == NULL ? rest.length : (size_t)(end - rest.bytes);
    size_t used = end == NULL ? length : length + 1;
    lines->rest = span_of(rest.bytes + used, rest.length - used);
    bool has_mark = length >= mark.length && memcmp(rest.bytes, mark.bytes, mark.length) == 0;
    size_t skipped = has_mark ? mark.length : 0;
    *line = span_of(rest.bytes + skipped, length - skipped);
    return true;
}

/* With its mark, or by the zeros in its first letters. */
static bool is_utf16(struct span text) {
    const char *bytes = text.bytes;
    return text.length >= 4 &&
           (memcmp(bytes, "\xff\xfe", 2) == 0 || memcmp(bytes, "\xfe\xff", 2) == 0 ||
            (bytes[0] == '\0' && bytes[2] == '\0') || (bytes[1] == '\0' && bytes[3] == '\0'));
}

bool loading_text(struct loading *loading, const char *name, struct span text) {
    if (is_utf16(text)) {
        loading_report_file(loading, name, "it is UTF-16: save it as UTF-8");
        return false;
    }
    struct line line = {.file = name, .number = 0};
    struct config_lines lines = config_lines_of(text);
    while (config_lines_next(&lines, &line.text)) {
        line.number++;
        line.text = config_line_trimmed(line.text);
        bool empty = line.text.length == 0 || line.text.bytes[0] == '#';
        if (!empty && !loading_continues(loading, line_load(loading, &line))) {
            return false;
        }
    }
    return true;
}

bool config_is_pipe(const char *path) {
    struct stat status;
    return stat(path, &status) == 0 && !S_ISREG(status.st_mode) && strcmp(path, "/dev/null") != 0;
}

bool loading_file(struct loading *loading, const char *path) {
    const bool is_pipe = config_is_pipe(path);
    if (loading->config->rejects_pipes && is_pipe) {
        loading_report_file(loading, path, "it is not a regular file");
        return false;
    }
    if (loading->files == CONFIG_INCLUDE_FILES_MAX) {
        loading_report_file(loading, path, "too many included files");
        return false;
    }
    loading->files++;
    loading->config->has_read_pipe |= is_pipe;
    file_stamps_add(&loading->config->stamps, path);
    struct buffer content = BUFFER_EMPTY;
    bool done = false;
    switch (file_read_whole(path, CONFIG_FILE_BYTES_MAX, &content)) {
    case FILE_DONE:
        done = loading_text(loading, path, buffer_span(&content));
        break;
    case FILE_TOO_LARGE:
        loading_report_file(loading, path, "it is too large");
        break;
    case FILE_FAILED:
        loading_report_file(loading, path, strerror(errno));
        break;
    }
    buffer_free(&content);
    return done;
}
