#include "core/commands/keyspace/keyspace_scan.h"

#include "base/block.h"
#include "base/glob.h"
#include "base/hash/sha256.h"
#include "base/memory.h"
#include "core/commands/keyspace/keys.h"
#include "core/store/hidden_slots.h"

#include <inttypes.h>
#include <stdckdint.h>
#include <stdio.h>

/* ---- options ---- */

#define NO_SLOT UINT32_MAX

struct scan_options {
    struct span pattern;
    struct span type; /* bytes NULL: any */
    uint64_t count;
    uint32_t slot; /* NO_SLOT: all */
};

/* Reads argument i, the number of COUNT. False: the reply says what is wrong. */
static bool parse_count(struct call *call, uint32_t i, struct scan_options *options) {
    int64_t count;
    if (!call_integer(call, i, &count, NULL)) {
        return false;
    }
    if (count < 1) {
        call_reply_syntax_error(call);
        return false;
    }
    options->count = (uint64_t)count;
    return true;
}

/* The same for SLOT. */
static bool parse_slot(struct call *call, uint32_t i, struct scan_options *options) {
    static const char error[] = "ERR Invalid or out of range slot";
    int64_t slot;
    if (options->slot != NO_SLOT) {
        reply_error(call->reply, "ERR SLOT option can only be specified once");
        return false;
    }
    if (!call_integer(call, i, &slot, error)) {
        return false;
    }
    if (slot < 0 || slot >= SLOTS) {
        reply_error(call->reply, error);
        return false;
    }
    options->slot = (uint32_t)slot;
    return true;
}

/* False: the reply says what is wrong. */
static bool parse_options(struct call *call, bool takes_slot, struct scan_options *options) {
    *options = (struct scan_options){
        .pattern = span_of_string("*"),
        .count = SCAN_COUNT_DEFAULT,
        .slot = NO_SLOT,
    };
    for (uint32_t i = 2; i < call->args_count; i += 2) {
        bool has_value = i + 1 < call->args_count;
        if (has_value && span_is(call->args[i], "count")) {
            if (!parse_count(call, i + 1, options)) {
                return false;
            }
        } else if (has_value && takes_slot && span_is(call->args[i], "slot")) {
            if (!parse_slot(call, i + 1, options)) {
                return false;
            }
        } else if (has_value && span_is(call->args[i], "match")) {
            options->pattern = call->args[i + 1];
        } else if (has_value && span_is(call->args[i], "type")) {
            options->type = call->args[i + 1];
        } else {
            call_reply_syntax_error(call);
            return false;
        }
    }
    return true;
}

/* ---- walking ---- */

/* A walk over neighbouring slots. */
struct walk {
    uint32_t slot;     /* where it goes on ... */
    uint64_t position; /* ... in the slot's table; 0: from its beginning */
    uint32_t end;      /* behind the last slot; slot == end: all has been walked */
    uint64_t count_wanted;
    uint64_t buckets_left;
    bool takes_whole_buckets; /* so that positions have few bits */
    struct entry **entries;   /* met so far; they belong to the stores */
    size_t count;
    size_t capacity;
};

static void add_entry(void *element, void *context) {
    struct walk *walk = context;
    if (walk->count == walk->capacity) {
        walk->capacity = walk->capacity == 0 ? SCAN_COUNT_DEFAULT * 4 : walk->capacity * 2;
        walk->entries = memory_realloc(walk->entries, walk->capacity * sizeof(struct entry *));
    }
    walk->entries[walk->count++] = element;
}

static uint32_t end_of_store(const struct store *store) {
    return store->slot_first + store->slot_count;
}

/* Goes to the store's next slot that has keys. Without such a slot, goes to the end of the store or
 * of the walk. */
static void enter_slot(struct walk *walk, const struct store *store, uint32_t database,
                       uint32_t from) {
    uint32_t end = walk->end < end_of_store(store) ? walk->end : end_of_store(store);
    uint32_t next = store_next_visible_slot(store, database, from);
    walk->slot = next < end ? next : end;
}

uint64_t scan_buckets_max(uint64_t count) {
    uint64_t buckets;
    if (ckd_mul(&buckets, count, (uint64_t)SCAN_BUCKETS_PER_COUNT)) {
        return UINT64_MAX;
    }
    return buckets < SCAN_BUCKETS_MIN ? SCAN_BUCKETS_MIN : buckets;
}

static bool wants_more(const struct walk *walk) {
    return walk->slot < walk->end && walk->count < walk->count_wanted && walk->buckets_left > 0;
}

