/* An option counts as edited while the digest of its lines in the files differs from the digest
 * that the server knows. Comparing lines instead of values also finds an edit that is invalid, that
 * spells out a default, or that the command line hides. */
#include "node/config/config_edits.h"

#include "base/hash/crc64.h"
#include "node/config/config_entries.h"
#include "node/config/config_persistence.h"
#include "node/config/config_reader.h"

#include <errno.h>
#include <unistd.h>

/* How long a command that does not write the files waits for them. */
#define LOOK_WAIT_MS 1000

/* Returns the digest of an option's value at PLACE. */
static uint64_t value_digest(const struct option *row, const void *place) {
    struct buffer text = BUFFER_EMPTY;
    option_format(row, place, &text);
    const uint64_t digest = crc64_add(CRC64_EMPTY, buffer_span(&text));
    buffer_free(&text);
    return digest;
}

/* Whether the files, as last seen, give the option its running value. */
static bool has_latest_value(const struct config_entry *entry) {
    return value_digest(entry->row, entry->place) == entry->edit.latest_value;
}

/* Whether a new value of the option takes effect only at startup. */
static bool needs_restart(const struct config_entry *entry) {
    return (entry->row->flags & (OPTION_IMMUTABLE | OPTION_NO_MEANING)) == OPTION_IMMUTABLE;
}

/* Accepts the option's lines as they were last seen, so that they count as edited no longer. */
static void accept_lines(struct config_entry *entry) {
    entry->edit.known = entry->edit.latest;
    entry->edit.is_superseded = false;
}

/* Records what FRESH has just loaded as the latest state of the files. FRESH may be CONFIG. */
static void take_latest(struct config *config, const struct config *fresh) {
    struct config_edits *edits = &config->edits;
    for (size_t i = 0; i < config->count; i++) {
        const struct config_entry *loaded = &fresh->entries[i];
        struct option_edit *edit = &config->entries[i].edit;
        edit->latest_value = crc64_add(CRC64_EMPTY, buffer_span(&loaded->source_text));
        edit->is_latest_given = loaded->is_given;
        edit->is_latest_tiny = config_entry_is_tiny(loaded);
        /* The value is included because a default can depend on the lines of another option. */
        edit->latest = crc64_add(loaded->lines_digest, buffer_span(&loaded->source_text));
    }
    const struct server_options *next = &fresh->options->server;
    buffer_clear(&edits->requirepass);
    buffer_append_string(&edits->requirepass, next->requirepass);
    edits->latest_renames = crc64_add(CRC64_EMPTY, buffer_span(&fresh->renames));
    edits->is_invalid = fresh->has_errors;
    edits->has_aclfile = next->aclfile[0] != '\0';
    edits->has_default_line = fresh->has_default_line;
    if (fresh != config) {
        file_stamps_copy(&config->stamps, &fresh->stamps);
    }
}

void config_edits_loaded(struct config *config, const struct config *fresh) {
    config_persistence_remember(config);
    take_latest(config, fresh);
    for (size_t i = 0; i < config->count; i++) {
        struct config_entry *entry = &config->entries[i];
        if (!needs_restart(entry) || has_latest_value(entry)) {
            accept_lines(entry);
        }
    }
    if (fresh == config) {
        config->edits.known_renames = config->edits.latest_renames;
    }
    if (config->options->server.aclfile[0] == '\0') {
        user_edits_reset(&config->edits.users, span_of_string(fresh->options->server.user));
    }
}

/* Records what the config file and its includes contain now. FRESH is NULL if the file cannot be
 * read. Its edits then stay pending, because it may return. */
static void see_config(struct config *config, const struct config *fresh) {
    if (fresh == NULL) {
        config->edits.is_invalid = true;
        file_stamps_free(&config->stamps);
        return;
    }
    take_latest(config, fresh);
    if (config->options->server.aclfile[0] == '\0') {
        user_edits_see(config, span_of_string(fresh->options->server.user));
    }
}

/* Looks for new edits. Returns false if the disk has not responded within WAIT_MS. */
static bool look(struct config *config, uint64_t wait_ms) {
    if (config->reader == NULL) {
        config->reader = config_reader_new(config);
    }
    const struct config_reading *reading = config_reader_read(config->reader, wait_ms);
    if (reading == NULL) {
        return false;
    }
    if (reading->has_config) {
        see_config(config, reading->fresh);
    }
    if (reading->has_users) {
        user_edits_see_file(config, reading);
    }
    config_reader_release(config->reader);
    return true;
}

bool config_edits_look(struct config *config) {
    return look(config, LOOK_WAIT_MS);
}

void config_edits_await(struct config *config) {
    look(config, UINT64_MAX);
}

