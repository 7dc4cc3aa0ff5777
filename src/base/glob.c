#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* memmem() */
#endif

#include "base/glob.h"

#include "base/block.h"

#include <limits.h>
#include <string.h>

#define BYTE_VALUES 256
/* A class in which each member is escaped, with its brackets and a "^". */
#define CLASS_BYTES_MAX (2 * BYTE_VALUES + 3)
/* memchr() searches this many bytes in the time that one element takes. */
#define SEARCHED_BYTES_PER_WORK 16

/* A byte as a class compares it: signed where case counts; otherwise what the C library's tolower()
 * makes of it, which is unsigned but for 0xff. Only the bounds of ranges show the difference. */
static inline int byte_fold(char byte, bool nocase) {
    signed char number = (signed char)byte;
    if (!nocase || number == -1) {
        return number;
    }
    if (number < 0) {
        return number + 256;
    }
    return number >= 'A' && number <= 'Z' ? number - 'A' + 'a' : number;
}

/* One member of a class: a byte, or a range. */
struct member {
    char low;
    char high;
    bool is_escaped;
    size_t length; /* in the pattern */
};

/* Parses the member at this place. The oddities are redis-server's: a range may be written
 * backwards, its bounds are ordered as signed bytes, and its right bound may be a "]". */
static inline struct member member_at(struct span pattern, size_t place) {
    const char *bytes = pattern.bytes + place;
    const size_t rest = pattern.length - place;
    if (bytes[0] == '\\' && rest >= 2) {
        return (struct member){.low = bytes[1], .high = bytes[1], .is_escaped = true, .length = 2};
    }
    if (rest >= 3 && bytes[1] == '-') {
        const bool ordered = (signed char)bytes[0] <= (signed char)bytes[2];
        return (struct member){
            .low = bytes[ordered ? 0 : 2], .high = bytes[ordered ? 2 : 0], .length = 3};
    }
    return (struct member){.low = bytes[0], .high = bytes[0], .length = 1};
}

/* Matches a class such as [a-z], where `pattern` starts after the opening bracket. Returns the
 * number of pattern bytes up to and including the closing one. As in redis-server, a class that
 * does not end takes the rest of the pattern, and an escaped byte never folds its case. */
static size_t class_match(struct span pattern, char byte, bool nocase, bool *matches) {
    const bool inverted = pattern.length != 0 && pattern.bytes[0] == '^';
    size_t place = inverted;
    bool found = false;
    while (place < pattern.length && pattern.bytes[place] != ']') {
        const struct member member = member_at(pattern, place);
        const bool folds = nocase && !member.is_escaped;
        const int folded = byte_fold(byte, folds);
        found |= folded >= byte_fold(member.low, folds) && folded <= byte_fold(member.high, folds);
        place += member.length;
    }
    *matches = found != inverted;
    return place < pattern.length ? place + 1 : place;
}

/* One element that is not a star against one byte: the number of pattern bytes that it has, which
 * does not depend on the byte. */
__attribute__((always_inline)) static inline size_t element_match(struct span pattern, char byte,
                                                                  bool nocase, bool *matches) {
    char first = pattern.bytes[0];
    if (first == '?') {
        *matches = true;
        return 1;
    }
    if (first == '[') {
        struct span rest = span_of(pattern.bytes + 1, pattern.length - 1);
        return 1 + class_match(rest, byte, nocase, matches);
    }
    size_t used = first == '\\' && pattern.length >= 2 ? 2 : 1;
    *matches = byte_fold(pattern.bytes[used - 1], nocase) == byte_fold(byte, nocase);
    return used;
}

/* Returns the place of the first byte at or after `place` that is not a star. */
static inline size_t skip_stars(struct span pattern, size_t place) {
    while (place < pattern.length && pattern.bytes[place] == '*') {
        place++;
    }
    return place;
}

