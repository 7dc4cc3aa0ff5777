#include "node/replication/feeding/anti_entropy.h"

#include "base/logger.h"
#include "base/logger_style.h"
#include "base/memory.h"
#include "base/random.h"
#include "node/replication/feeding/primary_heal.h"
#include "node/replication/feeding/replica_links.h"
#include "node/replication/following/primary_link.h"
#include "node/replication/following/replica_fetch.h"
#include "node/snapshot/replication.h"
#include "node/worker/cold/cold_status.h"
#include "node/worker/slots/digesting.h"
#include "node/worker/state/stop.h"

#include <inttypes.h>

struct anti_entropy {
    struct replicator *replicator;
    struct digest_rounds *rounds;
    struct digesting *digesting; /* NULL: there was no link yet */
    struct primary_heal *primary_heal;
    struct replica_fetch fetch;
    uint32_t told_slot;    /* of this primary, that differs; SLOTS: none */
    uint64_t told_healing; /* primary_heal_count() then */
};

/* ---- verdicts ---- */

/* Appends how many keys differ, and some of their names. */
static void append_keys(struct buffer *text, const struct digest_verdict *verdict) {
    if (verdict->keys_are_known) {
        const struct span names = log_user_data(verdict->keys_named);
        buffer_format(text, "%" PRIu64 " keys: %.*s", verdict->keys, (int)names.length,
                      names.bytes);
    } else {
        buffer_append_string(text, "keys that could not be identified");
    }
}

static void replica_differs(struct anti_entropy *entropy, const struct digest_verdict *verdict) {
    struct replica_links *links = entropy->replicator->replica_links;
    bool is_outvoted = verdict->vote == DIGEST_VOTE_PRIMARY;
    struct buffer text = BUFFER_EMPTY;
    struct slot_set slots = {{0}};
    buffer_format(&text, "Slot %u of replica ", verdict->slot);
    replica_links_name(links, verdict->node_id, &text);
    buffer_append_string(&text, " differs from this node's copy in ");
    append_keys(&text, verdict);
    log_warning(
        "%.*s. %s", (int)text.length, text.bytes,
        is_outvoted
            ? "Most copies match this node's, so the replica is being repaired from a slot snapshot"
            : "No majority shows which copy is correct. The replica is being repaired from this "
              "node's copy and saves its own keys in divergence/. Its server log shows how to "
              "inspect and replay them");
    buffer_free(&text);
    slot_set_add(&slots, verdict->slot);
    replica_links_heal(links, verdict->node_id, &slots, is_outvoted);
}

/* Told of once: it is tried again until it succeeds. */
static void own_differs(struct anti_entropy *entropy, const struct digest_verdict *verdict) {
    uint64_t healing = primary_heal_count(entropy->primary_heal);
    const char *refusal = primary_heal_begin(entropy->primary_heal, verdict);
    if (entropy->told_slot == verdict->slot && entropy->told_healing == healing) {
        return;
    }
    entropy->told_slot = verdict->slot;
    entropy->told_healing = healing;
    struct buffer text = BUFFER_EMPTY;
    buffer_format(&text, "Slot %u of this primary differs from most other copies in ",
                  verdict->slot);
    append_keys(&text, verdict);
    buffer_append_string(&text,
                         refusal == NULL ? ". Repairing it with the values from replica " : "");
    if (refusal == NULL) {
        replica_links_name(entropy->replicator->replica_links, verdict->node_id, &text);
    } else {
        buffer_format(
            &text,
            ". The keys cannot be healed on the primary because %s. Fail over to a replica "
            "(CLUSTER FAILOVER or FAILOVER), and this node will be repaired automatically",
            refusal);
    }
    log_warning("%.*s", (int)text.length, text.bytes);
    buffer_free(&text);
}

static void slot_differs(void *context, const struct digest_verdict *verdict) {
    if (verdict->vote == DIGEST_VOTE_OTHERS) {
        own_differs(context, verdict);
    } else {
        replica_differs(context, verdict);
    }
}

/* ---- this node's digests ---- */

static bool is_primary(const struct anti_entropy *entropy) {
    return replication_role(entropy->replicator->server->replication) == REPLICATION_PRIMARY;
}

/* On its way from a worker. */
struct digest_post {
    struct message_digest digest;
    struct buffer rows;
};

/* Adds this node's digest of a slot to the comparison. A replica also sends it to its primary. */
static void digest_arrives(void *owner, void *argument) {
    struct replicator *replicator = owner;
    struct digest_post *arrived = argument;
    struct anti_entropy *entropy = replicator->anti_entropy;
    if (entropy != NULL) {
        bool asks = is_primary(entropy);
        arrived->digest.rows = buffer_span(&arrived->rows);
        if (!asks) {
            primary_link_digest(replicator->primary_link, &arrived->digest);
        }
        digest_rounds_own(entropy->rounds, &arrived->digest, asks);
    }
    buffer_free(&arrived->rows);
}

