#include "core/forwarding/info_reuse.h"

#include "core/forwarding/info_ledger.h"

struct span info_reuse_take(struct info_reuse *reuse, int64_t now_ms) {
    const int64_t refilled_ms =
        (reuse->refilled_ms > now_ms ? reuse->refilled_ms : now_ms) + INFO_REUSE_INTERVAL_MS;
    if (refilled_ms - now_ms <= INFO_REUSE_BURST * INFO_REUSE_INTERVAL_MS) {
        reuse->refilled_ms = refilled_ms;
    } else if (now_ms - reuse->stored_ms <= INFO_REUSE_AGE_MS_MAX) {
        return buffer_span(&reuse->sections);
    }
    return span_of("", 0);
}

/* Appends the title of a section, after a blank line unless the section is the first. */
static void append_title(struct buffer *out, struct span title) {
    buffer_append_string(out, out->length == 0 ? "# " : "\r\n# ");
    buffer_append_span(out, title);
    buffer_append_string(out, "\r\n");
}

void info_reuse_store(struct info_reuse *reuse, struct span merged, int64_t now_ms) {
    buffer_clear(&reuse->sections);
    for (struct span title, lines; info_take_section(&merged, &title, &lines);) {
        if (info_section_titled(title) != INFO_SECTIONS) {
            append_title(&reuse->sections, title);
            buffer_append_span(&reuse->sections, lines);
        }
    }
    reuse->stored_ms = now_ms;
}

void info_reuse_clear(struct info_reuse *reuse) {
    buffer_free(&reuse->sections);
    *reuse = (struct info_reuse){};
}

void info_reuse_splice(const struct info_splice *splice, struct buffer *out) {
    struct span reused[INFO_SECTIONS + 1] = {};
    struct span title;
    struct span lines;
    for (struct span rest = splice->reused; info_take_section(&rest, &title, &lines);) {
        reused[info_section_titled(title)] = lines;
    }
    for (struct span rest = splice->own; info_take_section(&rest, &title, &lines);) {
        const struct span replacement = reused[info_section_titled(title)];
        append_title(out, title);
        buffer_append_span(out, replacement.bytes != nullptr ? replacement : lines);
    }
}
