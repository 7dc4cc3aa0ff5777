/* A member's file under right checksums: each length, count and number at its bound. */
#include "core/cluster/raft/raft_record.h"
#include "core/cluster/raft/raft_store.h"

#include "tests/simulation/disk.h"
#include "tests/unit/bounds.h"

#include <sys/uio.h>

#define STEP_HEAD_BYTES 48
#define ENTRY_HEAD_BYTES 16
#define SNAPSHOT_HEAD_BYTES 32

/* ---- configurations ---- */

static bool takes_config(char *bytes, size_t length) {
    struct raft_config config = RAFT_CONFIG_EMPTY;
    struct span rest = span_of(bytes, length);
    bool is_taken = raft_config_read(&config, &rest);
    raft_config_free(&config);
    return is_taken;
}

/* Members with the ids 1, 2, 3 ..., the first of them voters. */
static struct buffer config_of(size_t count, size_t voters) {
    struct buffer bytes = BUFFER_EMPTY;
    char member[RAFT_ID_BYTES + 1] = {0};
    bytes_store_u16(buffer_reserve(&bytes, 2), (uint16_t)count);
    buffer_commit(&bytes, 2);
    for (size_t i = 1; i <= count; i++) {
        member[0] = (char)(i >> 8);
        member[1] = (char)i;
        member[RAFT_ID_BYTES] = i <= voters;
        buffer_append(&bytes, member, sizeof(member));
    }
    return bytes;
}

static bool takes_config_of(size_t count, size_t voters) {
    struct buffer bytes = config_of(count, voters);
    bool is_taken = takes_config(bytes.bytes, bytes.length);
    buffer_free(&bytes);
    return is_taken;
}

START_TEST(a_configuration_has_so_many_members_and_voters_in_order) {
    static const struct bound bounds[] = {
        {"members", 0, 2, 3, 4},
        {"last byte of the second id", 2 + 21 + 1, 1, 2, 1},
        {"last byte of the second id", 2 + 21 + 1, 1, 2, 3},
        {"role", 2 + 20, 1, 1, 2},
    };
    struct buffer bytes = config_of(3, 1);
    bounds_check(buffer_span(&bytes), bounds, UNIT_COUNT(bounds), takes_config);
    bounds_check_length(buffer_span(&bytes), takes_config);
    buffer_free(&bytes);
    ck_assert(takes_config_of(RAFT_MEMBERS_MAX, RAFT_VOTERS_MAX));
    ck_assert(!takes_config_of(RAFT_MEMBERS_MAX + 1, RAFT_VOTERS_MAX));
    ck_assert(!takes_config_of(RAFT_MEMBERS_MAX, RAFT_VOTERS_MAX + 1));
}
END_TEST

/* ---- steps ---- */

/* Behind entries 3 to 5 of term 4, of which the first is committed. */
static bool takes_step(char *bytes, size_t length) {
    struct raft_saved saved = {.term = 5, .commit = 3};
    raft_log_reset(&saved.log, 2, 1);
    for (uint64_t i = 0; i < 3; i++) {
        raft_log_append(&saved.log, &(struct raft_entry){.term = 4, .kind = RAFT_ENTRY_NO_OP});
    }
    bool is_taken = raft_record_read_step(span_of(bytes, length), &saved) == NULL;
    raft_saved_free(&saved);
    return is_taken;
}

/* Behind a snapshot at index 5: nothing says yet that it is committed. */
static bool takes_first_step(char *bytes, size_t length) {
    struct raft_saved saved = {.term = 0};
    raft_log_reset(&saved.log, 5, 4);
    bool is_taken = raft_record_read_step(span_of(bytes, length), &saved) == NULL;
    raft_saved_free(&saved);
    return is_taken;
}

