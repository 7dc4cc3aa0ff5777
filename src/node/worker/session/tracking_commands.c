#include "node/worker/session/tracking_commands.h"

#include "node/worker/pubsub/notices.h"
#include "node/worker/request/session.h"
#include "node/worker/slots/applying.h"
#include "node/worker/tracking/broadcast.h"
#include "node/worker/tracking/tracking.h"

#include <stdlib.h>

/* ---- CLIENT TRACKING ---- */

struct tracking_options {
    unsigned modes;            /* enum tracker_mode */
    struct connection *target; /* of REDIRECT, or NULL */
    struct buffer prefixes;    /* of struct span */
};

static const struct {
    const char *word;
    enum tracker_mode mode;
} mode_words[] = {
    {"bcast", TRACKER_BCAST},
    {"optin", TRACKER_OPTIN},
    {"optout", TRACKER_OPTOUT},
    {"noloop", TRACKER_NOLOOP},
};

/* 0: the word names no mode. */
static unsigned mode_of(struct span word) {
    for (size_t i = 0; i < sizeof(mode_words) / sizeof(mode_words[0]); i++) {
        if (span_is(word, mode_words[i].word)) {
            return mode_words[i].mode;
        }
    }
    return 0;
}

/* NULL: no open connection has this id. */
static struct connection *find_connection(const struct node *node, uint64_t id) {
    for (uint32_t i = 0; i < node->worker_count; i++) {
        LIST_FOR_EACH(link, &node->workers[i]->connections) {
            struct connection *connection = LIST_ENTRY(link, struct connection, link);
            if (connection->id == id) {
                return connection;
            }
        }
    }
    return NULL;
}

/* Reads the id in argument i. False: the reply says what is wrong. */
static bool parse_redirect(struct session *session, uint32_t i, struct tracking_options *options) {
    int64_t id = 0;
    if (options->target != NULL) {
        reply_error(session->reply, "ERR A client can only redirect to a single other client");
        return false;
    }
    if (!session_integer(session, i, &id, NULL)) {
        return false;
    }
    options->target = find_connection(session_node(session), (uint64_t)id);
    if (options->target == NULL) {
        reply_error(session->reply, "ERR The client ID you want redirect to does not exist");
    }
    return options->target != NULL;
}

/* Reads the options behind ON or OFF. False: the reply says what is wrong. */
static bool parse_options(struct session *session, struct tracking_options *options) {
    for (uint32_t i = 3; i < session->args_count; i++) {
        const struct span word = session->args[i];
        const bool has_value = i + 1 < session->args_count;
        if (span_is(word, "redirect") && has_value) {
            if (!parse_redirect(session, ++i, options)) {
                return false;
            }
        } else if (span_is(word, "prefix") && has_value) {
            buffer_append(&options->prefixes, &session->args[++i], sizeof(struct span));
        } else if (mode_of(word) != 0) {
            options->modes |= mode_of(word);
        } else {
            session_reply_syntax_error(session);
            return false;
        }
    }
    return true;
}

/* Why these options do not fit each other or the tracker that is on; or NULL. */
static const char *conflict_of(const struct tracking_options *options, const struct tracker *on) {
    const unsigned both = TRACKER_OPTIN | TRACKER_OPTOUT;
    const unsigned modes = options->modes;
    if ((modes & TRACKER_BCAST) == 0 && options->prefixes.length > 0) {
        return "ERR PREFIX option requires BCAST mode to be enabled";
    }
    if (on != NULL && ((on->modes ^ modes) & TRACKER_BCAST) != 0) {
        return "ERR You can't switch BCAST mode on/off before disabling tracking for this client, "
               "and then re-enabling it with a different mode.";
    }
    if ((modes & TRACKER_BCAST) != 0 && (modes & both) != 0) {
        return "ERR OPTIN and OPTOUT are not compatible with BCAST";
    }
    if ((modes & both) == both) {
        return "ERR You can't specify both OPTIN mode and OPTOUT mode";
    }
    if (on != NULL && ((on->modes | modes) & both) == both) {
        return "ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, "
               "and then re-enabling it with a different mode.";
    }
    return NULL;
}

/* A prefix, and where it stands in the command. Those that the tracker has already come last. */
struct ranked_prefix {
    struct span text;
    size_t rank;
};

static int compare_prefixes(const void *a, const void *b) {
    return span_compare(((const struct ranked_prefix *)a)->text,
                        ((const struct ranked_prefix *)b)->text);
}

