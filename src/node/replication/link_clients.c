#include "node/replication/link_clients.h"

#include "node/replication/feeding/replica_links.h"
#include "node/replication/following/primary_link.h"
#include "node/replication/replicator.h"
#include "node/snapshot/replication.h"

static_assert(CLIENT_LINKS_MAX >= REPLICATION_LINKS_MAX + 1, "all of them have room");

static bool read_primary(struct replica *replica, struct client_link *link) {
    mutex_lock(&replica->mutex);
    *link = replica->client;
    link->heard_ms = replica->figures.heard_ms;
    mutex_unlock(&replica->mutex);
    return link->id != 0;
}

static uint32_t read_links(void *context, struct client_link links[CLIENT_LINKS_MAX]) {
    struct server *server = context;
    uint32_t count = replication_clients_read(server->replication, links);
    return count + read_primary(server->replica, &links[count]);
}

/* Closes the link that has this client id, if it is still there. */
static void kill_arrives(void *owner, void *argument) {
    struct replicator *replicator = owner;
    const uint64_t *id = argument;
    if (replicator->replica_links != NULL) {
        replica_links_kill(replicator->replica_links, *id);
        primary_link_kill(replicator->primary_link, *id);
    }
}

/* Stops a replica's link from sending, and asks the replicator's thread to close the link. */
static void kill_link(void *context, uint64_t id) {
    const struct server *server = context;
    replication_client_kill(server->replication, id);
    inbox_send(&server->replicator->inbox, kill_arrives, &id, sizeof(id));
}

struct client_links link_clients(struct server *server) {
    return (struct client_links){.context = server, .read = read_links, .kill = kill_link};
}

uint64_t link_clients_counted(struct server *server) {
    struct client_link link;
    return read_primary(server->replica, &link);
}
