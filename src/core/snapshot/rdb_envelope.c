#include "core/snapshot/rdb_envelope.h"

#include "base/memory.h"

#include <lz4frame.h>

struct rdb_envelope {
    LZ4F_dctx *decoder;
    char output[64 * 1024]; /* Valkey's block size */
};

struct rdb_envelope *rdb_envelope_new(void) {
    struct rdb_envelope *envelope = memory_alloc(sizeof(*envelope));
    if (LZ4F_isError(LZ4F_createDecompressionContext(&envelope->decoder, LZ4F_VERSION))) {
        memory_free(envelope);
        return NULL;
    }
    return envelope;
}

void rdb_envelope_free(struct rdb_envelope *envelope) {
    if (envelope != NULL) {
        LZ4F_freeDecompressionContext(envelope->decoder);
        memory_free(envelope);
    }
}

struct rdb_envelope_output rdb_envelope_read(struct rdb_envelope *envelope, struct span *input) {
    size_t produced = sizeof(envelope->output);
    size_t consumed = input->length;
    const size_t result = LZ4F_decompress(envelope->decoder, envelope->output, &produced,
                                          input->bytes, &consumed, NULL);
    if (LZ4F_isError(result)) {
        return (struct rdb_envelope_output){.error = LZ4F_getErrorName(result)};
    }
    *input = span_of(input->bytes + consumed, input->length - consumed);
    return (struct rdb_envelope_output){.bytes = span_of(envelope->output, produced),
                                        .is_last = result == 0};
}
