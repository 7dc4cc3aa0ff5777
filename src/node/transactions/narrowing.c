#include "node/transactions/narrowing.h"

#include "base/varint.h"
#include "core/commands/keyspace/preview.h"
#include "core/store/value.h"
#include "node/worker/access/permission.h"

/* Looking members up sends them in both directions, and pays only in a set this much larger. */
#define LOOKUP_RATIO 4
/* The arguments of JSON.MSET for one key. */
#define TRIPLE 3

/* Consecutive mentions of one command. */
struct inputs {
    uint32_t first;
    uint32_t end;
};

/* Returns the fetch of a mention's key. */
static struct fetch *fetch_for(const struct carrying *carrying, uint32_t mention) {
    return fetch_at(carrying, carrying->fetch_of[mention]);
}

/* Returns the way that the command can take if its inputs allow it. */
static enum way narrow_way_of(const struct plan *plan, const struct plan_command *planned) {
    const struct queued_command *command = &planned->command;
    if (has_strategy(planned, CROSS_SHARD_INTERSECTION)) {
        return WAY_INTERSECTION;
    }
    if (has_strategy(planned, CROSS_SHARD_DIFFERENCE)) {
        return WAY_DIFFERENCE;
    }
    if (has_strategy(planned, CROSS_SHARD_IF_FREE)) {
        bool replaces = false;
        for (uint32_t i = 3; i < command->args_count; i++) {
            replaces |= span_is(command->args[i], "replace");
        }
        return replaces ? WAY_SCRATCH : WAY_IF_FREE;
    }
    if (preview_source_of(row_of(planned), command->args, command->args_count) == 0 ||
        permission_confines(plan->connection, command)) {
        return WAY_SCRATCH;
    }
    return has_strategy(planned, CROSS_SHARD_EACH_KEY) ? WAY_EACH_KEY : WAY_PREVIEW;
}

/* Returns the mentions on which a command's result depends. There are none for a preview that has
 * several destinations, or whose destination is its source. */
static struct inputs inputs_of(const struct carrying *carrying, uint32_t index) {
    const struct mentions *mentions = &carrying->mentions;
    struct inputs inputs = {mentions->first[index], mentions->first[index + 1]};
    const enum way way = carrying->ways[index];
    if (inputs.end - inputs.first < 2 ||
        (way == WAY_PREVIEW &&
         (inputs.end - inputs.first != 2 ||
          mentions->items[inputs.first].key == mentions->items[inputs.first + 1].key))) {
        return (struct inputs){0, 0};
    }
    if (mentions->items[inputs.first].is_replaced) {
        inputs.first++;
    } else if (way == WAY_PREVIEW) {
        inputs.end--;
    }
    return inputs;
}

/* ---- the first look ---- */

/* Adds arguments of a command to the preview of a key. */
static void add_to_preview(struct fetch *fetch, const struct plan_command *planned,
                           const struct span *args, uint32_t count) {
    if (fetch->view != CARRIAGE_PREVIEW) {
        const struct span name = planned->command.args[0]; /* Some errors quote its spelling. */
        const char *own_name = row_of(planned)->name;
        fetch->view = CARRIAGE_PREVIEW;
        carriage_write_string(&fetch->request,
                              span_is(name, own_name) ? name : span_of_string(own_name));
    }
    for (uint32_t i = 0; i < count; i++) {
        carriage_write_string(&fetch->request, args[i]);
    }
    fetch->argument = buffer_span(&fetch->request);
}

/* Chooses the first views for the command's way. Returns false if its inputs rule that way out. */
static bool choose_views(struct carrying *carrying, uint32_t index) {
    const struct plan_command *planned = &carrying->plan->commands[index];
    const struct queued_command *command = &planned->command;
    const struct inputs inputs = inputs_of(carrying, index);
    const enum way way = carrying->ways[index];
    bool is_possible = inputs.first < inputs.end &&
                       (way == WAY_EACH_KEY || inputs.end - inputs.first <= NARROWING_KEYS_MAX);
    for (uint32_t i = inputs.first; i < inputs.end; i++) {
        is_possible &= !fetch_for(carrying, i)->is_shared;
    }
    for (uint32_t i = inputs.first; is_possible && i < inputs.end; i++) {
        struct fetch *fetch = fetch_for(carrying, i);
        if (way == WAY_PREVIEW) {
            add_to_preview(fetch, planned, command->args + 1, command->args_count - 1);
        } else if (way == WAY_EACH_KEY) {
            add_to_preview(fetch, planned, command->args + carrying->mentions.items[i].argument,
                           TRIPLE);
        } else if (fetch->view == CARRIAGE_WHOLE) {
            fetch->view = CARRIAGE_PROBE;
        }
    }
    return is_possible;
}

