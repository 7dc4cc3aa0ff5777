/* Calls as lines of text, each with the reply that it is to get. */
#ifndef TARN_TESTS_CALL_LINES_H
#define TARN_TESTS_CALL_LINES_H

#include "base/memory.h"

#include "tests/unit/core/commands/call_harness.h"
#include "tests/unit/unit.h"

struct line {
    const char *call;
    const char *reply; /* with a blank in place of each end of line; NULL: any */
    int64_t wait_ms;   /* before the call */
};

static inline void expect_lines(struct call_harness *harness, const struct line *lines,
                                size_t count) {
    for (size_t i = 0; i < count; i++) {
        harness->now_ms += lines[i].wait_ms;
        char *reply = memory_copy_string(call_harness_line(harness, lines[i].call));
        char *to = reply;
        for (const char *from = reply; *from != '\0'; from++) {
            *to = (char)(*from == '\n' ? ' ' : *from);
            to += *from != '\r';
        }
        *to = '\0';
        ck_assert_msg(lines[i].reply == NULL || strcmp(reply, lines[i].reply) == 0,
                      "%s answers %s instead of %s", lines[i].call, reply, lines[i].reply);
        memory_free(reply);
    }
}

#endif
