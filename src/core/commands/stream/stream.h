/* Commands on streams; what several of their files share.
 */
#ifndef TARN_COMMANDS_STREAM_H
#define TARN_COMMANDS_STREAM_H

#include "core/commands/command.h"
#include "core/commands/stream/stream_effects.h"

extern const struct command stream_commands[];
extern const struct command stream_delete_commands[];
extern const struct command stream_range_commands[];
extern const struct command stream_read_commands[];
extern const struct command stream_group_commands[];
extern const struct command stream_claim_commands[];
extern const struct command stream_info_commands[];
extern const struct command stream_idempotence_commands[];
extern const struct command stream_release_commands[];

/* ---- ids in arguments ---- */

/* Parses "ms" or "ms-sequence"; without a sequence it is `missing`. */
bool stream_parse_id(struct span text, uint64_t missing, struct stream_id *id);
/* The same of argument i. False: the reply says that it is no id. */
bool stream_argument_id(struct call *call, uint32_t i, uint64_t missing, struct stream_id *id);
void stream_reply_bad_id(struct call *call);

/* The first id that counts, in argument i: "-", "+", an id, or "(" and one that does not count.
 * False: the reply says what is wrong. */
bool stream_argument_first(struct call *call, uint32_t i, struct stream_id *first);
/* The same of two ends. */
struct stream_range {
    struct stream_id first;
    struct stream_id last;
};
bool stream_arguments_range(struct call *call, uint32_t first, uint32_t last,
                            struct stream_range *range);

/* ---- finding ---- */

/* The stream at the key, or NULL. False: it has another type, and the reply says so. */
bool stream_read_at(struct call *call, struct span key, const struct stream_value **stream);
/* The group of arguments 1 (key) and 2. NULL: the reply is the error NOGROUP or WRONGTYPE. */
struct stream_group *stream_find_group_at(struct call *call, struct place *place);
static inline struct stream_value *stream_at_place(struct place *place) {
    struct entry *entry = place_entry(place);
    return entry == NULL ? NULL : stream_of(entry);
}

/* The error NOGROUP for arguments 1 and 2. */
void stream_reply_no_group(struct call *call);

/* ---- replies ---- */

void stream_reply_id(struct reply *reply, struct stream_id id);
/* Array of id and fields. */
void stream_reply_entry(struct reply *reply, struct entries_reader *reader);
/* Up to so many entries as an array; UINT64_MAX: all. */
void stream_reply_entries(struct reply *reply, const struct stream_value *stream,
                          const struct stream_range *range, uint64_t count, bool goes_back);

/* ---- effects ---- */

/* The group has this last id and so many entries read from now on. */
void stream_emit_group(struct call *call, struct place *place, enum effect_kind kind,
                       enum event event, struct span group, struct stream_id last_id,
                       int64_t entries_read);
/* The consumer of a group, made if there is none. NULL: the reply says that there are too many. */
struct stream_consumer *stream_consumer_for(struct call *call, struct place *place,
                                            struct stream_group *group, struct span name);
/* The consumer has asked now, whether it got something or not: it is not idle any more. */
void stream_consumer_asked(struct call *call, struct place *place, const struct stream_group *group,
                           struct stream_consumer *consumer);
/* It has asked now, and got entries, maybe some that it had already: it is active. */
void stream_consumer_got(struct call *call, struct place *place, const struct stream_group *group,
                         const struct stream_consumer *consumer);
/* Ids with the same time and count of deliveries become one effect. */
struct stream_deliveries {
    struct call *call;
    struct place *place;
    struct span group;
    struct span consumer;
    struct stream_effect_ids ids;
    int64_t time_ms;
    uint64_t count;
};
void stream_deliveries_add(struct stream_deliveries *deliveries, const struct pending *pending);
void stream_deliveries_end(struct stream_deliveries *deliveries);
/* Ids that are not pending any more. Answers how many were. */
int64_t stream_emit_acknowledge(struct call *call, struct place *place, struct span group,
                                struct stream_effect_ids *ids);

/* Adds one to a delivery count, unless it is INT64_MAX, which XNACK FATAL sets. */
static inline uint64_t stream_count_delivery(uint64_t count) {
    return count + (count < INT64_MAX);
}

/* ---- XADD IDMP and IDMPAUTO: stream_idempotence.c ---- */

struct stream_message {
    struct produced produced;          /* producer.length 0: XADD has neither option */
    char digest[2 * sizeof(uint64_t)]; /* IDMPAUTO: the name */
};

/* Takes one of the options at argument *i, with what belongs to it. False: there is none, or the
 * reply says what is wrong. */
bool stream_parse_message(struct call *call, uint32_t *i, struct stream_message *message);
/* Whether the entry is to be added. False: the reply is the id that the same message got before, or
 * an error. first_field: the argument at which the entry's fields begin. */
bool stream_admit_message(struct call *call, struct place *place, struct stream_message *message,
                          uint32_t first_field);
/* The stream at place remembers the message. There is room for its producer. */
void stream_remember(struct call *call, struct place *place, const struct produced *produced);
/* Forgets old messages of a few producers. The stream has producers. */
void stream_sweep_producers(struct call *call, struct place *place);
/* Continues the pass of active expiry over a stream that has producers, for about work_max
 * producers and messages. At the end of the pass, schedules the next one. */
void stream_expire_producers(struct call *call, struct place *place, uint64_t work_max);
/* How many of the producer's oldest messages are older than the stream's duration. */
uint64_t stream_count_old(const struct call *call, const struct producers *producers,
                          const struct producer *producer);

/* ---- trimming: stream_trim.c ---- */

/* Options KEEPREF, DELREF and ACKED: the pending ids of entries that are deleted. */
enum stream_references { REFERENCES_KEPT, REFERENCES_DELETED, REFERENCES_ACKED };

struct stream_trim {
    enum { TRIM_NONE, TRIM_LENGTH, TRIM_ID } strategy;
    bool is_approximate;
    bool has_limit;
    uint64_t length_max;
    struct stream_id id_min;
    uint64_t limit; /* entries that may go; 0: no limit */
    enum stream_references references;
};

/* KEEPREF, DELREF or ACKED. */
bool stream_parse_references(struct span word, enum stream_references *references);
/* Takes an option of trimming at argument *i, with what belongs to it. False: there is none, or the
 * reply says what is wrong. */
bool stream_parse_trim(struct call *call, uint32_t *i, struct stream_trim *trim);
/* The options fit together. False: the reply says what is wrong. */
bool stream_check_trim(struct call *call, struct stream_trim *trim);
/* Answers how many entries went. */
uint64_t stream_run_trim(struct call *call, struct place *place, const struct stream_trim *trim);

/* ---- deleting: stream_delete.c ---- */

enum stream_deletion { DELETION_MISSING = -1, DELETION_DONE = 1, DELETION_REFUSED = 2 };

/* A group has the entry pending, or has not read it yet. */
bool stream_is_needed(const struct stream_value *stream, struct stream_id id);
/* Without an event. */
enum stream_deletion stream_run_delete(struct call *call, struct place *place, struct stream_id id,
                                       enum stream_references references);

#define STREAM_TOO_MANY_CONSUMERS "ERR the consumer group has too many consumers"

/* Returns whether a group, consumer or producer can be added to `count` existing ones. If not,
 * replies with the error. */
static inline bool stream_admits_name(struct call *call, uint32_t count, const char *error) {
    if (count == STREAM_NAMES_MAX) {
        reply_error(call->reply, error);
    }
    return count < STREAM_NAMES_MAX;
}

#endif
