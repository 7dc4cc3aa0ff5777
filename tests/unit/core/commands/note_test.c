#include "core/commands/note.h"

#include "core/commands/log_export.h"
#include "tests/unit/unit.h"

/* Writes the note, and reads it as tarn-log shows it. No shorter text of it is a note. Returns the
 * length of its text. */
static size_t expect_line(const struct note *note, const char *wanted) {
    struct buffer room = BUFFER_EMPTY;
    struct buffer line = BUFFER_EMPTY;
    struct effect_record record = {.effect = note_effect(note, &room), .slot = EFFECT_NODE_SLOT};
    const size_t length = room.length;
    buffer_append_string(&room, "a later field");
    record.effect.value = buffer_span(&room);
    log_export_line(&record, &line);
    buffer_append_byte(&line, '\0');
    ck_assert_msg(strncmp(line.bytes, wanted, strlen(wanted)) == 0, "%.200s", line.bytes);
    struct note read;
    ck_assert(note_read(&record.effect, &read));
    ck_assert_mem_eq(&read.slots, &note->slots, sizeof(read.slots));
    ck_assert_mem_eq(&read.slots_after, &note->slots_after, sizeof(read.slots));
    for (size_t cut = 0; cut < length; cut++) {
        record.effect.value.length = cut;
        ck_assert(!note_read(&record.effect, &read));
    }
    buffer_free(&room);
    buffer_free(&line);
    return length;
}

START_TEST(change_note_keeps_all_of_its_fields) {
    expect_line(&(struct note){.kind = NOTE_CHANGE,
                               .change = {.command = span_of_string("FLUSHALL"),
                                          .arguments = span_of_string("ASYNC"),
                                          .client = span_of_string("127.0.0.1:5"),
                                          .user = span_of_string("\x1b"),
                                          .keys = 300}},
                "note command=\"FLUSHALL\" arguments=\"ASYNC\" client=\"127.0.0.1:5\" name=\"\" "
                "user=\"\\x1b\" keys=300\n");
}
END_TEST

START_TEST(slots_take_a_few_bytes_in_runs_and_never_more_than_their_bits) {
    struct note note = {.kind = NOTE_SLOTS};
    database_set_fill(&note.sharded, 1);
    note.sharded_after = note.sharded;
    ck_assert_uint_eq(expect_line(&note, "note slots=none slots_after=none\n"), 3);
    slot_set_fill(&note.slots);
    slot_set_fill(&note.slots_after);
    slot_set_remove(&note.slots_after, 1);
    ck_assert_uint_le(expect_line(&note, "note slots=0-16383 slots_after=0,2-16383\n"), 10);
    memset(note.slots.bits, 0x55, SLOT_SET_BYTES);
    note.slots_after = note.slots;
    ck_assert_uint_eq(expect_line(&note, "note slots=0,2,4,"), SLOT_SET_BYTES + 3);
}
END_TEST

START_TEST(slots_note_tells_the_spread_databases_unless_there_is_one) {
    struct note note = {.kind = NOTE_SLOTS};
    database_set_fill(&note.sharded, 1);
    note.sharded_after = note.sharded;
    ck_assert_uint_eq(expect_line(&note, "note slots=none slots_after=none\n"), 3);
    database_set_fill(&note.sharded_after, 300);
    struct buffer room = BUFFER_EMPTY;
    struct note read;
    struct effect effect = note_effect(&note, &room);
    ck_assert(note_read(&effect, &read) && read.sharded.end == 1 &&
              read.sharded_after.prefix == 300);
    ck_assert_mem_eq(effect.value.bytes + 3, "\x01\x01\xac\x02", 4); /* the released encoding */
    effect.value.length--;
    ck_assert(!note_read(&effect, &read));
    buffer_free(&room);
}
END_TEST

START_TEST(slots_note_keeps_sets_without_a_threshold) {
    struct note note = {.kind = NOTE_SLOTS};
    const struct span list = span_of_string("1,300");
    ck_assert(database_set_parse(&note.sharded_after, &list, 1));
    struct buffer room = BUFFER_EMPTY;
    struct buffer text = BUFFER_EMPTY;
    struct effect effect = note_effect(&note, &room);
    ck_assert(note_read(&effect, &note));
    note_append_fields(&text, &note);
    buffer_append_byte(&text, '\0');
    ck_assert_str_eq(text.bytes, " slots=none slots_after=none sharded=none sharded_after=1,300");
    effect.value.length--;
    ck_assert(!note_read(&effect, &note));
    buffer_free(&room);
    buffer_free(&text);
}
END_TEST

START_TEST(other_messages_unknown_kinds_and_runs_beyond_the_slots_are_not_read) {
    struct note note;
    struct effect effect = {.kind = EFFECT_MESSAGE,
                            .field = span_of_string(NOTE_CHANNEL),
                            .value = span_of_string("\2\2\xff\x7f\1\1")};
    ck_assert(!note_is(&effect));
    effect.number = 1;
    ck_assert(note_read(&effect, &note) && slot_set_has(&note.slots, SLOTS - 1));
    effect.value = span_of_string("\2\2\xff\x7f\2\1");
    ck_assert(!note_read(&effect, &note));
    effect.value = span_of_string("\77\1\1");
    ck_assert(note_is(&effect) && !note_read(&effect, &note));
}
END_TEST

START_TEST(arguments_are_few_short_and_printable) {
    char long_word[NOTE_WORD_BYTES_MAX + 1];
    char wanted[2 * NOTE_WORD_BYTES_MAX];
    memset(long_word, 'x', sizeof(long_word));
    const struct span args[NOTE_ARGUMENTS_MAX] = {
        SPAN_LITERAL("a"),       SPAN_LITERAL(""),  SPAN_LITERAL("b c"),
        SPAN_LITERAL("\x1b[2J"), SPAN_LITERAL("d"), span_of(long_word, sizeof(long_word))};
    struct buffer text = BUFFER_EMPTY;
    note_append_arguments(&text, args, NOTE_ARGUMENTS_MAX + 7);
    buffer_append_byte(&text, '\0');
    snprintf(wanted, sizeof(wanted), "a \"\" \"b c\" \"\\x1b[2J\" d %.*s... ... (7 more)",
             NOTE_WORD_BYTES_MAX, long_word);
    ck_assert_str_eq(text.bytes, wanted);
    buffer_free(&text);
}
END_TEST

int main(void) {
    const TTest *const tests[] = {
        change_note_keeps_all_of_its_fields,
        slots_take_a_few_bytes_in_runs_and_never_more_than_their_bits,
        slots_note_tells_the_spread_databases_unless_there_is_one,
        slots_note_keeps_sets_without_a_threshold,
        other_messages_unknown_kinds_and_runs_beyond_the_slots_are_not_read,
        arguments_are_few_short_and_printable,
    };
    return unit_run(unit_suite("note", tests, UNIT_COUNT(tests)));
}
