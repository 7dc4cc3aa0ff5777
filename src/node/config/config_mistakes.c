#include "node/config/config_mistakes.h"

#include "base/glob.h"
#include "base/numbers.h"
#include "node/config/config_entries.h"

#define COUNT_OF(array) (sizeof(array) / sizeof((array)[0]))
#define NAME_BYTES_MAX 64 /* what is longer is like no name */
#define PLAUSIBLE_LIMIT_BYTES_MIN (1 << 20)

/* ---- names ---- */

/* Lines that are no options. */
static const struct {
    const char *name;
    size_t words;
    const char *value;
} other_lines[] = {
    {"include", 2, "one path: a file name, or a pattern such as /etc/tarn/*.conf"},
    {"rename-command", 3,
     "two names: the command and its new name, or \"\" to disable the command"},
};

static char folded(char byte) {
    return byte == '_' ? '-' : byte >= 'A' && byte <= 'Z' ? (char)(byte + 'a' - 'A') : byte;
}

static size_t least(size_t a, size_t b) {
    return a < b ? a : b;
}

/* How many letters are missing, too many, wrong, or exchanged with the next one (the optimal string
 * alignment distance). Rows of its matrix: this one and the two before it. */
static size_t distance(struct span typed, struct span name) {
    size_t rows[3][NAME_BYTES_MAX + 1] = {{0}};
    for (size_t j = 0; j <= name.length; j++) {
        rows[0][j] = j;
    }
    for (size_t i = 1; i <= typed.length; i++) {
        size_t *row = rows[i % 3];
        const size_t *last = rows[(i + 2) % 3];
        row[0] = i;
        for (size_t j = 1; j <= name.length; j++) {
            char a = folded(typed.bytes[i - 1]);
            char b = folded(name.bytes[j - 1]);
            row[j] = least(last[j - 1] + (a != b), least(last[j], row[j - 1]) + 1);
            bool is_exchanged =
                i > 1 && j > 1 && a == folded(name.bytes[j - 2]) && b == folded(typed.bytes[i - 2]);
            row[j] = is_exchanged ? least(row[j], rows[(i + 1) % 3][j - 2] + 1) : row[j];
        }
    }
    return rows[typed.length % 3][name.length];
}

struct likeness {
    struct span typed;
    const char *name; /* the most like it, or NULL */
    const struct option *row;
    size_t distance;
};

static void compare(struct likeness *likeness, const char *name, const struct option *row) {
    struct span known = span_of_string(name);
    size_t found = known.length > NAME_BYTES_MAX ? SIZE_MAX : distance(likeness->typed, known);
    if (found < likeness->distance) {
        likeness->name = name;
        likeness->row = row;
        likeness->distance = found;
    }
}

/* The known name that somebody may have meant: a fifth of the letters may be wrong, and one. */
static struct likeness name_like(const struct config *config, struct span typed) {
    struct likeness likeness = {.typed = typed, .distance = 2 + typed.length / 5};
    if (typed.length > NAME_BYTES_MAX || typed.length < 2) {
        return likeness;
    }
    for (size_t i = 0; i < config->count; i++) {
        const struct option *row = config->entries[i].row;
        compare(&likeness, row->name, row);
        if (row->alias != NULL) {
            compare(&likeness, row->alias, row);
        }
    }
    for (size_t i = 0; i < COUNT_OF(other_lines); i++) {
        compare(&likeness, other_lines[i].name, NULL);
    }
    return likeness;
}

/* The beginning of a word that can be a name: "requirepass" of "requirepass=secret". */
static struct span name_of(struct span word) {
    size_t length = 0;
    while (length < word.length &&
           (folded(word.bytes[length]) == '-' ||
            (folded(word.bytes[length]) >= 'a' && folded(word.bytes[length]) <= 'z'))) {
        length++;
    }
    return span_of(word.bytes, length);
}

/* ---- the line ---- */

/* A password may stand in the line, whatever else is wrong with it. */
static bool tells_secrets(struct span line) {
    static const char *const patterns[] = {
        "*pass*", "*pwd*", "*secret*", "*token*", "*cred*", "*auth[^a-z-]*", "*user[^a-z-]*",
    };
    for (size_t i = 0; i < COUNT_OF(patterns); i++) {
        if (glob_match_nocase(span_of_string(patterns[i]), line)) {
            return true;
        }
    }
    return false;
}

