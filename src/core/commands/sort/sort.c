#include "core/commands/sort/sort.h"

#include "base/memory.h"
#include "core/commands/collection.h"
#include "core/commands/result_size.h"
#include "core/commands/sort/sort_items.h"
#include "core/commands/sort/sort_pattern.h"
#include "core/commands/value_needs.h"
#include "core/store/value.h"

#include <errno.h>
#include <math.h>
#include <stdlib.h>

struct options {
    bool is_descending;
    bool is_text;
    bool is_unsorted; /* a BY names no key: the elements keep their order */
    bool has_by;
    struct sort_pattern by;
    struct sort_pattern *gets; /* owned */
    uint32_t gets_count;
    uint32_t target; /* index of STORE's key; 0: the result is answered */
    int64_t offset;
    int64_t limit; /* below 0: none */
};

struct sort {
    struct call *call;
    struct options options;
    struct sort_reading reading;
    struct sort_items items;
    struct sort_range result; /* of the items */
    char *scratches;          /* ELEMENT_SCRATCH_BYTES for each weight that is a text; or NULL */
};

/* ---- options ---- */

/* How many arguments belong to the option, with its word. */
static uint32_t option_words(struct span option) {
    if (span_is(option, "limit")) {
        return 3;
    }
    return span_is(option, "by") || span_is(option, "get") || span_is(option, "store") ? 2 : 1;
}

/* Whether this node has all keys that the pattern can name. For a client of the cluster's own port
 * they must be in the slot of the sorted key. An import has all keys of its source. */
static bool is_in_reach(const struct call *call, const struct sort_pattern *pattern) {
    const struct keyspace *keyspace = call->environment->keyspace;
    if (!keyspace->is_in_cluster || !pattern->has_star || call->is_of_primary ||
        keyspace_keeps_whole(keyspace, call->database)) {
        return true;
    }
    uint16_t slot;
    const bool has_slot = sort_pattern_find_slot(pattern, &slot);
    if (has_slot && slot == slot_of_key(call->args[1])) {
        return true;
    }
    return call->sees_all_databases &&
           (has_slot ? slot_set_has(keyspace->whole_slots, slot)
                     : slot_set_next_missing(keyspace->whole_slots, 0) == SLOTS);
}

/* In a cluster a pattern must stay on this node. A user with patterns must have
 * the right to read all keys. False: the reply says which rule is broken. */
static bool allow_pattern(struct call *call, const struct sort_pattern *pattern,
                          const char *option) {
    if (!is_in_reach(call, pattern)) {
        reply_error_format(
            call->reply,
            call->sees_all_databases
                ? "CROSSSLOT The %s pattern of SORT may refer to keys on other shards. Give it the "
                  "hash tag of the sorted key, or use an unsharded database"
                : "ERR %s option of SORT denied in Cluster mode when keys formed by the "
                  "pattern may be in different slots.",
            option);
        return false;
    }
    if (call->is_confined) {
        reply_error_format(call->reply,
                           "ERR %s option of SORT denied due to insufficient ACL permissions.",
                           option);
    }
    return !call->is_confined;
}

static bool read_by(struct call *call, uint32_t i, struct options *options) {
    options->has_by = true;
    options->by = sort_pattern_parse(call->args[i + 1]);
    options->is_unsorted |= !options->by.has_star;
    return !options->by.has_star || allow_pattern(call, &options->by, "BY");
}

static bool read_get(struct call *call, uint32_t i, struct options *options) {
    struct sort_pattern *pattern = &options->gets[options->gets_count++];
    *pattern = sort_pattern_parse(call->args[i + 1]);
    return allow_pattern(call, pattern, "GET");
}

static bool read_limit(struct call *call, uint32_t i, struct options *options) {
    return call_integer(call, i + 1, &options->offset, NULL) &&
           call_integer(call, i + 2, &options->limit, NULL);
}

/* The option at args[i]. False: the reply says what is wrong. */
static bool read_option(struct call *call, uint32_t i, struct options *options) {
    struct span option = call->args[i];
    bool is_whole = i + option_words(option) <= call->args_count;
    if (is_whole && span_is(option, "by")) {
        return read_by(call, i, options);
    }
    if (is_whole && span_is(option, "get")) {
        return read_get(call, i, options);
    }
    if (is_whole && span_is(option, "limit")) {
        return read_limit(call, i, options);
    }
    if (span_is(option, "asc") || span_is(option, "desc")) {
        options->is_descending = span_is(option, "desc");
    } else if (span_is(option, "alpha")) {
        options->is_text = true;
    } else if (is_whole && span_is(option, "store") &&
               (call->command->flags & COMMAND_WRITE) != 0) {
        options->target = i + 1;
    } else {
        call_reply_syntax_error(call);
        return false;
    }
    return true;
}

