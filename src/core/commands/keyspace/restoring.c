#include "core/commands/keyspace/restoring.h"

#include "base/hash/crc64.h"
#include "base/headroom.h"
#include "core/store/payload/dump_footer.h"
#include "core/store/payload/hash_template.h"

void restoring_init(struct restoring *restoring, int64_t now_ms) {
    /* The decoding is left out: it is large, and most payloads need none. */
    restoring->begun_ms = now_ms;
    restoring->is_of_primary = false;
    restoring->is_unfinished = false;
    restoring->checked_bytes = 0;
    restoring->crc = CRC64_EMPTY;
    restoring->is_decoding = false;
    restoring->translated = BUFFER_EMPTY;
    restoring->content = VALUE_CONTENT_EMPTY;
}

/* Adds the next piece of the payload to the checksum. True: that was the last one. */
static bool check_piece(struct restoring *restoring, struct span payload) {
    size_t left = payload.length - restoring->checked_bytes;
    size_t length = left < RESTORING_CHECKED_BYTES ? left : RESTORING_CHECKED_BYTES;
    restoring->crc =
        crc64_add(restoring->crc, span_of(payload.bytes + restoring->checked_bytes, length));
    restoring->checked_bytes += length;
    return length == left;
}

/* Reads the version, and verifies the checksum. Redis 8 accepts a zero checksum from any client,
 * but omits it only in its replication stream and AOF. So a client may omit it only for the payload
 * of HIMPORT SET, which migration tools relay from that stream. */
static bool read_footer(struct restoring *restoring, struct span dumped) {
    const char *footer = dumped.bytes + restoring->payload.length;
    if (dump_footer_read(footer, restoring->crc, &restoring->version)) {
        return true;
    }
    const bool has_template = rdb_version_has_templates(restoring->version) &&
                              rdb_type_has_template((uint8_t)dumped.bytes[0]);
    return (restoring->is_of_primary || has_template) && dump_footer_lacks_checksum(footer);
}

/* Begins to decode the payload. A string or a single pack is decoded at once. */
static enum value_decode_status begin(struct restoring *restoring, struct store *store) {
    enum value_decode_status status =
        value_translate(&restoring->payload, restoring->version, &restoring->translated);
    if (status != VALUE_DECODED) {
        return status;
    }
    if (!restoring->is_of_primary && !headroom_has_pages(restoring->payload.length)) {
        return VALUE_NO_MEMORY;
    }
    restoring->is_decoding = value_decode_begin(store, restoring->payload, &restoring->decoding);
    return restoring->is_decoding ? VALUE_DECODED
                                  : value_decode(store, restoring->payload, &restoring->content);
}

enum restoring_status restoring_step(struct restoring *restoring, struct store *store,
                                     struct span dumped, enum value_decode_status *decoded) {
    if (dumped.length < DUMP_FOOTER_BYTES) {
        return RESTORING_WRONG_FOOTER;
    }
    if (!restoring->is_decoding) {
        restoring->payload = span_of(dumped.bytes, dumped.length - DUMP_FOOTER_BYTES);
        if (!check_piece(restoring, restoring->payload)) {
            return RESTORING_UNFINISHED;
        }
        if (!read_footer(restoring, dumped)) {
            return RESTORING_WRONG_FOOTER;
        }
        *decoded = begin(restoring, store);
    }
    if (restoring->is_decoding) {
        if (!decoding_step(&restoring->decoding)) {
            /* A value can be many times as large as its payload. */
            if (!restoring->is_of_primary && !headroom_has_pages(2 * HEADROOM_SMALL_BYTES)) {
                restoring->decoding.status = VALUE_NO_MEMORY;
            }
            return RESTORING_UNFINISHED;
        }
        restoring->is_decoding = false;
        *decoded = decoding_finish(&restoring->decoding, &restoring->content);
    }
    return RESTORING_OVER;
}

void restoring_end(struct restoring *restoring, struct store *store) {
    if (restoring->is_decoding) {
        decoding_drop(&restoring->decoding);
    }
    value_content_free(store, &restoring->content);
    buffer_free(&restoring->translated);
}
