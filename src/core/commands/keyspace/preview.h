/* Preview: runs a write command where its large input is, without changing anything. A cross-shard
 * transaction then transfers the result instead of the input.
 *
 *   command                                        result
 *   ZRANGESTORE, SORT and GEO searches that store  the collection for the destination
 *   JSON.MSET of one key                           none: the preview only finds errors
 *
 * A request is a sequence of strings, each preceded by its length as a varint: the command's name
 * and its arguments. An answer has these fields:
 *
 *   string   the command's error reply, or nothing
 *   varint   the keyspace event of storing the result
 *   rest     the effect that puts the result at the source key, unless the result is empty
 */
#ifndef TARN_COMMANDS_PREVIEW_H
#define TARN_COMMANDS_PREVIEW_H

#include "core/commands/command.h"

/* ---- on the coordinator ---- */

/* Returns the index of the source key of a command that can be previewed, or else 0. */
uint32_t preview_source_of(const struct command *row, const struct span *args, uint32_t args_count);

/* Stores a result that has been loaded, and replies with its size. The arguments are the source
 * key, the destination key, and the event as one byte. */
extern const struct command preview_store_command;

/* ---- on the shard of the source key ---- */

/* Runs the request, and appends the answer. Returns false if the request is invalid, or its result
 * has more than `bytes_max` bytes. */
bool preview_run(const struct call *call, const struct place *source, struct span request,
                 size_t bytes_max, struct buffer *answer);

/* For a call with is_preview: returns the slot in whose store the result must be built. */
uint16_t preview_slot(const struct call *call);
/* For a call with is_preview: whether a result of this size is allowed. If not, the reply is
 * written, and the command must return. */
bool preview_check_size(struct call *call, size_t bytes);
/* For a call with is_preview: keeps a copy of a result that is not empty. */
void preview_keep(struct call *call, const struct entry *result, enum event event);

#endif
