#include "core/commands/json/json.h"

#include "base/compare.h"
#include "core/commands/json/json_request.h"
#include "core/store/json/json_string.h"

#include <stdlib.h>

/* ---- one path ---- */

/* Checks that the matches fit the reply's size limit. A legacy path uses only its first match. */
static bool grant(struct json_request *request, bool is_legacy) {
    if (is_legacy) {
        return json_request_count(request) == 0
                   ? json_request_fail(request, JSON_ERROR_NO_PATH)
                   : json_reply_grant(request, json_request_value(request, 0));
    }
    request->style.level++;
    const bool fits = json_reply_grant_matches(request);
    request->style.level--;
    return fits;
}

/* Prints the text that grant() has checked into the reply's buffer. */
static void print_matches(struct json_request *request, bool is_legacy) {
    struct reply *reply = request->call->reply;
    struct json_style *style = &request->style;
    const bool is_plain = json_style_is_plain(style);
    if (is_legacy) {
        json_print_styled(json_request_value(request, 0), style, &reply->buffer);
        return;
    }
    buffer_append_byte(&reply->buffer, '[');
    style->level++;
    for (size_t i = 0; i < json_request_count(request) && !reply_is_full(reply); i++) {
        if (i > 0 || !is_plain) {
            json_print_step(&(struct json_step){.index = i}, style, 0, &reply->buffer);
        }
        json_print_styled(json_request_value(request, i), style, &reply->buffer);
    }
    style->level--;
    if (json_request_count(request) > 0 && !is_plain) {
        json_print_line(style, 0, &reply->buffer);
    }
    buffer_append_byte(&reply->buffer, ']');
}

static void reply_matches_as_text(struct json_request *request) {
    const size_t granted_before = request->text_bytes;
    if (grant(request, request->path.is_legacy)) {
        const size_t bytes = request->text_bytes - granted_before;
        /* Quotes and commas make a text somewhat longer than its pack. */
        const struct json_bulk bulk = json_bulk_begin(request->call->reply, bytes + bytes / 4 + 2);
        print_matches(request, request->path.is_legacy);
        json_bulk_end(request->call->reply, bulk);
    }
}

static bool select_path(struct json_request *request, struct span path) {
    return json_request_compile(request, path) && json_request_select(request);
}

/* ---- several paths ---- */

struct path_argument {
    struct span text;
    size_t place; /* among the paths */
};

/* Orders paths by their position in the command. */
static int compare_places(const void *first, const void *second) {
    const struct path_argument *a = first;
    const struct path_argument *b = second;
    return COMPARE(a->place, b->place);
}

static int compare_texts(const void *first, const void *second) {
    const int order = span_compare(((const struct path_argument *)first)->text,
                                   ((const struct path_argument *)second)->text);
    return order != 0 ? order : compare_places(first, second);
}

/* Paths become the names of an object, so each may come only once. Returns the new count. */
static size_t drop_repeats(struct path_argument *paths, size_t count) {
    size_t kept = 1;
    qsort(paths, count, sizeof(*paths), compare_texts);
    for (size_t i = 1; i < count; i++) {
        if (!span_equal(paths[i].text, paths[kept - 1].text)) {
            paths[kept++] = paths[i];
        }
    }
    qsort(paths, kept, sizeof(*paths), compare_places);
    return kept;
}

/* Prints the compiled path as the name of a member. The compiler has checked its UTF-8. */
static void print_path(const struct json_request *request, size_t index) {
    const struct span path = request->path.text;
    char *name = memory_alloc(JSON_CHARACTER_BYTES_MAX * path.length);
    char *end = name;
    for (size_t i = 0; i < path.length; i++) {
        if ((unsigned char)path.bytes[i] > INT8_MAX) {
            *end++ = path.bytes[i];
        } else {
            end = json_character_write(end, (unsigned char)path.bytes[i]);
        }
    }
    json_print_step(
        &(struct json_step){.name = span_of(name, (size_t)(end - name)), .index = index},
        &request->style, 0, &request->call->reply->buffer);
    memory_free(name);
}

/* Runs all paths without printing, so that a refusal takes no memory. Restores the budgets, because
 * printing runs the paths again. */
static bool grant_paths(struct json_request *request, const struct json_list *paths,
                        bool is_legacy) {
    static const unsigned char one_member[] = {JSON_TAG_NARROW + JSON_OBJECT, 2, 0, JSON_TAG_WORD};
    /* Its white space is no less than that around the matches of one path. */
    const struct json_value frame = json_pack_value(span_of(one_member, sizeof(one_member)));
    const struct path_argument *items = paths->items;
    const int64_t budget = request->selection.work_left;
    const struct json_extra_work extra = request->selection.extra;
    for (size_t i = 0; i < paths->count; i++) {
        if (!select_path(request, items[i].text) || !grant(request, is_legacy) ||
            !json_reply_grant(request, &frame)) {
            return false;
        }
    }
    request->selection.work_left = budget;
    request->selection.extra = extra;
    return true;
}

/* Replies with the text of an object that has a member for each path. One JSONPath among the paths
 * makes all of them JSONPaths. */
