/* The settings of simulated members, from the server's option table. */
#ifndef TARN_TESTS_SIMULATION_CLUSTER_DEFAULTS_H
#define TARN_TESTS_SIMULATION_CLUSTER_DEFAULTS_H

#include "base/random.h"
#include "node/cluster/member_options.h"
#include "node/config/config.h"

/* Returns the settings of a server without a configuration file. */
static inline struct member_settings defaults_read(void) {
    struct options options = {0};
    struct config *config = config_new(&options, NULL, 0);
    const struct member_settings settings = member_options_read(&options);
    config_free(config);
    return settings;
}

/* Returns the defaults, with some settings changed in a minority of the seeds. Each simulation
 * varies the quorum and the node timeout itself, because its checks depend on them. */
static inline struct member_settings defaults_vary(uint64_t seed) {
    struct member_settings settings = defaults_read();
    struct random random;
    random_seed(&random, ~seed);
    if (random_below(&random, 5) == 0) {
        settings.migrates_replicas = !settings.migrates_replicas;
    }
    if (random_below(&random, 5) == 0) {
        settings.migration_barrier++;
    }
    if (random_below(&random, 3) == 0) {
        settings.voters = random_below(&random, 2) == 0 ? 3 : 5;
    }
    if (random_below(&random, 3) == 0) {
        settings.awaits_heirs = false;
    }
    return settings;
}

#endif
