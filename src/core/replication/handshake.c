#include "core/replication/handshake.h"

#include "base/hash/hash.h"
#include "base/numbers.h"
#include "base/random.h"

#include <inttypes.h>
#include <stdio.h>

#define DIGITS "0123456789abcdef"

void handshake_nonce_draw(char nonce[HANDSHAKE_NONCE_BYTES]) {
    unsigned char bytes[HANDSHAKE_NONCE_DIGITS];
    random_seed_bytes(bytes, sizeof(bytes));
    for (size_t i = 0; i < HANDSHAKE_NONCE_DIGITS; i++) {
        nonce[i] = DIGITS[bytes[i] & 15];
    }
    nonce[HANDSHAKE_NONCE_DIGITS] = '\0';
}

bool handshake_nonce_is_valid(struct span nonce) {
    for (size_t i = 0; i < nonce.length; i++) {
        if (nonce.bytes[i] == '\0' || strchr(DIGITS, nonce.bytes[i]) == NULL) {
            return false;
        }
    }
    return nonce.length == HANDSHAKE_NONCE_DIGITS;
}

uint64_t handshake_seed(struct span of_replica, struct span of_primary) {
    char both[2 * HANDSHAKE_NONCE_DIGITS];
    ASSERT(of_replica.length == HANDSHAKE_NONCE_DIGITS);
    ASSERT(of_primary.length == HANDSHAKE_NONCE_DIGITS);
    memcpy(both, of_replica.bytes, HANDSHAKE_NONCE_DIGITS);
    memcpy(both + HANDSHAKE_NONCE_DIGITS, of_primary.bytes, HANDSHAKE_NONCE_DIGITS);
    return checksum_bytes(span_of(both, sizeof(both)));
}

/* ---- versions ---- */

const struct handshake_versions handshake_own_versions = {.lowest = MESSAGE_VERSION_LOWEST,
                                                          .highest = MESSAGE_VERSION};

const char *handshake_versions_format(char text[HANDSHAKE_VERSIONS_BYTES],
                                      const struct handshake_versions *versions) {
    int length = snprintf(text, HANDSHAKE_VERSIONS_BYTES, "%" PRIu32, versions->lowest);
    if (versions->highest != versions->lowest) {
        snprintf(text + length, HANDSHAKE_VERSIONS_BYTES - (size_t)length, "-%" PRIu32,
                 versions->highest);
    }
    return text;
}

static bool read_version(struct span text, uint32_t *version) {
    uint64_t number;
    if (!number_parse_unsigned(text, &number) || number == 0 || number > UINT32_MAX) {
        return false;
    }
    *version = (uint32_t)number;
    return true;
}

bool handshake_versions_read(struct span text, struct handshake_versions *versions) {
    const char *dash = text.length == 0 ? NULL : memchr(text.bytes, '-', text.length);
    if (dash == NULL) {
        bool is_read = read_version(text, &versions->lowest);
        versions->highest = versions->lowest;
        return is_read;
    }
    size_t length = (size_t)(dash - text.bytes);
    return read_version(span_of(text.bytes, length), &versions->lowest) &&
           read_version(span_of(dash + 1, text.length - length - 1), &versions->highest) &&
           versions->lowest <= versions->highest;
}

uint32_t handshake_version(const struct handshake_versions *one,
                           const struct handshake_versions *other) {
    uint32_t highest = one->highest < other->highest ? one->highest : other->highest;
    return highest >= one->lowest && highest >= other->lowest ? highest : 0;
}

bool handshake_speaks(uint32_t version) {
    return version >= MESSAGE_VERSION_LOWEST && version <= MESSAGE_VERSION;
}

/* ---- the answer ---- */

void handshake_write_answer(struct buffer *out, const struct handshake_answer *answer) {
    ASSERT(handshake_nonce_is_valid(answer->nonce));
    buffer_format(out, "TARN %" PRIu32 " ", answer->version);
    buffer_append_span(out, answer->nonce);
    buffer_format(out, " %" PRIu32, answer->features);
}

bool handshake_read_answer(struct span text, struct handshake_answer *answer) {
    static const char head[] = "TARN ";
    size_t length = sizeof(head) - 1;
    if (text.length < length || memcmp(text.bytes, head, length) != 0) {
        return false;
    }
    const char *blank = memchr(text.bytes + length, ' ', text.length - length);
    if (blank == NULL) {
        return false;
    }
    size_t end = (size_t)(blank - text.bytes);
    answer->nonce = span_of(blank + 1, text.length - end - 1);
    answer->features = 0;
    if (answer->nonce.length > HANDSHAKE_NONCE_DIGITS) {
        const char *rest = answer->nonce.bytes + HANDSHAKE_NONCE_DIGITS;
        const struct span level =
            span_of(rest + 1, answer->nonce.length - (HANDSHAKE_NONCE_DIGITS + 1));
        if (rest[0] != ' ' || !read_version(level, &answer->features)) {
            return false;
        }
        answer->nonce.length = HANDSHAKE_NONCE_DIGITS;
    }
    return read_version(span_of(text.bytes + length, end - length), &answer->version) &&
           handshake_nonce_is_valid(answer->nonce);
}
