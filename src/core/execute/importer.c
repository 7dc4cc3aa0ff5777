#include "core/execute/importer.h"

#include "base/bytes.h"
#include "base/logger.h"
#include "base/logger_style.h"
#include "base/memory.h"
#include "base/numbers.h"
#include "core/commands/catalog_changes.h"
#include "core/execute/command_outline.h"
#include "core/store/access.h"
#include "core/store/json/json_import.h"
#include "core/store/payload/dump_footer.h"
#include "core/store/payload/value_codec.h"
#include "core/store/slot_memory.h"

#include <stdio.h>

/* Shows as much of a key or command as helps to find it. */
#define SHOWN_BYTES_MAX 64
#define UNKNOWN_COMMAND "this version does not support the command"
/* The first major version of Redis with DIALECT_REDIS. */
#define REDIS_WITH_JSON 8

void importer_init(struct importer *importer, const struct importer_plan *plan) {
    *importer = (struct importer){
        .environment = plan->environment,
        .commands = plan->commands,
        .scripts = plan->scripts,
        .room = plan->room,
        .now_ms = plan->now_ms,
        .keeps_expired = plan->keeps_expired,
        .creates_indexes = plan->creates_indexes,
        .skipped = plan->skipped,
        .dialect = DIALECT_OLDER_REDIS,
        .reason = IMPORT_FAILED,
        .restore = command_table_row(plan->commands, "restore"),
    };
    reply_init(&importer->reply, 2);
}

void importer_free(struct importer *importer) {
    reply_free(&importer->reply);
}

static void make_room(const struct importer *importer) {
    if (importer->room.make != NULL) {
        importer->room.make(importer->room.context);
    }
}

/* ---- reports ---- */

static void report_text(struct buffer *report, struct span text) {
    for (size_t i = 0; i < text.length && i < SHOWN_BYTES_MAX; i++) {
        char byte = text.bytes[i];
        buffer_append_byte(report, byte >= ' ' && byte <= '~' ? byte : '?');
    }
}

/* The report is 'key "name" in database 3: ' and the reason. INFO finds the name by this form, in
 * order to hide it (node/replication/replication_info.c). */
struct refusal {
    enum import_status status;
    const char *reason;
};

static bool refuse_key(struct importer *importer, const struct rdb_key *key, struct refusal refusal,
                       struct buffer *report) {
    buffer_append_string(report, "key \"");
    report_text(report, log_user_data(key->key));
    buffer_format(report, "\" in database %u: %s", key->database, refusal.reason);
    importer->reason = refusal.status;
    return false;
}

/* 'command "LPUSH" on key "jobs" in database 3: '. The first argument of nearly all commands that
 * are not known here is a key. */
static void report_command(struct importer *importer, const struct aof_command *command,
                           struct buffer *report) {
    const struct command_entry *container;
    const struct command_entry *entry =
        command_table_resolve(importer->commands, command->args, command->args_count, &container);
    uint32_t key = entry == NULL || entry->command->keys[0].begin <= 0
                       ? 1
                       : (uint32_t)entry->command->keys[0].begin;
    buffer_append_string(report, "command \"");
    report_text(report, command->args[0]);
    if (key < command->args_count) {
        buffer_append_string(report, "\" on key \"");
        report_text(report, log_user_data(command->args[key]));
    }
    buffer_format(report, "\" in database %u: ", command->database);
}

static bool refuse_command(struct importer *importer, const struct aof_command *command,
                           const char *reason, struct buffer *report) {
    report_command(importer, command, report);
    buffer_append_string(report, reason);
    importer->reason = IMPORT_REFUSED;
    return false;
}

/* Counts a command that failed during the import. Only the first error text is kept. */
static void note_failure(struct importer *importer, const char *subject, struct span error) {
    struct import_result *result = &importer->result;
    if (result->failed_commands++ == 0) {
        snprintf(result->failure, sizeof(result->failure), "%s%.*s", subject, (int)error.length,
                 error.bytes);
    }
}

void importer_log_left_out(unsigned left_out) {
    for (unsigned bit = 1; bit != 0 && bit <= left_out; bit <<= 1) {
        if ((left_out & bit) != 0) {
            log_notice("%s", left_out_text(bit));
        }
    }
}

/* ---- keys ---- */

