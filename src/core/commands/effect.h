/* Effects: the only ways in which data changes. A command decides; what it decided is a few
 * effects, applied at once by effect_apply() and recorded for the log. A primary, a replica,
 * recovery and the target of a migration all change data through effect_apply() and nothing else.
 *
 * An effect says what becomes, never how to compute it: applying the same effects in the same order
 * gives the same data. It reads no other slot, no clock and no randomness. Numbers are permanent:
 * they stand in the log.
 *
 *   NUMBER  KIND            KEY  FIELD    VALUE  NUMBER    EXPIRY  REMARK
 *   1       value_put       key  -        bytes  -         new
 *   2       key_delete      key  -        -      -         -
 *   3       key_expire_at   key  -        -      -         new
 *   4       string_patch    key  -        bytes  offset    -
 *   5       integer_put     key  -        -      value     -       keeps the expiry
 *   6       hash_put        key  field    bytes  -         -
 *   7       hash_delete     key  field    -      -         -       the last field: the key too
 *   8       key_move        key  new key  -      database  -       same slot; replaces
 *   9       database_flush  -    -        -      database  -       node scope
 *   10      database_swap   -    -        -      both      -       node scope: first << 32, second
 *   11      value_restore   key  -        bytes  access    new     a payload of
 *                                                                  value_codec.h;
 *                                                                  replaces; -1: access is now
 *   12      slot_digest     -    -        -      seed      -       changes nothing: every node that
 *                                                                  comes here computes the digest
 *                                                                  of the slot
 *                                                                  (core/store/image/slot_digest.h)
 *   13      message         -    channel  text   sharded   -       node scope; changes nothing: the
 *                                                                  subscribers of replicas get it;
 *                                                                  1: of a shard channel, else 0
 *   14      probe           key  -        bytes  -         new     as value_put: DEBUG PROBE writes
 *                                                                  it, to show what becomes of a
 *                                                                  kind that not all nodes know
 *   15      list_push_first  key -        bytes  -         -
 *   16      list_push_last   key -        bytes  -         -
 *   17      list_pop_first   key -        -      how many  -       the last element: the key too
 *   18      list_pop_last    key -        -      how many  -       likewise
 *   19      list_put         key -        bytes  place     -
 *   20      list_insert_before   key  neighbour  bytes  its place
 *   21      list_insert_after    key  neighbour  bytes  its place
 *   22      list_remove      key -        bytes  how many  -       those equal to the value, as
 *                                                                  LREM does; the last element: the
 *                                                                  key
 *   23      set_add          key member   -      -         -
 *   24      set_remove       key member   -      -         -       the last member: the key too
 *   25      sorted_put       key member   score  -         -       sorted_value.h
 *   26      sorted_remove    key member   -      -         -       the last member: the key too
 *   27      stream_add       key id       fields -         -       stream/stream_effects.h
 *                                                                  says what the parts of these
 *                                                                  hold
 *   28      stream_delete    key id       -      -         -
 *   29      stream_trim      key -        -      how many  -       so many entries stay
 *   30      stream_put       key -        numbers  -       -       the stream's own
 *   31      stream_group_create     key group  numbers  -  -
 *   32      stream_group_put        key group  numbers  -  -
 *   33      stream_group_delete     key group  -        -  -
 *   34      stream_consumer_create  key group  consumer  time  -
 *   35      stream_consumer_delete  key group  consumer  -     -
 *   36      stream_deliver   key group    consumer, ids  time  -   pending from now on
 *   37      stream_acknowledge      key group  ids      -  -       not pending any more
 *   38      field_put        key field    bytes  -         the field's  of a hash
 *   39      field_expire_at  key field    -      -         the field's  likewise
 *   40      library_put      -    name     source -         -       node scope
 *   41      library_delete   -    name     -      -         -       node scope; no name: all
 *   42      stream_release   key group    id     count     -       pending without a consumer
 *   43      stream_producers_put    key -  numbers  -      -       stream_producers.h
 *   44      stream_remember  key producer id, name  -      -       a message of XADD IDMP
 *   45      stream_forget    key producer -      how many  -       its oldest messages
 *   46      stream_element   key name     value  -         -       core/store/stream/stream_type.h
 *   47      record_put       -    name     value -         -       of a slot: core/store/records.h
 *   48      record_delete    -    name     -     -         -       likewise
 *   49      bloom_create     key header   -      -         -       bloom/bloom_effects.h
 *   50      bloom_grow       key -        layer  -         -
 *   51      bloom_add        key item     -      -         -
 *   52      bloom_element    key name     value  -         -
 *   53      json_put         key location pack   -         -       json/json_effects.h
 *   54      json_append      key location pack   -         -
 *   55      json_insert      key location pack   index     -
 *   56      json_merge       key location pack   -         -
 *   57      json_remove      key location -      how many  -
 *   58      index_change     -   name     bytes  database  -       node scope:
 *                                                                  core/store/index_catalog.h
 */
