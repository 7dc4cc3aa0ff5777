#include "core/commands/bloom/bloom.h"

#include "core/commands/bloom/bloom_request.h"

#include <inttypes.h>

/* The size in BF.INFO is that of Redis: the bits, and so much for the filter and for each layer. */
#define REDIS_FILTER_BYTES 32
#define REDIS_LAYER_BYTES 64

/* Redis has the fields before INFO_ERROR. The others are Valkey's, and come only on request. */
enum info_field {
    INFO_CAPACITY,
    INFO_SIZE,
    INFO_FILTERS,
    INFO_ITEMS,
    INFO_EXPANSION,
    INFO_ERROR,
    INFO_TIGHTENING,
    INFO_MAX_CAPACITY,
    INFO_FIELDS,
};

static const struct {
    const char *word;
    const char *title;
} fields[INFO_FIELDS] = {
    [INFO_CAPACITY] = {"capacity", "Capacity"},
    [INFO_SIZE] = {"size", "Size"},
    [INFO_FILTERS] = {"filters", "Number of filters"},
    [INFO_ITEMS] = {"items", "Number of items inserted"},
    [INFO_EXPANSION] = {"expansion", "Expansion rate"},
    [INFO_ERROR] = {"error", NULL},
    [INFO_TIGHTENING] = {"tightening", NULL},
    [INFO_MAX_CAPACITY] = {"maxscaledcapacity", NULL},
};

static void reply_redis_field(struct reply *reply, const struct bloom *bloom,
                              enum info_field field) {
    const struct bloom_growth growth = bloom_growth_of(bloom);
    const uint64_t numbers[INFO_ERROR] = {
        [INFO_CAPACITY] = growth.capacity,
        [INFO_SIZE] = growth.size_bytes + REDIS_FILTER_BYTES +
                      (uint64_t)REDIS_LAYER_BYTES * bloom->layers_count,
        [INFO_FILTERS] = bloom->layers_count,
        [INFO_ITEMS] = bloom_items(bloom),
        [INFO_EXPANSION] = bloom->settings.expansion,
    };
    if (field == INFO_EXPANSION && !bloom_scales(&bloom->settings)) {
        reply_null(reply);
    } else {
        reply_integer(reply, (int64_t)numbers[field]);
    }
}

/* Valkey replies with the bare value. */
static void reply_valkey_field(struct call *call, const struct bloom *bloom,
                               enum info_field field) {
    const struct bloom_settings *settings = &bloom->settings;
    if (field == INFO_ERROR) {
        reply_double(call->reply, bloom_error_rate(settings, &bloom->layers[0].layout));
    } else if (field == INFO_FIELDS || !bloom_scales(settings)) {
        reply_error(call->reply, "Invalid information value");
    } else if (field == INFO_TIGHTENING) {
        reply_double(call->reply,
                     bloom_is_valkey(settings) ? settings->tightening : BLOOM_REDIS_TIGHTENING);
    } else {
        struct bloom_growth growth = bloom_growth_of(bloom);
        while (bloom_growth_step(&growth, bloom_bytes_max(call)) == BLOOM_SIZED) {
        }
        reply_integer(call->reply, (int64_t)growth.capacity);
    }
}

static void reply_named_field(struct call *call, const struct bloom *bloom, struct span word) {
    enum info_field field = 0;
    while (field < INFO_FIELDS && !span_is(word, fields[field].word)) {
        field++;
    }
    if (field >= INFO_ERROR) {
        reply_valkey_field(call, bloom, field);
        return;
    }
    if (call->reply->protocol == 3) {
        reply_map(call->reply, 1);
        reply_status(call->reply, fields[field].title);
    } else {
        reply_array(call->reply, 1);
    }
    reply_redis_field(call->reply, bloom, field);
}

static void bf_info(struct call *call) {
    if (call->args_count > 3) {
        call_reply_wrong_arity(call);
        return;
    }
    const struct bloom *bloom = bloom_read_existing(call);
    if (bloom != NULL && call->args_count == 3) {
        reply_named_field(call, bloom, call->args[2]);
    } else if (bloom != NULL) {
        reply_map(call->reply, INFO_ERROR);
        for (enum info_field field = 0; field < INFO_ERROR; field++) {
            reply_status(call->reply, fields[field].title);
            reply_redis_field(call->reply, bloom, field);
        }
    }
}

static void bf_card(struct call *call) {
    bool is_wrong;
    const struct entry *entry = call_read_typed(call, call->args[1], VALUE_BLOOM, &is_wrong);
    if (!is_wrong) {
        reply_integer(call->reply, entry == NULL ? 0 : (int64_t)bloom_items(bloom_of(entry)));
    }
}

static void bf_debug(struct call *call) {
    const struct bloom *bloom = bloom_read_existing(call);
    if (bloom == NULL) {
        return;
    }
    const int width = (bloom->settings.flags & (BLOOM_HASH_64 | BLOOM_VALKEY)) != 0 ? 64 : 32;
    struct buffer line = BUFFER_EMPTY;
    reply_array(call->reply, 1 + bloom->layers_count);
    buffer_format(&line, "size:%" PRIu64, bloom_items(bloom));
    reply_bulk(call->reply, buffer_span(&line));
    for (uint32_t i = 0; i < bloom->layers_count; i++) {
        const struct bloom_layout *layout = &bloom->layers[i].layout;
        buffer_clear(&line);
        buffer_format(&line, "bytes:%" PRIu64 " bits:%" PRIu64 " hashes:%u hashwidth:%d",
                      layout->size_bytes, layout->bits, layout->hashes, width);
        buffer_format(&line, " capacity:%" PRIu64 " size:%" PRIu64 " ratio:%g", layout->capacity,
                      layout->items, layout->error);
        reply_bulk(call->reply, buffer_span(&line));
    }
    buffer_free(&line);
}

/* ---- rows ---- */

const struct command bloom_info_commands[] = {
    {
        .name = "bf.card",
        .arity = 2,
        BLOOM_READING_ROW,
        .flags = COMMAND_READONLY | COMMAND_FAST,
        .run = bf_card,
        .since = "8.0.0",
        .complexity = "O(S) where S is the number of sub-filters.",
        .summary = "Returns the number of distinct items added to a Bloom filter.",
        .syntax = "key",
    },
    {
        .name = "bf.debug",
        .arity = 2,
        BLOOM_READING_ROW,
        .flags = COMMAND_READONLY | COMMAND_FAST,
        .run = bf_debug,
        .since = "8.0.0",
        .complexity = "O(S) where S is the number of sub-filters.",
        .summary = "Describes each sub-filter of a Bloom filter.",
        .syntax = "key",
    },
    {
        .name = "bf.info",
        .arity = -2,
        BLOOM_READING_ROW,
        .flags = COMMAND_READONLY | COMMAND_FAST,
        .run = bf_info,
        .since = "8.0.0",
        .complexity = "O(S) where S is the number of sub-filters.",
        .summary = "Returns the capacity, size and other properties of a Bloom filter.",
        .syntax = "key [CAPACITY|SIZE|FILTERS|ITEMS|EXPANSION|ERROR|TIGHTENING|MAXSCALEDCAPACITY]",
    },
    {.name = NULL},
};
