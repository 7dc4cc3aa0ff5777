/* The log's effects as what people and redis-server read: lines of text, and commands of an append
 * only file.
 *
 * The commands bring a server without data to what the log brought ours to, if the log begins
 * without data. One effect is one command or a few, or
 * none if it changes nothing; a SELECT stands before the first of another
 * database. Numbers of access (idle time, frequency) are left out.
 */
#ifndef TARN_COMMANDS_LOG_EXPORT_H
#define TARN_COMMANDS_LOG_EXPORT_H

#include "base/buffer.h"
#include "core/commands/effect_codec.h"

struct log_export {
    int64_t database;  /* that the commands so far lead to; LOG_EXPORT_NO_DATABASE at the start */
    bool has_messages; /* for a Redis replica: with PUBLISH and SPUBLISH, without FT commands */
};

#define LOG_EXPORT_NO_DATABASE (-1)

/* Appends the commands. */
void log_export_commands(struct log_export *export, const struct effect_record *record,
                         struct buffer *commands);

/* What the rows of effect.c name: the commands of one effect, without a SELECT. */
void log_export_value_put(const struct effect_record *record, struct buffer *commands);
void log_export_value_restore(const struct effect_record *record, struct buffer *commands);
void log_export_key_expire_at(const struct effect_record *record, struct buffer *commands);
void log_export_key_move(const struct effect_record *record, struct buffer *commands);
void log_export_database_swap(const struct effect_record *record, struct buffer *commands);
void log_export_sorted_put(const struct effect_record *record, struct buffer *commands);
void log_export_field_put(const struct effect_record *record, struct buffer *commands);
void log_export_field_expire_at(const struct effect_record *record, struct buffer *commands);
void log_export_library_delete(const struct effect_record *record, struct buffer *commands);
void log_export_index_change(const struct effect_record *record, struct buffer *commands);
void log_export_message(const struct effect_record *record, struct buffer *commands);

/* Appends one line: kind, place, and the parts that the kind has; of a long value only the
 * beginning. */
void log_export_line(const struct effect_record *record, struct buffer *text);
/* For write_text of a row: appends name="bytes", quoted and shortened. */
void log_export_part(struct buffer *text, const char *name, struct span bytes);
/* For the rows of record_put and record_delete: appends the record's fields, or its bytes if it has
 * no form of core/transactions/promise.h. */
void log_export_record_text(const struct effect_record *record, struct buffer *text);

#endif