/* Passes a copy of a finished digest from a worker to the replicator's thread. */
static void digest_is_done(void *context, const struct message_digest *digest) {
    struct replicator *replicator = context;
    struct digest_post post = {.digest = *digest};
    buffer_append_span(&post.rows, digest->rows);
    inbox_send(&replicator->inbox, digest_arrives, &post, sizeof(post));
}

/* Under a stop. */
static void attach(void *context) {
    struct anti_entropy *entropy = context;
    node_state_writable(&entropy->replicator->server->node)->digesting = entropy->digesting;
}

static void detach(void *context) {
    struct anti_entropy *entropy = context;
    struct node *node = &entropy->replicator->server->node;
    digesting_give_up(node);
    node_state_writable(node)->digesting = NULL;
}

void anti_entropy_attach(struct anti_entropy *entropy) {
    struct node *node = &entropy->replicator->server->node;
    if (entropy->digesting == NULL) {
        entropy->digesting = digesting_new(node, digest_is_done, entropy->replicator);
        stop_visit(node, attach, entropy);
    }
}

/* ---- rounds ---- */

static void publish(struct anti_entropy *entropy) {
    struct replicator *replicator = entropy->replicator;
    struct digest_figures figures;
    digest_rounds_figures(entropy->rounds, &figures);
    figures.own_healed = primary_heal_count(entropy->primary_heal);
    replication_digests_publish(replicator->server->replication, &figures,
                                replica_links_healed(replicator->replica_links));
}

/* The time of a round: digest-check-period, or longer if the disk of cold values would be too busy.
 * The time grows by doubling, because each change of the period shifts the running round. */
static int64_t period_of(const struct replicator *replicator) {
    const uint64_t bytes = cold_status_live_bytes(&replicator->server->node);
    int64_t period_ms = replicator->settings.digest_period_ms;
    while (period_ms > 0 && (uint64_t)period_ms < bytes / ANTI_ENTROPY_COLD_BYTES_PER_MS) {
        period_ms *= 2;
    }
    return period_ms;
}

/* Asks the workers for the digests that are due. */
static void ask(struct anti_entropy *entropy, uint32_t replicas) {
    const struct replicator *replicator = entropy->replicator;
    const struct digest_pace pace = {
        .period_ms = period_of(replicator),
        .replicas = replicas,
    };
    struct digest_request request;
    for (int i = 0; i < ANTI_ENTROPY_ASKED_MAX &&
                    digest_rounds_next(entropy->rounds, &pace, replicator->now_ms, &request);
         i++) {
        if (!digesting_ask(entropy->digesting, &request)) {
            digest_rounds_put_off(entropy->rounds, &request);
            break;
        }
    }
}

void anti_entropy_step(struct anti_entropy *entropy, uint32_t replicas) {
    replica_fetch_step(&entropy->fetch);
    primary_heal_step(entropy->primary_heal);
    enum digest_duty duty = digest_duty(is_primary(entropy), replicas);
    if (duty == DIGEST_DUTY_NONE) {
        return;
    }
    anti_entropy_attach(entropy);
    if (duty == DIGEST_DUTY_ASK) {
        ask(entropy, replicas);
    }
    publish(entropy);
}

void anti_entropy_report(struct anti_entropy *entropy, const unsigned char *node_id,
                         const struct message_digest *digest, bool is_awaited) {
    if (is_awaited) {
        digest_rounds_report(entropy->rounds, node_id, digest);
    } else {
        digest_rounds_report_unawaited(entropy->rounds, node_id, digest);
    }
}

void anti_entropy_value(struct anti_entropy *entropy, const struct message_value *value) {
    primary_heal_value(entropy->primary_heal, value);
}

void anti_entropy_fetch(struct anti_entropy *entropy, const struct message_fetch *fetch) {
    replica_fetch_begin(&entropy->fetch, fetch);
}

/* ---- lifecycle ---- */

struct anti_entropy *anti_entropy_new(struct replicator *replicator) {
    struct anti_entropy *entropy = memory_alloc_zeroed(sizeof(*entropy));
    entropy->replicator = replicator;
    entropy->primary_heal = primary_heal_new(replicator);
    entropy->fetch.replicator = replicator;
    entropy->told_slot = SLOTS;
    entropy->rounds = digest_rounds_new(&(struct digest_rounds_plan){
        .context = entropy, .differs = slot_differs, .seed = random_seed_draw()});
    return entropy;
}

void anti_entropy_free(struct anti_entropy *entropy) {
    primary_heal_free(entropy->primary_heal);
    buffer_free(&entropy->fetch.rows);
    if (entropy->digesting != NULL) {
        stop_visit(&entropy->replicator->server->node, detach, entropy);
        digesting_free(entropy->digesting);
    }
    digest_rounds_free(entropy->rounds);
    memory_free(entropy);
}
