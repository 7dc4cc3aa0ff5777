#include "core/commands/geo/geo.h"

#include "base/memory.h"
#include "core/commands/geo/geo_area.h"
#include "core/commands/sort/sort_items.h"
#include "core/commands/sorted_set/sorted.h"
#include "core/commands/sorted_set/sorted_result.h"
#include "core/commands/value_needs.h"

/* The form of a command: where its arguments stand, and which options it takes. */
struct form {
    uint32_t source; /* index of the key with the places */
    uint32_t first_option;
    bool names_area;        /* by options: FROMLONLAT, BYBOX ... */
    bool begins_with_point; /* else with a member, or with options */
    bool may_store;         /* STORE key, STOREDIST key */
    uint32_t target;        /* index of the key that always gets the result; or 0 */
    enum event event;
};

enum answered {
    ANSWER_DISTANCE = 1 << 0,
    ANSWER_SCORE = 1 << 1,
    ANSWER_POINT = 1 << 2,
};

enum order {
    ORDER_NONE, /* as they are found */
    ORDER_NEAREST,
    ORDER_FARTHEST,
};

struct search {
    struct call *call;
    const struct form *form;
    const struct entry *entry; /* NULL: there are no places */

    struct geo_area area;
    bool has_member; /* the middle is one, or some point */
    bool has_point;
    bool has_radius;
    bool has_box;
    struct geo_point *polygon; /* its corners, or NULL */
    unsigned answered;         /* enum answered */
    enum order order;
    int64_t count; /* 0: all */
    bool takes_any;
    uint32_t target; /* index of the key that gets the result; 0: it is answered */
    bool stores_distances;

    struct sorted_result found; /* as the cells have them */
    double *distances_m;        /* of each one found */
    size_t distances_capacity;
};

/* ---- the area ---- */

static bool read_member(struct search *search, uint32_t i) {
    struct call *call = search->call;
    const struct span *args = call->args;
    double score;
    search->has_member = true;
    if (search->entry == NULL) {
        return true;
    }
    const struct store *store = call_store(call, slot_of_key(args[search->form->source]));
    if (!sorted_value_score(store, search->entry, args[i], &score)) {
        reply_error(call->reply, "ERR could not decode requested zset member");
        return false;
    }
    struct geo_cell cell = geo_cell_of_score(score);
    search->area.middle = geo_cell_middle(&cell);
    return true;
}

static bool read_point(struct search *search, uint32_t i) {
    search->has_point = true;
    return geo_read_point(search->call, i, &search->area.middle);
}

static bool read_size(struct call *call, uint32_t i, const char *error, double *size) {
    if (!number_parse_double(call->args[i], size)) {
        reply_error(call->reply, error);
        return false;
    }
    return true;
}

static bool read_radius(struct search *search, uint32_t i) {
    struct call *call = search->call;
    struct geo_area *area = &search->area;
    search->has_radius = true;
    if (!read_size(call, i, "ERR need numeric radius", &area->radius)) {
        return false;
    }
    if (area->radius < 0) {
        reply_error(call->reply, "ERR radius cannot be negative");
        return false;
    }
    return geo_read_unit(call, i + 1, &area->unit_m);
}

static bool read_box(struct search *search, uint32_t i) {
    struct call *call = search->call;
    struct geo_area *area = &search->area;
    search->has_box = true;
    area->is_box = true;
    if (!read_size(call, i, "ERR need numeric width", &area->width) ||
        !read_size(call, i + 1, "ERR need numeric height", &area->height)) {
        return false;
    }
    if (area->width < 0 || area->height < 0) {
        reply_error(call->reply, "ERR height or width cannot be negative");
        return false;
    }
    return geo_read_unit(call, i + 2, &area->unit_m);
}

#define POLYGON_CORNERS_MIN 3

/* BYPOLYGON, as Valkey has it: the number of corners, and a point for each. Answers how many
 * arguments it takes; 0: the reply says what is wrong. */
static uint32_t read_polygon(struct search *search, uint32_t i) {
    struct call *call = search->call;
    struct geo_area *area = &search->area;
    uint32_t points = (call->args_count - i - 1) / 2;
    int64_t count;
    if (!number_parse(call->args[i], &count) || count > INT32_MAX) {
        reply_error(call->reply, "ERR invalid number of vertices");
        return 0;
    }
    if (count < POLYGON_CORNERS_MIN || count > points) {
        reply_error(call->reply, "ERR GEOSEARCH BYPOLYGON must have at least 3 vertices");
        return 0;
    }
    search->polygon = memory_realloc(search->polygon, (size_t)count * sizeof(search->polygon[0]));
    for (uint32_t j = 0; j < count; j++) {
        if (!geo_read_point(call, i + 1 + 2 * j, &search->polygon[j])) {
            return 0;
        }
    }
    area->corners = search->polygon;
    area->corners_count = (uint32_t)count;
    area->unit_m = 1;
    return 1 + 2 * (uint32_t)count;
}

