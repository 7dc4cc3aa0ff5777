#include "core/replication/digest_vote.h"

struct digest_outcome digest_vote(const struct digest_copy *copies, size_t count) {
    for (size_t i = 0; i < count; i++) {
        size_t votes = 0;
        for (size_t j = 0; j < count; j++) {
            votes += copies[i].sum == copies[j].sum && copies[i].keys == copies[j].keys;
        }
        if (2 * votes > count) {
            return (struct digest_outcome){
                .vote = i == 0 ? DIGEST_VOTE_PRIMARY : DIGEST_VOTE_OTHERS,
                .right = i,
            };
        }
    }
    return (struct digest_outcome){.vote = DIGEST_VOTE_OPEN};
}
