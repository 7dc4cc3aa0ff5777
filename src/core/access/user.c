#include "core/access/user.h"

#include "base/hash/hmac.h"
#include "base/hex.h"
#include "base/memory.h"

#define HASH_DIGITS ((size_t)2 * SHA256_BYTES)

const struct user user_superuser = {.name = "(superuser)", .is_unrestricted = true};
const struct user user_deleted = {.name = "(deleted)"};

/* ---- passwords ---- */

/* Reads lower case digits only, as Redis does. */
static bool parse_hash(struct span text, unsigned char hash[SHA256_BYTES]) {
    static const char digits[] = "0123456789abcdef";
    memset(hash, 0, SHA256_BYTES);
    for (size_t i = 0; text.length == HASH_DIGITS && i < HASH_DIGITS; i++) {
        const char *digit = memchr(digits, text.bytes[i], sizeof(digits) - 1);
        if (digit == NULL) {
            return false;
        }
        hash[i / 2] = (unsigned char)(hash[i / 2] << 4 | (digit - digits));
    }
    return text.length == HASH_DIGITS;
}

/* The offset of HASH among the user's hashes, or their length if it is not there. */
static size_t find_hash(const struct user *user, const unsigned char hash[SHA256_BYTES]) {
    size_t found = user->hashes.length;
    for (size_t at = 0; at < user->hashes.length; at += SHA256_BYTES) {
        const unsigned char *own = (const unsigned char *)user->hashes.bytes + at;
        found = hmac_equal(own, hash, SHA256_BYTES) ? at : found;
    }
    return found;
}

/* ">password" and "#hash" add a password, "<password" and "!hash" remove one. */
static const char *apply_password(struct user *user, struct span rule) {
    unsigned char hash[SHA256_BYTES];
    if (rule_begins_with(rule, '>') || rule_begins_with(rule, '<')) {
        sha256_bytes(rule_behind(rule, 1), hash);
    } else if (!parse_hash(rule_behind(rule, 1), hash)) {
        return "The password hash must be exactly 64 characters and contain only lowercase "
               "hexadecimal characters";
    }
    struct buffer *hashes = &user->hashes;
    size_t at = find_hash(user, hash);
    if (rule_begins_with(rule, '<') || rule_begins_with(rule, '!')) {
        if (at == hashes->length) {
            return "The password you are trying to remove from the user does not exist";
        }
        hashes->length -= SHA256_BYTES;
        memmove(hashes->bytes + at, hashes->bytes + at + SHA256_BYTES, hashes->length - at);
    } else if (at == hashes->length) {
        if (user_passwords_count(user) == USER_PASSWORDS_MAX) {
            return "The user has too many passwords";
        }
        buffer_append(hashes, hash, SHA256_BYTES);
        user->has_no_password = false;
    }
    return NULL;
}

void user_set_password(struct user *user, struct span password) {
    buffer_clear(&user->hashes);
    user->has_no_password = password.length == 0;
    if (password.length != 0) {
        unsigned char hash[SHA256_BYTES];
        sha256_bytes(password, hash);
        buffer_append(&user->hashes, hash, SHA256_BYTES);
    }
}

void user_copy_passwords(struct user *user, const struct user *source) {
    buffer_clear(&user->hashes);
    buffer_append_span(&user->hashes, buffer_span(&source->hashes));
    user->has_no_password = source->has_no_password;
}

bool user_password_hash_fits(const struct user *user, const unsigned char *hash) {
    return user->has_no_password || find_hash(user, hash) < user->hashes.length;
}

bool user_password_fits(const struct user *user, struct span password) {
    unsigned char hash[SHA256_BYTES];
    sha256_bytes(password, hash);
    return user_password_hash_fits(user, hash);
}

/* ---- selectors ---- */

/* The array doubles whenever its count is a power of two. */
static struct selector *add_selector(struct user *user, struct selector selector) {
    size_t count = user->selectors_count++;
    if ((count & (count - 1)) == 0) {
        size_t capacity = count == 0 ? 1 : 2 * count;
        user->selectors = memory_realloc(user->selectors, capacity * sizeof(selector));
    }
    user->selectors[count] = selector;
    return &user->selectors[count];
}

static void keep_selectors(struct user *user, size_t count) {
    while (user->selectors_count > count) {
        selector_free(&user->selectors[--user->selectors_count]);
    }
}

/* PARTS are the arguments from the one that begins with "(" to the one that ends with ")". Each
 * may have several rules. */
static const char *apply_selector(struct user *user, const struct rule_setting *setting,
                                  const struct span *parts, size_t count) {
    struct selector *selector = add_selector(user, selector_new(setting->has_all_channels));
    const char *refusal = NULL;
    for (size_t i = 0; i < count; i++) {
        struct span rest = rule_behind(parts[i], i == 0);
        rest.length -= i + 1 == count;
        while (rest.length != 0 && refusal == NULL) {
            struct span rule = rule_take_word(&rest);
            /* In a file, such a rule would end the selector too early. */
            refusal = rule_ends_with(rule, ')') ? RULE_SYNTAX_ERROR
                                                : selector_apply(selector, setting->commands, rule);
        }
    }
    return refusal;
}

/* ---- the user ---- */

