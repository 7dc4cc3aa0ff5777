/* Decides which set of file names a server uses in a directory that it may share. Pure.
 *
 * A set is a prefix in front of the usual names (node/config/data_folder.h). The usual set has no
 * prefix. A server's derived set has a prefix that is made from its dbfilename.
 *
 * Invariants:
 * 1. A set that a running server has locked is never chosen.
 * 2. A set with another server's data is never chosen.
 * 3. A server chooses the set with its data, whatever other servers have started meanwhile.
 */
#ifndef TARN_SAVING_CLAIM_STEP_H
#define TARN_SAVING_CLAIM_STEP_H

#include <stddef.h>

/* The indexes of the two sets that are always considered. Those of other servers follow. */
enum { NAME_SET_USUAL, NAME_SET_DERIVED, NAME_SETS_MIN };

struct name_set {
    bool has_owner; /* released versions record none */
    bool is_locked;
    bool has_same_name;      /* the owner has this server's dbfilename */
    bool has_same_address;   /* the owner has its port, and no file contradicts that */
    bool continues_snapshot; /* the WAL continues this server's snapshot */
    bool has_data;
    bool is_unrelated; /* another program uses one of the names */
};

enum claim_verdict {
    CLAIM_OWN,    /* the set is this server's */
    CLAIM_FREE,   /* the set has no data, and the server has no other */
    CLAIM_IN_USE, /* a running server with the same dbfilename has locked the set */
    CLAIM_NONE,   /* the usual and the derived set are both taken */
};

struct claim_choice {
    enum claim_verdict verdict;
    size_t set;
};

struct claim_choice claim_choose(const struct name_set *sets, size_t count);

#endif
