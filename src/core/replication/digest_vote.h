/* Digest vote: which of the copies of a slot is right, where they differ. All digests are of one
 * place in the log, so a copy that differs has been damaged. A copy is right if more than half of
 * all agree with it. Of two that differ nobody can tell. Pure. */
#ifndef TARN_REPLICATION_DIGEST_VOTE_H
#define TARN_REPLICATION_DIGEST_VOTE_H

#include <stddef.h>
#include <stdint.h>

struct digest_copy {
    uint64_t sum;
    uint64_t keys;
};

enum digest_vote {
    DIGEST_VOTE_OPEN,    /* no copy has a majority */
    DIGEST_VOTE_PRIMARY, /* the primary's is right */
    DIGEST_VOTE_OTHERS,  /* the primary's is wrong */
};

struct digest_outcome {
    enum digest_vote vote;
    size_t right; /* a copy with a majority, if there is one */
};

/* The first copy is the primary's. */
struct digest_outcome digest_vote(const struct digest_copy *copies, size_t count);

#endif
