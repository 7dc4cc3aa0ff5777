#include "core/store/stream/stream_type.h"

#include "base/varint.h"
#include "core/store/cloning.h"
#include "core/store/image/debug_digest.h"
#include "core/store/stream/stream_codec.h"
#include "core/store/stream/stream_value.h"

/* ---- positions of a walk: runs of entries, groups and their pieces, producers ---- */

#define IN_GROUPS ((uint64_t)1 << 63)
#define IN_PRODUCERS ((uint64_t)1 << 62)
#define PIECE_BITS 32
#define PIECE_CONSUMERS 64
/* The type and the numbers that the payload of any stream has. */
#define NUMBERS_BYTES_MAX (16 * RDB_LENGTH_BYTES_MAX)

static_assert(STREAM_NAMES_MAX <= (uint64_t)1 << (62 - PIECE_BITS), "a position names a group");

struct walk {
    element_visit *visit;
    void *context;
    struct buffer name;
    struct buffer value;
};

static void put_id(struct buffer *buffer, struct stream_id id) {
    varint_append(buffer, id.ms);
    varint_append(buffer, id.sequence);
}

static void put_text(struct buffer *buffer, struct span text) {
    varint_append(buffer, text.length);
    buffer_append_span(buffer, text);
}

static void begin(struct walk *walk, char kind) {
    buffer_clear(&walk->name);
    buffer_clear(&walk->value);
    buffer_append_byte(&walk->name, kind);
}

static void visit(struct walk *walk) {
    walk->visit(buffer_span(&walk->name), buffer_span(&walk->value), walk->context);
}

/* Visits the stream's numbers, and the marker of an extended stream. */
static void walk_stream(struct walk *walk, const struct stream_value *stream) {
    begin(walk, STREAM_ELEMENT_NUMBERS);
    put_id(&walk->value, stream->last_id);
    put_id(&walk->value, stream->max_deleted_id);
    varint_append(&walk->value, stream->entries_added);
    visit(walk);
    if (stream_is_extended(stream)) {
        begin(walk, STREAM_ELEMENT_EXTENDED);
        visit(walk);
    }
}

static void walk_run(struct walk *walk, const struct stream_value *stream, uint64_t run) {
    struct entries_reader reader;
    entries_open_run(&reader, &stream->entries, run);
    while (reader.left > 0 && entries_next(&reader)) {
        begin(walk, STREAM_ELEMENT_ENTRY);
        put_id(&walk->name, reader.id);
        entries_fields(&reader, &walk->value);
        visit(walk);
    }
}

static void walk_group(struct walk *walk, const struct stream_group *group) {
    begin(walk, STREAM_ELEMENT_GROUP);
    buffer_append_span(&walk->name, group_name(group));
    put_id(&walk->value, group->last_id);
    varint_append(&walk->value, varint_zigzag(group->entries_read));
    visit(walk);
}

static void walk_consumers(struct walk *walk, const struct stream_group *group, uint64_t first) {
    for (uint64_t i = first; i < group_consumer_count(group) && i < first + PIECE_CONSUMERS; i++) {
        const struct stream_consumer *consumer = group_consumer_at(group, i);
        begin(walk, STREAM_ELEMENT_CONSUMER);
        put_text(&walk->name, group_name(group));
        buffer_append_span(&walk->name, consumer_name(consumer));
        varint_append(&walk->value, varint_zigzag(consumer->seen_ms));
        varint_append(&walk->value, varint_zigzag(consumer->active_ms));
        visit(walk);
    }
}