/* Returns the key's access data from the file, if the policy can use it. */
static int64_t access_of(const struct store *store, const struct rdb_key *key) {
    enum maxmemory_policy policy = store->options->maxmemory_policy;
    if ((maxmemory_policy_is_lfu(policy) || maxmemory_policy_is_adaptive(policy)) &&
        key->frequency != RDB_NO_ACCESS) {
        return store_access_frequency(store, (uint8_t)key->frequency);
    }
    if (!maxmemory_policy_is_lfu(policy) && key->idle_seconds != RDB_NO_ACCESS) {
        return store_access_idle(store, (uint64_t)key->idle_seconds);
    }
    return VALUE_ACCESS_NEW;
}

static void emit_key(struct importer *importer, const struct rdb_key *key, struct place *place,
                     struct value_content *content) {
    struct call call = {
        .environment = importer->environment,
        .command = importer->restore,
        .args = &key->key,
        .args_count = 1,
        .database = key->database,
        .reply = &importer->reply,
    };
    call_emit(&call, place,
              &(struct effect){
                  .kind = EFFECT_VALUE_RESTORE,
                  .value = key->payload,
                  .content = content,
                  .number = access_of(place->store, key),
                  .expiry_ms = key->expiry_ms,
              });
    importer->result.keys++;
}

/* Looks a key up, whether or not it has expired. */
static void find_key(const struct importer *importer, uint32_t database, struct span key,
                     struct place *place) {
    *place = (struct place){.key = key, .database = database, .slot = slot_of_key(key)};
    place->store = keyspace_store(importer->environment->keyspace, place->slot);
    place->hash = store_hash(place->store, key);
    place_find(place);
}

/* Decodes the key's value, and puts the key into its store. */
static bool take_key(struct importer *importer, const struct rdb_key *key, struct buffer *report) {
    struct place place;
    find_key(importer, key->database, key->key, &place);
    if (place.cell != NULL) {
        return refuse_key(importer, key, (struct refusal){IMPORT_DAMAGED, "duplicate key"}, report);
    }
    struct value_content content;
    store_charge(place.store, place.slot);
    switch (value_decode(place.store, key->payload, &content)) {
    case VALUE_DECODED:
        if (content.is_rounded) {
            json_import_warn_rounded(key->key, key->database);
        }
        emit_key(importer, key, &place, &content);
        make_room(importer);
        return true;
    case VALUE_EMPTY:
        importer->result.empty_keys++;
        return true;
    case VALUE_NO_MEMORY:
        return refuse_key(importer, key,
                          (struct refusal){IMPORT_FAILED, "not enough memory for the value"},
                          report);
    default:
        refuse_key(importer, key, (struct refusal){IMPORT_DAMAGED, ""}, report);
        if (!json_import_explain(key->payload, report)) {
            buffer_append_string(report, "the value is corrupt");
        }
        return false;
    }
}

bool importer_key(struct importer *importer, const struct rdb_key *key, struct buffer *report) {
    if (key->database >= importer->environment->keyspace->database_count) {
        return refuse_key(importer, key,
                          (struct refusal){IMPORT_REFUSED, "database index is out of range"},
                          report);
    }
    if (key->key.length > ENTRY_KEY_BYTES_MAX) {
        return refuse_key(importer, key,
                          (struct refusal){IMPORT_REFUSED, "the key name is too long"}, report);
    }
    bool is_expired = key->expiry_ms != ENTRY_NO_EXPIRY && key->expiry_ms <= importer->now_ms;
    if (is_expired && !importer->keeps_expired) {
        importer->result.expired_keys++;
        return true;
    }
    return take_key(importer, key, report);
}

/* ---- auxiliary fields ---- */

/* Adds the definitions of search indexes in a serialized catalog. */
static void take_definitions(struct importer *importer, struct span serialized) {
    struct call call = {.environment = importer->environment, .command = importer->restore};
    if (!catalog_is_valid(serialized)) {
        note_failure(importer, "search indexes: ", span_of_string("the definitions are corrupt"));
        return;
    }
    for (struct catalog_item item; catalog_read(&serialized, &item);) {
        if (item.database < importer->environment->keyspace->database_count) {
            catalog_emit(&call, &item);
        } else {
            note_failure(importer,
                         "search index: ", span_of_string("database index is out of range"));
        }
    }
}

