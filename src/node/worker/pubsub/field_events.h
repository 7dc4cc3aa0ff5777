/* Field events: keyspace events that name the fields of a hash, the "subkey notifications" of
 * Redis 8.8. A list of fields is "LENGTH:NAME" for each, with commas between them.
 *
 *   LETTER  CHANNEL                            TEXT
 *   S       __subkeyspace@DB__:KEY             EVENT|FIELDS
 *   T       __subkeyevent@DB__:EVENT           LENGTH:KEY|FIELDS
 *   I       __subkeyspaceitem@DB__:KEY\nFIELD  EVENT; none for a key with a newline
 *   V       __subkeyspaceevent@DB__:EVENT|KEY  FIELDS
 *
 * The fields are collected from a command's effects, the last of which carries the event. So a
 * replica tells the same as its primary. Thread: the worker's, or who makes it stand still.
 */
#ifndef TARN_WORKER_FIELD_EVENTS_H
#define TARN_WORKER_FIELD_EVENTS_H

#include "core/commands/call.h"

struct worker;

/* Zeros at first. */
struct field_events {
    /* HSET may delete expired fields between those that it sets: so there are two lists. */
    struct field_list {
        struct buffer key;
        struct buffer fields;
        bool is_told; /* the next field begins a new list */
    } deleted, changed;
};

void field_events_free(struct field_events *events);

/* Notes the field that the effect has changed. */
void field_events_note(struct field_events *events, const struct effect *effect, struct span key);
/* Publishes an event of a hash with the fields that were noted for it. */
void field_events_publish(struct field_events *events, struct worker *worker,
                          const struct call *call, enum event event, struct span key);

#endif
