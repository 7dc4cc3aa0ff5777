#include "core/store/usage/key_pattern.h"

#include "base/assertion.h"
#include "base/utf8.h"

#define KEY_BYTES_READ_MAX 512
#define UUID_BYTES 36
/* The lengths from which a word counts as an identifier, by what it consists of. */
#define HEX_BYTES_MIN 6
#define MIXED_CASE_BYTES_MIN 16
#define WITH_DIGIT_BYTES_MIN 20
#define ONE_CASE_BYTES_MIN 32
/* Random bytes rarely begin with a word of this length and a separator. */
#define PREFIX_WORD_BYTES_MIN 3
/* Likewise a word of this length without a separator, and a text of that length in their midst. */
#define PLAIN_WORD_BYTES_MIN 4
#define INNER_TEXT_BYTES_MIN 6
#define UUID_FIRST_PART_BYTES 8

enum { ENDS_WORD = 1, ENDS_SEGMENT = 2 };

static const uint8_t separators[UINT8_MAX + 1] = {
    ['.'] = ENDS_WORD,    ['_'] = ENDS_WORD,    ['-'] = ENDS_WORD,    ['+'] = ENDS_WORD,
    ['@'] = ENDS_WORD,    [':'] = ENDS_SEGMENT, ['/'] = ENDS_SEGMENT, ['\\'] = ENDS_SEGMENT,
    ['|'] = ENDS_SEGMENT, ['{'] = ENDS_SEGMENT, ['}'] = ENDS_SEGMENT, ['['] = ENDS_SEGMENT,
    [']'] = ENDS_SEGMENT, ['('] = ENDS_SEGMENT, [')'] = ENDS_SEGMENT, ['='] = ENDS_SEGMENT,
    ['?'] = ENDS_SEGMENT, ['&'] = ENDS_SEGMENT, ['#'] = ENDS_SEGMENT, [','] = ENDS_SEGMENT,
    [';'] = ENDS_SEGMENT, ['"'] = ENDS_SEGMENT, [' '] = ENDS_WORD,
};

bool key_pattern_ends_segment(char byte) {
    return separators[(unsigned char)byte] == ENDS_SEGMENT;
}

bool key_pattern_ends_word(char byte) {
    return separators[(unsigned char)byte] != 0;
}

static unsigned is_between(char byte, char first, char last) {
    return (unsigned char)(byte - first) <= last - first;
}

static unsigned is_hex(char byte) {
    return is_between(byte, '0', '9') | is_between((char)(byte | ' '), 'a', 'f');
}

static bool is_letter(char byte) {
    return is_between((char)(byte | ' '), 'a', 'z') != 0;
}

struct word {
    size_t length;
    size_t digits;
    size_t numbers;  /* runs of digits */
    size_t capitals; /* runs of capital letters */
    size_t hex_digits;
};

/* Describes the first word. The loop does not branch on the bytes, which are often random. */
static struct word read_word(struct span text) {
    struct word word = {0};
    unsigned was_digit = 0;
    unsigned was_capital = 0;
    for (; word.length < text.length && !key_pattern_ends_word(text.bytes[word.length]);
         word.length++) {
        const char byte = text.bytes[word.length];
        const unsigned is_digit = is_between(byte, '0', '9');
        const unsigned is_capital = is_between(byte, 'A', 'Z');
        word.digits += is_digit;
        word.numbers += is_digit & ~was_digit;
        word.capitals += is_capital & ~was_capital;
        word.hex_digits += is_hex(byte);
        was_digit = is_digit;
        was_capital = is_capital;
    }
    return word;
}

