#include "core/commands/note.h"

#include "base/memory.h"
#include "base/option.h"
#include "base/varint.h"
#include "core/store/slot_text.h"

#include <inttypes.h>

#define SHARDED 1
#define SET_AS_BITS 0
#define THRESHOLDS_MARK 1
#define DATABASE_SETS_MARK 2
/* A note's effect has at least so many bytes beside its text. */
#define OVERHEAD_BYTES_MIN (sizeof(NOTE_CHANNEL) + 7)

bool note_is(const struct effect *effect) {
    return effect->kind == EFFECT_MESSAGE && effect->number == SHARDED &&
           span_equal(effect->field, span_of_string(NOTE_CHANNEL));
}

/* Flips the slots that are in `flipped`. */
static void flip_slots(struct slot_set *set, const struct slot_set *flipped) {
    for (size_t i = 0; i < SLOT_SET_BYTES; i++) {
        set->bits[i] ^= flipped->bits[i];
    }
}

/* The slots from `first` on and before `end`. */
struct run {
    uint32_t first;
    uint32_t end;
};

/* Goes on to the set's next run. False: there is none. */
static bool next_run(const struct slot_set *set, struct run *run) {
    run->first = slot_set_next(set, run->end);
    run->end = slot_set_next_missing(set, run->first);
    return run->first < SLOTS;
}

/* ---- reading ---- */

static bool take_run(struct span *rest, uint64_t *slot, struct slot_set *set) {
    uint64_t gap = 0;
    uint64_t length = 0;
    if (!varint_read(rest, &gap) || !varint_read(rest, &length) || gap > SLOTS - *slot ||
        length > SLOTS - *slot - gap) {
        return false;
    }
    for (*slot += gap; length > 0; length--) {
        slot_set_add(set, (uint16_t)(*slot)++);
    }
    return true;
}

/* The set is empty before. */
static bool take_set(struct span *rest, struct slot_set *set) {
    uint64_t form = 0;
    if (!varint_read(rest, &form) || (form == SET_AS_BITS && rest->length < SLOT_SET_BYTES)) {
        return false;
    }
    if (form == SET_AS_BITS) {
        memcpy(set->bits, rest->bytes, SLOT_SET_BYTES);
        *rest = span_of(rest->bytes + SLOT_SET_BYTES, rest->length - SLOT_SET_BYTES);
    }
    for (uint64_t slot = 0; form > 1; form--) {
        if (!take_run(rest, &slot, set)) {
            return false;
        }
    }
    return true;
}

static bool take_change(struct span *rest, struct note_change *change) {
    return varint_read(rest, &change->keys) && varint_read_span(rest, &change->command) &&
           varint_read_span(rest, &change->arguments) && varint_read_span(rest, &change->client) &&
           varint_read_span(rest, &change->name) && varint_read_span(rest, &change->user);
}

/* Reads the fields of a transfer note, except for its slots. */
static bool take_transfer(struct span *rest, struct note_transfer *transfer) {
    uint64_t step = 0;
    if (!varint_read(rest, &step) || step >= TRANSFER_STEPS) {
        return false;
    }
    transfer->step = (enum transfer_step)step;
    return varint_read(rest, &transfer->route) && varint_read(rest, &transfer->index_before) &&
           varint_read(rest, &transfer->index_after);
}

/* Reads a time of a clock note. */
static bool take_time(struct span *rest, int64_t *time_ms) {
    uint64_t number = 0;
    const bool is_valid = varint_read(rest, &number) && number <= NOTE_CLOCK_MS_MAX;
    *time_ms = (int64_t)number;
    return is_valid;
}

/* Consumes the next byte if it is this mark. */
static bool take_mark(struct span *rest, char mark) {
    if (rest->length == 0 || rest->bytes[0] != mark) {
        return false;
    }
    *rest = span_of(rest->bytes + 1, rest->length - 1);
    return true;
}

/* Reads the sharded databases. A missing threshold, or one of 0, means database 0 alone. */
static bool take_sharded(struct span *rest, struct note *note) {
    if (take_mark(rest, DATABASE_SETS_MARK)) {
        return database_set_read(rest, &note->sharded) &&
               database_set_read(rest, &note->sharded_after);
    }
    uint64_t before = 0;
    uint64_t after = 0;
    if (take_mark(rest, THRESHOLDS_MARK) &&
        (!varint_read(rest, &before) || !varint_read(rest, &after) ||
         before > STORE_DATABASES_MAX || after > STORE_DATABASES_MAX)) {
        return false;
    }
    database_set_fill(&note->sharded, before == 0 ? 1 : (uint32_t)before);
    database_set_fill(&note->sharded_after, after == 0 ? 1 : (uint32_t)after);
    return true;
}