/* Finds a prefix that begins with another one, where at least one of the two is among the first
 * `new_count`. Then `pair` has their indexes, the lower one first. In sorted order, a prefix is
 * followed directly by those that begin with it. */
static bool find_overlap(const struct span *prefixes, size_t count, size_t new_count,
                         size_t pair[2]) {
    struct ranked_prefix *sorted = memory_alloc(count * sizeof(*sorted));
    for (size_t i = 0; i < count; i++) {
        sorted[i] = (struct ranked_prefix){.text = prefixes[i], .rank = i};
    }
    qsort(sorted, count, sizeof(*sorted), compare_prefixes);
    bool is_found = false;
    for (size_t i = 1; i < count && !is_found; i++) {
        /* BCAST without PREFIX adds the empty prefix, whatever others there are. */
        const struct ranked_prefix *shorter = &sorted[sorted[0].text.length == 0 ? 0 : i - 1];
        pair[0] = shorter->rank < sorted[i].rank ? shorter->rank : sorted[i].rank;
        pair[1] = shorter->rank + sorted[i].rank - pair[0];
        is_found = pair[0] < new_count && span_starts_with(sorted[i].text, shorter->text);
    }
    memory_free(sorted);
    return is_found;
}

/* Adds the prefixes of the tracker that is on to the new ones. Without any new one, BCAST means the
 * empty prefix. False: two prefixes overlap, and the reply says so. */
static bool join_prefixes(struct session *session, struct buffer *joined,
                          const struct tracker *on) {
    const size_t new_count = joined->length / sizeof(struct span);
    if (on != NULL) {
        buffer_append(joined, on->prefixes, on->prefixes_count * sizeof(struct span));
    }
    if (new_count == 0) {
        if (on == NULL || on->prefixes[0].length != 0) {
            buffer_append(joined, &(struct span)SPAN_LITERAL(""), sizeof(struct span));
        }
        return true;
    }
    const struct span *prefixes = (const void *)joined->bytes;
    size_t pair[2];
    if (!find_overlap(prefixes, joined->length / sizeof(*prefixes), new_count, pair)) {
        return true;
    }
    const struct span one = prefixes[pair[0]];
    const struct span other = prefixes[pair[1]];
    reply_error_format(session->reply,
                       "ERR Prefix '%.*s' overlaps with %s prefix '%.*s'. Prefixes for a single "
                       "client must not overlap.",
                       (int)one.length, one.bytes,
                       pair[1] < new_count ? "another provided" : "an existing", (int)other.length,
                       other.bytes);
    return false;
}

/* Pushes all invalidations that are under way. They were routed by the options as they are now. */
static void deliver_pending(const struct node *node) {
    notices_exchange(node);
    for (uint32_t i = 0; i < node->worker_count; i++) {
        broadcast_flush(node->workers[i]);
    }
}

bool tracking_switch_on(struct connection *connection, const struct tracking_plan *plan) {
    struct node *node = connection->home->node;
    const bool is_first = node_state(node)->trackers == NULL;
    struct tracker *tracker = tracker_of(connection);
    if (is_first) {
        applying_note_listeners(connection->home);
    }
    tracking_observe(node);
    deliver_pending(node);
    trackers_sweep(node);
    if (!tracker_set_prefixes(tracker, plan->prefixes, plan->prefixes_count)) {
        return false;
    }
    tracker->modes = plan->modes;
    tracker->author_id = plan->author_id == 0 ? tracker->id : plan->author_id;
    tracker->redirect_id = plan->target == NULL ? 0 : tracker_of(plan->target)->id;
    if (plan->target != NULL) {
        tracker_of(plan->target)->is_target = true;
    }
    atomic_store(&tracker->is_broken, false);
    atomic_store(&tracker->is_on, true);
    broadcast_enlist(tracker);
    return true;
}

/* CLIENT TRACKING ON. If tracking is on already, prefixes are added and all else is replaced. */
static void switch_on(struct session *session, struct tracking_options *options) {
    const struct tracker *on = tracker_if_on(session->connection);
    const char *conflict = conflict_of(options, on);
    if (conflict != NULL) {
        reply_error(session->reply, conflict);
        return;
    }
    if ((options->modes & TRACKER_BCAST) != 0 && !join_prefixes(session, &options->prefixes, on)) {
        return;
    }
    const struct tracking_plan plan = {
        .modes = options->modes,
        .target = options->target,
        .prefixes = (const void *)options->prefixes.bytes,
        .prefixes_count = options->prefixes.length / sizeof(struct span),
    };
    if (!tracking_switch_on(session->connection, &plan)) {
        reply_error(session->reply, "OOM there is not enough memory for these prefixes");
        return;
    }
    remote_notify(session->connection, &(struct remote_event){.kind = REMOTE_OPTIONS_CHANGED});
    reply_ok(session->reply);
}

