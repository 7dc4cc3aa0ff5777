/* The inside of struct oplog, for the files that are it: oplog.c (appends, lifecycle), writer.c and
 * syncer.c (what their threads do, a step at a time), held.c (frames in memory), direct.c (which
 * segments are direct, and the life of the tail). See oplog.h.
 *
 * A frame's way: pending -> unsynced -> spare.
 *
 *   pending -> unsynced   written [writer_written(), by a worker or the writer]
 *   unsynced -> spare     covered by a sync [syncer_step()]
 *
 * A sync that fails sets must_rebuild: from then on nothing is written or synced until the writer
 * has put all unsynced frames into a new segment [rebuild()].
 *
 * A turn waits until all before it is synced [writer_step(): turn_is_due()]; so the unsynced frames
 * are of one history, `writing`, and so is what a rebuild writes.
 *
 * Everything is guarded by the mutex, but for what a comment says. Steps let go of it while they
 * touch the disk; is_writing and is_syncing say meanwhile whose the files are.
 */
#ifndef TARN_OPLOG_ENGINE_H
#define TARN_OPLOG_ENGINE_H

#include "base/io/mutex.h"
#include "base/io/thread.h"
#include "base/list.h"
#include "base/memory.h"
#include "core/oplog/oplog.h"
#include "core/oplog/tail.h"

#include <pthread.h>
#include <stdatomic.h>

/* Parts of one write: frames are joined up to this. */
#define WRITE_PARTS_MAX 512

struct held_frame {
    struct list link;
    uint64_t position;
    int64_t time_ms;
    uint64_t bytes;      /* header and content */
    uint64_t held_bytes; /* of memory */
    unsigned char header[OPLOG_FRAME_HEADER_BYTES];
    struct oplog_batch content;
};

/* A segment that is full: the syncer stores it, cuts it to its size, syncs and closes it. */
struct full_segment {
    struct list link;
    struct disk_file *file;
    uint64_t first;
    uint64_t size;
    struct tail_place tail;
};

/* A record batch header that a segment must contain. */
struct segment_sample {
    uint64_t offset; /* in the file; 0: no sample */
    unsigned char header[OPLOG_FRAME_HEADER_BYTES];
};

/* The newest samples of a segment. A direct segment has a record batch only once it is synced. */
struct segment_samples {
    bool is_direct;
    struct segment_sample last;
    /* Of a direct segment: the last one that begins before the final block. Each sync writes that
     * block again, and would hide an overwrite from `last`. */
    struct segment_sample settled;
};

/* A file of the folder. */
struct segment_record {
    struct list link;
    struct segment_name name;
    int64_t time_ms; /* of the first frame; 0: none yet, or not known */
    bool is_uncached;
    bool is_altered; /* by another process: gap.c */
    struct file_stamp stamp;
    struct segment_samples latest;
    struct segment_samples sampled; /* `latest` at the previous check: gap.c */
};

/* A history that begins behind what is written. */
struct pending_turn {
    struct list link;
    struct history_origin origin;
};

/* The life of a tail. Only the writer's steps make and remove it.
 *
 *   NONE -> FILLING      direct segments are wanted [tail_begin()]
 *   FILLING -> READY     all of the file is cached [tail_go_on()]
 *   either -> RETIRED    a failure, or direct segments are not wanted any more [direct_retire()]
 *   RETIRED -> NONE      all its frames are synced [tail_end()]
 */
enum tail_state { TAIL_NONE, TAIL_FILLING, TAIL_READY, TAIL_RETIRED };

/* The thread that creates the next segment's file. Reserving disk space can wait for a sync that is
 * in progress, and would stall all writes. So a busy WAL's syncer does it between two syncs.
 *
 *   WRITER -> OFFERED    the file is wanted while a sync is running or due [prepare_next()]
 *   OFFERED -> WRITER    the writer needs the file first [take_next()]
 *   OFFERED -> SYNCER    the sync has ended [writer_make_offered_next()]
 *   SYNCER -> WRITER     the file exists, or could not be created [the same]
 */
