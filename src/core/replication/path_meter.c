#include "core/replication/path_meter.h"

void path_meter_note_round_trip(struct path_meter *meter, int64_t round_trip_ms) {
    if (round_trip_ms >= 0 &&
        (!meter->has_round_trip || round_trip_ms < meter->round_trip_ms_min)) {
        meter->has_round_trip = true;
        meter->round_trip_ms_min = round_trip_ms;
    }
}

void path_meter_note_position(struct path_meter *meter, uint64_t position, int64_t now_ms) {
    const int64_t elapsed_ms = now_ms - meter->sample_ms;
    if (elapsed_ms <= meter->round_trip_ms_min) {
        return;
    }
    if (meter->sample_ms != 0 && position >= meter->sample_position) {
        const uint64_t bytes_per_ms = (position - meter->sample_position) / (uint64_t)elapsed_ms;
        meter->transit_bytes = bytes_per_ms * (uint64_t)meter->round_trip_ms_min;
    }
    meter->sample_ms = now_ms;
    meter->sample_position = position;
}
