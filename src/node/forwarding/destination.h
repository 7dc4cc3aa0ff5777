/* Destination: where a request of a client that sees one server belongs, by the node's map. The
 * front asks before it sends a request, and the owner asks again before it runs the request.
 *
 *   request                                      destination
 *   about the connection or the node             the front
 *   with keys                                    the shard of its keys
 *   about data, without keys, such as EVAL       the shard of SLOT_ANCHOR
 *   about a whole database, such as DBSIZE       the same
 *   about a spread database                      the only shard, or else a fanout
 *   SCAN                                         the shard of its cursor's slot, or a fanout
 *   an FT command                                the shard of SLOT_ANCHOR, or a fanout
 *   about all nodes or primaries                 the only one, or else a fanout: command_reach.h
 *   EXEC                                         the shard of its queue and of its watched keys
 *   EXEC that reports saves                      first a fanout, which reads the primaries' status
 *
 * Thread: the worker that has the connection. Nothing is changed.
 */
#ifndef TARN_FORWARDING_DESTINATION_H
#define TARN_FORWARDING_DESTINATION_H

#include "node/worker/state/cluster.h"

struct fanout_kind;

enum destination_kind {
    DESTINATION_FRONT,
    DESTINATION_SHARD,
    DESTINATION_FANOUT, /* several nodes are asked: fanout.h */
    DESTINATION_SHARDS, /* several: node/transactions/crossing.h */
};

struct destination {
    enum destination_kind kind;
    uint16_t slot;     /* of SHARD: the first slot that leads there */
    uint16_t shard;    /* of SHARD: that slot's owner, or MAP_NOBODY */
    bool is_at_rest;   /* of SHARD: this node is the primary, and no mark or move is in the way */
    const char *error; /* of SHARDS, if the request is refused */
    const struct fanout_kind *fanout; /* of FANOUT */
};

/* The request's command is known, and its arguments fit. A request that MULTI is going to queue
 * gets the destination that it would have alone. */
struct destination destination_of(const struct worker *worker, const struct connection *connection,
                                  const struct request *request);

/* A number that differs between two maps if the shard's epoch or its slots do. */
int64_t destination_shard_digest(const struct map *map, uint16_t shard);

/* Where a command of a forwarded transaction runs. */
enum queued_place {
    QUEUED_AT_OWNER,
    QUEUED_AT_FRONT, /* it changes or shows the client's own connection */
    QUEUED_AT_BOTH,  /* likewise, and later commands depend on that, as on SELECT or AUTH */
};
enum queued_place destination_of_queued(const struct command_entry *entry);

/* Whether the command is about all keys of a sharded database, or swaps such a database. */
bool destination_needs_all_slots(const struct connection *connection, uint32_t database,
                                 const struct queued_command *command);
/* Whether the command reads keys that it does not name, and that may be on any shard: SORT with a
 * pattern. */
bool destination_finds_keys(const struct connection *connection, uint32_t database,
                            const struct queued_command *command);

static inline bool destination_is_watch(const struct command_entry *entry) {
    return (entry->command->flags & COMMAND_BY_KEYS) != 0 &&
           (entry->command->rules & RULE_NEVER_QUEUED) != 0;
}

#endif
