/* Handed on: the commands that a redis-server hands on to its replicas and its append only file,
 * as far as they are no plain writes. From Redis 2.6 to 8.8 and Valkey up to 9.1:
 *
 *   PFCOUNT                     it has kept the count in the HyperLogLog
 *   EVAL, EVALSHA, SCRIPT       up to Redis 6.2. Later versions hand on what a script has written
 *   FUNCTION                    changes of libraries
 *   TRIMSLOTS, CLUSTER FLUSHSLOT   the keys of slots that a node of a cluster has given away
 *   CLUSTER SYNCSLOTS           how far slots have moved. The keys in them come by other commands
 *   FT.CREATE, FT._CREATEIFNX, ... changes of search indexes
 *
 * A command that Tarn lacks may be skipped only if it concerns data that Tarn lacks too. Skipping
 * any other command, such as ZMOVE, would leave a wrong value in an imported key.
 *
 * Pure questions about arguments; core/execute/importer.h carries out the answers.
 */
#ifndef TARN_EXECUTE_HANDED_ON_H
#define TARN_EXECUTE_HANDED_ON_H

#include "base/span.h"

#include <stdint.h>

enum handed_on {
    HANDED_ON_WRITE, /* all others: a command that writes, or one that is not known here */
    HANDED_ON_READ,  /* a command that reads, and changes how the value is kept */
    HANDED_ON_SCRIPT,
    HANDED_ON_LIBRARY,
    HANDED_ON_TRIMMED_SLOTS,
    HANDED_ON_INDEX_CREATED, /* the first argument is the name, as for the next kind */
    HANDED_ON_INDEX_DROPPED,
    HANDED_ON_INDEX_UNNAMED, /* Valkey's internal command that creates or drops an index */
    HANDED_ON_LEFT_OUT,      /* no data here depends on it */
    HANDED_ON_SKIPPED,       /* unsupported; the importer decides on this, at the user's request */
};

/* State of a newer server that Tarn leaves out of a copy, because no data is lost without it. A set
 * of bits. */
enum left_out {
    LEFT_OUT_SLOT_MOVES = 1 << 0,
    LEFT_OUT_MODULE_RECORDS = 1 << 1, /* empty ones, in an RDB file */
};

/* Tells how to treat a command from the log or stream of a redis-server. If the command is left
 * out, its bit of enum left_out is set in *left_out. */
enum handed_on handed_on_kind(const struct span *args, uint32_t args_count, unsigned *left_out);

/* Tells how to treat a command of a search module. SKIPPED: it may also delete keys. WRITE: the
 * command does not define indexes. */
enum handed_on handed_on_index_kind(const struct span *args, uint32_t args_count);

/* Tells whether an unknown command of this name belongs to a module or type that Tarn lacks. */
bool handed_on_may_be_skipped(struct span name);

/* A line for the log. bit: one of enum left_out. */
const char *left_out_text(unsigned bit);

/* TRIMSLOTS RANGES 1 100 200, or CLUSTER FLUSHSLOT 100: the range of this number, from 0 on. False:
 * there is none, or the arguments are wrong. */
bool trimmed_slots_range(const struct span *args, uint32_t args_count, uint32_t number,
                         uint16_t range[2]);

#endif
