#include "tools/time_wish.h"

#include "base/units.h"

#include <time.h>

/* Of a count or a Unix time: so many days still fit into 64 bits as milliseconds. */
#define NUMBER_DIGITS_MAX 11

static const char no_form[] =
    "is not a valid time. Examples: 10:42:05, '2026-01-31 10:42:05+01:00', @1769856125, '10m ago'";

/* A time of day, with its date and its offset if the user gave them. */
struct reading {
    int64_t seconds; /* since 1970 as if it were UTC; without a date since midnight */
    int64_t fraction_ms;
    int64_t offset_seconds;
    bool has_date;
    bool has_offset;
};

/* ---- words ---- */

static void skip(struct span *rest, size_t length) {
    *rest = span_of(rest->bytes + length, rest->length - length);
}

/* word: in lower case. */
static bool take_word(struct span *rest, const char *word) {
    size_t length = strlen(word);
    bool is_there = rest->length >= length && span_is(span_of(rest->bytes, length), word);
    if (is_there) {
        skip(rest, length);
    }
    return is_there;
}

static bool take_blanks(struct span *rest) {
    size_t before = rest->length;
    while (rest->length > 0 && rest->bytes[0] != '\0' &&
           strchr(" \t\r\n", rest->bytes[0]) != NULL) {
        skip(rest, 1);
    }
    return rest->length < before;
}

static bool is_at_end(struct span rest) {
    take_blanks(&rest);
    return rest.length == 0;
}

/* Answers how many digits it has taken. */
static size_t take_digits(struct span *rest, size_t count_max, int64_t *number) {
    size_t count = 0;
    *number = 0;
    for (; count < count_max && rest->length > 0 && rest->bytes[0] >= '0' && rest->bytes[0] <= '9';
         count++) {
        *number = *number * 10 + (rest->bytes[0] - '0');
        skip(rest, 1);
    }
    return count;
}

static bool take_two_digits(struct span *rest, int64_t end, int64_t *number) {
    return take_digits(rest, 2, number) == 2 && *number < end;
}

/* Reads an optional fraction such as ".250". Digits behind the milliseconds are dropped. */
static bool take_fraction(struct span *rest, int64_t *fraction_ms) {
    static const int64_t scales[] = {0, 100, 10, 1};
    int64_t dropped;
    *fraction_ms = 0;
    if (!take_word(rest, ".")) {
        return true;
    }
    size_t count = take_digits(rest, 3, fraction_ms);
    *fraction_ms *= scales[count];
    while (take_digits(rest, 1, &dropped) > 0) {
    }
    return count > 0;
}

/* ---- forms ---- */

static bool read_unix(struct span rest, int64_t *time_ms) {
    int64_t seconds;
    if (!take_word(&rest, "@") || take_digits(&rest, NUMBER_DIGITS_MAX, &seconds) == 0 ||
        !take_fraction(&rest, time_ms)) {
        return false;
    }
    *time_ms += seconds * 1000;
    return is_at_end(rest);
}

/* Reads a time such as "10m ago", or "now". */
static bool read_ago(struct span rest, int64_t now_ms, int64_t *time_ms) {
    int64_t count;
    if (take_word(&rest, "now")) {
        *time_ms = now_ms;
        return is_at_end(rest);
    }
    if (take_digits(&rest, NUMBER_DIGITS_MAX, &count) == 0) {
        return false;
    }
    take_blanks(&rest);
    int64_t unit_seconds = take_word(&rest, "s")   ? 1
                           : take_word(&rest, "m") ? SECONDS_PER_MINUTE
                           : take_word(&rest, "h") ? SECONDS_PER_HOUR
                           : take_word(&rest, "d") ? SECONDS_PER_DAY
                                                   : 0;
    *time_ms = now_ms - count * unit_seconds * 1000;
    return unit_seconds != 0 && take_blanks(&rest) && take_word(&rest, "ago") && is_at_end(rest);
}

/* Takes nothing unless it is a day of the calendar. */
static bool take_date(struct span *text, int64_t *seconds) {
    struct span rest = *text;
    int64_t year;
    int64_t month;
    int64_t day;
    if (take_digits(&rest, 4, &year) != 4 || !take_word(&rest, "-") ||
        !take_two_digits(&rest, 13, &month) || !take_word(&rest, "-") ||
        !take_two_digits(&rest, 32, &day) || !(take_word(&rest, "t") || take_blanks(&rest))) {
        return false;
    }
    struct tm parts = {.tm_year = (int)year - 1900, .tm_mon = (int)month - 1, .tm_mday = (int)day};
    int64_t midnight = timegm(&parts);
    if (parts.tm_mon != month - 1 || parts.tm_mday != day) {
        return false;
    }
    *text = rest;
    *seconds = midnight;
    return true;
}