static void walk_pending(struct walk *walk, const struct stream_group *group, uint64_t run) {
    struct pending_reader reader;
    struct pending pending;
    pending_open_run(&reader, &group->pending, run);
    while (reader.index < reader.reference.count && pending_next(&reader, &pending)) {
        begin(walk,
              pending_is_released(&pending) ? STREAM_ELEMENT_RELEASED : STREAM_ELEMENT_PENDING);
        put_text(&walk->name, group_name(group));
        put_id(&walk->name, pending.id);
        if (pending_is_released(&pending)) {
            varint_append(&walk->value, pending.count);
            varint_append(&walk->value, (uint64_t)pending.time_ms);
        } else {
            varint_append(&walk->value, (uint64_t)pending.time_ms);
            varint_append(&walk->value, pending.count);
            buffer_append_span(&walk->value,
                               consumer_name(group_numbered(group, pending.consumer)));
        }
        visit(walk);
    }
}

/* Piece 0 has the numbers, each later one a producer. Answers where the walk goes on. */
static uint64_t walk_producers(struct walk *walk, const struct producers *producers,
                               uint64_t piece) {
    const struct producer *producer = piece == 0 ? NULL : producers_at(producers, piece - 1);
    if (producer == NULL) {
        begin(walk, STREAM_ELEMENT_PRODUCERS);
        varint_append(&walk->value, producers->numbers.duration_s);
        varint_append(&walk->value, producers->numbers.messages_max);
        varint_append(&walk->value, producers->numbers.added);
        varint_append(&walk->value, producers->numbers.duplicates);
        visit(walk);
    } else {
        for (const struct producer_message *at = producer->oldest; at != NULL; at = at->next) {
            begin(walk, STREAM_ELEMENT_MESSAGE);
            put_text(&walk->name, producer_name(producer));
            buffer_append_span(&walk->name, producer_message_name(at));
            put_id(&walk->value, at->id);
            visit(walk);
        }
    }
    return piece < producers_count(producers) ? IN_PRODUCERS | (piece + 1) : 0;
}

/* Returns the position that follows the last group. */
static uint64_t after_groups(const struct stream_value *stream) {
    return producers_are_used(stream->producers) ? IN_PRODUCERS : 0;
}

/* Answers where the walk goes on. */
static uint64_t walk_group_piece(struct walk *walk, const struct stream_value *stream,
                                 uint64_t position) {
    uint64_t number = (position & ~IN_GROUPS) >> PIECE_BITS;
    uint64_t piece = position & (((uint64_t)1 << PIECE_BITS) - 1);
    const struct stream_group *group = stream_group_at(stream, number);
    uint64_t consumer_pieces = 1 + group_consumer_count(group) / PIECE_CONSUMERS;
    if (piece == 0) {
        walk_group(walk, group);
    }
    if (piece < consumer_pieces) {
        walk_consumers(walk, group, piece * PIECE_CONSUMERS);
    } else {
        walk_pending(walk, group, piece - consumer_pieces);
    }
    if (piece + 1 < consumer_pieces + runs_length(&group->pending.runs)) {
        return position + 1;
    }
    return number + 1 < stream_group_count(stream) ? IN_GROUPS | (number + 1) << PIECE_BITS
                                                   : after_groups(stream);
}

/* Returns the position that follows a run of entries. */
static uint64_t after_run(const struct stream_value *stream, uint64_t run) {
    if (run + 1 < runs_length(&stream->entries)) {
        return run + 1;
    }
    return stream_group_count(stream) > 0 ? IN_GROUPS : after_groups(stream);
}

static uint64_t walk(const struct entry *entry, uint64_t position, element_visit *visitor,
                     void *context) {
    const struct stream_value *stream = stream_of(entry);
    struct walk walk = {.visit = visitor, .context = context};
    uint64_t next;
    if ((position & IN_GROUPS) != 0) {
        next = walk_group_piece(&walk, stream, position);
    } else if ((position & IN_PRODUCERS) != 0) {
        next = walk_producers(&walk, stream->producers, position & ~IN_PRODUCERS);
    } else {
        if (position == 0) {
            walk_stream(&walk, stream);
        }
        if (position < runs_length(&stream->entries)) {
            walk_run(&walk, stream, position);
        }
        next = after_run(stream, position);
    }
    buffer_free(&walk.name);
    buffer_free(&walk.value);
    return next;
}

