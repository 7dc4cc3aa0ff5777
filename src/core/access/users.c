#include "core/access/users.h"

#include "base/memory.h"

void users_init(struct users *users) {
    static const struct span rules[] = {SPAN_LITERAL("on"), SPAN_LITERAL("nopass"),
                                        SPAN_LITERAL("allkeys"), SPAN_LITERAL("allcommands")};
    *users = (struct users){.default_user = user_new(span_of_string(USER_DEFAULT_NAME), true)};
    struct rule_error error;
    bool is_done = user_apply(users->default_user, &(struct rule_setting){.commands = NULL}, rules,
                              sizeof(rules) / sizeof(rules[0]), &error);
    ASSERT(is_done);
    users_put(users, users->default_user);
}

void users_free(struct users *users) {
    for (size_t i = 0; i < users->count; i++) {
        user_free(users->items[i]);
    }
    memory_free(users->items);
}

/* The index of the first user whose name is not before NAME. */
static size_t index_of(const struct users *users, struct span name) {
    size_t low = 0;
    size_t high = users->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (span_compare(span_of_string(users->items[middle]->name), name) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

struct user *users_find(const struct users *users, struct span name) {
    size_t i = index_of(users, name);
    bool is_there = i < users->count && span_equal(span_of_string(users->items[i]->name), name);
    return is_there ? users->items[i] : NULL;
}

void users_put(struct users *users, struct user *user) {
    struct span name = span_of_string(user->name);
    struct user *old = users_find(users, name);
    if (old != NULL) {
        user_exchange(old, user);
        user_free(user);
        return;
    }
    if (users->count == users->capacity) {
        users->capacity = 2 * users->capacity + 1;
        users->items = memory_realloc(users->items, users->capacity * sizeof(struct user *));
    }
    size_t i = index_of(users, name);
    memmove(users->items + i + 1, users->items + i, (users->count - i) * sizeof(struct user *));
    users->items[i] = user;
    users->count++;
}

void users_remove(struct users *users, const struct user *user) {
    size_t i = index_of(users, span_of_string(user->name));
    ASSERT(users->items[i] == user);
    ASSERT(user != users->default_user);
    users->count--;
    memmove(users->items + i, users->items + i + 1, (users->count - i) * sizeof(struct user *));
}

void users_replace(struct users *users, struct users *fresh) {
    for (size_t i = 0; i < users->count; i++) {
        struct user *old = users->items[i];
        size_t at = index_of(fresh, span_of_string(old->name));
        if (at < fresh->count && strcmp(fresh->items[at]->name, old->name) == 0) {
            user_exchange(old, fresh->items[at]);
            users->items[i] = fresh->items[at];
            fresh->items[at] = old;
        }
    }
    struct users left = *users;
    *users = *fresh;
    users->default_user = left.default_user;
    *fresh = left;
}

const struct user *users_authenticate(const struct users *users, struct span name,
                                      struct span password) {
    const struct user *user = users_find(users, name);
    /* An unknown name is hashed, too: the time of the answer must not tell which names exist. */
    bool fits = user_password_fits(user == NULL ? &user_deleted : user, password);
    return user != NULL && fits && user->is_enabled ? user : NULL;
}

void users_describe(const struct users *users, struct buffer *text) {
    for (size_t i = 0; i < users->count; i++) {
        user_describe(users->items[i], text);
        buffer_append_byte(text, '\n');
    }
}
