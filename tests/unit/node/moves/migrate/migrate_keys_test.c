/* The steps of MIGRATE on the worker that owns the keys. */
#include "node/moves/migrate/migrate.h"

#include "tests/unit/node/worker/workers.h"

struct step {
    struct post post;
    struct migrate_job *job;
    enum migrate_result result;
};

static void step_run(struct worker *worker, struct post *post) {
    struct step *step = LIST_ENTRY(post, struct step, post);
    step->result = migrate_keys_step(step->job, worker);
}

/* The worker takes the step in its next tick. */
static void post_step(struct workers *workers, struct step *step, enum migrate_step which) {
    step->job->step = which;
    step->post.run = step_run;
    worker_post(workers_at(workers, 0), &step->post);
}

START_TEST(a_write_of_the_tick_that_holds_a_key_waits_too) {
    struct workers *workers = workers_new(1);
    struct migrate *migrate = migrate_new(&workers->node);
    struct peer writer = peer_new(workers, 0);
    peer_say(&writer, "SET k old\r\n");
    workers_settle(workers);
    struct span key = span_of_string("k");
    const struct migrate_plan plan = {.keys = &key, .keys_count = 1, .copies = true};
    struct step step = {.job = migrate_job_new(migrate, &plan)};

    post_step(workers, &step, MIGRATE_START);
    peer_say(&writer, "SET k new\r\nGET k\r\n");
    workers_tick(workers, 0);
    ck_assert_int_eq(step.result, MIGRATE_DONE);
    peer_expect(&writer, "+OK\r\n");
    post_step(workers, &step, MIGRATE_PIECE);
    workers_settle(workers);
    ck_assert(step.job->keys[0].is_sent);

    post_step(workers, &step, MIGRATE_FINISH);
    workers_settle(workers);
    peer_expect(&writer, "+OK\r\n$3\r\nnew\r\n");
    migrate_job_return(step.job);
    close(writer.fd);
    workers_settle(workers);
    migrate_end(migrate);
    migrate_free(migrate);
    workers->node.key_holds = NULL;
    workers_free(workers);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_write_of_the_tick_that_holds_a_key_waits_too,
    };
    return unit_run(unit_suite("migrate_keys", tests, UNIT_COUNT(tests)));
}
