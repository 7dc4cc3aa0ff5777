#include "core/replication/feed.h"

#include "base/memory.h"
#include "core/commands/effect_codec.h"
#include "core/replication/lag.h"
#include "core/replication/link_compression.h"
#include "core/replication/path_meter.h"
#include "core/store/features.h"
#include "core/store/image/image.h"

#include <inttypes.h>
#include <lz4.h>
#include <string.h>

/* Speed of lz4 for images: links are faster than its best. */
#define COMPRESSION_SPEED 8

struct feed {
    struct feed_plan plan;
    enum feed_stage stage;
    struct buffer input; /* what came and is no whole message yet */
    struct buffer reason;
    struct message_hello *hello; /* until the source admits the replica */
    uint64_t limit;              /* see feed_limit() */

    bool compresses_stream;
    struct link_compression compression;
    struct buffer plain; /* one filling, before compression */

    uint64_t base;         /* position from which the log goes on */
    struct history told;   /* that the replica is in */
    struct history imaged; /* to which the replica attributes slot snapshots */
    struct slot_set wanted;
    struct slot_set differing; /* to be imaged, too, when has_differing */
    struct slot_set outvoted;  /* of these: see feed_heal() */
    struct buffer fetch;       /* a message that is to be sent ... */
    uint64_t fetch_position;   /* ... behind this one */
    bool has_differing;
    uint64_t images_end;   /* no image is of a later position */
    bool heals;            /* what is wanted differs, and the replica has not been told */
    bool has_images;       /* images_begin() said yes, images_end() is due */
    struct buffer message; /* the plan, until it is sent */
    struct buffer chunk;
    struct buffer compressed;
    struct span pending; /* what is left of a frame or image whose first part has been sent */

    struct oplog_reader *reader;
    struct buffer report; /* the reader's */
    int64_t beat_ms;      /* when the last beat was sent */
    struct lag lag;
    struct path_meter path;
    uint64_t question;          /* to be asked */
    uint64_t asked;             /* the last one that was */
    int64_t log_beat_ms;        /* of the first beat behind the images, 0: none yet */
    struct message_grant grant; /* the last one ... */
    bool has_grant;             /* ... if there was any */
    bool owes_grant;            /* it has not been sent */
    struct message_save save;   /* the last request for a snapshot */
    uint64_t save_position;     /* it is sent after this WAL offset */
    bool owes_save;             /* it has not been sent */
    struct feed_figures figures;
};

struct feed *feed_new(const struct feed_plan *plan) {
    struct feed *feed = memory_alloc_zeroed(sizeof(*feed));
    feed->plan = *plan;
    feed->base = UINT64_MAX;
    feed->limit = UINT64_MAX;
    feed->beat_ms = plan->now_ms;
    feed->figures.heard_ms = plan->now_ms;
    return feed;
}

static void images_end(struct feed *feed) {
    if (feed->has_images) {
        feed->has_images = false;
        feed->plan.source.images_end(feed->plan.source.context);
    }
}

void feed_free(struct feed *feed) {
    if (feed == NULL) {
        return;
    }
    images_end(feed);
    oplog_reader_close(feed->reader);
    buffer_free(&feed->input);
    memory_free(feed->hello);
    link_compression_free(&feed->compression);
    buffer_free(&feed->plain);
    buffer_free(&feed->reason);
    buffer_free(&feed->message);
    buffer_free(&feed->chunk);
    buffer_free(&feed->compressed);
    buffer_free(&feed->report);
    buffer_free(&feed->fetch);
    memory_free(feed);
}

__attribute__((format(printf, 2, 3))) static bool fail(struct feed *feed, const char *format, ...) {
    if (feed->stage != FEED_ENDED) {
        feed->stage = FEED_ENDED;
        va_list arguments;
        va_start(arguments, format);
        buffer_format_arguments(&feed->reason, format, arguments);
        va_end(arguments);
        buffer_append_byte(&feed->reason, '\0');
        images_end(feed);
    }
    return false;
}

/* ---- a replica of an earlier version ---- */

