/* Survey: the figures of INFO, taken without a stop of the workers.
 *
 *   surveyor_begin() -> each worker tallies itself and its store, a bounded step per tick
 *                    -> the surveyor adds the tallies up
 *                    -> one worker writes the sections that need the node's state
 *                    -> surveyor_step() answers true: surveyor_newest() is the new survey
 *
 *  1. No worker waits for another one, or for the surveyor.
 *  2. The surveyor waits SURVEY_PATIENCE_MS for each of the two stages. A worker that is silent for
 *     so long counts with its last tally. If no worker answers, the last survey stays.
 *  3. The tallies are not of one moment.
 *
 * Lifecycle: surveyor_new() once the workers exist; surveyor_end() while they still run;
 * surveyor_free() after they are freed. Thread: one that is no worker, and that runs the loop.
 */
#ifndef TARN_SERVER_SURVEY_H
#define TARN_SERVER_SURVEY_H

#include "base/io/disk.h"
#include "base/io/disk_probe.h"
#include "base/io/loop.h"
#include "core/cluster/map/map_view.h"
#include "core/health/health_rules.h"
#include "node/server/info/tally.h"
#include "node/worker/hot/hot_keys.h"

#define SURVEY_PATIENCE_MS 500
/* Begins the name of a line that has the value of an option. */
#define SURVEY_OPTION_PREFIX "option_"

struct survey {
    int64_t taken_us; /* monotonic clock; 0: no worker has answered yet, and the survey is empty */
    /* Lines "name:value": the sections of info_append_surveyed(), INFO workers, CLUSTER INFO, and
     * the lines of describe_node() in survey.c. */
    struct buffer info;
    struct tally tally;
    bool has_clients; /* the tally has its groups of clients */
    /* By worker: for how long it has not answered. 0: it has. Renewed even if the rest is not. */
    int64_t silent_ms[KEYSPACE_STORES_MAX];
    struct latency_percentiles percentiles;  /* latency-tracking-info-percentiles */
    char snapshot_name[DISK_NAME_BYTES_MAX]; /* of the file in `dir` */

    struct hot_key hot_keys[HOT_KEYS_LISTED_MAX]; /* the hottest first */
    size_t hot_keys_count;

    struct map *map; /* NULL: the node is in no cluster */
    uint16_t myself;
    struct map_peer *peers; /* of the map's nodes */
};

struct surveyor;

/* The loop is woken whenever surveyor_step() has something to do. */
struct surveyor *surveyor_new(struct server *server, struct loop *loop);
/* Workers do no more for the surveyor. Its thread has ended. */
void surveyor_end(struct surveyor *surveyor);
void surveyor_free(struct surveyor *surveyor);

bool surveyor_is_idle(const struct surveyor *surveyor);
/* The surveyor must be idle. Grouping the clients adds work for each connection. */
void surveyor_begin(struct surveyor *surveyor, bool groups_clients);
/* Call it after each run of the loop. True: a survey has ended, and the surveyor is idle. */
bool surveyor_step(struct surveyor *surveyor);
/* The address never changes. The content is valid until the next step. */
const struct survey *surveyor_newest(const struct surveyor *surveyor);

/* For how long the slowest worker has not answered. 0: all have answered. */
int64_t survey_stuck_ms(const struct survey *survey);
/* The value of a line of `info`. Its bytes are NULL if there is no such line. */
struct span survey_field(const struct survey *survey, const char *name);
/* Returns the input of the health rules, which refers to the survey. */
struct health_facts survey_health_facts(const struct survey *survey, struct disk_space disk);

#endif
