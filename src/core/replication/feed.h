/* Feed: the primary's side of one replica's link. A pure step: bytes from the replica go in, bytes
 * for it come out; what it reads of the log and of images it asks its source for.
 *
 *   HELLO -> WANT -> IMAGES -> LOG
 *
 *   HELLO   the replica says where its log ends, and in which histories       [hello comes]
 *           -> its plan: resume, truncate, or full sync                       [source: admits]
 *   WANT    it says which slots' images it needs                              [want comes]
 *   IMAGES  they are sent as fast as they are made and it takes them          [source: end]
 *   LOG     the log from the plan's position on, and beats
 *           -> IMAGES, of slots that differ: feed_heal()        [source: images can be taken]
 *   ENDED   the peer broke the protocol, or cannot read what comes next (core/store/features.h), or
 *           the source failed: feed_reason() says why
 *
 * The log is sent behind the images, from the position before which the first of them was taken:
 * the replica leaves out of a slot's effects what its image holds. Nothing is kept in memory for a
 * slow replica: its place in the log is a position, and the log is kept from feed_needs() on.
 *
 * Memory: what feed_fill() was given room for, and one frame or image chunk. One owner, one thread
 * at a time.
 */
#ifndef TARN_REPLICATION_FEED_H
#define TARN_REPLICATION_FEED_H

#include "base/io/disk.h"
#include "core/oplog/reader.h"
#include "core/replication/message.h"

/* A beat is sent so often, so that a silent primary is noticed, and a replica knows how far it is
 * behind. */
#define FEED_BEAT_MS 100

struct feed;

enum feed_image {
    FEED_IMAGE_NOT_YET, /* ask again later */
    FEED_IMAGE_CHUNK,   /* *chunk is the next one; what it holds is whole when its slots are told */
    FEED_IMAGE_SLOTS,   /* slots[0 .. *count) are whole with the chunks so far */
    FEED_IMAGE_END,
    FEED_IMAGE_FAILED,
};

/* What the node gives to a feed; all are called from within feed_receive() and feed_fill(). */
struct feed_source {
    void *context;
    const struct disk *log; /* the folder of the log */
    /* The histories of the log; valid until the next call. */
    const struct lineage *(*lineage)(void *context);
    uint64_t (*start)(void *context); /* first position that the log still holds */
    uint64_t (*end)(void *context);   /* up to which its files may be read */
    /* Gives the frame at that position from memory, if the disk fails. It may stand behind `end`.
     * Its content is valid until the next call. False: it is to be read from the files. NULL: all
     * frames are. */
    bool (*held)(void *context, uint64_t position, struct oplog_frame *frame);
    /* Adds the slots that were written since that position; false: it is not known any more. */
    bool (*changed)(void *context, uint64_t since, struct slot_set *slots);
    /* Images of these slots are to be taken from now on; false: ask again later. */
    bool (*images_begin)(void *context, const struct slot_set *slots);
    enum feed_image (*images_next)(void *context, struct buffer *chunk, struct message_slot *slots,
                                   size_t *count);
    /* After END or FAILED, or when the feed ends before. */
    void (*images_end)(void *context);
    /* The replica's digest of a slot came; its spans are valid until the call ends. NULL: nobody
     * compares. */
    void (*digest)(void *context, const struct message_digest *digest);
    /* A part of a value that feed_fetch() asked for; likewise. */
    void (*value)(void *context, const struct message_value *value);
    /* Whether the replica's sync may start. If not, each feed_fill() asks again. If the callback is
     * NULL, the sync starts at once. */
    bool (*admits)(void *context, const struct message_hello *hello);
    /* Whether the replica must get slot snapshots although the WAL that it lacks is still there.
     * NULL: never. */
    bool (*skips_log)(void *context);
};

struct feed_plan {
    struct feed_source source;
    unsigned char node_id[MESSAGE_NODE_ID_BYTES];
    uint32_t version; /* of message.h, on this link */
    uint64_t seed;    /* of the link's checksums */
    int64_t now_ms;   /* any steady clock */
    bool compresses;
    unsigned features; /* of core/store/features.h, that the replica knows */
};

