/* Bloom request: what the BF commands read from their arguments and from the server's options.
 * A function that returns false or NULL has written the error reply.
 */
#ifndef TARN_COMMANDS_BLOOM_REQUEST_H
#define TARN_COMMANDS_BLOOM_REQUEST_H

#include "core/commands/command.h"
#include "core/store/bloom/bloom_value.h"

#define BLOOM_NOT_FOUND "ERR not found"

/* Fields that the BF commands share in the command table. */
#define BLOOM_WRITING_ROW .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_INSERT), .group = "bf"
#define BLOOM_READING_ROW .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS), .group = "bf"

/* The filter to create if the key is missing. */
struct bloom_request {
    struct bloom_settings settings;
    int64_t capacity;
    int64_t scale_to;    /* VALIDATESCALETO, or 0 */
    uint32_t first_item; /* of BF.INSERT: index of the argument */
    bool may_create;
};

/* Returns the request for a filter with the server's defaults. */
struct bloom_request bloom_request_default(const struct call *call);
bool bloom_request_of_reserve(struct call *call, struct bloom_request *request);
bool bloom_request_of_insert(struct call *call, struct bloom_request *request);

/* Returns the size that this call may give a filter. */
uint64_t bloom_bytes_max(const struct call *call);
/* Replies why a layer was refused. `start` begins the error, except for BLOOM_FULL. */
void bloom_reply_refusal(struct call *call, const char *start, enum bloom_sizing sizing);
/* Returns the filter that the first argument names, for reading. */
struct bloom *bloom_read_existing(struct call *call);

#endif
