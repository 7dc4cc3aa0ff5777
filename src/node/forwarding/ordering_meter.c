#include "node/forwarding/ordering_meter.h"

#include "base/io/clock.h"
#include "base/memory.h"
#include "node/forwarding/forwarder.h"

#include <stdio.h>

void ordering_meter_start(struct connection *connection, const struct request *held) {
    if (!connection_is_relaxed(connection) && held->command->is_plain) {
        connection->forwarder->ordering.started_us = clock_monotonic_us();
    }
}

void ordering_meter_stop(struct ordering_meter *meter, bool is_answered) {
    if (is_answered) {
        const uint64_t waited_us = (uint64_t)(clock_monotonic_us() - meter->started_us);
        meter->cost.waits++;
        meter->cost.lost_us += waited_us < ORDERING_WAIT_US_MAX ? waited_us : ORDERING_WAIT_US_MAX;
    }
    meter->started_us = 0;
}

void ordering_meter_flush(struct connection *connection) {
    struct ordering_meter *meter = &connection->forwarder->ordering;
    if (meter->cost.waits == 0) {
        return;
    }
    struct ordering_loss loss = {.cost = meter->cost};
    const char *port = strrchr(connection->origin.peer, ':');
    snprintf(loss.client.host, sizeof(loss.client.host), "%.*s",
             port == NULL ? 0 : (int)(port - connection->origin.peer), connection->origin.peer);
    snprintf(loss.client.name, sizeof(loss.client.name), "%s",
             connection->client.name == NULL ? "" : connection->client.name);
    snprintf(loss.client.library, sizeof(loss.client.library), "%s",
             connection->client.library_name == NULL ? "" : connection->client.library_name);
    struct forwarding *forwarding = connection->home->forwarding;
    if (forwarding->ordering_losses == NULL) {
        forwarding->ordering_losses = memory_alloc_zeroed(sizeof(*forwarding->ordering_losses));
    }
    ordering_losses_add(forwarding->ordering_losses, &loss, connection->home->steady_ms);
    meter->cost = (struct ordering_cost){.waits = 0};
}
