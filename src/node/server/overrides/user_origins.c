#include "node/server/overrides/user_origins.h"

#include "base/hash/hash.h"

#define INHERITED "~="
#define REPLACED "~!"
#define UNDEFINED "reset "
#define ORIGIN_BYTES (sizeof(INHERITED "12345678 resetkeys ") - 1)

void user_origin_write(const struct user *own, bool inherits_passwords, struct buffer *out) {
    if (own == NULL) {
        buffer_append_string(out, UNDEFINED);
        return;
    }
    /* A sum does not depend on the order of the passwords. */
    uint64_t digest = own->is_enabled + 2U * own->has_no_password;
    for (size_t at = 0; at < own->hashes.length; at += SHA256_BYTES) {
        digest += XXH3_64bits(own->hashes.bytes + at, SHA256_BYTES);
    }
    buffer_format(out, "%s%08x resetkeys ", inherits_passwords ? INHERITED : REPLACED,
                  (uint32_t)digest);
}

/* The rules of a user begin with "on" or "off". */
struct span user_origin_of(struct span value) {
    if (span_starts_with(value, span_of_string(UNDEFINED))) {
        return span_of_string(UNDEFINED);
    }
    const bool has_origin = value.length >= ORIGIN_BYTES && value.bytes[0] == INHERITED[0];
    return span_of(value.bytes, has_origin ? ORIGIN_BYTES : 0);
}

const char *user_origin_compare(struct span origin, const struct user *own) {
    if (origin.length == 0) {
        return "unknown";
    }
    const bool inherits_passwords = span_starts_with(origin, span_of_string(INHERITED));
    if (own == NULL && span_starts_with(origin, span_of_string(REPLACED))) {
        return "retired";
    }
    struct buffer current = BUFFER_EMPTY;
    user_origin_write(own, inherits_passwords, &current);
    const bool is_same = span_equal(origin, buffer_span(&current));
    buffer_free(&current);
    return is_same ? "unchanged" : "changed";
}