void importer_field(struct importer *importer, struct span name, struct span value) {
    if (span_is(name, CATALOG_RDB_FIELD)) {
        take_definitions(importer, value);
    } else if (span_is(name, "valkey-ver")) {
        importer->dialect = DIALECT_VALKEY;
    } else if (span_is(name, "redis-ver") && value.length > 0) {
        const char *dot = memchr(value.bytes, '.', value.length);
        int64_t major;
        if (dot != NULL &&
            number_parse(span_of(value.bytes, (size_t)(dot - value.bytes)), &major) &&
            major >= REDIS_WITH_JSON) {
            importer->dialect = DIALECT_REDIS;
        }
    }
}

/* ---- commands ---- */

static void change_libraries(struct importer *importer, const struct effect *effect) {
    struct call call = {
        .environment = importer->environment,
        .command = importer->restore,
        .reply = &importer->reply,
        .now_ms = importer->now_ms,
    };
    call_emit_to_database(&call, effect);
}

void importer_library(struct importer *importer, struct span source) {
    struct buffer name = BUFFER_EMPTY;
    struct buffer error = BUFFER_EMPTY;
    if (library_read_name(source, &name, &error)) {
        change_libraries(importer, &(struct effect){.kind = EFFECT_LIBRARY_PUT,
                                                    .field = buffer_span(&name),
                                                    .value = source});
        importer->result.libraries++;
    } else {
        note_failure(importer, "function library: ", log_user_data(buffer_span(&error)));
    }
    buffer_free(&name);
    buffer_free(&error);
}

/* Loads the libraries of FUNCTION RESTORE. As for RESTORE, the server may omit the checksum. */
static void restore_libraries(struct importer *importer, struct span payload) {
    struct rdb_scratch scratch = RDB_SCRATCH_EMPTY;
    struct span source;
    unsigned version;
    const bool has_footer = payload.length >= DUMP_FOOTER_BYTES;
    if (dump_footer_take(&payload, &version) ||
        (has_footer && dump_footer_lacks_checksum(payload.bytes + payload.length))) {
        while (library_dump_next(&payload, &scratch, &source)) {
            importer_library(importer, source);
        }
    } else {
        note_failure(importer, "FUNCTION RESTORE: ",
                     span_of_string("unsupported payload version or wrong checksum"));
    }
    rdb_scratch_free(&scratch);
}

/* FUNCTION LOAD, DELETE, FLUSH or RESTORE, which a redis-server has run. */
static void run_of_functions(struct importer *importer, const struct aof_command *command) {
    const struct span *args = command->args;
    uint32_t count = command->args_count;
    if (count < 2) {
        return;
    }
    bool flushes = span_is(args[1], "flush") ||
                   (span_is(args[1], "restore") && count == 4 && span_is(args[3], "flush"));
    if (flushes) {
        change_libraries(importer, &(struct effect){.kind = EFFECT_LIBRARY_DELETE});
    }
    if (span_is(args[1], "load") && count > 2) {
        importer_library(importer, args[count - 1]);
    } else if (span_is(args[1], "delete") && count > 2) {
        change_libraries(importer,
                         &(struct effect){.kind = EFFECT_LIBRARY_DELETE, .field = args[2]});
    } else if (span_is(args[1], "restore") && count > 2) {
        restore_libraries(importer, args[2]);
    }
}

/* ---- slots that the server gave away ---- */

/* Deletes the key that the place has found. */
static void delete_key(struct importer *importer, struct place *place) {
    struct call call = {
        .environment = importer->environment,
        .command = importer->restore,
        .args = &place->key,
        .args_count = 1,
        .database = place->database,
        .reply = &importer->reply,
        .now_ms = importer->now_ms,
        .is_of_primary = true,
    };
    call_emit(&call, place, &(struct effect){.kind = EFFECT_KEY_DELETE, .event = EVENT_DEL_ID});
}

/* Deletes one of the table's keys. `key` is scratch space. */
static void delete_any_key(struct importer *importer, struct place *place,
                           const struct table *table, struct buffer *key) {
    const struct entry *entry = table_random(table, importer->environment->random);
    buffer_clear(key);
    buffer_append_span(key, entry_key(entry));
    place->key = buffer_span(key);
    place->hash = store_hash(place->store, place->key);
    place_find(place);
    delete_key(importer, place);
}