static struct buffer step_of(const struct raft_record_step *step,
                             const struct raft_entry *entries) {
    struct raft_log log = RAFT_LOG_EMPTY;
    raft_log_reset(&log, step->first - 1, 0);
    for (uint32_t i = 0; i < step->count; i++) {
        raft_log_append(&log, &entries[i]);
    }
    struct buffer body = BUFFER_EMPTY;
    raft_record_write_step(step, &log, &body);
    raft_log_free(&log);
    return body;
}

START_TEST(a_step_without_entries_goes_on_in_term_and_commit) {
    static const struct bound bounds[] = {
        {"term", 0, 8, 5, 4},
        {"term", 0, 8, RAFT_NUMBER_MAX - 1, RAFT_NUMBER_MAX},
        {"commit", 32, 8, 3, 2},
        {"entries", 28, 4, 0, 1},
    };
    struct buffer body =
        step_of(&(struct raft_record_step){.term = 6, .commit = 4, .first = 6}, NULL);
    bounds_check(buffer_span(&body), bounds, UNIT_COUNT(bounds), takes_step);
    bounds_check_length(buffer_span(&body), takes_step);
    buffer_free(&body);
}
END_TEST

START_TEST(entries_of_a_step_follow_what_is_committed_without_a_gap) {
    static const struct bound bounds[] = {
        {"first index", 40, 8, 4, 3},
        {"first index", 40, 8, 6, 7},
        {"entries", 28, 4, 2, 1},
        {"entries", 28, 4, 2, 3},
        {"term", 0, 8, 7, 6},
        {"first term", STEP_HEAD_BYTES, 8, 4, 3},
        {"first term", STEP_HEAD_BYTES, 8, 7, 8},
        {"last term", STEP_HEAD_BYTES + ENTRY_HEAD_BYTES + 3, 8, 7, 8},
        {"first length", STEP_HEAD_BYTES + 8, 4, 3, 4},
        {"last length", STEP_HEAD_BYTES + ENTRY_HEAD_BYTES + 3 + 8, 4, 0, 1},
        {"first kind", STEP_HEAD_BYTES + 12, 4, RAFT_ENTRY_NORMAL, RAFT_ENTRY_NO_OP},
        {"first kind", STEP_HEAD_BYTES + 12, 4, RAFT_ENTRY_NORMAL, RAFT_ENTRY_CONFIG + 1},
    };
    static const struct bound behind_snapshot[] = {
        {"first index", 40, 8, 6, 5},
        {"first index", 40, 8, 6, 7},
    };
    static const struct raft_entry entries[] = {
        {.term = 5, .kind = RAFT_ENTRY_NORMAL, .bytes = SPAN_LITERAL("abc")},
        {.term = 7, .kind = RAFT_ENTRY_NORMAL},
    };
    struct raft_record_step step = {.term = 7, .commit = 3, .first = 6, .count = 2};
    struct buffer body = step_of(&step, entries);
    bounds_check(buffer_span(&body), bounds, UNIT_COUNT(bounds), takes_step);
    bounds_check_length(buffer_span(&body), takes_step);
    bounds_check(buffer_span(&body), behind_snapshot, UNIT_COUNT(behind_snapshot),
                 takes_first_step);
    buffer_free(&body);
}
END_TEST

START_TEST(an_entry_of_a_step_has_a_longest_length) {
    static const struct raft_entry entry = {.term = 5, .kind = RAFT_ENTRY_NORMAL};
    struct raft_record_step step = {.term = 5, .commit = 3, .first = 6, .count = 1};
    for (size_t more = 0; more < 2; more++) {
        size_t length = RAFT_ENTRY_BYTES_MAX + more;
        struct buffer body = step_of(&step, &entry);
        memset(buffer_reserve(&body, length), 'x', length);
        buffer_commit(&body, length);
        bytes_store_u32(body.bytes + STEP_HEAD_BYTES + 8, (uint32_t)length);
        ck_assert(takes_step(body.bytes, body.length) == (more == 0));
        buffer_free(&body);
    }
}
END_TEST

/* ---- snapshots ---- */