/* Reads the arguments before the options. */
static bool read_fixed_area(struct search *search) {
    const struct form *form = search->form;
    if (form->names_area) {
        return true;
    }
    if (form->begins_with_point) {
        return read_point(search, 2) && read_radius(search, 4);
    }
    /* Without places, redis-server does not look at the radius. */
    return read_member(search, 2) && (search->entry == NULL || read_radius(search, 3));
}

/* ---- options ---- */

static bool read_count(struct search *search, uint32_t i) {
    struct call *call = search->call;
    if (!call_integer(call, i, &search->count, NULL)) {
        return false;
    }
    if (search->count <= 0) {
        reply_error(call->reply, "ERR COUNT must be > 0");
        return false;
    }
    return true;
}

/* A word alone. */
static bool read_flag(struct search *search, struct span word) {
    if (span_is(word, "withdist")) {
        search->answered |= ANSWER_DISTANCE;
    } else if (span_is(word, "withhash")) {
        search->answered |= ANSWER_SCORE;
    } else if (span_is(word, "withcoord")) {
        search->answered |= ANSWER_POINT;
    } else if (span_is(word, "any")) {
        search->takes_any = true;
    } else if (span_is(word, "asc")) {
        search->order = ORDER_NEAREST;
    } else if (span_is(word, "desc")) {
        search->order = ORDER_FARTHEST;
    } else if (search->form->target != 0 && span_is(word, "storedist")) {
        search->stores_distances = true;
    } else {
        return false;
    }
    return true;
}

static bool read_target(struct search *search, uint32_t i) {
    search->target = i;
    search->stores_distances = span_is(search->call->args[i - 1], "storedist");
    return true;
}

/* A word with arguments behind it. */
struct worded_option {
    const char *word;
    uint32_t args;
    bool (*read)(struct search *search, uint32_t i); /* i: of the first one */
    bool is_allowed;
};

/* False: at args[i] is none that may stand there. */
static bool find_option(const struct search *search, uint32_t i, struct worded_option *option) {
    const struct form *form = search->form;
    bool names_area = form->names_area && search->polygon == NULL;
    const struct worded_option options[] = {
        {"count", 1, read_count, true},
        {"store", 1, read_target, form->may_store},
        {"storedist", 1, read_target, form->may_store},
        {"frommember", 1, read_member, names_area && !search->has_point},
        {"fromlonlat", 2, read_point, names_area && !search->has_member},
        {"byradius", 2, read_radius, names_area && !search->has_box},
        {"bybox", 3, read_box, names_area && !search->has_radius},
    };
    for (size_t j = 0; j < sizeof(options) / sizeof(options[0]); j++) {
        if (span_is(search->call->args[i], options[j].word)) {
            *option = options[j];
            return option->is_allowed && i + option->args < search->call->args_count;
        }
    }
    return false;
}

/* Whether args[i] begins a valid BYPOLYGON. It replaces FROMMEMBER and FROMLONLAT, too, because the
 * search begins at the middle of the polygon. */
static bool is_polygon(const struct search *search, uint32_t i) {
    return search->form->names_area && span_is(search->call->args[i], "bypolygon") &&
           !search->has_member && !search->has_point && !search->has_radius && !search->has_box &&
           i + 1 < search->call->args_count;
}

static bool read_options(struct search *search) {
    struct call *call = search->call;
    for (uint32_t i = search->form->first_option; i < call->args_count; i++) {
        if (read_flag(search, call->args[i])) {
            continue;
        }
        if (is_polygon(search, i)) {
            uint32_t taken = read_polygon(search, i + 1);
            if (taken == 0) {
                return false;
            }
            i += taken;
            continue;
        }
        struct worded_option option;
        if (!find_option(search, i, &option)) {
            call_reply_syntax_error(call);
            return false;
        }
        if (!option.read(search, i + 1)) {
            return false;
        }
        i += option.args;
    }
    return true;
}