#ifndef TARN_COMMANDS_EFFECT_H
#define TARN_COMMANDS_EFFECT_H

#include "core/commands/event.h"
#include "core/store/place.h"

#include <stdint.h>

enum effect_kind {
    EFFECT_VALUE_PUT = 1,
    EFFECT_KEY_DELETE = 2,
    EFFECT_KEY_EXPIRE_AT = 3,
    EFFECT_STRING_PATCH = 4,
    EFFECT_INTEGER_PUT = 5,
    EFFECT_HASH_PUT = 6,
    EFFECT_HASH_DELETE = 7,
    EFFECT_KEY_MOVE = 8,
    EFFECT_DATABASE_FLUSH = 9,
    EFFECT_DATABASE_SWAP = 10,
    EFFECT_VALUE_RESTORE = 11,
    EFFECT_SLOT_DIGEST = 12,
    EFFECT_MESSAGE = 13,
    EFFECT_PROBE = 14,
    EFFECT_LIST_PUSH_FIRST = 15,
    EFFECT_LIST_PUSH_LAST = 16,
    EFFECT_LIST_POP_FIRST = 17,
    EFFECT_LIST_POP_LAST = 18,
    EFFECT_LIST_PUT = 19,
    EFFECT_LIST_INSERT_BEFORE = 20,
    EFFECT_LIST_INSERT_AFTER = 21,
    EFFECT_LIST_REMOVE = 22,
    EFFECT_SET_ADD = 23,
    EFFECT_SET_REMOVE = 24,
    EFFECT_SORTED_PUT = 25,
    EFFECT_SORTED_REMOVE = 26,
    EFFECT_STREAM_ADD = 27,
    EFFECT_STREAM_DELETE = 28,
    EFFECT_STREAM_TRIM = 29,
    EFFECT_STREAM_PUT = 30,
    EFFECT_STREAM_GROUP_CREATE = 31,
    EFFECT_STREAM_GROUP_PUT = 32,
    EFFECT_STREAM_GROUP_DELETE = 33,
    EFFECT_STREAM_CONSUMER_CREATE = 34,
    EFFECT_STREAM_CONSUMER_DELETE = 35,
    EFFECT_STREAM_DELIVER = 36,
    EFFECT_STREAM_ACKNOWLEDGE = 37,
    EFFECT_FIELD_PUT = 38,
    EFFECT_FIELD_EXPIRE_AT = 39,
    EFFECT_LIBRARY_PUT = 40,
    EFFECT_LIBRARY_DELETE = 41,
    EFFECT_STREAM_RELEASE = 42,
    EFFECT_STREAM_PRODUCERS_PUT = 43,
    EFFECT_STREAM_REMEMBER = 44,
    EFFECT_STREAM_FORGET = 45,
    EFFECT_STREAM_ELEMENT = 46,
    EFFECT_RECORD_PUT = 47,
    EFFECT_RECORD_DELETE = 48,
    EFFECT_BLOOM_CREATE = 49,
    EFFECT_BLOOM_GROW = 50,
    EFFECT_BLOOM_ADD = 51,
    EFFECT_BLOOM_ELEMENT = 52,
    EFFECT_JSON_PUT = 53,
    EFFECT_JSON_APPEND = 54,
    EFFECT_JSON_INSERT = 55,
    EFFECT_JSON_MERGE = 56,
    EFFECT_JSON_REMOVE = 57,
    EFFECT_INDEX_CHANGE = 58,
    EFFECT_KINDS,
};