static void reset_user(struct user *user, bool has_all_channels) {
    user->is_enabled = false;
    user->has_no_password = false;
    user->skips_sanitizing = false;
    buffer_clear(&user->hashes);
    keep_selectors(user, 0);
    add_selector(user, selector_new(has_all_channels));
}

struct user *user_new(struct span name, bool has_all_channels) {
    ASSERT(rule_is_word(name));
    struct buffer copy = BUFFER_EMPTY;
    buffer_append_span(&copy, name);
    buffer_append_byte(&copy, '\0');
    struct user *user = memory_alloc_zeroed(sizeof(*user));
    user->name = copy.bytes;
    reset_user(user, has_all_channels);
    return user;
}

void user_free(struct user *user) {
    keep_selectors(user, 0);
    memory_free(user->selectors);
    buffer_free(&user->hashes);
    memory_free((void *)(uintptr_t)user->name);
    memory_free(user);
}

struct user *user_copy(const struct user *user) {
    struct user *copy = memory_copy(user, sizeof(*user));
    copy->name = memory_copy_string(user->name);
    copy->hashes = BUFFER_EMPTY;
    user_copy_passwords(copy, user);
    copy->selectors = NULL;
    copy->selectors_count = 0;
    for (size_t i = 0; i < user->selectors_count; i++) {
        add_selector(copy, selector_copy(&user->selectors[i]));
    }
    return copy;
}

void user_exchange(struct user *user, struct user *other) {
    struct user held = *user;
    *user = *other;
    *other = held;
}

static const char *apply_rule(struct user *user, const struct rule_setting *setting,
                              struct span rule) {
    if (span_is(rule, "on") || span_is(rule, "off")) {
        user->is_enabled = span_is(rule, "on");
    } else if (span_is(rule, "nopass") || span_is(rule, "resetpass")) {
        user->has_no_password = span_is(rule, "nopass");
        buffer_clear(&user->hashes);
    } else if (span_is(rule, "skip-sanitize-payload") || span_is(rule, "sanitize-payload")) {
        user->skips_sanitizing = !span_is(rule, "sanitize-payload");
    } else if (span_is(rule, "clearselectors")) {
        keep_selectors(user, 1);
    } else if (span_is(rule, "reset")) {
        reset_user(user, setting->has_all_channels);
    } else if (rule.length != 0 && rule.bytes[0] != '\0' && strchr("><#!", rule.bytes[0]) != NULL) {
        return apply_password(user, rule);
    } else {
        return selector_apply(&user->selectors[0], setting->commands, rule);
    }
    return NULL;
}

/* How many of the COUNT arguments belong to the first rule. 0: its parenthesis is not closed. */
static size_t count_parts(const struct span *rules, size_t count) {
    for (size_t i = 0; i < count; i++) {
        if (!rule_begins_with(rules[0], '(') || rule_ends_with(rules[i], ')')) {
            return i + 1;
        }
    }
    return 0;
}

bool user_apply(struct user *user, const struct rule_setting *setting, const struct span *rules,
                size_t count, struct rule_error *error) {
    struct user *changed = user_copy(user);
    for (size_t i = 0; i < count; i += error->count) {
        *error = (struct rule_error){.first = i, .count = count_parts(rules + i, count - i)};
        if (error->count != 0) {
            error->reason = rule_begins_with(rules[i], '(')
                                ? apply_selector(changed, setting, rules + i, error->count)
                                : apply_rule(changed, setting, rules[i]);
        }
        if (error->count == 0 || error->reason != NULL) {
            user_free(changed);
            return false;
        }
    }
    changed->is_unrestricted = false;
    for (size_t i = 0; i < changed->selectors_count; i++) {
        selector_settle(&changed->selectors[i], setting->commands);
        changed->is_unrestricted |= selector_allows_all(&changed->selectors[i]);
    }
    user_exchange(user, changed);
    user_free(changed);
    return true;
}

/* ---- as text ---- */

void user_describe_password(const struct user *user, size_t i, struct buffer *text) {
    const unsigned char *hash = (const unsigned char *)user->hashes.bytes + i * SHA256_BYTES;
    hex_write(buffer_reserve(text, HASH_DIGITS), hash, SHA256_BYTES);
    buffer_commit(text, HASH_DIGITS);
}

size_t user_flags(const struct user *user, const char *flags[USER_FLAGS_MAX]) {
    size_t count = 0;
    flags[count++] = user->is_enabled ? "on" : "off";
    if (user->has_no_password) {
        flags[count++] = "nopass";
    }
    flags[count++] = user->skips_sanitizing ? "skip-sanitize-payload" : "sanitize-payload";
    return count;
}

void user_describe(const struct user *user, struct buffer *text) {
    buffer_format(text, "user %s", user->name);
    const char *flags[USER_FLAGS_MAX];
    size_t flags_count = user_flags(user, flags);
    for (size_t i = 0; i < flags_count; i++) {
        buffer_format(text, " %s", flags[i]);
    }
    for (size_t i = 0; i < user_passwords_count(user); i++) {
        buffer_append_string(text, " #");
        user_describe_password(user, i, text);
    }
    for (size_t i = 0; i < user->selectors_count; i++) {
        buffer_append_string(text, i == 0 ? " " : " (");
        selector_describe(&user->selectors[i], text);
        buffer_append_string(text, i == 0 ? "" : ")");
    }
}
