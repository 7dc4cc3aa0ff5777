/* What diverged_changes.c and diverged_choice.c share: the effects of the files, and the keys that
 * they concern. */
#ifndef TARN_TOOLS_DIVERGED_PARTS_H
#define TARN_TOOLS_DIVERGED_PARTS_H

#include "core/commands/effect_codec.h"
#include "tools/diverged_changes.h"

#define DIVERGED_NONE SIZE_MAX

/* An effect of the files; the bytes of all stand behind each other. */
struct diverged_change {
    size_t begin; /* of its bytes */
    size_t length;
    int64_t time_ms;
    bool is_promised; /* its group of the log changes a record, too */
};

/* What becomes of a key, or of two. */
struct diverged_step {
    size_t change; /* DIVERGED_NONE: the key is deleted, by a flush */
    size_t key;
    size_t other;  /* the key that it is moved to, or DIVERGED_NONE */
    size_t before; /* the step of this key before it, or DIVERGED_NONE */
    int64_t time_ms;
    bool is_whole; /* nothing of what the key was before matters */
};

/* What the logs of the primaries tell of a key, or of a group together. */
struct diverged_seen {
    bool is_written;
    int64_t written_ms;
    int64_t time_ms;           /* of the last effect of the files */
    enum diverged_choice held; /* DIVERGED_UNWRITTEN: by nothing */
};

struct diverged_entry {
    struct span key; /* in the bytes */
    uint32_t database;
    uint16_t slot;
    size_t group; /* a key of the same one, nearer to the first; itself: it is the first */
    size_t group_keys;
    size_t steps; /* the last one of this key, which leads to those before it; or DIVERGED_NONE */
    size_t whole; /* the last step that is_whole, or DIVERGED_NONE */
    uint64_t effects;
    size_t bytes;
    struct diverged_seen seen;
    struct diverged_seen of_group; /* if it is the first */
    uint32_t deletions;            /* seen at the primary that took over */
    uint32_t departures;           /* deletions, wherever they were seen */
    uint32_t arrivals;             /* by RESTORE, seen elsewhere */
    int64_t moved_ms;              /* when the last of these was seen */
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
    struct diverged_entry *keys;
    size_t keys_count;
    size_t *places; /* the keys by slot */
    struct diverged_step *steps;
    size_t steps_count;
    size_t steps_capacity;
};

struct effect_record diverged_record(const struct diverged_changes *changes, size_t change);
/* The key's index, or DIVERGED_NONE. */
size_t diverged_find(const struct diverged_changes *changes, uint32_t database, struct span name);

#endif
