#include "core/commands/collection.h"

#include "base/block.h"
#include "base/glob.h"
#include "core/commands/keyspace/keyspace_scan.h"

struct scan {
    const struct store *store; /* of the collection */
    const struct collection_reply *what;
    element_visit *value; /* or NULL */
    struct reply *reply;
    bool has_pattern;
    struct span pattern;
    int64_t count;
    int64_t past_ms; /* elements have expired up to there */
    size_t seen;
    size_t elements; /* in the reply */
};

/* Whether WORD is the option that makes a scan of this type return only names. */
static bool is_names_only_option(enum value_type type, struct span word) {
    return (type == VALUE_HASH && span_is(word, "novalues")) ||
           (type == VALUE_SORTED_SET && span_is(word, "noscores"));
}

/* Parses the options after the cursor. Returns false after replying with an error. */
static bool scan_arguments(struct call *call, struct scan *scan) {
    for (uint32_t i = 3; i < call->args_count; i += 2) {
        bool has_next = i + 1 < call->args_count;
        if (is_names_only_option(scan->what->type, call->args[i])) {
            scan->value = NULL;
            i--; /* The option has no argument. */
        } else if (span_is(call->args[i], "novalues")) {
            reply_error(call->reply, "ERR NOVALUES option can only be used in HSCAN");
            return false;
        } else if (has_next && span_is(call->args[i], "count")) {
            if (!call_integer(call, i + 1, &scan->count, NULL)) {
                return false;
            }
            if (scan->count < 1) {
                call_reply_syntax_error(call);
                return false;
            }
        } else if (has_next && span_is(call->args[i], "match")) {
            scan->pattern = call->args[i + 1];
            scan->has_pattern = !span_equal(scan->pattern, span_of("*", 1));
        } else {
            call_reply_syntax_error(call);
            return false;
        }
    }
    return true;
}

static void scan_count_visit(struct span name, struct span value, void *context) {
    struct scan *scan = context;
    (void)name;
    (void)value;
    scan->seen++;
}

/* Numbers, too, are bulk strings here. */
static void scan_reply_visit(struct span name, struct span value, void *context) {
    struct scan *scan = context;
    if (scan->has_pattern && !glob_match(scan->pattern, name)) {
        return;
    }
    int protocol = scan->reply->protocol;
    scan->reply->protocol = 2;
    scan->what->name(name, value, scan->reply);
    scan->elements++;
    if (scan->value != NULL) {
        scan->value(name, value, scan->reply);
        scan->elements++;
    }
    scan->reply->protocol = protocol;
}

static uint64_t scan_step(struct scan *scan, const struct entry *entry, uint64_t position,
                          element_visit *visit) {
    const struct type *type = type_of(entry);
    return type->view == NULL
               ? type->scan(scan->store, entry, position, visit, scan)
               : type->view->scan(scan->store, entry, scan->past_ms, position, visit, scan);
}

/* Answers a cursor and COUNT elements or a few more; fewer at the end, or behind many empty
 * buckets. The cursor stands before the elements in the reply. So the way is walked twice, first
 * for its end. A pack needs no first walk, because one step returns all of it. */
static void scan_reply(struct scan *scan, const struct entry *entry, uint64_t cursor) {
    uint64_t count = (uint64_t)scan->count;
    uint64_t most = scan_buckets_max(count);
    uint64_t steps = 1;
    uint64_t end = entry_kind_is_large(entry_kind(entry))
                       ? scan_step(scan, entry, cursor, scan_count_visit)
                       : 0;
    for (; end != 0 && scan->seen < count && steps < most; steps++) {
        end = scan_step(scan, entry, end, scan_count_visit);
    }
    reply_array(scan->reply, 2);
    char text[NUMBER_TEXT_BYTES_MAX];
    reply_bulk(scan->reply, span_of(text, number_format_unsigned(text, end)));
    struct reply_mark mark = reply_mark_here(scan->reply);
    for (; steps != 0; steps--) {
        cursor = scan_step(scan, entry, cursor, scan_reply_visit);
    }
    ASSERT(cursor == end);
    reply_array_at(scan->reply, mark, scan->elements);
}

void collection_scan(struct call *call, const struct collection_reply *what) {
    uint64_t cursor;
    if (!scan_cursor_parse(call->args[2], &cursor)) {
        reply_error(call->reply, "ERR invalid cursor");
        return;
    }
    bool is_wrong;
    const struct entry *entry = call_read_typed(call, call->args[1], what->type, &is_wrong);
    if (is_wrong) {
        return;
    }
    if (entry == NULL) {
        reply_array(call->reply, 2);
        reply_bulk(call->reply, span_of("0", 1));
        reply_array(call->reply, 0);
        return;
    }
    bool is_large = entry_kind_is_large(entry_kind(entry));
    struct scan scan = {
        .store = call_store(call, slot_of_key(call->args[1])),
        .what = what,
        .value = is_large && what->scanned != NULL ? what->scanned : what->value,
        .reply = call->reply,
        .count = SCAN_COUNT_DEFAULT,
        .past_ms = call_past_ms(call),
    };
    if (scan_arguments(call, &scan)) {
        struct block *shortened = glob_shorten_if_long(&scan.pattern);
        scan_reply(&scan, entry, cursor);
        block_release(shortened);
    }
}