/* The name of a kind of note that has no fields, or NULL for any other kind. */
static const char *bare_name(enum note_kind kind) {
    return kind == NOTE_PADDING      ? "padding"
           : kind == NOTE_UNDO_BEGIN ? "undo_begin"
           : kind == NOTE_UNDO_END   ? "undo_end"
                                     : NULL;
}

/* Whether this kind of note has the fields of struct note_change. */
static bool describes_command(enum note_kind kind) {
    return kind == NOTE_CHANGE || kind == NOTE_PART || kind == NOTE_STEP;
}

bool note_read(const struct effect *effect, struct note *note) {
    if (!note_is(effect) || effect->value.length == 0) {
        return false;
    }
    struct span rest = span_of(effect->value.bytes + 1, effect->value.length - 1);
    const enum note_kind kind = (enum note_kind)(unsigned char)effect->value.bytes[0];
    *note = (struct note){.kind = kind};
    if (describes_command(kind)) {
        return take_change(&rest, &note->change);
    }
    if (kind == NOTE_TRANSFER) {
        return take_transfer(&rest, &note->transfer) && take_set(&rest, &note->slots);
    }
    if (kind == NOTE_CLOCK) {
        return varint_read(&rest, &note->clock.position) &&
               take_time(&rest, &note->clock.from_ms) && take_time(&rest, &note->clock.to_ms) &&
               (rest.length == 0 || varint_read(&rest, &note->clock.since));
    }
    if (bare_name(kind) != NULL) {
        return true;
    }
    if (effect->value.bytes[0] != NOTE_SLOTS || !take_set(&rest, &note->slots) ||
        !take_set(&rest, &note->slots_after) || !take_sharded(&rest, note)) {
        return false;
    }
    flip_slots(&note->slots_after, &note->slots);
    return true;
}

/* ---- writing ---- */

static void put_set(struct buffer *out, const struct slot_set *set) {
    const size_t begin = out->length;
    uint64_t runs = 0;
    for (struct run run = {0}; next_run(set, &run);) {
        runs++;
    }
    varint_append(out, 1 + runs);
    uint32_t end_before = 0;
    for (struct run run = {0}; next_run(set, &run); end_before = run.end) {
        varint_append(out, run.first - end_before);
        varint_append(out, run.end - run.first);
    }
    if (out->length - begin > SLOT_SET_BYTES) {
        out->length = begin;
        varint_append(out, SET_AS_BITS);
        buffer_append(out, set->bits, SLOT_SET_BYTES);
    }
}

static void put_change(struct buffer *out, const struct note_change *change) {
    const struct span texts[] = {change->command, change->arguments, change->client, change->name,
                                 change->user};
    varint_append(out, change->keys);
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        varint_append(out, texts[i].length);
        buffer_append_span(out, texts[i]);
    }
}

/* Appends the sharded databases in the oldest encoding that can express them. */
static void put_sharded(struct buffer *out, const struct note *note) {
    const uint32_t before = database_set_threshold(&note->sharded);
    const uint32_t after = database_set_threshold(&note->sharded_after);
    if (before == 0 || after == 0) {
        buffer_append_byte(out, DATABASE_SETS_MARK);
        database_set_write(&note->sharded, out);
        database_set_write(&note->sharded_after, out);
    } else if (before > 1 || after > 1) {
        buffer_append_byte(out, THRESHOLDS_MARK);
        varint_append(out, before);
        varint_append(out, after);
    }
}

static struct effect effect_of(struct span text) {
    return (struct effect){
        .kind = EFFECT_MESSAGE,
        .field = span_of_string(NOTE_CHANNEL),
        .value = text,
        .number = SHARDED,
        .expiry_ms = ENTRY_NO_EXPIRY,
    };
}

struct effect note_effect(const struct note *note, struct buffer *room) {
    ASSERT(room->length == 0);
    ASSERT(note->kind != NOTE_PADDING);
    buffer_append_byte(room, (char)note->kind);
    if (describes_command(note->kind)) {
        put_change(room, &note->change);
    } else if (note->kind == NOTE_SLOTS) {
        struct slot_set difference = note->slots_after;
        flip_slots(&difference, &note->slots);
        put_set(room, &note->slots);
        put_set(room, &difference);
        put_sharded(room, note);
    } else if (note->kind == NOTE_TRANSFER) {
        varint_append(room, note->transfer.step);
        varint_append(room, note->transfer.route);
        varint_append(room, note->transfer.index_before);
        varint_append(room, note->transfer.index_after);
        put_set(room, &note->slots);
    } else if (note->kind == NOTE_CLOCK) {
        varint_append(room, note->clock.position);
        varint_append(room, (uint64_t)note->clock.from_ms);
        varint_append(room, (uint64_t)note->clock.to_ms);
        varint_append(room, note->clock.since);
    }
    return effect_of(buffer_span(room));
}

