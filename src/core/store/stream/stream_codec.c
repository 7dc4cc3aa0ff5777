#include "core/store/stream/stream_codec.h"

#include "base/bytes.h"
#include "base/memory.h"
#include "base/structures/listpack.h"
#include "core/store/payload/decoding.h"
#include "core/store/stream/stream_value.h"

#include <stdlib.h>

enum { FLAG_DELETED = 1, FLAG_SAME_FIELDS = 2 };
enum { ID_BYTES = 16 };
/* In a list pack: the flags of an entry, the two parts of its ID, and two counts. */
enum { ENTRY_NUMBERS_BYTES_MAX = 2 + 2 * 10 + 2 * 6 };

/* ---- writing: runs, groups, producers ---- */

/* A position in groups: the group, and 0 for itself or 1 + the index of a consumer, and a run of
 * their ids. AS_8_8 tells the form in each position but the first; without IN_GROUPS and with
 * IN_PRODUCERS the position has the index of a producer. */
#define IN_GROUPS ((uint64_t)1 << 63)
#define AS_8_8 ((uint64_t)1 << 62)
#define IN_PRODUCERS ((uint64_t)1 << 61)
#define POSITION_BITS 62

static_assert(STREAM_NAMES_MAX < (uint64_t)1 << (POSITION_BITS / 2),
              "a position names a group and a consumer");

/* Returns the width of a position's field for the numbers up to max. The run gets the bits that the
 * group and the consumer leave. */
static unsigned field_bits(uint32_t max) {
    return 32 - (unsigned)__builtin_clz(max | 1);
}

static void append_id(struct buffer *payload, struct stream_id id) {
    uint64_t parts[] = {__builtin_bswap64(id.ms), __builtin_bswap64(id.sequence)};
    char *place = buffer_reserve(payload, ID_BYTES);
    bytes_store_u64(place, parts[0]);
    bytes_store_u64(place + sizeof(uint64_t), parts[1]);
    buffer_commit(payload, ID_BYTES);
}

static void append_time(struct buffer *payload, int64_t time_ms) {
    bytes_store_u64(buffer_reserve(payload, sizeof(uint64_t)), (uint64_t)time_ms);
    buffer_commit(payload, sizeof(uint64_t));
}

static void append_id_numbers(struct buffer *payload, struct stream_id id) {
    rdb_length_append(payload, id.ms);
    rdb_length_append(payload, id.sequence);
}

/* Appends the reader's entry. Its ID is relative to the first one of the pack. */
static void pack_entry(struct listpack_writer *pack, struct entries_reader *reader,
                       struct stream_id first) {
    struct span name;
    struct span value;
    bool has_names = reader->has_names;
    uint64_t elements = 3 + reader->fields_count;
    listpack_writer_add_number(pack, has_names ? 0 : FLAG_SAME_FIELDS);
    listpack_writer_add_number(pack, (int64_t)(reader->id.ms - first.ms));
    listpack_writer_add_number(pack, (int64_t)(reader->id.sequence - first.sequence));
    if (has_names) {
        elements += 1 + reader->fields_count;
        listpack_writer_add_number(pack, (int64_t)reader->fields_count);
    }
    while (entries_field(reader, &name, &value)) {
        if (has_names) {
            listpack_writer_add(pack, name);
        }
        listpack_writer_add(pack, value);
    }
    listpack_writer_add_number(pack, (int64_t)elements);
}

/* Returns the most bytes that the list pack of a run takes. A string takes at most twice as much
 * in it as in the run. */
static size_t pack_bytes_max(const struct run_reference *reference) {
    return LISTPACK_EMPTY_BYTES + 2 * (size_t)reference->run->used +
           ((size_t)reference->count + 1) * ENTRY_NUMBERS_BYTES_MAX;
}

size_t stream_codec_entries_bytes_max(const struct runs *entries) {
    size_t bytes = 0;
    for (uint64_t run = 0; run < runs_length(entries); run++) {
        struct run_reference reference;
        runs_get(entries, run, &reference);
        bytes += ID_BYTES + pack_bytes_max(&reference) + 2 * RDB_STRING_MORE_BYTES_MAX;
    }
    return bytes;
}