/* Returns whether the replica can read the content of a record batch. */
static bool can_read(const struct feed *feed, struct span content) {
    return feed->plan.features >= FEATURES_KNOWN || feed->plan.features >= effect_features(content);
}

static bool refuse_version(struct feed *feed, struct buffer *out) {
    static const char why[] =
        "the replica's version cannot read the primary's data format: upgrade it";
    message_write(out, feed->plan.seed, MESSAGE_REFUSAL, span_of_string(why));
    return fail(feed, "%s", why);
}

void feed_refuse_version(struct feed *feed, struct buffer *out) {
    if (feed->stage != FEED_ENDED) {
        refuse_version(feed, out);
    }
}

/* ---- what the replica says ---- */

static const struct lineage *lineage_of(struct feed *feed) {
    return feed->plan.source.lineage(feed->plan.source.context);
}

/* The last one may begin later: behind frames that are not written yet. */
static struct history history_at(const struct lineage *lineage, uint64_t position) {
    size_t i = lineage->count;
    while (i > 1 && lineage->parts[i - 1].position > position) {
        i--;
    }
    return i == 0 ? (struct history){0} : lineage->parts[i - 1].history;
}

/* The replica's log cannot go on: it begins anew at this one's end. */
static void plan_reset(const struct feed *feed, const struct lineage_log *own,
                       const struct lineage_part *common, struct message_plan *plan) {
    const struct feed_source *source = &feed->plan.source;
    plan->mode = PLAN_RESET;
    /* From before the question: writes go on, and what comes between both is in an image or the
     * log. */
    plan->position = own->end;
    plan->history = history_at(own->lineage, plan->position);
    /* What the replica's log holds beyond that, it knows itself. */
    if (common != NULL && source->changed(source->context, common->position, &plan->changed)) {
        plan->mode = PLAN_CHANGED;
    }
}

/* Chooses how the replica continues: from the last offset that both logs have, or with a sync. */
static void plan_make(struct feed *feed, const struct message_hello *hello,
                      struct message_plan *plan) {
    const struct feed_source *source = &feed->plan.source;
    /* The end before the histories: else it could be in one that they do not tell yet. */
    struct lineage_log own = {.lineage = &plan->lineage, .end = source->end(source->context)};
    plan->lineage = *lineage_of(feed);
    struct lineage_log other = {.lineage = &hello->lineage, .end = hello->position};
    struct lineage_part common;
    bool has_common = lineage_common(&own, &other, &common);
    if (!has_common || common.position < source->start(source->context) ||
        (source->skips_log != NULL && source->skips_log(source->context))) {
        plan_reset(feed, &own, has_common ? &common : NULL, plan);
        return;
    }
    struct history theirs = lineage_current(&hello->lineage);
    bool is_whole = common.position == hello->position && history_equal(&common.history, &theirs);
    plan->mode = is_whole ? PLAN_GO_ON : PLAN_CUT;
    plan->position = common.position;
    plan->history = common.history;
}

/* Queues the sync plan. Returns false if the written WAL has not reached its first history yet: a
 * promotion during a sync forgets the earlier histories, whose last records may be unwritten. */
static bool plan_send(struct feed *feed, const struct message_hello *hello) {
    struct message_plan *plan = memory_alloc_zeroed(sizeof(*plan));
    plan->version = feed->plan.version;
    memcpy(plan->node_id, feed->plan.node_id, MESSAGE_NODE_ID_BYTES);
    plan_make(feed, hello, plan);
    if (plan->lineage.count > 0 && plan->position < plan->lineage.parts[0].position) {
        memory_free(plan);
        return false;
    }
    feed->base = plan->position;
    feed->told = plan->history;
    feed->imaged = lineage_current(&plan->lineage);
    feed->figures.mode = plan->mode;
    feed->figures.sent = plan->position;
    message_write_plan(&feed->message, feed->plan.seed, plan);
    memory_free(plan);
    return true;
}

/* Answers a waiting hello once the source admits the replica and a plan is possible. Returns
 * whether it has answered. */
