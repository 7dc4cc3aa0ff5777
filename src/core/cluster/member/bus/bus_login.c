#include "core/cluster/member/bus/bus_login.h"

#include "base/hash/hmac.h"
#include "core/access/permit.h"
#include "core/access/users.h"
#include "core/cluster/member/formats/member_bus.h"
#include "core/cluster/raft/fields.h"

constexpr size_t CODES_MAX = BUS_PASSWORDS_MAX + 1 + BUS_CLUSTER_IDS_MAX;

/* ---- keys ---- */

/* No user has an empty name, so the keys of cluster IDs use that one. */
static struct bus_key key_of(const char *name, struct span secret) {
    struct bus_key key;
    struct buffer text = BUFFER_EMPTY;
    buffer_append(&text, name, strlen(name) + 1);
    buffer_append_span(&text, secret);
    sha256_bytes(buffer_span(&text), key.bytes);
    buffer_free(&text);
    return key;
}

static struct bus_key key_of_cluster(const struct raft_id *id) {
    return key_of("", span_of(id->bytes, RAFT_ID_BYTES));
}

struct bus_own_login bus_own_login_of(const struct users *users, const char *user,
                                      const char *password) {
    if (password[0] == '\0') {
        return (struct bus_own_login){};
    }
    const char *name = user[0] == '\0' ? USER_DEFAULT_NAME : user;
    const struct user *local =
        users_authenticate(users, span_of_string(name), span_of_string(password));
    unsigned char hash[SHA256_BYTES];
    sha256_bytes(span_of_string(password), hash);
    return (struct bus_own_login){.key = key_of(name, span_of(hash, sizeof(hash))),
                                  .is_set = true,
                                  .is_valid_here = local != nullptr && !local->has_no_password};
}

static void add_passwords(struct bus_passwords *passwords, const struct user *user) {
    for (size_t i = 0; i < user_passwords_count(user) && passwords->count < BUS_PASSWORDS_MAX;
         i++) {
        passwords->keys[passwords->count++] =
            key_of(user->name, span_of(user->hashes.bytes + i * SHA256_BYTES, SHA256_BYTES));
    }
}

static bool may_meet(const struct user *user, const struct command_entry *meet) {
    const struct span args[] = {span_of_string("cluster"), span_of_string("meet"),
                                span_of_string("host"), span_of_string("port")};
    const struct command_attempt attempt = {
        .command = meet, .args = args, .args_count = sizeof(args) / sizeof(args[0])};
    return user->is_enabled && permit_command(user, &attempt).reason == DENIED_NOTHING;
}

void bus_passwords_read(struct bus_passwords *passwords, const struct users *users,
                        const struct command_entry *meet, const struct bus_own_login *own) {
    *passwords = (struct bus_passwords){.own = *own};
    const struct user *first = users->default_user;
    if (may_meet(first, meet)) {
        add_passwords(passwords, first);
    }
    bool is_open = false;
    for (size_t i = 0; i < users->count; i++) {
        const struct user *user = users->items[i];
        if (may_meet(user, meet)) {
            is_open |= user->has_no_password;
            if (user != first) {
                add_passwords(passwords, user);
            }
        }
    }
    /* A cluster that forms from cluster-peers needs no administrator. */
    if (passwords->count == 0 && first->is_enabled) {
        add_passwords(passwords, first);
    }
    passwords->is_required = !is_open && (passwords->count > 0 || own->is_valid_here);
}

/* Returns the password at this index among those that admit a peer, or nullptr after the last. */
static const struct bus_key *accepted_key(const struct bus_login_context *context, size_t index) {
    const struct bus_passwords *passwords = context->passwords;
    if (index < passwords->count) {
        return &passwords->keys[index];
    }
    const bool accepts_own =
        passwords->own.is_valid_here || (passwords->own.is_set && context->membership.is_vacant);
    return index == passwords->count && accepts_own ? &passwords->own.key : nullptr;
}

/* ---- writing ---- */

static void append_code(const struct bus_login_context *context, const struct bus_key *key,
                        struct buffer *out) {
    unsigned char code[HMAC_BYTES];
    bus_link_login_code(context->link, span_of(key->bytes, SHA256_BYTES), context->is_connector,
                        code);
    buffer_append(out, code, sizeof(code));
}

void bus_login_write(const struct bus_login_context *context, struct buffer *out) {
    const struct bus_passwords *passwords = context->passwords;
    buffer_append_string(out, BUS_PING_LOGIN);
    for (size_t i = 0; i < passwords->count; i++) {
        append_code(context, &passwords->keys[i], out);
    }
    if (passwords->own.is_set) {
        append_code(context, &passwords->own.key, out);
    }
    for (size_t i = 0; i < context->membership.count; i++) {
        const struct bus_key key = key_of_cluster(&context->membership.ids[i]);
        append_code(context, &key, out);
    }
}

