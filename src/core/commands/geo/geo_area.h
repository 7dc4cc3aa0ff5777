/* Areas: a circle or a box around a point, and the cells of the map in which its members are.
 *
 * An area is searched cell by cell: the one with its middle, then those around it, as far as the
 * area reaches into them. Members come in the order in which redis-server finds them.
 */
#ifndef TARN_COMMANDS_GEO_AREA_H
#define TARN_COMMANDS_GEO_AREA_H

#include "core/commands/geo/geohash.h"

#define GEO_AREA_CELLS_MAX 9

struct geo_area {
    /* Set by who opens it, with sizes in `unit_m` meters each. */
    struct geo_point middle;
    bool is_box;
    double radius;
    double width;
    double height;
    double unit_m;
    /* The corners of a polygon; NULL: it is a circle or a box. geo_area_open() finds the middle.
     * The caller's. */
    const struct geo_point *corners;
    uint32_t corners_count;

    /* The cells to search. */
    struct geo_cell cells[GEO_AREA_CELLS_MAX];
    unsigned cells_count;

    /* No point of the area is outside these columns and rows of the smallest cells. */
    uint32_t column_low;
    uint32_t column_high;
    uint32_t row_low;
    uint32_t row_high;
};

void geo_area_open(struct geo_area *area);
/* Whether the point with this score is in the area, and how many meters from its middle. */
bool geo_area_has(const struct geo_area *area, double score, double *distance_m);

#endif