static bool answer_hello(struct feed *feed) {
    const struct feed_source *source = &feed->plan.source;
    if (feed->hello == NULL ||
        (source->admits != NULL && !source->admits(source->context, feed->hello)) ||
        !plan_send(feed, feed->hello)) {
        return false;
    }
    memory_free(feed->hello);
    feed->hello = NULL;
    feed->stage = FEED_WANT;
    return true;
}

/* Stores the replica's hello, and answers it if possible. Returns false if it is invalid. */
static bool hello_came(struct feed *feed, struct span body) {
    struct message_hello *hello = memory_alloc(sizeof(*hello));
    feed->hello = hello;
    bool is_read = message_read_hello(body, hello) && hello->version == feed->plan.version;
    if (is_read) {
        memcpy(feed->figures.node_id, hello->node_id, MESSAGE_NODE_ID_BYTES);
        feed->figures.held_data = hello->position > 0;
        answer_hello(feed);
    }
    return is_read ||
           fail(feed,
                "the replica sent an invalid handshake for replication protocol version %" PRIu32,
                feed->plan.version);
}

/* Checks and records the replica's progress. */
static bool report_came(struct feed *feed, struct span body, int64_t now_ms) {
    struct message_report report;
    struct feed_figures *figures = &feed->figures;
    if (!message_read_report(body, &report)) {
        return fail(feed, "the replica sent an invalid acknowledgment");
    }
    if (report.written > figures->sent || report.synced > report.written ||
        report.applied > figures->sent) {
        return fail(feed,
                    "the replica acknowledged WAL offset %" PRIu64
                    ", but was only sent data up to %" PRIu64,
                    report.written, figures->sent);
    }
    if (report.question > feed->asked) {
        return fail(feed, "the replica sent an unsolicited reply");
    }
    figures->answered = report.question;
    figures->written = report.written;
    figures->synced = report.synced;
    figures->applied = report.applied;
    figures->partial_bytes = report.partial_bytes;
    figures->behind_ms = lag_since(&feed->lag, report.applied);
    if (report.beat_ms != 0) {
        figures->round_trip_ms = now_ms - report.beat_ms;
        path_meter_note_round_trip(&feed->path, figures->round_trip_ms);
    }
    figures->follows = figures->follows || report.written > feed->base ||
                       report.partial_bytes != 0 ||
                       (feed->log_beat_ms != 0 && report.beat_ms >= feed->log_beat_ms);
    if (figures->follows) {
        path_meter_note_position(&feed->path, report.written, now_ms);
        figures->transit_bytes = feed->path.transit_bytes;
    }
    return true;
}

static bool digest_came(struct feed *feed, struct span body) {
    const struct feed_source *source = &feed->plan.source;
    struct message_digest digest;
    if (!message_read_digest(body, &digest)) {
        return fail(feed, "the replica sent an invalid digest");
    }
    if (source->digest != NULL) {
        source->digest(source->context, &digest);
    }
    return true;
}

static bool value_came(struct feed *feed, struct span body) {
    const struct feed_source *source = &feed->plan.source;
    struct message_value value;
    if (!message_read_value(body, &value)) {
        return fail(feed, "the replica sent an invalid value");
    }
    if (source->value != NULL) {
        source->value(source->context, &value);
    }
    return true;
}

static bool want_came(struct feed *feed, struct span body) {
    if (!message_read_want(body, &feed->wanted)) {
        return fail(feed, "the replica sent an invalid set of slots");
    }
    feed->stage = FEED_IMAGES;
    return true;
}

