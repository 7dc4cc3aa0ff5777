#include "core/access/absent_names.h"

#include "base/glob.h"
#include "core/access/rules.h"

#define COUNT_OF(array) (sizeof(array) / sizeof((array)[0]))

static const char category_names[] = "array cms cuckoo tdigest timeseries topk";

/* A name is a prefix and one of the words. The word * stands for the internal and debugging
 * commands of a module, which change with each of its versions. */
static const struct family {
    const char *prefix;
    const char *words;
} families[] = {
    /* The servers themselves. */
    {"", "trimslots sflush"},
    {"ar", "count del delrange get getrange grep info insert lastitems len mget mset next op ring "
           "scan seek set"},
    {"v", "add card dim emb getattr info ismember links randmember range rem setattr sim"},
    {"client|", "import-source"},
    {"cluster|", "flushslot syncslots"},
    {"module|", "load loadex unload"},
    /* Probabilistic types */
    {"cf.", "add addnx compact count debug del exists info insert insertnx loadchunk mexists "
            "reserve scandump"},
    {"cms.", "incrby info initbydim initbyprob merge query"},
    {"topk.", "add count incrby info list query reserve"},
    {"tdigest.", "add byrank byrevrank cdf create info max merge min quantile rank reset revrank "
                 "trimmed_mean"},
    /* Time series */
    {"ts.", "add alter create createrule decrby del deleterule get incrby info madd mget mrange "
            "mrevrange nrange nrevrange queryindex querylabels range read revrange"},
    {"timeseries.", "*"},
    /* Search */
    {"ft.", "_* add aliasadd aliasdel aliaslist aliasupdate alter config cursor "
            "debug debug|* del dictadd dictdel dictdump drop explain explaincli get "
            "hybrid internal_update mget profile safeadd spellcheck sugadd sugdel "
            "sugget suglen synadd syndump synupdate tagvals"},
    {"ft.config|", "get help set"},
    {"ft.cursor|", "del gc profile read"},
    {"_ft.", "*"},
    {"search.", "clusterinfo clusterrefresh clusterset"},
    /* Triggers of Redis Stack, and LDAP of Valkey's bundle */
    {"", "tfcall tfcallasync tfunction"},
    {"redisgears_2.", "*"},
    {"ldap.", "status"},
};

static bool is_among(struct span name, const char *words) {
    for (struct span rest = span_of_string(words); rest.length != 0;) {
        if (glob_match_nocase(rule_take_word(&rest), name)) {
            return true;
        }
    }
    return false;
}

bool absent_names_have_command(struct span name) {
    for (size_t i = 0; i < COUNT_OF(families); i++) {
        size_t length = strlen(families[i].prefix);
        if (name.length > length && span_is(span_of(name.bytes, length), families[i].prefix) &&
            is_among(rule_behind(name, length), families[i].words)) {
            return rule_is_word(name);
        }
    }
    return false;
}

bool absent_names_have_rule(struct span rule) {
    bool allows = rule_begins_with(rule, '+');
    if ((!allows && !rule_begins_with(rule, '-')) || rule.length == 1 || !rule_is_word(rule)) {
        return false;
    }
    struct span name = rule_behind(rule, 1);
    if (rule_begins_with(name, '@')) {
        return is_among(rule_behind(name, 1), category_names);
    }
    const char *bar = memchr(name.bytes, '|', name.length);
    bool has_first_argument = allows && bar != NULL && !rule_ends_with(name, '|');
    return absent_names_have_command(name) ||
           (has_first_argument &&
            absent_names_have_command(span_of(name.bytes, (size_t)(bar - name.bytes))));
}
