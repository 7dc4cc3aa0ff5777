#include "core/commands/keyspace/carriage.h"

#include "base/varint.h"
#include "core/commands/collection.h"
#include "core/commands/effect_codec.h"
#include "core/commands/keyspace/preview.h"
#include "core/commands/stream/stream_effects.h"
#include "core/commands/value_needs.h"
#include "core/commands/wait.h"
#include "core/store/list/list_value.h"
#include "core/store/payload/value_codec.h"
#include "core/store/set/set_value.h"
#include "core/store/sorted_set/sorted_value.h"

/* So many elements tell how large a value is. */
#define SAMPLED_ELEMENTS 64
/* A value takes at most about so many times more memory than its payload has bytes. */
#define MEMORY_PER_PAYLOAD 8
/* So much of an element's value may be a number or an expiration time, which a payload shortens. */
#define ELEMENT_HEAD_BYTES_MAX 32

/* A probe includes a value that is within both of these limits. */
#define PROBE_MEMBERS_MAX 256
#define PROBE_BYTES_MAX 4096

#define AWAIT_FIRST_KEY 3

/* ---- views ---- */

size_t carriage_members_count(const struct entry *entry) {
    const bool is_set = entry != NULL && (value_type_of(entry) == VALUE_SET ||
                                          value_type_of(entry) == VALUE_SORTED_SET);
    return is_set ? value_elements(entry) : 0;
}

void carriage_write_string(struct buffer *out, struct span string) {
    varint_append(out, string.length);
    buffer_append_span(out, string);
}

void carriage_write_effect(struct buffer *out, const struct place *place,
                           const struct effect *effect) {
    const struct effect_record record = {
        .effect = *effect, .key = place->key, .database = place->database, .slot = place->slot};
    if (effect_write(out, &record)) {
        buffer_append_span(out, effect->value);
    }
}

bool carriage_write_value(struct buffer *out, const struct place *place, const struct entry *entry,
                          size_t bytes_max) {
    char scratch[NUMBER_TEXT_BYTES_MAX];
    struct buffer payload = BUFFER_EMPTY;
    struct effect effect = {.expiry_ms = entry_expiry(entry)};
    if (value_type_of(entry) == VALUE_STRING) {
        effect.kind = EFFECT_VALUE_PUT;
        effect.value = value_string(entry, scratch);
        effect.is_raw = entry_has(entry, ENTRY_FLAG_RAW);
        effect.is_text = entry_kind(entry) != ENTRY_INTEGER;
    } else {
        uint64_t position = 0;
        do {
            position = value_encode_piece(entry, position, false, &payload);
        } while (position != 0 && payload.length <= bytes_max);
        effect.kind = EFFECT_VALUE_RESTORE;
        effect.value = buffer_span(&payload);
        effect.is_table = entry_kind_is_large(entry_kind(entry));
        effect.number = VALUE_ACCESS_NEW;
    }
    const bool fits = effect.value.length <= bytes_max;
    if (fits) {
        carriage_write_effect(out, place, &effect);
    }
    buffer_free(&payload);
    return fits;
}

/* Appends an effect that adds one element. */
static void write_element(struct buffer *out, const struct place *place, enum effect_kind kind,
                          struct span name, struct span value) {
    carriage_write_effect(
        out, place,
        &(struct effect){
            .kind = kind, .field = name, .value = value, .expiry_ms = ENTRY_NO_EXPIRY});
}