/* What the hints look at. */
struct subject {
    const struct config *config;
    const struct mistake *mistake;
    struct span name;         /* the first word, as far as it can be a name */
    const struct option *row; /* that has just this name, or NULL */
    bool is_separated;        /* the name ends with its word */
};

static struct subject subject_of(const struct config *config, const struct mistake *mistake) {
    struct span first = mistake->count == 0 ? mistake->line : mistake->words[0];
    struct subject subject = {.config = config, .mistake = mistake, .name = name_of(first)};
    const struct config_entry *entry = config_find(config, subject.name);
    subject.row = entry == NULL ? NULL : entry->row;
    subject.is_separated = mistake->count != 0 && subject.name.length == first.length;
    return subject;
}

static bool has_secrets(const struct subject *subject) {
    const struct option *row =
        subject->row != NULL ? subject->row : name_like(subject->config, subject->name).row;
    return (row != NULL && (row->flags & OPTION_SENSITIVE) != 0) ||
           tells_secrets(subject->mistake->line);
}

/* Shows the line as it was written, but for passwords and what a terminal would obey. */
static void show_line(const struct subject *subject, struct buffer *text) {
    struct span line = subject->mistake->line;
    buffer_append_string(text, ">>> '");
    if (has_secrets(subject)) {
        buffer_append_span(text, subject->row == NULL ? span_of(NULL, 0) : subject->name);
        buffer_append_string(text, subject->row == NULL ? "(hidden)" : " (hidden)");
    } else {
        for (size_t i = 0; i < line.length; i++) {
            unsigned char byte = (unsigned char)line.bytes[i];
            buffer_append_byte(text, byte < ' ' || byte == 127 ? '?' : (char)byte);
        }
    }
    buffer_append_string(text, "'\n");
}

/* ---- hints: each is false when it has nothing to say ---- */

static bool begins_with(struct span text, const char *start) {
    size_t length = strlen(start);
    return text.length >= length && memcmp(text.bytes, start, length) == 0;
}

/* What word processors and web pages make of blanks and quotes: the cause, or NULL. */
static const char *odd_sign(struct span text) {
    static const struct {
        const char *first;
        const char *last;
        const char *cause;
    } signs[] = {
        {"\xc2\xa0", "\xc2\xa0", "a no-break space (U+00A0). Replace it with a normal space"},
        {"\xe2\x80\x80", "\xe2\x80\x8b", "a special Unicode space. Replace it with a normal space"},
        {"\xe2\x80\x98", "\xe2\x80\x9f", "typographic quotes. Replace them with straight quotes"},
        {"\xe2\x80\xaf", "\xe2\x80\xaf", "a narrow no-break space. Replace it with a normal space"},
        {"\xe3\x80\x80", "\xe3\x80\x80", "an ideographic space. Replace it with a normal space"},
    };
    for (size_t i = 0; i < COUNT_OF(signs); i++) {
        size_t length = strlen(signs[i].first);
        if (text.length >= length && memcmp(text.bytes, signs[i].first, length) >= 0 &&
            memcmp(text.bytes, signs[i].last, length) <= 0) {
            return signs[i].cause;
        }
    }
    /* Alone it is no UTF-8, but the same blank in Latin-1. */
    return text.bytes[0] == '\xa0' ? signs[0].cause : NULL;
}

static bool hint_typography(const struct subject *subject, struct buffer *text) {
    struct span line = subject->mistake->line;
    for (size_t i = 0; i < line.length; i++) {
        bool is_inside = i > 0 && (line.bytes[i] & 0xc0) == 0x80 && (line.bytes[i - 1] & 0x80) != 0;
        const char *cause = is_inside ? NULL : odd_sign(span_of(line.bytes + i, line.length - i));
        if (cause != NULL) {
            buffer_format(text, "The line has %s", cause);
            return true;
        }
    }
    return false;
}

