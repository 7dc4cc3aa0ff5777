/* Mentions: the keys that the commands of a plan name. Each key of a database gets a number, so
 * that commands can be compared by their keys.
 *
 * Lifecycle: mentions_list(); mentions_add_key() for keys that are found later; mentions_free().
 */
#ifndef TARN_TRANSACTIONS_MENTIONS_H
#define TARN_TRANSACTIONS_MENTIONS_H

#include "node/transactions/plan.h"
#include "node/transactions/scratch.h"

/* One key in one command. MOVE mentions its key twice, once in each database. */
struct mention {
    uint32_t key;      /* its number */
    uint32_t argument; /* where it stands */
    bool is_written;
    bool is_replaced; /* only the key's existence, type and expiry matter to the command */
};

struct mentioned_key {
    uint32_t database;
    size_t at; /* in mentions.names */
    size_t length;
    bool is_fetched; /* the owner's own */
};

struct mentions {
    struct mention *items;
    uint32_t *first; /* by command: its first item. One more ends the last command's */
    struct mentioned_key *keys;
    uint32_t keys_count;
    struct buffer names;
    uint32_t *cells; /* a table by hash: a key's number and 1, or 0 */
    uint32_t cells_count;
    uint64_t secret;
};

void mentions_list(struct mentions *mentions, const struct plan *plan);
void mentions_free(struct mentions *mentions);
/* Returns the key's number. A key that is new is copied, and gets the next one. */
uint32_t mentions_add_key(struct mentions *mentions, struct scratch_key key);

/* Valid until the next key is added. */
static inline struct scratch_key mentions_key(const struct mentions *mentions, uint32_t number) {
    const struct mentioned_key *key = &mentions->keys[number];
    return (struct scratch_key){key->database,
                                span_of(mentions->names.bytes + key->at, key->length)};
}

#endif