/* Whether the options go together. False: the reply says which do not. */
static bool check_options(struct search *search) {
    struct call *call = search->call;
    struct span name = call->args[0];
    if (search->target != 0 && search->answered != 0) {
        reply_error_format(
            call->reply, "ERR %s is not compatible with WITHDIST, WITHHASH and WITHCOORD options",
            search->form->names_area ? "GEOSEARCHSTORE" : "STORE option in GEORADIUS");
        return false;
    }
    if (!search->has_member && !search->has_point && search->polygon == NULL) {
        reply_error_format(call->reply,
                           "ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for %.*s",
                           (int)name.length, name.bytes);
        return false;
    }
    if (search->form->names_area && !search->has_radius && !search->has_box &&
        search->polygon == NULL) {
        reply_error_format(call->reply,
                           "ERR exactly one of BYRADIUS and BYBOX can be specified for %.*s",
                           (int)name.length, name.bytes);
        return false;
    }
    if (search->takes_any && search->count == 0) {
        reply_error(call->reply, "ERR the ANY argument requires COUNT argument");
        return false;
    }
    return true;
}

/* ---- searching ---- */

/* Adds a match. Returns false, with an error reply, if memory runs out. */
static bool add(struct search *search, const struct sorted_member *member, double distance_m) {
    size_t i = search->found.count;
    if (!sorted_result_add(&search->found, member->name, member->score)) {
        return false;
    }
    if (i == search->distances_capacity) {
        search->distances_capacity = search->found.capacity;
        search->distances_m = memory_realloc(search->distances_m, search->distances_capacity *
                                                                      sizeof(*search->distances_m));
    }
    search->distances_m[i] = distance_m;
    return true;
}

/* Adds the matches in a cell. Returns false if the search must end. */
static bool search_cell(struct search *search, const struct geo_cell *cell) {
    struct sorted_reader reader;
    struct sorted_member member;
    double end = geo_cell_end_score(cell);
    struct sorted_bound low = {.score = geo_cell_first_score(cell)};
    sorted_reader_open(&reader, search->entry, sorted_value_find(search->entry, &low), false);
    while (sorted_reader_next(&reader, &member) && member.score < end) {
        double distance_m;
        if (!geo_area_has(&search->area, member.score, &distance_m)) {
            continue;
        }
        if (!add(search, &member, distance_m) ||
            (search->takes_any && search->found.count == (size_t)search->count)) {
            return false;
        }
    }
    return true;
}

static void find_places(struct search *search) {
    geo_area_open(&search->area);
    for (unsigned i = 0; i < search->area.cells_count; i++) {
        if (!search_cell(search, &search->area.cells[i])) {
            return;
        }
    }
}

/* ---- the result ---- */

/* How many of those found are wanted. */
static size_t wanted_count(const struct search *search) {
    size_t found = search->found.count;
    return search->count != 0 && (uint64_t)search->count < found ? (size_t)search->count : found;
}

/* Puts them in order, as indexes of what was found. Of equal distances, the one found first comes
 * first. */
static void put_in_order(struct search *search, struct sort_items *items) {
    size_t count = search->found.count;
    struct sort_range wanted = {.count = wanted_count(search)};
    double sign = search->order == ORDER_FARTHEST ? -1 : 1;
    items->items = memory_alloc(count * sizeof(*items->items));
    items->count = count;
    for (size_t i = 0; i < count; i++) {
        items->items[i] =
            (struct sort_item){.weight.number = sign * search->distances_m[i], .place = i};
    }
    sort_items_order(items, SORT_BY_DISTANCE, &wanted, search->call->environment->random);
}

static void answer_place(const struct search *search, size_t i) {
    struct reply *reply = search->call->reply;
    const struct sorted_member *member = &search->found.members[i];
    unsigned answered = search->answered;
    if (answered != 0) {
        reply_array(reply, 1 + (size_t)__builtin_popcount(answered));
    }
    reply_bulk(reply, member->name);
    if ((answered & ANSWER_DISTANCE) != 0) {
        geo_reply_distance(reply, search->distances_m[i] / search->area.unit_m);
    }
    if ((answered & ANSWER_SCORE) != 0) {
        reply_integer(reply, (int64_t)member->score);
    }
    if ((answered & ANSWER_POINT) != 0) {
        struct geo_cell cell = geo_cell_of_score(member->score);
        struct geo_point point = geo_cell_middle(&cell);
        geo_reply_point(reply, &point);
    }
}

/* items: the order, or NULL. */
static void answer(const struct search *search, const struct sort_item *items) {
    size_t count = wanted_count(search);
    reply_array(search->call->reply, count);
    for (size_t i = 0; i < count && !reply_is_full(search->call->reply); i++) {
        answer_place(search, items == NULL ? i : (size_t)items[i].place);
    }
}