enum next_owner { NEXT_OF_WRITER, NEXT_OFFERED, NEXT_OF_SYNCER };

struct direct {
    enum oplog_direct mode;
    enum tail_state state;
    struct tail *tail;
    bool was_tried;     /* to make a tail, since the current segment began */
    bool has_made_file; /* or has tried to: the folder may have a tail of this log */
    bool is_refused;    /* by the file system, for good */
    /* Ring addresses go on from one tail to the next. */
    uint64_t end;               /* ring address behind the last header or frame */
    atomic_uint_least64_t keep; /* ring address of the oldest block that a store may need */
    uint64_t end_position;      /* behind the last frame in the tail */
    int64_t segment_began_us;   /* of the current segment, plain or direct */
    uint64_t segments;
};

struct oplog {
    struct oplog_plan plan;
    struct mutex mutex;
    pthread_cond_t writer_wake;
    pthread_cond_t syncer_wake;
    pthread_cond_t settled; /* synced further, or an error came */
    struct thread writer;
    struct thread syncer;
    bool is_stopping;

    struct history_origin origin;  /* of what is appended */
    struct history_origin writing; /* of what is written. Changed by who is_writing */
    struct list turns;             /* from `writing` to `origin` */
    uint64_t epoch_floor;          /* for the next fork: epoch_floor.h */

    struct oplog_batch open;          /* content of the next frame: oplog_add() */
    atomic_uint_least64_t added;      /* the position behind that content, when it last grew */
    _Atomic(oplog_padding) padding;   /* or NULL */
    atomic_uint_least64_t owed_bytes; /* oplog_owe_padding() */
    struct list pending;
    struct list unsynced; /* read without the mutex by who has set is_writing during a rebuild */
    struct list spare;
    atomic_uint_least64_t pending_bytes;
    uint64_t unsynced_bytes;
    uint64_t spare_bytes;
    uint64_t synced_bytes; /* of synced frames, until they are spare or freed */

    bool is_writing;
    bool is_syncing;
    bool must_rebuild;
    struct disk_file *file; /* NULL: the next write begins a segment. Written by who is_writing */
    uint64_t file_first;
    uint64_t file_room;          /* bytes set aside for it, with its header; 0: none */
    struct tail_place file_tail; /* nowhere while there is no file */
    uint64_t room_step; /* bytes of frames to preallocate for, unless a segment is smaller */
    bool is_disk_full;  /* oplog_set_disk_full() */
    struct direct direct;
    enum next_owner next_owner;
    struct disk_file *next_file;  /* next_owner's alone: made ahead */
    struct tail_place next_tail;  /* likewise: what its header says */
    struct file_stamp next_stamp; /* likewise */
    atomic_uint_least64_t next_room;
    bool next_was_tried;
    bool names_changed;     /* since the last sync of names */
    uint64_t durable_first; /* where the segment begins up to which files and names are durable */
    struct list full;
    struct list segments; /* oldest first */
    uint64_t segments_count;
    atomic_uint_least64_t segment_bytes;
    bool must_fit;     /* segment_bytes has changed: room beyond it is let go */
    bool must_renew;   /* a segment that is full is left, though nothing is to be written */
    uint64_t boundary; /* no segment continues past this position: oplog_end_segment() */

    atomic_uint_least64_t end;
    atomic_uint_least64_t end_max; /* see oplog_limit_end(); 0 means no limit */
    atomic_uint_least64_t written;
    atomic_uint_least64_t synced;
    atomic_int sync; /* enum oplog_sync */
    atomic_int error;
    atomic_bool shares_disk; /* oplog_share_disk() */
    atomic_int write_error;
    int sync_error;
    bool expects_room;   /* oplog_expect_room() */
    bool awaits_room;    /* so write_error is not told yet */
    uint32_t room_tries; /* failed writes in a row */
    uint64_t sync_wanted;
    int64_t sync_began_us;
    int64_t retry_at_us;