void narrowing_begin(struct carrying *carrying) {
    const struct plan *plan = carrying->plan;
    if (carrying->finds_keys) {
        return;
    }
    /* The shards cannot show what a command would see after a flush. */
    for (uint32_t i = 0; i < plan->commands_count && carrying->ways[i] != WAY_FLUSH; i++) {
        if (carrying->ways[i] == WAY_SCRATCH) {
            carrying->ways[i] = narrow_way_of(plan, &plan->commands[i]);
            if (carrying->ways[i] != WAY_SCRATCH && !choose_views(carrying, i)) {
                carrying->ways[i] = WAY_SCRATCH;
            }
        }
    }
}

bool narrowing_take_header(struct fetch *fetch) {
    struct span rest = buffer_span(&fetch->effects);
    struct span error;
    uint64_t number = 0;
    if (fetch->view == CARRIAGE_PROBE) {
        if (!varint_read(&rest, &fetch->members_count) || !varint_read(&rest, &number)) {
            return false;
        }
        fetch->view = number != 0 ? CARRIAGE_WHOLE : CARRIAGE_STUB;
    } else if (fetch->view == CARRIAGE_PREVIEW) {
        if (!varint_read_span(&rest, &error) || !varint_read(&rest, &number) ||
            (number != EVENT_NONE && !event_is_known((unsigned char)number))) {
            return false;
        }
        buffer_append_span(&fetch->error, error);
        fetch->event = (char)number;
    } else {
        return true;
    }
    buffer_consume(&fetch->effects, fetch->effects.length - rest.length);
    return true;
}

/* ---- later looks ---- */

/* Requests the whole value in the next look, unless that has been done. */
static void want_whole(struct fetch *fetch) {
    fetch->is_due |= fetch->view != CARRIAGE_WHOLE;
    fetch->view = CARRIAGE_WHOLE;
    fetch->argument = span_of("", 0);
}

/* For value_each(): appends the member's name to the buffer in `context`. */
static void list_member(struct span name, struct span value, void *context) {
    (void)value;
    carriage_write_string(context, name);
}

/* Appends the members of a set that has been fetched whole. Returns false if loading fails. */
static bool list_members(const struct carrying *carrying, const struct fetch *fetch,
                         struct buffer *names) {
    struct scratch *scratch =
        scratch_begin(carrying->plan->connection->home, &(struct scratch_listener){0});
    const struct entry *entry =
        scratch_load(scratch, buffer_span(&fetch->effects))
            ? scratch_find(scratch, mentions_key(&carrying->mentions, fetch->key))
            : NULL;
    const bool is_listed = carriage_members_count(entry) != 0;
    if (is_listed) {
        value_each(entry, list_member, names);
    }
    scratch_end(scratch);
    return is_listed;
}

/* Whether the key is a set of which only the size is known. */
static bool lacks_members(const struct fetch *fetch) {
    return fetch->view == CARRIAGE_STUB && fetch->members_count != 0;
}

/* Returns a size for the subset of an input that keeps all inputs in the same order by size. That
 * order determines how ZINTER rounds its sums. */
static uint64_t subset_size(const struct carrying *carrying, struct inputs inputs,
                            const struct fetch *fetch) {
    uint64_t largest_whole = 0;
    uint64_t rank = 0;
    for (uint32_t i = inputs.first; i < inputs.end; i++) {
        const struct fetch *other = fetch_for(carrying, i);
        rank += other->members_count < fetch->members_count;
        if (other->view == CARRIAGE_WHOLE && other->members_count > largest_whole) {
            largest_whole = other->members_count;
        }
    }
    return largest_whole + rank;
}

/* Looks the members of `bound` up in the inputs that have not been fetched. */
static void want_subsets(struct carrying *carrying, struct inputs inputs,
                         const struct fetch *bound) {
    const int64_t limit = carrying->plan->connection->home->node->options->cluster_copy_limit;
    struct buffer names = BUFFER_EMPTY;
    const bool is_worthwhile = list_members(carrying, bound, &names) &&
                               names.length * (inputs.end - inputs.first) <= (uint64_t)limit;
    for (uint32_t i = inputs.first; i < inputs.end; i++) {
        struct fetch *fetch = fetch_for(carrying, i);
        if (lacks_members(fetch) && is_worthwhile) {
            varint_append(&fetch->request, subset_size(carrying, inputs, fetch));
            buffer_append_span(&fetch->request, buffer_span(&names));
            fetch->argument = buffer_span(&fetch->request);
            fetch->view = CARRIAGE_SUBSET;
            fetch->is_due = true;
        } else if (lacks_members(fetch)) {
            want_whole(fetch);
        }
    }
    buffer_free(&names);
}