/* The part of walk_on() in the store of the walk's slot. */
static void walk_in_store(struct walk *walk, const struct call *call) {
    const struct store *store = call_store(call, (uint16_t)walk->slot);
    if (walk->position == 0 || store_hides(store, call->database, walk->slot)) {
        walk->position = 0;
        enter_slot(walk, store, call->database, walk->slot);
    }
    struct table_elements elements = store_elements(store);
    while (wants_more(walk) && walk->slot < end_of_store(store)) {
        const struct table *table = store_table(store, call->database, (uint16_t)walk->slot);
        /* Without a table, the database was flushed or emptied since. */
        walk->position = table == NULL ? 0
                         : walk->takes_whole_buckets
                             ? table_scan(table, walk->position, add_entry, walk)
                             : table_scan_piece(table, walk->position, &elements, add_entry, walk);
        walk->buckets_left--;
        if (walk->position == 0) {
            enter_slot(walk, store, call->database, walk->slot + 1);
        }
    }
}

/* False only if keys were evicted or popped after scan_stores() had counted them. */
static bool may_enter(const struct call *call, uint32_t slot) {
    const uint64_t *usable = call->environment->usable_stores;
    return usable == NULL || (*usable >> call->environment->keyspace->owners[slot] & 1) != 0;
}

/* Walks on until `count` entries have been met, or the end is reached, or too many buckets were
 * nearly empty. */
static void walk_on(struct walk *walk, const struct call *call, uint64_t count) {
    walk->count_wanted = count;
    walk->buckets_left = scan_buckets_max(count);
    while (wants_more(walk) && may_enter(call, walk->slot)) {
        walk_in_store(walk, call);
    }
}

/* Returns whether an entry is alive and has the requested type. As in Redis, asking for the type
 * counts as a hit, or as a miss if the entry has expired. */
static bool scan_takes(struct call *call, const struct scan_options *options,
                       const struct entry *entry) {
    bool has_type = options->type.bytes != NULL;
    bool is_expired = keys_is_expired(call, entry);
    call->environment->hits += has_type && !is_expired;
    call->environment->misses += has_type && is_expired;
    if (is_expired) {
        keys_let_go(call, entry);
        return false;
    }
    return !has_type || span_is(options->type, value_type_name(value_type_of(entry)));
}

/* The second part of a scan's reply. Ends the walk. */
static void reply_entries(struct call *call, const struct scan_options *options,
                          struct walk *walk) {
    struct reply_mark mark = reply_mark_here(call->reply);
    const bool takes_any = glob_is_any(options->pattern);
    struct span pattern = options->pattern;
    struct block *shortened = glob_shorten_if_long(&pattern);
    size_t taken = 0;
    for (size_t i = 0; i < walk->count; i++) {
        const struct span key = entry_key(walk->entries[i]);
        if ((takes_any || glob_match(pattern, key)) &&
            scan_takes(call, options, walk->entries[i])) {
            reply_bulk(call->reply, key);
            taken++;
        }
    }
    block_release(shortened);
    reply_array_at(call->reply, mark, taken);
    memory_free(walk->entries);
}

/* Exchanges a place in a table's scan order, whose low bits are zeros but in huge tables, and a
 * small number. */
static uint64_t reverse_place(uint64_t place) {
    uint64_t reversed = 0;
    for (int i = 0; i < TABLE_SCAN_BITS; i++) {
        reversed = reversed << 1 | (place >> i & 1);
    }
    return reversed;
}

/* ---- SCAN ---- */

static_assert(1 << SCAN_SLOT_BITS == SLOTS, "a cursor holds any slot");
static_assert(SCAN_SLOT_BITS + TABLE_SCAN_BITS < 64, "a cursor holds any place");

/* As the C library reads a number: a sign may stand before it, and nothing is 0. */
bool scan_cursor_parse(struct span text, uint64_t *cursor) {
    bool is_negative = text.length > 0 && text.bytes[0] == '-';
    if (text.length > 0 && (text.bytes[0] == '-' || text.bytes[0] == '+')) {
        text = span_of(text.bytes + 1, text.length - 1);
        if (text.length == 0) {
            return false;
        }
    }
    uint64_t number = 0;
    for (size_t i = 0; i < text.length; i++) {
        char digit = text.bytes[i];
        if (digit < '0' || digit > '9' || ckd_mul(&number, number, UINT64_C(10)) ||
            ckd_add(&number, number, (uint64_t)(digit - '0'))) {
            return false;
        }
    }
    *cursor = is_negative ? 0 - number : number;
    return true;
}

static void scan_as_one_server(struct call *call, const struct scan_options *options);

