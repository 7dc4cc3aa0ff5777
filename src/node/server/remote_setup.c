#include "node/server/remote_setup.h"

#include "node/forwarding/adopter.h"
#include "node/forwarding/dismissal.h"
#include "node/forwarding/outlet.h"
#include "node/forwarding/standby_changes.h"
#include "node/forwarding/standing.h"
#include "node/transactions/cross_shard.h"
#include "node/transactions/optimistic_reads.h"
#include "node/transactions/participant.h"
#include "node/transactions/resolver.h"

/* Passes a connection's event to the module that it concerns. */
static void notify(struct connection *connection, const struct remote_event *event) {
    switch (event->kind) {
    case REMOTE_CLOSED:
        forwarder_free(connection);
        resolver_forget(connection);
        standby_changes_forget(connection);
        adopter_forget(connection);
        break;
    case REMOTE_SWEPT:
        dismissal_sweep(connection);
        if (connection->forwarder != NULL) {
            forwarder_sweep(connection);
        }
        break;
    case REMOTE_USER_CHANGED:
        standing_follow_user(connection);
        break;
    case REMOTE_OPTIONS_CHANGED:
        standing_follow_options(connection);
        break;
    case REMOTE_TOPIC_CHANGED:
        standing_follow_topic(connection, (enum pubsub_kind)event->topic.kind, event->topic.name,
                              event->topic.is_added);
        break;
    case REMOTE_DEMOTED:
        written_shards_note_demotion(connection);
        break;
    case REMOTE_BLOCKED:
        outlet_tell_wait(connection);
        break;
    case REMOTE_ANSWERED:
        outlet_turn_away(connection, event->mark);
        break;
    case REMOTE_WOKEN:
        participant_keep_places(connection, event->waiter);
        break;
    }
}

static const struct remote_functions functions = {
    .route = forwarding_take,
    .route_stopped = forwarding_take_stopped,
    .stages =
        {
            [REMOTE_RECEIVE] = forwarding_receive,
            [REMOTE_DEPART] = forwarding_depart,
            [REMOTE_FLUSH] = forwarding_flush,
            [REMOTE_CRON] = forwarding_cron,
            [REMOTE_END] = forwarding_end,
            [REMOTE_FREE] = forwarding_free,
        },
    .notify = notify,
    .unblock = forwarder_unblock,
    .hides_command = standing_hides_command,
    .describe_step = cross_shard_describe_step,
    .step_stores = participant_stores,
    .step_has_slot = participant_has_slot,
    .run_step = participant_run,
    .begin_read = optimistic_read_begin,
    .end_read = optimistic_read_end,
};

void remote_setup(struct node *node) {
    node->remote = &functions;
    node->cross_shard = &cross_shard_functions;
}
