#include "core/commands/geo/geohash.h"

#include <math.h>

/* ---- bits ---- */

/* Puts a zero before each bit. */
static uint64_t spread(uint32_t number) {
    uint64_t bits = number;
    bits = (bits | bits << 16) & UINT64_C(0x0000ffff0000ffff);
    bits = (bits | bits << 8) & UINT64_C(0x00ff00ff00ff00ff);
    bits = (bits | bits << 4) & UINT64_C(0x0f0f0f0f0f0f0f0f);
    bits = (bits | bits << 2) & UINT64_C(0x3333333333333333);
    return (bits | bits << 1) & UINT64_C(0x5555555555555555);
}

/* Takes every other bit, from the lowest on. */
static uint32_t gather(uint64_t bits) {
    bits &= UINT64_C(0x5555555555555555);
    bits = (bits | bits >> 1) & UINT64_C(0x3333333333333333);
    bits = (bits | bits >> 2) & UINT64_C(0x0f0f0f0f0f0f0f0f);
    bits = (bits | bits >> 4) & UINT64_C(0x00ff00ff00ff00ff);
    bits = (bits | bits >> 8) & UINT64_C(0x0000ffff0000ffff);
    return (uint32_t)(bits | bits >> 16);
}

static uint64_t cell_bits(const struct geo_cell *cell) {
    return spread(cell->column) << 1 | spread(cell->row);
}

/* Which of 2^steps equal parts of -limit .. limit a number is in. */
static uint32_t part_of(double number, double limit, unsigned steps) {
    return (uint32_t)((number + limit) / (2 * limit) * (double)(1U << steps));
}

/* Where that part begins. */
static double part_begin(double part, double limit, unsigned steps) {
    return -limit + part / (double)(1U << steps) * (2 * limit);
}

/* ---- cells ---- */

struct geo_cell geo_cell_of(const struct geo_point *point, unsigned steps) {
    return (struct geo_cell){
        .column = part_of(point->longitude, GEO_LONGITUDE_MAX, steps),
        .row = part_of(point->latitude, GEO_LATITUDE_MAX, steps),
        .steps = steps,
    };
}

struct geo_point geo_cell_low(const struct geo_cell *cell) {
    return (struct geo_point){
        .longitude = part_begin(cell->column, GEO_LONGITUDE_MAX, cell->steps),
        .latitude = part_begin(cell->row, GEO_LATITUDE_MAX, cell->steps),
    };
}

struct geo_point geo_cell_high(const struct geo_cell *cell) {
    return (struct geo_point){
        .longitude = part_begin(cell->column + 1.0, GEO_LONGITUDE_MAX, cell->steps),
        .latitude = part_begin(cell->row + 1.0, GEO_LATITUDE_MAX, cell->steps),
    };
}

double geo_cell_first_score(const struct geo_cell *cell) {
    return (double)(cell_bits(cell) << 2 * (GEO_STEPS_MAX - cell->steps));
}

double geo_cell_end_score(const struct geo_cell *cell) {
    return (double)((cell_bits(cell) + 1) << 2 * (GEO_STEPS_MAX - cell->steps));
}

double geo_score(const struct geo_point *point) {
    struct geo_cell cell = geo_cell_of(point, GEO_STEPS_MAX);
    return geo_cell_first_score(&cell);
}

/* As x86 converts it, also where C leaves it open: ZADD may have given any score. */
static uint64_t score_bits(double score) {
    const double two_to_63 = 9223372036854775808.0;
    if (score >= two_to_63) {
        return score < 2 * two_to_63 ? (uint64_t)score : 0;
    }
    return score >= -two_to_63 ? (uint64_t)(int64_t)score : UINT64_C(1) << 63;
}

struct geo_cell geo_cell_of_score(double score) {
    uint64_t bits = score_bits(score);
    return (struct geo_cell){
        .column = gather(bits >> 1), .row = gather(bits), .steps = GEO_STEPS_MAX};
}

static double limited(double number, double limit) {
    return number > limit ? limit : number < -limit ? -limit : number;
}

struct geo_point geo_cell_middle(const struct geo_cell *cell) {
    struct geo_point low = geo_cell_low(cell);
    struct geo_point high = geo_cell_high(cell);
    return (struct geo_point){
        .longitude = limited((low.longitude + high.longitude) / 2, GEO_LONGITUDE_MAX),
        .latitude = limited((low.latitude + high.latitude) / 2, GEO_LATITUDE_MAX),
    };
}

/* ---- text ---- */

/* Five bits each, on a map that reaches to the poles. There are too few bits for the last one. */
void geo_text(const struct geo_point *point, char text[GEO_TEXT_BYTES]) {
    static const char digits[] = "0123456789bcdefghjkmnpqrstuvwxyz";
    struct geo_cell cell = {
        .column = part_of(point->longitude, GEO_LONGITUDE_MAX, GEO_STEPS_MAX),
        .row = part_of(point->latitude, 90, GEO_STEPS_MAX),
        .steps = GEO_STEPS_MAX,
    };
    uint64_t bits = cell_bits(&cell);
    for (int i = 0; i < GEO_TEXT_BYTES - 1; i++) {
        text[i] = digits[bits >> (2 * GEO_STEPS_MAX - 5 * (i + 1)) & 31];
    }
    text[GEO_TEXT_BYTES - 1] = digits[0];
}

/* ---- distances ---- */

double geo_radians(double degrees) {
    return degrees * (M_PI / 180);
}

double geo_distance_north(double from, double to) {
    return GEO_EARTH_RADIUS_M * fabs(geo_radians(to) - geo_radians(from));
}

/* By the haversine formula. */
double geo_distance(const struct geo_point *from, const struct geo_point *to) {
    double from_latitude = geo_radians(from->latitude);
    double to_latitude = geo_radians(to->latitude);
    double east = sin((geo_radians(to->longitude) - geo_radians(from->longitude)) / 2);
    if (east == 0) {
        return geo_distance_north(from->latitude, to->latitude);
    }
    double north = sin((to_latitude - from_latitude) / 2);
    return 2 * GEO_EARTH_RADIUS_M *
           asin(sqrt(north * north + cos(from_latitude) * cos(to_latitude) * east * east));
}