/* Handles one message of the replica. Returns false if the link must end. */
static bool message_came(struct feed *feed, enum message_kind kind, struct span body,
                         int64_t now_ms) {
    if (kind == MESSAGE_REFUSAL) {
        return fail(feed, "the replica reported: %.*s", (int)body.length, body.bytes);
    }
    if (kind == MESSAGE_HELLO && feed->stage == FEED_HELLO && feed->hello == NULL) {
        return hello_came(feed, body);
    }
    if (kind == MESSAGE_WANT && feed->stage == FEED_WANT) {
        return want_came(feed, body);
    }
    if (kind == MESSAGE_REPORT && feed->stage >= FEED_IMAGES) {
        return report_came(feed, body, now_ms);
    }
    if (kind == MESSAGE_ASK && feed->has_grant) {
        return message_read_ask(body, &feed->figures.ask) ||
               fail(feed, "the replica sent an invalid read lease request");
    }
    if (kind == MESSAGE_SAVE && feed->save.id != 0) {
        return message_read_save(body, &feed->figures.saved) ||
               fail(feed, "the replica sent an invalid snapshot result");
    }
    if (kind == MESSAGE_PERSISTENCE && feed->stage >= FEED_IMAGES) {
        return message_read_persistence(body, &feed->figures.relies_on_snapshots) ||
               fail(feed, "the replica sent an invalid persistence mode");
    }
    if (kind == MESSAGE_SPACE) {
        return message_read_space(body, &feed->figures.space) ||
               fail(feed, "the replica sent an invalid disk space report");
    }
    if (kind == MESSAGE_DIGEST && feed->stage >= FEED_IMAGES) {
        return digest_came(feed, body);
    }
    if (kind == MESSAGE_VALUE && feed->stage >= FEED_IMAGES) {
        return value_came(feed, body);
    }
    return fail(feed, "the replica sent an unexpected message of type %d", (int)kind);
}

bool feed_receive(struct feed *feed, struct span bytes, int64_t now_ms) {
    if (feed->stage == FEED_ENDED) {
        return false;
    }
    buffer_append_span(&feed->input, bytes);
    feed->figures.heard_ms = now_ms;
    struct span rest = buffer_span(&feed->input);
    enum message_kind kind;
    struct span body;
    enum message_status status;
    bool goes_on = true;
    while (goes_on &&
           (status = message_read(&rest, feed->plan.seed, &kind, &body)) != MESSAGE_PARTIAL) {
        goes_on = status == MESSAGE_DONE ? message_came(feed, kind, body, now_ms)
                                         : fail(feed, "the replica sent a malformed message");
    }
    buffer_consume(&feed->input, feed->input.length - rest.length);
    return goes_on;
}

/* ---- what it is sent ---- */

/* Takes off what goes into the next message. */
static struct span pending_take(struct feed *feed) {
    size_t length =
        feed->pending.length < MESSAGE_PART_BYTES ? feed->pending.length : MESSAGE_PART_BYTES;
    struct span part = span_of(feed->pending.bytes, length);
    feed->pending = span_of(part.bytes + length, feed->pending.length - length);
    return part;
}

static struct span compress(struct feed *feed, struct span chunk) {
    if (!feed->plan.compresses || feed->compresses_stream || chunk.length > LZ4_MAX_INPUT_SIZE) {
        return chunk;
    }
    buffer_clear(&feed->compressed);
    /* With no room for more than is worth it, lz4 gives up early. */
    int room = (int)(chunk.length - chunk.length / 8);
    int length = LZ4_compress_fast(chunk.bytes, buffer_reserve(&feed->compressed, (size_t)room),
                                   (int)chunk.length, room, COMPRESSION_SPEED);
    return length > 0 ? span_of(feed->compressed.bytes, (size_t)length) : chunk;
}

static void send_chunk(struct feed *feed, struct buffer *out) {
    struct span chunk = buffer_span(&feed->chunk);
    feed->pending = compress(feed, chunk);
    feed->figures.image_bytes += feed->pending.length;
    struct message_image image = {.length = chunk.length, .stored = feed->pending.length};
    image.part = pending_take(feed);
    message_write_image(out, feed->plan.seed, &image);
}

/* What the replica holds goes no sooner than its images are there. */
static void send_heal(struct feed *feed, struct buffer *out) {
    struct message_heal heal = {
        .history = lineage_current(lineage_of(feed)),
        .slots = feed->wanted,
    };
    for (size_t i = 0; i < SLOT_SET_BYTES; i++) {
        heal.is_outvoted |= (feed->wanted.bits[i] & feed->outvoted.bits[i]) != 0;
    }
    message_write_heal(out, feed->plan.seed, &heal);
    feed->imaged = heal.history;
    feed->figures.healed += slot_set_count(&feed->wanted);
    feed->heals = false;
}

