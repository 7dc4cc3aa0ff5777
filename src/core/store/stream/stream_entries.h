/* The entries of a stream, packed into runs (stream_runs.h). The names of the first entry's fields
 * stand once in a run; an entry with the same ones has its values alone.
 *
 *   run    count of fields, names                            varints, strings
 *          entry, entry, entry ...
 *   entry  milliseconds since the entry before << 2 | flags  varint
 *          [sequence]                                        varint, with ENTRY_HAS_SEQUENCE
 *          values; or count, name, value, name, value ...    with ENTRY_HAS_NAMES
 *
 * A string is a varint length and its bytes. In the same millisecond the sequence counts from one
 * above that of the entry before, else from 0; without the flag it is that. The first entry follows
 * the run's base.
 *
 * Outside of runs an entry's fields are one span: count, name, value, name, value ... Thread: the
 * store's.
 */
#ifndef TARN_STORE_STREAM_ENTRIES_H
#define TARN_STORE_STREAM_ENTRIES_H

#include "base/buffer.h"
#include "core/store/stream/stream_runs.h"

/* As in Redis, of all strings of an entry together. */
#define STREAM_ENTRY_BYTES_MAX ((size_t)1 << 30)
/* A run takes no more entries than this, whatever the options say. */
#define STREAM_RUN_ENTRIES_MAX 256

/* Limits of a run. */
struct entries_limits {
    size_t bytes;
    uint32_t count;
};

/* The span is such fields: for bytes from outside. */
bool stream_fields_are_valid(struct span fields);
/* Begins fields in the buffer, and adds to them. */
void stream_fields_begin(struct buffer *fields, uint64_t count);
void stream_fields_add(struct buffer *fields, struct span text);

/* Adds an entry, whose id is above all others. */
void entries_append(struct runs *runs, struct sequence_context *context,
                    const struct entries_limits *limits, struct stream_id id, struct span fields);
/* True: the entry was there. */
bool entries_delete(struct runs *runs, struct sequence_context *context, struct stream_id id);
/* Removes so many entries from the front. What is not freed at once goes to `removed`. */
void entries_trim(struct runs *runs, struct sequence_context *context, uint64_t count,
                  struct runs *removed);

/* ---- reading ---- */

/* Goes through entries in either direction. Lives no longer than the runs stay as they are.
 *
 *     entries_open(&reader, runs, first, last, goes_back)
 *     while (entries_next(&reader)) {
 *         ... reader.id, reader.fields_count
 *         while (entries_field(&reader, &name, &value)) ...        optional
 *     }
 */
struct entries_reader {
    struct stream_id id;   /* of the entry */
    uint64_t fields_count; /* likewise */
    bool has_names;        /* its fields have names of their own, not those of the run */
    uint32_t left;         /* entries of the run behind this one, or before it */
    const char *names_first;
    uint64_t names_count; /* of the run */

    /* The rest is private. */
    const struct runs *runs;
    struct stream_id limit; /* the last id to come */
    uint64_t index;         /* of the run */
    bool goes_back;
    uint64_t fields_left; /* not yet read */
    const char *at;       /* what is read next of the entry */
    const char *head;     /* where the entry's fields begin */
    const char *names;    /* the next name in the run's own */
    struct entries_place {
        struct stream_id id;
        const char *at;
    } places[STREAM_RUN_ENTRIES_MAX]; /* entries of the run, for who goes back */
};

/* Entries from the first to the last id, or the other way round if it goes back; both count. */
void entries_open(struct entries_reader *reader, const struct runs *runs, struct stream_id first,
                  struct stream_id last, bool goes_back);
bool entries_next(struct entries_reader *reader);
bool entries_field(struct entries_reader *reader, struct span *name, struct span *value);
/* Takes a string of what a reader points at: names_count of them begin at names_first. */
struct span entries_take_text(const char **at);
/* Appends the entry's fields as one span. */
void entries_fields(struct entries_reader *reader, struct buffer *fields);

/* The smallest or largest id that there is. False: there are no entries. */
bool entries_first(const struct runs *runs, struct stream_id *id);
bool entries_last(const struct runs *runs, struct stream_id *id);
bool entries_has(const struct runs *runs, struct stream_id id);

/* Goes through the entries of one run alone. */
void entries_open_run(struct entries_reader *reader, const struct runs *runs, uint64_t index);

#endif