static void store(const struct search *search, const struct sort_item *items) {
    struct call *call = search->call;
    struct sorted_result result = SORTED_RESULT_EMPTY(call);
    size_t count = wanted_count(search);
    for (size_t i = 0; i < count; i++) {
        size_t place = items == NULL ? i : (size_t)items[i].place;
        const struct sorted_member *member = &search->found.members[place];
        sorted_result_add(&result, member->name,
                          search->stores_distances
                              ? search->distances_m[place] / search->area.unit_m
                              : member->score);
    }
    sorted_result_order(&result);
    const uint64_t changes = call->changes;
    sorted_result_store(&result, call, call->args[search->target], search->form->event);
    sorted_result_free(&result);
    call->changes +=
        count == 0 || call->changes == changes ? 0 : count - 1; /* As Redis counts them. */
}

/* ---- the commands ---- */

/* Finds the matches, and replies with them or stores them. */
static void run(struct search *search) {
    bool needs_order = search->order != ORDER_NONE || (search->count != 0 && !search->takes_any);
    struct sort_items items = {.count = 0};
    if (search->entry != NULL) {
        find_places(search);
    }
    if (search->found.memory.is_exhausted) {
        return;
    }
    if (needs_order && search->found.count != 0) {
        put_in_order(search, &items);
    }
    if (search->target != 0) {
        store(search, items.items);
    } else {
        answer(search, items.items);
    }
    memory_free(items.items);
}

static void search_by(struct call *call, const struct form *form) {
    bool is_wrong;
    struct search search = {
        .call = call, .form = form, .target = form->target, .found = SORTED_RESULT_EMPTY(call)};
    search.entry = call_read_typed(call, call->args[form->source], VALUE_SORTED_SET, &is_wrong);
    if (!is_wrong && read_fixed_area(&search) && read_options(&search) && check_options(&search)) {
        run(&search);
    }
    memory_free(search.distances_m);
    sorted_result_free(&search.found);
    memory_free(search.polygon);
}

static void geosearch(struct call *call) {
    static const struct form form = {.source = 1, .first_option = 2, .names_area = true};
    search_by(call, &form);
}

static void geosearchstore(struct call *call) {
    static const struct form form = {.source = 2,
                                     .first_option = 3,
                                     .names_area = true,
                                     .target = 1,
                                     .event = EVENT_GEOSEARCHSTORE_ID};
    search_by(call, &form);
}

static void georadius(struct call *call) {
    static const struct form form = {.source = 1,
                                     .first_option = 6,
                                     .begins_with_point = true,
                                     .may_store = true,
                                     .event = EVENT_GEORADIUSSTORE_ID};
    search_by(call, &form);
}

static void georadius_ro(struct call *call) {
    static const struct form form = {.source = 1, .first_option = 6, .begins_with_point = true};
    search_by(call, &form);
}

static void georadiusbymember(struct call *call) {
    static const struct form form = {
        .source = 1, .first_option = 5, .may_store = true, .event = EVENT_GEORADIUSSTORE_ID};
    search_by(call, &form);
}

static void georadiusbymember_ro(struct call *call) {
    static const struct form form = {.source = 1, .first_option = 5};
    search_by(call, &form);
}

/* ---- which keys ---- */

/* The source, and the keys of the first STORE and the first STOREDIST, as redis-server tells them.
 * The result goes to the last one that is given, so that is a key, too. */
static int find_keys(const struct span *args, uint32_t args_count, uint32_t *indexes, int max) {
    uint32_t keys[4] = {1};
    uint32_t last = 0;
    for (uint32_t i = 5; i + 1 < args_count; i++) {
        bool is_distance = span_is(args[i], "storedist");
        if (is_distance || span_is(args[i], "store")) {
            last = ++i;
            uint32_t *first = &keys[is_distance ? 2 : 1];
            *first = *first == 0 ? last : *first;
        }
    }
    keys[3] = last == keys[1] || last == keys[2] ? 0 : last;
    int count = 0;
    for (size_t i = 0; i < sizeof(keys) / sizeof(keys[0]); i++) {
        if (keys[i] != 0 && count++ < max) {
            indexes[count - 1] = keys[i];
        }
    }
    return count;
}

/* ---- rows ---- */

#define COMPLEXITY                                                                                 \
    "O(N+log(M)) where N is the number of members in the geohash cells that overlap the search "   \
    "area and M is the size of the sorted set."
