/* Values on disk: the limits of memory and disk, and disks that are slow, full or broken. */
#include "tests/integration/cold.h"

START_TEST(a_read_that_fails_once_is_repeated) {
    struct cold_disk *disk = cold_disk_begin();
    struct server server = server_start("--maxmemory 8mb --cold-size-max 1gb", NULL);
    cold_disk_end();
    redisContext *client = server_connect(&server);
    const struct cold_keys keys = {.count = 1000, .value_bytes = 16000};
    cold_fill(client, keys);
    ck_assert_int_gt(disk->writes.count, 0);
    disk->reads.error_once = EIO;
    cold_expect(client, keys);
    ck_assert_int_eq(disk->reads.error_once, 0);
    redisFree(client);
    server_stop(&server);
}
END_TEST

int main(void) {
    const TTest *tests[] = {a_read_that_fails_once_is_repeated};
    return unit_run(unit_suite("cold_limits", tests, UNIT_COUNT(tests)));
}