static bool takes_snapshot(char *bytes, size_t length) {
    struct raft_saved saved = {.term = 0};
    bool is_taken = raft_record_read_snapshot(span_of(bytes, length), &saved) == NULL;
    raft_saved_free(&saved);
    return is_taken;
}

/* Entries behind it stand in the log from `base` on. */
static struct buffer snapshot_of(uint64_t index, uint64_t term, uint64_t base) {
    struct raft_config config = RAFT_CONFIG_EMPTY;
    raft_config_found(&config, &(struct raft_id){.bytes = "self"});
    struct raft_snapshot *snapshot = raft_snapshot_new(index, term, &config, span_of("", 0));
    struct raft_log log = RAFT_LOG_EMPTY;
    raft_log_reset(&log, base, 2);
    struct buffer body = BUFFER_EMPTY;
    raft_record_write_snapshot(snapshot, &log, &body);
    raft_snapshot_release(snapshot);
    raft_config_free(&config);
    return body;
}

START_TEST(a_snapshot_is_not_before_the_entries_that_it_replaces) {
    static const struct bound bounds[] = {
        {"index", 0, 8, 3, 2},
        {"index", 0, 8, RAFT_NUMBER_MAX - 1, RAFT_NUMBER_MAX},
        {"term", 8, 8, 2, 1},
        {"base", 16, 8, 5, 6},
        {"term of the base", 24, 8, 4, 5},
    };
    static const struct bound of_nothing[] = {{"index", 0, 8, 1, 0}};
    struct buffer body = snapshot_of(5, 4, 3);
    bounds_check(buffer_span(&body), bounds, UNIT_COUNT(bounds), takes_snapshot);
    bounds_check_length(buffer_span(&body), takes_snapshot);
    buffer_free(&body);
    body = snapshot_of(5, 4, 0);
    bounds_check(buffer_span(&body), of_nothing, UNIT_COUNT(of_nothing), takes_snapshot);
    buffer_free(&body);
}
END_TEST

/* ---- the file ---- */

struct forgery {
    struct buffer bytes;
    uint64_t seed;
    uint64_t term; /* that was found in it */
};

static struct forgery forgery_of(uint64_t base) {
    struct raft_file_header header = {
        .generation = 1, .self = {.bytes = "self"}, .group = {.bytes = "group"}, .base = base};
    struct forgery forgery = {.seed = raft_file_seed(&header)};
    raft_file_header_write(buffer_reserve(&forgery.bytes, RAFT_FILE_HEADER_BYTES), &header);
    buffer_commit(&forgery.bytes, RAFT_FILE_HEADER_BYTES);
    return forgery;
}

/* Takes the body. */
static void add(struct forgery *forgery, enum raft_record_kind kind, uint64_t durable,
                struct buffer body) {
    struct raft_record record = {.offset = forgery->bytes.length, .durable = durable, .kind = kind};
    raft_record_write(&record, forgery->seed, buffer_span(&body), &forgery->bytes);
    buffer_free(&body);
}

static void add_step(struct forgery *forgery, uint64_t term, uint64_t commit, uint64_t durable) {
    struct raft_record_step step = {.term = term, .commit = commit, .first = 1};
    add(forgery, RAFT_RECORD_STEP, durable, step_of(&step, NULL));
}

/* Opens a disk with that file, which goes. */
static enum raft_store_status open_forged(struct forgery *forgery) {
    struct simulated_disk *simulated = simulated_disk_new(1);
    struct disk disk = simulated_disk_interface(simulated);
    int error = 0;
    struct disk_file *file = disk.open(disk.context, RAFT_STORE_NAME, true, &error);
    ck_assert_int_eq(error, 0);
    struct iovec part = {.iov_base = forgery->bytes.bytes, .iov_len = forgery->bytes.length};
    ck_assert_int_eq(disk.write(file, &part, 1, 0), 0);
    disk.close(file);
    struct raft_store_plan plan = {
        .disk = &disk, .self = {.bytes = "self"}, .allocate_bytes = 1024};
    struct raft_store_opened opened;
    enum raft_store_status status = raft_store_open(&plan, &opened);
    ck_assert(status == RAFT_STORE_DONE || opened.report.length > 0);
    forgery->term = opened.saved.term;
    raft_store_opened_free(&opened);
    simulated_disk_free(simulated);
    buffer_free(&forgery->bytes);
    return status;
}