/* Appends a run as its first ID and a list pack. */
static void encode_run(const struct stream_value *stream, uint64_t run, bool compresses,
                       struct buffer *payload) {
    struct entries_reader reader;
    struct listpack_writer pack = {.bytes = BUFFER_EMPTY};
    struct run_reference reference;
    runs_get(&stream->entries, run, &reference);
    buffer_reserve(&pack.bytes,
                   reference.run->used + (size_t)reference.count * ENTRY_NUMBERS_BYTES_MAX);
    listpack_writer_open(&pack);
    listpack_writer_add_number(&pack, reference.count);
    listpack_writer_add_number(&pack, 0);
    entries_open_run(&reader, &stream->entries, run);
    listpack_writer_add_number(&pack, (int64_t)reader.names_count);
    struct stream_id first = STREAM_ID_MIN;
    const char *names = reader.names_first;
    for (uint64_t i = 0; i < reader.names_count; i++) {
        listpack_writer_add(&pack, entries_take_text(&names));
    }
    listpack_writer_add_number(&pack, 0);
    for (bool is_first = true; reader.left > 0 && entries_next(&reader); is_first = false) {
        first = is_first ? reader.id : first;
        pack_entry(&pack, &reader, first);
    }
    /* An ID has no shorter form as a string: it is too long for a number. */
    rdb_length_append(payload, ID_BYTES);
    append_id(payload, first);
    rdb_string_append(payload, listpack_writer_finish(&pack), compresses);
    buffer_free(&pack.bytes);
}

static void encode_numbers(const struct stream_value *stream, struct buffer *payload) {
    struct stream_id first = STREAM_ID_MIN;
    entries_first(&stream->entries, &first);
    rdb_length_append(payload, stream_length(stream));
    append_id_numbers(payload, stream->last_id);
    append_id_numbers(payload, first);
    append_id_numbers(payload, stream->max_deleted_id);
    rdb_length_append(payload, stream->entries_added);
    rdb_length_append(payload, stream_group_count(stream));
}

static void encode_pending(const struct pending_list *list, uint64_t run, struct buffer *payload) {
    struct pending_reader reader;
    struct pending pending;
    pending_open_run(&reader, list, run);
    while (reader.index < reader.reference.count && pending_next(&reader, &pending)) {
        append_id(payload, pending.id);
        if (list->has_deliveries) {
            append_time(payload, pending_delivered_ms(&pending));
            rdb_length_append(payload, pending.count);
        }
    }
}

/* One piece for all of them, since they have to be sorted. */
static void encode_released(const struct stream_group *group, struct buffer *payload) {
    rdb_length_append(payload, group->released_count);
    if (group->released_count == 0) {
        return;
    }
    struct pending *released = memory_alloc(group->released_count * sizeof(*released));
    struct pending_reader reader;
    size_t count = 0;
    pending_open(&reader, &group->pending, STREAM_ID_MIN);
    while (count < group->released_count &&
           pending_next_before(&reader, group->last_release, &released[count])) {
        count += pending_is_released(&released[count]);
    }
    ASSERT(count == group->released_count);
    qsort(released, count, sizeof(*released), pending_compare_idle);
    for (size_t i = 0; i < count; i++) {
        append_id(payload, released[i].id);
    }
    memory_free(released);
}

/* One producer, with what stands before the first and behind the last. Answers where it goes on. */
static uint64_t encode_producer(const struct stream_value *stream, uint64_t index,
                                struct buffer *payload) {
    const struct producers none = {.numbers = PRODUCERS_NUMBERS_DEFAULT};
    const struct producers *producers = stream->producers == NULL ? &none : stream->producers;
    if (index == 0) {
        rdb_length_append(payload, producers->numbers.duration_s);
        rdb_length_append(payload, producers->numbers.messages_max);
        rdb_length_append(payload, producers_count(producers));
    }
    if (index < producers_count(producers)) {
        const struct producer *producer = producers_at(producers, index);
        rdb_string_append(payload, producer_name(producer), false);
        rdb_length_append(payload, producer->messages.element_count);
        for (const struct producer_message *at = producer->oldest; at != NULL; at = at->next) {
            rdb_string_append(payload, producer_message_name(at), false);
            append_id_numbers(payload, at->id);
        }
        return IN_PRODUCERS | (index + 1);
    }
    rdb_length_append(payload, producers->numbers.added);
    rdb_length_append(payload, producers->numbers.duplicates);
    return 0;
}

