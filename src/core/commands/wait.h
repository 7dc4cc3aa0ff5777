/* Waiting: what a data command does that finds nothing yet (BLPOP, BLMOVE, XREAD and their like).
 *
 * It looks at its keys, and if none has what it wants, calls call_wait() instead of writing a
 * reply. Later, when one of the keys has become ready, the whole command runs again, until it
 * answers:
 *
 *     for (uint32_t i = 1; i <= count; i++) {
 *         if (call_looks_at(call, i) && pop(call, i)) {
 *             return;
 *         }
 *     }
 *     call_wait(call, &(struct call_wait){
 *         .type = VALUE_LIST, .first_key = 1, .keys_count = count, .timeout_ms = timeout_ms});
 *
 * Rules
 *  1. The command's row has COMMAND_BLOCKING.
 *  2. Of the keys that it waits for, a later run looks at the one that is ready only
 *     (call_looks_at()): the others may belong to workers that go on. All keys that it does not
 *     wait for are there, like BLMOVE's destination. XREAD takes from several keys at once, and
 *     also looks at the others if it can (call_can_look_at()).
 *  3. A later run that goes on waiting has changed nothing.
 */
#ifndef TARN_COMMANDS_WAIT_H
#define TARN_COMMANDS_WAIT_H

#include "core/commands/call.h"

/* What for, and how long. */
struct call_wait {
    enum value_type type; /* a key is ready when it has a value of this type and was changed */
    bool minds_removal;   /* and when it was removed, or has a value of another type: XREADGROUP */
    uint32_t first_key;   /* index of the first argument that is a key to wait for ... */
    uint32_t keys_count;  /* ... and how many they are */
    int64_t timeout_ms;   /* 0: without end; of the first run */
    int64_t again_ms;     /* the command runs again after about so long; 0: only for a ready key */
    uint64_t group_hash;  /* identifies the consumer group of a cross-shard XREADGROUP, or is 0 */
};

/* Of the runs of one COMMAND_BLOCKING command. */
struct call_waiting {
    uint32_t ready_key; /* index of the key that is ready; 0: this is the first run */
    bool sees_all;      /* the owners of all its keys stand still, or it is one of them */
    struct buffer note; /* the command's own: later runs find it (XREAD: what "$" meant) */
    bool is_wanted;     /* the run has called call_wait(), and this is what for */
    struct call_wait wanted;
};

/* The command waits. Where nothing may wait (EXEC, a script) it answers what it would when the time
 * is over: a null array. */
void call_wait(struct call *call, const struct call_wait *wait);

/* False: the command answers at once; for those whose answer then is no null array. */
static inline bool call_may_wait(const struct call *call) {
    return call->waiting != NULL;
}

/* Whether this run is to look at the key in argument i, of those that the command waits for. */
static inline bool call_looks_at(const struct call *call, uint32_t i) {
    return call->waiting == NULL || call->waiting->ready_key == 0 || call->waiting->ready_key == i;
}

/* As call_looks_at(), for a command that answers with several keys, such as XREAD. It also looks at
 * keys that an EXEC has filled together with the ready one, if their owners stand still. */
static inline bool call_can_look_at(const struct call *call, uint32_t i) {
    return call_looks_at(call, i) || call->waiting->sees_all;
}

/* Parses argument i as a timeout in seconds with a fraction, or in milliseconds. False: the reply
 * says what is wrong. */
bool call_timeout_seconds(struct call *call, uint32_t i, int64_t *timeout_ms);
bool call_timeout_ms(struct call *call, uint32_t i, int64_t *timeout_ms);

/* Returns the timeout of a command that waits for keys, without running the command. Its arity must
 * be valid. Returns 0 for other commands, and for a timeout that is absent, invalid or too long to
 * matter. */
int64_t wait_timeout_ms(const struct command *command, const struct span *args,
                        uint32_t args_count);

#endif
