/* Places on the earth: members of a sorted set whose scores tell where they are (geohash.h).
 *
 *     geo.c          single places: GEOADD, GEOPOS, GEODIST, GEOHASH
 *     geo_search.c   the places of an area (geo_area.h): GEOSEARCH, GEORADIUS and their relatives
 */
#ifndef TARN_COMMANDS_GEO_H
#define TARN_COMMANDS_GEO_H

#include "core/commands/command.h"
#include "core/commands/geo/geohash.h"

extern const struct command geo_commands[];
extern const struct command geo_search_commands[];

/* Reads longitude and latitude from arguments i and i + 1. False: the reply says what is wrong. */
bool geo_read_point(struct call *call, uint32_t i, struct geo_point *point);
/* Reads how many meters the unit at argument i has. False: the reply says that there is none. */
bool geo_read_unit(struct call *call, uint32_t i, double *unit_m);

/* The forms in which redis-server answers them. */
void geo_reply_point(struct reply *reply, const struct geo_point *point);
void geo_reply_distance(struct reply *reply, double distance);

#endif