/* Answers where it goes on. */
static uint64_t encode_group_piece(const struct stream_value *stream, uint64_t position,
                                   bool is_8_8, struct buffer *payload) {
    const unsigned group_shift = POSITION_BITS - field_bits(stream_group_count(stream));
    uint64_t number = (position & ~IN_GROUPS) >> group_shift;
    const struct stream_group *group = stream_group_at(stream, number);
    const unsigned owner_shift = group_shift - field_bits(group_consumer_count(group));
    const uint64_t run_max = ((uint64_t)1 << owner_shift) - 1;
    uint64_t owner = (position & (((uint64_t)1 << group_shift) - 1)) >> owner_shift;
    uint64_t run = position & run_max;
    const struct stream_consumer *consumer =
        owner == 0 ? NULL : group_consumer_at(group, owner - 1);
    const struct pending_list *list = owner == 0 ? &group->pending : &consumer->pending;
    if (run == 0 && owner == 0) {
        rdb_string_append(payload, group_name(group), false);
        append_id_numbers(payload, group->last_id);
        rdb_length_append(payload, (uint64_t)group->entries_read);
    } else if (run == 0) {
        rdb_string_append(payload, consumer_name(consumer), false);
        append_time(payload, consumer->seen_ms);
        if (is_8_8) {
            append_time(payload, consumer->active_ms);
        }
    }
    if (run == 0) {
        rdb_length_append(payload, pending_count(list));
    }
    encode_pending(list, run, payload);
    while (run >= run_max && run + 1 < runs_length(&list->runs)) {
        encode_pending(list, ++run, payload); /* No position can name this run. */
    }
    if (run + 1 < runs_length(&list->runs)) {
        return position + 1;
    }
    if (owner == 0) {
        rdb_length_append(payload, group_consumer_count(group));
    }
    if (owner < group_consumer_count(group)) {
        return IN_GROUPS | number << group_shift | (owner + 1) << owner_shift;
    }
    if (is_8_8) {
        encode_released(group, payload);
    }
    return number + 1 < stream_group_count(stream) ? IN_GROUPS | (number + 1) << group_shift : 0;
}

/* Answers where it goes on. */
static uint64_t encode_entries_piece(const struct stream_value *stream, uint64_t position,
                                     bool compresses, struct buffer *payload) {
    uint64_t runs = runs_length(&stream->entries);
    if (position == 0) {
        rdb_length_append(payload, runs);
    }
    if (position < runs) {
        encode_run(stream, position, compresses, payload);
    }
    if (position + 1 < runs) {
        return position + 1;
    }
    encode_numbers(stream, payload);
    return stream_group_count(stream) > 0 ? IN_GROUPS : 0;
}

uint64_t stream_codec_encode(const struct entry *entry, uint64_t position, bool compresses,
                             struct buffer *payload) {
    const struct stream_value *stream = stream_of(entry);
    bool is_8_8 = position == 0 ? stream_needs_8_8(stream) : (position & AS_8_8) != 0;
    if (position == 0) {
        buffer_append_byte(payload, is_8_8 ? RDB_TYPE_STREAM_8_8 : RDB_TYPE_STREAM_7_0);
    }
    position &= ~AS_8_8;
    if ((position & (IN_GROUPS | IN_PRODUCERS)) == IN_PRODUCERS) {
        return encode_producer(stream, position & ~IN_PRODUCERS, payload);
    }
    uint64_t next = (position & IN_GROUPS) != 0
                        ? encode_group_piece(stream, position, is_8_8, payload)
                        : encode_entries_piece(stream, position, compresses, payload);
    return !is_8_8 ? next : next == 0 ? IN_PRODUCERS : next | AS_8_8;
}

/* ---- reading ---- */

enum version { VERSION_5_0, VERSION_7_0, VERSION_7_2, VERSION_8_6, VERSION_8_8 };