/* "name=value", "name = value", "name: value". */
static bool hint_assignment(const struct subject *subject, struct buffer *text) {
    const struct mistake *mistake = subject->mistake;
    struct span behind = span_of(NULL, 0);
    if (subject->row != NULL && !subject->is_separated) {
        struct span first = mistake->count == 0 ? mistake->line : mistake->words[0];
        behind = span_of(first.bytes + subject->name.length, first.length - subject->name.length);
    } else if (subject->row != NULL && mistake->count > 1) {
        behind = mistake->words[1];
    }
    if (behind.length == 0 || (behind.bytes[0] != '=' && behind.bytes[0] != ':')) {
        return false;
    }
    buffer_format(text, "Separate the name and the value with a space, not with '%c': %s%s VALUE",
                  behind.bytes[0], mistake->is_argument ? "--" : "", subject->row->name);
    return true;
}

static bool hint_comment(const struct subject *subject, struct buffer *text) {
    const struct mistake *mistake = subject->mistake;
    bool has_other_sign = begins_with(mistake->line, ";") || begins_with(mistake->line, "//");
    bool is_behind = false;
    for (size_t i = 1; i < mistake->count && !mistake->is_argument; i++) {
        /* The line `user` has hashes. */
        is_behind |= !span_is(subject->name, "user") &&
                     (begins_with(mistake->words[i], "#") || begins_with(mistake->words[i], ";") ||
                      begins_with(mistake->words[i], "//"));
    }
    if (has_other_sign || is_behind) {
        buffer_append_string(text, "A comment must be on a line of its own that begins with #");
    }
    return has_other_sign || is_behind;
}

/* "--port 1" in a file; on the command line, several options in one argument, no value, or a file
 * that would be part of one. */
static bool hint_dashes(const struct subject *subject, struct buffer *text) {
    const struct mistake *mistake = subject->mistake;
    if (!mistake->is_argument) {
        if (!begins_with(mistake->line, "--")) {
            return false;
        }
        buffer_append_string(text, "In a config file, write option names without leading dashes");
        return true;
    }
    if (subject->row != NULL && mistake->count > 1 && begins_with(mistake->words[1], "--")) {
        buffer_format(text, "--%s has no value, so the next option was read as its value",
                      subject->row->name);
        return true;
    }
    if (mistake->count > 2 &&
        glob_match(span_of_string("*.conf"), mistake->words[mistake->count - 1])) {
        buffer_append_string(text, "The config file must come before all options");
        return true;
    }
    for (size_t i = 1; i < mistake->count; i++) {
        if (begins_with(mistake->words[i], "--") ||
            glob_match(span_of_string("* --*"), mistake->words[i])) {
            buffer_append_string(
                text, "One argument contains several options. Pass each as a separate argument");
            return true;
        }
    }
    return false;
}

static bool hint_other_file(const struct subject *subject, struct buffer *text) {
    if (!subject->mistake->is_argument && begins_with(subject->mistake->line, "[")) {
        buffer_append_string(text, "Config files do not support [sections]");
        return true;
    }
    if (span_is(subject->name, "sentinel")) {
        buffer_append_string(text, "This is a redis-sentinel config file, which Tarn cannot use. "
                                   "See the sentinel-port option");
        return true;
    }
    return false;
}

static bool hint_name(const struct subject *subject, struct buffer *text) {
    for (size_t i = 0; i < COUNT_OF(other_lines); i++) {
        if (span_is(subject->name, other_lines[i].name) && subject->mistake->count != 0 &&
            subject->mistake->count != other_lines[i].words) {
            buffer_format(text, "%s takes %s", other_lines[i].name, other_lines[i].value);
            return true;
        }
    }
    if (subject->row != NULL) {
        return false;
    }
    struct likeness likeness = name_like(subject->config, subject->name);
    if (likeness.name == NULL || span_is(subject->name, likeness.name)) {
        return false;
    }
    buffer_format(text, "Did you mean %s%s?", subject->mistake->is_argument ? "--" : "",
                  likeness.name);
    return true;
}

