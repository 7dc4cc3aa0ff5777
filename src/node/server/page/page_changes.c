#include "node/server/page/page_changes.h"

#include "base/memory.h"
#include "node/server/page/json.h"

#include <stdio.h>

struct page_user {
    char *name;
    unsigned char digest[SHA256_BYTES]; /* of the user's line in ACL LIST */
};

struct quoted {
    char text[PAGE_CHANGE_WORD_BYTES_MAX + sizeof("\"...\"")];
};

/* Puts a name or value in quotation marks, and truncates a long one. */
static struct quoted quote(struct span word) {
    struct quoted quoted;
    const bool is_long = word.length > PAGE_CHANGE_WORD_BYTES_MAX;
    snprintf(quoted.text, sizeof(quoted.text), "\"%.*s%s\"",
             is_long ? PAGE_CHANGE_WORD_BYTES_MAX : (int)word.length,
             word.length == 0 ? "" : word.bytes, is_long ? "..." : "");
    return quoted;
}

struct page_change page_change_of_flush(const struct flush_report *flush) {
    struct page_change change = {
        .kind = PAGE_CHANGE_FLUSH, .keys = flush->keys, .summary = "All databases were flushed"};
    if (!flush->is_all) {
        snprintf(change.summary, sizeof(change.summary), "Database %u was flushed",
                 flush->database);
    }
    return change;
}

struct page_change page_change_of_option(const struct option_report *option) {
    struct page_change change = {.kind = PAGE_CHANGE_OPTION};
    snprintf(change.summary, sizeof(change.summary), "Option %s was changed", option->name);
    if (!span_equal(option->before, option->after)) {
        snprintf(change.text, sizeof(change.text), "Option %s was changed from %s to %s",
                 option->name, quote(option->before).text, quote(option->after).text);
    }
    return change;
}

void page_changes_add(struct page_changes *changes, const struct page_change *change,
                      uint64_t now_ms) {
    struct page_change *list = changes->lists[change->kind];
    memmove(&list[1], &list[0], (PAGE_CHANGES_MAX - 1) * sizeof(*list));
    list[0] = *change;
    list[0].serial = ++changes->last_serial;
    list[0].time_ms = now_ms;
}

static void add_user_change(struct page_changes *changes, const struct page_user *user,
                            const char *verb, uint64_t now_ms) {
    struct page_change change = {.kind = PAGE_CHANGE_USER};
    snprintf(change.summary, sizeof(change.summary), "A user was %s", verb);
    snprintf(change.text, sizeof(change.text), "User %s was %s",
             quote(span_of_string(user->name)).text, verb);
    page_changes_add(changes, &change, now_ms);
}

/* Returns a new array with one entry for each user. */
static struct page_user *read_users(const struct users *users) {
    struct page_user *reading = memory_alloc(users->count * sizeof(*reading));
    struct buffer line = BUFFER_EMPTY;
    for (size_t i = 0; i < users->count; i++) {
        buffer_clear(&line);
        user_describe(users->items[i], &line);
        reading[i].name = memory_copy_string(users->items[i]->name);
        sha256_bytes(buffer_span(&line), reading[i].digest);
    }
    buffer_free(&line);
    return reading;
}

static void free_users(struct page_changes *changes) {
    for (size_t i = 0; i < changes->users_count; i++) {
        memory_free(changes->users[i].name);
    }
    memory_free(changes->users);
}

void page_changes_follow_users(struct page_changes *changes, const struct users *users,
                               uint64_t now_ms) {
    const struct page_user *before = changes->users;
    struct page_user *after = read_users(users);
    for (size_t i = 0, j = 0; before != NULL && (i < changes->users_count || j < users->count);) {
        const int order = i == changes->users_count ? 1
                          : j == users->count       ? -1
                                                    : strcmp(before[i].name, after[j].name);
        if (order < 0) {
            add_user_change(changes, &before[i], "deleted", now_ms);
        } else if (order > 0) {
            add_user_change(changes, &after[j], "created", now_ms);
        } else if (memcmp(before[i].digest, after[j].digest, SHA256_BYTES) != 0) {
            add_user_change(changes, &after[j], "changed", now_ms);
        }
        i += order <= 0;
        j += order >= 0;
    }
    free_users(changes);
    changes->users = after;
    changes->users_count = users->count;
}

static void write_change(const struct page_change *change, bool shows_text, struct buffer *out) {
    static const char *const kind_names[PAGE_CHANGE_KINDS] = {"flush", "option", "user"};
    json_open(out, NULL, '{');
    json_number(out, "serial", change->serial);
    json_number(out, "time_ms", change->time_ms);
    json_text(out, "kind", kind_names[change->kind]);
    json_number(out, "keys", change->keys);
    json_text(out, "text", shows_text && change->text[0] != '\0' ? change->text : change->summary);
    json_close(out, '}');
}

void page_changes_write(const struct page_changes *changes, const struct page_changes_query *query,
                        struct buffer *out) {
    json_open(out, "changes", '[');
    for (size_t kind = 0; kind < PAGE_CHANGE_KINDS; kind++) {
        const struct page_change *list = changes->lists[kind];
        for (size_t i = 0; i < PAGE_CHANGES_MAX && list[i].serial != 0; i++) {
            if (i < query->count_min || list[i].time_ms >= query->since_ms) {
                write_change(&list[i], query->shows_text[kind], out);
            }
        }
    }
    json_close(out, ']');
}

void page_changes_free(struct page_changes *changes) {
    free_users(changes);
}
