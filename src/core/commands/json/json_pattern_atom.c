#include "core/commands/json/json_pattern_atom.h"

#include "base/memory.h"

#define PCRE2_CALL_WORK 16
#define HASH_MULTIPLIER UINT64_C(0x9e3779b97f4a7c15)

/* Classifies an atom by its text. */
static enum json_atom_kind kind_of(struct span source) {
    const bool is_escape = source.length == 2 && source.bytes[0] == '\\' && source.bytes[1] != '\0';
    if (is_escape && strchr("RX", source.bytes[1]) != NULL) {
        return JSON_ATOM_SEQUENCE;
    }
    const bool is_anchor = is_escape ? strchr("AbBzZ", source.bytes[1]) != NULL
                                     : span_is(source, "^") || span_is(source, "$");
    return is_anchor ? JSON_ATOM_ANCHOR : JSON_ATOM_CHARACTER;
}

struct json_atom *json_atom_new(struct span source, uint32_t options) {
    int error;
    size_t offset;
    pcre2_code *code =
        pcre2_compile((PCRE2_SPTR)source.bytes, source.length,
                      JSON_PATTERN_OPTIONS | PCRE2_ANCHORED | PCRE2_NO_START_OPTIMIZE | options,
                      &error, &offset, NULL);
    if (code == NULL) {
        return NULL;
    }
    struct json_atom *atom = memory_alloc_zeroed(sizeof(*atom));
    buffer_append_span(&atom->source, source);
    atom->options = options;
    atom->kind = kind_of(source);
    atom->code = code;
    return atom;
}

/* Lets PCRE2 match the atom. The time of one call is proportional to the size of a class, and to
 * the length of a sequence. */
static uint32_t evaluate(const struct json_atom *atom, struct json_subject *subject,
                         uint32_t position) {
    subject->work_left -= PCRE2_CALL_WORK + (int64_t)(atom->source.length / 4);
    if (pcre2_match(atom->code, (PCRE2_SPTR)subject->text.bytes, subject->text.length,
                    subject->offsets[position], PCRE2_NO_UTF_CHECK, subject->match, NULL) < 0) {
        return JSON_ATOM_MISMATCH;
    }
    const size_t end = pcre2_get_ovector_pointer(subject->match)[1];
    for (; subject->offsets[position] < end; position++) {
        subject->work_left--;
    }
    return position;
}

/* Returns the UTF-8 bytes of a character as a number, plus one so that it is never zero. */
static uint64_t character_at(const struct json_subject *subject, uint32_t position) {
    uint64_t bytes = 0;
    for (uint32_t i = subject->offsets[position]; i < subject->offsets[position + 1]; i++) {
        bytes = bytes << 8 | (unsigned char)subject->text.bytes[i];
    }
    return bytes + 1;
}

/* Charges the run of regional indicators (U+1F1E6 to U+1F1FF) before this position. Each pair forms
 * a flag emoji, so PCRE2 counts the whole run to find where \X ends. */
static void charge_regional_indicators(struct json_subject *subject, uint32_t position) {
    const uint64_t first = 0xf09f87a6 + 1; /* U+1F1E6, as character_at() returns it */
    while (position > 0 && character_at(subject, --position) - first < 26) {
        subject->work_left--;
    }
}

uint32_t json_atom_match_slowly(struct json_atom *atom, struct json_subject *subject,
                                uint32_t position) {
    const bool is_anchor = atom->kind == JSON_ATOM_ANCHOR;
    if (!is_anchor && position == subject->length) {
        return JSON_ATOM_MISMATCH;
    }
    if (atom->kind == JSON_ATOM_SEQUENCE) {
        charge_regional_indicators(subject, position);
        return evaluate(atom, subject, position);
    }
    if (is_anchor && (position == 0 || position + 1 >= subject->length)) {
        return evaluate(atom, subject, position);
    }
    const uint64_t previous = is_anchor ? character_at(subject, position - 1) : 0;
    const uint64_t key = previous << 32 | character_at(subject, position);
    const size_t slot = (size_t)(key * HASH_MULTIPLIER >> (64 - JSON_ATOM_CACHE_BITS));
    if (atom->keys[slot] != key) {
        atom->keys[slot] = key;
        atom->results[slot] = evaluate(atom, subject, position) != JSON_ATOM_MISMATCH;
    }
    if (key - 1 <= INT8_MAX) {
        atom->knows_byte[key - 1] = true;
        atom->matches_byte[key - 1] = atom->results[slot];
    }
    return atom->results[slot] ? position + !is_anchor : JSON_ATOM_MISMATCH;
}

void json_atom_free(struct json_atom *atom) {
    buffer_free(&atom->source);
    pcre2_code_free(atom->code);
    memory_free(atom);
}
