#include "core/store/stream/stream_entries.h"

#include "base/assertion.h"
#include "base/bytes.h"
#include "base/varint.h"

enum { ENTRY_HAS_NAMES = 1, ENTRY_HAS_SEQUENCE = 2, ENTRY_FLAG_BITS = 2 };

#define HEAD_BYTES_MAX (2 * VARINT_BYTES_MAX)
/* No entry of a run is farther from its base, whatever stood between them. */
#define DISTANCE_MS_MAX ((uint64_t)1 << 60)
/* Room that a growing run gets beyond what it needs: a part of it, and so many bytes at least. */
#define SLACK_PARTS 2
#define SLACK_BYTES_MIN 32

/* ---- numbers and strings, which are known to be whole ---- */

static inline uint64_t take_number(const char **at) {
    uint64_t byte = (unsigned char)*(*at)++;
    uint64_t number = byte & (VARINT_MORE - 1);
    for (unsigned shift = VARINT_BITS; UNLIKELY((byte & VARINT_MORE) != 0); shift += VARINT_BITS) {
        byte = (unsigned char)*(*at)++;
        number |= (byte & (VARINT_MORE - 1)) << shift;
    }
    return number;
}

static inline struct span take_text(const char **at) {
    size_t length = (size_t)take_number(at);
    struct span text = span_of(*at, length);
    *at += length;
    return text;
}

struct span entries_take_text(const char **at) {
    return take_text(at);
}

void stream_fields_begin(struct buffer *fields, uint64_t count) {
    varint_append(fields, count);
}

void stream_fields_add(struct buffer *fields, struct span text) {
    char *place = buffer_reserve(fields, VARINT_BYTES_MAX + text.length);
    char *end = varint_write(place, text.length);
    bytes_copy_few(end, text.bytes, text.length);
    buffer_commit(fields, (size_t)(end - place) + text.length);
}

bool stream_fields_are_valid(struct span fields) {
    uint64_t count;
    struct span name;
    struct span value;
    if (fields.length > STREAM_ENTRY_BYTES_MAX || !varint_read(&fields, &count)) {
        return false;
    }
    for (; count > 0; count--) {
        if (!varint_read_span(&fields, &name) || !varint_read_span(&fields, &value)) {
            return false;
        }
    }
    return fields.length == 0;
}

/* ---- adding ---- */

/* The fields have the names of the run. */
static bool has_names_of(const struct run *run, struct span fields) {
    const char *names = run->bytes;
    const char *at = fields.bytes;
    uint64_t count = take_number(&names);
    if (take_number(&at) != count) {
        return false;
    }
    for (; count > 0; count--) {
        if (!span_equal(take_text(&names), take_text(&at))) {
            return false;
        }
        take_text(&at);
    }
    return true;
}

/* Where the next entry stands in relation to the one before. */
static char *write_head(char *at, struct stream_id before, struct stream_id id, unsigned flags) {
    uint64_t distance = id.ms - before.ms;
    uint64_t sequence = distance == 0 ? id.sequence - before.sequence - 1 : id.sequence;
    at = varint_write(at, distance << ENTRY_FLAG_BITS | flags |
                              (sequence != 0 ? (unsigned)ENTRY_HAS_SEQUENCE : 0U));
    return sequence != 0 ? varint_write(at, sequence) : at;
}

static inline struct stream_id take_head(const char **at, struct stream_id before,
                                         unsigned *flags) {
    uint64_t head = take_number(at);
    uint64_t distance = head >> ENTRY_FLAG_BITS;
    uint64_t sequence = (head & ENTRY_HAS_SEQUENCE) != 0 ? take_number(at) : 0;
    *flags = (unsigned)head & ENTRY_HAS_NAMES;
    return (struct stream_id){
        .ms = before.ms + distance,
        .sequence = distance == 0 ? before.sequence + 1 + sequence : sequence,
    };
}

/* The id that the first entry of a run is counted from: one before the base. The sequence of 0
 * wraps, and comes back with the 1 that is added. */
static struct stream_id before_base(struct stream_id base) {
    base.sequence--;
    return base;
}

