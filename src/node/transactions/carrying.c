#include "node/transactions/carrying.h"

#include "base/headroom.h"
#include "base/memory.h"
#include "node/transactions/narrowing.h"
#include "node/transactions/scratch.h"
#include "node/transactions/shard_clocks.h"
#include "node/worker/state/trackers.h"

#define NO_MEMORY "OOM there is not enough memory to copy the keys between shards"
#define AFTER_SCRIPT                                                                               \
    "CROSSSLOT A cross-shard command uses a key that is modified by a script or SWAPDB in the "    \
    "same transaction. Give the keys a common hash tag, or use an unsharded database"
#define HAS_TOTALS "CROSSSLOT MAXCOUNT and MAXSIZE need all streams on one shard"

/* Covers the headers of effects when cluster-copy-limit is small. */
#define OUTPUT_MARGIN_BYTES ((size_t)2 * 1024 * 1024)
/* A value that its items spell out takes at most this many times their size. */
#define MEMORY_PER_ITEM_MAX 64

/* ---- ways and views ---- */

/* The way of a command over several shards whose keys no earlier command has written. */
static enum way way_of(const struct plan_command *planned) {
    switch (row_of(planned)->cross_shard) {
    case CROSS_SHARD_FIRST_KEY:
        return WAY_FIRST_KEY;
    case CROSS_SHARD_STREAMS:
    case CROSS_SHARD_GROUP_STREAMS:
        return WAY_STREAMS;
    default:
        return WAY_SCRATCH;
    }
}

/* The view of its source that LMOVE or one of its kin needs. */
static void view_source_list(const struct plan_command *planned, struct fetch *fetch) {
    const struct queued_command *command = &planned->command;
    const bool is_left = command->args_count > 4 && span_is(command->args[3], "left");
    uint64_t count = 0;
    fetch->view = is_left ? CARRIAGE_FIRST : CARRIAGE_LAST;
    fetch->argument = span_of("1", 1);
    if (command->args_count > 7 &&
        number_parse_unsigned(command->args[command->args_count - 2], &count)) {
        fetch->argument = command->args[command->args_count - 2]; /* LMOVEM */
    }
}

/* Chooses the smallest view with which a command does the same as with the whole value. */
static void choose_view(const struct plan_command *planned, enum way way,
                        const struct mention *mention, struct fetch *fetch) {
    const struct queued_command *command = &planned->command;
    const bool moves_elements = has_strategy(planned, CROSS_SHARD_MOVE_ELEMENT) ||
                                has_strategy(planned, CROSS_SHARD_MOVE_ELEMENTS);
    if (way == WAY_STREAMS) {
        fetch->view = CARRIAGE_MARK;
        for (uint32_t i = 1;
             has_strategy(planned, CROSS_SHARD_GROUP_STREAMS) && i + 1 < mention->argument; i++) {
            if (fetch->group.bytes == NULL && span_is(command->args[i], "group")) {
                fetch->group = command->args[i + 1];
            }
        }
    } else if (moves_elements && mention->argument == 1) {
        view_source_list(planned, fetch);
    } else if (has_strategy(planned, CROSS_SHARD_MOVE_MEMBER)) {
        fetch->view = CARRIAGE_MEMBER;
        fetch->argument = command->args[3];
    } else if (way == WAY_FIRST_KEY || moves_elements || mention->is_replaced) {
        fetch->view = CARRIAGE_STUB;
    }
}

/* Whether a command before this one may have changed one of its keys. `written` is by key. */
static bool follows_write(const struct carrying *carrying, uint32_t command, const bool *written) {
    const struct mentions *mentions = &carrying->mentions;
    bool follows = false;
    for (uint32_t i = mentions->first[command]; i < mentions->first[command + 1]; i++) {
        follows |= written[mentions->items[i].key];
    }
    return follows;
}

