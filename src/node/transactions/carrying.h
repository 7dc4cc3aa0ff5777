/* Carrying: plans the commands that take data from one shard to another, such as RENAME, LMOVE and
 * SUNIONSTORE. The front pins all keys of the request, and looks at them. Then:
 *
 *   command                            look                      part
 *   BLPOP, LMPOP, BZPOPMIN, ZMPOP ...  which keys exist          the command, on the first of them
 *   XREAD, XREADGROUP                  last ids, and the group   the command, for each stream alone
 *   any other                          a view of each key        its effects in the scratch
 *
 * A view has only what the command needs (core/commands/keyspace/carriage.h). So LMOVE takes one
 * element along, whatever the lists' lengths are. A key that MULTI has written before is copied
 * whole, unless only such moves name the key. Those earlier commands run in the scratch, too. All
 * views together are at most cluster-copy-limit. SORT with patterns finds its keys while it runs,
 * so it takes further looks. So do some of the commands in narrowing.h.
 *
 * Lifecycle: carrying_new(); carrying_step() whenever the shards have answered; carrying_free().
 * Thread: the connection's home.
 */
#ifndef TARN_TRANSACTIONS_CARRYING_H
#define TARN_TRANSACTIONS_CARRYING_H

#include "node/transactions/plan.h"

struct carrying;

/* Adds commands to the plan's parts that name all keys for PIN. May set plan.error. */
struct carrying *carrying_new(struct plan *plan);
void carrying_free(struct carrying *carrying); /* NULL is allowed */

enum carrying_outcome {
    CARRYING_LOOKS,   /* the parts are reads, for LOOK. Some may be empty */
    CARRYING_IS_DONE, /* the parts are final */
    CARRYING_REFUSES, /* plan.error says why */
};

/* Takes the answers to the last look, if there was one, and plans the next round. */
enum carrying_outcome carrying_step(struct carrying *carrying);

/* The last ids that the look has found, for a request that is one XREAD or XREADGROUP: a text and a
 * zero for each key. */
struct span carrying_marks(const struct carrying *carrying);
/* For such a request that has waited: these ids from its first try stand for "$". */
void carrying_set_first_marks(struct carrying *carrying, struct span marks);

#endif