static bool read_options(struct call *call, struct options *options) {
    options->limit = -1;
    options->gets = memory_alloc(call->args_count * sizeof(*options->gets));
    for (uint32_t i = 2; i < call->args_count; i += option_words(call->args[i])) {
        if (!read_option(call, i, options)) {
            return false;
        }
    }
    return true;
}

/* ---- weights ---- */

/* As strtod() reads it, up to a zero byte. */
static bool read_number(struct span text, struct buffer *scratch, double *number) {
    int64_t integer;
    if (number_parse(text, &integer)) {
        *number = (double)integer;
        return true;
    }
    char *end;
    buffer_clear(scratch);
    buffer_append_span(scratch, text);
    buffer_append_byte(scratch, '\0');
    errno = 0;
    *number = strtod(scratch->bytes, &end);
    return *end == '\0' && errno != ERANGE && !isnan(*number);
}

/* What BY names and is not there is the number 0, or comes before all texts. False: the weight is
 * no number. */
static bool weigh(struct sort *sort, struct sort_item *item, char *scratch) {
    const struct options *options = &sort->options;
    struct sort_value value = {.text = item->element};
    bool is_there = !options->has_by ||
                    sort_pattern_read(&sort->reading, &options->by, item->element, scratch, &value);
    if (options->is_text) {
        item->weight.text = is_there ? value.text : span_of(NULL, 0);
        return true;
    }
    item->weight.number = 0;
    return !is_there || read_number(value.text, &sort->reading.key, &item->weight.number);
}

static bool weigh_all(struct sort *sort) {
    struct sort_items *items = &sort->items;
    char scratch[ELEMENT_SCRATCH_BYTES];
    bool are_numbers = true;
    if (sort->options.is_text && sort->options.has_by) {
        sort->scratches = memory_alloc(items->count * ELEMENT_SCRATCH_BYTES);
    }
    for (size_t i = 0; i < items->count; i++) {
        char *own = sort->scratches == NULL ? scratch : sort->scratches + i * ELEMENT_SCRATCH_BYTES;
        are_numbers &= weigh(sort, &items->items[i], own);
    }
    return are_numbers;
}

/* ---- the order ---- */

/* What LIMIT leaves of so many elements. */
static struct sort_range limited(const struct options *options, uint64_t count) {
    struct sort_range range = {.count = count};
    if (options->offset > 0) {
        range.first = (uint64_t)options->offset < count ? (uint64_t)options->offset : count;
        range.count -= range.first;
    }
    if (options->limit >= 0 && (uint64_t)options->limit < range.count) {
        range.count = (uint64_t)options->limit;
    }
    return range;
}

/* Loads only the wanted elements. Returns false after an error reply. */
static bool keep_order(struct sort *sort, const struct entry *entry) {
    struct sort_range wanted = limited(&sort->options, value_elements(entry));
    wanted.goes_back = sort->options.is_descending;
    sort->result = (struct sort_range){.count = wanted.count};
    return sort_items_load(&sort->items, sort->call, entry, &wanted);
}

/* Loads and sorts all elements. Returns false after an error reply. */
static bool put_in_order(struct sort *sort, const struct entry *entry) {
    const struct options *options = &sort->options;
    struct sort_items *items = &sort->items;
    struct sort_range all = {.count = value_elements(entry)};
    /* qsort() allocates two pointers for each item. */
    const size_t extra_bytes =
        2 * sizeof(void *) + (options->is_text && options->has_by ? ELEMENT_SCRATCH_BYTES : 0);
    if (!sort_items_load(items, sort->call, entry, &all) ||
        !working_memory_check(sort->call, all.count * extra_bytes)) {
        return false;
    }
    if (!weigh_all(sort)) {
        reply_error(sort->call->reply, "ERR One or more scores can't be converted into double");
        return false;
    }
    sort->result = limited(options, items->count);
    if (options->is_descending) {
        /* From the end; there, too, equal ones are to come as they stood. */
        for (size_t i = 0; i < items->count; i++) {
            items->items[i].place = items->count - 1 - i;
        }
        sort->result.goes_back = true;
        sort->result.first = items->count - sort->result.first - sort->result.count;
    }
    sort_items_order(items, options->is_text ? SORT_BY_TEXT : SORT_BY_NUMBER, &sort->result,
                     sort->call->environment->random);
    return true;
}