static void reply_object_of_paths(struct json_request *request, struct json_list *paths) {
    struct reply *reply = request->call->reply;
    struct path_argument *items = paths->items;
    bool is_legacy = true;
    paths->count = drop_repeats(items, paths->count);
    for (size_t i = 0; i < paths->count; i++) {
        is_legacy &= json_path_is_legacy(items[i].text);
    }
    request->style.level = 1;
    if (!grant_paths(request, paths, is_legacy)) {
        return;
    }
    const struct json_bulk bulk = json_bulk_begin(reply, request->text_bytes);
    buffer_append_byte(&reply->buffer, '{');
    for (size_t i = 0; i < paths->count && !reply_is_full(reply); i++) {
        if (!select_path(request, items[i].text)) {
            return;
        }
        print_path(request, i);
        print_matches(request, is_legacy);
    }
    buffer_append_span(&reply->buffer, request->style.newline);
    buffer_append_byte(&reply->buffer, '}');
    json_bulk_end(reply, bulk);
}

/* FORMAT EXPAND and EXPAND1: an array of matches for each path. */
static void reply_arrays_of_paths(struct json_request *request, const struct json_list *paths) {
    const struct path_argument *items = paths->items;
    if (!grant_paths(request, paths, false)) {
        return;
    }
    reply_array(request->call->reply, paths->count);
    for (size_t i = 0; i < paths->count && select_path(request, items[i].text); i++) {
        reply_array(request->call->reply, json_request_count(request));
        for (size_t j = 0; j < json_request_count(request); j++) {
            json_reply_value(request, json_request_value(request, j));
        }
    }
}

/* ---- commands ---- */

static void add_path(struct json_list *paths, struct span text) {
    struct path_argument *path = json_list_push(paths, sizeof(*path));
    *path = (struct path_argument){.text = text, .place = paths->count};
}

/* Reads argument *i, and the next argument if that is the value of an option. */
static bool read_get_argument(struct json_request *request, uint32_t *i, struct json_list *paths) {
    const struct call *call = request->call;
    const struct span word = call->args[*i];
    struct span *white_space = span_is(word, "INDENT")    ? &request->style.indent
                               : span_is(word, "NEWLINE") ? &request->style.newline
                               : span_is(word, "SPACE")   ? &request->style.space
                                                          : NULL;
    if (white_space == NULL && !span_is(word, "FORMAT")) {
        if (!span_is(word, "NOESCAPE")) {
            add_path(paths, word);
        }
        return true;
    }
    if (++*i == call->args_count) {
        return json_request_fail_arity(request);
    }
    if (white_space == NULL) {
        return json_request_set_format(request, call->args[*i], JSON_FORMAT_STRINGS);
    }
    *white_space = call->args[*i];
    return true;
}

static bool read_get_arguments(struct json_request *request, struct json_list *paths) {
    for (uint32_t i = 2; i < request->call->args_count; i++) {
        const struct span word = request->call->args[i];
        if (word.length > 0 && (word.bytes[0] == '$' || word.bytes[0] == '.')) {
            add_path(paths, word);
        } else if (!read_get_argument(request, &i, paths)) {
            return false;
        }
    }
    if (paths->count == 0) {
        add_path(paths, span_of(".", 1));
    }
    return true;
}

static void reply_paths(struct json_request *request, struct json_list *paths) {
    const struct path_argument *first = paths->items;
    if (!request->has_document) {
        reply_null(request->call->reply);
    } else if (request->format != JSON_FORMAT_STRING) {
        reply_arrays_of_paths(request, paths);
    } else if (paths->count > 1) {
        reply_object_of_paths(request, paths);
    } else if (select_path(request, first->text)) {
        reply_matches_as_text(request);
    }
}

static void get(struct call *call) {
    struct json_request request;
    struct json_list paths;
    json_request_begin(&request, call);
    json_list_init(&paths);
    if (read_get_arguments(&request, &paths) && json_request_read(&request, call->args[1])) {
        reply_paths(&request, &paths);
    }
    json_list_free(&paths);
    json_request_end(&request);
}

/* A missing key, a key of another type and a legacy path without a match all give null. */
static void reply_for_key(struct json_request *request, struct span key) {
    const struct entry *entry = call_read(request->call, key);
    json_request_open(request, entry != NULL && value_type_of(entry) == VALUE_JSON ? entry : NULL);
    if (request->has_document && !json_request_select(request)) {
        return;
    }
    if (!request->has_document || (request->path.is_legacy && json_request_count(request) == 0)) {
        reply_null(request->call->reply);
    } else {
        reply_matches_as_text(request);
    }
}

static void mget(struct call *call) {
    const uint32_t last = call->args_count - 1;
    struct json_request request;
    json_request_begin(&request, call);
    reply_array(call->reply, last - 1);
    json_request_compile(&request, call->args[last]);
    for (uint32_t i = 1; i < last && !request.has_failed && !reply_is_full(call->reply); i++) {
        reply_for_key(&request, call->args[i]);
    }
    json_request_end(&request);
}

const struct command json_get_commands[] = {
    {
        .name = "json.get",
        .arity = -2,
        JSON_READS,
        .run = get,
        .since = "8.0.0",
        .complexity = JSON_BY_SIZE,
        .summary = "Returns values of a JSON document as text.",
        .syntax =
            "key [INDENT indent] [NEWLINE newline] [SPACE space] [FORMAT format] [path [path ...]]",
    },
    {
        .name = "json.mget",
        .arity = -3,
        .flags = COMMAND_READONLY,
        .keys = {{.flags = KEY_RO | KEY_ACCESS, .begin = 1, .last = -2, .step = 1}},
        .cross_shard = CROSS_SHARD_SPLIT_DOCUMENTS,
        .group = "json",
        .run = mget,
        .since = "8.0.0",
        .complexity = JSON_BY_SIZE,
        .summary = "Returns the values at one path in several JSON documents.",
        .syntax = "key [key ...] path",
    },
    {.name = NULL},
};