static void scan(struct call *call) {
    struct scan_options options;
    uint64_t cursor;
    if (!scan_cursor_parse(call->args[1], &cursor)) {
        reply_error(call->reply, "ERR invalid cursor");
        return;
    }
    if (!parse_options(call, false, &options)) {
        return;
    }
    if (call->sees_one_server) {
        scan_as_one_server(call, &options);
        return;
    }
    struct walk walk = {
        .slot = cursor & (SLOTS - 1),
        .position = reverse_place(cursor >> SCAN_SLOT_BITS),
        .end = SLOTS,
    };
    walk_on(&walk, call, options.count);
    cursor = walk.slot == SLOTS ? 0 : reverse_place(walk.position) << SCAN_SLOT_BITS | walk.slot;
    reply_array(call->reply, 2);
    char text[NUMBER_TEXT_BYTES_MAX];
    reply_bulk(call->reply, span_of(text, number_format_unsigned(text, cursor)));
    reply_entries(call, &options, &walk);
}

/* ---- the cursor of CLUSTERSCAN ---- */

#define TAG_BYTES 5
#define CLUSTER_CURSOR_BYTES_MAX 64

/* A hash tag of the slot. The low three bits and the case of the letters h to o are free. CRC16 is
 * linear, so each bit of the slot flips a fixed set of these bits, four per letter. */
static void slot_tag(uint16_t slot, char tag[TAG_BYTES]) {
    static const uint16_t flips[SCAN_SLOT_BITS] = {
        0x20f0, 0x3216, 0x200b, 0x6265, 0x17eb, 0x04ea, 0x62f9,
        0x2314, 0x020f, 0x624a, 0x31f0, 0x1016, 0x640b, 0x27bf,
    };
    uint32_t bits = 0x24ba; /* of slot 0 */
    for (int i = 0; i < SCAN_SLOT_BITS; i++) {
        bits ^= (slot >> i & 1) != 0 ? flips[i] : 0;
    }
    for (int i = 0; i < TAG_BYTES; i++) {
        tag[i] = (char)('h' ^ (bits >> 4 * i & 7) ^ (bits >> (4 * i + 3) & 1) << 5);
    }
}

/* Another number on each node and after each restart; never 0. It tells nothing of the secret,
 * which clients must not know. */
static uint32_t fingerprint(const struct call *call) {
    uint64_t secret = call->environment->keyspace->secret;
    unsigned char digest[SHA256_BYTES];
    uint32_t number;
    sha256_bytes(span_of(&secret, sizeof(secret)), digest);
    memcpy(&number, digest, sizeof(number));
    return number | 1;
}

/* Hexadecimal digits at *text, which moves behind them. False: none, or too many. */
static bool parse_fingerprint(struct span *text, uint32_t *number) {
    static const char digits[] = "0123456789abcdef";
    size_t length = 0;
    *number = 0;
    for (; length < text->length && text->bytes[length] != '-'; length++) {
        const char *digit = memchr(digits, text->bytes[length], sizeof(digits) - 1);
        if (digit == NULL || length == 2 * sizeof(*number)) {
            return false;
        }
        *number = *number << 4 | (uint32_t)(digit - digits);
    }
    *text = span_of(text->bytes + length, text->length - length);
    return length > 0;
}

bool cluster_cursor_parse(struct span text, struct cluster_cursor *cursor) {
    *cursor = (struct cluster_cursor){.is_start = span_is(text, "0")};
    if (cursor->is_start) {
        return true;
    }
    cursor->slot = slot_of_key(text);
    cursor->is_at_importer = text.length > 0 && text.bytes[0] == 'i';
    struct span rest = text;
    if (cursor->is_at_importer) {
        rest = span_of(text.bytes + 1, text.length - 1);
    }
    if (!parse_fingerprint(&rest, &cursor->fingerprint) || rest.length < 2 ||
        rest.bytes[1] != '{') {
        return false;
    }
    const char *close = memchr(rest.bytes, '}', rest.length);
    size_t tag_end = close == NULL ? rest.length : (size_t)(close - rest.bytes) + 1;
    return tag_end > 3 && tag_end < rest.length && rest.bytes[tag_end] == '-' &&
           number_parse_unsigned(span_of(rest.bytes + tag_end + 1, rest.length - tag_end - 1),
                                 &cursor->place);
}

static void reply_cluster_cursor(struct call *call, const struct cluster_cursor *cursor) {
    char tag[TAG_BYTES];
    char text[CLUSTER_CURSOR_BYTES_MAX];
    slot_tag(cursor->slot, tag);
    snprintf(text, sizeof(text), "%s%" PRIx32 "-{%.*s}-%" PRIu64, cursor->is_at_importer ? "i" : "",
             cursor->fingerprint, TAG_BYTES, tag, cursor->place);
    reply_bulk_string(call->reply, text);
}