void config_edits_prepare_rewrite(struct config *config) {
    config_edits_await(config);
    if (!config->edits.is_invalid || access(config->file, F_OK) == 0 || errno != ENOENT) {
        return;
    }
    /* Forget the edits of a deleted file, which CONFIG REWRITE creates from the running values. */
    for (size_t i = 0; i < config->count; i++) {
        config->entries[i].edit.latest = config->entries[i].edit.known;
    }
    config->edits.has_aclfile = config->options->server.aclfile[0] != '\0';
    if (!config->edits.has_aclfile) {
        user_edits_written(&config->edits.users, span_of_string(""));
    }
}

void config_edits_written(struct config *config) {
    struct config *fresh = config_load_leniently(config);
    if (fresh == NULL) {
        return;
    }
    for (size_t i = 0; i < config->count; i++) {
        struct config_entry *entry = &config->entries[i];
        const struct config_entry *loaded = &fresh->entries[i];
        const struct span value = buffer_span(&loaded->source_text);
        if (!config_entry_is_edited(entry)) {
            entry->edit.known = crc64_add(loaded->lines_digest, value);
            entry->edit.is_superseded = false;
        }
        /* A reload must not find a written value new. Any other value is still to be applied. */
        if (config_entry_is(entry, value)) {
            buffer_clear(&entry->source_text);
            buffer_append_span(&entry->source_text, value);
            entry->is_given = loaded->is_given;
        }
    }
    config_persistence_remember(config);
    take_latest(config, fresh);
    if (config->options->server.aclfile[0] == '\0') {
        user_edits_written(&config->edits.users, span_of_string(fresh->options->server.user));
    }
    config_sources_free(fresh);
}

void config_edits_note_set(struct config_entry *entry, const void *before) {
    struct option_edit *edit = &entry->edit;
    if (config_entry_is_edited(entry)) {
        edit->is_superseded = before != NULL;
        edit->superseded_known = edit->known;
        edit->superseded_value = before == NULL ? 0 : value_digest(entry->row, before);
        edit->known = edit->latest;
        entry->is_set = true;
    } else if (edit->is_superseded && before != NULL &&
               value_digest(entry->row, entry->place) == edit->superseded_value) {
        edit->known = edit->superseded_known;
        edit->is_superseded = false;
    }
}

void config_edits_supersede(struct config *config, const char *name) {
    struct config_entry *entry = config_find(config, span_of_string(name));
    ASSERT(entry != NULL);
    config_edits_look(config);
    config_edits_note_set(entry, NULL);
}

bool config_edits_copy_stamps(const struct config *config, struct file_stamps *stamps) {
    const bool has_config_file = config->file[0] != '\0' && !config->has_read_pipe;
    const bool has_aclfile = config->options->server.aclfile[0] != '\0';
    file_stamps_free(stamps);
    if (has_config_file) {
        file_stamps_append(stamps, &config->stamps);
    }
    if (has_aclfile) {
        file_stamps_append(stamps, &config->edits.users.stamps);
    }
    return has_config_file || has_aclfile;
}

/* Whether a restart or reload will change the option because of an edit. */
static bool is_pending(const struct config_entry *entry) {
    const bool is_new =
        crc64_add(CRC64_EMPTY, buffer_span(&entry->source_text)) != entry->edit.latest_value;
    return (entry->row->flags & (OPTION_FILE_ONLY | OPTION_NO_MEANING)) == 0 &&
           !entry->is_overridden && config_entry_is_edited(entry) && !has_latest_value(entry) &&
           (is_new || needs_restart(entry));
}

bool config_edits_list(struct config *config, const struct users *own, config_edit_found found,
                       void *context) {
    if (!config_edits_look(config)) {
        return false;
    }
    if (config->edits.is_invalid) {
        found(context, &(struct pending_edit){"file", config->file, "invalid"});
    }
    for (size_t i = 0; i < config->count; i++) {
        const struct config_entry *entry = &config->entries[i];
        if (is_pending(entry)) {
            found(context, &(struct pending_edit){"option", entry->row->name,
                                                  needs_restart(entry) ? "restart" : "reload"});
            if (entry->edit.is_latest_tiny) {
                found(context, &(struct pending_edit){"option", entry->row->name, "too-small"});
            }
        } else if (entry->is_overridden && entry->edit.is_latest_given &&
                   !has_latest_value(entry)) {
            found(context, &(struct pending_edit){"option", entry->row->name, "overridden"});
        }
    }
    if (config->edits.latest_renames != config->edits.known_renames) {
        found(context, &(struct pending_edit){"option", "rename-command", "restart"});
    }
    user_edits_list(config, own, found, context);
    return true;
}