/* Sets a fact of all keys that a command names. */
static void mark_keys(const struct carrying *carrying, uint32_t command, bool *facts) {
    const struct mentions *mentions = &carrying->mentions;
    for (uint32_t i = mentions->first[command]; i < mentions->first[command + 1]; i++) {
        facts[mentions->items[i].key] = true;
    }
}

/* Chooses the ways of the commands over several shards. One that follows a write of its keys must
 * see that write, which only the scratch can show. */
static void choose_own_ways(struct carrying *carrying) {
    const struct plan *plan = carrying->plan;
    bool *written = memory_alloc_zeroed(carrying->mentions.keys_count + 1);
    bool has_flushed = false;
    for (uint32_t i = 0; i < plan->commands_count; i++) {
        const struct plan_command *planned = &plan->commands[i];
        if (planned->merge == MERGE_CARRIES) {
            carrying->ways[i] =
                has_flushed || follows_write(carrying, i, written) ? WAY_SCRATCH : way_of(planned);
        }
        if (planned->merge != MERGE_FRONT && plan_may_write(plan, planned)) {
            mark_keys(carrying, i, written);
            has_flushed |= row_of(planned)->keys[0].flags == 0;
        }
    }
    memory_free(written);
}

/* Takes each write into the scratch that a later command there depends on. */
static void choose_earlier_ways(struct carrying *carrying) {
    struct plan *plan = carrying->plan;
    bool *needed = memory_alloc_zeroed(carrying->mentions.keys_count + 1);
    bool has_scratch = false;
    for (uint32_t i = plan->commands_count; i-- > 0;) {
        const struct plan_command *planned = &plan->commands[i];
        const struct command *row = row_of(planned);
        const bool has_keys = row->keys[0].flags != 0;
        if (has_scratch && planned->merge != MERGE_FRONT && plan_may_write(plan, planned) &&
            (!has_keys || carrying->finds_keys || follows_write(carrying, i, needed))) {
            carrying->ways[i] = has_keys ? WAY_SCRATCH : WAY_FLUSH;
            plan->error = row->session != NULL || (!has_keys && row->databases.first != 0)
                              ? AFTER_SCRIPT
                              : plan->error;
        }
        if (carrying->ways[i] == WAY_SCRATCH) {
            has_scratch = true;
            mark_keys(carrying, i, needed);
            carrying->finds_keys |=
                destination_finds_keys(plan->connection, planned->database, &planned->command);
        }
    }
    memory_free(needed);
}

/* Adds a fetch of the whole value, and returns it. */
static struct fetch *add_fetch(struct carrying *carrying, uint32_t key) {
    const struct fetch fetch = {
        .key = key, .view = CARRIAGE_WHOLE, .argument = span_of("", 0), .is_due = true};
    buffer_append(&carrying->fetches, &fetch, sizeof(fetch));
    return fetch_at(carrying, fetches_count(carrying) - 1);
}

/* Widens a view for one more command in the scratch. Moves that take their elements from one end of
 * a list need only so many elements. Any other mix needs the whole value. */
static void widen_view(const struct plan_command *planned, const struct mention *mention,
                       struct fetch *fetch) {
    fetch->is_only_moved &= has_strategy(planned, CROSS_SHARD_MOVE_ELEMENT);
    if (fetch->is_only_moved && mention->argument == 1) {
        struct fetch own = {.view = CARRIAGE_WHOLE};
        view_source_list(planned, &own);
        fetch->is_only_moved = fetch->pops_count == 0 || fetch->view == own.view;
        fetch->view = own.view;
        fetch->argument = own.argument;
        fetch->pops_count++;
    }
    if (!fetch->is_only_moved) {
        fetch->view = CARRIAGE_WHOLE;
    }
}