/* Each read_next_...() decodes a bounded part, and names the function for the part behind it:
 *
 *   run ... -> group -> delivery ... -> consumer -> owned ... -> consumer ... -> group ... -> end
 */
struct decoder {
    struct store *store;
    struct stream_value *stream;
    struct span left;
    enum version version;
    struct rdb_scratch *scratch;
    struct buffer *fields;
    enum rdb_status status;                /* of what is read: the first one that is not DONE */
    void (*next)(struct decoder *decoder); /* NULL: the end */
    struct stream_id last_id;              /* of the entries so far, or zero */
    uint64_t runs_left;
    uint64_t groups_left;
    uint64_t consumers_left;
    uint64_t ids_left; /* of the group, then of the consumer */
    uint64_t unowned;  /* pending ids of the group that no consumer has named yet */
    struct stream_group *group;
    struct stream_consumer *consumer;
};

static void read_next_group(struct decoder *decoder);
static void read_next_consumer(struct decoder *decoder);

static bool has_failed(const struct decoder *decoder) {
    return decoder->status != RDB_DONE;
}

static void damaged(struct decoder *decoder) {
    decoder->status = has_failed(decoder) ? decoder->status : RDB_DAMAGED;
}

static uint64_t read_number(struct decoder *decoder) {
    uint64_t number = 0;
    if (!has_failed(decoder)) {
        decoder->status = rdb_number_read(&decoder->left, &number);
    }
    return has_failed(decoder) ? 0 : number;
}

static struct span read_text(struct decoder *decoder) {
    struct span text = span_of("", 0);
    if (!has_failed(decoder)) {
        decoder->status = rdb_text_read(&decoder->left, decoder->scratch, &text);
    }
    return has_failed(decoder) ? span_of("", 0) : text;
}

static uint64_t read_bytes(struct decoder *decoder) {
    if (has_failed(decoder) || decoder->left.length < sizeof(uint64_t)) {
        damaged(decoder);
        return 0;
    }
    uint64_t bytes = bytes_load_u64(decoder->left.bytes);
    decoder->left =
        span_of(decoder->left.bytes + sizeof(uint64_t), decoder->left.length - sizeof(uint64_t));
    return bytes;
}

static struct stream_id read_id(struct decoder *decoder) {
    struct stream_id id = {.ms = __builtin_bswap64(read_bytes(decoder))};
    id.sequence = __builtin_bswap64(read_bytes(decoder));
    return id;
}

static struct stream_id read_id_numbers(struct decoder *decoder) {
    struct stream_id id = {.ms = read_number(decoder)};
    id.sequence = read_number(decoder);
    return id;
}

/* Times from outside, which anybody may have written. */
static int64_t read_time(struct decoder *decoder) {
    uint64_t time_ms = read_bytes(decoder);
    return time_ms > INT64_MAX ? 0 : (int64_t)time_ms;
}

/* A list pack that is read element by element. */
struct pack {
    struct decoder *decoder;
    const unsigned char *bytes;
    size_t position;
};

static uint64_t pack_read_number(struct pack *pack) {
    int64_t number = 0;
    if (pack->position == LISTPACK_END ||
        !listpack_take_integer(pack->bytes, &pack->position, &number)) {
        damaged(pack->decoder);
        return 0;
    }
    return (uint64_t)number;
}

static struct span pack_read_text(struct pack *pack, char *scratch) {
    if (pack->position == LISTPACK_END) {
        damaged(pack->decoder);
        return span_of("", 0);
    }
    struct span text = listpack_text(pack->bytes, pack->position, scratch);
    pack->position = listpack_next(pack->bytes, pack->position);
    return text;
}

static void skip_texts(struct pack *pack, uint64_t count) {
    for (; count > 0 && !has_failed(pack->decoder); count--) {
        char scratch[LISTPACK_NUMBER_TEXT_MAX];
        pack_read_text(pack, scratch);
    }
}

/* The entry's fields, with names from the run if `names` is not NULL. */
static void read_fields(struct pack *pack, uint64_t count, struct pack *names) {
    struct decoder *decoder = pack->decoder;
    buffer_clear(decoder->fields);
    stream_fields_begin(decoder->fields, count);
    for (; count > 0 && !has_failed(decoder); count--) {
        char scratch[LISTPACK_NUMBER_TEXT_MAX];
        stream_fields_add(decoder->fields, pack_read_text(names == NULL ? pack : names, scratch));
        stream_fields_add(decoder->fields, pack_read_text(pack, scratch));
    }
}