/* Returns how many leading bytes of a word stay in the pattern. One digit stays, as in `v2`. */
static size_t literal_bytes(const struct word *word, const char *bytes) {
    const size_t length = word->length;
    if (word->digits == length || word->numbers > 1 ||
        (word->hex_digits == length && word->digits > 0 && length >= HEX_BYTES_MIN) ||
        (length >= MIXED_CASE_BYTES_MIN && 4 * word->capitals > length) ||
        (length >= ONE_CASE_BYTES_MIN && (word->capitals <= 1 || 5 * word->capitals >= length))) {
        return 0;
    }
    if (word->digits > 1 && is_between(bytes[length - 1], '0', '9')) {
        return length - word->digits;
    }
    return word->digits > 2 || (word->digits > 0 && length >= WITH_DIGIT_BYTES_MIN) ? 0 : length;
}

static bool begins_with_uuid(struct span text) {
    static const char form[] = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";
    bool fits = text.length >= UUID_BYTES;
    for (size_t i = 0; fits && i < UUID_BYTES; i++) {
        fits = form[i] == '-' ? text.bytes[i] == '-' : is_hex(text.bytes[i]) != 0;
    }
    return fits;
}

/* Returns the length of a name to which the first word appends a UUID or a hexadecimal identifier
 * without a separator, as ASP.NET's cache does with its instance name. Returns 0 if there is none.
 * A name can end in hexadecimal letters, so the identifier must have one of the usual lengths. */
static size_t joined_name_bytes(struct span text, const struct word *word) {
    static const size_t usual_lengths[] = {128, 64, 40, 32, 24, 16};
    if (word->length > UUID_FIRST_PART_BYTES) {
        const size_t name = word->length - UUID_FIRST_PART_BYTES;
        if (begins_with_uuid(span_of(text.bytes + name, text.length - name))) {
            return name;
        }
    }
    size_t hex = 0;
    while (hex < word->length && is_hex(text.bytes[word->length - 1 - hex])) {
        hex++;
    }
    for (size_t i = 0; word->digits > 0 && i < sizeof(usual_lengths) / sizeof(size_t); i++) {
        if (hex >= usual_lengths[i]) {
            const struct word name =
                read_word(span_of(text.bytes, word->length - usual_lengths[i]));
            const bool is_name =
                name.hex_digits < name.length ||
                (name.capitals == 1 && name.length > 1 && is_between(text.bytes[0], 'A', 'Z') &&
                 is_between(text.bytes[1], 'a', 'z'));
            return is_name && name.length > 1 && name.digits <= 1 ? name.length : 0;
        }
    }
    return 0;
}

/* Returns the length of an e-mail address that begins the text, or 0. A dot can also follow a
 * prefix, so the local part has dots only if `allows_dots`. */
static size_t address_bytes(struct span text, bool allows_dots) {
    size_t at = 0;
    while (at < text.length && (!key_pattern_ends_word(text.bytes[at]) || text.bytes[at] == '+' ||
                                (allows_dots && text.bytes[at] == '.'))) {
        at++;
    }
    if (at == 0 || at == text.length || text.bytes[at] != '@') {
        return 0;
    }
    bool has_dot = false;
    for (; at < text.length && !key_pattern_ends_segment(text.bytes[at]) && text.bytes[at] != '_';
         at++) {
        has_dot |= text.bytes[at] == '.';
    }
    return has_dot ? at : 0;
}

/* Appends a byte. A star joins the star before it, and a full pattern ends with a star. */
static void append(struct key_pattern *pattern, char byte) {
    if (byte == '*') {
        uint8_t end = pattern->length;
        while (end > 0 && separators[(unsigned char)pattern->bytes[end - 1]] == ENDS_WORD) {
            end--;
        }
        if (end > 0 && pattern->bytes[end - 1] == '*') {
            pattern->length = end;
            return;
        }
    }
    if (pattern->length == KEY_PATTERN_BYTES_MAX) {
        pattern->bytes[KEY_PATTERN_BYTES_MAX - 1] = '*';
    } else {
        pattern->bytes[pattern->length++] = byte;
    }
}

