#include "core/oplog/history.h"

#include "base/hex.h"
#include "base/random.h"

#include <stdio.h>
#include <string.h>

struct history history_fork(const struct history *parent) {
    struct history child = {.epoch = parent->epoch + 1};
    random_seed_bytes(child.id, sizeof(child.id));
    /* INFO shows the first four bytes in hexadecimal, followed by a colon. If that ends in "db0:",
     * redis-cli takes the node for one with keys, and refuses to add it to a cluster. */
    if ((child.id[2] & 0x0f) == 0x0d && child.id[3] == 0xb0) {
        child.id[3] = 0xbf;
    }
    return child;
}

bool history_equal(const struct history *a, const struct history *b) {
    return a->epoch == b->epoch && memcmp(a->id, b->id, HISTORY_ID_BYTES) == 0;
}

bool history_is_none(const struct history *history) {
    return history_equal(history, &(struct history){0});
}

const char *history_format(char text[HISTORY_TEXT_BYTES], const struct history *history) {
    size_t length =
        (size_t)snprintf(text, HISTORY_TEXT_BYTES, "%llu:", (unsigned long long)history->epoch);
    hex_write(text + length, history->id, HISTORY_ID_BYTES);
    text[length + 2 * HISTORY_ID_BYTES] = '\0';
    return text;
}
