/* Follower: the replica's side of its link to the primary. A pure step: bytes from the primary go
 * in, bytes for it come out; what is to become of the log and the data it tells its target.
 *
 *   PLAN -> CHANGE -> IMAGES -> LOG
 *
 *   PLAN    hello has been said                                                [plan comes]
 *   CHANGE  the target cuts its log or begins it anew                          [follower_changed()]
 *           -> which slots are missing is said
 *   IMAGES  the images of the missing slots come                               [complete comes]
 *   LOG     frames, turns and beats; a beat is answered by a report, as is each progress of the
 *           target, and silence
 *           -> IMAGES, of slots that are found to differ                       [heal comes]
 *   ENDED   the peer broke the protocol, or the target failed: follower_reason() says why
 *
 * What is missing outlives the link: struct replica_slots is the node's, and a new link goes on at
 * the slot where the old one broke. One owner, one thread at a time.
 */
#ifndef TARN_REPLICATION_FOLLOWER_H
#define TARN_REPLICATION_FOLLOWER_H

#include "core/replication/message.h"

/* A report is sent at least so often while the link is up. */
#define FOLLOWER_REPORT_MS 100

/* The number of replication histories that a replica remembers for its slot snapshots. */
#define REPLICA_SLOTS_HISTORIES 16

/* The origin of each slot's snapshot on a replica. A snapshot contains the changes before its WAL
 * offset, in the history in which it was taken. All zero is a valid initial state. */
struct replica_slots {
    struct slot_set missing;   /* to be imaged before the log can go on */
    uint64_t positions[SLOTS]; /* 0: the offset no longer matters */
    /* Indexes into `histories`. REPLICA_SLOTS_HISTORIES stands for a forgotten history: such a slot
     * is synced again, unless its offset is in the part of the WAL that both nodes share. */
    uint8_t history_indexes[SLOTS];
    struct history histories[REPLICA_SLOTS_HISTORIES]; /* a ring */
    uint8_t newest_history_index;
};

struct follower_log {
    struct lineage lineage;
    uint64_t end;
};

enum follower_change {
    FOLLOWER_CHANGE_DONE,
    FOLLOWER_CHANGE_FAILED,
    /* It goes on elsewhere: follower_changed() will tell of its end. If the link ends before that,
     * the slots that were touched are the target's to make missing. */
    FOLLOWER_CHANGE_LATER,
};

/* What is to be done; all are called from within follower_receive(), in the order of the stream.
 * False: it could not be done, the link ends; a sentence is appended to the report. */
struct follower_target {
    void *context;
    /* The log of this node: without histories if it has none. */
    void (*log)(void *context, struct follower_log *log);
    /* Whether the plan may be carried out. Both logs are the same up to `common`. A rejected plan
     * changes nothing. NULL: every plan is accepted. */
    bool (*accept)(void *context, const struct message_plan *plan, uint64_t common,
                   struct buffer *report);
    /* The log is cut at the plan's position, where its history holds; what it held beyond is kept
     * aside. Adds the slots that it touched. */
    enum follower_change (*cut)(void *context, const struct message_plan *plan,
                                struct slot_set *touched, struct buffer *report);
    /* What the log held and the primary's does not is kept aside, and the slots that it touched are
     * missing; it begins anew at the plan's position. */
    enum follower_change (*reset)(void *context, const struct message_plan *plan,
                                  struct buffer *report);
    /* Images of these slots are to come: what they hold stays until theirs is whole, what came of
     * it so far goes. */
    void (*await)(void *context, const struct slot_set *slots);
    /* What these slots hold is found to differ, and images of them come. True: the target keeps
     * them until they are whole, and what the slots hold serves until then; if the link ends
     * before, nothing has changed. False, or NULL: the slots are missing until then. is_outvoted:
     * what they hold is wrong; else it may be right. */
    bool (*heal)(void *context, const struct slot_set *slots, bool is_outvoted);
    /* The primary wants values: follower_value(). NULL: it gets none. */
    void (*fetch)(void *context, const struct message_fetch *fetch);
    /* A chunk of image records. */
    bool (*image)(void *context, struct span chunk, struct buffer *report);
    /* The slot's image is whole. */
    bool (*slot)(void *context, const struct message_slot *slot, struct buffer *report);
    /* No slot is missing any more. */
    bool (*complete)(void *context, struct buffer *report);
    bool (*turn)(void *context, const struct message_turn *turn, struct buffer *report);
    /* frame.part is the whole content; its position is the end of the log. */
    bool (*frame)(void *context, const struct message_frame *frame, struct buffer *report);
};