/* Adds an entry with the fields that were read last. IDs must ascend, and none may be zero. */
static void load_entry(struct decoder *decoder, struct stream_id id) {
    if (has_failed(decoder) || decoder->fields->length > STREAM_ENTRY_BYTES_MAX ||
        stream_id_compare(id, decoder->last_id) <= 0) {
        damaged(decoder);
        return;
    }
    decoder->last_id = id;
    stream_load(decoder->store, decoder->stream, id, buffer_span(decoder->fields));
}

/* All entries of a pack may share long names, of which each run needs a copy: a small payload could
 * fill the memory. A pack may grow to so many times its size, and some more if it is small. */
#define GROWTH_MAX 64
#define GROWTH_BYTES_MIN ((size_t)1 << 20)

static void decode_pack(struct decoder *decoder, struct stream_id first, struct span bytes) {
    struct pack pack = {.decoder = decoder, .bytes = (const unsigned char *)bytes.bytes};
    if (has_failed(decoder) || !listpack_is_valid(pack.bytes, bytes.length)) {
        damaged(decoder);
        return;
    }
    const struct heap *heap = &decoder->store->heap;
    size_t used_bytes_max = heap->used_bytes + GROWTH_BYTES_MIN + GROWTH_MAX * bytes.length;
    stream_end_run(decoder->stream);
    pack.position = listpack_first(pack.bytes);
    uint64_t entries = pack_read_number(&pack);
    uint64_t deleted = pack_read_number(&pack);
    uint64_t all = entries + deleted;
    uint64_t fields = pack_read_number(&pack);
    const struct pack names = pack;
    skip_texts(&pack, fields);
    if (pack_read_number(&pack) != 0) {
        damaged(decoder);
    }
    for (; all > 0 && !has_failed(decoder); all--) {
        uint64_t flags = pack_read_number(&pack);
        struct stream_id id = first;
        id.ms += pack_read_number(&pack);
        id.sequence += pack_read_number(&pack);
        struct pack shared = names;
        bool is_same = (flags & FLAG_SAME_FIELDS) != 0;
        uint64_t count = is_same ? fields : pack_read_number(&pack);
        if ((flags & FLAG_DELETED) != 0) {
            skip_texts(&pack, is_same ? count : 2 * count);
        } else {
            read_fields(&pack, count, is_same ? &shared : NULL);
            load_entry(decoder, id);
            entries--;
        }
        pack_read_number(&pack);
        if (heap->used_bytes > used_bytes_max) {
            decoder->status = has_failed(decoder) ? decoder->status : RDB_NO_MEMORY;
        }
    }
    if (entries != 0 || pack.position != LISTPACK_END) {
        damaged(decoder);
    }
    if (!has_failed(decoder) && decoder->stream->entries.last.run != NULL) {
        decoder->stream->entries.last.run->gone = (uint16_t)(deleted < UINT16_MAX ? deleted : 0);
    }
}

static void decode_numbers(struct decoder *decoder) {
    struct stream_value *stream = decoder->stream;
    struct stream_id last = STREAM_ID_MIN;
    entries_last(&stream->entries, &last);
    if (read_number(decoder) != stream_length(stream)) {
        damaged(decoder);
    }
    stream->last_id = read_id_numbers(decoder);
    if (stream_id_compare(stream->last_id, last) < 0) {
        damaged(decoder);
    }
    stream->entries_added = stream_length(stream);
    if (decoder->version != VERSION_5_0) {
        read_id_numbers(decoder);
        stream->max_deleted_id = read_id_numbers(decoder);
        stream->entries_added = read_number(decoder);
    }
}

