#include "node/worker/session/modules.h"

#include <string.h>

/* The modules of Redis 8 have the server's version, with two digits for each later part. */
#define MODULE_VERSION 80400
#define MODULES_COUNT (sizeof(modules) / sizeof(modules[0]))

static const struct module {
    const char *name;
    const char *group; /* in the rows of its commands */
} modules[] = {{"ReJSON", "json"}, {"bf", "bf"}, {"search", "search"}};

void modules_reply(struct reply *reply) {
    reply_array(reply, MODULES_COUNT);
    for (size_t i = 0; i < MODULES_COUNT; i++) {
        reply_map(reply, 4);
        reply_bulk_string(reply, "name");
        reply_bulk_string(reply, modules[i].name);
        reply_bulk_string(reply, "ver");
        reply_integer(reply, MODULE_VERSION);
        reply_bulk_string(reply, "path");
        reply_bulk_string(reply, "");
        reply_bulk_string(reply, "args");
        reply_array(reply, 0);
    }
}

void modules_append_info(struct buffer *info) {
    for (size_t i = 0; i < MODULES_COUNT; i++) {
        buffer_format(info,
                      "module:name=%s,ver=%d,api=1,filters=0,usedby=[],using=[],options=[]\r\n",
                      modules[i].name, MODULE_VERSION);
    }
}

bool module_has_group(struct span module, const char *group) {
    for (size_t i = 0; i < MODULES_COUNT; i++) {
        if (strcmp(modules[i].group, group) == 0) {
            return span_equal(module, span_of_string(modules[i].name));
        }
    }
    return false;
}