static void empty_slot(struct importer *importer, uint16_t slot) {
    struct buffer key = BUFFER_EMPTY;
    struct place place = {.slot = slot,
                          .store = keyspace_store(importer->environment->keyspace, slot)};
    store_charge(place.store, slot);
    for (; place.database < importer->environment->keyspace->database_count; place.database++) {
        const struct table *table = store_table(place.store, place.database, slot);
        while (table != NULL && table->element_count > 0) {
            delete_any_key(importer, &place, table, &key);
        }
    }
    buffer_free(&key);
}

static void empty_slots(struct importer *importer, const struct aof_command *command) {
    uint16_t range[2];
    for (uint32_t i = 0; trimmed_slots_range(command->args, command->args_count, i, range); i++) {
        for (uint32_t slot = range[0]; slot <= range[1]; slot++) {
            empty_slot(importer, (uint16_t)slot);
        }
    }
    importer->result.commands++;
}

/* ---- commands that run ---- */

static bool begins_with(struct span text, const char *beginning) {
    size_t length = strlen(beginning);
    return text.length >= length && memcmp(text.bytes, beginning, length) == 0;
}

/* Whether the error says that the command's form or value is not known here. The redis-server knew
 * it, so the data would differ. Other errors follow from the data. A script gets its errors from
 * the commands that it calls, and got them there, too; but it must be known. */
static bool is_unknown_form(const struct aof_command *command, struct span error) {
    static const char *const beginnings[] = {
        "ERR syntax error", "ERR unknown",         "ERR Unknown",      "ERR Unsupported",
        "ERR unsupported",  "ERR Bad data format", "ERR DUMP payload",
    };
    if (span_is(command->args[0], "eval") || span_is(command->args[0], "evalsha")) {
        return begins_with(error, "NOSCRIPT");
    }
    for (size_t i = 0; i < sizeof(beginnings) / sizeof(beginnings[0]); i++) {
        if (begins_with(error, beginnings[i])) {
            return true;
        }
    }
    return false;
}

/* Tells whether Redis 8 ran a JSON path that Tarn cannot parse, such as one with the functions and
 * operators of Redis 8.10. */
static bool is_unknown_path(const struct importer *importer, struct span error) {
    return importer->dialect == DIALECT_REDIS && begins_with(error, "ERR JSON path error");
}

/* An error can quote arguments or values. If user data is hidden, only a known code is shown. */
static struct span shown_error(struct span error) {
    return begins_with(error, "WRONGTYPE") && logger_hides_user_data() ? span_of_string("WRONGTYPE")
                                                                       : log_user_data(error);
}

/* Takes the reply of a command that has run. False: the command is refused. */
static bool take_reply(struct importer *importer, const struct aof_command *command,
                       struct buffer *report) {
    struct span reply = buffer_span(&importer->reply.buffer);
    bool is_taken = true;
    if (reply.length > 3 && reply.bytes[0] == '-') {
        struct span error = span_of(reply.bytes + 1, reply.length - 3);
        if (is_unknown_form(command, error) || is_unknown_path(importer, error)) {
            refuse_command(importer, command, "", report);
            buffer_append_span(report, shown_error(error));
            is_taken = false;
        } else {
            struct buffer subject = BUFFER_EMPTY;
            report_command(importer, command, &subject);
            buffer_append_byte(&subject, '\0');
            note_failure(importer, subject.bytes, shown_error(error));
            buffer_free(&subject);
        }
    }
    importer->result.commands += is_taken;
    reply_clear(&importer->reply);
    return is_taken;
}

struct imported_command {
    const struct command_table *table;
    const struct aof_command *command;
};

/* Describes a struct imported_command in a crash report. */
static void describe_imported(struct fixed_text *text, const void *subject) {
    const struct imported_command *imported = subject;
    const struct aof_command *command = imported->command;
    const struct command_entry *container;
    const struct command_entry *entry =
        command_table_resolve(imported->table, command->args, command->args_count, &container);
    fixed_text_string(text, "Command from a Redis primary or AOF: ");
    command_outline_append(text, entry, command->args, command->args_count);
}

/* Runs a command by the rules of the server that sent the command. So MOVE, COPY and SWAPDB work
 * in a cluster, too. */
