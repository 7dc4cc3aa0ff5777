/* Folders that released versions wrote open whole. They stand under tests/released, each with what
 * its own version answers from it: a line "> COMMAND", and behind it the reply as client_read()
 * writes it. */
#include "tests/integration/nodes.h"

#define PATH_BYTES 256
#define LINE_BYTES 8192

static const struct released {
    const char *name; /* of its files in tests/released */
    const char *options;
} released[] = {
    {"0.1.0/log", "--appendonly yes"},
    {"0.1.0/log_old", "--appendonly no"},
    {"0.1.0/replica", "--appendonly yes"},
    {"0.1.0/divergence", "--appendonly yes"},
    {"0.1.0/cluster", "--appendonly yes --cluster-enabled yes"},
    {"e1a56f1/log", "--appendonly yes"},
    {"e1a56f1/log_old", "--appendonly no"},
    {"e1a56f1/flushed", "--appendonly yes"},
    {"e1a56f1/replica", "--appendonly yes"},
    {"e1a56f1/divergence", "--appendonly yes"},
    {"e1a56f1/cluster", "--appendonly yes --cluster-enabled yes"},
    {"0709e27/log", "--appendonly yes"},
    {"0709e27/log_old", "--appendonly no"},
    {"0709e27/flushed", "--appendonly yes"},
    {"0709e27/replica", "--appendonly yes"},
    {"0709e27/divergence", "--appendonly yes"},
    {"0709e27/cluster", "--appendonly yes --cluster-enabled yes"},
    {"2dece86/log", "--appendonly yes"},
    {"2dece86/log_old", "--appendonly no"},
    {"2dece86/flushed", "--appendonly yes"},
    {"2dece86/replica", "--appendonly yes"},
    {"2dece86/divergence", "--appendonly yes"},
    {"2dece86/cluster", "--appendonly yes --cluster-enabled yes"},
    {"2dece86/tail", "--appendonly yes"},
    {"2dece86/tiered", "--appendonly yes --cold-size-max 64mb --maxmemory 16mb"},
    {"2dece86/records", "--appendonly yes --cluster-enabled yes"},
    {"09edfb0/log", "--appendonly yes"},
    {"09edfb0/log_old", "--appendonly no"},
    {"09edfb0/flushed", "--appendonly yes"},
    {"09edfb0/replica", "--appendonly yes"},
    {"09edfb0/divergence", "--appendonly yes"},
    {"09edfb0/cluster", "--appendonly yes --cluster-enabled yes"},
    {"09edfb0/tail", "--appendonly yes"},
    {"09edfb0/tiered", "--appendonly yes --cold-size-max 64mb --maxmemory 16mb"},
    {"09edfb0/records", "--appendonly yes --cluster-enabled yes"},
    {"cb2a7c6/log", "--appendonly yes"},
    {"cb2a7c6/log_old", "--appendonly no"},
    {"cb2a7c6/flushed", "--appendonly yes"},
    {"cb2a7c6/replica", "--appendonly yes"},
    {"cb2a7c6/divergence", "--appendonly yes"},
    {"cb2a7c6/cluster", "--appendonly yes --cluster-enabled yes"},
    {"cb2a7c6/tail", "--appendonly yes"},
    {"cb2a7c6/tiered", "--appendonly yes --cold-size-max 64mb --maxmemory 16mb"},
    {"cb2a7c6/records", "--appendonly yes --cluster-enabled yes"},
    {"cb2a7c6/notes", "--appendonly yes --cluster-enabled yes"},
    {"cb2a7c6/compressed", "--appendonly yes --value-compression yes --maxmemory 16mb"},
    {"cb2a7c6/extended", "--appendonly yes"},
    {"8124e0a/log", "--appendonly yes"},
    {"8124e0a/log_old", "--appendonly no"},
    {"8124e0a/flushed", "--appendonly yes"},
    {"8124e0a/replica", "--appendonly yes"},
    {"8124e0a/divergence", "--appendonly yes"},
    {"8124e0a/cluster", "--appendonly yes --cluster-enabled yes"},
    {"8124e0a/tail", "--appendonly yes"},
    {"8124e0a/tiered", "--appendonly yes --cold-size-max 64mb --maxmemory 16mb"},
    {"8124e0a/records", "--appendonly yes --cluster-enabled yes"},
    {"8124e0a/notes", "--appendonly yes --cluster-enabled yes"},
    {"8124e0a/compressed", "--appendonly yes --value-compression yes --maxmemory 16mb"},
    {"8124e0a/extended", "--appendonly yes"},
    {"8124e0a/shared", "--appendonly yes --dbfilename second.rdb"},
};

