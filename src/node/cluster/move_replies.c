/* The replies of CLUSTER GETSLOTMIGRATIONS and CLUSTER MIGRATION STATUS. Each has the fields of
 * Valkey or Redis first, and then Tarn's own. */
#include "base/units.h"
#include "node/cluster/move_commands.h"
#include "node/config/parts.h"
#include "node/moves/move_progress.h"
#include "node/worker/request/session.h"

#define SHARED_FIELDS 4

/* A move as this node sees it. */
struct report {
    const struct map_move *move;
    bool is_import;
    uint64_t bytes_done;
    uint64_t bytes_left; /* only the source knows it */
    uint64_t heard_ms;   /* when the move last made progress, by the wall clock */
    uint64_t hold_us_max;
};

static uint64_t larger(uint64_t one, uint64_t other) {
    return one > other ? one : other;
}

/* Joins what the map says of the move with what this node knows of its current batch. */
static struct report report_of(const struct cluster_seat *seat, const struct map_move *move) {
    const struct map *map = seat->face.map;
    struct report report = {
        .move = move,
        .is_import = map_move_target(map, move) == map->nodes[seat->face.myself].shard,
        .bytes_done = move->bytes,
        .heard_ms = move->updated_ms,
        .hold_us_max = move->hold_us_max,
    };
    struct move_progress progress;
    if (move->state == MAP_MOVE_RUNNING && move_progress_read(seat->server, move->id, &progress)) {
        report.bytes_done += progress.batch_bytes;
        report.bytes_left = progress.left_bytes > progress.batch_bytes
                                ? progress.left_bytes - progress.batch_bytes
                                : 0;
        report.heard_ms = larger(report.heard_ms, (uint64_t)progress.heard_ms);
        report.hold_us_max = larger(report.hold_us_max, progress.hold_us_max);
    }
    return report;
}

/* As in Redis and Valkey, a replica tells only of moves to its shard. */
static bool concerns(const struct cluster *face, const struct map_move *move) {
    uint16_t shard = face->map->nodes[face->myself].shard;
    return map_move_target(face->map, move) == shard ||
           (face->is_primary && map_move_source(face->map, move) == shard);
}

static void put_text(struct reply *reply, const char *name, const char *text) {
    reply_bulk_string(reply, name);
    reply_bulk_string(reply, text);
}

static void put_id(struct reply *reply, const char *name, const unsigned char id[MAP_ID_BYTES]) {
    char text[MAP_ID_TEXT_BYTES];
    put_text(reply, name, map_id_format(text, id));
}

static void put_number(struct reply *reply, const char *name, int64_t number) {
    reply_bulk_string(reply, name);
    reply_integer(reply, number);
}

/* Writes the slots as ranges: "1-5 10-10". */
static void put_ranges(struct reply *reply, const char *name, const struct slot_set *slots) {
    struct buffer text = BUFFER_EMPTY;
    for (uint32_t first = 0; (first = slot_set_next(slots, first)) < SLOTS;) {
        uint32_t end = slot_set_next_missing(slots, first);
        buffer_format(&text, "%s%u-%u", text.length == 0 ? "" : " ", first, end - 1);
        first = end;
    }
    reply_bulk_string(reply, name);
    reply_bulk(reply, buffer_span(&text));
    buffer_free(&text);
}

static void put_shared_fields(struct reply *reply, const struct report *report) {
    put_number(reply, "slots_left", slot_set_count(&report->move->left));
    put_number(reply, "bytes_done", (int64_t)report->bytes_done);
    put_number(reply, "bytes_left", (int64_t)report->bytes_left);
    put_number(reply, "longest_hold_usec", (int64_t)report->hold_us_max);
}

static void put_as_valkey(struct reply *reply, const struct report *report) {
    static const char *const states[] = {
        [MAP_MOVE_RUNNING] = "replicating",
        [MAP_MOVE_COMPLETED] = "success",
        [MAP_MOVE_FAILED] = "failed",
        [MAP_MOVE_CANCELLED] = "cancelled",
    };
    const struct map_move *move = report->move;
    reply_map(reply, 12 + SHARED_FIELDS);
    put_id(reply, "name", move->id);
    put_text(reply, "operation", report->is_import ? "IMPORT" : "EXPORT");
    put_ranges(reply, "slot_ranges", &move->slots);
    put_id(reply, "target_node", move->target_node);
    put_id(reply, "source_node", move->source_node);
    put_number(reply, "create_time", (int64_t)(move->created_ms / MS_PER_SECOND));
    put_number(reply, "last_update_time", (int64_t)(move->updated_ms / MS_PER_SECOND));
    put_number(reply, "last_ack_time", (int64_t)(report->heard_ms / MS_PER_SECOND));
    put_text(reply, "state", states[move->state]);
    put_text(reply, "message", move->state == MAP_MOVE_COMPLETED ? "" : move->error);
    put_number(reply, "cow_size", 0); /* Tarn does not fork. */
    put_number(reply, "remaining_repl_size", (int64_t)report->bytes_left);
    put_shared_fields(reply, report);
}

static void put_as_redis(struct reply *reply, const struct report *report) {
    static const char *const states[] = {
        [MAP_MOVE_RUNNING] = "streaming",
        [MAP_MOVE_COMPLETED] = "completed",
        [MAP_MOVE_FAILED] = "failed",
        [MAP_MOVE_CANCELLED] = "canceled",
    };
    const struct map_move *move = report->move;
    reply_map(reply, 12 + SHARED_FIELDS);
    put_id(reply, "id", move->id);
    put_ranges(reply, "slots", &move->slots);
    put_id(reply, "source", move->source_node);
    put_id(reply, "dest", move->target_node);
    put_text(reply, "operation", report->is_import ? "import" : "migrate");
    put_text(reply, "state", states[move->state]);
    put_text(reply, "last_error",
             move->state == MAP_MOVE_CANCELLED ? "Cancelled due to user request" : move->error);
    put_number(reply, "retries", (int64_t)move->attempt);
    put_number(reply, "create_time", (int64_t)move->created_ms);
    put_number(reply, "start_time", (int64_t)move->created_ms);
    put_number(reply, "end_time", move->state == MAP_MOVE_RUNNING ? -1 : (int64_t)move->updated_ms);
    put_number(reply, "write_pause_ms", (int64_t)(report->hold_us_max / US_PER_MS));
    put_shared_fields(reply, report);
}

/* Writes the chosen moves that concern this node, the newest first. */
static void put_moves(struct reply *reply, const struct cluster_seat *seat,
                      const struct move_choice *choice,
                      void (*put)(struct reply *reply, const struct report *report)) {
    const struct map *map = seat->face.map;
    struct reply_mark mark = reply_mark_here(reply);
    size_t count = 0;
    for (uint16_t i = map->moves_count; i > 0; i--) {
        const struct map_move *move = &map->moves[i - 1];
        if (concerns(&seat->face, move) && move_is_chosen(choice, move)) {
            const struct report report = report_of(seat, move);
            put(reply, &report);
            count++;
        }
    }
    reply_array_at(reply, mark, count);
}

void moves_reply_as_valkey(struct session *session, const struct cluster_seat *seat) {
    put_moves(session->reply, seat, &(struct move_choice){.is_all = true}, put_as_valkey);
}

void moves_reply_as_redis(struct session *session, const struct cluster_seat *seat) {
    struct move_choice choice;
    const char *error = move_choice_read(session->args, session->args_count, &choice);
    if (error != NULL) {
        reply_error_format(session->reply, "ERR %s", error);
    } else {
        put_moves(session->reply, seat, &choice, put_as_redis);
    }
}
