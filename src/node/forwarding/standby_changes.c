#include "node/forwarding/standby_changes.h"

#include "base/logger.h"
#include "core/cluster/map/site_scope.h"
#include "node/forwarding/forwarder.h"
#include "node/forwarding/inlet.h"
#include "node/forwarding/tunnel_words.h"
#include "node/worker/state/cluster.h"

/* Logs that a node lacks a change. */
static void log_miss(const struct forward_link *link, const char *reason) {
    struct buffer name = BUFFER_EMPTY;
    forward_link_name(link, &name);
    log_warning("Standby node %.*s may have missed a change of options or scripts, because "
                "%s. Run tarn-cluster check, or enable cluster-shared-config.",
                (int)name.length, name.bytes, reason);
    buffer_free(&name);
}

/* Logs an error without its text, which can quote a password. */
static void take_reply(struct inlet *inlet, const struct reply *reply, bool is_prelude) {
    (void)is_prelude;
    if (reply->buffer.bytes[0] == '-') {
        log_miss(inlet->to, "it returned an error");
    }
}

static void landed(struct inlet *inlet, enum flight_refusal refusal) {
    if (refusal != FLIGHT_NOT_REFUSED) {
        log_miss(inlet->to, "it refused the command");
    }
}

static void lost(struct inlet *inlet, enum inlet_loss loss) {
    (void)loss;
    log_miss(inlet->to, "the connection failed");
}

static const struct inlet_listener listener = {.reply = take_reply, .landed = landed, .lost = lost};

/* Appends the command to the link's current flight, or begins one. Returns false on failure. */
static bool send_to(struct forward_link *link, const struct queued_command *command) {
    struct forwarding *forwarding = link->forwarding;
    if (forwarding->standby_sender == NULL || forwarding->standby_sender->closes) {
        forwarding->standby_sender = forwarding_connection_new(forwarding->worker, "standby");
    }
    forwarder_make(forwarding->standby_sender);
    struct inlet *inlet = inlet_to(forwarding->standby_sender, link);
    if (inlet == NULL || inlet->flight.requests >= STANDBY_CHANGES_PENDING_MAX) {
        return false;
    }
    if (flight_has_landed(&inlet->flight)) {
        inlet_begin(inlet, &listener, TUNNEL_ANY_NODE | TUNNEL_UNLOGGED);
    }
    inlet_add_request(inlet, command, false);
    inlet_send_words(inlet);
    return true;
}

void standby_changes_send(struct forwarding *forwarding, const struct queued_command *command) {
    const uint16_t myself = forwarding->worker->node->cluster->myself;
    for (uint16_t node = 0; node < forwarding->map->nodes_count; node++) {
        if (site_scope_awaits(forwarding->map, myself, node)) {
            continue;
        }
        struct forward_link *link = forward_link_to(forwarding, node);
        /* Applications load scripts often, and recover from NOSCRIPT. */
        if (!send_to(link, command) && strcmp(command->command->full_name, "script|load") != 0) {
            log_miss(link, "it is not responding");
        }
    }
}

void standby_changes_forget(const struct connection *connection) {
    struct forwarding *forwarding = connection->home->forwarding;
    if (forwarding != NULL && forwarding->standby_sender == connection) {
        forwarding->standby_sender = NULL;
    }
}