/* Decodes a run of entries. Behind the last one come the stream's numbers. */
static void read_next_run(struct decoder *decoder) {
    if (decoder->runs_left == 0) {
        decode_numbers(decoder);
        decoder->groups_left = read_number(decoder);
        decoder->next = read_next_group;
        return;
    }
    decoder->runs_left--;
    struct span key = read_text(decoder);
    if (key.length != ID_BYTES) {
        damaged(decoder);
        return;
    }
    struct stream_id first = {.ms = __builtin_bswap64(bytes_load_u64(key.bytes)),
                              .sequence =
                                  __builtin_bswap64(bytes_load_u64(key.bytes + sizeof(uint64_t)))};
    decode_pack(decoder, first, read_text(decoder));
}

/* Decodes a pending id of the group. Its owner is told later. */
static void read_next_delivery(struct decoder *decoder) {
    if (decoder->ids_left == 0) {
        decoder->consumers_left = read_number(decoder);
        decoder->next = read_next_consumer;
        return;
    }
    decoder->ids_left--;
    struct sequence_context context = runs_context(&decoder->store->heap);
    struct pending pending = {.id = read_id(decoder)};
    pending.time_ms = read_time(decoder);
    pending.count = read_number(decoder);
    if (!has_failed(decoder) && !pending_put(&decoder->group->pending, &context, &pending)) {
        damaged(decoder);
    }
}

/* Gives the consumer one of the group's pending ids. */
static void read_next_owned(struct decoder *decoder) {
    if (decoder->ids_left == 0) {
        decoder->next = read_next_consumer;
        return;
    }
    decoder->ids_left--;
    struct sequence_context context = runs_context(&decoder->store->heap);
    struct pending pending;
    struct stream_id id = read_id(decoder);
    if (has_failed(decoder) || !pending_find(&decoder->group->pending, id, &pending) ||
        pending.consumer != 0) {
        damaged(decoder);
        return;
    }
    pending.consumer = decoder->consumer->number;
    pending_put(&decoder->group->pending, &context, &pending);
    group_own(decoder->group, &context, &pending);
    decoder->unowned--;
}

/* The ids that no consumer has. Answers how many. An id that comes twice would leave another one
 * without an owner, so a list of its own counts them. */
static uint64_t decode_released(struct decoder *decoder, struct stream_group *group) {
    struct sequence_context context = runs_context(&decoder->store->heap);
    struct pending_list seen = {.runs = RUNS_EMPTY};
    for (uint64_t count = read_number(decoder); count > 0 && !has_failed(decoder); count--) {
        struct pending pending;
        struct stream_id id = read_id(decoder);
        if (has_failed(decoder) || !pending_find(&group->pending, id, &pending) ||
            !pending_is_released(&pending) || !pending_put(&seen, &context, &pending)) {
            damaged(decoder);
            break;
        }
        pending.time_ms = ++group->last_release;
        pending_put(&group->pending, &context, &pending);
    }
    group->released_count = pending_count(&seen);
    runs_free(&seen.runs, &context, &(size_t){SIZE_MAX});
    return group->released_count;
}

/* Begins a consumer. Behind the last one the group ends. */
static void read_next_consumer(struct decoder *decoder) {
    struct stream_group *group = decoder->group;
    if (decoder->consumers_left == 0) {
        uint64_t released = decoder->version == VERSION_8_8 ? decode_released(decoder, group) : 0;
        /* Each id has one owner or was released: no list has one twice. */
        if (released != decoder->unowned) {
            damaged(decoder);
        }
        stream_count_group(decoder->stream, group);
        decoder->next = read_next_group;
        return;
    }
    decoder->consumers_left--;
    struct span name = read_text(decoder);
    if (has_failed(decoder) || group_find(group, name) != NULL ||
        group_consumer_count(group) == STREAM_NAMES_MAX) {
        damaged(decoder);
        return;
    }
    struct stream_consumer *consumer = group_add(group, &decoder->store->heap, name);
    consumer->seen_ms = read_time(decoder);
    consumer->active_ms = consumer->seen_ms;
    if (decoder->version >= VERSION_7_2) {
        consumer->active_ms = (int64_t)read_bytes(decoder);
        consumer->active_ms = consumer->active_ms < -1 ? -1 : consumer->active_ms;
    }
    decoder->consumer = consumer;
    decoder->ids_left = read_number(decoder);
    decoder->next = read_next_owned;
}

