#include "node/scripts/script.h"

#include "base/assertion.h"
#include "base/headroom.h"
#include "base/io/mutex_ranks.h"
#include "base/memory.h"
#include "core/store/head_line.h"

/* ---- flags ---- */

static const struct {
    const char *name;
    unsigned flag;
} flag_names[] = {
    {"no-writes", SCRIPT_NO_WRITES},
    {"allow-oom", SCRIPT_ALLOW_OOM},
    {"allow-stale", SCRIPT_ALLOW_STALE},
    {"no-cluster", SCRIPT_NO_CLUSTER},
    {"allow-cross-slot-keys", SCRIPT_ALLOW_CROSS_SLOT},
};

unsigned script_flag_of(struct span name) {
    for (size_t i = 0; i < sizeof(flag_names) / sizeof(flag_names[0]); i++) {
        if (span_equal(name, span_of_string(flag_names[i].name))) {
            return flag_names[i].flag;
        }
    }
    return 0;
}

const char *script_flag_name(unsigned flag) {
    for (size_t i = 0; i < sizeof(flag_names) / sizeof(flag_names[0]); i++) {
        if (flag_names[i].flag == flag) {
            return flag_names[i].name;
        }
    }
    return NULL;
}

/* "a,b". A comma has a name on both sides, which may be empty, and then is unknown. */
static bool read_flag_names(struct span names, unsigned *flags, struct buffer *error) {
    for (bool has_more = names.length > 0; has_more;) {
        const char *comma = names.length == 0 ? NULL : memchr(names.bytes, ',', names.length);
        has_more = comma != NULL;
        struct span name =
            span_of(names.bytes, has_more ? (size_t)(comma - names.bytes) : names.length);
        unsigned flag = script_flag_of(name);
        if (flag == 0) {
            struct span shown = head_line_shown(name);
            buffer_format(error, "ERR Unexpected flag in script shebang: %.*s", (int)shown.length,
                          shown.bytes);
            return false;
        }
        *flags |= flag;
        size_t taken = name.length + has_more;
        names = span_of(names.bytes + taken, names.length - taken);
    }
    return true;
}

static bool read_head(const struct head_line *head, unsigned *flags, struct buffer *error) {
    static const char option[] = "flags=";
    const size_t length = sizeof(option) - 1;
    if (!span_equal(head->words[0], span_of_string("#!lua"))) {
        struct span shown = head_line_shown(head->words[0]);
        buffer_format(error, "ERR Unexpected engine in script shebang: %.*s", (int)shown.length,
                      shown.bytes);
        return false;
    }
    for (uint32_t i = 1; i < head->words_count; i++) {
        struct span word = head->words[i];
        if (word.length < length || memcmp(word.bytes, option, length) != 0) {
            struct span shown = head_line_shown(word);
            buffer_format(error, "ERR Unknown lua shebang option: %.*s", (int)shown.length,
                          shown.bytes);
            return false;
        }
        if (!read_flag_names(span_of(word.bytes + length, word.length - length), flags, error)) {
            return false;
        }
    }
    return true;
}

bool script_read_flags(struct span source, struct span *body, unsigned *flags,
                       struct buffer *error) {
    *body = source;
    *flags = 0;
    if (LIKELY(source.length < 2 || memcmp(source.bytes, "#!", 2) != 0)) {
        return true;
    }
    struct head_line head;
    bool is_right = head_line_read(&head, source);
    if (is_right) {
        *flags = SCRIPT_HAS_FLAGS;
        *body = head.body;
        is_right = read_head(&head, flags, error);
    } else {
        buffer_append_string(error, head.body.length == 0 ? "ERR Invalid script shebang"
                                                          : "ERR Invalid engine in script shebang");
    }
    head_line_free(&head);
    return is_right;
}

/* ---- SHA-1 as text ---- */

/* The digit's value, or a byte above 15. */
static unsigned digit_of(char c) {
    static const unsigned char values[256] = {
        ['0'] = 1,  ['1'] = 2,  ['2'] = 3,  ['3'] = 4,  ['4'] = 5,  ['5'] = 6,
        ['6'] = 7,  ['7'] = 8,  ['8'] = 9,  ['9'] = 10, ['a'] = 11, ['b'] = 12,
        ['c'] = 13, ['d'] = 14, ['e'] = 15, ['f'] = 16, ['A'] = 11, ['B'] = 12,
        ['C'] = 13, ['D'] = 14, ['E'] = 15, ['F'] = 16,
    };
    return (unsigned)values[(unsigned char)c] - 1;
}

bool script_parse_sha(struct span text, unsigned char sha[SHA1_BYTES]) {
    if (text.length != SHA1_TEXT_BYTES) {
        return false;
    }
    unsigned all = 0;
    for (size_t i = 0; i < SHA1_BYTES; i++) {
        unsigned high = digit_of(text.bytes[i * 2]);
        unsigned low = digit_of(text.bytes[i * 2 + 1]);
        all |= high | low;
        sha[i] = (unsigned char)(high << 4 | low);
    }
    return all <= 15;
}

