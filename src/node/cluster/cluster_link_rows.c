#include "node/cluster/cluster_link_rows.h"

#include "base/io/mutex_ranks.h"
#include "base/memory.h"
#include "core/cluster/map/map.h"

void link_rows_init(struct link_rows *rows) {
    *rows = (struct link_rows){.count = 0};
    mutex_init(&rows->mutex, MUTEX_LINK_ROWS);
}

void link_rows_free(struct link_rows *rows) {
    mutex_destroy(&rows->mutex);
    memory_free(rows->rows);
}

void link_rows_set(struct link_rows *rows, struct link_row *array, size_t count) {
    mutex_lock(&rows->mutex);
    struct link_row *before = rows->rows;
    rows->rows = array;
    rows->count = count;
    mutex_unlock(&rows->mutex);
    memory_free(before);
}

/* redis-server has a link in each direction, and tools count on both. Here one link carries both.
 * Its send buffer is shown with the direction "to". */
static void row_reply(const struct link_row *row, bool is_to, struct reply *reply) {
    char id[MAP_ID_TEXT_BYTES];
    reply_map(reply, 6);
    reply_bulk_string(reply, "direction");
    reply_bulk_string(reply, is_to ? "to" : "from");
    reply_bulk_string(reply, "node");
    reply_bulk_string(reply, map_id_format(id, row->peer.bytes));
    reply_bulk_string(reply, "create-time");
    reply_integer(reply, row->began_wall_ms);
    reply_bulk_string(reply, "events");
    reply_bulk_string(reply, is_to && row->is_full ? "rw" : "r");
    reply_bulk_string(reply, "send-buffer-allocated");
    reply_integer(reply, is_to ? (int64_t)row->allocated_bytes : 0);
    reply_bulk_string(reply, "send-buffer-used");
    reply_integer(reply, is_to ? (int64_t)row->used_bytes : 0);
}

size_t link_rows_reply(struct link_rows *rows, struct reply *reply) {
    mutex_lock(&rows->mutex);
    size_t count = rows->count;
    for (size_t i = 0; i < count; i++) {
        row_reply(&rows->rows[i], true, reply);
        row_reply(&rows->rows[i], false, reply);
    }
    mutex_unlock(&rows->mutex);
    return 2 * count;
}
