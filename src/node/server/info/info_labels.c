/* The section "labels" of INFO: the shard letters and node names that the web UI shows, so that
 * tarn-cluster can show the same. utils/tarn_cluster/model/labels.py reads it. */
#include "node/server/info/info.h"

#include "base/memory.h"
#include "node/server/page/page_letters.h"
#include "node/server/page/page_names.h"
#include "node/server/web/web.h"
#include "node/worker/state/cluster.h"

/* The web UI's letters can be one survey old, so a copy follows the current topology. A node
 * without the web UI remembers no letters, and reports those that a new web UI would choose. */
void info_labels(struct buffer *info, struct server *server) {
    const struct map *map = server->node.cluster->map;
    struct page_letters *letters = memory_alloc_zeroed(sizeof(*letters));
    if (server->options->server.metrics_port != 0) {
        web_shared_letters(server->web, letters);
    }
    const bool is_remembered = memcmp(letters->group, map->group, MAP_ID_BYTES) == 0;
    info_unsigned(info, "tarn_letters_since_ms", is_remembered ? letters->dealt_ms : 0);
    page_letters_follow(letters, map, 0);

    struct page_names names = {.rows = BUFFER_EMPTY};
    page_names_add(&names, &server->options->cluster.peers);
    page_names_add(&names, &server->options->cluster.remote_peers);
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        const struct map_node *node = &map->nodes[i];
        char id[MAP_ID_TEXT_BYTES];
        char letter[PAGE_LETTER_TEXT_BYTES];
        buffer_format(
            info, "tarn_label%u:id=%s,shard=%s,name=%s\r\n", i, map_id_format(id, node->id),
            page_letter_format(letter, letters->of_shard[node->shard]), page_name_of(&names, node));
    }
    page_names_free(&names);
    memory_free(letters);
}