/* ---- adding elements ---- */

/* The parts of an element. */
struct parsed {
    unsigned kind;
    struct span group;
    struct span consumer;
    struct stream_id id; /* of the entry, or the last one */
    struct stream_id max_deleted_id;
    struct span fields;
    uint64_t numbers[2];
    struct producers_numbers producers;
    struct produced produced;
};

static bool take_id(struct span *rest, struct stream_id *id) {
    return varint_read(rest, &id->ms) && varint_read(rest, &id->sequence);
}

/* name: without its first byte. A released id gets the numbers of a pending one. */
static bool parse_of_8_8(struct span name, struct span value, struct parsed *parsed) {
    struct producers_numbers *producers = &parsed->producers;
    switch (parsed->kind) {
    case STREAM_ELEMENT_RELEASED:
        return varint_read_span(&name, &parsed->group) && take_id(&name, &parsed->id) &&
               name.length == 0 && varint_read(&value, &parsed->numbers[1]) &&
               varint_read(&value, &parsed->numbers[0]) && parsed->numbers[0] <= INT64_MAX / 2 &&
               value.length == 0;
    case STREAM_ELEMENT_PRODUCERS:
        return name.length == 0 && varint_read(&value, &producers->duration_s) &&
               varint_read(&value, &producers->messages_max) &&
               varint_read(&value, &producers->added) &&
               varint_read(&value, &producers->duplicates) && value.length == 0 &&
               producers_numbers_are_valid(producers);
    case STREAM_ELEMENT_MESSAGE:
        return varint_read_span(&name, &parsed->produced.producer) &&
               (parsed->produced.name = name, true) && take_id(&value, &parsed->produced.id) &&
               value.length == 0;
    default:
        return false;
    }
}

static bool parse(struct span name, struct span value, struct parsed *parsed) {
    uint64_t *numbers = parsed->numbers;
    if (name.length == 0) {
        return false;
    }
    parsed->kind = (unsigned char)name.bytes[0];
    name = span_of(name.bytes + 1, name.length - 1);
    switch (parsed->kind) {
    case STREAM_ELEMENT_NUMBERS:
        return name.length == 0 && take_id(&value, &parsed->id) &&
               take_id(&value, &parsed->max_deleted_id) && varint_read(&value, &numbers[0]) &&
               value.length == 0;
    case STREAM_ELEMENT_ENTRY:
        parsed->fields = value;
        return take_id(&name, &parsed->id) && name.length == 0 && !stream_id_is_zero(parsed->id) &&
               stream_fields_are_valid(value);
    case STREAM_ELEMENT_GROUP:
        parsed->group = name;
        return take_id(&value, &parsed->id) && varint_read(&value, &numbers[0]) &&
               value.length == 0;
    case STREAM_ELEMENT_CONSUMER:
        return varint_read_span(&name, &parsed->group) && (parsed->consumer = name, true) &&
               varint_read(&value, &numbers[0]) && varint_read(&value, &numbers[1]) &&
               value.length == 0;
    case STREAM_ELEMENT_PENDING:
        return varint_read_span(&name, &parsed->group) && take_id(&name, &parsed->id) &&
               name.length == 0 && varint_read(&value, &numbers[0]) && numbers[0] <= INT64_MAX &&
               varint_read(&value, &numbers[1]) && (parsed->consumer = value, true);
    case STREAM_ELEMENT_EXTENDED:
        return name.length == 0 && value.length == 0;
    default:
        return parse_of_8_8(name, value, parsed);
    }
}

static bool is_element(struct span name, struct span value) {
    struct parsed parsed;
    return parse(name, value, &parsed);
}

static struct stream_group *group_for(struct store *store, struct stream_value *stream,
                                      struct span name) {
    struct stream_group *group = stream_find_group(stream, name);
    if (group == NULL && stream_group_count(stream) < STREAM_NAMES_MAX) {
        group = stream_add_group(store, stream, name);
    }
    return group;
}