/* ---- the result ---- */

#define LACKS_MEMORY "OOM command not allowed: not enough memory for its values"

static struct span result_element(const struct sort *sort, uint64_t i) {
    const struct sort_range *result = &sort->result;
    uint64_t index = result->goes_back ? result->count - 1 - i : i;
    return sort->items.items[result->first + index].element;
}

static void answer_value(struct sort *sort, const struct sort_pattern *get, struct span element) {
    struct sort_value value;
    char scratch[ELEMENT_SCRATCH_BYTES];
    if (!sort_pattern_read(&sort->reading, get, element, scratch, &value)) {
        reply_null(sort->call->reply);
    } else if (value.string != NULL) {
        call_reply_string(sort->call, value.string);
    } else {
        reply_bulk(sort->call->reply, value.text);
    }
}

/* Replies with the elements, or with the values of their GET patterns. */
static void answer(struct sort *sort) {
    const struct options *options = &sort->options;
    struct reply *reply = sort->call->reply;
    const struct reply_mark mark = reply_mark_here(reply);
    reply_array(reply, sort->result.count * (options->gets_count == 0 ? 1 : options->gets_count));
    for (uint64_t i = 0; i < sort->result.count && !reply_is_full(reply); i++) {
        struct span element = result_element(sort, i);
        for (uint32_t j = 0; j < options->gets_count && !reply_is_full(reply); j++) {
            answer_value(sort, &options->gets[j], element);
        }
        if (options->gets_count == 0) {
            reply_bulk(reply, element);
        }
    }
    if (sort->reading.lacks_memory) {
        reply_rewind(reply, mark);
        reply_error(reply, LACKS_MEMORY);
    }
}

/* Adds an element, or the values of its GET patterns, to the list. Returns false, with an error
 * reply, if the list becomes too large. */
static bool store_element(struct sort *sort, struct span element, struct builder *builder,
                          struct result_size *size) {
    const struct options *options = &sort->options;
    for (uint32_t i = 0; i == 0 || i < options->gets_count; i++) {
        struct sort_value value = {.text = element};
        char scratch[ELEMENT_SCRATCH_BYTES];
        if (options->gets_count != 0 &&
            !sort_pattern_read(&sort->reading, &options->gets[i], element, scratch, &value)) {
            value.text = span_of("", 0);
        }
        if (sort->reading.lacks_memory) {
            reply_error(sort->call->reply, LACKS_MEMORY);
            return false;
        }
        if (!result_size_add(size, sort->call, value.text, 0)) {
            return false;
        }
        builder_add(builder, span_of(NULL, 0), value.text);
    }
    return true;
}

/* Stores the result as a list, and replies with its length. */
static void store(struct sort *sort) {
    struct call *call = sort->call;
    const struct options *options = &sort->options;
    struct span target = call->args[options->target];
    struct builder builder;
    struct result_size size = {0};
    collection_build(call, target, VALUE_LIST, &builder);
    for (uint64_t i = 0; i < sort->result.count; i++) {
        if (!store_element(sort, result_element(sort, i), &builder, &size)) {
            collection_drop(&builder);
            return;
        }
    }
    size_t count = collection_put(call, target, &builder, EVENT_SORTSTORE_ID);
    call->changes += count == 0 ? 0 : count - 1; /* As Redis counts them. */
    reply_integer(call->reply, (int64_t)count);
}

/* ---- the commands ---- */

static bool is_sortable(const struct entry *entry) {
    enum value_type type = value_type_of(entry);
    return type == VALUE_LIST || type == VALUE_SET || type == VALUE_SORTED_SET;
}

/* Sorts a set by its members' text although BY names no key. A set has no order of its own, so a
 * stored list and the reply to a script would differ from server to server. Redis does the same. */
static void give_set_an_order(const struct call *call, const struct entry *entry,
                              struct options *options) {
    if (options->is_unsorted && value_type_of(entry) == VALUE_SET &&
        (options->target != 0 || call->is_in_script)) {
        options->is_unsorted = false;
        options->has_by = false;
        options->is_text = true;
    }
}

