#include "core/store/usage/pattern_folding.h"

#include "core/store/entry.h"

#include <ctype.h>
#include <math.h>
#include <stdlib.h>

/* A branch with this many keys can be a prefix, and not just a name. */
#define FAMILY_SAMPLES_MIN 8
#define FEW_BRANCHES 8
#define FIRST_WORDS_MAX 200
#define NOTABLE_SHARE 0.02
/* Where many keys have a name, a word must be more frequent than a common first name. */
#define NOTABLE_SHARE_AMONG_NAMES 0.1
#define NAME_SHARE_MAX 0.05
#define DOMINANT_SHARE 0.25
/* A sampled name counts as at most this many, so a few chance finds cause no folding. */
#define NAME_WEIGHT_MAX 6

/* Sorted groups of one database whose patterns agree in their first `at` bytes. */
struct fork {
    struct key_group **groups;
    size_t count;
    size_t at;
    struct key_group total;
    uint32_t name_samples; /* in branches that are small and not dense */
    /* Numbers of branches. */
    uint32_t by_separator[INT8_MAX + 1];
    uint32_t sparse_by_separator[INT8_MAX + 1];
    uint32_t by_type[VALUE_TYPES];
};

/* The groups of a fork that also agree in the next word and the separator after it. */
struct branch {
    size_t end;        /* index after its last group */
    size_t word_end;   /* offset in the patterns */
    uint8_t separator; /* 0: the pattern ends */
    bool is_dense;     /* most of its keys share their pattern with many others */
    struct key_group total;
};

static double ratio(double part, double whole) {
    return whole > 0 ? part / whole : 0;
}

double pattern_share(const struct key_group *group, const struct key_group *total) {
    return fmax(fmax(fmax(ratio(group->bytes, total->bytes), ratio(group->keys, total->keys)),
                     ratio(group->disk_bytes, total->bytes + total->disk_bytes)),
                fmax(ratio(group->requests, total->requests), ratio(group->misses, total->misses)));
}

static int compare_groups(const void *a, const void *b) {
    return key_group_compare(*(struct key_group *const *)a, *(struct key_group *const *)b);
}

/* Sorts the groups and merges equal ones. Returns the new count. */
static size_t sort_and_merge(struct key_group **groups, size_t count) {
    qsort((void *)groups, count, sizeof(struct key_group *), compare_groups);
    size_t kept = 0;
    for (size_t i = 0; i < count; i++) {
        if (kept > 0 && key_group_compare(groups[kept - 1], groups[i]) == 0) {
            key_group_add(groups[kept - 1], groups[i]);
        } else {
            groups[kept++] = groups[i];
        }
    }
    return kept;
}

static size_t word_end(const struct key_pattern *pattern, size_t at) {
    while (at < pattern->length && !key_pattern_ends_word(pattern->bytes[at])) {
        at++;
    }
    return at;
}

/* Returns the end of a name. A name can have several words, but it ends at a dot or an underscore
 * if it follows one, as in user.alice.cart. */
static size_t name_end(const struct key_pattern *pattern, size_t at) {
    const bool has_delimiter =
        at > 0 && (pattern->bytes[at - 1] == '.' || pattern->bytes[at - 1] == '_');
    size_t end = at;
    while (end < pattern->length && !key_pattern_ends_segment(pattern->bytes[end]) &&
           !(has_delimiter && pattern->bytes[end] == pattern->bytes[at - 1])) {
        end++;
    }
    return end;
}

/* Returns the branch that begins with the group at this index. */
static struct branch branch_at(const struct fork *fork, size_t first) {
    const struct key_pattern *pattern = &fork->groups[first]->pattern;
    struct branch branch = {.end = first, .word_end = word_end(pattern, fork->at)};
    if (branch.word_end < pattern->length) {
        branch.separator = (uint8_t)pattern->bytes[branch.word_end];
    }
    const struct span prefix = span_of(pattern->bytes, branch.word_end + 1);
    uint32_t dense_samples = 0;
    do {
        const struct key_group *group = fork->groups[branch.end++];
        key_group_add(&branch.total, group);
        dense_samples += group->samples >= FAMILY_SAMPLES_MIN ? group->samples : 0;
    } while (branch.separator != 0 && branch.end < fork->count &&
             span_starts_with(key_pattern_text(&fork->groups[branch.end]->pattern), prefix));
    branch.is_dense = dense_samples > branch.total.samples / 2;
    return branch;
}

/* Computes the totals of the fork. */
static void count_branches(struct fork *fork) {
    for (size_t i = 0; i < fork->count; i++) {
        key_group_add(&fork->total, fork->groups[i]);
    }
    for (size_t i = 0; i < fork->count;) {
        const struct branch branch = branch_at(fork, i);
        if (!branch.is_dense && ratio(branch.total.samples, fork->total.samples) < NAME_SHARE_MAX) {
            fork->name_samples += branch.total.samples;
        }
        fork->by_separator[branch.separator]++;
        fork->sparse_by_separator[branch.separator] += !branch.is_dense;
        if (branch.total.types != 0) {
            fork->by_type[__builtin_ctz(branch.total.types)]++;
        }
        i = branch.end;
    }
}

