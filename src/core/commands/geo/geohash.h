/* Geohashes: a point on the earth as one number, which is its score in a sorted set.
 *
 * The map is halved again and again, by longitude and by latitude: each halving is a bit that tells
 * the half. So points that are near each other mostly have scores that are near each other, and a
 * cell of the map is a range of scores. All figures are the same to the last digit as
 * redis-server's.
 */
#ifndef TARN_COMMANDS_GEOHASH_H
#define TARN_COMMANDS_GEOHASH_H

#include <stdint.h>

#define GEO_LONGITUDE_MAX 180.0
#define GEO_LATITUDE_MAX 85.05112878 /* where a map by Mercator is a square */
#define GEO_STEPS_MAX 26             /* halvings in either direction that a score has */
#define GEO_EARTH_RADIUS_M 6372797.560856

/* In degrees. */
struct geo_point {
    double longitude;
    double latitude;
};

static inline bool geo_point_is_valid(const struct geo_point *point) {
    return point->longitude >= -GEO_LONGITUDE_MAX && point->longitude <= GEO_LONGITUDE_MAX &&
           point->latitude >= -GEO_LATITUDE_MAX && point->latitude <= GEO_LATITUDE_MAX;
}

/* A cell of the map after so many halvings, counted from the south-west. The eastern and northern
 * edges of the map are cells of their own, beyond the last ones. */
struct geo_cell {
    uint32_t column;
    uint32_t row;
    unsigned steps; /* 1 to GEO_STEPS_MAX */
};

struct geo_cell geo_cell_of(const struct geo_point *point, unsigned steps);
/* South-west and north-east corner. */
struct geo_point geo_cell_low(const struct geo_cell *cell);
struct geo_point geo_cell_high(const struct geo_cell *cell);
/* The points of the cell have scores from the first on, up to the second without it. */
double geo_cell_first_score(const struct geo_cell *cell);
double geo_cell_end_score(const struct geo_cell *cell);

double geo_score(const struct geo_point *point);
/* The cell that a score stands for; any number has one. */
struct geo_cell geo_cell_of_score(double score);
/* The middle of a cell. */
struct geo_point geo_cell_middle(const struct geo_cell *cell);

/* The text that other programs call a geohash. */
#define GEO_TEXT_BYTES 11
void geo_text(const struct geo_point *point, char text[GEO_TEXT_BYTES]);

/* ---- distances in meters ---- */

double geo_radians(double degrees);
double geo_distance(const struct geo_point *from, const struct geo_point *to);
/* Between two latitudes. */
double geo_distance_north(double from, double to);

#endif