/* Reads the key, orders its elements as the options say, and answers or stores the result. */
static void run(struct sort *sort) {
    struct options *options = &sort->options;
    const struct entry *entry = call_read(sort->call, sort->call->args[1]);
    if (entry != NULL && !is_sortable(entry)) {
        call_reply_wrong_type(sort->call);
        return;
    }
    if (entry != NULL) {
        give_set_an_order(sort->call, entry, options);
    }
    if (entry != NULL &&
        !(options->is_unsorted ? keep_order(sort, entry) : put_in_order(sort, entry))) {
        return;
    }
    if (options->target != 0) {
        store(sort);
    } else {
        answer(sort);
    }
}

static void sort_command(struct call *call) {
    struct sort sort = {.call = call, .reading = {.call = call}};
    if (read_options(call, &sort.options)) {
        run(&sort);
    }
    sort_items_free(&sort.items);
    buffer_free(&sort.reading.key);
    memory_free(sort.scratches);
    memory_free(sort.options.gets);
}

/* ---- which keys ---- */

/* The key, and that of the last STORE. */
static int find_keys(const struct span *args, uint32_t args_count, uint32_t *indexes, int max) {
    uint32_t target = 0;
    for (uint32_t i = 2; i + 1 < args_count; i += option_words(args[i])) {
        target = span_is(args[i], "store") ? i + 1 : target;
    }
    if (max > 0) {
        indexes[0] = 1;
    }
    if (max > 1 && target != 0) {
        indexes[1] = target;
    }
    return target == 0 ? 1 : 2;
}

static int find_key(const struct span *args, uint32_t args_count, uint32_t *indexes, int max) {
    (void)args;
    (void)args_count;
    if (max > 0) {
        indexes[0] = 1;
    }
    return 1;
}

/* A pattern may name keys of all slots. */
static bool reads_any_key(const struct span *args, uint32_t args_count) {
    for (uint32_t i = 2; i + 1 < args_count; i += option_words(args[i])) {
        if ((span_is(args[i], "by") || span_is(args[i], "get")) &&
            sort_pattern_parse(args[i + 1]).has_star) {
            return true;
        }
    }
    return false;
}

/* STORE overwrites its key. A pattern may name that key as well. */
static bool skips_value(const struct span *args, uint32_t args_count, struct span key) {
    return value_skip_all_but_first(args, args_count, key) && !reads_any_key(args, args_count);
}

/* ---- rows ---- */

#define SORT_CATEGORIES (CATEGORY_SET | CATEGORY_SORTED_SET | CATEGORY_LIST | CATEGORY_DANGEROUS)
#define SORT_COMPLEXITY                                                                            \
    "O(N+M*log(M)) where N is the number of elements and M is the size of the result."
#define SORT_SYNTAX                                                                                \
    "key [BY pattern] [LIMIT offset count] [GET pattern [GET pattern ...]] [order=ASC|DESC] "      \
    "[sorting=ALPHA]"
#define SORT_KEY                                                                                   \
    { .flags = KEY_RO | KEY_ACCESS, .begin = 1, .step = 1 }
#define SORT_PATTERNS                                                                              \
    {                                                                                              \
        .flags = KEY_RO | KEY_ACCESS, .begin = 2,                                                  \
        .notes = "For the optional BY/GET keyword. It is marked 'unknown' because the key names "  \
                 "derive from the content of the key we sort"                                      \
    }

const struct command sort_commands[] = {
    {
        .name = "sort",
        .arity = -2,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM,
        .categories = SORT_CATEGORIES,
        .keys = {SORT_KEY,
                 SORT_PATTERNS,
                 {.flags = KEY_OW | KEY_UPDATE,
                  .begin = 2,
                  .notes = "For the optional STORE keyword. It is marked 'unknown' because the "
                           "keyword can appear anywhere in the argument array"}},
        .find_keys = find_keys,
        .reads_any_key = reads_any_key,
        .run = sort_command,
        .skips_value = skips_value,
        .group = "generic",
        .since = "1.0.0",
        .complexity = SORT_COMPLEXITY,
        .summary = "Returns or stores the elements of a list, set or sorted set in sorted order.",
        .syntax = SORT_SYNTAX " [STORE destination]",
    },
    {
        .name = "sort_ro",
        .arity = -2,
        .flags = COMMAND_READONLY,
        .categories = SORT_CATEGORIES,
        .keys = {SORT_KEY, SORT_PATTERNS},
        .find_keys = find_key,
        .reads_any_key = reads_any_key,
        .run = sort_command,
        .group = "generic",
        .since = "7.0.0",
        .complexity = SORT_COMPLEXITY,
        .summary = "Returns the elements of a list, set or sorted set in sorted order.",
        .syntax = SORT_SYNTAX,
    },
    {.name = NULL},
};