static struct stream_consumer *consumer_for(struct store *store, struct stream_value *stream,
                                            struct stream_group *group, struct span name) {
    struct stream_consumer *consumer = group_find(group, name);
    if (consumer == NULL && group_consumer_count(group) < STREAM_NAMES_MAX) {
        consumer = stream_add_consumer(store, stream, group, name);
    }
    return consumer;
}

static void add_to_group(struct store *store, struct stream_value *stream,
                         const struct parsed *parsed) {
    struct stream_group *group = group_for(store, stream, parsed->group);
    if (group == NULL) {
        return;
    }
    if (parsed->kind == STREAM_ELEMENT_GROUP) {
        group->last_id = parsed->id;
        group->entries_read = varint_unzigzag(parsed->numbers[0]);
        return;
    }
    struct pending pending = {
        .id = parsed->id, .time_ms = (int64_t)parsed->numbers[0], .count = parsed->numbers[1]};
    if (parsed->kind == STREAM_ELEMENT_RELEASED) {
        stream_deliver(store, stream, group, &pending);
        return;
    }
    struct stream_consumer *consumer = consumer_for(store, stream, group, parsed->consumer);
    if (consumer == NULL) {
        return;
    }
    if (parsed->kind == STREAM_ELEMENT_CONSUMER) {
        consumer->seen_ms = varint_unzigzag(parsed->numbers[0]);
        consumer->active_ms = varint_unzigzag(parsed->numbers[1]);
    } else {
        pending.consumer = consumer->number;
        stream_deliver(store, stream, group, &pending);
    }
}

/* An element that does not fit is left out: it comes from an image whose order was changed. */
static bool add(struct store *store, struct table_cell *cell, struct span name, struct span value) {
    struct parsed parsed = {.kind = 0};
    stream_value_unpack(store, cell);
    struct stream_value *stream = stream_of(table_cell_element(*cell));
    if (!parse(name, value, &parsed)) {
        return false;
    }
    struct stream_id last;
    switch (parsed.kind) {
    case STREAM_ELEMENT_NUMBERS:
        stream->last_id = parsed.id;
        stream->max_deleted_id = parsed.max_deleted_id;
        stream->entries_added = parsed.numbers[0];
        break;
    case STREAM_ELEMENT_ENTRY:
        if (entries_last(&stream->entries, &last) && stream_id_compare(parsed.id, last) <= 0) {
            return false;
        }
        stream_load(store, stream, parsed.id, parsed.fields);
        break;
    case STREAM_ELEMENT_PRODUCERS:
        stream_set_producers(store, stream, &parsed.producers);
        break;
    case STREAM_ELEMENT_MESSAGE:
        if (!producers_have_room(stream->producers, parsed.produced.producer)) {
            return false;
        }
        producers_put(store, stream_producers_for(store, stream), &parsed.produced);
        break;
    case STREAM_ELEMENT_EXTENDED:
        break;
    default:
        add_to_group(store, stream, &parsed);
    }
    return true;
}

/* Copies the next piece of a stream for COPY or RENAME. A run of entries is copied as one block,
 * which keeps the boundaries at which XTRIM with "~" trims. Groups and producers are copied element
 * by element. */
static void clone_piece(struct cloning *cloning, const struct entry *entry) {
    const struct stream_value *source = stream_of(entry);
    if (cloning->position >= runs_length(&source->entries)) {
        cloning_add_piece(cloning, entry);
        return;
    }
    struct stream_value *clone = stream_of(table_cell_element(cloning->builder.cell));
    clone->last_id = source->last_id;
    clone->max_deleted_id = source->max_deleted_id;
    clone->entries_added = source->entries_added;
    struct sequence_context context = runs_context(&cloning->builder.store->heap);
    struct run_reference reference;
    runs_get(&source->entries, cloning->position, &reference);
    reference.run = run_clone(context.heap, reference.run, reference.run->used);
    runs_insert(&clone->entries, &context, cloning->position, &reference);
    cloning->work += reference.run->used;
    cloning->position = after_run(source, cloning->position);
}