static void call_row(struct importer *importer, const struct command *row,
                     const struct aof_command *command) {
    struct call call = {
        .environment = importer->environment,
        .command = row,
        .args = command->args,
        .args_count = command->args_count,
        .database = command->database,
        .reply = &importer->reply,
        .now_ms = importer->now_ms,
        .is_of_primary = true,
        .sees_all_databases = true,
        .dialect = importer->dialect,
    };
    const struct imported_command imported = {importer->commands, command};
    struct crash_context context;
    crash_context_enter(&context, describe_imported, &imported);
    row->run(&call);
    crash_context_leave(&context);
    make_room(importer);
}

/* Runs a command, and returns false if its reply is a reason to refuse it. */
static bool run(struct importer *importer, const struct command *row,
                const struct aof_command *command, struct buffer *report) {
    call_row(importer, row, command);
    return take_reply(importer, command, report);
}

/* Runs EVAL, EVALSHA or SCRIPT, if a server is there for that. */
static bool run_script(struct importer *importer, const struct aof_command *command,
                       struct buffer *report) {
    if (importer->scripts.run == NULL) {
        return true; /* SCRIPT LOAD: no data depends on it. */
    }
    const struct imported_command imported = {importer->commands, command};
    struct crash_context context;
    crash_context_enter(&context, describe_imported, &imported);
    importer->scripts.run(importer->scripts.context, command, &importer->reply);
    crash_context_leave(&context);
    make_room(importer);
    return take_reply(importer, command, report);
}

/* ---- unsupported data ---- */

/* Lists a skipped command with its first argument. */
static void skip_command(struct importer *importer, const struct aof_command *command) {
    skipped_add(importer->skipped,
                &(struct skip){
                    .unit = SKIP_COMMAND,
                    .description = command->args[0],
                    .name = command->args_count > 1 ? command->args[1] : (struct span){0},
                    .database = command->database,
                });
}

/* Lists a key that a command has given an unsupported value, and deletes its previous value. */
static void skip_overwritten_key(struct importer *importer, const struct skip *skip) {
    struct place place;
    skipped_add(importer->skipped, skip);
    find_key(importer, skip->database, skip->name, &place);
    if (place.cell != NULL) {
        store_charge(place.store, place.slot);
        delete_key(importer, &place);
    }
    importer->result.commands++;
}

/* The value in the payload of a RESTORE. */
struct restored_value {
    uint8_t type;
    unsigned version;
    struct span body;
};

/* Tells whether the command is a RESTORE of a type that Tarn lacks. If so, sets *value. */
static bool restores_unsupported(const struct aof_command *command, struct restored_value *value) {
    if ((!span_is(command->args[0], "restore") && !span_is(command->args[0], "restore-asking")) ||
        command->args_count < 4 || command->args[3].length <= DUMP_FOOTER_BYTES) {
        return false;
    }
    const struct span dumped = command->args[3];
    const size_t length = dumped.length - DUMP_FOOTER_BYTES;
    *value = (struct restored_value){.type = (uint8_t)dumped.bytes[0],
                                     .version = bytes_load_u16(dumped.bytes + length),
                                     .body = span_of(dumped.bytes + 1, length - 1)};
    return rdb_version_is_read(value->version) &&
           rdb_type_name(value->type, value->version) != NULL &&
           !rdb_value_is_read(value->type, value->version, value->body);
}

/* Skips the RESTORE of such a value, or refuses it and returns false. */
static bool skip_restore(struct importer *importer, const struct aof_command *command,
                         const struct restored_value *value, struct buffer *report) {
    if (importer->skipped == NULL) {
        refuse_command(importer, command, "the value is a ", report);
        rdb_type_describe(value->type, value->version, value->body, report);
        buffer_append_string(report, ", which this version does not support" SKIP_ADVICE);
        return false;
    }
    struct buffer description = BUFFER_EMPTY;
    rdb_type_describe(value->type, value->version, value->body, &description);
    skip_overwritten_key(importer,
                         &(struct skip){
                             .unit = SKIP_KEY,
                             .description = buffer_span(&description),
                             .name = command->args[1],
                             .database = command->database,
                             .is_writable = !rdb_type_has_layout(value->type, value->version) ||
                                            rdb_type_shares_commands(value->type, value->version),
                         });
    buffer_free(&description);
    return true;
}

