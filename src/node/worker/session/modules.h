/* The modules of Redis whose types are built in here. Some clients look for these names before
 * they use JSON or Bloom filters, so MODULE LIST, HELLO and INFO show them. No state, any thread.
 */
#ifndef TARN_WORKER_MODULES_H
#define TARN_WORKER_MODULES_H

#include "base/buffer.h"
#include "base/protocol/reply.h"

/* Writes the list for MODULE LIST and HELLO. */
void modules_reply(struct reply *reply);
/* Appends the fields of INFO modules. */
void modules_append_info(struct buffer *info);
/* Whether the commands of that group belong to the module in Redis. */
bool module_has_group(struct span module, const char *group);

#endif