#define UNIT "unit=M|KM|FT|MI"
#define AREA                                                                                       \
    "<from=FROMMEMBER member|FROMLONLAT longitude latitude> "                                      \
    "<by=BYRADIUS radius <" UNIT ">|BYBOX width height <" UNIT ">> "                               \
    "[order=ASC|DESC] [COUNT count [ANY]]"
#define ANSWERS "[WITHCOORD] [WITHDIST] [WITHHASH]"
#define RADIUS_OPTIONS "radius(double) <" UNIT "> " ANSWERS " [COUNT count [ANY]] [order=ASC|DESC]"
#define SOURCE(at)                                                                                 \
    { .flags = KEY_RO | KEY_ACCESS, .begin = (at), .step = 1 }
#define TARGET(word, first)                                                                        \
    { .flags = KEY_OW | KEY_UPDATE, .keyword = (word), .begin = (first), .step = 1 }

const struct command geo_search_commands[] = {
    {
        .name = "georadius",
        .arity = -6,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_MOVABLE_KEYS,
        .keys = {SOURCE(1), TARGET("STORE", 6), TARGET("STOREDIST", 6)},
        .find_keys = find_keys,
        .run = georadius,
        .skips_value = value_skip_all_but_first,
        .group = "geo",
        .since = "3.2.0",
        .complexity = COMPLEXITY,
        .summary = "Returns or stores the locations within a distance of a point.",
        .syntax =
            "key longitude(double) latitude(double) " RADIUS_OPTIONS " [STORE key] [STOREDIST key]",
        .deprecated_since = "6.2.0",
        .replaced_by = "`GEOSEARCH` and `GEOSEARCHSTORE` with the `BYRADIUS` argument",
    },
    {
        .name = "georadius_ro",
        .arity = -6,
        .flags = COMMAND_READONLY,
        .keys = {SOURCE(1)},
        .run = georadius_ro,
        .group = "geo",
        .since = "3.2.10",
        .complexity = COMPLEXITY,
        .summary = "Returns the locations within a distance of a point.",
        .syntax = "key longitude(double) latitude(double) " RADIUS_OPTIONS,
        .deprecated_since = "6.2.0",
        .replaced_by = "`GEOSEARCH` with the `BYRADIUS` argument",
    },
    {
        .name = "georadiusbymember",
        .arity = -5,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_MOVABLE_KEYS,
        .keys = {SOURCE(1), TARGET("STORE", 5), TARGET("STOREDIST", 5)},
        .find_keys = find_keys,
        .run = georadiusbymember,
        .skips_value = value_skip_all_but_first,
        .group = "geo",
        .since = "3.2.0",
        .complexity = COMPLEXITY,
        .summary = "Returns or stores the locations within a distance of a member.",
        .syntax = "key member " RADIUS_OPTIONS " [STORE key] [STOREDIST key]",
        .deprecated_since = "6.2.0",
        .replaced_by = "`GEOSEARCH` and `GEOSEARCHSTORE` with the `BYRADIUS` and `FROMMEMBER` "
                       "arguments",
    },
    {
        .name = "georadiusbymember_ro",
        .arity = -5,
        .flags = COMMAND_READONLY,
        .keys = {SOURCE(1)},
        .run = georadiusbymember_ro,
        .group = "geo",
        .since = "3.2.10",
        .complexity = COMPLEXITY,
        .summary = "Returns the locations within a distance of a member.",
        .syntax = "key member " RADIUS_OPTIONS,
        .deprecated_since = "6.2.0",
        .replaced_by = "`GEOSEARCH` with the `BYRADIUS` and `FROMMEMBER` arguments",
    },
    {
        .name = "geosearch",
        .arity = -7,
        .flags = COMMAND_READONLY,
        .keys = {SOURCE(1)},
        .run = geosearch,
        .group = "geo",
        .since = "6.2.0",
        .complexity = COMPLEXITY,
        .summary = "Returns the locations in a circle or a box.",
        .syntax = "key " AREA " " ANSWERS,
    },
    {
        .name = "geosearchstore",
        .arity = -8,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM,
        .keys = {{.flags = KEY_OW | KEY_UPDATE, .begin = 1, .step = 1}, SOURCE(2)},
        .run = geosearchstore,
        .skips_value = value_skip_first,
        .group = "geo",
        .since = "6.2.0",
        .complexity = COMPLEXITY,
        .summary = "Stores the locations in a circle or a box as a sorted set.",
        .syntax = "destination source " AREA " [STOREDIST]",
    },
    {.name = NULL},
};