/* Returns the database that COPY writes to, or -1 if the command names an invalid one. */
static int64_t copy_database(const struct importer *importer, const struct aof_command *command) {
    int64_t database = command->database;
    for (uint32_t i = 3; i + 1 < command->args_count; i++) {
        if (span_is(command->args[i], "db") && !number_parse(command->args[i + 1], &database)) {
            return -1;
        }
    }
    return database < importer->environment->keyspace->database_count ? database : -1;
}

/* Carries out the RENAME or COPY of a skipped key, whose target loses its value. A server hands on
 * these commands only if their source exists. Returns false for any other command. */
static bool skip_copy(struct importer *importer, const struct aof_command *command) {
    const struct span name = command->args[0];
    if (importer->skipped == NULL || importer->skipped->count == 0 || command->args_count < 3 ||
        (!span_is(name, "rename") && !span_is(name, "renamenx") && !span_is(name, "copy"))) {
        return false;
    }
    struct place source;
    find_key(importer, command->database, command->args[1], &source);
    const int64_t database = copy_database(importer, command);
    if (source.cell != NULL || database < 0) {
        return false;
    }
    skip_overwritten_key(importer, &(struct skip){.unit = SKIP_KEY,
                                                  .description = SPAN_LITERAL(
                                                      "renamed or copied from a skipped key"),
                                                  .name = command->args[2],
                                                  .database = (uint32_t)database});
    return true;
}

/* Tells whether the command needs the value of a skipped set or bitmap. Here it would find no key,
 * so SADD, for example, would create a set that lacks the other members. */
static bool needs_skipped_value(const struct importer *importer, const struct command *row,
                                const struct aof_command *command) {
    static const char *const harmless[] = {"del",      "unlink",    "expire",  "pexpire",
                                           "expireat", "pexpireat", "persist", "restore"};
    if (importer->skipped == NULL || importer->skipped->writable_count == 0) {
        return false;
    }
    for (size_t i = 0; i < sizeof(harmless) / sizeof(harmless[0]); i++) {
        if (span_is(command->args[0], harmless[i])) {
            return false;
        }
    }
    uint32_t *indexes = memory_alloc(command->args_count * sizeof(indexes[0]));
    const int max = (int)command->args_count;
    const int count = command_keys(row, command->args, command->args_count, indexes, max);
    bool needs = false;
    for (int i = 0; i < count && i < max && !needs; i++) {
        needs = skipped_has_writable(importer->skipped, command->args[indexes[i]]);
    }
    memory_free(indexes);
    return needs;
}

/* Runs a command that Tarn has, unless its value is unsupported or was skipped. */
static bool run_or_skip(struct importer *importer, const struct command *row,
                        const struct aof_command *command, struct buffer *report) {
    struct restored_value value;
    if (restores_unsupported(command, &value)) {
        return skip_restore(importer, command, &value, report);
    }
    if (needs_skipped_value(importer, row, command)) {
        return refuse_command(importer, command,
                              "the command uses a skipped set or bitmap, so its result would be "
                              "wrong. Delete that key at the source, or import an RDB file",
                              report);
    }
    return skip_copy(importer, command) || run(importer, row, command, report);
}

/* ---- commands ---- */

/* How a command of another server is carried out here. */
struct treatment {
    enum handed_on kind;
    const struct command *row; /* of a command that runs */
};

/* Decides on a command that does not write, or that is not known here. */
static const char *find_refusal(struct importer *importer, const struct aof_command *command,
                                struct treatment *treatment) {
    treatment->kind =
        handed_on_kind(command->args, command->args_count, &importer->result.left_out);
    if (treatment->kind == HANDED_ON_WRITE && treatment->row != NULL) {
        return "expected a write command";
    }
    if (treatment->kind == HANDED_ON_WRITE && handed_on_may_be_skipped(command->args[0])) {
        treatment->kind = HANDED_ON_SKIPPED;
        return importer->skipped == NULL ? UNKNOWN_COMMAND SKIP_ADVICE : NULL;
    }
    if (treatment->kind == HANDED_ON_WRITE) {
        return importer->skipped == NULL ? UNKNOWN_COMMAND
                                         : UNKNOWN_COMMAND
                   ". It may change supported keys, so it cannot be skipped";
    }
    bool needs_server = treatment->kind == HANDED_ON_SCRIPT && importer->scripts.run == NULL &&
                        !span_is(command->args[0], "script");
    return needs_server ? "only a server can run scripts. Load the file with tarn-server instead"
                        : NULL;
}

