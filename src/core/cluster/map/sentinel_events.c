#include "core/cluster/map/sentinel_events.h"

#include "core/cluster/map/map_sites.h"

/* A node in a role, as an event names it. */
struct subject {
    const struct sentinel_view *view;
    uint16_t node;
    enum sentinel_role role;
};

/* Appends " host port" of the view's named node. */
static void append_primary(const struct sentinel_view *view, struct buffer *text) {
    const uint16_t named = sentinel_view_named(view);
    buffer_format(text, " %s %u", sentinel_view_host(view, named),
                  sentinel_view_port(view, named, SENTINEL_PRIMARY));
}

/* Appends "slave host:port host port" or "sentinel id host port". */
static void append_other(struct subject subject, struct buffer *text) {
    const char *host = sentinel_view_host(subject.view, subject.node);
    if (subject.role == SENTINEL_REPLICA) {
        const uint16_t port = sentinel_view_copy_port(subject.view, subject.node);
        buffer_format(text, strchr(host, ':') != NULL ? "slave [%s]:%u %s %u" : "slave %s:%u %s %u",
                      host, port, host, port);
        return;
    }
    char id[MAP_ID_TEXT_BYTES];
    buffer_format(text, "sentinel %s %s %u",
                  map_id_format(id, subject.view->cluster.map->nodes[subject.node].id), host,
                  sentinel_view_port(subject.view, subject.node, SENTINEL_WATCHER));
}

/* Publishes an event about a replica or a Sentinel. Its text ends with the present primary. */
static void tell_of_other(const struct sentinel_change *change, const char *channel,
                          struct subject subject) {
    struct buffer text = BUFFER_EMPTY;
    append_other(subject, &text);
    buffer_format(&text, " @ %s", change->after->name);
    append_primary(change->after, &text);
    change->publish(change->context, channel, buffer_span(&text));
    buffer_free(&text);
}

/* Publishes an event about the present primary. Two events also tell the quorum. */
static void tell_of_primary(const struct sentinel_change *change, const char *channel) {
    const struct sentinel_view *view = change->after;
    struct buffer text = BUFFER_EMPTY;
    buffer_format(&text, "master %s", view->name);
    append_primary(view, &text);
    if (strcmp(channel, "+odown") == 0) {
        buffer_format(&text, " #quorum %u/%u", view->quorum, view->quorum);
    } else if (strcmp(channel, "+monitor") == 0) {
        buffer_format(&text, " quorum %u", view->quorum);
    }
    change->publish(change->context, channel, buffer_span(&text));
    buffer_free(&text);
}

/* Publishes +switch-master if the two views name different addresses. Returns whether they do. */
static bool tell_switch(const struct sentinel_change *change) {
    struct buffer text = BUFFER_EMPTY;
    buffer_append_string(&text, change->after->name);
    const size_t old_at = text.length;
    append_primary(change->before, &text);
    const size_t new_at = text.length;
    append_primary(change->after, &text);
    const bool has_switched = !span_equal(span_of(text.bytes + old_at, new_at - old_at),
                                          span_of(text.bytes + new_at, text.length - new_at));
    if (has_switched) {
        change->publish(change->context, "+switch-master", buffer_span(&text));
    }
    buffer_free(&text);
    return has_switched;
}

/* Whether the cluster has found that the view's named node has failed. */
static bool has_named_failed(const struct sentinel_view *view) {
    return view->cluster.map->nodes[sentinel_view_named(view)].has_failed;
}

/* Publishes the changes of the primary's health. A primary that is new was healthy before. */
static void tell_health(const struct sentinel_change *change, bool is_new) {
    const bool had_failed = !is_new && has_named_failed(change->before);
    const bool was_down = had_failed || (!is_new && change->before->is_cut_off);
    const bool has_failed = has_named_failed(change->after);
    const bool is_down = has_failed || change->after->is_cut_off;
    if (is_down != was_down) {
        tell_of_primary(change, is_down ? "+sdown" : "-sdown");
    }
    if (has_failed != had_failed) {
        tell_of_primary(change, has_failed ? "+odown" : "-odown");
    }
}

/* Whether events tell of the node in its role. MAP_NOBODY is allowed as the node. */
static bool is_watched(struct subject subject) {
    if (subject.node == MAP_NOBODY || subject.role == SENTINEL_WATCHER) {
        return subject.node != MAP_NOBODY &&
               sentinel_view_lists(subject.view, subject.node, SENTINEL_WATCHER);
    }
    return sentinel_view_has_anchor(subject.view, subject.node) &&
           map_same_site(subject.view->cluster.map, subject.view->cluster.myself, subject.node) &&
           subject.node != sentinel_view_named(subject.view) &&
           sentinel_view_copy_port(subject.view, subject.node) != 0;
}

/* Publishes which nodes have come in the role, and which have failed or returned. With
 * `are_all_new`, every node is announced again. Returns how many nodes were announced. */
static uint32_t tell_role(const struct sentinel_change *change, enum sentinel_role role,
                          bool are_all_new) {
    const struct map *old_map = change->before->cluster.map;
    const struct map *map = change->after->cluster.map;
    uint32_t announced = 0;
    for (uint16_t node = 0; node < map->nodes_count; node++) {
        const struct subject subject = {change->after, node, role};
        if (!is_watched(subject)) {
            continue;
        }
        const uint16_t old_node = map_find(old_map, map->nodes[node].id);
        const bool is_new =
            are_all_new || !is_watched((struct subject){change->before, old_node, role});
        if (is_new) {
            tell_of_other(change, role == SENTINEL_REPLICA ? "+slave" : "+sentinel", subject);
            announced++;
        }
        const bool had_failed = !is_new && old_map->nodes[old_node].has_failed;
        if (map->nodes[node].has_failed != had_failed) {
            tell_of_other(change, had_failed ? "-sdown" : "+sdown", subject);
        }
    }
    return announced;
}

void sentinel_events_publish(const struct sentinel_change *change) {
    const uint16_t old_named = sentinel_view_named(change->before);
    if (sentinel_view_named(change->after) == MAP_NOBODY) {
        return;
    }
    if (old_named == MAP_NOBODY) {
        tell_of_primary(change, "+monitor");
    }
    const bool has_switched = old_named != MAP_NOBODY && tell_switch(change);
    const bool is_new = has_switched || old_named == MAP_NOBODY;
    if (tell_role(change, SENTINEL_REPLICA, is_new) == 0 && has_switched) {
        tell_of_other(change, "+slave",
                      (struct subject){change->before, old_named, SENTINEL_REPLICA});
    }
    tell_health(change, is_new);
    tell_role(change, SENTINEL_WATCHER, false);
}
