/* Path meter: estimates the bandwidth-delay product of a replication link. That much of the WAL is
 * unacknowledged because of the distance alone, without waiting in any queue.
 *
 * As in TCP BBR, the estimate is the rate of acknowledgments times the shortest round trip. The
 * minimum never expires, because a standing queue would raise it. One thread at a time.
 */
#ifndef TARN_REPLICATION_PATH_METER_H
#define TARN_REPLICATION_PATH_METER_H

#include <stdint.h>

/* All zero: a new link. */
struct path_meter {
    uint64_t transit_bytes; /* the estimate; 0 if a round trip takes less than a millisecond */
    bool has_round_trip;
    int64_t round_trip_ms_min;
    int64_t sample_ms;        /* when the current sample began; 0: none has */
    uint64_t sample_position; /* the acknowledged WAL offset at that time */
};

/* Records the duration of one round trip. */
void path_meter_note_round_trip(struct path_meter *meter, int64_t round_trip_ms);

/* Records an acknowledged WAL offset, and updates the estimate at most once per round trip. */
void path_meter_note_position(struct path_meter *meter, uint64_t position, int64_t now_ms);

#endif