/* Completes slot snapshots. Ends the link if they include writes of a later history than the one
 * announced: the replica would keep them even if that history is discarded. The next link resumes
 * with the missing slots. */
static bool send_slots(struct feed *feed, struct buffer *out, const struct message_slot *slots,
                       size_t count) {
    for (size_t i = 0; i < count; i++) {
        feed->images_end =
            slots[i].position > feed->images_end ? slots[i].position : feed->images_end;
    }
    const struct lineage_part end = {.history = feed->imaged, .position = feed->images_end};
    if (!lineage_holds(lineage_of(feed), &end)) {
        return fail(feed, "the replication ID of this node changed during the sync");
    }
    message_write_slots(out, feed->plan.seed, slots, count);
    feed->figures.images += count;
    return true;
}

/* True: something was sent, or the stage is over. */
static bool images_step(struct feed *feed, struct buffer *out) {
    const struct feed_source *source = &feed->plan.source;
    enum feed_image next = FEED_IMAGE_END;
    struct message_slot slots[MESSAGE_SLOTS_MAX];
    size_t count = 0;
    if (!slot_set_is_empty(&feed->wanted)) {
        if (!feed->has_images) {
            feed->has_images = source->images_begin(source->context, &feed->wanted);
        }
        buffer_clear(&feed->chunk);
        next = feed->has_images ? source->images_next(source->context, &feed->chunk, slots, &count)
                                : FEED_IMAGE_NOT_YET;
    }
    if (feed->heals && next != FEED_IMAGE_NOT_YET && next != FEED_IMAGE_FAILED) {
        send_heal(feed, out);
    }
    switch (next) {
    case FEED_IMAGE_NOT_YET:
        return false;
    case FEED_IMAGE_CHUNK:
        send_chunk(feed, out);
        return true;
    case FEED_IMAGE_SLOTS:
        return send_slots(feed, out, slots, count);
    case FEED_IMAGE_END:
        images_end(feed);
        buffer_free(&feed->chunk);
        buffer_free(&feed->compressed);
        message_write(out, feed->plan.seed, MESSAGE_COMPLETE, span_of("", 0));
        feed->stage = FEED_LOG;
        return true;
    case FEED_IMAGE_FAILED:
        break;
    }
    return fail(feed, "the slot snapshots could not be created");
}

static bool log_open(struct feed *feed, uint64_t end) {
    struct oplog_reader_plan plan = {
        .disk = feed->plan.source.log,
        .from = feed->base,
        .to = end,
        .report = &feed->report,
        .is_live = true,
    };
    return oplog_reader_open(&plan, &feed->reader) == OPLOG_READ_END;
}

/* The history in which the log goes on, if the replica is not in it yet. */
static bool send_turn(struct feed *feed, struct buffer *out) {
    const struct lineage_part *next =
        lineage_next(lineage_of(feed), &feed->told, feed->figures.sent);
    if (next == NULL) {
        return false;
    }
    struct message_turn turn = {
        .history = next->history,
        .parent = feed->told,
        .position = next->position,
    };
    message_write_turn(out, feed->plan.seed, &turn);
    feed->told = next->history;
    return true;
}

/* The histories have been told up to this frame, which may be the first of one that has just begun.
 * False: the node's data is of another origin since, and the replica has to begin anew. */
static bool tell_histories(struct feed *feed, struct buffer *out) {
    while (send_turn(feed, out)) {
    }
    const struct lineage_part place = {.history = feed->told, .position = feed->figures.sent};
    return lineage_holds(lineage_of(feed), &place);
}

static uint16_t first_differing(const struct feed *feed) {
    uint16_t slot = 0;
    while (!slot_set_has(&feed->differing, slot)) {
        slot++;
    }
    return slot;
}

/* The log waits: images are of its end or later, so all that was sent before is before them. One
 * slot at a time, and the next when the log has come to where the last one was taken: a replica
 * keeps one image until then. */
