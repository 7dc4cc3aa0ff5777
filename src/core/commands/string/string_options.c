#include "core/commands/string/string_options.h"

#include "base/hash/hash.h"
#include "base/numbers.h"
#include "core/commands/command.h"

#include <stdckdint.h>

static const struct {
    const char *word;
    unsigned option;
    unsigned excluded;
} set_option_rows[] = {
    {"nx", SET_NX, SET_XX | SET_COMPARISONS},
    {"xx", SET_XX, SET_NX | SET_COMPARISONS},
    {"get", SET_GET, 0},
    {"keepttl", SET_KEEPTTL, SET_PERSIST | SET_EXPIRIES},
    {"persist", SET_PERSIST, SET_KEEPTTL | SET_EXPIRIES},
    {"ex", SET_EX, SET_KEEPTTL | SET_PERSIST | (SET_EXPIRIES & ~SET_EX)},
    {"px", SET_PX, SET_KEEPTTL | SET_PERSIST | (SET_EXPIRIES & ~SET_PX)},
    {"exat", SET_EXAT, SET_KEEPTTL | SET_PERSIST | (SET_EXPIRIES & ~SET_EXAT)},
    {"pxat", SET_PXAT, SET_KEEPTTL | SET_PERSIST | (SET_EXPIRIES & ~SET_PXAT)},
    {"ifeq", SET_IFEQ, SET_NX | SET_XX | (SET_COMPARISONS & ~SET_IFEQ)},
    {"ifne", SET_IFNE, SET_NX | SET_XX | (SET_COMPARISONS & ~SET_IFNE)},
    {"ifdeq", SET_IFDEQ, SET_NX | SET_XX | (SET_COMPARISONS & ~SET_IFDEQ)},
    {"ifdne", SET_IFDNE, SET_NX | SET_XX | (SET_COMPARISONS & ~SET_IFDNE)},
};

/* The option at argument i, or 0 when it is none that may stand there. */
static unsigned option_at(const struct call *call, uint32_t i, unsigned given) {
    for (size_t k = 0; k < sizeof(set_option_rows) / sizeof(set_option_rows[0]); k++) {
        if (span_is(call->args[i], set_option_rows[k].word)) {
            return (given & set_option_rows[k].excluded) != 0 ? 0 : set_option_rows[k].option;
        }
    }
    return 0;
}

static bool is_digest(struct span text) {
    for (size_t i = 0; i < text.length; i++) {
        char digit = text.bytes[i];
        if (!(digit >= '0' && digit <= '9') && !(digit >= 'a' && digit <= 'f') &&
            !(digit >= 'A' && digit <= 'F')) {
            return false;
        }
    }
    return text.length == STRING_DIGEST_BYTES;
}

unsigned set_options_comparison(const struct call *call, uint32_t i) {
    return option_at(call, i, 0) & SET_COMPARISONS;
}

bool set_options_parse(struct call *call, uint32_t i, unsigned allowed,
                       struct set_options *options) {
    *options = (struct set_options){.given = 0};
    for (; i < call->args_count; i++) {
        unsigned option = option_at(call, i, options->given) & allowed;
        bool has_argument = (option & (SET_EXPIRIES | SET_COMPARISONS)) != 0;
        if (option == 0 || (has_argument && i + 1 == call->args_count)) {
            call_reply_syntax_error(call);
            return false;
        }
        options->given |= option;
        if ((option & SET_EXPIRIES) != 0) {
            options->expiry = ++i;
        } else if (has_argument) {
            options->comparison = ++i;
        }
    }
    return true;
}

bool set_options_check_digest(struct call *call, const struct set_options *options) {
    if ((options->given & (SET_IFDEQ | SET_IFDNE)) == 0 ||
        is_digest(call->args[options->comparison])) {
        return true;
    }
    struct place place;
    call_place(call, call->args[1], &place);
    if (place.cell == NULL || value_type_of(place_entry(&place)) != VALUE_STRING) {
        return true;
    }
    reply_error(call->reply, "ERR must be exactly 16 hexadecimal characters");
    return false;
}

bool set_options_expiry(struct call *call, const struct set_options *options, int64_t *expiry_ms) {
    *expiry_ms = ENTRY_NO_EXPIRY;
    if (options->expiry == 0) {
        return true;
    }
    int64_t time;
    if (!call_integer(call, options->expiry, &time, NULL)) {
        return false;
    }
    bool is_valid = time > 0;
    if ((options->given & (SET_EX | SET_EXAT)) != 0) {
        is_valid = is_valid && !ckd_mul(&time, time, (int64_t)1000);
    }
    if ((options->given & (SET_EX | SET_PX)) != 0) {
        is_valid = is_valid && !ckd_add(&time, time, call->now_ms);
    }
    if (!is_valid) {
        reply_error_format(call->reply, "ERR invalid expire time in '%s' command",
                           call->command->name);
        return false;
    }
    *expiry_ms = time;
    return true;
}

void string_digest(struct span value, char digest[STRING_DIGEST_BYTES]) {
    uint64_t number = checksum_bytes(value);
    for (size_t i = STRING_DIGEST_BYTES; i > 0; i--) {
        digest[i - 1] = "0123456789abcdef"[number & 0xf];
        number >>= 4;
    }
}

bool set_options_hold(const struct call *call, const struct set_options *options,
                      const struct entry *entry) {
    bool wants_equal = (options->given & (SET_IFEQ | SET_IFDEQ)) != 0;
    if (entry == NULL) {
        return !wants_equal;
    }
    struct span wanted = call->args[options->comparison];
    char scratch[NUMBER_TEXT_BYTES_MAX];
    struct span value = value_string(entry, scratch);
    if ((options->given & (SET_IFEQ | SET_IFNE)) != 0) {
        return span_equal(value, wanted) == wants_equal;
    }
    char digest[STRING_DIGEST_BYTES];
    string_digest(value, digest);
    return span_equal_nocase(span_of(digest, sizeof(digest)), wanted) == wants_equal;
}