struct follower_plan {
    struct follower_target target;
    struct replica_slots *slots; /* outlives the follower */
    unsigned char node_id[MESSAGE_NODE_ID_BYTES];
    uint32_t version; /* of message.h, on this link */
    uint64_t seed;    /* of the link's checksums */
    int64_t now_ms;   /* any steady clock */
};

/* Digests that wait to be sent: what comes beyond is dropped. */
#define FOLLOWER_DIGESTS_BYTES_MAX ((size_t)4 * 1024 * 1024)

enum follower_stage {
    FOLLOWER_PLAN,
    FOLLOWER_CHANGE,
    FOLLOWER_IMAGES,
    FOLLOWER_LOG,
    FOLLOWER_ENDED,
};

struct follower;

struct follower *follower_new(const struct follower_plan *plan);
void follower_free(struct follower *follower);

/* Bytes came from the primary. False: the link is to be closed. */
bool follower_receive(struct follower *follower, struct span bytes, int64_t now_ms);

/* What was to be changed LATER is, or could not be: then the report says why. touched: as cut()
 * adds them. False: the link is to be closed. */
bool follower_changed(struct follower *follower, bool is_done, const struct slot_set *touched,
                      struct span report);

/* Positions up to which the node's log and data are. */
struct follower_progress {
    uint64_t written;
    uint64_t synced;
    uint64_t applied;
};
/* Appends to out what is to be sent. */
void follower_fill(struct follower *follower, struct buffer *out,
                   const struct follower_progress *progress, int64_t now_ms);

/* A digest that the log asked for is there. */
void follower_digest(struct follower *follower, const struct message_digest *digest);

/* A part of a value that the primary asked for. */
void follower_value(struct follower *follower, const struct message_value *value);

/* Asks for a read lease, with the next filling. Only once figures.has_grant. */
void follower_ask(struct follower *follower, const struct message_ask *ask);

/* Tells the primary whether this node relies on snapshots, if that has changed. Call it before each
 * follower_fill(). */
void follower_announce_persistence(struct follower *follower, bool relies_on_snapshots);
/* Appends a message to `out` if the level has changed, and the primary can read it. Call it before
 * each follower_fill(), so that the primary knows the level when it makes its plan. */
void follower_announce_space(struct follower *follower, struct buffer *out,
                             const struct message_space *space);
/* Sends the result if it answers figures.save, and has not been sent on this link. */
void follower_saved(struct follower *follower, const struct message_save *result);

enum follower_stage follower_stage(const struct follower *follower);
const char *follower_reason(const struct follower *follower);

struct follower_figures {
    enum plan_mode mode;  /* of the plan, once it came */
    uint64_t primary_end; /* of its log, as far as it has told */
    bool knows_end;       /* it has told */
    uint64_t applied;     /* as of the last follower_fill() */
    int64_t
        behind_ms; /* since when not all of that is applied, by the clock of the calls; 0: it is */
    int64_t heard_ms;           /* when the primary was last heard, by the clock of the calls */
    uint64_t images;            /* slots that came on this link */
    uint64_t image_bytes;       /* of their messages; or of a redis-server's file, and ... */
    uint64_t image_bytes_total; /* ... how many it has; 0: that is not known */
    uint64_t frames;
    uint64_t healed;                              /* slots that differed from the primary's */
    bool has_grant;                               /* the primary gives read leases */
    struct message_grant grant;                   /* its last word on them */
    struct message_save save;                     /* its last snapshot request, or zeros */
    unsigned char node_id[MESSAGE_NODE_ID_BYTES]; /* the primary's */
};
void follower_figures_read(const struct follower *follower, struct follower_figures *figures);

#endif