/* Writes the values alone. */
static char *write_values(char *to, struct span fields) {
    const char *at = fields.bytes;
    for (uint64_t count = take_number(&at); count > 0; count--) {
        take_text(&at);
        const char *value = at;
        take_text(&at);
        bytes_copy_few(to, value, (size_t)(at - value));
        to += at - value;
    }
    return to;
}

/* The run becomes as small as its content. */
static void close_last(struct runs *runs, struct sequence_context *context) {
    struct run *run = runs->last.run;
    if (run != NULL && run->references == 1 && run->capacity > run->used) {
        runs->last.run = run_resize(context->heap, run, run->used);
    }
}

static void append_new_run(struct runs *runs, struct sequence_context *context, struct stream_id id,
                           struct span fields) {
    close_last(runs, context);
    struct run *run =
        run_new(context->heap, 2 * VARINT_BYTES_MAX + fields.length + SLACK_BYTES_MIN);
    const char *at = fields.bytes;
    uint64_t count = take_number(&at);
    char *to = varint_write(run->bytes, count);
    for (; count > 0; count--) {
        const char *name = at;
        take_text(&at);
        memcpy(to, name, (size_t)(at - name));
        to += at - name;
        take_text(&at);
    }
    to = write_head(to, before_base(id), id, 0);
    to = write_values(to, fields);
    run->used = (uint32_t)(to - run->bytes);
    run->mark = id;
    ASSERT(run->used <= run->capacity);
    runs_insert(runs, context, runs_length(runs),
                &(struct run_reference){.base = id, .run = run, .count = 1});
}

static bool has_room(const struct runs *runs, const struct entries_limits *limits,
                     struct stream_id id, size_t more_bytes) {
    const struct run_reference *last = &runs->last;
    return last->run != NULL && last->count + last->run->gone < limits->count &&
           last->run->used + more_bytes <= limits->bytes && id.ms - last->base.ms < DISTANCE_MS_MAX;
}

void entries_append(struct runs *runs, struct sequence_context *context,
                    const struct entries_limits *limits, struct stream_id id, struct span fields) {
    size_t more_bytes = HEAD_BYTES_MAX + fields.length;
    if (!has_room(runs, limits, id, more_bytes)) {
        append_new_run(runs, context, id, fields);
        return;
    }
    if (UNLIKELY(runs->last.run->references != 1)) {
        struct run_reference copy;
        runs_change(runs, context, runs->full.count, &copy);
    }
    struct run *run = runs->last.run;
    if (run->capacity < run->used + more_bytes) {
        size_t wanted = run->used + more_bytes + run->used / SLACK_PARTS + SLACK_BYTES_MIN;
        size_t largest = run->used + more_bytes > limits->bytes ? wanted : limits->bytes;
        run = run_resize(context->heap, run, wanted < largest ? wanted : largest);
    }
    char *at = run->bytes + run->used;
    if (has_names_of(run, fields)) {
        at = write_head(at, run->mark, id, 0);
        at = write_values(at, fields);
    } else {
        at = write_head(at, run->mark, id, ENTRY_HAS_NAMES);
        memcpy(at, fields.bytes, fields.length);
        at += fields.length;
    }
    run->used = (uint32_t)(at - run->bytes);
    run->mark = id;
    runs->last.run = run;
    runs->last.count++;
    runs->count++;
}

/* ---- reading ---- */

static void skip_fields(struct entries_reader *reader) {
    uint64_t strings = reader->has_names ? 2 * reader->fields_left : reader->fields_left;
    for (; strings > 0; strings--) {
        take_text(&reader->at);
    }
    reader->fields_left = 0;
}

/* Stands before the first entry of a run. */
static uint32_t enter_run(struct entries_reader *reader) {
    struct run_reference reference;
    runs_get(reader->runs, reader->index, &reference);
    const char *at = reference.run->bytes;
    reader->names_count = take_number(&at);
    reader->names_first = at;
    for (uint64_t i = 0; i < reader->names_count; i++) {
        take_text(&at);
    }
    reader->at = at;
    reader->id = before_base(reference.base);
    reader->has_names = false;
    reader->fields_left = 0;
    return reference.count;
}

