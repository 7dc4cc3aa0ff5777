/* User: a name, passwords, and the selectors that say what the user may do (core/access/permit.h).
 *
 * Any thread may read a user without a lock. The server changes users only under a stop of all
 * workers. A change leaves the user at its address, so connections can point to it.
 */
#ifndef TARN_ACCESS_USER_H
#define TARN_ACCESS_USER_H

#include "base/hash/sha256.h"
#include "core/access/selector.h"

#define USER_PASSWORDS_MAX 1024
#define USER_NAME_ERROR "Usernames can't contain spaces or null characters"

struct user {
    const char *name;
    bool is_unrestricted; /* a selector allows everything, so no command needs a check */
    bool is_enabled;      /* on, off: whether the user can log in */
    bool has_no_password; /* nopass: any password fits */
    /* skip-sanitize-payload is kept for ACL LIST only. RESTORE always checks its payload. */
    bool skips_sanitizing;
    struct buffer hashes;       /* SHA256_BYTES for each password */
    struct selector *selectors; /* the first one has the rules outside of parentheses */
    size_t selectors_count;
};

/* These two are in no table of users, and no client can log in as one of them. */
extern const struct user user_superuser; /* for nodes of the cluster: may do everything */
extern const struct user user_deleted;   /* for connections whose user is gone: may do nothing */

/* A user that is off and may do nothing. NAME must pass rule_is_word(). */
struct user *user_new(struct span name, bool has_all_channels);
struct user *user_copy(const struct user *user);
void user_free(struct user *user);

/* Why user_apply() failed. */
struct rule_error {
    const char *reason; /* NULL: a selector's parenthesis is not closed */
    size_t first;       /* index of the rule */
    size_t count;       /* a selector may be spread over several arguments */
};

/* Applies all rules in their order, or none of them. */
bool user_apply(struct user *user, const struct rule_setting *setting, const struct span *rules,
                size_t count, struct rule_error *error);
/* Exchanges passwords and rules of two users with the same name. */
void user_exchange(struct user *user, struct user *other);
/* As requirepass: PASSWORD replaces all passwords, and an empty one means nopass. */
void user_set_password(struct user *user, struct span password);
void user_copy_passwords(struct user *user, const struct user *source);

/* The time that this takes does not tell how much of the password is right. */
bool user_password_fits(const struct user *user, struct span password);
/* The same for the SHA-256 of a password. */
bool user_password_hash_fits(const struct user *user, const unsigned char *hash);

static inline size_t user_passwords_count(const struct user *user) {
    return user->hashes.length / SHA256_BYTES;
}

/* Appends the hash of password I in hexadecimal digits. */
void user_describe_password(const struct user *user, size_t i, struct buffer *text);

#define USER_FLAGS_MAX 3
/* Fills in words such as "on" and "nopass". Answers how many there are. */
size_t user_flags(const struct user *user, const char *flags[USER_FLAGS_MAX]);
/* Appends the user's line of ACL LIST, without a line break. */
void user_describe(const struct user *user, struct buffer *text);

#endif
