/* Step words: what a front or a resolver says to a shard in a transaction over shards. They are
 * words of a tunnel (node/forwarding/tunnel_words.h).
 *
 *   WORD   ARGUMENTS      REPLY  MEANING
 *   part   0 or 1         no     begins a queue, in place of any other. The commands that follow
 *                                join it, without a reply and without a check of the user. With 0,
 *                                the client's watched keys are put aside until the part has ended
 *   as     user           no     the part's scripts run with this user's rights. A limited user's
 *                                record begins with this word, for the resolver: part_rights.h
 *   exec   step, two more yes    runs a step with that queue, as EXEC would: locks, gates and all
 *   keep                  yes    "+OK" when all that the log has now is kept. Ends DECIDE's pin
 *   carry-await ...       yes    the command of core/commands/keyspace/carriage.h
 *   unpin                 no     ends the pin, the queue and the watched keys
 *
 * The steps. Arguments that a step does not use are empty. A step that needs a pin or a record
 * answers nil if that is gone, and does nothing.
 *
 *   STEP     FIRST   SECOND  REPLY              WHAT THE SHARD DOES
 *   read     -       -       the queue's        watches the queue's keys, and runs the queue
 *   check    -       -       +OK, or nil        waits for pins on the watched keys, and compares
 *   pin      origin  -       id, count of       admits the queue, checks the watched keys, and pins
 *                            slots (2); or nil  the slots of both. The queue stays
 *   look     -       -       the queue's        runs the queue. The pin stays
 *   run      -       -       the queue's        runs the queue, and unpins
 *   prepare  id      -       +OK                logs the queue as a record. The queue stays
 *   decide   id      shards  the queue's        runs the queue, and logs the decision with it
 *   commit   id      slot    the queue's        runs the queue, deletes the record, and unpins
 *   abort    id      slot    +OK                deletes the record
 *   list     -       -       entries            lists parts without a tunnel, and decisions
 *   ask      ids     shard   a verdict for each id, then the ids of all of the shard's own parts
 *   forget   ids     -       +OK                deletes decisions
 *
 * `origin` is empty, or the name of the client's command for the notes in the WAL.
 * `slot` is that of the record, in 2 bytes. The tunnel that has prepared a part need not name it.
 * `prepare` answers nil unless the map has the id's shard and epoch, `decide` if the map lacks one
 * of the shards, and `ask` if the node is in another shard. The ids of `ask` may be followed by the
 * shard's tenure (core/transactions/step.h). A reply that is not the queue's, +OK or nil is one
 * bulk string. An entry of `list`:
 *
 *   OFFSET  SIZE  MEANING
 *   0       39    name of the record (core/transactions/promise.h)
 *   39      2     its slot
 *   41      8     length of its value, which follows
 */
#ifndef TARN_TRANSACTIONS_STEP_WORDS_H
#define TARN_TRANSACTIONS_STEP_WORDS_H

#include "core/transactions/step.h"

#define TUNNEL_PART "part"
#define TUNNEL_AS "as"
#define TUNNEL_EXEC "exec"
#define TUNNEL_KEEP "keep"
#define TUNNEL_UNPIN "unpin"

#define STEP_ARGS 3 /* of `exec` */

#endif