void client_tracking_command(struct session *session) {
    /* Some clients ask for tracking on every connection. A Sentinel has no keys to tell of. */
    if (session->connection->face == FACE_SENTINEL) {
        reply_ok(session->reply);
        return;
    }
    struct tracking_options options = {.prefixes = BUFFER_EMPTY};
    if (parse_options(session, &options)) {
        if (span_is(session->args[2], "on")) {
            switch_on(session, &options);
        } else if (span_is(session->args[2], "off")) {
            tracker_switch_off(session->connection);
            remote_notify(session->connection,
                          &(struct remote_event){.kind = REMOTE_OPTIONS_CHANGED});
            reply_ok(session->reply);
        } else {
            session_reply_syntax_error(session);
        }
    }
    buffer_free(&options.prefixes);
}

/* ---- the others ---- */

void client_caching_command(struct session *session) {
    struct connection *connection = session->connection;
    const bool is_yes = span_is(session->args[2], "yes");
    if (tracker_if_on(connection) == NULL) {
        reply_error(session->reply, "ERR CLIENT CACHING can be called only when the client is in "
                                    "tracking mode with OPTIN or OPTOUT mode enabled");
    } else if (!is_yes && !span_is(session->args[2], "no")) {
        session_reply_syntax_error(session);
    } else if (!tracker_has_mode(connection, is_yes ? TRACKER_OPTIN : TRACKER_OPTOUT)) {
        reply_error_format(session->reply,
                           "ERR CLIENT CACHING %s is only valid when tracking is enabled in %s "
                           "mode.",
                           is_yes ? "YES" : "NO", is_yes ? "OPTIN" : "OPTOUT");
    } else {
        connection->flags |= CONNECTION_CACHING;
        reply_ok(session->reply);
    }
}

void client_getredir_command(struct session *session) {
    reply_integer(session->reply, tracker_redirect_id(session->connection));
}

/* The set "flags" of CLIENT TRACKINGINFO, in Redis' order. */
static void reply_flags(struct reply *reply, const struct connection *connection) {
    const bool is_exception = (connection->flags & CONNECTION_CACHING) != 0;
    const struct {
        const char *word;
        bool is_set;
    } flags[] = {
        {tracker_if_on(connection) != NULL ? "on" : "off", true},
        {"bcast", tracker_has_mode(connection, TRACKER_BCAST)},
        {"optin", tracker_has_mode(connection, TRACKER_OPTIN)},
        {"caching-yes", tracker_has_mode(connection, TRACKER_OPTIN) && is_exception},
        {"optout", tracker_has_mode(connection, TRACKER_OPTOUT)},
        {"caching-no", tracker_has_mode(connection, TRACKER_OPTOUT) && is_exception},
        {"noloop", tracker_has_mode(connection, TRACKER_NOLOOP)},
        {"broken_redirect", tracker_is_broken(connection)},
    };
    const struct reply_mark mark = reply_mark_here(reply);
    size_t count = 0;
    for (size_t i = 0; i < sizeof(flags) / sizeof(flags[0]); i++) {
        if (flags[i].is_set) {
            reply_bulk_string(reply, flags[i].word);
            count++;
        }
    }
    reply_set_at(reply, mark, count);
}

void client_trackinginfo_command(struct session *session) {
    struct reply *reply = session->reply;
    const struct tracker *tracker = tracker_if_on(session->connection);
    const size_t prefixes_count = tracker == NULL ? 0 : tracker->prefixes_count;
    reply_map(reply, 3);
    reply_bulk_string(reply, "flags");
    reply_flags(reply, session->connection);
    reply_bulk_string(reply, "redirect");
    reply_integer(reply, tracker_redirect_id(session->connection));
    reply_bulk_string(reply, "prefixes");
    reply_array(reply, prefixes_count);
    for (size_t i = 0; i < prefixes_count; i++) {
        reply_bulk(reply, tracker->prefixes[i]);
    }
}