/* Appends an effect that makes the smallest value of the entry's type. */
static void write_stub(struct buffer *out, const struct place *place, const struct entry *entry) {
    const enum value_type type = value_type_of(entry);
    const struct span none = span_of("", 0);
    char score[SCORE_BYTES_MAX];
    if (type == VALUE_STREAM) {
        struct buffer numbers = BUFFER_EMPTY;
        stream_effect_group(&numbers, (struct stream_id){0}, 0); /* A group makes its stream. */
        write_element(out, place, EFFECT_STREAM_GROUP_CREATE, none, buffer_span(&numbers));
        buffer_free(&numbers);
    } else if (type == VALUE_JSON) {
        write_element(out, place, EFFECT_JSON_PUT, none, value_types[type]->empty);
    } else if (type == VALUE_STRING || type == VALUE_HASH || type == VALUE_EXPIRING_HASH) {
        write_element(out, place, type == VALUE_STRING ? EFFECT_VALUE_PUT : EFFECT_HASH_PUT, none,
                      none);
    } else {
        write_element(out, place, effect_kind_loading(type), none,
                      type == VALUE_SORTED_SET ? score_write(score, 0) : none);
    }
}

/* Appends `count` elements of one end of a list, and one more, as far as the list has them. Stops
 * behind `bytes_max`. */
static void write_end(struct buffer *out, struct place *place, bool is_last, uint64_t count,
                      size_t bytes_max) {
    const struct entry *entry = place_entry(place);
    struct list_reader reader;
    struct sequence_element element;
    list_reader_open(&reader, entry, is_last ? list_value_length(entry) - 1 : 0, is_last);
    for (uint64_t i = 0;
         i <= count && out->length <= bytes_max && list_reader_next(&reader, &element); i++) {
        write_element(out, place, is_last ? EFFECT_LIST_PUSH_FIRST : EFFECT_LIST_PUSH_LAST,
                      span_of("", 0), i == count ? span_of("", 0) : element.bytes);
    }
}

/* Appends the member if the set has it, and another name if the set has any other. */
static void write_member(struct buffer *out, struct place *place, struct span member) {
    const struct entry *entry = place_entry(place);
    const struct span none = span_of("", 0);
    const bool has_member = set_value_has(place->store, entry, member);
    if (has_member) {
        write_element(out, place, EFFECT_SET_ADD, member, none);
    }
    if (set_value_count(entry) > (has_member ? 1 : 0)) {
        write_element(out, place, EFFECT_SET_ADD, member.length == 0 ? span_of("-", 1) : none,
                      none);
    }
}

/* Writes the last id of a stream, or "0-0" for anything else. Returns the text. */
static struct span mark_of(const struct entry *entry, char text[STREAM_ID_TEXT_BYTES_MAX]) {
    const bool is_stream = entry != NULL && value_type_of(entry) == VALUE_STREAM;
    return span_of(text, stream_id_format(text, is_stream ? stream_of(entry)->last_id
                                                          : (struct stream_id){0}));
}

/* A subset that is being built. */
struct subset {
    struct builder builder;
    uint64_t missing_count;
    size_t left_bytes; /* for the names that are too long to be stored as numbers */
    bool is_too_large;
};

/* Adds a member to a subset that is not full. */
static void add_to_subset(struct span name, struct span value, void *context) {
    struct subset *subset = context;
    if (subset->missing_count > 0 && builder_add(&subset->builder, name, value) == VALUE_DECODED) {
        const size_t bytes = name.length > NUMBER_TEXT_BYTES_MAX ? name.length : 0;
        subset->is_too_large = bytes > subset->left_bytes;
        subset->left_bytes -= subset->is_too_large ? 0 : bytes;
        subset->missing_count = subset->is_too_large ? 0 : subset->missing_count - 1;
    }
}

/* Appends the subset of a set or sorted set that the call's argument describes. Returns false if it
 * exceeds the limit. */