/* ---- the row ---- */

static const char *encoding(const struct entry *entry) {
    (void)entry;
    return "stream";
}

static void debug_digest(const struct entry *entry, unsigned char digest[SHA1_BYTES]) {
    struct entries_reader reader;
    entries_open(&reader, &stream_of(entry)->entries, STREAM_ID_MIN, STREAM_ID_MAX, false);
    while (entries_next(&reader)) {
        char text[STREAM_ID_TEXT_BYTES_MAX];
        struct span name;
        struct span value;
        size_t length = number_format_unsigned(text, reader.id.ms);
        text[length++] = '.';
        length += number_format_unsigned(text + length, reader.id.sequence);
        debug_digest_mix(digest, span_of(text, length));
        while (entries_field(&reader, &name, &value)) {
            debug_digest_mix(digest, name);
            debug_digest_mix(digest, value);
        }
    }
}

static bool fits_pack(const struct store_options *options, const struct pack_size *size) {
    (void)options;
    (void)size;
    return false;
}

static bool is_pack(struct span bytes) {
    (void)bytes;
    return false;
}

static struct table *table(const struct entry *entry) {
    (void)entry;
    return NULL;
}

/* The part of an element's value that is equal on all nodes: replicas do not learn when a consumer
 * asks for entries and gets none, and a payload numbers the releases anew. */
static struct span compared(struct span name, struct span value,
                            // NOLINTNEXTLINE(readability-non-const-parameter): the row's signature
                            char scratch[ELEMENT_SCRATCH_BYTES]) {
    (void)scratch;
    struct span rest = value;
    uint64_t count;
    if (name.length > 0 && name.bytes[0] == STREAM_ELEMENT_RELEASED && varint_read(&rest, &count)) {
        return span_of(value.bytes, value.length - rest.length);
    }
    return name.length > 0 && name.bytes[0] == STREAM_ELEMENT_CONSUMER ? span_of("", 0) : value;
}

bool stream_type_is_of_8_8(struct span name) {
    return name.length > 0 && name.bytes[0] >= STREAM_ELEMENT_RELEASED &&
           name.bytes[0] <= STREAM_ELEMENT_MESSAGE;
}

static void add_encoded_bytes(struct span name, struct span value, void *bytes) {
    *(size_t *)bytes += 2 * (name.length + value.length + RDB_STRING_MORE_BYTES_MAX);
}

/* Estimates the entries from their runs, and the other elements from a walk. That walk begins at
 * the last run, so that it reaches all that follows the entries. */
static size_t encoded_bytes_max(const struct entry *entry) {
    const struct stream_value *stream = stream_of(entry);
    const uint64_t runs = runs_length(&stream->entries);
    size_t bytes = NUMBERS_BYTES_MAX + stream_codec_entries_bytes_max(&stream->entries);
    uint64_t position = runs == 0 ? 0 : runs - 1;
    do {
        position = walk(entry, position, add_encoded_bytes, &bytes);
    } while (position != 0);
    return bytes;
}

const struct type stream_type = {
    .name = "stream",
    .encoding = encoding,
    .count = stream_value_count,
    .walk = walk,
    .encode = stream_codec_encode,
    .encoded_bytes_max = encoded_bytes_max,
    .compared = compared,
    .debug_digest = debug_digest,
    .empty = SPAN_LITERAL(""),
    .add = add,
    .unpack = stream_value_unpack,
    .fits_pack = fits_pack,
    .is_pack = is_pack,
    .is_element = is_element,
    .image_kind = 13,
    .memory_bytes = stream_value_memory_bytes,
    .clone = clone_piece,
    .free = stream_value_free,
    .relocate = stream_value_relocate,
    .table = table,
    .hold = stream_value_hold,
};
