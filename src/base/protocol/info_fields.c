#include "base/protocol/info_fields.h"

#define KIB 1024.0

void info_text(struct buffer *info, const char *name, const char *value) {
    buffer_append_string(info, name);
    buffer_append_byte(info, ':');
    buffer_append_string(info, value);
    buffer_append(info, "\r\n", 2);
}

void info_bool(struct buffer *info, const char *name, bool value) {
    info_text(info, name, value ? "1" : "0");
}

void info_unsigned(struct buffer *info, const char *name, uint64_t value) {
    buffer_format(info, "%s:%llu\r\n", name, (unsigned long long)value);
}

void info_signed(struct buffer *info, const char *name, int64_t value) {
    buffer_format(info, "%s:%lld\r\n", name, (long long)value);
}

void info_ratio(struct buffer *info, const char *name, double value) {
    buffer_format(info, "%s:%.2f\r\n", name, value);
}

void info_percent(struct buffer *info, const char *name, double value) {
    buffer_format(info, "%s:%.2f%%\r\n", name, value);
}

void info_seconds(struct buffer *info, const char *name, double seconds) {
    buffer_format(info, "%s:%.6f\r\n", name, seconds);
}

void info_size(struct buffer *info, const char *name, uint64_t bytes) {
    buffer_format(info, "%s:", name);
    info_append_size(info, bytes);
    buffer_append(info, "\r\n", 2);
}

void info_append_size(struct buffer *text, uint64_t bytes) {
    static const char units[] = "KMGTP";
    if (bytes < 1024) {
        buffer_format(text, "%lluB", (unsigned long long)bytes);
        return;
    }
    double size = (double)bytes / KIB;
    size_t unit = 0;
    while (size >= KIB && unit + 2 < sizeof(units)) {
        size /= KIB;
        unit++;
    }
    buffer_format(text, "%.2f%c", size, units[unit]);
}