/* ---- the store ---- */

void script_store_init(struct script_store *store) {
    *store = (struct script_store){0};
    mutex_init(&store->mutex, MUTEX_SCRIPTS);
    list_init(&store->evaluated);
}

void script_store_free(struct script_store *store) {
    script_store_clear(store);
    mutex_destroy(&store->mutex);
}

static size_t bytes_of(const struct script *script) {
    return memory_class_bytes(sizeof(*script) + script->length);
}

void script_release(struct script *script) {
    if (atomic_fetch_sub(&script->holders, 1) == 1) {
        memory_free(script);
    }
}

static struct script *hold(struct script *script) {
    atomic_fetch_add(&script->holders, 1);
    return script;
}

/* With the mutex. */
static void drop(struct script_store *store, struct script *script) {
    ASSERT_HELD(&store->mutex);
    store->bytes -= bytes_of(script);
    if (!script->is_loaded) {
        list_remove(&script->link);
        store->evaluated_count--;
    }
    atomic_store(&script->was_called, false); /* Whoever calls it brings it back. */
    script_release(script);
}

void script_store_clear(struct script_store *store) {
    mutex_lock(&store->mutex);
    size_t at = 0;
    for (struct script *script; (script = sha_table_next(&store->table, &at)) != NULL;) {
        drop(store, script);
    }
    sha_table_free(&store->table);
    mutex_unlock(&store->mutex);
}

/* Drops the oldest, but passes over those that were called since the last look. With the mutex. */
static void make_room(struct script_store *store) {
    ASSERT_HELD(&store->mutex);
    while (store->evaluated_count > SCRIPTS_EVALUATED_MAX) {
        struct script *oldest = LIST_ENTRY(store->evaluated.next, struct script, link);
        if (atomic_exchange(&oldest->was_called, false)) {
            list_remove(&oldest->link);
            list_push_back(&store->evaluated, &oldest->link);
        } else {
            sha_table_remove(&store->table, oldest);
            drop(store, oldest);
            atomic_fetch_add(&store->evicted, 1);
        }
    }
}

/* With the mutex. */
static void join(struct script_store *store, struct script *script) {
    ASSERT_HELD(&store->mutex);
    sha_table_add(&store->table, hold(script));
    store->bytes += bytes_of(script);
    if (!script->is_loaded) {
        list_push_back(&store->evaluated, &script->link);
        store->evaluated_count++;
        make_room(store);
    }
}

static struct script *script_new(const unsigned char sha[SHA1_BYTES], struct span source) {
    struct script *script = memory_alloc(sizeof(*script) + source.length);
    *script = (struct script){.length = source.length};
    memcpy(script->sha, sha, SHA1_BYTES);
    list_init(&script->link);
    atomic_init(&script->holders, 1);
    atomic_init(&script->was_called, true);
    memcpy(script->source, source.bytes, source.length);
    return script;
}

struct script *script_store_add(struct script_store *store, const unsigned char sha[SHA1_BYTES],
                                struct span source, bool is_loaded) {
    mutex_lock(&store->mutex);
    struct script *script = sha_table_find(&store->table, sha);
    if (script == NULL) {
        script = script_new(sha, source);
        script->is_loaded = is_loaded;
        join(store, script);
    } else {
        hold(script);
        atomic_store(&script->was_called, true);
        if (is_loaded && !script->is_loaded) {
            list_remove(&script->link);
            script->is_loaded = true;
            store->evaluated_count--;
        }
    }
    mutex_unlock(&store->mutex);
    return script;
}

bool script_store_fits(struct script_store *store, size_t length, bool is_loaded) {
    if (!is_loaded && length <= HEADROOM_SMALL_BYTES / SCRIPTS_EVALUATED_MAX) {
        return true;
    }
    mutex_lock(&store->mutex);
    const bool is_small = store->bytes + length <= HEADROOM_SMALL_BYTES;
    mutex_unlock(&store->mutex);
    return is_small || headroom_fits(length + HEADROOM_SMALL_BYTES);
}

struct script *script_store_find(struct script_store *store, const unsigned char sha[SHA1_BYTES]) {
    mutex_lock(&store->mutex);
    struct script *script = sha_table_find(&store->table, sha);
    if (script != NULL) {
        hold(script);
    }
    mutex_unlock(&store->mutex);
    return script;
}

void script_store_renew(struct script_store *store, struct script **held) {
    mutex_lock(&store->mutex);
    struct script *script = sha_table_find(&store->table, (*held)->sha);
    if (script == NULL) {
        atomic_store(&(*held)->was_called, true);
        join(store, *held);
    } else {
        atomic_store(&script->was_called, true);
        if (script != *held) { /* It was dropped, and another client has brought it again. */
            script_release(*held);
            *held = hold(script);
        }
    }
    mutex_unlock(&store->mutex);
}

bool script_store_has(struct script_store *store, const unsigned char sha[SHA1_BYTES]) {
    mutex_lock(&store->mutex);
    bool has = sha_table_find(&store->table, sha) != NULL;
    mutex_unlock(&store->mutex);
    return has;
}
