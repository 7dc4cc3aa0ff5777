/* tarn-snapshot export, beside the program that TARN_SERVER names: how much memory it takes where
 * all data is in one slot. */
#include "core/store/hash/hash_value.h"
#include "tests/integration/sanitized.h"
#include "tests/unit/core/execute/tailed_snapshot.h"

#include <fcntl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#define KEYS 150000
#define FIELDS 150000
#define VALUE_BYTES 1000
#define TAIL_CHUNK_BYTES ((size_t)512 * 1024)
/* Half of what stands in the slot. */
#define PEAK_BYTES_MAX ((long)KEYS * VALUE_BYTES)

struct fixture {
    char folder[UNIT_FOLDER_BYTES];
    struct disk disk;
    struct store_fixture data;
    struct tailed tailed;
    struct buffer report;
    char value[VALUE_BYTES];
    pid_t program;
    int start; /* the program begins when this is closed */
};

/* Waits in a process of its own: what this one has in memory later would count for the program. */
static void prepare_program(struct fixture *fixture) {
    const char *server = getenv("TARN_SERVER");
    ck_assert_msg(server != NULL, "TARN_SERVER names no program");
    char program[512];
    snprintf(program, sizeof(program), "%.*s/tarn-snapshot", (int)(strrchr(server, '/') - server),
             server);
    int ends[2];
    ck_assert_int_eq(pipe(ends), 0);
    fixture->program = fork();
    if (fixture->program == 0) {
        char byte;
        close(ends[1]);
        if (read(ends[0], &byte, 1) == 0 && chdir(fixture->folder) == 0) {
            execl(program, program, "export", "dump.snapshot", "dump.rdb", NULL);
        }
        _exit(127);
    }
    close(ends[0]);
    fixture->start = ends[1];
}

static struct effect_record change_of(struct fixture *fixture, unsigned i, struct fixture_key *key,
                                      bool is_field) {
    *key = fixture_key(is_field ? "field" : "{t}", i);
    memcpy(fixture->value, &i, sizeof(i));
    struct span value = span_of(fixture->value, VALUE_BYTES);
    struct span name = span_of_string(key->text);
    struct effect_record record = {
        .effect = {.kind = EFFECT_VALUE_PUT, .value = value, .expiry_ms = ENTRY_NO_EXPIRY},
        .key = name,
        .slot = slot_of_key(span_of_string("t")),
    };
    if (is_field) {
        record.key = span_of_string("{t}hash");
        record.effect = (struct effect){.kind = EFFECT_HASH_PUT, .field = name, .value = value};
    }
    return record;
}

/* All keys and fields, put into the store, or into the tail. */
static void put_all(struct fixture *fixture, bool is_tail) {
    for (unsigned i = 0; i < KEYS + FIELDS; i++) {
        struct fixture_key key;
        struct effect_record record = change_of(fixture, i < KEYS ? i : i - KEYS, &key, i >= KEYS);
        if (is_tail) {
            tailed_frame(&fixture->tailed, 1000 + i, &record);
            tailed_write(&fixture->tailed, TAIL_CHUNK_BYTES);
        } else {
            struct place place = store_fixture_place(&fixture->data, 0, record.key);
            effect_apply(&place, &record.effect);
        }
    }
}

static void open_fixture(struct fixture *fixture, bool has_tail) {
    *fixture = (struct fixture){.report = BUFFER_EMPTY};
    unit_folder_make(fixture->folder);
    ck_assert_int_eq(disk_open(&fixture->disk, fixture->folder), 0);
    prepare_program(fixture);
    store_fixture_open(&fixture->data);
    put_all(fixture, false);
    tailed_open(&fixture->tailed, &fixture->disk, fixture->data.store, &fixture->report);
    tailed_cut(&fixture->tailed, 1000);
    if (has_tail) {
        put_all(fixture, true);
    }
    tailed_finish(&fixture->tailed, 1000 + KEYS + FIELDS);
    store_fixture_close(&fixture->data);
}

static void close_fixture(struct fixture *fixture) {
    ck_assert_int_eq(fixture->disk.remove(fixture->disk.context, "dump.snapshot"), 0);
    ck_assert_int_eq(fixture->disk.remove(fixture->disk.context, "dump.rdb"), 0);
    disk_close(&fixture->disk);
    ck_assert_int_eq(rmdir(fixture->folder), 0);
    buffer_free(&fixture->report);
}

/* Bytes that the program had in memory at most. */
static long run_program(const struct fixture *fixture) {
    int status = 0;
    struct rusage usage;
    close(fixture->start);
    ck_assert_int_eq(wait4(fixture->program, &status, 0, &usage), fixture->program);
    ck_assert_int_eq(status, 0);
    return usage.ru_maxrss * 1024;
}

static void expect_little_memory(bool has_tail) {
    struct fixture fixture;
    open_fixture(&fixture, has_tail);
    long peak = run_program(&fixture);
    ck_assert_msg(peak < PEAK_BYTES_MAX, "%ld MiB", peak >> 20);
    close_fixture(&fixture);
}

START_TEST(export_takes_little_memory_for_a_slot_that_has_everything) {
    expect_little_memory(false);
}
END_TEST

START_TEST(export_takes_little_memory_if_all_of_it_changed_while_it_was_saved) {
    expect_little_memory(true);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        export_takes_little_memory_for_a_slot_that_has_everything,
        export_takes_little_memory_if_all_of_it_changed_while_it_was_saved,
    };
    /* A sanitizer needs many times the memory itself. */
    return unit_run(unit_suite("export", tests, server_is_sanitized() ? 0 : UNIT_COUNT(tests)));
}