static bool write_subset(const struct call *call, struct place *place, size_t limit,
                         struct buffer *out) {
    const struct entry *entry = place_entry(place);
    const enum value_type type = value_type_of(entry);
    struct span names = call->args[3];
    struct subset subset = {.left_bytes = limit};
    if (!varint_read(&names, &subset.missing_count) || subset.missing_count == 0) {
        return true;
    }
    collection_build(call, place->key, type, &subset.builder);
    subset.builder.type->unpack(place->store, &subset.builder.cell); /* Packs are slow to fill. */
    for (struct span name; varint_read_span(&names, &name);) {
        char bytes[SCORE_BYTES_MAX];
        double score = 0;
        if (type == VALUE_SET ? set_value_has(place->store, entry, name)
                              : sorted_value_score(place->store, entry, name, &score)) {
            add_to_subset(name, type == VALUE_SET ? span_of(NULL, 0) : score_write(bytes, score),
                          &subset);
        }
    }
    uint64_t position = 0;
    do {
        position = type_of(entry)->walk(entry, position, add_to_subset, &subset);
    } while (position != 0 && subset.missing_count > 0);
    const bool fits =
        !subset.is_too_large &&
        carriage_write_value(out, place, table_cell_element(subset.builder.cell), limit);
    collection_drop(&subset.builder);
    return fits;
}

/* Returns a low estimate of the size of the whole view. */
static size_t least_bytes_of(struct place *place) {
    const struct entry *entry = place_entry(place);
    if (value_type_of(entry) == VALUE_STRING) {
        return value_string_length(entry);
    }
    return type_of(entry)->encoded_bytes_max != NULL
               ? value_encoded_bytes_max(entry)
               : value_memory_bytes(place->store, entry, SAMPLED_ELEMENTS) / MEMORY_PER_PAYLOAD;
}

/* Adds the bytes of an element that no encoding can shorten to the sum in `context`. */
static void count_content(struct span name, struct span value, void *context) {
    *(size_t *)context +=
        (name.length > NUMBER_TEXT_BYTES_MAX ? name.length : 0) +
        (value.length > ELEMENT_HEAD_BYTES_MAX ? value.length - ELEMENT_HEAD_BYTES_MAX : 0);
}

/* Whether the elements of a collection certainly exceed the limit. Sampling can miss large
 * elements, and one piece of a payload can hold many of them. */
static bool has_more_content(const struct entry *entry, size_t limit) {
    const enum value_type type = value_type_of(entry);
    if (type == VALUE_STRING || type == VALUE_STREAM || type_of(entry)->encoded_bytes_max != NULL) {
        return false;
    }
    size_t bytes = 0;
    uint64_t position = 0;
    do {
        position = type_of(entry)->walk(entry, position, count_content, &bytes);
    } while (position != 0 && bytes <= limit);
    return bytes > limit;
}

/* Appends the header of a probe, and returns the view that must follow it. */
static enum carriage_view write_probe(struct place *place, struct buffer *out) {
    const size_t count = carriage_members_count(place_entry(place));
    const bool is_small = place->cell == NULL ||
                          (count <= PROBE_MEMBERS_MAX && least_bytes_of(place) <= PROBE_BYTES_MAX);
    varint_append(out, count);
    varint_append(out, is_small);
    return is_small ? CARRIAGE_WHOLE : CARRIAGE_STUB;
}

/* Appends a view of the value at the place. False: it is above the limit, or invalid. */
static bool write_view(struct call *call, struct place *place, enum carriage_view view,
                       struct buffer *out) {
    const struct entry *entry = place_entry(place);
    uint64_t limit = 0;
    uint64_t count = 0;
    number_parse_unsigned(call->args[4], &limit);
    if (view == CARRIAGE_PREVIEW) {
        /* The margin is for an error message. The coordinator applies the exact limit. */
        return preview_run(call, place, call->args[3], limit + PROBE_BYTES_MAX, out) &&
               out->length <= limit + PROBE_BYTES_MAX;
    }
    if (entry == NULL) {
        return true;
    }
    const enum value_type type = value_type_of(entry);
    if (view == CARRIAGE_WHOLE) {
        return least_bytes_of(place) <= limit && !has_more_content(entry, limit) &&
               carriage_write_value(out, place, entry, limit) && out->length <= limit;
    }
    if ((view == CARRIAGE_FIRST || view == CARRIAGE_LAST) && type == VALUE_LIST &&
        number_parse_unsigned(call->args[3], &count)) {
        write_end(out, place, view == CARRIAGE_LAST, count, count == 1 ? SIZE_MAX : limit);
    } else if (view == CARRIAGE_MEMBER && type == VALUE_SET) {
        write_member(out, place, call->args[3]);
    } else if (view == CARRIAGE_SUBSET && carriage_members_count(entry) != 0) {
        if (!write_subset(call, place, limit, out)) {
            return false;
        }
    } else {
        write_stub(out, place, entry);
    }
    if (entry_expiry(entry) != ENTRY_NO_EXPIRY) {
        carriage_write_effect(
            out, place,
            &(struct effect){.kind = EFFECT_KEY_EXPIRE_AT, .expiry_ms = entry_expiry(entry)});
    }
    return count <= 1 || out->length <= limit;
}