/* The fields of the entry whose head was read. */
static inline void begin_fields(struct entries_reader *reader, unsigned flags) {
    reader->has_names = flags != 0;
    reader->head = reader->at;
    reader->fields_count = flags != 0 ? take_number(&reader->at) : reader->names_count;
    reader->fields_left = reader->fields_count;
    reader->names = reader->names_first;
}

static inline void read_entry(struct entries_reader *reader) {
    unsigned flags;
    skip_fields(reader);
    reader->id = take_head(&reader->at, reader->id, &flags);
    begin_fields(reader, flags);
}

/* Notes where the entries of the run are, up to the limit. */
static void note_places(struct entries_reader *reader, struct stream_id up_to) {
    uint32_t count = enter_run(reader);
    reader->left = 0;
    for (uint32_t i = 0; i < count; i++) {
        unsigned flags;
        skip_fields(reader);
        const char *at = reader->at;
        struct stream_id id = take_head(&reader->at, reader->id, &flags);
        if (stream_id_compare(id, up_to) > 0) {
            break;
        }
        reader->places[reader->left++] = (struct entries_place){.id = reader->id, .at = at};
        reader->id = id;
        begin_fields(reader, flags);
    }
}

void entries_open(struct entries_reader *reader, const struct runs *runs, struct stream_id first,
                  struct stream_id last, bool goes_back) {
    reader->runs = runs;
    reader->limit = last;
    reader->goes_back = goes_back;
    reader->left = 0;
    reader->fields_left = 0;
    reader->index = runs_find(runs, first);
    if (runs_length(runs) == 0) {
        reader->limit = STREAM_ID_MIN;
        reader->index = 0;
    } else if (goes_back) {
        note_places(reader, first);
    } else {
        reader->left = enter_run(reader);
        /* Entries before the first one are passed over; it is read again by entries_next(). */
        while (reader->left > 0) {
            struct stream_id before = reader->id;
            const char *at;
            unsigned flags;
            skip_fields(reader);
            at = reader->at;
            struct stream_id id = take_head(&reader->at, before, &flags);
            if (stream_id_compare(id, first) >= 0) {
                reader->at = at;
                reader->id = before;
                break;
            }
            reader->id = id;
            begin_fields(reader, flags);
            reader->left--;
        }
    }
}

static bool next_back(struct entries_reader *reader) {
    while (reader->left == 0) {
        if (reader->index == 0) {
            return false;
        }
        reader->index--;
        note_places(reader, STREAM_ID_MAX);
    }
    const struct entries_place *place = &reader->places[--reader->left];
    reader->id = place->id;
    reader->at = place->at;
    reader->fields_left = 0;
    read_entry(reader);
    return stream_id_compare(reader->id, reader->limit) >= 0;
}

bool entries_next(struct entries_reader *reader) {
    if (reader->goes_back) {
        return runs_length(reader->runs) != 0 && next_back(reader);
    }
    while (reader->left == 0) {
        if (reader->index + 1 >= runs_length(reader->runs)) {
            return false;
        }
        reader->index++;
        reader->left = enter_run(reader);
    }
    reader->left--;
    read_entry(reader);
    return stream_id_compare(reader->id, reader->limit) <= 0;
}

bool entries_field(struct entries_reader *reader, struct span *name, struct span *value) {
    if (reader->fields_left == 0) {
        return false;
    }
    reader->fields_left--;
    *name = take_text(reader->has_names ? &reader->at : &reader->names);
    *value = take_text(&reader->at);
    return true;
}

void entries_fields(struct entries_reader *reader, struct buffer *fields) {
    struct span name;
    struct span value;
    stream_fields_begin(fields, reader->fields_count);
    while (entries_field(reader, &name, &value)) {
        stream_fields_add(fields, name);
        stream_fields_add(fields, value);
    }
}