/* Whether a branch with few keys differs from its siblings, like a queue's list among its jobs. */
static bool stands_out(const struct fork *fork, const struct branch *branch) {
    const uint32_t types = branch->total.types;
    if (types == 0) {
        return false;
    }
    return (fork->at == 0 && ratio(branch->total.bytes, fork->total.bytes) >= NOTABLE_SHARE) ||
           (branch->separator == 0 && types != fork->total.types &&
            fork->by_type[__builtin_ctz(types)] <= FEW_BRANCHES);
}

/* Whether the branch's word belongs to the naming scheme. */
static bool is_fixed(const struct fork *fork, const struct branch *branch) {
    if (branch->total.samples < FAMILY_SAMPLES_MIN) {
        return stands_out(fork, branch);
    }
    const bool has_names =
        fork->at > 0 && ratio(fork->name_samples, fork->total.samples) >= DOMINANT_SHARE;
    const bool is_notable = pattern_share(&branch->total, &fork->total) >=
                            (has_names ? NOTABLE_SHARE_AMONG_NAMES : NOTABLE_SHARE);
    if (branch->is_dense || key_pattern_ends_segment((char)branch->separator)) {
        return is_notable || fork->by_separator[branch->separator] <=
                                 (fork->at == 0 ? FIRST_WORDS_MAX : PATTERN_NAMES_MAX);
    }
    /* The word may be only a common beginning of slugs, such as "how-". */
    return ratio(branch->total.samples, fork->total.samples) >= DOMINANT_SHARE ||
           fork->sparse_by_separator[branch->separator] <= FEW_BRANCHES ||
           (branch->separator != '-' && branch->separator != ' ' && is_notable);
}

/* Returns how many names a group stands for. The name of a single key is on only one shard. */
static float names_of(const struct key_group *group) {
    const float shards = group->samples < FAMILY_SAMPLES_MIN ? fmaxf(group->shards, 1) : 1;
    return fminf(group->weight * shards, NAME_WEIGHT_MAX);
}

/* Estimates the number of different names in the branches that are not fixed. */
static double count_names(const struct fork *fork) {
    double names = 0;
    struct span last = {0};
    for (size_t i = 0; i < fork->count;) {
        const struct branch branch = branch_at(fork, i);
        for (i = is_fixed(fork, &branch) ? branch.end : i; i < branch.end; i++) {
            const struct key_pattern *pattern = &fork->groups[i]->pattern;
            const struct span name = span_of(pattern->bytes, name_end(pattern, fork->at));
            names += span_equal(name, last) ? 0 : names_of(fork->groups[i]);
            last = name;
        }
    }
    return names;
}

static void fold_names(struct fork *fork) {
    for (size_t i = 0; i < fork->count;) {
        const struct branch branch = branch_at(fork, i);
        for (i = is_fixed(fork, &branch) ? branch.end : i; i < branch.end; i++) {
            struct key_pattern *pattern = &fork->groups[i]->pattern;
            const size_t end = name_end(pattern, fork->at);
            if (end > fork->at) {
                key_pattern_replace(pattern, fork->at, end);
            }
        }
    }
    fork->count = sort_and_merge(fork->groups, fork->count);
}

/* Turns `user7` into `user*` if that word exists too. A star sorts before the digits. */
static void fold_digits(struct fork *fork) {
    struct span stem = {0};
    bool has_changed = false;
    for (size_t i = 0; i < fork->count; i++) {
        struct key_pattern *pattern = &fork->groups[i]->pattern;
        const size_t end = word_end(pattern, fork->at);
        if (end < fork->at + 2) {
            continue;
        }
        const struct span own = span_of(pattern->bytes, end - 1);
        if (pattern->bytes[end - 1] == '*') {
            stem = own;
        } else if (isdigit((unsigned char)pattern->bytes[end - 1]) && span_equal(own, stem)) {
            pattern->bytes[end - 1] = '*';
            has_changed = true;
        }
    }
    if (has_changed) {
        fork->count = sort_and_merge(fork->groups, fork->count);
    }
}

/* Folds a fork, and then its branches. Returns the new count. The depth of the recursion is at most
 * KEY_PATTERN_BYTES_MAX. */
static size_t fold_fork(struct key_group **groups, size_t count, size_t at) { // NOLINT
    if (count == 1) {
        return 1;
    }
    struct fork fork = {.groups = groups, .count = count, .at = at};
    fold_digits(&fork);
    count_branches(&fork);
    if (count_names(&fork) > PATTERN_NAMES_MAX) {
        fold_names(&fork);
    }
    size_t kept = 0;
    for (size_t i = 0; i < fork.count;) {
        const struct branch branch = branch_at(&fork, i);
        const size_t left = fold_fork(groups + i, branch.end - i, branch.word_end + 1);
        memmove((void *)(groups + kept), (void *)(groups + i), left * sizeof(struct key_group *));
        kept += left;
        i = branch.end;
    }
    return kept;
}

size_t pattern_fold(struct key_group **groups, size_t count) {
    count = sort_and_merge(groups, count);
    size_t kept = 0;
    for (size_t first = 0, end = 0; first < count; first = end) {
        while (end < count && groups[end]->database == groups[first]->database) {
            end++;
        }
        const size_t left = fold_fork(groups + first, end - first, 0);
        for (size_t i = first; i < first + left; i++) {
            key_pattern_join_stars(&groups[i]->pattern);
            groups[kept++] = groups[i];
        }
    }
    return sort_and_merge(groups, kept);
}
