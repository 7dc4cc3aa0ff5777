/* The section "hotkeys" of INFO: Redis' fields of HOTKEYS, and the keys that the samples show. */
#include "node/server/info/info.h"

#include "node/worker/hot/hot_keys.h"
#include "node/worker/hot/hot_tracking.h"

#include <ctype.h>
#include <math.h>

void info_hot_keys(struct buffer *info, struct server *server) {
    struct node *node = &server->node;
    if (node_state(node)->hot_tracking != NULL) {
        hot_tracking_expire(node);
        info_bool(info, "hotkeys-tracking-active", hot_tracking_is_active(node));
        info_signed(info, "hotkeys-cmd-cpu-time", hot_tracking_own_us(node) / 1000);
    }
}

/* Appends the name with \xHH for each byte that could end a value, a field or a line. */
static void append_name(struct buffer *info, const struct hot_key *key) {
    for (size_t i = 0; i < key->length; i++) {
        const unsigned char byte = (unsigned char)key->name[i];
        if (isgraph(byte) && strchr(",=\\#", byte) == NULL) {
            buffer_append_byte(info, (char)byte);
        } else {
            buffer_format(info, "\\x%02x", byte);
        }
    }
    buffer_append_string(info, key->is_cut ? "..." : "");
}

void info_append_hot_keys(struct buffer *info, const struct session *session, bool is_named) {
    struct hot_key keys[HOT_KEYS_LISTED_MAX];
    const size_t count = hot_keys_list(session_node(session)->hot_keys, keys);
    for (size_t i = 0; i < count; i++) {
        const struct hot_key *key = &keys[i];
        /* printf() formats integers much faster than fractions. */
        const long long thousandths = llround(key->share * 1000);
        buffer_format(info, "tarn_hotkey_%zu:ops_per_sec=%lld,share=%lld.%03lld,db=%u,slot=%u", i,
                      llround(key->per_second), thousandths / 1000, thousandths % 1000,
                      key->database, key->slot);
        if (is_named && hot_key_is_readable(key, session->connection->user)) {
            buffer_append_string(info, ",key=");
            append_name(info, key);
        }
        buffer_append_string(info, "\r\n");
    }
}
