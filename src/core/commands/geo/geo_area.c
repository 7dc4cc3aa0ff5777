#include "core/commands/geo/geo_area.h"

#include <math.h>
#include <stddef.h>

/* Half of the world's width on Mercator's map. */
#define MERCATOR_MAX_M 20037726.37
/* Near the poles, a cell is narrower than its share of the map. */
#define LATITUDE_NARROW 66
#define LATITUDE_NARROWER 80
/* Bounds are wider by this, so that no rounding leaves out a point. */
#define MARGIN 1e-6

static double degrees(double radians) {
    return radians / (M_PI / 180);
}

/* ---- circles and boxes ---- */

/* How far the area reaches from its middle: to the sides, and to a corner of a box. */
struct reach {
    double east_m;
    double north_m;
    double most_m;
};

static struct reach reach_of(const struct geo_area *area) {
    if (!area->is_box) {
        double radius_m = area->radius * area->unit_m;
        return (struct reach){.east_m = radius_m, .north_m = radius_m, .most_m = radius_m};
    }
    double east = area->width / 2;
    double north = area->height / 2;
    return (struct reach){
        .east_m = area->unit_m * east,
        .north_m = area->unit_m * north,
        .most_m = sqrt(east * east + north * north) * area->unit_m,
    };
}

/* ---- cells ---- */

/* Halvings of the map after which a cell and its neighbours still cover the reach, mostly. */
static unsigned estimate_steps(double reach_m, double latitude) {
    if (reach_m == 0) {
        return GEO_STEPS_MAX;
    }
    int steps = -1;
    for (; reach_m < MERCATOR_MAX_M; reach_m *= 2) {
        steps++;
    }
    steps -= (fabs(latitude) > LATITUDE_NARROW) + (fabs(latitude) > LATITUDE_NARROWER);
    return steps < 1 ? 1 : steps > GEO_STEPS_MAX ? GEO_STEPS_MAX : (unsigned)steps;
}

/* The corners of a box around the area. */
struct corners {
    struct geo_point low;
    struct geo_point high;
};

static struct corners corners_of(const struct geo_area *area, const struct reach *reach) {
    const struct geo_point *middle = &area->middle;
    double north = degrees(reach->north_m / GEO_EARTH_RADIUS_M);
    /* A meter is more degrees near the pole: the side there counts. */
    double latitude = middle->latitude < 0 ? middle->latitude - north : middle->latitude + north;
    double east = degrees(reach->east_m / GEO_EARTH_RADIUS_M / cos(geo_radians(latitude)));
    return (struct corners){
        .low = {.longitude = middle->longitude - east, .latitude = middle->latitude - north},
        .high = {.longitude = middle->longitude + east, .latitude = middle->latitude + north},
    };
}

static uint32_t move(uint32_t part, int by, unsigned steps) {
    return by == 0 ? part : (part + (uint32_t)by) & ((1U << steps) - 1);
}

/* The map has no edges here: behind its last column comes the first one. */
static struct geo_cell neighbour(const struct geo_cell *cell, int east, int north) {
    return (struct geo_cell){
        .column = move(cell->column, east, cell->steps),
        .row = move(cell->row, north, cell->steps),
        .steps = cell->steps,
    };
}

/* Whether the cells around this one reach as far as the area. */
static bool covers(const struct geo_cell *cell, const struct corners *corners) {
    struct geo_cell north = neighbour(cell, 0, 1);
    struct geo_cell south = neighbour(cell, 0, -1);
    struct geo_cell east = neighbour(cell, 1, 0);
    struct geo_cell west = neighbour(cell, -1, 0);
    return geo_cell_high(&north).latitude >= corners->high.latitude &&
           geo_cell_low(&south).latitude <= corners->low.latitude &&
           geo_cell_high(&east).longitude >= corners->high.longitude &&
           geo_cell_low(&west).longitude <= corners->low.longitude;
}

static bool is_same(const struct geo_cell *a, const struct geo_cell *b) {
    return a->column == b->column && a->row == b->row;
}

