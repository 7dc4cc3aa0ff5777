/* Sorted result: members that a command puts together, of one set or of several, to answer them or
 * to store them as a new sorted set. It has copies of their names, so it outlives the sets.
 *
 *     struct sorted_result result = SORTED_RESULT_EMPTY(call);
 *     sorted_result_add() for each member, which is not in it yet
 *     sorted_result_order(), unless they came in order
 *     sorted_result_reply() or sorted_result_store()
 *     sorted_result_free()
 *
 * If memory runs out, sorted_result_add() writes an error reply and returns false. The result is
 * then neither replied nor stored.
 */
#ifndef TARN_COMMANDS_SORTED_RESULT_H
#define TARN_COMMANDS_SORTED_RESULT_H

#include "core/commands/result_size.h"
#include "core/store/sorted_set/sorted_value.h"

struct sorted_names;

struct sorted_result {
    struct sorted_member *members;
    size_t count;
    size_t capacity;
    struct sorted_names *names; /* where they stand */
    struct working_memory memory;
};

#define SORTED_RESULT_EMPTY(owner) ((struct sorted_result){.memory.call = (owner)})

bool sorted_result_add(struct sorted_result *result, struct span name, double score);
void sorted_result_order(struct sorted_result *result);
void sorted_result_reply(const struct sorted_result *result, struct reply *reply, bool has_scores);
/* The key becomes a sorted set of these members, or goes if there are none; replies the count. */
void sorted_result_store(const struct sorted_result *result, struct call *call, struct span key,
                         enum event event);
void sorted_result_free(struct sorted_result *result);

#endif