/* Lists what has to be fetched. A key that the scratch meets several times is fetched once. */
static void list_fetches(struct carrying *carrying) {
    const struct mentions *mentions = &carrying->mentions;
    uint32_t *in_scratch = memory_alloc_zeroed((mentions->keys_count + 1) * sizeof(*in_scratch));
    for (uint32_t command = 0; command < carrying->plan->commands_count; command++) {
        const struct plan_command *planned = &carrying->plan->commands[command];
        const enum way way = carrying->ways[command];
        for (uint32_t i = mentions->first[command];
             way >= WAY_SCRATCH && i < mentions->first[command + 1]; i++) {
            const struct mention *mention = &mentions->items[i];
            if (way == WAY_SCRATCH && in_scratch[mention->key] != 0) {
                carrying->fetch_of[i] = in_scratch[mention->key] - 1;
                struct fetch *earlier = fetch_at(carrying, carrying->fetch_of[i]);
                earlier->is_shared |= earlier->command != command;
                widen_view(planned, mention, earlier);
                continue;
            }
            carrying->fetch_of[i] = (uint32_t)fetches_count(carrying);
            struct fetch *fetch = add_fetch(carrying, mention->key);
            fetch->command = command;
            if (way != WAY_SCRATCH || !carrying->finds_keys) {
                choose_view(planned, way, mention, fetch);
                fetch->is_only_moved = has_strategy(planned, CROSS_SHARD_MOVE_ELEMENT);
                fetch->pops_count = fetch->is_only_moved && mention->argument == 1;
            }
            if (way == WAY_SCRATCH) {
                fetch->is_for_scratch = true;
                in_scratch[mention->key] = carrying->fetch_of[i] + 1;
                mentions->keys[mention->key].is_fetched = true;
            }
        }
    }
    memory_free(in_scratch);
}

/* ---- pins ---- */

/* Adds a command for PIN that names a key, and needs what the real command needs of the node. */
static void add_stand_in(struct plan *plan, const struct plan_command *planned,
                         const struct mention *mention, struct scratch_key key) {
    if (!mention->is_written) {
        plan_add_name(plan, key.database, key.key);
        return;
    }
    const bool grows = (row_of(planned)->flags & COMMAND_DENY_OOM) != 0;
    const bool is_added = grows || mention->is_replaced;
    struct reply *out =
        plan_add(plan, &(struct plan_piece){.part = plan_part_of_key(plan, key.database, key.key),
                                            .database = key.database,
                                            .args_count = grows ? 3 : 2,
                                            .writes = true});
    reply_bulk_string(out, grows ? "set" : is_added ? "persist" : "del");
    reply_bulk(out, key.key);
    if (grows) {
        reply_bulk_string(out, "");
    }
}

/* Adds a command for PIN that locks all slots of each shard. DBSIZE does that only in a sharded
 * database, such as that of the command that reads keys without naming them. */
static void lock_all_slots(struct plan *plan) {
    const struct plan_command *finder = plan->commands;
    while (!destination_finds_keys(plan->connection, finder->database, &finder->command)) {
        finder++;
        ASSERT(finder < plan->commands + plan->commands_count);
    }
    plan->needs_all_slots = true;
    for (uint32_t i = 0; i < plan->parts_count; i++) {
        const struct plan_piece piece = {
            .part = &plan->parts[i], .database = finder->database, .args_count = 1};
        reply_bulk_string(plan_add(plan, &piece), "dbsize");
    }
}

struct carrying *carrying_new(struct plan *plan) {
    struct carrying *carrying = memory_alloc_zeroed(sizeof(*carrying));
    struct mentions *mentions = &carrying->mentions;
    carrying->plan = plan;
    carrying->clocks = memory_alloc_zeroed((plan->parts_count + 1) * sizeof(*carrying->clocks));
    mentions_list(mentions, plan);
    carrying->ways = memory_alloc_zeroed(plan->commands_count * sizeof(*carrying->ways));
    carrying->fetch_of =
        memory_alloc_zeroed((mentions->first[plan->commands_count] + 1) * sizeof(uint32_t));
    choose_own_ways(carrying);
    choose_earlier_ways(carrying);
    list_fetches(carrying);
    narrowing_begin(carrying);
    for (uint32_t command = 0; command < plan->commands_count; command++) {
        const struct plan_command *planned = &plan->commands[command];
        for (uint32_t i = mentions->first[command];
             planned->merge == MERGE_CARRIES && i < mentions->first[command + 1]; i++) {
            add_stand_in(plan, planned, &mentions->items[i],
                         mentions_key(mentions, mentions->items[i].key));
        }
    }
    if (carrying->finds_keys) {
        lock_all_slots(plan);
    }
    return carrying;
}

