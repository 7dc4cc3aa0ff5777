#include "base/log_format.h"

#include "base/utf8.h"

#define DAY_SECONDS 86400

/* The text before each field of a line, and after the last one. */
static const struct layout {
    const char *pid, *role, *time, *level, *message, *end;
} layouts[] = {
    [LOG_FORMAT_LEGACY] = {"", ":", " ", " ", " ", "\n"},
    [LOG_FORMAT_LOGFMT] = {"pid=", " role=", " timestamp=\"", "\" level=", " message=\"", "\"\n"},
    [LOG_FORMAT_JSON] = {"{\"pid\":", ",\"role\":\"", "\",\"timestamp\":\"", "\",\"level\":\"",
                         "\",\"message\":\"", "\"}\n"},
};

struct date {
    unsigned year;
    unsigned month; /* from 0 */
    unsigned day;   /* from 1 */
};

static bool is_leap_year(unsigned year) {
    return year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
}

static unsigned days_in_month(struct date date) {
    static const unsigned days[] = {31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    return days[date.month] + (date.month == 1 && is_leap_year(date.year));
}

/* Converts days since 1970. gmtime_r() takes a lock, which a crashed thread may hold. */
static struct date date_of(uint64_t days) {
    struct date date = {.year = 1970};
    while (days >= 365U + is_leap_year(date.year)) {
        days -= 365U + is_leap_year(date.year++);
    }
    for (; date.month < 11 && days >= days_in_month(date); date.month++) {
        days -= days_in_month(date);
    }
    date.day = (unsigned)days + 1;
    return date;
}

static void append_two_digits(struct fixed_text *text, const char *prefix, uint64_t number) {
    fixed_text_string(text, prefix);
    fixed_text_digits(text, number, 10, 2);
}

void log_format_time(struct fixed_text *text, const struct log_header *header) {
    static const char *const months[] = {" Jan ", " Feb ", " Mar ", " Apr ", " May ", " Jun ",
                                         " Jul ", " Aug ", " Sep ", " Oct ", " Nov ", " Dec "};
    if (header->timestamp == LOG_TIMESTAMP_MILLISECONDS) {
        fixed_text_decimal(text, "", (uint64_t)header->wall_ms);
        return;
    }
    const bool is_iso = header->timestamp == LOG_TIMESTAMP_ISO8601;
    const int offset = header->utc_offset_seconds;
    const int64_t local_seconds = header->wall_ms / 1000 + offset;
    const uint64_t seconds = local_seconds < 0 ? 0 : (uint64_t)local_seconds;
    const struct date date = date_of(seconds / DAY_SECONDS);
    if (is_iso) {
        fixed_text_decimal(text, "", date.year);
        append_two_digits(text, "-", date.month + 1);
        append_two_digits(text, "-", date.day);
    } else {
        append_two_digits(text, "", date.day);
        fixed_text_decimal(text, months[date.month], date.year);
    }
    append_two_digits(text, is_iso ? "T" : " ", seconds / 3600 % 24);
    append_two_digits(text, ":", seconds / 60 % 60);
    append_two_digits(text, ":", seconds % 60);
    fixed_text_string(text, ".");
    fixed_text_digits(text, (uint64_t)header->wall_ms % 1000, 10, 3);
    if (is_iso) {
        const unsigned minutes = (unsigned)(offset < 0 ? -offset : offset) / 60;
        append_two_digits(text, offset < 0 ? "-" : "+", minutes / 60);
        append_two_digits(text, ":", minutes % 60);
    }
}

/* Appends the first character of `rest`, escaped if necessary. Returns its length in `rest`. */
static size_t append_character(struct fixed_text *text, enum log_format format, struct span rest) {
    const unsigned char *bytes = (const unsigned char *)rest.bytes;
    const size_t valid_length = utf8_character_length(rest);
    const size_t length = valid_length == 0 ? 1 : valid_length;
    const bool is_control =
        bytes[0] < ' ' || bytes[0] == 0x7f || (length == 2 && bytes[0] == 0xc2 && bytes[1] < 0xa0);
    const bool is_quoted = format != LOG_FORMAT_LEGACY;
    if (is_control && format == LOG_FORMAT_JSON) {
        fixed_text_hex(text, "\\u00", bytes[length - 1]);
    } else if (is_control || (is_quoted && valid_length == 0)) {
        for (size_t i = 0; i < length; i++) {
            fixed_text_hex(text, is_quoted ? "\\\\x" : "\\x", bytes[i]);
        }
    } else if (bytes[0] == '"' && format == LOG_FORMAT_LOGFMT) {
        fixed_text_string(text, "'");
    } else {
        fixed_text_string(text, is_quoted && (bytes[0] == '"' || bytes[0] == '\\') ? "\\" : "");
        fixed_text_span(text, span_of(rest.bytes, length));
    }
    return length;
}

void log_format_message(struct fixed_text *text, enum log_format format, struct span message) {
    const size_t reserved = strlen(layouts[format].end);
    for (size_t at = 0; at < message.length;) {
        char bytes[16];
        struct fixed_text escaped = {.bytes = bytes, .capacity = sizeof(bytes)};
        at += append_character(&escaped, format, span_of(message.bytes + at, message.length - at));
        if (escaped.length + reserved > fixed_text_space(text)) {
            return;
        }
        fixed_text_span(text, span_of(bytes, escaped.length));
    }
}

void log_format_line(struct fixed_text *text, const struct log_header *header,
                     struct span message) {
    static const char *const marks[] = {".", "-", "*", "#"};
    static const char *const levels[] = {"debug", "info", "notice", "warning"};
    const struct layout *layout = &layouts[header->format];
    const bool is_legacy = header->format == LOG_FORMAT_LEGACY;
    const char *role = header->role == 'S' ? "replica" : "primary";
    fixed_text_decimal(text, layout->pid, (uint64_t)header->pid);
    fixed_text_string(text, layout->role);
    fixed_text_span(text, is_legacy ? span_of(&header->role, 1) : span_of_string(role));
    fixed_text_string(text, layout->time);
    log_format_time(text, header);
    fixed_text_string(text, layout->level);
    fixed_text_string(text, (is_legacy ? marks : levels)[header->level]);
    fixed_text_string(text, layout->message);
    log_format_message(text, header->format, message);
    fixed_text_string(text, layout->end);
}