/* Returns whether this byte of a pattern stands for itself. */
static inline bool is_literal(char byte) {
    return byte != '*' && byte != '?' && byte != '[' && byte != '\\';
}

/* Lets the last star take all bytes before the next occurrence of the literal that follows it.
 * Returns false if there is no such occurrence. */
static inline bool seek_literal(struct span pattern, struct span text, struct glob_progress *at,
                                int64_t *work) {
    const char literal = pattern.bytes[at->place];
    if (!is_literal(literal)) {
        return true;
    }
    const char *found = memchr(text.bytes + at->position, literal, text.length - at->position);
    const size_t end = found == NULL ? text.length : (size_t)(found - text.bytes);
    *work -= (int64_t)((end - at->position) / SEARCHED_BYTES_PER_WORK);
    at->position = at->star_position = end;
    return found != NULL;
}

/* Positions the section of the pattern that follows a star, in linear time. The last section goes
 * at the end of the text, and a section of literals goes at its first occurrence. Other sections
 * are left to the caller. Returns false if the section fits nowhere. */
static bool seek_section(struct span pattern, struct span text, struct glob_progress *at) {
    const size_t rest = text.length - at->position;
    size_t end = at->place;
    size_t elements = 0;
    bool are_literals = true;
    for (bool ignored; end < pattern.length && pattern.bytes[end] != '*'; elements++) {
        if (elements == rest) {
            return false;
        }
        are_literals &= is_literal(pattern.bytes[end]);
        end +=
            element_match(span_of(pattern.bytes + end, pattern.length - end), 0, false, &ignored);
    }
    if (end == pattern.length) {
        at->position = text.length - elements;
        at->star_place = 0;
    } else if (are_literals) {
        const char *found =
            memmem(text.bytes + at->position, rest, pattern.bytes + at->place, elements);
        if (found == NULL) {
            return false;
        }
        at->position = at->star_position = (size_t)(found - text.bytes);
    }
    return true;
}

enum mode {
    MODE_PLAIN,
    MODE_NOCASE,
    MODE_SECTIONS, /* uses seek_section(), whose work is not counted */
};

/* Matches until the result is known or the work is spent. Every element but a star takes exactly
 * one byte, so only the last star can still profit from taking more. That bounds the work by
 * pattern length x text length. */
__attribute__((always_inline)) static inline enum glob_result
match(struct span pattern, struct span text, enum mode mode, struct glob_progress *at,
      int64_t *work) {
    const bool nocase = mode == MODE_NOCASE;
    if (text.length == 0) {
        /* In redis-server, not even "*" matches an empty text. */
        return pattern.length == 0 ? GLOB_MATCH : GLOB_MISMATCH;
    }
    while (at->position < text.length) {
        if (*work <= 0) {
            return GLOB_UNDECIDED;
        }
        if (at->place < pattern.length && pattern.bytes[at->place] == '*') {
            at->star_place = at->place = skip_stars(pattern, at->place);
            at->star_position = at->position;
            if (at->place == pattern.length) {
                return GLOB_MATCH;
            }
            if (mode == MODE_SECTIONS && !seek_section(pattern, text, at)) {
                return GLOB_MISMATCH;
            }
        }
        const bool follows_star = at->star_place != 0 && at->place == at->star_place;
        if (follows_star && !nocase && !seek_literal(pattern, text, at, work)) {
            return GLOB_MISMATCH;
        }
        bool matches = false;
        size_t used = 1;
        if (at->place < pattern.length) {
            const struct span rest = span_of(pattern.bytes + at->place, pattern.length - at->place);
            used = element_match(rest, text.bytes[at->position], nocase, &matches);
        }
        *work -= (int64_t)used;
        if (matches) {
            at->place += used;
            at->position++;
        } else if (at->star_place != 0) {
            at->place = at->star_place;
            at->position = ++at->star_position;
        } else {
            return GLOB_MISMATCH;
        }
    }
    return skip_stars(pattern, at->place) == pattern.length ? GLOB_MATCH : GLOB_MISMATCH;
}