void carrying_free(struct carrying *carrying) {
    if (carrying == NULL) {
        return;
    }
    for (size_t i = 0; i < fetches_count(carrying); i++) {
        buffer_free(&fetch_at(carrying, i)->effects);
        buffer_free(&fetch_at(carrying, i)->request);
        buffer_free(&fetch_at(carrying, i)->error);
    }
    mentions_free(&carrying->mentions);
    buffer_free(&carrying->fetches);
    buffer_free(&carrying->marks);
    buffer_free(&carrying->items);
    buffer_free(&carrying->items_key);
    memory_free(carrying->clocks);
    memory_free(carrying->ways);
    memory_free(carrying->fetch_of);
    memory_free(carrying);
}

/* ---- looks ---- */

/* Whether any view has yet to be fetched. */
static bool needs_look(const struct carrying *carrying) {
    for (size_t i = 0; i < fetches_count(carrying); i++) {
        if (fetch_at(carrying, i)->is_due) {
            return true;
        }
    }
    return false;
}

/* Returns cluster-copy-limit. */
static uint64_t copy_limit(const struct carrying *carrying) {
    return (uint64_t)carrying->plan->connection->home->node->options->cluster_copy_limit;
}

/* Whether the view counts toward cluster-copy-limit. The others have at most one element. */
static bool is_limited(const struct fetch *fetch) {
    if (fetch->view == CARRIAGE_FIRST || fetch->view == CARRIAGE_LAST) {
        return fetch->pops_count > 1 || !span_is(fetch->argument, "1");
    }
    return fetch->view == CARRIAGE_WHOLE || fetch->view == CARRIAGE_SUBSET ||
           fetch->view == CARRIAGE_PREVIEW || fetch->view == CARRIAGE_PROBE;
}

/* Chooses the views of the next look and the limit for each, so that the look cannot bring more
 * than twice cluster-copy-limit.
 *
 * If the request is within the limit, at most half of its views exceed an equal share. So the share
 * can double for the next look, and N views need about log2(N) looks at worst. */
static void share_limit(struct carrying *carrying) {
    const uint64_t limit = copy_limit(carrying);
    uint64_t count = 0;
    for (size_t i = 0; i < fetches_count(carrying); i++) {
        count += fetch_at(carrying, i)->is_due && is_limited(fetch_at(carrying, i));
    }
    const uint64_t least = carrying->was_share_small ? 2 * carrying->share_bytes + 1 : 0;
    uint64_t share = count == 0 ? limit : 2 * limit / count;
    share = share > least ? share : least;
    carrying->share_bytes = share < limit ? share : limit;
    carrying->was_share_small = false;
    uint64_t left = 2 * limit;
    for (size_t i = 0; i < fetches_count(carrying); i++) {
        struct fetch *fetch = fetch_at(carrying, i);
        const uint64_t bytes = is_limited(fetch) ? carrying->share_bytes : 0;
        fetch->is_asked = fetch->is_due && bytes <= left;
        left -= fetch->is_asked ? bytes : 0;
    }
}