    uint64_t appends;
    uint64_t appends_handed_over;
    uint64_t syncs;
    uint64_t syncs_delayed;
    uint64_t failures;
    int64_t last_sync_ms;
    int last_error;
    bool has_told_error; /* the server's log has a line on it */
};

static inline uint64_t held_frame_end(const struct held_frame *frame) {
    return frame->position + frame->bytes;
}

static inline void segment_record_free(struct segment_record *record) {
    file_stamp_release(&record->stamp);
    memory_free(record);
}

/* Whether the current segment must end at or before this position, however small it is. */
static inline bool segment_meets_boundary(const struct oplog *oplog, uint64_t position) {
    return oplog->file_first < oplog->boundary && oplog->boundary <= position;
}

static inline bool segment_is_full(const struct oplog *oplog, uint64_t position) {
    return oplog->file == NULL || segment_meets_boundary(oplog, position) ||
           position - oplog->file_first >=
               atomic_load_explicit(&oplog->segment_bytes, memory_order_relaxed);
}

/* held.c: with the mutex, or when nobody else is there. */

/* A frame without content, whose batch has room if there was a spare one. */
struct held_frame *held_frame_take(struct oplog *oplog);
/* Lets go of the content of all frames in the list. Without the mutex. */
void held_frames_clear(struct list *frames);
/* Keeps cleared frames as spare ones, as much memory as they are worth and what
 * OPLOG_SPARE_BYTES_MAX allows; frames beyond that stay in the list. */
void held_frames_keep(struct oplog *oplog, struct list *frames, uint64_t bytes);
void held_frames_free(struct list *frames);

/* writer.c */

/* Writes the first `count` pending frames, from first_link on, to the current segment or its tail.
 * 0 or a negative errno. Without the mutex, by the thread that has set is_writing. */
int writer_write_frames(const struct oplog *oplog, struct list *first_link, size_t count);
/* The first `count` pending frames have been written, or failed to be. */
void writer_written(struct oplog *oplog, size_t count, int status);
/* The first segment of the history, durable. With the mutex, which is let go meanwhile. */
int writer_begin(struct oplog *oplog);
/* With the mutex, which is let go meanwhile. False: nothing to do. */
bool writer_step(struct oplog *oplog);
void writer_main(void *oplog);
/* Creates the next segment's file if the writer has offered that job. The syncer calls this with
 * the mutex, which is released meanwhile. */
void writer_make_offered_next(struct oplog *oplog);

/* direct.c: with the mutex. */

/* Whether the frame may go to the current segment. A plain segment takes any frame. */
bool direct_takes(const struct oplog *oplog, const struct held_frame *frame);
/* Whether the frame has to wait until a sync has made room in the ring. */
bool direct_must_wait(const struct oplog *oplog, const struct held_frame *frame);
/* Chooses the place in the tail for the next segment, whose first frame has so many bytes (0: not
 * known). Nowhere: the segment is to be plain. */
struct tail_place direct_choose(struct oplog *oplog, uint64_t frame_bytes);
/* Notes that a new segment has become the current one. */
void direct_entered(struct oplog *oplog);
/* Notes that frames have been written to the current segment. */
void direct_written(struct oplog *oplog);
/* Nothing more is written to the tail, if there is one. */
void direct_retire(struct oplog *oplog);
/* Whether direct_step() has something to do. */
bool direct_has_work(const struct oplog *oplog);
/* Makes, fills or removes the tail: one short step of the writer. Lets go of the mutex
 * meanwhile. */
void direct_step(struct oplog *oplog);

/* syncer.c */

bool syncer_step(struct oplog *oplog); /* as writer_step() */
void syncer_main(void *oplog);

/* oplog.c */

/* Makes error what write_error and sync_error are. Answers whether it came or went. */
bool oplog_error_update(struct oplog *oplog);
/* Whether the server's log is to have a line on this failure: the first one has, until the log
 * works again. Lack of room, which may come and go with each write, is told by saving_disk.c. */
bool oplog_error_is_news(struct oplog *oplog, int status);
void oplog_tell_progress(struct oplog *oplog); /* with the mutex, which is let go meanwhile */

#endif