enum feed_stage { FEED_HELLO, FEED_WANT, FEED_IMAGES, FEED_LOG, FEED_ENDED };

struct feed *feed_new(const struct feed_plan *plan);
void feed_free(struct feed *feed);

/* Bytes came from the replica. False: the link is to be closed. */
bool feed_receive(struct feed *feed, struct span bytes, int64_t now_ms);
/* Appends to out what is to be sent, until `room` bytes are passed or there is nothing for now.
 * False: the link is to be closed once what is there has been sent. */
bool feed_fill(struct feed *feed, struct buffer *out, size_t room, int64_t now_ms);

/* Sends no record batch that starts at or after this WAL offset. Initially there is no limit. */
void feed_limit(struct feed *feed, uint64_t position);
/* Compresses all further output as one stream. */
void feed_compress(struct feed *feed);

/* Ends the feed, and appends a message that tells the replica to upgrade. */
void feed_refuse_version(struct feed *feed, struct buffer *out);

/* These slots of the replica differ from what they should be: their images are sent between frames
 * of the log, a slot at a time. are_outvoted: most copies say so, and not only this node's. */
void feed_heal(struct feed *feed, const struct slot_set *slots, bool are_outvoted);

/* Asks for values, once the log has been sent up to the position. The last one that was asked for
 * counts. */
void feed_fetch(struct feed *feed, const struct message_fetch *fetch, uint64_t position);

/* The replica is to be asked this question, numbered upwards, with the next filling:
 * figures.answered tells when it has answered. */
void feed_ask(struct feed *feed, uint64_t question);

/* Queues a read lease grant for the replica, unless it equals the previous grant. figures.ask has
 * the replica's last request for a lease. */
void feed_grant(struct feed *feed, const struct message_grant *grant);

/* Requests a snapshot once the WAL has been sent up to the position, unless this ID was the last
 * one requested. figures.saved gets the result. */
void feed_save(struct feed *feed, struct message_save request, uint64_t position);

enum feed_stage feed_stage(const struct feed *feed);
/* Why it ended. */
const char *feed_reason(const struct feed *feed);
/* The log must be kept from here on; UINT64_MAX: nothing of it is needed yet. */
uint64_t feed_needs(const struct feed *feed);

struct feed_figures {
    enum plan_mode mode; /* of the plan, once it is made */
    bool held_data;      /* its log was not empty then: it asked to go on there */
    uint64_t sent;       /* position up to which the log was sent */
    uint64_t written;    /* what the replica has reported */
    uint64_t synced;
    uint64_t applied;
    uint64_t partial_bytes; /* see struct message_report */
    uint64_t answered;      /* the last question, 0: none */
    bool follows;           /* it has shown that it holds all images, and goes on with the log */
    int64_t heard_ms;       /* when it was last heard, by the clock of the calls */
    int64_t behind_ms;      /* likewise: since when it has not applied all; 0: it has */
    int64_t round_trip_ms;  /* of the last beat that was answered */
    uint64_t transit_bytes; /* see path_meter.h */
    uint64_t images;        /* slots imaged on this link */
    uint64_t image_bytes;   /* sent of them */
    uint64_t healed;        /* of those, slots that differed */
    uint64_t plain_bytes;   /* of all output, before stream compression */
    struct message_ask ask; /* its last one, for a read lease; zeros: none */
    unsigned char node_id[MESSAGE_NODE_ID_BYTES]; /* the replica's */
    struct message_save saved;                    /* its last result for feed_save() */
    bool relies_on_snapshots;                     /* it has save rules, and no WAL on disk */
    struct message_space space;                   /* as last announced */
};
void feed_figures_read(const struct feed *feed, struct feed_figures *figures);

/* Returns the age of the oldest write that the replica has not applied, or 0 if there is none. */
static inline int64_t feed_lag_ms(const struct feed_figures *figures, int64_t now_ms) {
    return figures->behind_ms != 0 && figures->behind_ms < now_ms ? now_ms - figures->behind_ms : 0;
}

#endif
