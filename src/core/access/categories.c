#include "core/access/categories.h"

#include <string.h>

#define COUNT_OF(array) (sizeof(array) / sizeof((array)[0]))

const struct category categories[] = {
    {CATEGORY_KEYSPACE, "keyspace"},
    {CATEGORY_READ, "read"},
    {CATEGORY_WRITE, "write"},
    {CATEGORY_SET, "set"},
    {CATEGORY_SORTED_SET, "sortedset"},
    {CATEGORY_LIST, "list"},
    {CATEGORY_HASH, "hash"},
    {CATEGORY_STRING, "string"},
    {CATEGORY_BITMAP, "bitmap"},
    {CATEGORY_HYPERLOGLOG, "hyperloglog"},
    {CATEGORY_GEO, "geo"},
    {CATEGORY_STREAM, "stream"},
    {CATEGORY_PUBSUB, "pubsub"},
    {CATEGORY_ADMIN, "admin"},
    {CATEGORY_FAST, "fast"},
    {CATEGORY_SLOW, "slow"},
    {CATEGORY_BLOCKING, "blocking"},
    {CATEGORY_DANGEROUS, "dangerous"},
    {CATEGORY_CONNECTION, "connection"},
    {CATEGORY_TRANSACTION, "transaction"},
    {CATEGORY_SCRIPTING, "scripting"},
    {CATEGORY_JSON, "json"},
    {CATEGORY_BLOOM, "bloom"},
    {CATEGORY_SEARCH, "search"},
    {0, NULL},
};

unsigned categories_of(const struct command *command) {
    static const struct {
        unsigned flag;
        unsigned categories;
    } implied[] = {
        {COMMAND_WRITE, CATEGORY_WRITE},       {COMMAND_ADMIN, CATEGORY_ADMIN | CATEGORY_DANGEROUS},
        {COMMAND_PUBSUB, CATEGORY_PUBSUB},     {COMMAND_FAST, CATEGORY_FAST},
        {COMMAND_BLOCKING, CATEGORY_BLOCKING},
    };
    static const struct {
        const char *group;
        unsigned category;
    } groups[] = {
        {"string", CATEGORY_STRING}, {"bitmap", CATEGORY_BITMAP},
        {"hash", CATEGORY_HASH},     {"list", CATEGORY_LIST},
        {"set", CATEGORY_SET},       {"sorted-set", CATEGORY_SORTED_SET},
        {"stream", CATEGORY_STREAM}, {"hyperloglog", CATEGORY_HYPERLOGLOG},
        {"geo", CATEGORY_GEO},       {"json", CATEGORY_JSON},
        {"bf", CATEGORY_BLOOM},      {"search", CATEGORY_SEARCH},
    };
    unsigned found = command->categories;
    /* Of XINFO and its like only the subcommands are in their group's category. */
    for (size_t i = 0; command->subcommands == NULL && i < COUNT_OF(groups); i++) {
        if (strcmp(command->group, groups[i].group) == 0) {
            found |= groups[i].category;
        }
    }
    for (size_t i = 0; i < COUNT_OF(implied); i++) {
        if ((command->flags & implied[i].flag) != 0) {
            found |= implied[i].categories;
        }
    }
    if ((command->flags & COMMAND_READONLY) != 0 && (found & CATEGORY_SCRIPTING) == 0) {
        found |= CATEGORY_READ;
    }
    if ((found & CATEGORY_FAST) == 0) {
        found |= CATEGORY_SLOW;
    }
    return found;
}

unsigned category_named(struct span name) {
    for (const struct category *category = categories; category->name != NULL; category++) {
        if (span_is(name, category->name)) {
            return category->flag;
        }
    }
    return 0;
}