/* ---- the stores of a request ---- */

/* The request's COUNT. A request with a bad one is refused later, so any number will do then. */
static uint64_t count_of(const struct scan_request *request) {
    int64_t count = SCAN_COUNT_DEFAULT;
    for (uint32_t i = 2; i + 1 < request->args_count; i += 2) {
        if (span_is(request->args[i], "count") && !number_parse(request->args[i + 1], &count)) {
            return 0;
        }
    }
    return count < 0 ? 0 : (uint64_t)count;
}

/* Counts the store's visible keys from the slot `from` on, but no further than `count_max`. */
static uint64_t keys_from(const struct store *store, uint32_t database, uint32_t from,
                          uint64_t count_max) {
    uint64_t count = 0;
    for (uint32_t slot = store_next_visible_slot(store, database, from);
         slot < SLOTS && count < count_max;
         slot = store_next_visible_slot(store, database, slot + 1)) {
        count += store_table(store, database, (uint16_t)slot)->element_count;
    }
    return count < count_max ? count : count_max;
}

uint64_t scan_stores(const struct keyspace *keyspace, const struct scan_request *request,
                     uint64_t usable) {
    uint64_t cursor;
    struct span text = request->args[1];
    uint16_t slot = scan_cursor_parse(text, &cursor) ? cursor & (SLOTS - 1) : slot_of_key(text);
    uint32_t index = keyspace->owners[slot];
    uint64_t stores = UINT64_C(1) << index;
    uint64_t missing = count_of(request);
    /* The cursor's own slot is not counted, because the scan may have passed all of its keys. */
    uint32_t from = slot + UINT32_C(1);
    while ((stores & ~usable) == 0 && index + 1 < keyspace->store_count) {
        missing -= keys_from(keyspace->stores[index], request->database, from, missing);
        if (missing == 0) {
            break;
        }
        from = end_of_store(keyspace->stores[index]);
        stores |= UINT64_C(1) << ++index;
    }
    return stores;
}

/* ---- CLUSTERSCAN ---- */

/* Where the run of slots ends that a call may walk from this one on. */
static uint32_t end_of_run(const struct call *call, const struct cluster_cursor *cursor,
                           const struct scan_options *options) {
    const struct slot_set *whole = call->environment->keyspace->whole_slots;
    uint32_t end = whole == NULL ? SLOTS : slot_set_next_missing(whole, cursor->slot);
    bool is_one_slot = options->slot != NO_SLOT || cursor->is_at_importer || end == cursor->slot;
    return is_one_slot ? cursor->slot + UINT32_C(1) : end;
}

/* Some keys of the slot may be at another node, and have not been scanned yet. */
static bool goes_to_importer(const struct call *call, const struct cluster_cursor *cursor) {
    const struct slot_set *whole = call->environment->keyspace->whole_slots;
    return whole != NULL && !cursor->is_at_importer && !slot_set_has(whole, cursor->slot);
}

/* Replies with the cursor behind a walk that began at this one. */
static void reply_next_cursor(struct call *call, const struct cluster_cursor *cursor,
                              const struct scan_options *options, const struct walk *walk) {
    struct cluster_cursor next = {.slot = (uint16_t)walk->slot};
    if (walk->slot < walk->end) {
        next.is_at_importer = cursor->is_at_importer;
        next.fingerprint = fingerprint(call);
        next.place = reverse_place(walk->position);
    } else if (goes_to_importer(call, cursor)) {
        next.is_at_importer = true;
        next.slot = cursor->slot;
    } else if (options->slot != NO_SLOT || walk->slot == SLOTS) {
        reply_bulk_string(call->reply, "0");
        return;
    }
    reply_cluster_cursor(call, &next);
}

/* The first call only tells where to begin: whoever is asked may not own that slot. */
static void reply_start(struct call *call, const struct scan_options *options) {
    reply_array(call->reply, 2);
    reply_cluster_cursor(call, &(struct cluster_cursor){
                                   .slot = options->slot == NO_SLOT ? 0 : (uint16_t)options->slot});
    reply_array(call->reply, 0);
}

