/* Lists, sets, sorted sets and streams for tests that carry data from one server to another: each
 * type as a pack and large, with all kinds of elements. All keys are of one slot, so that it can
 * move with them. DEBUG DIGEST tells whether they arrived. */
#ifndef TARN_TESTS_INTEGRATION_COLLECTIONS_H
#define TARN_TESTS_INTEGRATION_COLLECTIONS_H

#include "tests/integration/server.h"

#define COLLECTIONS 11
#define COLLECTION_KEYS                                                                            \
    "{t}list {t}long-list {t}set {t}integers {t}large-set {t}many-integers {t}scores "             \
    "{t}many-scores {t}expires {t}stream {t}long-stream"
#define COLLECTION_ELEMENTS 3000

void collections_expect_done(redisContext *client, int replies);

#define FILTER_KEYS "{t}filter {t}large-filter {t}valkey-filter"

/* Adds Bloom filters: one that has grown, one of many pages, and one in Valkey's form. A
 * redis-server without modules cannot take them. */
void collections_fill_filters(redisContext *client);

void collections_fill(redisContext *client);

#define DOCUMENT_KEYS "{t}json {t}large-json"

/* Adds a small JSON document, and one with an array, an object and a string of several pieces each.
 * They are apart from the rest, because a redis-server without modules cannot take them. */
void collections_fill_documents(redisContext *client);

#endif
