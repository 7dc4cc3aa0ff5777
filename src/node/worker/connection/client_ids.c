#include "node/worker/connection/client_ids.h"

#include "base/random.h"
#include "node/worker/request/session.h"

#define BASE_MIN (UINT64_C(1) << 40)
#define BASES_COUNT (UINT64_C(1) << 52)
/* An ID that is at most this far ahead of the counter is considered local and not yet issued. */
#define UNISSUED_MAX (UINT64_C(1) << 24)

void client_ids_randomize(struct node *node) {
    node->client_id_base = BASE_MIN + random_seed_draw() % BASES_COUNT;
    atomic_store(&node->counters.next_client_id, node->client_id_base);
}

bool client_ids_reject_foreign(struct session *session, int64_t id) {
    const struct node *node = session_node(session);
    const uint64_t number = (uint64_t)id;
    const bool is_possible = number > BASE_MIN && number < 2 * BASES_COUNT;
    const bool is_local = number > node->client_id_base &&
                          number <= atomic_load(&node->counters.next_client_id) + UNISSUED_MAX;
    if (!is_possible || is_local || session->connection->remote.reports_share ||
        !connection_sees_one_server(session->connection)) {
        return false;
    }
    reply_error_format(session->reply,
                       "ERR Client ID %lld was issued by another node, or before a restart. Send "
                       "the command to the node that the client is connected to",
                       (long long)id);
    return true;
}