/* Makes the parts of a look at views that are due. */
static void ask(struct carrying *carrying) {
    struct plan *plan = carrying->plan;
    share_limit(carrying);
    plan_clear_parts(plan);
    carrying->has_looked = true;
    for (size_t i = 0; i < fetches_count(carrying); i++) {
        const struct fetch *fetch = fetch_at(carrying, i);
        if (!fetch->is_asked) {
            continue;
        }
        const struct scratch_key key = mentions_key(&carrying->mentions, fetch->key);
        struct plan_piece piece = {.part = plan_part_of_key(plan, key.database, key.key),
                                   .database = key.database,
                                   .args_count = 5,
                                   .is_taken = true};
        if (fetch->is_for_scratch) {
            shard_clocks_ask(carrying, key);
        }
        const char view = (char)fetch->view;
        struct reply *out = plan_add(plan, &piece);
        reply_bulk_string(out, CARRIAGE_FETCH);
        reply_bulk(out, key.key);
        reply_bulk(out, span_of(&view, 1));
        if (fetch->pops_count > 1) {
            reply_bulk_integer(out, fetch->pops_count);
        } else {
            reply_bulk(out, fetch->argument);
        }
        reply_bulk_integer(out, (int64_t)carrying->share_bytes);
        if (fetch->group.bytes != NULL) {
            piece.args_count = 6;
            out = plan_add(plan, &piece);
            reply_bulk_string(out, "xpending");
            reply_bulk(out, key.key);
            reply_bulk(out, fetch->group);
            reply_bulk_string(out, "-");
            reply_bulk_string(out, "+");
            reply_bulk_string(out, "0");
        }
    }
}

/* Keeps what the look has brought. A view that exceeded its share stays due. Returns false if the
 * request exceeds cluster-copy-limit. */
static bool take_answers(struct carrying *carrying) {
    struct plan *plan = carrying->plan;
    bool is_whole = true;
    size_t bytes = 0;
    for (size_t i = 0; i < fetches_count(carrying); i++) {
        struct fetch *fetch = fetch_at(carrying, i);
        if (fetch->is_asked) {
            const struct scratch_key key = mentions_key(&carrying->mentions, fetch->key);
            struct plan_part *part = plan_part_of_key(plan, key.database, key.key);
            if (fetch->is_for_scratch) {
                shard_clocks_take(carrying, key);
            }
            buffer_clear(&fetch->effects);
            fetch->is_due = plan_take_string(part, &fetch->effects) != '$';
            carrying->was_share_small |= fetch->is_due;
            is_whole &= fetch->is_due ? carrying->share_bytes < copy_limit(carrying)
                                      : narrowing_take_header(fetch);
            fetch->lacks_group = fetch->group.bytes != NULL && plan_take_string(part, NULL) == '-';
        }
        if (!fetch->is_due && is_limited(fetch)) {
            bytes += fetch->effects.length;
        }
    }
    return is_whole && bytes <= copy_limit(carrying);
}

/* ---- the final parts ---- */

/* Adds carry-apply for the items that have been collected. */
static void flush_items(struct carrying *carrying) {
    const struct span key = buffer_span(&carrying->items_key);
    if (carrying->items.length == 0) {
        return;
    }
    struct plan_part *part = plan_part_of_key(carrying->plan, carrying->items_database, key);
    struct reply *out =
        plan_add(carrying->plan, &(struct plan_piece){.part = part,
                                                      .database = carrying->items_database,
                                                      .args_count = 3,
                                                      .writes = carrying->items_write});
    reply_bulk_string(out, CARRIAGE_APPLY);
    reply_bulk(out, key);
    reply_bulk(out, buffer_span(&carrying->items));
    buffer_clear(&carrying->items);
    carrying->items_write = false;
}

/* Collects an item of the scratch. */
static void take_item(void *context, struct scratch_key key, struct span item, bool writes) {
    struct carrying *carrying = context;
    if (key.database != carrying->items_database ||
        !span_equal(key.key, buffer_span(&carrying->items_key))) {
        flush_items(carrying);
        buffer_clear(&carrying->items_key);
        buffer_append_span(&carrying->items_key, key.key);
        carrying->items_database = key.database;
    }
    buffer_append_span(&carrying->items, item);
    carrying->items_write |= writes;
    carrying->output_bytes += item.length;
}

