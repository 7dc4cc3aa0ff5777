#include "core/cluster/member/formats/profile.h"

#include "base/compare.h"
#include "base/hash/hash.h"
#include "base/hash/hmac.h"
#include "base/memory.h"
#include "core/access/users.h"
#include "core/cluster/raft/fields.h"

#include <stdlib.h>

/* ---- making a profile ---- */

static size_t size_for(size_t name_count) {
    return sizeof(struct profile) + name_count * sizeof(uint64_t);
}

/* Orders names by their numeric value. */
static int compare_names(const void *a, const void *b) {
    uint64_t one = *(const uint64_t *)a;
    uint64_t other = *(const uint64_t *)b;
    return COMPARE(one, other);
}

static uint64_t hash_of(struct span bytes, uint64_t seed) {
    return XXH3_64bits_withSeed(bytes.bytes, bytes.length, seed);
}

uint64_t profile_digest_of(struct span value) {
    return hash_of(value, 0) | 1;
}

/* Returns a sum of the hashes of a selector's rules. The order of rules counts only where it has a
 * meaning: between a rule with + and a rule with -. */
static uint64_t sum_selector(const struct selector *selector, uint64_t seed) {
    struct buffer text = BUFFER_EMPTY;
    selector_describe(selector, &text);
    uint64_t sum = 0;
    bool was_allowing = false;
    for (struct span rest = buffer_span(&text); rest.length > 0;) {
        struct span rule = rule_take_word(&rest);
        seed += rule_begins_with(rule, '+') != was_allowing;
        was_allowing = rule_begins_with(rule, '+');
        sum += hash_of(rule, seed);
    }
    buffer_free(&text);
    return sum;
}

static uint64_t sum_rules(const struct user *user, uint64_t name) {
    const char flags[] = {(char)user->is_enabled, (char)user->has_no_password};
    uint64_t sum = hash_of(span_of(flags, sizeof(flags)), name);
    for (size_t i = 0; i < user->selectors_count; i++) {
        sum += sum_selector(&user->selectors[i], sum);
    }
    return sum;
}

static uint64_t sum_passwords(const struct user *user, uint64_t name) {
    uint64_t sum = 0;
    for (size_t i = 0; i < user_passwords_count(user); i++) {
        sum += hash_of(span_of(user->hashes.bytes + i * SHA256_BYTES, SHA256_BYTES), name);
    }
    return sum;
}

/* Returns a digest that tells nothing of BYTES to anybody who lacks the key. */
static uint64_t keyed_digest(struct hmac *key, struct span bytes) {
    unsigned char code[HMAC_BYTES];
    hmac_code(key, &bytes, 1, code);
    return bytes_load_u64(code) | 1;
}

/* Sets the two digests that depend on the secret. */
static void seal(struct profile *profile, struct span key, uint64_t passwords) {
    if (key.length == 0) {
        profile->digests[PROFILE_SECRET] = profile_digest_of(key);
        return;
    }
    char bytes[sizeof(passwords)];
    bytes_store_u64(bytes, passwords);
    struct hmac *hmac = hmac_new(key);
    profile->digests[PROFILE_SECRET] = keyed_digest(hmac, span_of_string("profile"));
    profile->digests[PROFILE_PASSWORDS] = keyed_digest(hmac, span_of(bytes, sizeof(bytes)));
    hmac_free(hmac);
}

struct profile *profile_new(const struct users *users, struct span key) {
    if (users->count > PROFILE_USERS_MAX) {
        return memory_alloc_zeroed(size_for(0));
    }
    struct profile *profile = memory_alloc_zeroed(size_for(users->count));
    uint64_t rules = 0;
    uint64_t passwords = 0;
    for (size_t i = 0; i < users->count; i++) {
        const struct user *user = users->items[i];
        uint64_t name = hash_of(span_of_string(user->name), 0);
        rules += sum_rules(user, name);
        passwords += sum_passwords(user, name);
        if (user->is_enabled) {
            profile->names[profile->name_count++] = name;
        }
    }
    qsort(profile->names, profile->name_count, sizeof(uint64_t), compare_names);
    profile->digests[PROFILE_RULES] = rules | 1;
    seal(profile, key, passwords);
    return profile;
}

bool profile_has_user(const struct profile *profile, struct span name) {
    const uint64_t hash = hash_of(name, 0);
    return bsearch(&hash, profile->names, profile->name_count, sizeof(hash), compare_names) != NULL;
}

bool profile_equal(const struct profile *profile, const struct profile *other) {
    return profile->name_count == other->name_count &&
           memcmp(profile, other, size_for(profile->name_count)) == 0;
}

/* ---- bytes ---- */

void profile_write(const struct profile *profile, struct buffer *out) {
    fields_put_u8(out, PROFILE_DIGESTS);
    for (size_t i = 0; i < PROFILE_DIGESTS; i++) {
        fields_put_u64(out, profile->digests[i]);
    }
    fields_put_u32(out, (uint32_t)(profile->name_count * sizeof(uint64_t)));
    for (size_t i = 0; i < profile->name_count; i++) {
        fields_put_u64(out, profile->names[i]);
    }
}

