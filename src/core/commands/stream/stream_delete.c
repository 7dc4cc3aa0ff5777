#include "core/commands/stream/stream.h"

#include "base/memory.h"

/* ---- deleting ---- */

bool stream_is_needed(const struct stream_value *stream, struct stream_id id) {
    struct pending pending;
    for (uint32_t i = 0; i < stream_group_count(stream); i++) {
        const struct stream_group *group = stream_group_at(stream, i);
        if (stream_id_compare(group->last_id, id) < 0 ||
            pending_find(&group->pending, id, &pending)) {
            return true;
        }
    }
    return false;
}

/* Takes the id off all pending lists. */
static void drop_references(struct call *call, struct place *place, struct stream_id id) {
    const struct stream_value *stream = stream_at_place(place);
    for (uint32_t i = 0; i < stream_group_count(stream); i++) {
        struct stream_effect_ids ids = {.bytes = BUFFER_EMPTY};
        struct pending pending;
        if (pending_find(&stream_group_at(stream, i)->pending, id, &pending)) {
            stream_effect_ids_add(&ids, id);
            stream_emit_acknowledge(call, place, group_name(stream_group_at(stream, i)), &ids);
        }
    }
}

/* Deletes the entry with this id. With REFERENCES_ACKED an id that a group still needs is refused,
 * even if its entry is gone. */
enum stream_deletion stream_run_delete(struct call *call, struct place *place, struct stream_id id,
                                       enum stream_references references) {
    const struct stream_value *stream = stream_at_place(place);
    bool is_there = entries_has(&stream->entries, id);
    if (references == REFERENCES_ACKED && stream_is_needed(stream, id)) {
        return DELETION_REFUSED;
    }
    if (references == REFERENCES_DELETED) {
        drop_references(call, place, id);
    }
    if (!is_there) {
        return DELETION_MISSING;
    }
    char bytes[STREAM_ID_BYTES_MAX];
    call_emit(call, place,
              &(struct effect){.kind = EFFECT_STREAM_DELETE, .field = stream_effect_id(bytes, id)});
    return DELETION_DONE;
}

/* All ids are read before anything is deleted. False: the reply says that one is no id. */
static bool check_ids(struct call *call, uint32_t first, uint32_t count) {
    struct stream_id id;
    for (uint32_t i = first; i < first + count; i++) {
        if (!stream_argument_id(call, i, 0, &id)) {
            return false;
        }
    }
    return true;
}

static void xdel(struct call *call) {
    struct place place;
    int64_t deleted = 0;
    if (!call_write_typed(call, call->args[1], VALUE_STREAM, &place)) {
        return;
    }
    if (place.cell == NULL) {
        reply_integer(call->reply, 0);
        return;
    }
    if (!check_ids(call, 2, call->args_count - 2)) {
        return;
    }
    for (uint32_t i = 2; i < call->args_count; i++) {
        struct stream_id id;
        stream_parse_id(call->args[i], 0, &id);
        deleted += stream_run_delete(call, &place, id, REFERENCES_KEPT) == DELETION_DONE;
    }
    if (deleted > 0) {
        call_notify(call, EVENT_XDEL_ID, place.key);
    }
    reply_integer(call->reply, deleted);
}

/* ---- XDELEX, XACKDEL ---- */

struct ids {
    uint32_t first; /* argument */
    uint32_t count;
    enum stream_references references;
};

/* [KEEPREF|DELREF|ACKED] IDS numids id ..., in any order, from argument i on. The ids themselves
 * are not read. False: the reply says what is wrong. */
static bool parse_ids(struct call *call, uint32_t i, struct ids *ids) {
    *ids = (struct ids){.references = REFERENCES_KEPT};
    for (; i < call->args_count; i++) {
        int64_t count;
        if (stream_parse_references(call->args[i], &ids->references)) {
            continue;
        }
        if (!span_is(call->args[i], "ids") || ids->count != 0 || i + 1 == call->args_count) {
            call_reply_syntax_error(call);
            return false;
        }
        if (!call_integer(call, i + 1, &count, "ERR Number of IDs must be a positive integer")) {
            return false;
        }
        if (count <= 0) {
            reply_error(call->reply, "ERR Number of IDs must be a positive integer");
            return false;
        }
        if (count > call->args_count - i - 2) {
            reply_error(call->reply,
                        "ERR The `numids` parameter must match the number of arguments");
            return false;
        }
        ids->first = i + 2;
        ids->count = (uint32_t)count;
        i += 1 + ids->count;
    }
    if (ids->count == 0) {
        reply_error(call->reply, "ERR IDS option is required");
    }
    return ids->count != 0;
}