/* most_m: how far the area reaches from its middle. */
static void find_cells(struct geo_area *area, struct corners corners, double most_m) {
    static const struct {
        int east;
        int north;
    } around[] = {{0, 0}, {0, 1}, {0, -1}, {1, 0}, {-1, 0}, {1, 1}, {-1, 1}, {1, -1}, {-1, -1}};
    unsigned steps = estimate_steps(most_m, area->middle.latitude);
    struct geo_cell cell = geo_cell_of(&area->middle, steps);
    if (steps > 1 && !covers(&cell, &corners)) {
        cell = geo_cell_of(&area->middle, --steps);
    }
    /* Where the area does not reach beyond the cell. */
    struct geo_point low = geo_cell_low(&cell);
    struct geo_point high = geo_cell_high(&cell);
    bool ends_south = steps >= 2 && low.latitude < corners.low.latitude;
    bool ends_north = steps >= 2 && high.latitude > corners.high.latitude;
    bool ends_west = steps >= 2 && low.longitude < corners.low.longitude;
    bool ends_east = steps >= 2 && high.longitude > corners.high.longitude;
    area->cells_count = 0;
    for (unsigned i = 0; i < GEO_AREA_CELLS_MAX; i++) {
        int east = around[i].east;
        int north = around[i].north;
        if ((east > 0 && ends_east) || (east < 0 && ends_west) || (north > 0 && ends_north) ||
            (north < 0 && ends_south)) {
            continue;
        }
        struct geo_cell next = neighbour(&cell, east, north);
        /* Of a map with two columns, both neighbours are one. */
        if (area->cells_count == 0 || !is_same(&area->cells[area->cells_count - 1], &next)) {
            area->cells[area->cells_count++] = next;
        }
    }
}

/* ---- bounds ---- */

/* The smallest cells that a range of degrees touches; one that reaches the edge has no end. */
static void bound(double low, double high, double limit, uint32_t *first, uint32_t *last) {
    const double parts = 1U << GEO_STEPS_MAX;
    *first = low <= -limit ? 0 : (uint32_t)((low + limit) / (2 * limit) * parts);
    *last = high >= limit ? UINT32_MAX : (uint32_t)((high + limit) / (2 * limit) * parts);
}

/* A distance is most degrees of longitude at the latitude that is nearest to a pole. */
static void find_bounds(struct geo_area *area, const struct reach *reach) {
    const struct geo_point *middle = &area->middle;
    double north = degrees(reach->north_m / GEO_EARTH_RADIUS_M) + MARGIN;
    bound(middle->latitude - north, middle->latitude + north, GEO_LATITUDE_MAX, &area->row_low,
          &area->row_high);
    area->column_low = 0;
    area->column_high = UINT32_MAX;
    double highest = fabs(middle->latitude) + north;
    double angle = reach->east_m / GEO_EARTH_RADIUS_M;
    if (highest >= 90 || angle >= M_PI) {
        return;
    }
    double sine = sin(angle / 2) / cos(geo_radians(highest));
    if (sine >= 1) {
        return;
    }
    double east = degrees(2 * asin(sine)) + MARGIN;
    /* An area that crosses the edge of the map has columns at both ends of it. */
    if (middle->longitude - east > -GEO_LONGITUDE_MAX &&
        middle->longitude + east < GEO_LONGITUDE_MAX) {
        bound(middle->longitude - east, middle->longitude + east, GEO_LONGITUDE_MAX,
              &area->column_low, &area->column_high);
    }
}

/* ---- polygons ---- */

/* The middle is where the sum of the corners' vectors from the centre of the earth points to. */
static struct geo_point middle_of(const struct geo_area *area) {
    double x = 0;
    double y = 0;
    double z = 0;
    for (uint32_t i = 0; i < area->corners_count; i++) {
        double longitude = geo_radians(area->corners[i].longitude);
        double latitude = geo_radians(area->corners[i].latitude);
        x += cos(latitude) * cos(longitude);
        y += cos(latitude) * sin(longitude);
        z += sin(latitude);
    }
    return (struct geo_point){.longitude = degrees(atan2(y, x)),
                              .latitude = degrees(atan2(z, sqrt(x * x + y * y)))};
}