/* The program runs in the build's folder, which may be anywhere. */
static const char *source_path(char path[PATH_BYTES], const char *name, const char *ending) {
    const char *file = strstr(__FILE__, "tests/integration/");
    ck_assert_ptr_nonnull(file);
    snprintf(path, PATH_BYTES, "%.*stests/released/%s%s", (int)(file - __FILE__), __FILE__, name,
             ending);
    return path;
}

/* Unpacks the archive, which may use gzip or xz, and starts a server on it. */
static struct server open_released(const struct released *folder, const char *workers) {
    struct server server = {.port = server_free_port()};
    char path[PATH_BYTES];
    char command[2 * PATH_BYTES];
    unit_folder_make(server.folder);
    snprintf(command, sizeof(command), "tar -xf %s -C %s",
             source_path(path, folder->name, ".tar.?z"), server.folder);
    ck_assert_int_eq(system(command), 0); // NOLINT
    server_restart(&server, workers, folder->options, "--enable-debug-command yes", NULL);
    return server;
}

/* Every answer is as it was. */
static void expect_answers(redisContext *client, const struct released *folder) {
    char path[PATH_BYTES];
    char command[LINE_BYTES];
    char wanted[LINE_BYTES];
    int count = 0;
    FILE *file = fopen(source_path(path, folder->name, ".txt"), "r");
    ck_assert_msg(file != NULL, "%s is missing", path);
    while (fgets(command, sizeof(command), file) != NULL) {
        ck_assert_ptr_nonnull(fgets(wanted, sizeof(wanted), file));
        command[strcspn(command, "\n")] = '\0';
        wanted[strcspn(wanted, "\n")] = '\0';
        ck_assert_int_eq(strncmp(command, "> ", 2), 0);
        EXPECT(client, wanted, command + 2);
        count++;
    }
    fclose(file);
    ck_assert_int_gt(count, 0);
}

/* What the tool of that version made of the divergence files, today's makes, too. */
static void expect_divergence(const struct server *server) {
    char command[4 * PATH_BYTES];
    const char *program = getenv("TARN_SERVER");
    int length = (int)(strrchr(program, '/') - program);
    snprintf(command, sizeof(command),
             "cd %s && %.*s/tarn-log diverged export-aof divergence again.aof >/dev/null && "
             "cmp divergence.aof again.aof && rm divergence.aof again.aof",
             server->folder, length, program);
    ck_assert_int_eq(system(command), 0); // NOLINT
}

/* The time of the last backup is known. Removes its file, which the harness does not expect. */
static void expect_backup_time(const struct server *server, redisContext *client) {
    char path[PATH_BYTES];
    EXPECT_PART(client, ":1700000000\r\n", "INFO persistence");
    snprintf(path, sizeof(path), "%s/backup-status", server->folder);
    ck_assert_int_eq(remove(path), 0);
}

/* Kills the server, and removes its files, whose prefix the harness does not expect. */
static void end_in_shared_directory(struct server *server) {
    char command[PATH_BYTES];
    server_kill(server);
    snprintf(command, sizeof(command), "rm -r %s/second.*", server->folder);
    ck_assert_int_eq(system(command), 0); // NOLINT
    server_remove_folder(server->folder);
}

/* Opens the fixture, and checks all that it records. */
static void check(const struct released *folder, const char *workers) {
    struct server server = open_released(folder, workers);
    redisContext *client = server_connect(&server);
    if (strstr(folder->options, "cluster") != NULL) {
        node_expect_soon(&server, "cluster_state:ok", "CLUSTER INFO");
    }
    expect_answers(client, folder);
    if (server_has(&server, "divergence.aof")) {
        expect_divergence(&server);
    }
    if (server_has(&server, "backup-status")) {
        expect_backup_time(&server, client);
    }
    redisFree(client);
    if (server_has(&server, "second.rdb")) {
        end_in_shared_directory(&server);
    } else {
        server_stop(&server);
    }
}

START_TEST(folder_of_a_released_version_opens_whole) {
    check(&released[_i], "--workers 1");
}
END_TEST

START_TEST(folder_of_a_released_version_opens_whole_with_several_workers) {
    check(&released[_i], "--workers 3");
}
END_TEST

int main(void) {
    Suite *suite = suite_create("released");
    TCase *cases = tcase_create("folders");
    tcase_set_timeout(cases, UNIT_TIMEOUT_SECONDS);
    tcase_add_loop_test(cases, folder_of_a_released_version_opens_whole, 0,
                        (int)UNIT_COUNT(released));
    tcase_add_loop_test(cases, folder_of_a_released_version_opens_whole_with_several_workers, 0,
                        (int)UNIT_COUNT(released));
    suite_add_tcase(suite, cases);
    return unit_run(suite);
}
