/* The inside of struct diverged_changes: the log records of the files, and the keys that they
 * concern. */
#ifndef TARN_TOOLS_DIVERGED_PARTS_H
#define TARN_TOOLS_DIVERGED_PARTS_H

#include "core/commands/effect_codec.h"
#include "tools/diverged_changes.h"
#include "tools/diverged_libraries.h"
#include "tools/diverged_owners.h"
#include "tools/diverged_transactions.h"

#define DIVERGED_NONE SIZE_MAX
/* Where the first database is in the number of a swap record. */
#define DIVERGED_SWAP_SHIFT 32

/* An effect of the files; the bytes of all stand behind each other. */
struct diverged_change {
    size_t begin; /* of its bytes */
    size_t length;
    int64_t time_ms;
    size_t
        transaction;  /* where the bytes have its cross-shard transaction's ID, or DIVERGED_NONE */
    bool may_migrate; /* see diverged_group_may_migrate() */
};

/* What becomes of a key, or of two. */
struct diverged_step {
    size_t change; /* DIVERGED_NONE: the key is deleted, by a flush */
    size_t key;
    size_t other;  /* the key that it is moved to, or DIVERGED_NONE */
    size_t before; /* the step of this key before it, or DIVERGED_NONE */
    int64_t time_ms;
    const struct diverged_transaction *transaction; /* or NULL */
    bool is_whole;                                  /* nothing of what the key was before matters */
    bool keeps_expiry; /* except for its TTL, as with a new JSON document */
};

/* What the logs of the primaries tell of a key, or of a group together. */
struct diverged_seen {
    bool is_written;
    bool lacks_base; /* the value has changed without a newer write */
    int64_t written_ms;
    int64_t time_ms;           /* of the last effect of the files */
    enum diverged_choice held; /* DIVERGED_UNWRITTEN: by nothing */
};

struct diverged_entry {
    struct span key; /* in the bytes */
    uint32_t database;
    uint16_t slot; /* that routes it */
    size_t group;  /* a key of the same one, nearer to the first; itself: it is the first */
    size_t group_keys;
    size_t next;  /* key of the group, or DIVERGED_NONE */
    size_t steps; /* the last one of this key, which leads to those before it; or DIVERGED_NONE */
    size_t last;  /* step to replay, once chosen */
    size_t first; /* likewise */
    size_t whole; /* the step to start at if the earlier value is gone, or DIVERGED_NONE */
    size_t destination; /* while commands are made: the key that ends up with this one's value */
    uint64_t effects;
    size_t bytes;
    struct diverged_seen seen;
    struct diverged_seen elsewhere; /* on other shards, possibly before the fork */
    uint32_t slot_returns;          /* how often its slot came back to the new primary */
    uint32_t slot_exits;            /* how often its slot left another shard */
    uint32_t later_exits;           /* those that transfer notes place after the fork */
    uint32_t deletions;             /* seen at the primary that took over */
    uint32_t departures;            /* deletions, wherever they were seen */
    uint32_t arrivals;              /* by RESTORE, seen elsewhere */
    int64_t moved_ms;               /* when the last of these was seen */
    bool has_slot_left;             /* the new primary, at least once */
    bool has_migrated;              /* the new primary deleted or received such a copy */
    bool has_copy_elsewhere;        /* from an atomic migration at any time */
    bool may_have_left;             /* the new primary, so the other shards' records count */
    bool is_written_by_owner;       /* on the shard that has its slot now, since the slot arrived */
    bool has_expired;               /* on the new primary */
    bool begins_like_copy;          /* its first step may be a migration's */
    bool is_from_client;            /* some step is not */
    bool follows_swap;
    bool changes_field_expiry;
    bool is_settled;
    enum diverged_choice choice;
};

struct diverged_changes {
    struct buffer bytes;
    struct diverged_change *changes;
    size_t changes_count;
    size_t changes_capacity;
    uint64_t flushes;
    bool has_swap;
    int64_t begin_ms;            /* of the first record batch after the fork, on either side */
    int64_t latest_ms;           /* of the new primary's last record batch */
    struct slot_set departed;    /* slots that the shard gave away, by the files so far */
    struct database_set sharded; /* by the files' last slots note */
    struct slot_set fork_slots;  /* that the shard had at the fork */
    bool knows_fork_slots;
    struct diverged_transactions transactions;
    struct diverged_libraries libraries;
    struct diverged_owners owners;
    struct diverged_entry *keys;
    size_t keys_count;
    size_t *places; /* the keys by slot */
    struct diverged_step *steps;
    size_t steps_count;
    size_t steps_capacity;
};

static inline int64_t diverged_later(int64_t one_ms, int64_t other_ms) {
    return one_ms > other_ms ? one_ms : other_ms;
}

struct effect_record diverged_record(const struct diverged_changes *changes, size_t change);
/* The key's index, or DIVERGED_NONE. */
size_t diverged_find(const struct diverged_changes *changes, uint32_t database, struct span name);

#endif
