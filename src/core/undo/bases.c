#include "core/undo/bases.h"

#include "base/compare.h"
#include "base/memory.h"
#include "core/oplog/segments.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#define KEPT_SUFFIX ".snapshot"
#define NUMBER_DIGITS 20 /* of each number in the name of a kept snapshot */

/* ---- names ---- */

void base_kept_name(const struct base *base, char name[DISK_NAME_BYTES_MAX]) {
    snprintf(name, DISK_NAME_BYTES_MAX, "%0*llu-%0*llu" KEPT_SUFFIX, NUMBER_DIGITS,
             (unsigned long long)base->end, NUMBER_DIGITS, (unsigned long long)base->saved_ms);
}

bool base_is_kept_name(const char *name) {
    static const char digits[] = "0123456789";
    if (strspn(name, digits) != NUMBER_DIGITS || name[NUMBER_DIGITS] != '-') {
        return false;
    }
    const char *time = name + NUMBER_DIGITS + 1;
    return strspn(time, digits) == NUMBER_DIGITS && strcmp(time + NUMBER_DIGITS, KEPT_SUFFIX) == 0;
}

/* ---- the log ---- */

/* The last segments of a log, from where on it has every change of the data. */
struct run {
    const struct segment_found *segments;
    size_t count;
    uint64_t end; /* the log has no position behind this one */
};

/* The position that the segment's file reaches to. Room that is set aside counts. */
static uint64_t file_end(const struct segment_found *segment) {
    return segment->name.first + (segment->size - OPLOG_SEGMENT_HEADER_BYTES);
}

/* Whether no change of the data is missing between two segments. The later one is sound. */
static bool goes_on(const struct segment_found *earlier, const struct segment_found *later) {
    if (earlier->problem != NULL || segment_follows(earlier, later) != NULL ||
        file_end(earlier) < later->name.first) {
        return false;
    }
    return !later->header.is_unrelated ||
           history_equal(&earlier->header.history, &later->header.history);
}

static struct run run_of(const struct segments *segments, uint64_t log_end) {
    size_t end = segments->count;
    /* A crash can tear the headers of the last segments. A start removes these. */
    while (end > 0 && segments->found[end - 1].problem != NULL) {
        end--;
    }
    if (end == 0) {
        return (struct run){.count = 0};
    }
    size_t first = end - 1;
    while (first > 0 && goes_on(&segments->found[first - 1], &segments->found[first])) {
        first--;
    }
    return (struct run){
        .segments = &segments->found[first],
        .count = end - first,
        .end = log_end == OPLOG_READ_ALL ? file_end(&segments->found[end - 1]) : log_end,
    };
}

/* Whether the run has this position of this history. */
static bool run_has(const struct run *run, const struct history *history, uint64_t position) {
    for (size_t i = 0; i < run->count; i++) {
        const struct segment_header *header = &run->segments[i].header;
        uint64_t end = i + 1 < run->count ? run->segments[i + 1].name.first : run->end;
        bool is_inside = header->first <= position && position <= end;
        bool forks_there = header->begin == position && !header->is_unrelated;
        if (is_inside && (history_equal(&header->history, history) ||
                          (forks_there && history_equal(&header->parent, history)))) {
            return true;
        }
    }
    return false;
}

/* The earliest time at which the node is known to have stood at the run's first position. 0: no
 * such time is known. */
static int64_t run_began_ms(const struct run *run, int64_t started_ms) {
    size_t i = 0;
    while (i + 1 < run->count && run->segments[i + 1].name.first == run->segments[0].name.first) {
        i++;
    }
    int64_t frame_ms = run->segments[i].time_ms;
    return frame_ms == 0 || (started_ms != 0 && started_ms < frame_ms) ? started_ms : frame_ms - 1;
}

/* ---- the list ---- */

struct listing {
    struct bases *bases;
    size_t capacity;
    struct run run;
    int64_t began_ms;   /* run_began_ms() */
    bool has_keys_at_0; /* a snapshot shows that the node did not begin empty */
    struct disk kept;   /* BASES_FOLDER */
    bool has_failed;
    struct buffer *report;
};

static void add(struct listing *listing, const struct base *base) {
    struct bases *bases = listing->bases;
    if (bases->count == listing->capacity) {
        listing->capacity = listing->capacity * 2 + 8;
        bases->list = memory_realloc(bases->list, listing->capacity * sizeof(*base));
    }
    bases->list[bases->count++] = *base;
}

static void fail(struct listing *listing, const char *what, int error) {
    if (!listing->has_failed) {
        buffer_format(listing->report, "Cannot read %s: %s. ", what, strerror(-error));
    }
    listing->has_failed = true;
}

/* Adds the file to the listing if it is a snapshot from which the WAL continues. */
static void add_file(struct listing *listing, const struct disk *folder, const char *name,
                     enum base_place place) {
    struct snapshot_header header;
    struct snapshot_end end = {0};
    int found = snapshot_reader_peek(folder, name, &header, &end);
    if (found < 0) {
        fail(listing, name, found);
    }
    if (found <= 0 || !run_has(&listing->run, &header.history, end.end)) {
        return;
    }
    listing->has_keys_at_0 |= end.end == 0 && end.keys > 0;
    struct base base = {.place = place,
                        .end = end.end,
                        .end_ms = end.end_ms,
                        .saved_ms = end.end_ms,
                        .size_bytes = end.size_bytes};
    /* The file may be a backup that was restored. The node had other data before the log began. */
    if (base.end == listing->run.segments[0].name.first && base.end_ms < listing->began_ms) {
        base.end_ms = listing->began_ms;
    }
    base_kept_name(&base, base.name);
    if (place == BASE_KEPT && strcmp(base.name, name) != 0) {
        return;
    }
    snprintf(base.name, sizeof(base.name), "%s", name);
    add(listing, &base);
}

