/* The random IDs of histories. */
#include "core/oplog/history.h"
#include "core/undo/log_offsets.h"
#include "tests/unit/unit.h"

#include <string.h>

/* Without the rule, one ID in 4096 would fail. */
START_TEST(redis_cli_takes_no_offset_in_info_for_a_database) {
    for (int i = 0; i < 100000; i++) {
        const struct history history = history_fork(&(struct history){0});
        char offset[LOG_OFFSET_TEXT_BYTES];
        ck_assert_msg(strstr(log_offset_format(offset, &history, 0), "db0:") == NULL, "%s", offset);
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {redis_cli_takes_no_offset_in_info_for_a_database};
    return unit_run(unit_suite("history_id", tests, UNIT_COUNT(tests)));
}