void bus_login_write_refusal(struct buffer *out) {
    member_message_write(
        &(struct member_message){.kind = MEMBER_MEET_REFUSED, .error = BUS_LOGIN_ERROR}, out);
}

/* ---- judging ---- */

/* Whether one of the peer's codes was made with the key. */
static bool has_code(const struct bus_login_context *context, struct span codes,
                     const struct bus_key *key) {
    unsigned char expected[HMAC_BYTES];
    bus_link_login_code(context->link, span_of(key->bytes, SHA256_BYTES), !context->is_connector,
                        expected);
    for (size_t at = 0; at < codes.length; at += HMAC_BYTES) {
        if (hmac_equal(codes.bytes + at, expected, HMAC_BYTES)) {
            return true;
        }
    }
    return false;
}

static enum bus_verdict take_codes(struct bus_login *login, const struct bus_login_context *context,
                                   struct span codes) {
    if (codes.length % HMAC_BYTES != 0 || codes.length > CODES_MAX * HMAC_BYTES) {
        return BUS_LOGIN_DENIED;
    }
    const struct bus_key *password = nullptr;
    for (size_t i = 0; (password = accepted_key(context, i)) != nullptr; i++) {
        if (has_code(context, codes, password)) {
            *login = (struct bus_login){.grant = BUS_GRANT_PASSWORD, .key = *password};
            return BUS_LOGIN_ADMITTED;
        }
    }
    for (size_t i = 0; i < context->membership.count; i++) {
        const struct bus_key key = key_of_cluster(&context->membership.ids[i]);
        if (has_code(context, codes, &key)) {
            *login = (struct bus_login){.grant = BUS_GRANT_MEMBER};
            return BUS_LOGIN_ADMITTED;
        }
    }
    return BUS_LOGIN_DENIED;
}

/* Returns the cluster ID in a BUS_MEMBER or BUS_DUPLICATE frame, or none if it is too short. */
static struct raft_id cluster_of(const struct bus_frame *frame) {
    struct fields fields = {.rest = frame->body};
    fields_take(&fields, frame->kind == BUS_MEMBER ? 2 : 1);
    const struct raft_id id = fields_take_id(&fields);
    return fields.is_bad ? RAFT_ID_NONE : id;
}

static bool is_own_cluster(const struct bus_membership *membership, const struct raft_id *id) {
    for (size_t i = 0; i < membership->count; i++) {
        if (hmac_equal(membership->ids[i].bytes, id->bytes, RAFT_ID_BYTES)) {
            return true;
        }
    }
    return false;
}

enum bus_verdict bus_login_take(struct bus_login *login, const struct bus_login_context *context,
                                const struct bus_frame *frame) {
    const struct span prefix = span_of_string(BUS_PING_LOGIN);
    if (frame->kind == BUS_PING && span_starts_with(frame->body, prefix)) {
        return take_codes(
            login, context,
            span_of(frame->body.bytes + prefix.length, frame->body.length - prefix.length));
    }
    if (frame->kind != BUS_MEMBER && frame->kind != BUS_DUPLICATE) {
        return BUS_LOGIN_PENDING;
    }
    const struct raft_id cluster = cluster_of(frame);
    if (is_own_cluster(&context->membership, &cluster)) {
        *login = (struct bus_login){.grant = BUS_GRANT_MEMBER};
        return BUS_LOGIN_ADMITTED;
    }
    if (context->is_connector && context->membership.is_vacant && frame->kind == BUS_MEMBER) {
        *login = (struct bus_login){.grant = BUS_GRANT_TRUSTED};
        return BUS_LOGIN_ADMITTED;
    }
    return BUS_LOGIN_DENIED;
}

bool bus_login_review(struct bus_login *login, const struct bus_login_context *context) {
    const struct bus_key *password = nullptr;
    bool is_current = false;
    for (size_t i = 0; !is_current && (password = accepted_key(context, i)) != nullptr; i++) {
        is_current = memcmp(password, &login->key, sizeof(*password)) == 0;
    }
    if (login->grant == BUS_GRANT_PASSWORD && !is_current) {
        login->grant = BUS_GRANT_MEMBER;
    }
    return !context->passwords->is_required || login->grant != BUS_GRANT_MEMBER ||
           context->membership.has_peer;
}

bool bus_login_doubts(const struct bus_login *login, const struct bus_passwords *passwords,
                      const struct bus_frame *frame) {
    if (!passwords->is_required || login->grant != BUS_GRANT_MEMBER || frame->kind != BUS_MEMBER) {
        return false;
    }
    const struct raft_id cluster = cluster_of(frame);
    return raft_id_is_none(&cluster) || !raft_id_equal(&cluster, &login->cluster);
}

bool bus_login_permits(struct bus_login *login, const struct bus_login_context *context,
                       const struct bus_frame *frame) {
    const struct raft_id cluster = cluster_of(frame);
    if (is_own_cluster(&context->membership, &cluster)) {
        login->cluster = cluster;
        return true;
    }
    return context->membership.has_peer;
}