/* The last snapshot gets its name in BASES_FOLDER before it is replaced. It is listed once. */
static void add_kept(void *context, const char *name) {
    struct listing *listing = context;
    const struct bases *bases = listing->bases;
    char last[DISK_NAME_BYTES_MAX] = "";
    if (bases->count > 0 && bases->list[0].place == BASE_LAST) {
        base_kept_name(&bases->list[0], last);
    }
    if (base_is_kept_name(name) && strcmp(name, last) != 0) {
        add_file(listing, &listing->kept, name, BASE_KEPT);
    }
}

/* Adds the earlier snapshots. A missing directory has none. */
static void add_all_kept(struct listing *listing, const struct disk *home) {
    const struct disk_name name = disk_name(home, BASES_FOLDER);
    int error = disk_open_inside(&listing->kept, home, name.text);
    if (error == 0) {
        error = listing->kept.list(listing->kept.context, add_kept, listing);
        disk_close(&listing->kept);
    }
    if (error != 0 && error != -ENOENT && error != -ENOTDIR && error != -ENOLINK) {
        fail(listing, disk_name_with("the directory ", name.text).text, error);
    }
}

/* Orders bases by their end, then by their location, and then by the time they were saved. */
static int compare_bases(const void *a, const void *b) {
    const struct base *one = a;
    const struct base *other = b;
    if (one->end != other->end) {
        return one->end < other->end ? -1 : 1;
    }
    if (one->place != other->place) {
        return one->place < other->place ? -1 : 1;
    }
    return COMPARE(one->saved_ms, other->saved_ms);
}

/* The last snapshot is read first. If a newer one replaces it meanwhile, none is missed between the
 * two places. */
static void add_all(struct listing *listing, const struct past_files *files) {
    listing->began_ms = run_began_ms(&listing->run, files->started_ms);
    add_file(listing, files->home, files->snapshot, BASE_LAST);
    add_all_kept(listing, files->home);
    if (segment_begins_empty(&listing->run.segments[0]) && !listing->has_keys_at_0 &&
        listing->began_ms != 0) {
        add(listing, &(struct base){.place = BASE_EMPTY, .end_ms = listing->began_ms});
    }
}

bool bases_list(const struct past_files *files, struct bases *bases, struct buffer *report) {
    *bases = (struct bases){.list = NULL};
    struct listing listing = {.bases = bases, .report = report};
    struct segments segments = SEGMENTS_EMPTY;
    int error = segments_read(&segments, files->log);
    if (error != 0) {
        fail(&listing, "the WAL directory", error);
    }
    listing.run = run_of(&segments, files->log_end);
    if (listing.run.count > 0) {
        add_all(&listing, files);
    }
    segments_free(&segments);
    if (listing.has_failed) {
        bases_free(bases);
    } else if (bases->count > 1) {
        qsort(bases->list, bases->count, sizeof(bases->list[0]), compare_bases);
    }
    return !listing.has_failed;
}

void bases_free(struct bases *bases) {
    memory_free(bases->list);
    *bases = (struct bases){.list = NULL};
}

uint64_t bases_end_before(const struct bases *bases, uint64_t position) {
    uint64_t end = 0;
    for (size_t i = 0; i < bases->count && bases->list[i].end <= position; i++) {
        end = bases->list[i].end;
    }
    return end;
}

/* ---- opening ---- */

static bool open_file(const struct disk *folder, const char *name, const struct base *base,
                      struct snapshot_reader **reader, struct buffer *report) {
    if (snapshot_reader_open(folder, name, reader, report) != SNAPSHOT_READ_DONE) {
        buffer_append_string(report, ". ");
        return false;
    }
    if ((*reader)->end.end == base->end && (*reader)->end.end_ms == base->saved_ms) {
        return true;
    }
    snapshot_reader_close(*reader);
    *reader = NULL;
    buffer_format(report, "A newer snapshot has just replaced %s: try again. ", name);
    return false;
}

/* Opens a base among the earlier snapshots. */
static bool open_kept(const struct disk *home, const struct base *base,
                      struct snapshot_reader **reader, struct buffer *report) {
    struct disk kept;
    int error = disk_open_inside(&kept, home, disk_name(home, BASES_FOLDER).text);
    if (error != 0) {
        buffer_format(report, "Cannot open the directory %s: %s. ",
                      disk_name(home, BASES_FOLDER).text, strerror(-error));
        return false;
    }
    char name[DISK_NAME_BYTES_MAX];
    base_kept_name(base, name);
    bool is_open = open_file(&kept, name, base, reader, report);
    disk_close(&kept);
    return is_open;
}

bool base_open(const struct past_files *files, const struct base *base,
               struct snapshot_reader **reader, struct buffer *report) {
    *reader = NULL;
    if (base->place != BASE_LAST) {
        return base->place == BASE_EMPTY || open_kept(files->home, base, reader, report);
    }
    /* A last snapshot that has been replaced since the listing is a kept one now. */
    struct buffer of_last = BUFFER_EMPTY;
    struct buffer of_kept = BUFFER_EMPTY;
    bool is_open = open_file(files->home, base->name, base, reader, &of_last) ||
                   open_kept(files->home, base, reader, &of_kept);
    if (!is_open) {
        buffer_append_span(report, buffer_span(&of_last));
    }
    buffer_free(&of_last);
    buffer_free(&of_kept);
    return is_open;
}