/* Acknowledges the id in the group. Returns false if the id was not pending there. */
static bool acknowledge(struct call *call, struct place *place, struct stream_id id,
                        const struct stream_group *group) {
    struct stream_effect_ids acknowledged = {.bytes = BUFFER_EMPTY};
    struct pending pending;
    if (!pending_find(&group->pending, id, &pending)) {
        return false;
    }
    stream_effect_ids_add(&acknowledged, id);
    stream_emit_acknowledge(call, place, group_name(group), &acknowledged);
    return true;
}

/* Deletes the ids, and replies with one number for each. With a group (XACKDEL), only its pending
 * ids are deleted, and an acknowledged id counts as deleted even if its entry was gone before. */
static void delete_ids(struct call *call, struct place *place, const struct ids *ids,
                       const struct stream_group *group) {
    bool is_deleted = false;
    if (!check_ids(call, ids->first, ids->count)) {
        return;
    }
    reply_array(call->reply, ids->count);
    for (uint32_t i = 0; i < ids->count; i++) {
        struct stream_id id;
        stream_parse_id(call->args[ids->first + i], 0, &id);
        if (group != NULL && !acknowledge(call, place, id, group)) {
            reply_integer(call->reply, DELETION_MISSING);
            continue;
        }
        enum stream_deletion deletion = stream_run_delete(call, place, id, ids->references);
        is_deleted |= deletion == DELETION_DONE;
        reply_integer(call->reply,
                      group != NULL && deletion == DELETION_MISSING ? DELETION_DONE : deletion);
    }
    if (is_deleted) {
        call_notify(call, EVENT_XDEL_ID, place->key);
    }
}

static void reply_missing(struct call *call, uint32_t count) {
    reply_array(call->reply, count);
    for (uint32_t i = 0; i < count; i++) {
        reply_integer(call->reply, DELETION_MISSING);
    }
}

static void xdelex(struct call *call) {
    struct place place;
    struct ids ids;
    if (!call_write_typed(call, call->args[1], VALUE_STREAM, &place) || !parse_ids(call, 2, &ids)) {
        return;
    }
    if (place.cell == NULL) {
        reply_missing(call, ids.count);
    } else {
        delete_ids(call, &place, &ids, NULL);
    }
}

static void xackdel(struct call *call) {
    struct place place;
    struct ids ids;
    if (!call_write_typed(call, call->args[1], VALUE_STREAM, &place) || !parse_ids(call, 3, &ids)) {
        return;
    }
    const struct stream_value *stream = stream_at_place(&place);
    const struct stream_group *group =
        stream == NULL ? NULL : stream_find_group(stream, call->args[2]);
    if (group == NULL) {
        reply_missing(call, ids.count);
    } else {
        delete_ids(call, &place, &ids, group);
    }
}

/* ---- rows ---- */

const struct command stream_delete_commands[] = {
    {
        .name = "xackdel",
        .arity = -6,
        .flags = COMMAND_WRITE | COMMAND_FAST,
        .rules = RULE_DELETES,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_UPDATE | KEY_DELETE),
        .run = xackdel,
        .group = "stream",
        .since = "8.2.0",
        .complexity = "O(1) for each id.",
        .summary = "Acknowledges entries in a consumer group, and deletes them from the stream.",
        .syntax =
            "key group [condition=KEEPREF|DELREF|ACKED] <ids=IDS numids(integer) id [id ...]>",
    },
    {
        .name = "xdel",
        .arity = -3,
        .flags = COMMAND_WRITE | COMMAND_FAST,
        .rules = RULE_DELETES,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_DELETE),
        .run = xdel,
        .group = "stream",
        .since = "5.0.0",
        .complexity = "O(1) for each id, however long the stream is.",
        .summary = "Deletes stream entries and returns how many were deleted.",
        .syntax = "key id [id ...]",
    },
    {
        .name = "xdelex",
        .arity = -5,
        .flags = COMMAND_WRITE | COMMAND_FAST,
        .rules = RULE_DELETES,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_DELETE),
        .run = xdelex,
        .group = "stream",
        .since = "8.2.0",
        .complexity = "O(1) for each id, however long the stream is.",
        .summary =
            "Deletes stream entries, with control over their references in pending entry lists.",
        .syntax = "key [condition=KEEPREF|DELREF|ACKED] <ids=IDS numids(integer) id [id ...]>",
    },
    {.name = NULL},
};