void carrying_add_view(struct plan *plan, struct scratch_key key, char view, bool is_taken) {
    struct reply *out =
        plan_add(plan, &(struct plan_piece){.part = plan_part_of_key(plan, key.database, key.key),
                                            .database = key.database,
                                            .args_count = 5,
                                            .is_taken = is_taken});
    reply_bulk_string(out, CARRIAGE_FETCH);
    reply_bulk(out, key.key);
    reply_bulk(out, span_of(&view, 1));
    reply_bulk_string(out, "");
    reply_bulk_integer(out, 0);
}

/* A command in the scratch has looked a key up. One that has not been fetched needs another
 * look. */
static void take_read(void *context, struct scratch_key key) {
    struct carrying *carrying = context;
    if (carrying->tracks_reads) {
        /* The look tracks nothing, because the transaction may write the key before this read. */
        carrying_add_view(carrying->plan, key, CARRIAGE_TRACK, false);
    }
    if (!carrying->finds_keys) {
        return;
    }
    const uint32_t index = mentions_add_key(&carrying->mentions, key);
    if (!carrying->mentions.keys[index].is_fetched) {
        carrying->mentions.keys[index].is_fetched = true;
        add_fetch(carrying, index)->is_for_scratch = true;
    }
}

/* Adds the command with one key in the place of all its keys: the first one that exists. */
static void add_on_first_key(struct carrying *carrying, uint32_t index) {
    const struct mentions *mentions = &carrying->mentions;
    struct plan_command *planned = &carrying->plan->commands[index];
    const struct queued_command *command = &planned->command;
    const struct mention *first = &mentions->items[mentions->first[index]];
    const uint32_t count = mentions->first[index + 1] - mentions->first[index];
    uint32_t chosen = 0;
    while (
        chosen + 1 < count &&
        fetch_at(carrying, carrying->fetch_of[mentions->first[index] + chosen])->effects.length ==
            0) {
        chosen++;
    }
    const struct span key = command->args[first[chosen].argument];
    planned->merge = MERGE_FIRST;
    struct reply *out = plan_add(
        carrying->plan,
        &(struct plan_piece){.part = plan_part_of_key(carrying->plan, planned->database, key),
                             .database = planned->database,
                             .args_count = command->args_count,
                             .writes = true,
                             .of = planned});
    for (uint32_t i = 0; i < command->args_count; i++) {
        reply_bulk(out,
                   i >= first->argument && i < first->argument + count ? key : command->args[i]);
    }
}

/* Adds XREAD or XREADGROUP for one of its streams, after this id. */
static void add_on_stream(struct plan *plan, struct plan_command *planned, uint32_t first_key,
                          struct span key, struct span id) {
    struct reply *out =
        plan_add(plan, &(struct plan_piece){.part = plan_part_of_key(plan, planned->database, key),
                                            .database = planned->database,
                                            .args_count = first_key + 2,
                                            .writes = plan_may_write(plan, planned),
                                            .of = planned});
    for (uint32_t i = 0; i < first_key; i++) {
        reply_bulk(out, planned->command.args[i]);
        if (i > 0 && i + 2 < first_key && !span_is(planned->command.args[i - 1], "group") &&
            (span_is(planned->command.args[i], "maxcount") ||
             span_is(planned->command.args[i], "maxsize"))) {
            plan->error = HAS_TOTALS;
        }
    }
    reply_bulk(out, key);
    reply_bulk(out, id);
}

/* Whether XREADGROUP takes the id. It answers any other one with an error. */
static bool is_id_of_group(struct span id) {
    const char *dash = memchr(id.bytes, '-', id.length);
    const size_t first_length = dash == NULL ? id.length : (size_t)(dash - id.bytes);
    uint64_t number = 0;
    return span_is(id, ">") ||
           (number_parse_unsigned(span_of(id.bytes, first_length), &number) &&
            (dash == NULL ||
             number_parse_unsigned(span_of(dash + 1, id.length - first_length - 1), &number)));
}

