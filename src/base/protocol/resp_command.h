/* A command as a client sends it: an array of bulk strings.
 *
 * resp_command_append() writes a whole command. Where the arguments come one by one,
 * resp_command_begin() says how many there are, and each follows by resp_command_argument().
 */
#ifndef TARN_PROTOCOL_RESP_COMMAND_H
#define TARN_PROTOCOL_RESP_COMMAND_H

#include "base/buffer.h"

void resp_command_append(struct buffer *buffer, const struct span *args, size_t args_count);

void resp_command_begin(struct buffer *buffer, size_t args_count);
void resp_command_argument(struct buffer *buffer, struct span argument);
/* Only what stands before an argument of `length` bytes: the caller sends those, and CR LF. */
void resp_command_argument_head(struct buffer *buffer, size_t length);

#endif
