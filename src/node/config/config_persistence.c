#include "node/config/config_persistence.h"

#include "node/config/config_entries.h"

static constexpr char REDIS_SAVE_RULES[] = "3600 1 300 100 60 10000";

static struct config_entry *entry_of(const struct config *config, const char *name) {
    return config_find(config, span_of_string(name));
}

bool config_persistence_is_implied_off(const struct config *config) {
    return !config->options->server.appendonly && !config_is_given(config, "appendonly");
}

void config_persistence_keep_wal(struct config *config) {
    struct config_entry *entry = entry_of(config, "appendonly");
    config->options->server.appendonly = true;
    buffer_clear(&entry->source_text);
    option_format(entry->row, entry->place, &entry->source_text);
    config_edits_loaded(config, config);
}

void config_persistence_imply(struct config *config) {
    struct options *options = config->options;
    if (!config_is_given(config, "appendonly")) {
        options->server.appendonly = options->server.save.count > 0 || options->cluster.enabled ||
                                     options->cluster.peers.count > 0 ||
                                     options->store.cold_size_max != 0 ||
                                     atomic_load(&config->has_wal);
    }
    config->has_built_in_save = !config_is_given(config, "save");
    config_persistence_follow(config);
}

void config_persistence_follow(struct config *config) {
    struct server_options *server = &config->options->server;
    const struct config_entry *save = entry_of(config, "save");
    const bool is_tiered = config->options->store.cold_size_max != 0;
    if (config->has_built_in_save) {
        const char *rules =
            server->appendonly && !is_tiered ? save->row->default_text : REDIS_SAVE_RULES;
        struct buffer ignored = BUFFER_EMPTY;
        const bool is_valid =
            option_parse_text(save->row, save->place, span_of_string(rules), &ignored);
        ASSERT(is_valid);
        buffer_free(&ignored);
    }
    server->save_is_suspended =
        is_tiered && config_entry_is(save, span_of_string(REDIS_SAVE_RULES));
}

void config_persistence_remember(struct config *config) {
    const struct config_entry *entry = entry_of(config, "appendonly");
    atomic_store(&config->has_wal, span_is(buffer_span(&entry->source_text), "yes"));
}