/* Continues an intersection or difference, whose result lies within its smallest or first input. */
static void continue_sets(struct carrying *carrying, struct inputs inputs, enum way way) {
    const struct fetch *bound = fetch_for(carrying, inputs.first);
    for (uint32_t i = inputs.first; way == WAY_INTERSECTION && i < inputs.end; i++) {
        const struct fetch *fetch = fetch_for(carrying, i);
        bound = fetch->members_count < bound->members_count ? fetch : bound;
    }
    if (bound->members_count == 0) {
        return; /* The result is empty or an error, and the stubs show which. */
    }
    bool has_large = false;
    for (uint32_t i = inputs.first; i < inputs.end; i++) {
        struct fetch *fetch = fetch_for(carrying, i);
        if (lacks_members(fetch) && fetch->members_count / LOOKUP_RATIO <= bound->members_count) {
            want_whole(fetch);
        }
        has_large |= lacks_members(fetch);
    }
    if (has_large && !bound->is_due) {
        want_subsets(carrying, inputs, bound);
    }
}

/* Whether the previews of JSON.MSET cannot show which error comes first. That is so if a failing
 * key is named again after another failing key. */
static bool has_ambiguous_error(const struct carrying *carrying, struct inputs inputs) {
    const struct fetch *first = NULL;
    bool has_other = false;
    for (uint32_t i = inputs.first; i < inputs.end; i++) {
        const struct fetch *fetch = fetch_for(carrying, i);
        if (fetch->error.length != 0) {
            first = first == NULL ? fetch : first;
            if (fetch == first && has_other) {
                return true;
            }
            has_other |= fetch != first;
        }
    }
    return false;
}

void narrowing_continue(struct carrying *carrying) {
    for (uint32_t index = 0; index < carrying->plan->commands_count; index++) {
        const enum way way = carrying->ways[index];
        const struct inputs inputs = inputs_of(carrying, index);
        if (way == WAY_INTERSECTION || way == WAY_DIFFERENCE) {
            continue_sets(carrying, inputs, way);
        } else if (way == WAY_IF_FREE && fetch_for(carrying, inputs.end - 1)->effects.length == 0) {
            want_whole(fetch_for(carrying, inputs.first));
        } else if (way == WAY_EACH_KEY && has_ambiguous_error(carrying, inputs)) {
            carrying->ways[index] = WAY_SCRATCH;
            for (uint32_t i = inputs.first; i < inputs.end; i++) {
                want_whole(fetch_for(carrying, i));
            }
        }
    }
}

/* ---- the final parts ---- */

/* Adds the command that has been previewed for a key to its shard's part, once. */
static void add_previewed(struct carrying *carrying, struct plan_command *planned,
                          struct fetch *fetch) {
    const struct scratch_key key = mentions_key(&carrying->mentions, fetch->key);
    struct plan_piece piece = {.part = plan_part_of_key(carrying->plan, key.database, key.key),
                               .database = key.database,
                               .writes = true,
                               .of = planned};
    struct span arg;
    for (struct span rest = fetch->argument; varint_read_span(&rest, &arg);) {
        piece.args_count++;
    }
    if (piece.args_count != 0) {
        struct reply *out = plan_add(carrying->plan, &piece);
        while (varint_read_span(&fetch->argument, &arg)) {
            reply_bulk(out, arg);
        }
    }
}

/* Stores the result of a preview at the command's destination, in the scratch. */
static void store_previewed(struct carrying *carrying, struct scratch *scratch, uint32_t index) {
    static const struct command_entry entry = {.command = &preview_store_command};
    const struct mentions *mentions = &carrying->mentions;
    struct plan_command *planned = &carrying->plan->commands[index];
    const uint32_t source = inputs_of(carrying, index).first;
    const uint32_t target = source == mentions->first[index] ? source + 1 : source - 1;
    struct span args[] = {planned->command.args[0],
                          planned->command.args[mentions->items[source].argument],
                          planned->command.args[mentions->items[target].argument],
                          span_of(&fetch_for(carrying, source)->event, 1)};
    const struct queued_command command = {.command = &entry, .args = args, .args_count = 4};
    scratch_run(scratch, &(struct scratch_run){.connection = carrying->plan->connection,
                                               .command = &command,
                                               .database = planned->database,
                                               .reply = &planned->fixed});
}

void narrowing_finish(struct carrying *carrying, struct scratch *scratch, uint32_t index) {
    struct plan_command *planned = &carrying->plan->commands[index];
    const struct inputs inputs = inputs_of(carrying, index);
    reply_clear(&planned->fixed);
    planned->merge = MERGE_FIXED;
    for (uint32_t i = inputs.first; i < inputs.end; i++) {
        const struct buffer *error = &fetch_for(carrying, i)->error;
        if (error->length != 0) {
            buffer_append_span(&planned->fixed.buffer, buffer_span(error));
            return;
        }
    }
    if (carrying->ways[index] == WAY_PREVIEW) {
        store_previewed(carrying, scratch, index);
        return;
    }
    planned->merge = MERGE_FIRST;
    for (uint32_t i = inputs.first; i < inputs.end; i++) {
        add_previewed(carrying, planned, fetch_for(carrying, i));
    }
}