struct profile *profile_read(struct span bytes) {
    struct fields fields = {.rest = bytes};
    uint64_t digests[UINT8_MAX] = {0};
    for (unsigned i = 0, count = fields_take_u8(&fields); i < count; i++) {
        digests[i] = fields_take_u64(&fields);
    }
    struct fields names = {.rest = fields_take_span(&fields)};
    size_t name_count = names.rest.length / sizeof(uint64_t);
    if (fields.is_bad || name_count > PROFILE_USERS_MAX) {
        return NULL;
    }
    struct profile *profile = memory_alloc_zeroed(size_for(name_count));
    memcpy(profile->digests, digests, sizeof(profile->digests));
    profile->name_count = name_count;
    for (size_t i = 0; i < name_count; i++) {
        profile->names[i] = fields_take_u64(&names);
        names.is_bad |= i > 0 && profile->names[i] < profile->names[i - 1];
    }
    if (!fields_end(&names)) {
        memory_free(profile);
        return NULL;
    }
    return profile;
}

/* ---- comparing ---- */

struct comparison {
    struct profile_node *nodes;
    size_t count;
    uint64_t secret; /* the usual digest of it */
};

/* Returns one digest of a node. The passwords of a node with another secret are unknown. */
static uint64_t digest_at(const struct comparison *all, size_t node, enum profile_digest digest) {
    const uint64_t *digests = all->nodes[node].profile->digests;
    bool has_other_key = digest == PROFILE_PASSWORDS && digests[PROFILE_SECRET] != all->secret;
    return has_other_key ? 0 : digests[digest];
}

/* Returns the value that most nodes of the home site have for this digest, or 0. */
static uint64_t find_usual(const struct comparison *all, enum profile_digest digest) {
    uint64_t usual = 0;
    size_t most_nodes = 0;
    uint32_t most_slots = 0;
    for (size_t i = 0; i < all->count && 2 * most_nodes <= all->count; i++) {
        uint64_t value = digest_at(all, i, digest);
        size_t nodes = 0;
        uint32_t slots = 0;
        for (size_t j = i; value != 0 && value != usual && j < all->count; j++) {
            if (!all->nodes[j].is_standby && digest_at(all, j, digest) == value) {
                nodes++;
                slots += all->nodes[j].slots;
            }
        }
        if (nodes > most_nodes || (nodes == most_nodes && slots > most_slots)) {
            usual = value;
            most_nodes = nodes;
            most_slots = slots;
        }
    }
    return usual;
}

/* Marks the nodes whose digest is not the usual one. Returns true if there are any. */
static bool mark_unusual(const struct comparison *all, enum profile_digest digest) {
    uint64_t usual = find_usual(all, digest);
    bool has_marked = false;
    for (size_t i = 0; i < all->count; i++) {
        uint64_t value = digest_at(all, i, digest);
        if (value != 0 && usual != 0 && value != usual) {
            all->nodes[i].verdict.has_other_users |= digest < PROFILE_SECRET;
            all->nodes[i].verdict.has_other_options |= digest >= PROFILE_SECRET;
            has_marked = true;
        }
    }
    return has_marked;
}

static bool has_known_users(const struct profile *profile) {
    return profile->digests[PROFILE_RULES] != 0;
}

static bool lacks(const struct profile *profile, uint64_t name) {
    return has_known_users(profile) &&
           bsearch(&name, profile->names, profile->name_count, sizeof(name), compare_names) == NULL;
}

/* Marks each node that lacks this user, although no other owner of slots lacks the user. */
static void mark_lacking(const struct comparison *all, uint64_t name) {
    size_t owners_lacking = 0;
    for (size_t i = 0; i < all->count; i++) {
        owners_lacking += all->nodes[i].slots > 0 && lacks(all->nodes[i].profile, name);
    }
    for (size_t i = 0; i < all->count; i++) {
        struct profile_node *node = &all->nodes[i];
        size_t itself = node->slots > 0;
        if (owners_lacking == itself && lacks(node->profile, name)) {
            node->verdict.lacks_user = true;
            node->verdict.has_other_users = true;
        }
    }
}

/* A user that at most one owner lacks is among the users of any two owners. */
static void find_lacking(const struct comparison *all) {
    for (size_t i = 0, owners = 0; i < all->count && owners < 2; i++) {
        const struct profile *profile = all->nodes[i].profile;
        if (all->nodes[i].slots > 0 && has_known_users(profile)) {
            owners++;
            for (size_t j = 0; j < profile->name_count; j++) {
                mark_lacking(all, profile->names[j]);
            }
        }
    }
}

void profile_compare(struct profile_node *nodes, size_t count) {
    for (size_t i = 0; i < count; i++) {
        nodes[i].verdict = (struct profile_verdict){.lacks_user = false};
    }
    struct comparison all = {.nodes = nodes, .count = count};
    all.secret = find_usual(&all, PROFILE_SECRET);
    if (mark_unusual(&all, PROFILE_RULES)) {
        find_lacking(&all);
    }
    for (enum profile_digest digest = PROFILE_PASSWORDS; digest < PROFILE_DIGESTS; digest++) {
        mark_unusual(&all, digest);
    }
}
