#include "core/search/index/match_terms.h"

#include "core/search/index/match_gather.h"
#include "core/search/index/match_row.h"

/* A prefix is mapped only if the map then has at most this many links. */
#define PREFIX_LINKS_MAX (MATCH_TERMS_BUCKETS / 2)

struct term_link {
    uint32_t term;
    uint32_t node;
    uint32_t next; /* as in the buckets */
};

static uint32_t links_count(const struct match_terms *terms) {
    return (uint32_t)(terms->links.length / sizeof(struct term_link));
}

static void add_link(struct match_terms *terms, struct term_link link) {
    if (link.term != ID_NONE) {
        link.next = terms->buckets[link.term % MATCH_TERMS_BUCKETS];
        buffer_append(&terms->links, &link, sizeof(link));
        terms->buckets[link.term % MATCH_TERMS_BUCKETS] = links_count(terms);
    }
}

/* Maps all terms that a word matches. Returns false for an affix that is not mapped. */
static bool map_word(struct matcher *matcher, uint32_t node) {
    const struct vocabulary *vocabulary = &matcher->index->vocabulary;
    const struct query_node *word = &matcher->query->nodes[node];
    struct match_terms *terms = matcher->terms;
    if (word->affix == QUERY_WHOLE) {
        const uint32_t *ids = match_word_terms(matcher, node);
        add_link(terms, (struct term_link){.term = ids[FORM_WORD], .node = node});
        add_link(terms, (struct term_link){.term = ids[FORM_STEM_AS_WORD], .node = node});
        for (uint32_t id = ids[FORM_STEM]; id != ID_NONE;) {
            id = vocabulary_term(vocabulary, id)->next_word;
            add_link(terms, (struct term_link){.term = id, .node = node});
        }
        return true;
    }
    if (word->affix != QUERY_PREFIX) {
        return false;
    }
    uint64_t rank = vocabulary_rank(vocabulary, match_affix_prefix(word));
    const uint64_t end = vocabulary_rank_after(vocabulary, match_affix_prefix(word));
    if (links_count(terms) + end - rank > PREFIX_LINKS_MAX) {
        return false;
    }
    for (struct pair_run run = {.count = 0}; rank < end; rank++, run.pairs++, run.count--) {
        run = run.count == 0 ? pair_set_read(&vocabulary->ordered, rank) : run;
        add_link(terms, (struct term_link){.term = run.pairs[0].value, .node = node});
    }
    return true;
}

static void map_query(struct matcher *matcher) {
    if (matcher->terms == NULL) {
        matcher->terms = memory_alloc(sizeof(*matcher->terms) + matcher->query->nodes_count);
        matcher->terms->links = BUFFER_EMPTY;
    }
    struct match_terms *terms = matcher->terms;
    terms->attachment = matcher->attachment;
    buffer_clear(&terms->links);
    memset(terms->buckets, 0, sizeof(terms->buckets));
    for (uint32_t node = 0; node < matcher->query->nodes_count; node++) {
        terms->unmapped[node] =
            matcher->nodes[node].has_scored_words &&
            (matcher->query->nodes[node].op != QUERY_WORD || !map_word(matcher, node));
    }
}

void match_terms_find(struct matcher *matcher, const struct index_row *row) {
    if (matcher->terms == NULL || matcher->terms->attachment != matcher->attachment) {
        map_query(matcher);
    }
    const struct match_terms *terms = matcher->terms;
    const struct term_link *links = (const void *)terms->links.bytes;
    uint8_t *visits = matcher->visits;
    memcpy(visits, terms->unmapped, matcher->query->nodes_count);
    /* A cell that is no word, such as half of a number, at worst causes a needless visit. */
    for (uint32_t i = 0, count = row->cells_count; i < count; i++) {
        const uint32_t cell = row->cells[i];
        for (uint32_t at = terms->buckets[cell % MATCH_TERMS_BUCKETS]; at != 0;
             at = links[at - 1].next) {
            /* `links` is NULL only if every bucket is empty, and then this loop does not run.
             * NOLINTNEXTLINE(*.NullDereference) */
            visits[links[at - 1].node] |= links[at - 1].term == cell;
        }
    }
}

void match_terms_free(struct match_terms *terms) {
    if (terms != NULL) {
        buffer_free(&terms->links);
        memory_free(terms);
    }
}