/* Adds the command for each stream alone. If one stream is going to answer with an error, only that
 * one is asked, so that XREADGROUP takes nothing from the others. */
static void add_on_streams(struct carrying *carrying, uint32_t index) {
    const struct mentions *mentions = &carrying->mentions;
    struct plan_command *planned = &carrying->plan->commands[index];
    const struct span *args = planned->command.args;
    const uint32_t count = mentions->first[index + 1] - mentions->first[index];
    const uint32_t first_key = mentions->items[mentions->first[index]].argument;
    const bool is_of_group = has_strategy(planned, CROSS_SHARD_GROUP_STREAMS);
    struct span first_marks = carrying->first_marks;
    planned->merge = MERGE_STREAMS;
    buffer_clear(&carrying->marks);
    for (uint32_t i = 0; i < count; i++) {
        const struct fetch *fetch =
            fetch_at(carrying, carrying->fetch_of[mentions->first[index] + i]);
        buffer_append_span(&carrying->marks, buffer_span(&fetch->effects));
        buffer_append_byte(&carrying->marks, '\0');
        if (fetch->lacks_group || (is_of_group && !is_id_of_group(args[first_key + count + i]))) {
            add_on_stream(carrying->plan, planned, first_key, args[first_key + i],
                          args[first_key + count + i]);
            return;
        }
    }
    for (uint32_t i = 0; i < count; i++) {
        struct span id = args[first_key + count + i];
        struct span first_mark;
        if (span_take_until(&first_marks, '\0', &first_mark)) {
            id = span_is(id, "$") || span_is(id, "+") ? first_mark : id;
        }
        add_on_stream(carrying->plan, planned, first_key, args[first_key + i], id);
    }
}

/* Returns how many bytes the commands in the scratch may produce. A transaction can multiply one
 * fetched value, for example by copying it to many keys. */
static size_t output_bytes_max(const struct carrying *carrying) {
    size_t bytes = copy_limit(carrying) + OUTPUT_MARGIN_BYTES;
    for (size_t i = 0; i < fetches_count(carrying); i++) {
        bytes += is_limited(fetch_at(carrying, i)) ? 0 : fetch_at(carrying, i)->effects.length;
    }
    for (uint32_t i = 0; i < carrying->plan->commands_count; i++) {
        bytes += queued_command_bytes(&carrying->plan->commands[i].command);
    }
    return 2 * bytes;
}

/* Runs a command in the scratch. Sets plan.error if its result is too large. */
static void run_in_scratch(struct carrying *carrying, struct scratch *scratch,
                           struct plan_command *planned, size_t bytes_max) {
    struct plan *plan = carrying->plan;
    const size_t before = scratch_bytes(scratch);
    const size_t output_before = carrying->output_bytes;
    reply_clear(&planned->fixed);
    planned->merge = MERGE_FIXED;
    carrying->tracks_reads =
        tracker_if_on(plan->connection) != NULL && (row_of(planned)->flags & COMMAND_READONLY) != 0;
    if (!scratch_run(scratch, &(struct scratch_run){.connection = plan->connection,
                                                    .command = &planned->command,
                                                    .database = planned->database,
                                                    .reply = &planned->fixed,
                                                    .result_bytes_max = bytes_max})) {
        plan->error =
            headroom_fits(bytes_max) && !planned->fixed.is_cut ? CARRIAGE_TOO_LARGE : NO_MEMORY;
    }
    flush_items(carrying);
    /* SETRANGE and SETBIT make a large value from a small item. */
    const size_t growth = scratch_bytes(scratch) > before ? scratch_bytes(scratch) - before : 0;
    if (growth / MEMORY_PER_ITEM_MAX > carrying->output_bytes - output_before) {
        carrying->output_bytes += growth;
    }
}

