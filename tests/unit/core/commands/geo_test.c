/* What replies alone do not show of places: effects, events, and that no bound leaves out a place.
 * redis-compat/scripts/places.txt has the replies, and random places beside redis-server. */
#include "core/commands/geo/geo.h"

#include "core/commands/geo/geo_area.h"
#include "core/commands/sorted_set/sorted.h"
#include "tests/unit/core/commands/call_harness.h"
#include "tests/unit/unit.h"

#include <math.h>

static const struct command *const families[] = {geo_commands, geo_search_commands, sorted_commands,
                                                 NULL};

#define SAYS(harness, line, reply) ck_assert_str_eq(call_harness_line((harness), (line)), (reply))
#define TELLS(harness, text) ck_assert_str_eq((harness)->events.bytes, (text))

START_TEST(results_are_stored_with_one_effect_and_event) {
    for (uint32_t stores = 1; stores <= 3; stores += 2) {
        struct call_harness harness;
        call_harness_open(&harness, families, stores);
        SAYS(&harness, "GEOADD g 13.361389 38.115556 Palermo 15.087269 37.502669 Catania",
             ":2\r\n");
        TELLS(&harness, "new g\nzadd g\n");
        SAYS(&harness, "GEOSEARCHSTORE d g FROMLONLAT 15 37 BYRADIUS 200 km", ":2\r\n");
        TELLS(&harness, "new d\ngeosearchstore d\n");
        ck_assert_uint_eq(harness.effects_count, 1);
        SAYS(&harness, "GEORADIUS g 15 37 100 km STOREDIST d", ":1\r\n");
        TELLS(&harness, "georadiusstore d\n");
        SAYS(&harness, "GEORADIUSBYMEMBER missing Palermo 1 m STORE d", ":0\r\n");
        TELLS(&harness, "keymiss missing\ndel d\n");
        SAYS(&harness, "GEORADIUS g 0 0 1 m STORE d", ":0\r\n");
        ck_assert_uint_eq(harness.effects_count, 0);
        call_harness_close(&harness);
    }
}
END_TEST

/* The replies are those of Valkey 9.1, which has polygons. */
START_TEST(polygon_has_the_places_between_its_sides) {
    struct call_harness harness;
    call_harness_open(&harness, families, 1);
    SAYS(&harness,
         "GEOADD g 13.361389 38.115556 Palermo 15.087269 37.502669 Catania 12.5 37.9 Trapani "
         "14.27 37.56 Enna",
         ":4\r\n");
    SAYS(&harness, "GEOSEARCH g BYPOLYGON 3 12 37 16 37 14 39 ASC WITHDIST",
         "*3\r\n*2\r\n$4\r\nEnna\r\n$10\r\n27167.5769\r\n"
         "*2\r\n$7\r\nPalermo\r\n$10\r\n74231.3029\r\n"
         "*2\r\n$7\r\nCatania\r\n$10\r\n97789.7329\r\n");
    /* A corner that points inwards leaves out what is above it. */
    SAYS(&harness, "GEOSEARCH g BYPOLYGON 5 12 37 16 37 16 39 14.3 37.2 12 39 ASC",
         "*2\r\n$7\r\nCatania\r\n$7\r\nTrapani\r\n");
    SAYS(&harness, "GEOSEARCH g BYPOLYGON 4 -170 84 -80 84 10 84 100 84", "*0\r\n");
    SAYS(&harness, "GEOSEARCHSTORE d g BYPOLYGON 3 12 37 16 37 14 39 COUNT 2", ":2\r\n");
    SAYS(&harness, "ZSCORE d Enna", "$16\r\n3479423931073425\r\n");
    SAYS(&harness, "GEOSEARCH g BYPOLYGON 3 12 37 16 37 14 39 BYRADIUS 1 km",
         "-ERR syntax error\r\n");
    SAYS(&harness, "GEOSEARCH g FROMLONLAT 12 37 BYPOLYGON 3 12 37 16 37 14 39",
         "-ERR syntax error\r\n");
    SAYS(&harness, "GEOSEARCH g BYPOLYGON x 12 37 16 37 14 39",
         "-ERR invalid number of vertices\r\n");
    SAYS(&harness, "GEOSEARCH g BYPOLYGON 4 12 37 16 37 14 39",
         "-ERR GEOSEARCH BYPOLYGON must have at least 3 vertices\r\n");
    SAYS(&harness, "GEOSEARCH g BYPOLYGON 3 12 37 16 37 14 200",
         "-ERR invalid longitude,latitude pair 14.000000,200.000000\r\n");
    call_harness_close(&harness);
}
END_TEST

/* What a place is in the area by, without bounds. */
static bool is_within(const struct geo_area *area, const struct geo_point *point) {
    struct geo_point beside = {.longitude = area->middle.longitude, .latitude = point->latitude};
    if (!area->is_box) {
        return geo_distance(&area->middle, point) <= area->radius * area->unit_m;
    }
    return geo_distance_north(point->latitude, area->middle.latitude) <=
               area->height * area->unit_m / 2 &&
           geo_distance(point, &beside) <= area->width * area->unit_m / 2;
}

static double random_between(struct random *random, double low, double high) {
    return low + (high - low) * (double)random_below(random, 1000001) / 1000000;
}

START_TEST(no_place_of_an_area_is_outside_its_bounds) {
    struct random random;
    random_seed(&random, 3);
    unsigned found = 0;
    for (int round = 0; round < 3000; round++) {
        double size = 30000000 / pow(2, (double)random_below(&random, 24));
        struct geo_area area = {
            .middle = {.longitude = random_between(&random, -180, 180),
                       .latitude = random_between(&random, -GEO_LATITUDE_MAX, GEO_LATITUDE_MAX)},
            .is_box = round % 2 == 0,
            .radius = size,
            .width = random_between(&random, 0, 2 * size),
            .height = random_between(&random, 0, 2 * size),
            .unit_m = 1,
        };
        geo_area_open(&area);
        double degrees = size / 60000;
        for (int i = 0; i < 40; i++) {
            struct geo_point point = {
                .longitude = area.middle.longitude + random_between(&random, -degrees, degrees),
                .latitude = area.middle.latitude + random_between(&random, -degrees, degrees)};
            if (!geo_point_is_valid(&point)) {
                continue;
            }
            double score = geo_score(&point);
            struct geo_cell cell = geo_cell_of_score(score);
            point = geo_cell_middle(&cell);
            double distance_m;
            bool is_in = is_within(&area, &point);
            ck_assert_int_eq(geo_area_has(&area, score, &distance_m), is_in);
            found += is_in;
        }
    }
    ck_assert_uint_gt(found, 10000);
}
END_TEST

START_TEST(any_score_is_a_place) {
    static const double scores[] = {-1,     0.5,  4503599627370496, 1e19,     1e300,
                                    -1e300, 1e18, INFINITY,         -INFINITY};
    for (size_t i = 0; i < UNIT_COUNT(scores); i++) {
        struct geo_cell cell = geo_cell_of_score(scores[i]);
        struct geo_point point = geo_cell_middle(&cell);
        ck_assert(geo_point_is_valid(&point));
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        results_are_stored_with_one_effect_and_event,
        polygon_has_the_places_between_its_sides,
        no_place_of_an_area_is_outside_its_bounds,
        any_score_is_a_place,
    };
    return unit_run(unit_suite("geo", tests, UNIT_COUNT(tests)));
}
