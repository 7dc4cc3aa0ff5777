/* Image cutter: the images of slots that feeds send. They are taken in rounds: a round is a cut of
 * as many wanted slots as make IMAGE_ROUND_BYTES, by all workers, for one feed. Between rounds the
 * node's turn to cut goes to whoever waits for it: another feed, or a snapshot.
 *
 *   feed's slots -> round -> workers cut -> queue of the feed -> its socket
 *
 * Memory: a round begins while less than half of IMAGE_QUEUE_BYTES_MAX waits for the feed's socket.
 * Its chunks are taken from the workers up to that maximum, and the rest once the workers are done.
 *
 * A large slot does not fit, so its cut would advance at the receiver's speed. The excess goes to a
 * spool (image_spool.h) if the receiver is slow, or if a write or a snapshot waits for the round.
 * If the spool cannot be written, the queue fails once both are true, or writes have waited for
 * IMAGE_DELAY_MS in all. It continues while writes lack a quorum, which the receiver may restore.
 *
 * The next attempt would fail in the same way. So a queue that begins within IMAGE_RETRY_MS of a
 * failure uses spare memory if it cannot spool, and then lets writes wait. It fails only if the
 * receiver hangs, or if a shutdown may be waiting for its snapshot.
 *
 * Thread: the replicator's.
 */
#ifndef TARN_SAVING_IMAGE_CUTTER_H
#define TARN_SAVING_IMAGE_CUTTER_H

#include "core/replication/feed.h"
#include "node/snapshot/image_spool.h"

#define IMAGE_ROUND_BYTES ((size_t)4 * 1024 * 1024)
#define IMAGE_QUEUE_BYTES_MAX ((size_t)8 * 1024 * 1024)
/* A receiver is slow if it needs longer than this for IMAGE_QUEUE_BYTES_MAX. */
#define IMAGE_SLOW_MS 250
#define IMAGE_DELAY_MS 1000
#define IMAGE_RETRY_MS 60000
/* A receiver hangs if it takes nothing for this long. */
#define IMAGE_HUNG_MS 5000
#define IMAGE_ERROR_BYTES 160

struct image_cutter {
    struct node *node;
    void (*ready)(void *context); /* there is something to do: by any worker */
    void *context;
    struct cutting *cutting;   /* the round under way, or NULL */
    struct image_queue *owner; /* whose round it is; NULL: nobody wants it any more */
    struct list waiting;       /* queues that want a round, by link */
    int64_t held_up_us;        /* when the last step ended, if the owner held up the round; or 0 */
    int64_t delay_us;          /* how long writes have waited for the owner in this round */
    int64_t retry_until_us;    /* queues that begin before this time count as retries */
    int lost_error;            /* why the last failed queue lost its spool's content, or 0 */
    struct image_spooler *spooler;
    struct list spooling; /* queues that have a spool, by spool_link */
};

/* One feed's images. */
struct image_queue {
    struct list link;
    struct list spool_link;
    struct image_cutter *cutter;
    bool is_on;                   /* between begin and end */
    const struct slot_set *batch; /* of a move: cutting_plan; or NULL */
    struct slot_set wanted;       /* and not done */
    struct list items;            /* chunks, and which slots are whole with those before */
    size_t bytes;                 /* of the chunks that are not in the spool */
    struct image_spool *spool;    /* for the excess of one round, or NULL */
    size_t spooled_count;         /* of the chunks in it */
    int64_t timed_us;   /* when the queue was found full; 0: the receiver is not being timed */
    size_t timed_bytes; /* taken since then */
    int64_t taken_us;   /* when the receiver last took an item, or the round began */
    bool is_retry;
    int lost_error;                /* the cutter's, for a retry; unless it is 0, no spool is used */
    size_t extra_bytes;            /* of memory that a retry may use in this round */
    char error[IMAGE_ERROR_BYTES]; /* why the queue has failed and ended; or empty */
};

void image_cutter_init(struct image_cutter *cutter, struct node *node, void (*ready)(void *context),
                       void *context);
/* Moves what was cut to the queues, and begins the next round if it can. */
void image_cutter_step(struct image_cutter *cutter);
/* Whether periodic steps are needed, even without a queue. */
bool image_cutter_is_busy(const struct image_cutter *cutter);
/* Ends the current round, and waits for the workers and the spool thread. All queues must have
 * been removed. */
void image_cutter_stop(struct image_cutter *cutter);

void image_queue_init(struct image_queue *queue, struct image_cutter *cutter);
/* What struct feed_source asks. */
void image_queue_begin(struct image_queue *queue, const struct slot_set *slots);
enum feed_image image_queue_next(struct image_queue *queue, struct buffer *chunk,
                                 struct message_slot *slots, size_t *count);
void image_queue_end(struct image_queue *queue);
/* Whether other feeds must wait for this receiver, because its round cannot be spooled. */
bool image_queue_holds_up(const struct image_queue *queue);

#endif