/* Reads an optional zone: Z, UTC, or an offset such as +01:00. */
static bool take_zone(struct span *rest, struct reading *reading) {
    int64_t hours;
    int64_t minutes;
    take_blanks(rest);
    int64_t sign = take_word(rest, "+") ? 1 : take_word(rest, "-") ? -1 : 0;
    reading->has_offset = sign != 0 || take_word(rest, "z") || take_word(rest, "utc");
    if (sign == 0) {
        return true;
    }
    if (!take_two_digits(rest, 24, &hours)) {
        return false;
    }
    take_word(rest, ":");
    bool has_minutes = take_two_digits(rest, 60, &minutes);
    reading->offset_seconds = sign * (hours * SECONDS_PER_HOUR + minutes * SECONDS_PER_MINUTE);
    return has_minutes;
}

static bool read_clock(struct span rest, struct reading *reading) {
    int64_t hours;
    int64_t minutes;
    int64_t seconds = 0;
    reading->has_date = take_date(&rest, &reading->seconds);
    if (take_digits(&rest, 2, &hours) == 0 || hours >= 24 || !take_word(&rest, ":") ||
        !take_two_digits(&rest, 60, &minutes)) {
        return false;
    }
    if (take_word(&rest, ":") &&
        !(take_two_digits(&rest, 60, &seconds) && take_fraction(&rest, &reading->fraction_ms))) {
        return false;
    }
    reading->seconds += hours * SECONDS_PER_HOUR + minutes * SECONDS_PER_MINUTE + seconds;
    return take_zone(&rest, reading) && is_at_end(rest);
}

/* ---- zones ---- */

static int64_t offset_at(const struct reading *reading, int64_t unix_seconds) {
    const time_t seconds = (time_t)unix_seconds;
    struct tm parts;
    if (reading->has_offset) {
        return reading->offset_seconds;
    }
    return localtime_r(&seconds, &parts) == NULL ? 0 : parts.tm_gmtoff;
}

/* Answers how often the clock showed this reading: never or twice where summer time begins or ends.
 * *time_ms is the first time, or when it would have been. */
static int place(const struct reading *reading, int64_t *time_ms) {
    const int64_t earlier = offset_at(reading, reading->seconds - SECONDS_PER_DAY);
    const int64_t later = offset_at(reading, reading->seconds + SECONDS_PER_DAY);
    bool has_earlier = offset_at(reading, reading->seconds - earlier) == earlier;
    bool has_later = later != earlier && offset_at(reading, reading->seconds - later) == later;
    *time_ms = (reading->seconds - (has_earlier ? earlier : later)) * 1000 + reading->fraction_ms;
    return has_earlier + has_later;
}

static const char *resolve(struct reading *reading, int64_t now_ms, int64_t *time_ms) {
    tzset();
    if (!reading->has_date) {
        int64_t shown_now = now_ms / 1000 + offset_at(reading, now_ms / 1000);
        reading->seconds += shown_now - shown_now % SECONDS_PER_DAY;
        place(reading, time_ms);
        reading->seconds -= *time_ms > now_ms ? SECONDS_PER_DAY : 0;
    }
    int count = place(reading, time_ms);
    return count == 1   ? NULL
           : count == 0 ? "was skipped when the clocks changed. Add the offset, such as +01:00"
                        : "occurred twice when the clocks changed. Add the offset, such as +01:00";
}

const char *time_wish_read(struct span text, int64_t now_ms, int64_t *time_ms) {
    struct reading reading = {0};
    const char *problem = NULL;
    take_blanks(&text);
    if (read_clock(text, &reading)) {
        problem = resolve(&reading, now_ms, time_ms);
    } else if (!read_unix(text, time_ms) && !read_ago(text, now_ms, time_ms)) {
        problem = no_form;
    }
    return problem != NULL     ? problem
           : *time_ms > now_ms ? "is in the future"
           : *time_ms < 0      ? "is before 1970"
                               : NULL;
}
