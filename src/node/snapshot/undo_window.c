#include "node/snapshot/undo_window.h"

#define WINDOW_PARTS 4 /* rule 2 */

/* The first position that is left when the log is trimmed at this one. */
static uint64_t segment_first(const struct undo_window *window, uint64_t position) {
    size_t low = 0;
    size_t high = window->segments_count;
    while (high - low > 1) {
        size_t middle = low + (high - low) / 2;
        if (window->segments[middle].first <= position) {
            low = middle;
        } else {
            high = middle;
        }
    }
    return window->segments[low].first;
}

/* Bytes of the segments that only a rebuild from this base needs. */
static uint64_t log_bytes(const struct undo_window *window, const struct base *base) {
    return base->end >= window->needed
               ? 0
               : segment_first(window, window->needed) - segment_first(window, base->end);
}

static uint64_t file_bytes(const struct base *base) {
    return base->place == BASE_KEPT ? base->size_bytes : 0;
}

/* Whether a snapshot is worth keeping: its file is no larger than the log that a rebuild skips by
 * starting from it instead of the base before. */
static bool pays(const struct base *before, const struct base *base) {
    return file_bytes(base) <= base->end - before->end;
}

/* Rule 1: the index of the first base that stays; bases->count: none. */
static size_t first_wanted(const struct undo_window *window, const struct bases *bases) {
    if (window->keeps_all) {
        return 0;
    }
    if (window->window_ms == 0) {
        return bases->count;
    }
    ASSERT(window->young_count <= bases->count);
    size_t first = bases->count - window->young_count;
    while (first > 0 && bases->list[--first].end_ms > window->now_ms - window->window_ms) {
    }
    return first;
}

/* The index of the base that a rewind would need; bases->count: none. A snapshot that ends exactly
 * at the fork may belong to a history that the other site never saw. */
static size_t first_for_rewind(const struct undo_window *window, const struct bases *bases) {
    size_t first = bases->count;
    while (window->may_rewind && first > 0 && bases->list[--first].end >= window->fork_min) {
    }
    return first;
}

/* The disk space of a window that begins at this base, and keeps only the later snapshots that pass
 * pays(). */
static uint64_t least_bytes(const struct undo_window *window, const struct bases *bases,
                            size_t first) {
    const struct base *before = &bases->list[first];
    uint64_t bytes = log_bytes(window, before) + file_bytes(before);
    for (size_t i = first + 1; i < bases->count && bytes <= window->bytes_max; i++) {
        if (pays(before, &bases->list[i])) {
            before = &bases->list[i];
            bytes += file_bytes(before);
        }
    }
    return bytes;
}

/* Leaves the base `first`, BASE_LAST, and the bases behind `first` that pay or that come at least
 * gap_ms after the one before. A negative gap_ms leaves all of these. */
static void thin_out(struct bases *bases, size_t first, int64_t gap_ms) {
    size_t count = 0;
    for (size_t i = 0; i < bases->count; i++) {
        const struct base *base = &bases->list[i];
        bool stays = base->place == BASE_LAST || i == first;
        if (!stays && i > first) {
            const struct base *before = &bases->list[count - 1];
            stays = gap_ms < 0 || pays(before, base) || base->end_ms - before->end_ms >= gap_ms;
        }
        if (stays) {
            bases->list[count++] = *base;
        }
    }
    bases->count = count;
}

static uint64_t files_bytes(const struct bases *bases) {
    uint64_t bytes = 0;
    for (size_t i = 0; i < bases->count; i++) {
        bytes += file_bytes(&bases->list[i]);
    }
    return bytes;
}

uint64_t undo_window_held(const struct undo_window *window, const struct bases *bases) {
    return segment_first(window, window->needed) - window->segments[0].first + files_bytes(bases);
}

struct undo_kept undo_window_fit(const struct undo_window *window, struct bases *bases) {
    size_t wanted = first_wanted(window, bases);
    const size_t rewind_base = first_for_rewind(window, bases);
    wanted = rewind_base < wanted ? rewind_base : wanted;
    size_t first = wanted;
    while (first < bases->count && least_bytes(window, bases, first) > window->bytes_max) {
        first++;
    }
    const int64_t gap_ms = window->window_ms == 0 ? INT64_MAX : window->window_ms / WINDOW_PARTS;
    thin_out(bases, first, window->keeps_all ? -1 : gap_ms);
    struct undo_kept kept = {.log_from = window->needed, .is_cut_short = first > wanted};
    if (bases->count > 0 && bases->list[0].end < kept.log_from) {
        kept.log_from = bases->list[0].end;
        kept.log_bytes = log_bytes(window, &bases->list[0]);
    }
    if (kept.log_bytes + files_bytes(bases) > window->bytes_max) {
        thin_out(bases, 0, INT64_MAX);
    }
    return kept;
}