/* carry-fetch key view argument limit. Whole views and subsets count as reads of the key. */
static void fetch(struct call *call) {
    enum carriage_view view =
        call->args[2].length == 1 ? (enum carriage_view)call->args[2].bytes[0] : CARRIAGE_STUB;
    struct buffer effects = BUFFER_EMPTY;
    struct place place;
    char mark[STREAM_ID_TEXT_BYTES_MAX];
    if (view == CARRIAGE_CLOCK) {
        reply_bulk_integer(call->reply, call->now_ms);
        return;
    }
    if (view != CARRIAGE_TRACK) {
        call->reader = 0;
    }
    if (view == CARRIAGE_PROBE) {
        call_place(call, call->args[1], &place);
        view = write_probe(&place, &effects);
    }
    if (view == CARRIAGE_WHOLE || view == CARRIAGE_SUBSET) {
        call_read(call, call->args[1]);
    }
    call_place(call, call->args[1], &place);
    if (view == CARRIAGE_MARK) {
        reply_bulk(call->reply, mark_of(place_entry(&place), mark));
    } else if (view == CARRIAGE_TRACK || write_view(call, &place, view, &effects)) {
        reply_bulk(call->reply, buffer_span(&effects));
    } else {
        reply_error(call->reply, CARRIAGE_TOO_LARGE);
    }
    buffer_free(&effects);
}

/* ---- applying ---- */

/* Takes one item from the front of `items`. Returns NULL, or what is wrong with the item. */
static const char *apply_item(struct call *call, struct span *items) {
    const char kind = items->bytes[0];
    *items = span_of(items->bytes + 1, items->length - 1);
    if (kind == CARRIAGE_EVENT && items->length > 0 && items->bytes[0] != EVENT_NONE &&
        event_is_known((unsigned char)items->bytes[0])) {
        call_notify(call, (enum event)(unsigned char)items->bytes[0], call->args[1]);
        *items = span_of(items->bytes + 1, items->length - 1);
        return NULL;
    }
    struct effect_record record;
    if (kind != CARRIAGE_EFFECT || effect_read(items, &record) != EFFECT_READ_DONE ||
        (effect_kind_find(record.effect.kind)->parts & EFFECT_PART_KEY) == 0 ||
        record.database != call->database || !span_equal(record.key, call->args[1]) ||
        record.slot != slot_of_key(record.key)) {
        return "corrupt data";
    }
    struct store *store = call_store(call, record.slot);
    const enum effect_replay_status status = effect_replay_to_store(store, &record);
    if (status != EFFECT_REPLAY_DONE) {
        return effect_replay_reason(status);
    }
    const struct place place = {.store = store,
                                .key = record.key,
                                .hash = store_hash(store, record.key),
                                .database = record.database,
                                .slot = record.slot};
    call_record(call, &place, &record.effect);
    return NULL;
}

/* carry-apply key items. */
static void apply(struct call *call) {
    struct span items = call->args[2];
    const char *trouble = NULL;
    while (items.length > 0 && trouble == NULL) {
        trouble = apply_item(call, &items);
    }
    if (trouble == NULL) {
        reply_ok(call->reply);
    } else {
        reply_error_format(call->reply, "ERR Cannot apply a change received from another shard: %s",
                           trouble);
    }
}