/* Appends the pattern of the word or identifier at this offset, and returns its length. */
static size_t append_word(struct key_pattern *pattern, struct span key, size_t at,
                          bool may_have_address) {
    const struct span rest = span_of(key.bytes + at, key.length - at);
    struct word word = read_word(rest);
    size_t skipped = 0;
    if (begins_with_uuid(rest)) {
        skipped = UUID_BYTES;
    } else if (may_have_address) {
        skipped = address_bytes(rest, at > 0 && (key.bytes[at - 1] == '.' ||
                                                 key_pattern_ends_segment(key.bytes[at - 1])));
    }
    if (skipped > 0) {
        append(pattern, '*');
        return skipped;
    }
    /* The identifier after a joined name is the next word. */
    const size_t name = joined_name_bytes(rest, &word);
    if (name > 0) {
        word = read_word(span_of(rest.bytes, name));
    }
    /* Django begins each key with the cache's version, as in ":1:". */
    const bool is_version = at == 1 && key.bytes[0] == ':' && word.length == 1;
    const size_t literal = is_version ? 1 : literal_bytes(&word, rest.bytes);
    for (size_t i = 0; i < literal; i++) {
        append(pattern, rest.bytes[i]);
    }
    if (literal < word.length) {
        append(pattern, '*');
    }
    return word.length;
}

/* Returns the offset of the first control character or invalid UTF-8, or else the key's length. */
static size_t text_bytes(struct span key) {
    size_t at = 0;
    while (at < key.length && (unsigned char)key.bytes[at] >= ' ') {
        const size_t length = utf8_character_length(span_of(key.bytes + at, key.length - at));
        if (length == 0) {
            break;
        }
        at += length;
    }
    return at;
}

/* Returns the length of the prefix in the text that precedes a binary byte. Binary data can begin
 * with printable bytes, so a separator counts only after a plausible word. */
static size_t binary_prefix_bytes(struct span text) {
    size_t prefix = 0;
    size_t word = 0;
    for (size_t at = 0; at < text.length; at++) {
        const char byte = text.bytes[at];
        const bool is_long = word >= PREFIX_WORD_BYTES_MIN || (word > 1 && word == at);
        if (byte == ':' ? word > 0 || (at > 0 && text.bytes[at - 1] == '}')
                        : is_long && key_pattern_ends_word(byte)) {
            prefix = at + 1;
        }
        word = is_letter(byte) || (unsigned char)byte > INT8_MAX || is_between(byte, '0', '9')
                   ? word + 1
                   : 0;
    }
    return prefix;
}

/* Returns the length of the word that begins the bytes, if random bytes would rarely form it: it is
 * long enough, and its letters after the first have one case. Otherwise returns 0. */
static size_t plain_word_bytes(struct span bytes) {
    if (bytes.length < PLAIN_WORD_BYTES_MIN || !is_letter(bytes.bytes[0])) {
        return 0;
    }
    const bool is_upper =
        is_between(bytes.bytes[0], 'A', 'Z') && is_between(bytes.bytes[1], 'A', 'Z');
    size_t length = 1;
    while (length < bytes.length &&
           is_between(bytes.bytes[length], is_upper ? 'A' : 'a', is_upper ? 'Z' : 'z')) {
        length++;
    }
    return length >= PLAIN_WORD_BYTES_MIN ? length : 0;
}

/* Returns the text that begins the bytes. If binary data follows, that is only a prefix. */
static struct span leading_text(struct span bytes) {
    const struct span text = span_of(bytes.bytes, text_bytes(bytes));
    if (text.length == bytes.length) {
        return text;
    }
    const size_t prefix = binary_prefix_bytes(text);
    return span_of(text.bytes, prefix > 0 ? prefix : plain_word_bytes(text));
}

