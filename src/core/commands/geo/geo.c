#include "core/commands/geo/geo.h"

#include "base/memory.h"
#include "core/commands/sorted_set/sorted.h"

#include <stdio.h>

/* ---- arguments ---- */

bool geo_read_point(struct call *call, uint32_t i, struct geo_point *point) {
    if (!number_parse_double(call->args[i], &point->longitude) ||
        !number_parse_double(call->args[i + 1], &point->latitude)) {
        reply_error(call->reply, "ERR value is not a valid float");
        return false;
    }
    if (!geo_point_is_valid(point)) {
        reply_error_format(call->reply, "ERR invalid longitude,latitude pair %f,%f",
                           point->longitude, point->latitude);
        return false;
    }
    return true;
}

bool geo_read_unit(struct call *call, uint32_t i, double *unit_m) {
    static const struct {
        const char *word;
        double meters;
    } units[] = {{"m", 1}, {"km", 1000}, {"ft", 0.3048}, {"mi", 1609.34}};
    for (size_t j = 0; j < sizeof(units) / sizeof(units[0]); j++) {
        if (span_is(call->args[i], units[j].word)) {
            *unit_m = units[j].meters;
            return true;
        }
    }
    reply_error(call->reply, "ERR unsupported unit provided. please use M, KM, FT, MI");
    return false;
}

/* ---- replies ---- */

void geo_reply_point(struct reply *reply, const struct geo_point *point) {
    reply_array(reply, 2);
    reply_double(reply, point->longitude);
    reply_double(reply, point->latitude);
}

void geo_reply_distance(struct reply *reply, double distance) {
    char text[512]; /* More than any double has before its point. */
    int length = snprintf(text, sizeof(text), "%.4f", distance);
    reply_bulk(reply, span_of(text, (size_t)length));
}

/* ---- GEOADD ---- */

#define POINT_ARGS 3

/* False: the reply says what is wrong with a point. */
static bool read_scores(struct call *call, uint32_t first, double *scores) {
    for (uint32_t i = first; i < call->args_count; i += POINT_ARGS) {
        struct geo_point point;
        if (!geo_read_point(call, i, &point)) {
            return false;
        }
        *scores++ = geo_score(&point);
    }
    return true;
}

static void geoadd(struct call *call) {
    const unsigned both = SORTED_ADD_NX | SORTED_ADD_XX;
    unsigned options = 0;
    uint32_t first = sorted_add_options(call, both | SORTED_ADD_CH, &options);
    uint32_t left = call->args_count - first;
    if (left == 0 || left % POINT_ARGS != 0 || (options & both) == both) {
        call_reply_syntax_error(call);
        return;
    }
    double *scores = memory_alloc(left / POINT_ARGS * sizeof(*scores));
    if (read_scores(call, first, scores)) {
        sorted_add(call, &(struct sorted_addition){
                             .options = options,
                             .first_member = first + POINT_ARGS - 1,
                             .step = POINT_ARGS,
                             .scores = scores,
                         });
    }
    memory_free(scores);
}

/* ---- GEOPOS, GEOHASH, GEODIST ---- */

/* Where a member is. False: there is none. */
static bool find_point(const struct call *call, const struct entry *entry, struct span member,
                       struct geo_point *point) {
    double score;
    const struct store *store = call_store(call, slot_of_key(call->args[1]));
    if (entry == NULL || !sorted_value_score(store, entry, member, &score)) {
        return false;
    }
    struct geo_cell cell = geo_cell_of_score(score);
    *point = geo_cell_middle(&cell);
    return true;
}

static void geopos(struct call *call) {
    struct entry *entry;
    if (!sorted_read(call, &entry)) {
        return;
    }
    reply_array(call->reply, call->args_count - 2);
    for (uint32_t i = 2; i < call->args_count && !reply_is_full(call->reply); i++) {
        struct geo_point point;
        if (find_point(call, entry, call->args[i], &point)) {
            geo_reply_point(call->reply, &point);
        } else {
            reply_null_array(call->reply);
        }
    }
}

static void geohash(struct call *call) {
    struct entry *entry;
    if (!sorted_read(call, &entry)) {
        return;
    }
    reply_array(call->reply, call->args_count - 2);
    for (uint32_t i = 2; i < call->args_count && !reply_is_full(call->reply); i++) {
        struct geo_point point;
        if (find_point(call, entry, call->args[i], &point)) {
            char text[GEO_TEXT_BYTES];
            geo_text(&point, text);
            reply_bulk(call->reply, span_of(text, sizeof(text)));
        } else {
            reply_null(call->reply);
        }
    }
}

static void geodist(struct call *call) {
    double unit_m = 1;
    if (call->args_count > 5) {
        call_reply_syntax_error(call);
        return;
    }
    struct entry *entry;
    if ((call->args_count == 5 && !geo_read_unit(call, 4, &unit_m)) || !sorted_read(call, &entry)) {
        return;
    }
    struct geo_point from;
    struct geo_point to;
    if (find_point(call, entry, call->args[2], &from) &&
        find_point(call, entry, call->args[3], &to)) {
        geo_reply_distance(call->reply, geo_distance(&from, &to) / unit_m);
    } else {
        reply_null(call->reply);
    }
}

/* ---- rows ---- */

const struct command geo_commands[] = {
    {
        .name = "geoadd",
        .arity = -5,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_UPDATE),
        .run = geoadd,
        .group = "geo",
        .since = "3.2.0",
        .complexity = "O(log(N)) per member where N is the size of the sorted set.",
        .summary = "Adds or updates locations in a geospatial index.",
        .syntax = "key [condition=NX|XX]@6.2.0 [change=CH]@6.2.0 longitude(double) "
                  "latitude(double) member [longitude(double) latitude(double) member ...]",
    },
    {
        .name = "geodist",
        .arity = -4,
        .flags = COMMAND_READONLY,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .run = geodist,
        .group = "geo",
        .since = "3.2.0",
        .complexity = "O(1)",
        .summary = "Returns the distance between two locations.",
        .syntax = "key member1 member2 [unit=M|KM|FT|MI]",
    },
    {
        .name = "geohash",
        .arity = -2,
        .flags = COMMAND_READONLY,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .run = geohash,
        .group = "geo",
        .since = "3.2.0",
        .complexity = "O(N) where N is the number of members requested.",
        .summary = "Returns the standard geohash strings of locations.",
        .syntax = "key [member ...]",
    },
    {
        .name = "geopos",
        .arity = -2,
        .flags = COMMAND_READONLY,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .run = geopos,
        .group = "geo",
        .since = "3.2.0",
        .complexity = "O(N) where N is the number of members requested.",
        .summary = "Returns the longitude and latitude of locations.",
        .syntax = "key [member ...]",
    },
    {.name = NULL},
};