/* ---- waiting ---- */

/* Whether the mark names a consumer group instead of a stream ID. */
static bool is_group_mark(struct span mark) {
    return mark.length != 0 && mark.bytes[0] == CARRIAGE_GROUP_MARK;
}

/* Whether a reader of the stream should try again. The entry may be NULL or of another type. */
static bool has_news(const struct call *call, const struct entry *entry, struct span mark) {
    if (!is_group_mark(mark)) {
        char text[STREAM_ID_TEXT_BYTES_MAX];
        /* A stream may have been removed, or have lost a group, with the same last id. */
        const bool is_woken = call_may_wait(call) && call->waiting->ready_key != 0;
        return is_woken || !span_equal(mark_of(entry, text), mark);
    }
    if (entry == NULL || value_type_of(entry) != VALUE_STREAM) {
        return true;
    }
    const struct stream_value *stream = stream_of(entry);
    const struct stream_group *group =
        stream_find_group(stream, span_of(mark.bytes + 1, mark.length - 1));
    struct stream_id last;
    return group == NULL ||
           (entries_last(&stream->entries, &last) && stream_id_compare(last, group->last_id) > 0);
}

/* carry-await type timeout-ms key ... mark ... */
static void await(struct call *call) {
    const uint32_t count = (call->args_count - AWAIT_FIRST_KEY) / 2;
    int64_t type = 0;
    int64_t timeout_ms = 0;
    if (!call_integer(call, 1, &type, NULL) || !call_timeout_ms(call, 2, &timeout_ms)) {
        return;
    }
    for (uint32_t i = AWAIT_FIRST_KEY; i < AWAIT_FIRST_KEY + count; i++) {
        struct place place;
        if (!call_looks_at(call, i)) {
            continue;
        }
        call_place(call, call->args[i], &place);
        const struct entry *entry = place_entry(&place);
        if (type == VALUE_STREAM ? has_news(call, entry, call->args[i + count]) : entry != NULL) {
            reply_ok(call->reply);
            return;
        }
    }
    const struct span mark = call->args[call->args_count - 1];
    const uint64_t group_hash =
        is_group_mark(mark) ? hash_bytes(mark, call->environment->keyspace->secret) | 1 : 0;
    call_wait(call, &(struct call_wait){.type = (enum value_type)type,
                                        .group_hash = group_hash,
                                        .minds_removal = type == VALUE_STREAM,
                                        .first_key = AWAIT_FIRST_KEY,
                                        .keys_count = count,
                                        .timeout_ms = timeout_ms});
}

/* ---- rows ---- */

/* These views show nothing of a value that can be cold. */
static bool fetch_skips_value(const struct span *args, uint32_t args_count, struct span key) {
    (void)args_count;
    (void)key;
    const int view = args[2].length == 1 ? args[2].bytes[0] : 0;
    return view == CARRIAGE_STUB || view == CARRIAGE_MARK || view == CARRIAGE_TRACK ||
           view == CARRIAGE_CLOCK;
}

const struct command carriage_commands[CARRIAGE_COMMANDS] = {
    {
        .name = CARRIAGE_FETCH,
        .arity = 5,
        .flags = COMMAND_READONLY | COMMAND_SKIP_MONITOR,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .run = fetch,
        .skips_value = fetch_skips_value,
    },
    {
        .name = CARRIAGE_APPLY,
        .arity = 3,
        .flags = COMMAND_WRITE | COMMAND_SKIP_MONITOR,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_UPDATE),
        .run = apply,
    },
    {
        .name = CARRIAGE_AWAIT,
        .arity = -(AWAIT_FIRST_KEY + 2),
        .flags = COMMAND_BLOCKING | COMMAND_SKIP_MONITOR,
        .keys = {{.flags = KEY_RO, .begin = AWAIT_FIRST_KEY, .last = -1, .step = 1, .limit = 2}},
        .run = await,
        .skips_value = value_skip_all,
    },
};