struct effect {
    enum effect_kind kind;
    enum event event;  /* told to subscribers once applied, or EVENT_NONE */
    bool is_raw;       /* value_put: the string was changed in place (OBJECT ENCODING) */
    bool is_text;      /* value_put: text, even when it is that of a number (OBJECT ENCODING) */
    bool is_table;     /* hash_put, value_restore: no pack, even when it is small */
    bool has_keys;     /* slot_digest: of each key, too */
    struct span field; /* field of a hash, the new key of key_move, or the channel of a message */
    struct span value;
    struct block *block; /* value as a block, or NULL */
    /* value_restore: value, decoded for the store of the place and taken over when applied; NULL or
     * empty: it is decoded then. */
    struct value_content *content;
    /* value_restore: a key of the same store that gives its collection away, so that nothing is
     * decoded; the next effect deletes it. Or NULL. The log does not know: value is for it alone
     * then. */
    struct place *source;
    /* list_remove: so many elements at the end where it begins are known to be others.
     * sorted_remove, if `number` is not 0: the first rank of so many members. Never logged. */
    uint64_t skipped;
    int64_t number;
    int64_t expiry_ms; /* ENTRY_NO_EXPIRY: none */
};

/* The effect changes a record of a transaction over shards, and no key. */
static inline bool effect_is_of_record(enum effect_kind kind) {
    return kind == EFFECT_RECORD_PUT || kind == EFFECT_RECORD_DELETE;
}

/* Whether the effect changes what clients have stored: keys or libraries. Records are no such data,
 * so exports, moves and undo leave them out. */
static inline bool effect_changes_data(enum effect_kind kind) {
    return kind != EFFECT_SLOT_DIGEST && kind != EFFECT_MESSAGE && !effect_is_of_record(kind);
}

/* It changes one field of a hash. */
static inline bool effect_is_of_field(enum effect_kind kind) {
    return kind == EFFECT_HASH_PUT || kind == EFFECT_HASH_DELETE || kind == EFFECT_FIELD_PUT ||
           kind == EFFECT_FIELD_EXPIRE_AT;
}

/* It changes the libraries of functions, and no key. */
static inline bool effect_is_of_library(enum effect_kind kind) {
    return kind == EFFECT_LIBRARY_PUT || kind == EFFECT_LIBRARY_DELETE;
}

/* Only the encoding changes, to a plain string, and nobody is told: no watch is broken, no change
 * is counted. APPEND of nothing tells of itself. */
static inline bool effect_keeps_value(const struct effect *effect) {
    return effect->kind == EFFECT_STRING_PATCH && effect->value.length == 0 &&
           effect->event == EVENT_NONE;
}

/* Clients that cache the key must drop it; for an effect of node scope, all keys. As in Redis, what
 * a group reads and acknowledges does not count. */
bool effect_invalidates(const struct effect *effect);

/* Applies an effect on a key to the key at place, which afterwards tells where the key is now.
 * Answers what the reply needs of the state before:
 *   value_put, integer_put, value_restore  1 if the key is new, else 0
 *   key_delete, key_move      1 if there was such a key, else 0
 *   key_expire_at             1 if there is such a key, else 0
 *   string_patch              the string's length in bytes
 *   hash_put, field_put       1 if the field is new, else 0
 *   field_expire_at           1 if there is such a field, else 0
 *   hash_delete               1 if there was such a field, else 0; the key goes with the last field
 *   list_push, _insert, _put  the list's length
 *   list_pop, list_remove     how many elements went
 *   set_add, sorted_put       1 if the member is new, else 0
 *   set_remove, sorted_remove 1 if there was such a member, else 0
 *   stream_add                the stream's length
 *   stream_trim, _acknowledge how many entries went, or were pending
 *   stream_delete             1 if there was such an entry, else 0
 *   stream_consumer_delete    how many entries it had pending
 *   other stream effects      1
 * The key's type fits the effect, and a value to restore is sound: a command has checked that. */
int64_t effect_apply(struct place *place, const struct effect *effect);
/* Whether the effect builds on the old value, so that a cold one has to be warmed first. */
bool effect_needs_value(enum effect_kind kind);

/* Flips a bit of the value at place, as bad memory would: no effect tells of it. The bit is counted
 * from the value's start, of a collection from the start of its first element's value or name, and
 * again from there when it is beyond the end. Such an element is added: in place of the one that it
 * was, if its name is the same. False: there is no value, or it has no bytes. For tests. */
bool effect_flip_bit(struct place *place, uint64_t bit);

/* Applies record_put or record_delete to a slot of the store. The name is valid. */
void effect_apply_to_record(struct store *store, uint16_t slot, const struct effect *effect);

/* Applies an effect of node scope to one store. Answers the keys that it removed. */
uint64_t effect_apply_to_database(struct store *store, const struct effect *effect);

#endif