/* Returns whether the literals with which the pattern begins rule out the text. Most keys fail this
 * test, which is much cheaper than match(). */
static inline bool has_other_prefix(struct span pattern, struct span text) {
    const size_t length = pattern.length < text.length ? pattern.length : text.length;
    const size_t end = length < GLOB_SHORT_BYTES ? length : GLOB_SHORT_BYTES;
    for (size_t i = 0; i < end && is_literal(pattern.bytes[i]); i++) {
        if (pattern.bytes[i] != text.bytes[i]) {
            return true;
        }
    }
    return false;
}

enum glob_result glob_match_step(struct span pattern, struct span text,
                                 struct glob_progress *progress, int64_t *work) {
    if (has_other_prefix(pattern, text)) {
        return GLOB_MISMATCH;
    }
    /* These copies can stay in registers. */
    struct glob_progress at = *progress;
    int64_t left = *work;
    const enum glob_result result = match(pattern, text, MODE_PLAIN, &at, &left);
    if (result == GLOB_UNDECIDED) {
        *progress = at;
    }
    *work = left;
    return result;
}

bool glob_match(struct span pattern, struct span text) {
    struct glob_progress at = {0};
    int64_t work = INT64_MAX;
    if (pattern.length > GLOB_SHORT_BYTES) {
        return match(pattern, text, MODE_SECTIONS, &at, &work) == GLOB_MATCH;
    }
    return glob_match_step(pattern, text, &at, &work) == GLOB_MATCH;
}

bool glob_match_nocase(struct span pattern, struct span text) {
    struct glob_progress at = {0};
    int64_t work = INT64_MAX;
    return match(pattern, text, MODE_NOCASE, &at, &work) == GLOB_MATCH;
}

/* ---- shortening ---- */

/* Writes a class with each of its members once. `class` includes the brackets, and is longer than
 * CLASS_BYTES_MAX. Returns the length of the result. */
static size_t write_short_class(struct span class, char *target) {
    const bool inverted = class.bytes[1] == '^';
    /* How many ranges begin at each byte, minus those that have ended just before it. */
    int64_t changes[BYTE_VALUES + 1] = {0};
    for (size_t place = 1U + inverted; place < class.length && class.bytes[place] != ']';) {
        const struct member member = member_at(class, place);
        changes[(signed char)member.low - SCHAR_MIN]++;
        changes[(signed char)member.high - SCHAR_MIN + 1]--;
        place += member.length;
    }
    size_t length = 1U + inverted;
    memcpy(target, class.bytes, length);
    int64_t ranges = 0;
    for (int i = 0; i < BYTE_VALUES; i++) {
        ranges += changes[i];
        if (ranges > 0) {
            target[length++] = '\\';
            target[length++] = (char)(i + SCHAR_MIN);
        }
    }
    target[length++] = ']';
    return length;
}

struct block *glob_shorten(struct span pattern) {
    struct block *block = block_try_new(pattern.length);
    for (size_t place = 0; block != NULL && place < pattern.length;) {
        struct span element = span_of(pattern.bytes + place, pattern.length - place);
        bool ignored;
        element.length = element_match(element, '\0', false, &ignored);
        place = element.bytes[0] == '*' ? skip_stars(pattern, place) : place + element.length;
        if (element.length > CLASS_BYTES_MAX) {
            block->length += write_short_class(element, block->bytes + block->length);
        } else {
            memcpy(block->bytes + block->length, element.bytes, element.length);
            block->length += element.length;
        }
    }
    return block;
}

struct block *glob_shorten_if_long(struct span *pattern) {
    struct block *block = pattern->length > GLOB_SHORT_BYTES ? glob_shorten(*pattern) : NULL;
    if (block != NULL) {
        *pattern = block_span(block);
    }
    return block;
}