void note_write_padding(struct buffer *content, size_t bytes) {
    const size_t before = content->length;
    const size_t length = bytes > OVERHEAD_BYTES_MIN ? bytes - OVERHEAD_BYTES_MIN : 1;
    char *text = memory_alloc_zeroed(length);
    text[0] = NOTE_PADDING;
    effect_write(content, &(struct effect_record){.effect = effect_of(span_of(text, length)),
                                                  .slot = EFFECT_NODE_SLOT});
    memory_free(text);
    ASSERT(content->length - before >= bytes);
}

/* ---- text ---- */

static bool needs_quotes(struct span word) {
    for (size_t i = 0; i < word.length; i++) {
        const unsigned char byte = (unsigned char)word.bytes[i];
        if (byte <= ' ' || byte > '~' || byte == '"') {
            return true;
        }
    }
    return word.length == 0;
}

void note_append_word(struct buffer *text, struct span word) {
    const bool is_long = word.length > NOTE_WORD_BYTES_MAX;
    const struct span shown = span_of(word.bytes, is_long ? NOTE_WORD_BYTES_MAX : word.length);
    if (needs_quotes(shown)) {
        option_quote(shown, text);
    } else {
        buffer_append_span(text, shown);
    }
    buffer_append_string(text, is_long ? "..." : "");
}

void note_append_arguments(struct buffer *text, const struct span *args, uint32_t count) {
    for (uint32_t i = 0; i < count && i < NOTE_ARGUMENTS_MAX; i++) {
        buffer_append_string(text, i == 0 ? "" : " ");
        note_append_word(text, args[i]);
    }
    if (count > NOTE_ARGUMENTS_MAX) {
        buffer_format(text, " ... (%u more)", count - NOTE_ARGUMENTS_MAX);
    }
}

static void append_set(struct buffer *text, const char *name, const struct slot_set *set) {
    buffer_format(text, " %s=%s", name, slot_set_is_empty(set) ? "none" : "");
    slot_text_append(text, set);
}

static void append_text(struct buffer *text, const char *name, struct span value) {
    buffer_format(text, " %s=", name);
    option_quote(value, text);
}

/* Appends the sharded databases as put_sharded() stores them: as sets or as thresholds. */
static void append_sharded(struct buffer *text, const struct note *note) {
    const uint32_t before = database_set_threshold(&note->sharded);
    const uint32_t after = database_set_threshold(&note->sharded_after);
    if (before == 0 || after == 0) {
        buffer_append_string(text, " sharded=");
        database_set_format(&note->sharded, text);
        buffer_append_string(text, " sharded_after=");
        database_set_format(&note->sharded_after, text);
    } else if (before > 1 || after > 1) {
        buffer_format(text, " spread=%u spread_after=%u", before, after);
    }
}

void note_append_fields(struct buffer *text, const struct note *note) {
    if (bare_name(note->kind) != NULL) {
        buffer_format(text, " %s", bare_name(note->kind));
        return;
    }
    if (note->kind == NOTE_SLOTS) {
        append_set(text, "slots", &note->slots);
        append_set(text, "slots_after", &note->slots_after);
        append_sharded(text, note);
        return;
    }
    if (note->kind == NOTE_TRANSFER) {
        static const char *const names[TRANSFER_STEPS] = {"departed", "arrived", "importing",
                                                          "imported", "kept"};
        append_set(text, names[note->transfer.step], &note->slots);
        buffer_format(text, " route=%016" PRIx64 " topology=%" PRIu64 "-%" PRIu64,
                      note->transfer.route, note->transfer.index_before,
                      note->transfer.index_after);
        return;
    }
    if (note->kind == NOTE_CLOCK) {
        buffer_format(text, " clock_step_ms=%" PRId64, note->clock.to_ms - note->clock.from_ms);
        return;
    }
    buffer_append_string(text, note->kind == NOTE_STEP ? " step" : "");
    append_text(text, "command", note->change.command);
    append_text(text, "arguments", note->change.arguments);
    append_text(text, "client", note->change.client);
    append_text(text, "name", note->change.name);
    append_text(text, "user", note->change.user);
    buffer_format(text, " keys=%llu", (unsigned long long)note->change.keys);
}
