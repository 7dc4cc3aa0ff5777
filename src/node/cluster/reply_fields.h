/* Writes the pairs of a map reply, for the subcommands of CLUSTER. */
#ifndef TARN_CLUSTER_REPLY_FIELDS_H
#define TARN_CLUSTER_REPLY_FIELDS_H

#include "base/protocol/reply.h"

static inline void reply_text_field(struct reply *reply, const char *name, const char *text) {
    reply_bulk_string(reply, name);
    reply_bulk_string(reply, text);
}

static inline void reply_number_field(struct reply *reply, const char *name, uint64_t number) {
    reply_bulk_string(reply, name);
    reply_integer(reply, (int64_t)number);
}

#endif