/* Finds the row of an imported command, and decides how it is carried out. Returns false, with the
 * reason in `report`, if it cannot be. */
static bool look_up(struct importer *importer, const struct aof_command *command,
                    struct treatment *treatment, struct buffer *report) {
    if (command->database >= importer->environment->keyspace->database_count) {
        return refuse_command(importer, command, "database index is out of range", report);
    }
    *treatment =
        (struct treatment){.kind = handed_on_index_kind(command->args, command->args_count)};
    if (treatment->kind != HANDED_ON_WRITE) {
        return treatment->kind != HANDED_ON_SKIPPED || importer->skipped != NULL ||
               refuse_command(importer, command,
                              "the command deletes the documents of a search index that was not "
                              "imported" SKIP_ADVICE,
                              report);
    }
    const struct command_entry *container;
    const struct command_entry *entry =
        command_table_resolve(importer->commands, command->args, command->args_count, &container);
    bool runs = entry != NULL && entry->command->run != NULL;
    *treatment = (struct treatment){.kind = HANDED_ON_WRITE, .row = runs ? entry->command : NULL};
    if (!runs || (entry->command->flags & COMMAND_WRITE) == 0) {
        const char *refusal = find_refusal(importer, command, treatment);
        if (refusal != NULL) {
            return refuse_command(importer, command, refusal, report);
        }
    }
    return treatment->row == NULL || command_arity_fits(treatment->row, command->args_count) ||
           refuse_command(importer, command, "wrong number of arguments", report);
}

/* Runs FT.CREATE or FT.DROPINDEX, if the plan allows that. Returns whether it has succeeded. The
 * internal variants of RediSearch never run, because aliases or more fields can follow them. */
static bool run_on_index(struct importer *importer, const struct aof_command *command) {
    const struct command_entry *container;
    const struct command_entry *entry =
        command_table_resolve(importer->commands, command->args, command->args_count, &container);
    if (!importer->creates_indexes || entry == NULL ||
        !command_arity_fits(entry->command, command->args_count)) {
        return false;
    }
    call_row(importer, entry->command, command);
    const bool is_done = begins_with(buffer_span(&importer->reply.buffer), "+");
    importer->result.commands += is_done;
    reply_clear(&importer->reply);
    return is_done;
}

/* Carries out a change of a search index, or else keeps the list of missing indexes up to date. */
static void change_index(struct importer *importer, enum handed_on kind,
                         const struct aof_command *command) {
    if (run_on_index(importer, command)) {
        return;
    }
    struct source_indexes *list = &importer->result.indexes;
    const struct source_index index = source_index_named(command->args[1]);
    if (kind == HANDED_ON_INDEX_CREATED) {
        source_indexes_add(list, &index);
    } else if (kind == HANDED_ON_INDEX_DROPPED) {
        source_indexes_remove(list, &index);
    } else {
        list->has_unnamed = true;
    }
}

bool importer_knows(struct importer *importer, const struct aof_command *command,
                    struct buffer *report) {
    struct treatment treatment;
    return look_up(importer, command, &treatment, report);
}

bool importer_command(struct importer *importer, const struct aof_command *command,
                      struct buffer *report) {
    struct treatment treatment;
    if (!look_up(importer, command, &treatment, report)) {
        return false;
    }
    switch (treatment.kind) {
    case HANDED_ON_LEFT_OUT:
        return true;
    case HANDED_ON_SKIPPED:
        skip_command(importer, command);
        return true;
    case HANDED_ON_INDEX_CREATED:
    case HANDED_ON_INDEX_DROPPED:
    case HANDED_ON_INDEX_UNNAMED:
        change_index(importer, treatment.kind, command);
        return true;
    case HANDED_ON_LIBRARY:
        run_of_functions(importer, command);
        return true;
    case HANDED_ON_TRIMMED_SLOTS:
        empty_slots(importer, command);
        return true;
    case HANDED_ON_SCRIPT:
        return run_script(importer, command, report);
    default:
        return run_or_skip(importer, treatment.row, command, report);
    }
}
