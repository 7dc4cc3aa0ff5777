/* Part rights: the ACL rules with which a part's scripts and SORT patterns run. PIN copies the
 * rules of the tunnel's user, and a prepared part stores them in its record. A committed part
 * therefore runs in full even if the user is changed or deleted, or is missing on a new primary.
 *
 * A record has the rules as the argument of the word `as`: the user's name and selectors, one per
 * line, without passwords. A second `as` has only the name, and logs the resolver in as that user.
 *
 * Lifecycle: a zeroed struct has no rules; part_rights_clear(). Thread: the one that has the
 * tunnel.
 */
#ifndef TARN_TRANSACTIONS_PART_RIGHTS_H
#define TARN_TRANSACTIONS_PART_RIGHTS_H

#include "node/worker/request/session.h"

struct part_rights {
    bool is_fixed;     /* otherwise the current rules of the tunnel's user apply */
    struct user *user; /* owned; NULL if the user was unrestricted */
};

/* Copies the rules of the connection's user, if a queued command will consult them. */
void part_rights_fix(struct part_rights *rights, const struct connection *connection);
/* Appends the words that give a resolver's tunnel the same rights. */
void part_rights_append(const struct part_rights *rights, const struct connection *connection,
                        struct buffer *record);
/* Acts on the word `as`. A user that is only named, and that this node lacks, has no rights. */
void part_rights_take_word(struct part_rights *rights, struct connection *connection,
                           struct span argument);
/* Runs the connection's queue with these rights. */
void part_rights_run(const struct part_rights *rights, struct session *session);
/* Frees the rules, if any. */
void part_rights_clear(struct part_rights *rights);

#endif