/* "1.5gb" as a whole number of bytes, or -1. */
static int64_t fraction_parse(struct span word) {
    int64_t digits = 0;
    int64_t scale = 0; /* 0: no point yet */
    size_t i = 0;
    for (; i < word.length && i < 9; i++) {
        char byte = word.bytes[i];
        if ((byte == '.' || byte == ',') && scale == 0) {
            scale = 1;
        } else if (byte >= '0' && byte <= '9') {
            digits = digits * 10 + (byte - '0');
            scale *= 10;
        } else {
            break;
        }
    }
    char unit[8] = "1";
    int64_t unit_bytes = 0;
    if (scale < 10 || word.length - i >= sizeof(unit) - 1) {
        return -1;
    }
    memcpy(unit + 1, word.bytes + i, word.length - i);
    bool is_whole = number_parse_memory(span_of(unit, 1 + word.length - i), &unit_bytes) &&
                    digits * unit_bytes % scale == 0;
    return is_whole ? digits * unit_bytes / scale : -1;
}

static bool hint_size(const struct subject *subject, struct buffer *text) {
    const struct option *row = subject->row;
    const struct mistake *mistake = subject->mistake;
    int64_t size_bytes = 0;
    bool is_size = row != NULL && mistake->count > 1 &&
                   (row->type == OPTION_MEMORY || row->type == OPTION_MEMORY_OR_PERCENT);
    bool is_percentage = is_size && glob_match(span_of_string("*%"), mistake->words[1]);
    if (!is_size || (is_percentage && row->type == OPTION_MEMORY_OR_PERCENT) ||
        (mistake->count == 2 && number_parse_memory(mistake->words[1], &size_bytes))) {
        return false;
    }
    buffer_append_string(text, "A size must be an integer followed directly by its unit, such as ");
    size_bytes = fraction_parse(mistake->words[1]);
    if (size_bytes > 0) {
        option_format_quoted(row, &size_bytes, text);
    } else {
        buffer_append_string(text, "100mb, 2gb");
    }
    if (is_percentage) {
        buffer_format(text, "; %s does not accept a percentage", row->name);
    }
    return true;
}

static bool hint_value(const struct subject *subject, struct buffer *text) {
    const struct option *row = subject->row;
    if (row != NULL && subject->mistake->count == 1) {
        buffer_format(text, "The value of %s is missing. Expected: ", row->name);
        option_describe_type(row, text);
        return true;
    }
    if (row != NULL && row->type == OPTION_CUSTOM && (row->flags & OPTION_FILE_ONLY) == 0) {
        buffer_format(text, "%s takes ", row->name);
        option_describe_type(row, text);
        return true;
    }
    if (row != NULL && row->type == OPTION_STRING && subject->mistake->count > 2) {
        buffer_append_string(text, "A value with spaces must be in quotes");
        return true;
    }
    return false;
}

/* The first that knows the cause. */
static bool (*const hints[])(const struct subject *subject, struct buffer *text) = {
    hint_typography, hint_assignment, hint_dashes, hint_comment,
    hint_other_file, hint_name,       hint_size,   hint_value,
};

void mistake_report(const struct config *config, const struct mistake *mistake,
                    struct buffer *text) {
    const struct subject subject = subject_of(config, mistake);
    show_line(&subject, text);
    buffer_append_span(text, mistake->reason);
    buffer_append_byte(text, '\n');
    for (size_t i = 0; i < COUNT_OF(hints); i++) {
        if (hints[i](&subject, text)) {
            buffer_append_byte(text, '\n');
            return;
        }
    }
}

/* ---- valid values that are probably mistyped ---- */

bool config_entry_is_tiny(const struct config_entry *entry) {
    if (entry->row->type != OPTION_MEMORY_OR_PERCENT) {
        return false;
    }
    const int64_t *bytes = entry->place; /* A percentage is negative. */
    return *bytes > 0 && *bytes < PLAUSIBLE_LIMIT_BYTES_MIN;
}

void mistake_warn_of_tiny_limits(const struct config *config, struct buffer *notes) {
    for (size_t i = 0; i < config->count; i++) {
        const struct config_entry *entry = &config->entries[i];
        if (config_entry_is_tiny(entry)) {
            const int64_t *bytes = entry->place;
            buffer_format(notes,
                          "Warning: %s is only %lld bytes. Add a percent sign, or a unit such as "
                          "mb, unless this is intended.\n",
                          entry->row->name, (long long)*bytes);
        }
    }
}