/* Makes the parts, with the views that are there. May set plan.error. Returns false if the views
 * cannot be loaded. */
static bool make_parts(struct carrying *carrying) {
    struct plan *plan = carrying->plan;
    struct scratch *scratch = scratch_begin(
        plan->connection->home, &(struct scratch_listener){carrying, take_item, take_read});
    const size_t bytes_max = output_bytes_max(carrying);
    size_t replies_bytes = 0;
    bool is_loaded = true;
    carrying->output_bytes = 0;
    plan_clear_parts(plan);
    for (size_t i = 0; i < fetches_count(carrying) && is_loaded; i++) {
        const struct fetch *fetch = fetch_at(carrying, i);
        is_loaded = !fetch->is_for_scratch || scratch_load(scratch, buffer_span(&fetch->effects));
    }
    for (uint32_t i = 0; i < plan->commands_count && is_loaded && plan->error == NULL; i++) {
        struct plan_command *planned = &plan->commands[i];
        const enum way way = carrying->ways[i];
        if (way == WAY_SCRATCH || way == WAY_FLUSH || way == WAY_INTERSECTION ||
            way == WAY_DIFFERENCE || way == WAY_IF_FREE) {
            if (carrying->output_bytes > bytes_max || !headroom_fits(replies_bytes)) {
                plan->error = carrying->output_bytes > bytes_max ? CARRIAGE_TOO_LARGE : NO_MEMORY;
                break;
            }
            shard_clocks_apply(carrying, scratch, i);
            run_in_scratch(carrying, scratch, planned, bytes_max);
            replies_bytes += reply_own_bytes(&planned->fixed);
        }
        if (way == WAY_FIRST_KEY) {
            add_on_first_key(carrying, i);
        } else if (way == WAY_STREAMS) {
            add_on_streams(carrying, i);
        } else if (way == WAY_PREVIEW || way == WAY_EACH_KEY) {
            carrying->tracks_reads = false;
            shard_clocks_apply(carrying, scratch, i);
            narrowing_finish(carrying, scratch, i);
            flush_items(carrying);
        } else if (way == WAY_CUT || way == WAY_FLUSH) {
            plan_cut(plan, planned);
        }
    }
    scratch_end(scratch);
    return is_loaded;
}

/* Whether the available memory holds two more copies of the answers to the last look, and one of
 * the earlier views: an answer is kept as a view, and all views are loaded into the scratch. */
static bool has_memory_for_answers(const struct carrying *carrying) {
    size_t bytes = 0;
    for (uint32_t i = 0; i < carrying->plan->parts_count; i++) {
        bytes += 2 * reply_bytes(&carrying->plan->parts[i].answers);
    }
    for (size_t i = 0; i < fetches_count(carrying); i++) {
        bytes += fetch_at(carrying, i)->effects.length;
    }
    return headroom_has_pages(bytes);
}

enum carrying_outcome carrying_step(struct carrying *carrying) {
    struct plan *plan = carrying->plan;
    if (carrying->has_looked) {
        if (!has_memory_for_answers(carrying)) {
            plan->error = NO_MEMORY;
            return CARRYING_REFUSES;
        }
        if (!take_answers(carrying)) {
            plan->error = CARRIAGE_TOO_LARGE;
            return CARRYING_REFUSES;
        }
        if (!needs_look(carrying)) {
            narrowing_continue(carrying);
        }
    }
    if (!needs_look(carrying) && !make_parts(carrying)) {
        plan->error = NO_MEMORY;
    }
    if (plan->error != NULL) {
        return CARRYING_REFUSES;
    }
    if (!needs_look(carrying)) {
        return CARRYING_IS_DONE;
    }
    ask(carrying);
    return CARRYING_LOOKS;
}

struct span carrying_marks(const struct carrying *carrying) {
    return buffer_span(&carrying->marks);
}

void carrying_set_first_marks(struct carrying *carrying, struct span marks) {
    carrying->first_marks = marks;
}