static bool heal_begin(struct feed *feed) {
    const struct feed_source *source = &feed->plan.source;
    if (!feed->has_differing || feed->figures.sent < feed->images_end) {
        return false;
    }
    struct slot_set wanted = {{0}};
    uint16_t slot = first_differing(feed);
    slot_set_add(&wanted, slot);
    if (!source->images_begin(source->context, &wanted)) {
        return false;
    }
    feed->has_images = true;
    feed->wanted = wanted;
    feed->heals = true;
    slot_set_remove(&feed->differing, slot);
    feed->has_differing = !slot_set_is_empty(&feed->differing);
    feed->stage = FEED_IMAGES;
    return true;
}

/* The next frame that was not sent. END: there is none yet. */
static enum oplog_read log_next(struct feed *feed, struct oplog_frame *frame) {
    const struct feed_source *source = &feed->plan.source;
    uint64_t sent = feed->figures.sent;
    if (sent >= feed->limit) {
        return OPLOG_READ_END;
    }
    if (source->held != NULL && source->held(source->context, sent, frame)) {
        return OPLOG_READ_FRAME;
    }
    uint64_t end = source->end(source->context);
    if (sent >= end) {
        return OPLOG_READ_END;
    }
    if (feed->reader != NULL) {
        oplog_reader_set_end(feed->reader, end);
    } else if (!log_open(feed, end)) {
        return OPLOG_READ_FAILED;
    }
    enum oplog_read status;
    do {
        status = oplog_reader_next(feed->reader, frame);
    } while (status == OPLOG_READ_FRAME && frame->position < sent); /* was given from memory */
    return status;
}

static bool log_step(struct feed *feed, struct buffer *out) {
    struct feed_figures *figures = &feed->figures;
    if (send_turn(feed, out) || heal_begin(feed)) {
        return true;
    }
    if (feed->fetch.length > 0 && figures->sent >= feed->fetch_position) {
        buffer_append_span(out, buffer_span(&feed->fetch));
        buffer_free(&feed->fetch);
        return true;
    }
    struct oplog_frame read;
    enum oplog_read status = log_next(feed, &read);
    if (status != OPLOG_READ_FRAME) {
        return status != OPLOG_READ_END &&
               fail(feed, "%.*s", (int)feed->report.length, feed->report.bytes);
    }
    if (!can_read(feed, read.content)) {
        return refuse_version(feed, out);
    }
    if (!tell_histories(feed, out)) {
        return fail(feed, "the replication ID of this node has changed");
    }
    feed->pending = read.content;
    struct message_frame frame = {
        .position = read.position,
        .time_ms = read.time_ms,
        .length = read.content.length,
    };
    frame.part = pending_take(feed);
    message_write_frame(out, feed->plan.seed, &frame);
    figures->sent = read.end;
    return true;
}

static bool send_step(struct feed *feed, struct buffer *out) {
    if (feed->pending.length > 0) {
        message_write(out, feed->plan.seed, MESSAGE_MORE, pending_take(feed));
        return true;
    }
    switch (feed->stage) {
    case FEED_HELLO:
        return answer_hello(feed);
    case FEED_WANT: {
        bool has_plan = feed->message.length > 0;
        buffer_append_span(out, buffer_span(&feed->message));
        buffer_free(&feed->message);
        return has_plan;
    }
    case FEED_IMAGES:
        return images_step(feed, out);
    case FEED_LOG:
        return log_step(feed, out);
    default:
        return false;
    }
}

static void send_beat(struct feed *feed, struct buffer *out, int64_t now_ms) {
    struct message_beat beat = {
        .position = feed->plan.source.end(feed->plan.source.context),
        .time_ms = now_ms,
        .question = feed->question,
    };
    message_write_beat(out, feed->plan.seed, &beat);
    if (feed->stage == FEED_LOG && feed->log_beat_ms == 0) {
        feed->log_beat_ms = now_ms;
    }
    feed->asked = feed->question;
    feed->beat_ms = now_ms;
}

