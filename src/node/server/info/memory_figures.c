#include "node/server/info/memory_figures.h"

#include "base/io/memory_disk.h"
#include "node/server/info/tally.h"
#include "node/server/server.h"
#include "node/snapshot/replication.h"
#include "node/worker/slots/measuring.h"
#include "node/worker/state/worker.h"

uint64_t memory_figures_tables(const struct store *store, uint32_t database) {
    const struct database *found = store->databases[database];
    return found == NULL ? 0 : database_bytes(found) + database_tables_bytes(found);
}

static void read_replication(struct server *server, struct memory_figures *figures) {
    struct replication_link links[REPLICATION_LINKS_MAX];
    uint32_t count = replication_links_read(server->replication, links);
    for (uint32_t i = 0; i < count; i++) {
        figures->links += links[i].held_bytes;
    }
    if (node_state(&server->node)->log_memory != NULL) {
        figures->backlog = memory_disk_bytes(node_state(&server->node)->log_memory);
    }
    figures->replication = figures->links + figures->backlog;
}

void memory_figures_of(struct server *server, const struct tally *tally,
                       struct memory_figures *figures) {
    const struct node *node = &server->node;
    const uint64_t used = node_used_memory(node);
    const uint64_t counted = node_counted_memory(node);
    const uint64_t peak = tally->samples.memory_peak_bytes;
    const struct memory_reading reading = node_memory_reading(&server->node);
    *figures = (struct memory_figures){
        .allocator = reading.allocator,
        .used = used,
        .own = used > counted ? used - counted : 0,
        .peak = used > peak ? used : peak,
        .log = node_log_memory(node),
        .resident = reading.resident_bytes,
        .startup = server->memory_at_start_bytes,
        .clients = tally->sums.clients_bytes,
        .input_max = tally->input_max,
        .output_max = tally->output_max,
        .scripts = tally->scripts,
        .tables = tally->sums.table_bytes,
        .indexes = tally->sums.search.bytes,
        .keys = tally->sums.keys,
    };
    /* The free space of the heaps' slabs is fragmentation, although the slabs are allocated. */
    const uint64_t slab_waste = node_heap_held_bytes(node) - node_heap_bytes(node);
    figures->allocator.allocated -= slab_waste < figures->allocator.allocated ? slab_waste : 0;
    read_replication(server, figures);
    figures->overhead = figures->startup + figures->clients + figures->replication +
                        figures->tables + figures->scripts.script_bytes +
                        figures->scripts.machine_bytes;
    figures->dataset = figures->used > figures->overhead ? figures->used - figures->overhead : 0;
    uint64_t beyond_startup =
        figures->used > figures->startup ? figures->used - figures->startup : 0;
    figures->dataset_share = 100 * memory_figures_ratio(figures->dataset, beyond_startup);
}

void memory_figures_read(struct server *server, struct memory_figures *figures) {
    struct tally tally = {.commands = NULL};
    tally_take(&tally, server, TALLY_MEMORY | TALLY_CONNECTIONS);
    memory_figures_of(server, &tally, figures);
    tally_free(&tally);
}
