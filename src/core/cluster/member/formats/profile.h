/* Profile: digests of a node's users, and of the options that all nodes of a cluster must share.
 * The leader compares the profiles of all nodes (member_profiles.c). Pure functions.
 *
 *  1. A digest of 0 means unknown. An unknown digest differs from nothing.
 *  2. Passwords enter only one digest, an HMAC with a key that is made from cluster-secret. So a
 *     listener cannot test guesses of a password. Without a secret that digest is unknown.
 *
 * On the bus; numbers are little endian
 *   OFFSET  SIZE  MEANING
 *   0       1     number of digests, N. A reader skips those beyond PROFILE_DIGESTS
 *   1       8 N   digests, in the order of enum profile_digest
 *   ...     4     length of the names in bytes
 *   ...     ...   8 for each user that is on: a hash of the name. The hashes ascend
 */
#ifndef TARN_MEMBER_PROFILE_H
#define TARN_MEMBER_PROFILE_H

#include "base/buffer.h"

/* The users of a node that has more are unknown. The thread that reads them sends heartbeats. */
#define PROFILE_USERS_MAX 16384

struct users;

/* Permanent. */
enum profile_digest {
    PROFILE_RULES, /* names and rules of all users */
    PROFILE_PASSWORDS,
    PROFILE_SECRET,
    PROFILE_OPTIONS, /* the first of them; OPTION_CRITICAL numbers them */
    PROFILE_DIGESTS = 24,
};

struct profile {
    uint64_t digests[PROFILE_DIGESTS];
    size_t name_count;
    uint64_t names[];
};

/* Returns the digest of an option's value. */
uint64_t profile_digest_of(struct span value);

/* Returns a profile whose options are still unknown. KEY is empty if the node has no secret. The
 * caller frees a profile with memory_free(). */
struct profile *profile_new(const struct users *users, struct span key);
void profile_write(const struct profile *profile, struct buffer *out);
/* Returns NULL if the bytes are no profile. */
struct profile *profile_read(struct span bytes);
bool profile_equal(const struct profile *profile, const struct profile *other);
/* Whether the node has an enabled user with this name. */
bool profile_has_user(const struct profile *profile, struct span name);

struct profile_verdict {
    bool has_other_users;   /* than most nodes; also if lacks_user */
    bool has_other_options; /* than most nodes */
    bool lacks_user;        /* that all other owners of slots have, as far as they are known */
};

struct profile_node {
    const struct profile *profile;
    uint32_t slots;  /* that the node owns as a primary */
    bool is_standby; /* it is compared with the usual values, but has no say in them */
    struct profile_verdict verdict;
};

/* Sets the verdict of each node. If two values are equally frequent, the usual value is the one
 * whose nodes own more slots. */
void profile_compare(struct profile_node *nodes, size_t count);

#endif