static void clusterscan(struct call *call) {
    struct cluster_cursor cursor;
    struct scan_options options;
    if (!cluster_cursor_parse(call->args[1], &cursor)) {
        reply_error(call->reply, "ERR Invalid cursor");
        return;
    }
    if (!parse_options(call, true, &options)) {
        return;
    }
    if (cursor.is_start) {
        reply_start(call, &options);
        return;
    }
    if (options.slot != NO_SLOT && options.slot != cursor.slot) {
        reply_error(call->reply, "ERR Cursor slot mismatch");
        return;
    }
    struct walk walk = {.slot = cursor.slot, .end = end_of_run(call, &cursor, &options)};
    if (cursor.fingerprint == fingerprint(call)) {
        walk.position = reverse_place(cursor.place);
    }
    walk_on(&walk, call, options.count);
    reply_array(call->reply, 2);
    reply_next_cursor(call, &cursor, &options, &walk);
    reply_entries(call, &options, &walk);
}

/* ---- SCAN of a client that sees one server ---- */

#define IMPORTER_BIT SCAN_SLOT_BITS
#define FINGERPRINT_SHIFT (IMPORTER_BIT + 1)
#define FINGERPRINT_BITS 14
#define FINGERPRINT_MASK ((UINT32_C(1) << FINGERPRINT_BITS) - 1)
#define PLACE_SHIFT (FINGERPRINT_SHIFT + FINGERPRINT_BITS)

bool scan_cursor_parse_spread(struct span text, struct cluster_cursor *cursor) {
    uint64_t number = 0;
    const bool is_number = scan_cursor_parse(text, &number);
    *cursor = (struct cluster_cursor){
        .slot = number & (SLOTS - 1),
        .is_at_importer = (number >> IMPORTER_BIT & 1) != 0,
        .fingerprint = (uint32_t)(number >> FINGERPRINT_SHIFT) & FINGERPRINT_MASK,
        .place = number >> PLACE_SHIFT,
    };
    return is_number;
}

/* Walks as CLUSTERSCAN does, with a cursor that is a number. A whole database is all here. */
static void scan_as_one_server(struct call *call, const struct scan_options *options) {
    struct cluster_cursor cursor;
    scan_cursor_parse_spread(call->args[1], &cursor);
    const bool is_spread = !keyspace_keeps_whole(call->environment->keyspace, call->database);
    const uint64_t own = fingerprint(call) >> 1 & FINGERPRINT_MASK;
    struct walk walk = {
        .slot = cursor.slot,
        .position = cursor.fingerprint == own ? reverse_place(cursor.place) : 0,
        .end = is_spread ? end_of_run(call, &cursor, options) : SLOTS,
        .takes_whole_buckets = true,
    };
    walk_on(&walk, call, options->count);
    uint64_t next = walk.slot % SLOTS;
    if (walk.slot < walk.end) {
        next |= (uint64_t)(is_spread && cursor.is_at_importer) << IMPORTER_BIT;
        next |= walk.position == 0
                    ? 0
                    : own << FINGERPRINT_SHIFT | reverse_place(walk.position) << PLACE_SHIFT;
    } else if (is_spread && goes_to_importer(call, &cursor)) {
        next = cursor.slot | UINT64_C(1) << IMPORTER_BIT;
    }
    char text[NUMBER_TEXT_BYTES_MAX];
    reply_array(call->reply, 2);
    reply_bulk(call->reply, span_of(text, number_format_unsigned(text, next)));
    reply_entries(call, options, &walk);
}

/* ---- rows ---- */

const struct command keyspace_scan_commands[] = {
    {
        .name = "clusterscan",
        .arity = -2,
        .flags = COMMAND_READONLY | COMMAND_BY_CURSOR,
        .categories = CATEGORY_KEYSPACE,
        .keys = {{.flags = KEY_NOT_KEY, .begin = 1, .step = 1}},
        .run = clusterscan,
        .group = "cluster",
        .since = "9.1.0",
        .complexity = "O(N) where N is the number of elements returned",
        .summary = "Iterates over the keys of the entire cluster with a cursor.",
        .syntax = "cursor(string) [MATCH pattern] [COUNT count] [TYPE type] [SLOT slot]",
        .tips = COMMAND_TIPS("nondeterministic_output", "request_policy:special",
                             "response_policy:special"),
    },
    {
        .name = "scan",
        .arity = -2,
        .flags = COMMAND_READONLY | COMMAND_BY_CURSOR,
        .categories = CATEGORY_KEYSPACE,
        .run = scan,
        .group = "generic",
        .since = "2.8.0",
        .complexity = "O(1) per call. O(N) for all calls until the cursor is 0 again where N is "
                      "the number of keys in the database.",
        .summary = "Iterates over the keys of the database with a cursor.",
        .syntax = "cursor [MATCH pattern] [COUNT count] [TYPE type]@6.0.0",
        .tips = COMMAND_TIPS("nondeterministic_output", "request_policy:special",
                             "response_policy:special"),
    },
    {.name = NULL},
};
