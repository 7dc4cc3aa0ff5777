#include "core/cluster/raft/raft_member.h"

#include "base/memory.h"
#include "core/cluster/raft/raft_repair.h"

struct raft_member {
    struct raft *raft;
    struct raft_store *store;
    struct raft_machine machine;
    uint64_t durable_term;
    const struct raft_output *output; /* that is being carried out */
    bool has_sent;                    /* its messages left before its save */
    bool is_saving;                   /* another thread owns the store and save_status */
    bool syncs_commit;                /* in the current save */
    int save_status;
    struct buffer problem; /* a sentence with its zero, or empty */
};

/* ---- carrying out ---- */

static void problem_set(struct raft_member *member, const char *what, const char *why) {
    buffer_format(&member->problem, "%s: %s.", what, why);
    buffer_append_byte(&member->problem, '\0');
}

static bool is_broken(const struct raft_member *member) {
    return member->problem.length > 0;
}

/* They leave at once: who is told waits for them, while this node has more to do. */
static void send_all(struct raft_member *member, const struct raft_output *output) {
    for (size_t i = 0; i < output->message_count; i++) {
        member->machine.send(member->machine.context, &output->messages[i]);
    }
    if (output->message_count > 0 && member->machine.flush != NULL) {
        member->machine.flush(member->machine.context);
    }
}

static bool restore(struct raft_member *member, const struct raft_snapshot *snapshot) {
    bool is_done = member->machine.restore(member->machine.context, snapshot->name.index,
                                           raft_snapshot_state(snapshot));
    if (!is_done) {
        problem_set(member, "Cannot read the Raft snapshot of the cluster state",
                    "it was written by an unsupported version");
    }
    return is_done;
}

static void apply_all(struct raft_member *member, const struct raft_output *output) {
    for (uint64_t index = output->apply_from + 1; index <= output->apply_to; index++) {
        const struct raft_entry *entry = raft_entry(member->raft, index);
        struct raft_committed committed = {.position = {.index = index, .term = entry->term},
                                           .kind = entry->kind,
                                           .bytes = entry->bytes};
        member->machine.apply(member->machine.context, &committed);
    }
}

static void answer_all(struct raft_member *member, const struct raft_output *output) {
    for (size_t i = 0; i < output->read_count; i++) {
        member->machine.read(member->machine.context, output->reads[i].id,
                             output->reads[i].is_confirmed);
    }
}

/* A leader's entries are on their way to the others while its own disk takes them: it counts itself
 * for them only behind that. Its term must be on disk before, or it might lead it once more, with
 * other entries in the same places. [Ongaro, 10.2.1] */
static bool may_send_first(const struct raft_member *member, const struct raft_output *output) {
    struct raft_status status;
    raft_status_read(member->raft, &status);
    return status.role == RAFT_LEADER && output->term == member->durable_term &&
           output->entries_from != 0 && output->snapshot == NULL;
}

/* Writes the current output to disk. May run on another thread, and only reads the consensus. */
static void save_run(void *argument) {
    struct raft_member *member = argument;
    struct raft_output output = *member->output;
    output.is_sync_needed |= member->syncs_commit;
    member->save_status = raft_store_save(member->store, &output, raft_log_of(member->raft));
}

/* Sends what need not wait for the disk, and starts saving the current output. */
static void output_begin(struct raft_member *member) {
    const struct raft_output *output = member->output;
    member->has_sent = may_send_first(member, output);
    if (member->has_sent) {
        send_all(member, output);
    }
    if (!output->is_sync_needed && output->apply_to <= output->apply_from) {
        return;
    }
    member->syncs_commit = member->machine.syncs_commit != NULL &&
                           member->machine.syncs_commit(member->machine.context);
    if (member->machine.offload == NULL) {
        save_run(member);
    } else {
        member->is_saving = !member->machine.offload(member->machine.context, save_run, member);
    }
}

/* Sends and applies an output whose save has finished. False: the member is broken. */
static bool carry_out(struct raft_member *member, const struct raft_output *output) {
    if (member->save_status != 0) {
        problem_set(member, "Cannot write " RAFT_STORE_NAME, strerror(-member->save_status));
        return false;
    }
    member->durable_term = output->is_sync_needed ? output->term : member->durable_term;
    if (!member->has_sent) {
        send_all(member, output);
    }
    if (output->restored != NULL && !restore(member, output->restored)) {
        return false;
    }
    apply_all(member, output);
    answer_all(member, output);
    return true;
}

static void snapshot_take(struct raft_member *member) {
    struct buffer state = BUFFER_EMPTY;
    member->machine.save(member->machine.context, &state);
    raft_snapshot_taken(member->raft, buffer_span(&state));
    buffer_free(&state);
}

/* Completes the current output after its save. False: the member is broken. */
static bool output_end(struct raft_member *member) {
    bool is_snapshot_wanted = member->output->is_snapshot_wanted;
    if (!carry_out(member, member->output)) {
        return false;
    }
    raft_output_done(member->raft);
    if (is_snapshot_wanted && raft_output(member->raft) == NULL) {
        snapshot_take(member);
    }
    return true;
}

