/* The lines about modules: `loadmodule`, and the options of modules.
 *
 * This server loads no module. The official images of Redis and Valkey load some by default, so
 * CONFIG REWRITE puts their lines into files whose owners never used a module. Those modules only
 * add commands and types, and a client that needs one gets an error. So their lines are accepted.
 * RediSearch's argument DEFAULT_DIALECT changes what queries mean, so it applies.
 * Any other module might check logins or filter commands, and its line is refused.
 */
#include "node/config/config_loading.h"

#include "base/glob.h"

#define COUNT_OF(array) (sizeof(array) / sizeof((array)[0]))
#define NOT_LOADED "Tarn cannot load modules. JSON, Bloom filters and search are built in"
#define LDAP_MODULE "valkey_ldap"
#define LDAP_REFUSAL "Tarn does not support LDAP authentication. Give the users passwords instead"

/* File names, without "lib" in front and without what follows the first dot. */
static const char *const official_modules[] = {
    "redisbloom",  "redisearch", "redistimeseries", "rejson",    /* Redis 8 */
    "rediscompat", "redisgears", "redisgraph",      "vset",      /* Redis Stack, vector sets */
    "json",        "search",     "valkey_bloom",    "valkeylua", /* Valkey and its bundle */
    LDAP_MODULE,
};

/* Short prefixes are spelled out, so that "ts-port" for "tls-port" stays an error. */
static const char *const option_patterns[] = {
    "search-?*",
    "search.?*",
    "json.?*",
    "rejson.?*",
    "bf.?*",
    "lua.?*",
    "ldap.?*",
    "redisgears_2.?*",
    "cf-bucket-size",
    "cf-expansion-factor",
    "cf-initial-size",
    "cf-max-expansions",
    "cf-max-iterations",
    "ts-chunk-size-bytes",
    "ts-compaction-policy",
    "ts-duplicate-policy",
    "ts-encoding",
    "ts-global-password",
    "ts-global-user",
    "ts-ignore-max-time-diff",
    "ts-ignore-max-val-diff",
    "ts-libmr-protocol",
    "ts-num-threads",
    "ts-retention-policy",
    "ts-topology-events",
};

/* The official module whose file is at PATH, or NULL. */
static const char *official_module_at(struct span path) {
    size_t begin = path.length;
    while (begin > 0 && path.bytes[begin - 1] != '/') {
        begin--;
    }
    if (path.length - begin > 3 && memcmp(path.bytes + begin, "lib", 3) == 0) {
        begin += 3;
    }
    size_t end = begin;
    while (end < path.length && path.bytes[end] != '.') {
        end++;
    }
    for (size_t i = 0; i < COUNT_OF(official_modules); i++) {
        if (span_is(span_of(path.bytes + begin, end - begin), official_modules[i])) {
            return official_modules[i];
        }
    }
    return NULL;
}

/* Applies DEFAULT_DIALECT among RediSearch's arguments. The option's own line wins wherever it is,
 * so that CONFIG REWRITE can save another value. Leaves the number of the other arguments in
 * `count`. */
static bool load_search_arguments(struct loading *loading, const struct span *arguments,
                                  size_t *count, struct buffer *reason) {
    const struct span option = SPAN_LITERAL("search-default-dialect");
    const struct span *end = arguments + *count;
    const struct span *value = nullptr;
    for (const struct span *at = arguments; at < end; at++) {
        if (!span_is(*at, "DEFAULT_DIALECT")) {
            continue;
        }
        if (++at == end) {
            buffer_append_string(reason, "DEFAULT_DIALECT needs a value");
            return false;
        }
        value = at;
        *count -= 2;
    }
    return value == nullptr || config_find(loading->config, option)->is_given ||
           loading_words(loading, (struct span[]){option, *value}, 2, reason);
}

bool loading_module(struct loading *loading, const struct span *arguments, size_t count,
                    struct buffer *reason) {
    if (count == 0) {
        buffer_append_string(reason, "wrong number of arguments");
        return false;
    }
    const char *module = official_module_at(arguments[0]);
    if (module == NULL) {
        buffer_append_string(reason,
                             "Tarn cannot load modules, and ignoring an unknown module could leave "
                             "data unprotected. Remove the line if the module is not needed");
        return false;
    }
    if (strcmp(module, LDAP_MODULE) == 0 && count > 1) {
        buffer_append_string(reason, LDAP_REFUSAL);
        return false;
    }
    size_t ignored_count = count - 1;
    if (strcmp(module, "redisearch") == 0 &&
        !load_search_arguments(loading, arguments + 1, &ignored_count, reason)) {
        return false;
    }
    loading_note(loading, "The module", span_of_string(module),
                 ignored_count == 0 ? "is not loaded: " NOT_LOADED
                 : ignored_count == count - 1
                     ? "is not loaded, and its arguments are ignored: " NOT_LOADED
                     : "is not loaded, and only its argument DEFAULT_DIALECT applies: " NOT_LOADED);
    return true;
}

bool config_is_module_option(struct span name) {
    for (size_t i = 0; i < COUNT_OF(option_patterns); i++) {
        if (glob_match_nocase(span_of_string(option_patterns[i]), name)) {
            return true;
        }
    }
    return false;
}

bool loading_module_option(struct loading *loading, const struct span *words, size_t count,
                           struct buffer *reason) {
    if (count < 2) {
        buffer_append_string(reason, "wrong number of arguments");
        return false;
    }
    if (span_is(words[0], "ldap.servers") && words[1].length != 0) {
        buffer_append_string(reason, LDAP_REFUSAL);
        return false;
    }
    loading_note(loading, "The option", words[0], "belongs to a module and is ignored");
    return true;
}
