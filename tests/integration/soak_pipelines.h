/* Long pipelines at the standalone ports. In each step, a writer appends one byte to each of
 * several keys, in an order that alternates between the shards. A key's length thus identifies its
 * latest write. A reader sends long pipelines at the same beats. Once it has seen a write, its
 * later commands must see all earlier writes.
 *
 * After an error or a disconnect, the writer starts a new series of keys. The order is checked
 * only in rounds with a write quorum.
 */
#ifndef TARN_TESTS_INTEGRATION_SOAK_PIPELINES_H
#define TARN_TESTS_INTEGRATION_SOAK_PIPELINES_H

#include "base/list.h"
#include "tests/integration/soak_round.h"

#define SOAK_SERIES_KEYS (2 * SOAK_SHARDS + SOAK_TAGS)
#define SOAK_SERIES_WRITES_PER_BEAT 6
#define SOAK_PIPELINE_READS_MAX 200

/* The state that the writer and the reader share. */
struct soak_pipelines {
    struct soak_actor writer;
    struct soak_actor reader;
    _Atomic uint64_t series;
    _Atomic uint64_t checked_reads;
};

/* Returns the name of a key of the series. The last keys are in slots that migrate. */
static inline struct soak_text soak_series_key(const struct soak_round *round, uint64_t series,
                                               int key) {
    const struct soak_tag *tag =
        key < 2 * SOAK_SHARDS ? &round->tags->chains[key % SOAK_SHARDS][2 + key / SOAK_SHARDS]
                              : &round->tags->moving[key - 2 * SOAK_SHARDS];
    return soak_format("{%d}%" PRIu64 ":series:%" PRIu64, tag->name, round->number, series);
}

/* Connects to the standalone port of a random node. A frozen node breaks the link. */
static inline void soak_pipelines_connect(struct soak_actor *actor, struct soak_link *link) {
    actor->node = soak_draw(&actor->random, SOAK_NODES);
    struct soak_address address =
        soak_standalone(actor->round->fleet, actor->node, actor->is_secure);
    address.timeout_ms = 20L * SOAK_BEAT_MS;
    soak_link_open(link, address);
}

/* The writer's thread. Each write is sent only after the previous one was acknowledged. */
static inline void *soak_series_main(void *context) {
    struct soak_pipelines *pipelines = LIST_ENTRY(context, struct soak_pipelines, writer);
    const struct soak_round *round = pipelines->writer.round;
    for (; !round->ends; pipelines->series++) {
        struct soak_link link;
        soak_pipelines_connect(&pipelines->writer, &link);
        for (int write = 0; !link.is_broken && !round->ends; write++) {
            if (write % SOAK_SERIES_WRITES_PER_BEAT == 0) {
                soak_sleep_until_beat();
            }
            const struct soak_text key =
                soak_series_key(round, pipelines->series, write % SOAK_SERIES_KEYS);
            soak_link_set(&link, soak_format("APPEND %s x", key.text).text);
        }
        soak_actor_disconnect(&link);
    }
    return NULL;
}

/* Sends one pipeline, and checks the order of its replies. */
static inline void soak_pipeline_read(struct soak_pipelines *pipelines, struct soak_link *link) {
    struct soak_actor *actor = &pipelines->reader;
    const uint64_t series = pipelines->series;
    const int count = 1 + soak_draw(&actor->random, SOAK_PIPELINE_READS_MAX);
    int keys[SOAK_PIPELINE_READS_MAX];
    char *requests = NULL;
    size_t length = 0;
    FILE *output = open_memstream(&requests, &length);
    /* These slots are often locked by transfers. One shard then reads later than the other. */
    const struct soak_tag *locked =
        actor->round->tags->chains[soak_draw(&actor->random, SOAK_SHARDS)];
    fprintf(output, "EXISTS {%d} {%d}\n", locked[0].name, locked[1].name);
    for (int i = 0; i < count; i++) {
        keys[i] = soak_draw(&actor->random, SOAK_SERIES_KEYS);
        fprintf(output, "STRLEN %s\n", soak_series_key(actor->round, series, keys[i]).text);
    }
    fclose(output);
    soak_sleep_until_beat();
    soak_link_send(link, requests);
    free(requests);
    soak_link_read(link);
    long long latest = -1;
    for (int i = 0; i < count && !actor->round->ends; i++) {
        const struct reply_text reply = soak_link_read(link);
        if (reply.bytes[0] != ':') {
            continue;
        }
        const long long unseen = strtoll(reply.bytes + 1, NULL, 10) * SOAK_SERIES_KEYS + keys[i];
        ck_assert_msg(unseen > latest || !soak_plan_is_durable(&actor->round->plan),
                      "a pipeline at node %d sees write %lld of series %" PRIu64
                      ", but then misses write %lld",
                      actor->node, latest, series, unseen);
        latest = unseen - SOAK_SERIES_KEYS > latest ? unseen - SOAK_SERIES_KEYS : latest;
        pipelines->checked_reads++;
    }
}

/* The reader's thread. It changes its entry node from time to time. */
static inline void *soak_pipeline_main(void *context) {
    struct soak_pipelines *pipelines = LIST_ENTRY(context, struct soak_pipelines, reader);
    struct soak_actor *actor = &pipelines->reader;
    while (!actor->round->ends) {
        struct soak_link link;
        soak_pipelines_connect(actor, &link);
        while (!link.is_broken && !actor->round->ends && soak_draw(&actor->random, 10) != 0) {
            soak_pipeline_read(pipelines, &link);
        }
        soak_actor_disconnect(&link);
    }
    return NULL;
}

#endif