/* Where a record that is not whole is said to have been durable: `more` bytes of it. */
static enum raft_store_status open_broken(size_t more_of_base, size_t more_of_later) {
    struct forgery forgery = forgery_of(0);
    add_step(&forgery, 1, 0, 0);
    uint64_t broken = forgery.bytes.length;
    buffer_free(&forgery.bytes);
    forgery = forgery_of(more_of_base == 0 ? 0 : broken + more_of_base - 1);
    add_step(&forgery, 1, 0, 0);
    add_step(&forgery, 2, 0, 0);
    forgery.bytes.bytes[broken + RAFT_RECORD_HEADER_BYTES]++;
    add_step(&forgery, 3, 0, broken + more_of_later);
    return open_forged(&forgery);
}

START_TEST(a_record_is_torn_up_to_where_the_file_was_durable_and_damaged_before) {
    ck_assert_int_eq(open_broken(0, 0), RAFT_STORE_DONE);
    ck_assert_int_eq(open_broken(0, 1), RAFT_STORE_DAMAGED);
    ck_assert_int_eq(open_broken(1, 0), RAFT_STORE_DONE);
    ck_assert_int_eq(open_broken(2, 0), RAFT_STORE_DAMAGED);
}
END_TEST

/* Another file had it there. */
START_TEST(a_record_stands_at_its_own_offset) {
    for (uint64_t more = 0; more <= 8; more += 8) {
        struct forgery forgery = forgery_of(0);
        add_step(&forgery, 1, 0, 0);
        struct raft_record record = {.offset = forgery.bytes.length + more,
                                     .kind = RAFT_RECORD_STEP};
        struct buffer body = step_of(&(struct raft_record_step){.term = 2, .first = 1}, NULL);
        raft_record_write(&record, forgery.seed, buffer_span(&body), &forgery.bytes);
        buffer_free(&body);
        ck_assert_int_eq(open_forged(&forgery), RAFT_STORE_DONE);
        ck_assert_uint_eq(forgery.term, more == 0 ? 2 : 1);
    }
}
END_TEST

static enum raft_store_status open_with(uint64_t term, uint64_t commit) {
    struct forgery forgery = forgery_of(0);
    add(&forgery, RAFT_RECORD_SNAPSHOT, 0, snapshot_of(5, 2, 5));
    add_step(&forgery, term, commit, 0);
    return open_forged(&forgery);
}

START_TEST(a_file_ends_at_the_commit_and_term_of_its_entries_or_behind) {
    ck_assert_int_eq(open_with(2, 5), RAFT_STORE_DONE);
    ck_assert_int_eq(open_with(2, 4), RAFT_STORE_DAMAGED);
    ck_assert_int_eq(open_with(2, 6), RAFT_STORE_DAMAGED);
    ck_assert_int_eq(open_with(1, 5), RAFT_STORE_DAMAGED);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_configuration_has_so_many_members_and_voters_in_order,
        a_step_without_entries_goes_on_in_term_and_commit,
        entries_of_a_step_follow_what_is_committed_without_a_gap,
        an_entry_of_a_step_has_a_longest_length,
        a_snapshot_is_not_before_the_entries_that_it_replaces,
        a_record_is_torn_up_to_where_the_file_was_durable_and_damaged_before,
        a_record_stands_at_its_own_offset,
        a_file_ends_at_the_commit_and_term_of_its_entries_or_behind,
    };
    return unit_run(unit_suite("raft_record_bounds", tests, UNIT_COUNT(tests)));
}