/* Returns the offset at which readable text resumes after binary data, or else the length. */
static size_t find_text(struct span bytes) {
    /* Java's serialization of a String, which Spring's RedisTemplate applies to keys by default.
     * Two bytes with the length follow. They can look like letters. */
    static const struct span java_string = SPAN_LITERAL("\xac\xed\x00\x05t");
    if (span_starts_with(bytes, java_string) && bytes.length >= java_string.length + 2) {
        return java_string.length + 2;
    }
    for (size_t at = 1; at < bytes.length; at++) {
        const struct span rest = span_of(bytes.bytes + at, bytes.length - at);
        const bool is_length = (unsigned char)rest.bytes[0] == rest.length - 1;
        if (is_length || plain_word_bytes(rest) == 0) {
            continue;
        }
        const size_t length = text_bytes(span_of(
            rest.bytes, rest.length < INNER_TEXT_BYTES_MIN ? rest.length : INNER_TEXT_BYTES_MIN));
        const bool follows_colon = bytes.bytes[at - 1] == ':' && at > 1;
        if (length == INNER_TEXT_BYTES_MIN || (follows_colon && length == rest.length)) {
            return at - follows_colon;
        }
    }
    return bytes.length;
}

/* Appends the pattern of a text without binary data. */
static void append_text(struct key_pattern *pattern, struct span text) {
    const bool may_have_address = text.length > 0 && memchr(text.bytes, '@', text.length) != NULL;
    for (size_t at = 0; at < text.length;) {
        if (key_pattern_ends_word(text.bytes[at])) {
            append(pattern, text.bytes[at++]);
        } else {
            at += append_word(pattern, text, at, may_have_address);
        }
    }
}

/* The pattern has the key's leading text, and the first text after binary data. A star stands for
 * each of the other parts, and for the unread part of a long key. */
void key_pattern_of(struct span key, struct key_pattern *pattern) {
    const bool is_long = key.length > KEY_BYTES_READ_MAX;
    key.length = is_long ? KEY_BYTES_READ_MAX : key.length;
    pattern->length = 0;
    struct span text = leading_text(key);
    append_text(pattern, text);
    if (text.length < key.length) {
        append(pattern, '*');
        key = span_of(key.bytes + text.length, key.length - text.length);
        const size_t skipped = find_text(key);
        key = span_of(key.bytes + skipped, key.length - skipped);
        text = leading_text(key);
        append_text(pattern, text);
    }
    if (is_long || text.length < key.length) {
        append(pattern, '*');
    }
}

void key_pattern_replace(struct key_pattern *pattern, size_t begin, size_t end) {
    ASSERT(begin < end && end <= pattern->length);
    pattern->bytes[begin] = '*';
    memmove(pattern->bytes + begin + 1, pattern->bytes + end, pattern->length - end);
    pattern->length = (uint8_t)(pattern->length - (end - begin - 1));
}

void key_pattern_join_stars(struct key_pattern *pattern) {
    const struct key_pattern old = *pattern;
    pattern->length = 0;
    for (size_t i = 0; i < old.length; i++) {
        append(pattern, old.bytes[i]);
    }
}

/* ---- groups ---- */

int key_group_compare(const struct key_group *a, const struct key_group *b) {
    if (a->database != b->database) {
        return a->database < b->database ? -1 : 1;
    }
    return span_compare(key_pattern_text(&a->pattern), key_pattern_text(&b->pattern));
}

void key_group_add(struct key_group *target, const struct key_group *source) {
    target->keys += source->keys;
    target->keys_without_ttl += source->keys_without_ttl;
    target->bytes += source->bytes;
    target->disk_bytes += source->disk_bytes;
    target->saved_bytes += source->saved_bytes;
    target->savable_bytes += source->savable_bytes;
    target->tried_bytes += source->tried_bytes;
    target->tried_saving_bytes += source->tried_saving_bytes;
    target->requests += source->requests;
    target->hits += source->hits;
    target->misses += source->misses;
    target->types |= source->types;
    target->samples += source->samples;
    target->shards = source->shards > target->shards ? source->shards : target->shards;
    target->weight = 1; /* The group was seen again, so it is no chance find. */
}

void key_group_scale_keys(struct key_group *group, double factor) {
    group->keys *= factor;
    group->keys_without_ttl *= factor;
    group->bytes *= factor;
    group->disk_bytes *= factor;
    group->saved_bytes *= factor;
    group->savable_bytes *= factor;
}