static void decode_producer(struct decoder *decoder, struct producers *producers) {
    struct buffer name = BUFFER_EMPTY; /* The next text may overwrite the scratch. */
    buffer_append_span(&name, read_text(decoder));
    for (uint64_t count = read_number(decoder); count > 0 && !has_failed(decoder); count--) {
        struct produced produced = {.producer = buffer_span(&name), .name = read_text(decoder)};
        produced.id = read_id_numbers(decoder);
        if (has_failed(decoder) || produced.producer.length == 0 ||
            !producers_have_room(producers, produced.producer)) {
            damaged(decoder);
        } else {
            producers_put(decoder->store, producers, &produced);
        }
    }
    buffer_free(&name);
}

static void decode_producers(struct decoder *decoder) {
    struct producers *producers = producers_new(&decoder->store->heap);
    producers->numbers.duration_s = read_number(decoder);
    producers->numbers.messages_max = read_number(decoder);
    if (!producers_numbers_are_valid(&producers->numbers)) {
        damaged(decoder);
    }
    for (uint64_t count = read_number(decoder); count > 0 && !has_failed(decoder); count--) {
        decode_producer(decoder, producers);
    }
    producers->numbers.added = read_number(decoder);
    producers->numbers.duplicates = read_number(decoder);
    if (producers_are_used(producers)) {
        decoder->stream->producers = producers;
    } else {
        producers_free(producers, &decoder->store->heap, &(size_t){SIZE_MAX});
    }
}

/* Begins a group. Behind the last one come the producers. */
static void read_next_group(struct decoder *decoder) {
    if (decoder->groups_left == 0) {
        if (decoder->version >= VERSION_8_6) {
            decode_producers(decoder);
        }
        decoder->next = NULL;
        return;
    }
    decoder->groups_left--;
    struct span name = read_text(decoder);
    if (has_failed(decoder) || stream_find_group(decoder->stream, name) != NULL ||
        stream_group_count(decoder->stream) == STREAM_NAMES_MAX) {
        damaged(decoder);
        return;
    }
    struct stream_group *group = stream_add_group(decoder->store, decoder->stream, name);
    group->last_id = read_id_numbers(decoder);
    if (decoder->version == VERSION_5_0) {
        group->entries_read = stream_count_up_to(decoder->stream, group->last_id);
    } else {
        int64_t entries_read = (int64_t)read_number(decoder);
        group->entries_read = entries_read < 0 ? ENTRIES_READ_UNKNOWN : entries_read;
    }
    decoder->group = group;
    decoder->ids_left = read_number(decoder);
    decoder->unowned = decoder->ids_left;
    decoder->next = read_next_delivery;
}

/* Decodes the next part. The number of parts is not known ahead, so the count stays at 1. */
static enum value_decode_status read_part(struct decoding *decoding) {
    struct decoder *decoder = decoding->own;
    decoder->next(decoder);
    decoding->left = decoder->left;
    decoding->count = decoder->next != NULL;
    return has_failed(decoder) ? value_decode_failure(decoder->status) : VALUE_DECODED;
}

static void begin(struct decoding *decoding, enum version version) {
    struct builder *builder = &decoding->builder;
    struct decoder *decoder = memory_alloc(sizeof(*decoder));
    stream_value_unpack(builder->store, &builder->cell);
    *decoder = (struct decoder){
        .store = builder->store,
        .stream = stream_of(table_cell_element(builder->cell)),
        .left = decoding->left,
        .version = version,
        .scratch = &decoding->scratches[0],
        .fields = &decoding->joined,
        .next = read_next_run,
    };
    decoder->runs_left = read_number(decoder);
    decoding->own = decoder;
    decoding->read = read_part;
    decoding->count = 1;
}

void stream_codec_begin_5_0(struct decoding *decoding) {
    begin(decoding, VERSION_5_0);
}

void stream_codec_begin_7_0(struct decoding *decoding) {
    begin(decoding, VERSION_7_0);
}

void stream_codec_begin_7_2(struct decoding *decoding) {
    begin(decoding, VERSION_7_2);
}

void stream_codec_begin_8_6(struct decoding *decoding) {
    begin(decoding, VERSION_8_6);
}

void stream_codec_begin_8_8(struct decoding *decoding) {
    begin(decoding, VERSION_8_8);
}