void entries_open_run(struct entries_reader *reader, const struct runs *runs, uint64_t index) {
    reader->runs = runs;
    reader->limit = STREAM_ID_MAX;
    reader->goes_back = false;
    reader->index = index;
    reader->left = enter_run(reader);
}

bool entries_first(const struct runs *runs, struct stream_id *id) {
    struct entries_reader reader;
    if (runs->count == 0) {
        return false;
    }
    entries_open_run(&reader, runs, 0);
    entries_next(&reader);
    *id = reader.id;
    return true;
}

bool entries_last(const struct runs *runs, struct stream_id *id) {
    struct run_reference last;
    if (runs->count == 0) {
        return false;
    }
    runs_get(runs, runs_length(runs) - 1, &last);
    *id = last.run->mark;
    return true;
}

bool entries_has(const struct runs *runs, struct stream_id id) {
    struct entries_reader reader;
    entries_open(&reader, runs, id, id, false);
    return entries_next(&reader);
}

/* ---- removing ---- */

/* Entries of a run from one place on, to be written into another run. */
struct part {
    uint32_t first;
    uint32_t count;
};

/* Appends entries of the run, whose names are the same, behind the id. */
static void copy_part(struct run *to, const struct runs *runs, uint64_t index,
                      const struct part *part) {
    struct entries_reader reader;
    entries_open_run(&reader, runs, index);
    for (uint32_t i = 0; i < part->first + part->count; i++) {
        bool is_there = entries_next(&reader);
        ASSERT(is_there);
        const char *fields = reader.head;
        skip_fields(&reader);
        if (i < part->first) {
            continue;
        }
        char *at = to->bytes + to->used;
        at = write_head(at, to->mark, reader.id, reader.has_names ? ENTRY_HAS_NAMES : 0);
        memcpy(at, fields, (size_t)(reader.at - fields));
        at += reader.at - fields;
        to->used = (uint32_t)(at - to->bytes);
        to->mark = reader.id;
    }
}

/* Takes some entries out of a run, in which others stay. */
static void cut_out(struct runs *runs, struct sequence_context *context, uint64_t index,
                    const struct part *gone) {
    struct run_reference reference;
    struct entries_reader reader;
    runs_get(runs, index, &reference);
    const struct run *from = reference.run;
    entries_open_run(&reader, runs, index);
    size_t names = (size_t)(reader.at - from->bytes);
    /* The distance to the next entry grows by what goes. */
    struct run *to = run_new(context->heap, from->used + HEAD_BYTES_MAX);
    memcpy(to->bytes, from->bytes, names);
    to->used = (uint32_t)names;
    to->mark = before_base(reference.base);
    copy_part(to, runs, index, &(struct part){.first = 0, .count = gone->first});
    uint32_t behind = gone->first + gone->count;
    copy_part(to, runs, index, &(struct part){.first = behind, .count = reference.count - behind});
    to->gone = (uint16_t)(from->gone + gone->count);
    reference.run = index == runs->full.count ? to : run_resize(context->heap, to, to->used);
    reference.count -= gone->count;
    runs_replace(runs, context, index, &reference);
}

bool entries_delete(struct runs *runs, struct sequence_context *context, struct stream_id id) {
    struct entries_reader reader;
    struct run_reference reference;
    entries_open(&reader, runs, id, id, false);
    if (!entries_next(&reader)) {
        return false;
    }
    runs_get(runs, reader.index, &reference);
    if (reference.count == 1) {
        runs_remove(runs, context, reader.index, 1, NULL);
    } else {
        cut_out(runs, context, reader.index,
                &(struct part){.first = reference.count - reader.left - 1, .count = 1});
    }
    return true;
}

void entries_trim(struct runs *runs, struct sequence_context *context, uint64_t count,
                  struct runs *removed) {
    uint64_t skipped;
    ASSERT(count <= runs->count);
    uint64_t whole = runs_within(runs, count, &skipped);
    runs_remove(runs, context, 0, whole, removed);
    if (skipped < count) {
        cut_out(runs, context, 0, &(struct part){.first = 0, .count = (uint32_t)(count - skipped)});
    }
}