static void note_end(struct feed *feed, int64_t now_ms) {
    if (feed->stage >= FEED_IMAGES && feed->stage <= FEED_LOG) {
        lag_note(&feed->lag, feed->plan.source.end(feed->plan.source.context), now_ms);
        feed->figures.behind_ms = lag_since(&feed->lag, feed->figures.applied);
    }
}

/* Appends the next messages, uncompressed. */
static void fill(struct feed *feed, struct buffer *out, size_t room, int64_t now_ms) {
    size_t before = out->length;
    note_end(feed, now_ms);
    while (out->length - before < room && send_step(feed, out)) {
    }
    if (feed->pending.length == 0 && feed->stage >= FEED_IMAGES && feed->stage <= FEED_LOG &&
        (now_ms - feed->beat_ms >= FEED_BEAT_MS || feed->question > feed->asked)) {
        send_beat(feed, out, now_ms);
    }
    if (feed->owes_grant && feed->pending.length == 0 && feed->stage == FEED_LOG) {
        feed->owes_grant = false;
        message_write_grant(out, feed->plan.seed, &feed->grant);
    }
    if (feed->owes_save && feed->pending.length == 0 && feed->stage == FEED_LOG &&
        feed->figures.sent >= feed->save_position) {
        feed->owes_save = false;
        message_write_save(out, feed->plan.seed, &feed->save);
    }
    feed->figures.plain_bytes += out->length - before;
}

bool feed_fill(struct feed *feed, struct buffer *out, size_t room, int64_t now_ms) {
    if (feed->compresses_stream) {
        buffer_clear(&feed->plain);
        fill(feed, &feed->plain, room, now_ms);
        link_compress(&feed->compression, buffer_span(&feed->plain), feed->plan.seed, out);
    } else {
        fill(feed, out, room, now_ms);
    }
    return feed->stage != FEED_ENDED;
}

void feed_limit(struct feed *feed, uint64_t position) {
    feed->limit = position;
}

void feed_compress(struct feed *feed) {
    feed->compresses_stream = true;
}

void feed_fetch(struct feed *feed, const struct message_fetch *fetch, uint64_t position) {
    buffer_clear(&feed->fetch);
    message_write_fetch(&feed->fetch, feed->plan.seed, fetch);
    feed->fetch_position = position;
}

void feed_heal(struct feed *feed, const struct slot_set *slots, bool are_outvoted) {
    slot_set_add_all(&feed->differing, slots);
    for (size_t i = 0; i < SLOT_SET_BYTES; i++) {
        feed->outvoted.bits[i] =
            (unsigned char)(are_outvoted ? feed->outvoted.bits[i] | slots->bits[i]
                                         : feed->outvoted.bits[i] & ~slots->bits[i]);
    }
    feed->has_differing = !slot_set_is_empty(&feed->differing);
}

void feed_grant(struct feed *feed, const struct message_grant *grant) {
    feed->owes_grant |= !feed->has_grant || memcmp(grant, &feed->grant, sizeof(*grant)) != 0;
    feed->has_grant = true;
    feed->grant = *grant;
}

void feed_save(struct feed *feed, struct message_save request, uint64_t position) {
    if (request.id != feed->save.id) {
        feed->save = request;
        feed->save_position = position;
        feed->owes_save = true;
    }
}

void feed_ask(struct feed *feed, uint64_t question) {
    feed->question = question;
}

/* ---- questions ---- */

enum feed_stage feed_stage(const struct feed *feed) {
    return feed->stage;
}

const char *feed_reason(const struct feed *feed) {
    return feed->reason.length == 0 ? "" : feed->reason.bytes;
}

/* Uses the applied position while the replica reports none as written, which lasts from a full copy
 * until the replica's first snapshot. Otherwise a failing snapshot would pin the primary's log. A
 * new link needs no earlier log, and a restarted replica needs a full copy anyway. */
uint64_t feed_needs(const struct feed *feed) {
    uint64_t held = feed->figures.written != 0 ? feed->figures.written : feed->figures.applied;
    return held > feed->base ? held : feed->base;
}

void feed_figures_read(const struct feed *feed, struct feed_figures *figures) {
    *figures = feed->figures;
}