static struct corners box_around(const struct geo_area *area) {
    struct corners box = {.low = area->corners[0], .high = area->corners[0]};
    for (uint32_t i = 1; i < area->corners_count; i++) {
        const struct geo_point *corner = &area->corners[i];
        box.low.longitude = fmin(box.low.longitude, corner->longitude);
        box.low.latitude = fmin(box.low.latitude, corner->latitude);
        box.high.longitude = fmax(box.high.longitude, corner->longitude);
        box.high.latitude = fmax(box.high.latitude, corner->latitude);
    }
    return box;
}

static void open_polygon(struct geo_area *area) {
    struct corners box = box_around(area);
    const struct geo_point box_corners[] = {
        box.low,
        box.high,
        {.longitude = box.low.longitude, .latitude = box.high.latitude},
        {.longitude = box.high.longitude, .latitude = box.low.latitude},
    };
    double most_m = 0;
    area->middle = middle_of(area);
    if (!geo_point_is_valid(&area->middle)) {
        area->cells_count = 0; /* Valkey finds nothing around a pole. Its replicas must agree. */
        return;
    }
    for (size_t i = 0; i < sizeof(box_corners) / sizeof(box_corners[0]); i++) {
        most_m = fmax(most_m, geo_distance(&area->middle, &box_corners[i]));
    }
    find_cells(area, box, most_m);
    bound(box.low.latitude - MARGIN, box.high.latitude + MARGIN, GEO_LATITUDE_MAX, &area->row_low,
          &area->row_high);
    bound(box.low.longitude - MARGIN, box.high.longitude + MARGIN, GEO_LONGITUDE_MAX,
          &area->column_low, &area->column_high);
}

/* A line from the point to the east leaves the polygon once more than it enters it. The map is flat
 * here, and sides do not cross its edge. */
static bool polygon_has(const struct geo_area *area, const struct geo_point *point) {
    bool is_inside = false;
    const struct geo_point *from = &area->corners[area->corners_count - 1];
    for (uint32_t i = 0; i < area->corners_count; i++) {
        const struct geo_point *to = &area->corners[i];
        if ((to->latitude > point->latitude) != (from->latitude > point->latitude)) {
            double crossing = (from->longitude - to->longitude) * (point->latitude - to->latitude) /
                                  (from->latitude - to->latitude) +
                              to->longitude;
            is_inside ^= point->longitude < crossing;
        }
        from = to;
    }
    return is_inside;
}

/* ---- the area ---- */

void geo_area_open(struct geo_area *area) {
    if (area->corners != NULL) {
        open_polygon(area);
        return;
    }
    struct reach reach = reach_of(area);
    find_cells(area, corners_of(area, &reach), reach.most_m);
    find_bounds(area, &reach);
}

bool geo_area_has(const struct geo_area *area, double score, double *distance_m) {
    struct geo_cell cell = geo_cell_of_score(score);
    if (cell.column < area->column_low || cell.column > area->column_high ||
        cell.row < area->row_low || cell.row > area->row_high) {
        return false;
    }
    struct geo_point point = geo_cell_middle(&cell);
    if (area->corners != NULL) {
        *distance_m = geo_distance(&area->middle, &point);
        return polygon_has(area, &point);
    }
    if (area->is_box) {
        struct geo_point beside = {.longitude = area->middle.longitude, .latitude = point.latitude};
        if (geo_distance_north(point.latitude, area->middle.latitude) >
                area->height * area->unit_m / 2 ||
            geo_distance(&point, &beside) > area->width * area->unit_m / 2) {
            return false;
        }
    }
    *distance_m = geo_distance(&area->middle, &point);
    return area->is_box || *distance_m <= area->radius * area->unit_m;
}