/* Carries out outputs until none is left, a save is pending, or the member is broken. */
static void settle(struct raft_member *member) {
    while ((member->output = raft_output(member->raft)) != NULL) {
        output_begin(member);
        if (member->is_saving || !output_end(member)) {
            return;
        }
    }
}

/* ---- lifecycle ---- */

enum raft_store_status raft_member_open(const struct raft_member_plan *plan, uint64_t now_ms,
                                        struct raft_member **member, struct buffer *report) {
    *member = NULL;
    struct raft_store_opened opened;
    enum raft_store_status status = raft_store_open(&plan->store, &opened);
    buffer_append_span(report, buffer_span(&opened.report));
    if (status != RAFT_STORE_DONE) {
        raft_store_opened_free(&opened);
        return status;
    }
    struct raft_member *opening = memory_alloc_zeroed(sizeof(*opening));
    opening->machine = plan->machine;
    opening->machine.offload = NULL; /* The machine must be complete when this call returns. */
    opening->store = opened.store;
    opened.store = NULL;
    struct raft_plan raft_plan = plan->raft;
    raft_plan.group = opened.group;
    raft_plan.self = plan->store.self;
    if (opened.saved.snapshot == NULL || restore(opening, opened.saved.snapshot)) {
        opening->raft = raft_new(&raft_plan, &opened.saved, now_ms);
        settle(opening);
    }
    raft_store_opened_free(&opened);
    if (is_broken(opening)) {
        buffer_append_string(report, opening->problem.bytes);
        raft_member_close(opening);
        return RAFT_STORE_FAILED;
    }
    opening->machine.offload = plan->machine.offload;
    *member = opening;
    return RAFT_STORE_DONE;
}

void raft_member_close(struct raft_member *member) {
    if (member->is_saving) {
        member->machine.has_saved(member->machine.context, true);
    }
    if (member->raft != NULL) {
        raft_free(member->raft);
    }
    raft_store_close(member->store);
    buffer_free(&member->problem);
    memory_free(member);
}

/* ---- events ---- */

/* Whether the consensus has carried out all earlier events. */
static bool takes_events(const struct raft_member *member) {
    return !is_broken(member) && !member->is_saving;
}

void raft_member_tick(struct raft_member *member, uint64_t now_ms) {
    if (takes_events(member)) {
        raft_tick(member->raft, now_ms);
        settle(member);
    }
}

uint64_t raft_member_tick_ms(const struct raft_member *member) {
    return raft_tick_ms(member->raft);
}

void raft_member_receive(struct raft_member *member, const struct raft_message *message,
                         uint64_t now_ms) {
    if (takes_events(member)) {
        raft_receive(member->raft, message, now_ms);
        settle(member);
    }
}

enum raft_answer raft_member_propose(struct raft_member *member, const struct span *contents,
                                     size_t count, struct raft_position *first) {
    if (!takes_events(member)) {
        return RAFT_NOT_LEADER;
    }
    enum raft_answer answer = raft_propose(member->raft, contents, count, first);
    settle(member);
    return answer;
}

enum raft_answer raft_member_change(struct raft_member *member, const struct raft_change *change,
                                    struct raft_position *position) {
    if (!takes_events(member)) {
        return RAFT_NOT_LEADER;
    }
    enum raft_answer answer = raft_change(member->raft, change, position);
    settle(member);
    return answer;
}

enum raft_answer raft_member_transfer(struct raft_member *member, const struct raft_id *target) {
    if (!takes_events(member)) {
        return RAFT_NOT_LEADER;
    }
    enum raft_answer answer = raft_transfer(member->raft, target);
    settle(member);
    return answer;
}

enum raft_answer raft_member_read(struct raft_member *member, uint64_t id) {
    if (!takes_events(member)) {
        return RAFT_NOT_LEADER;
    }
    enum raft_answer answer = raft_read(member->raft, id);
    settle(member);
    return answer;
}

void raft_member_request_save(struct raft_member *member) {
    if (takes_events(member)) {
        raft_request_save(member->raft);
        settle(member);
    }
}

void raft_member_set_floor(struct raft_member *member, uint64_t index) {
    raft_set_floor(member->raft, index);
}

void raft_member_set_heartbeat(struct raft_member *member, uint64_t heartbeat_ms) {
    raft_set_heartbeat(member->raft, heartbeat_ms);
}

void raft_member_resume(struct raft_member *member) {
    if (member->is_saving && member->machine.has_saved(member->machine.context, false)) {
        member->is_saving = false;
        if (output_end(member)) {
            settle(member);
        }
    }
}

/* ---- state ---- */

bool raft_member_is_saving(const struct raft_member *member) {
    return member->is_saving;
}

struct file_stamp raft_member_stamp(const struct raft_member *member) {
    return member->is_saving ? (struct file_stamp){.kind = FILE_STAMP_BLANK}
                             : raft_store_stamp(member->store);
}

const char *raft_member_problem(const struct raft_member *member) {
    return is_broken(member) ? member->problem.bytes : NULL;
}

const struct raft *raft_member_raft(const struct raft_member *member) {
    return member->raft;
}
