/* Handshake: what the two sides of a link say before its messages, in the protocol of clients on
 * the primary's port.
 *
 *   replica   [AUTH ...] PING, REPLCONF listening-port P [ip-address A],
 *             REPLCONF capa eof capa psync2 capa tarn-features=LEVEL [capa tarn-member],
 *             REPLCONF tarn-link VERSIONS NONCE
 *   primary   +TARN VERSION NONCE2 LEVEL2
 *
 * The replica names the versions of message.h that it speaks, the primary the highest of them that
 * it speaks, too; where there is none, it refuses, and says what it speaks. Each side refuses
 * a peer whose feature level is too old, or missing.
 *
 * From the next byte on both speak message.h. The seed of its checksums is drawn from both nonces,
 * so the replica can send nothing behind its last word before that is answered, and what belongs to
 * another link is no message on this one.
 */
#ifndef TARN_REPLICATION_HANDSHAKE_H
#define TARN_REPLICATION_HANDSHAKE_H

#include "base/buffer.h"
#include "core/replication/message.h"

#define HANDSHAKE_WORD "tarn-link" /* of REPLCONF */
/* With the level of core/store/features.h that the replica knows behind it; whoever does not know
 * the capability ignores it, as redis-server does. */
#define HANDSHAKE_FEATURES "tarn-features="
/* A capability: the replica follows this primary because its cluster topology says so. */
#define HANDSHAKE_MEMBER "tarn-member"
#define HANDSHAKE_NONCE_DIGITS 32 /* hexadecimal, in lower case */
#define HANDSHAKE_NONCE_BYTES (HANDSHAKE_NONCE_DIGITS + 1)

/* Versions that an end speaks; as text "1-2", or "1" if it is one. */
struct handshake_versions {
    uint32_t lowest;
    uint32_t highest;
};

#define HANDSHAKE_VERSIONS_BYTES sizeof("4294967295-4294967295")

/* This node's. */
extern const struct handshake_versions handshake_own_versions;

const char *handshake_versions_format(char text[HANDSHAKE_VERSIONS_BYTES],
                                      const struct handshake_versions *versions);
/* False: the text is no such thing. */
bool handshake_versions_read(struct span text, struct handshake_versions *versions);
/* The highest that both speak; 0: there is none. */
uint32_t handshake_version(const struct handshake_versions *one,
                           const struct handshake_versions *other);

/* This node does. */
bool handshake_speaks(uint32_t version);

void handshake_nonce_draw(char nonce[HANDSHAKE_NONCE_BYTES]);
bool handshake_nonce_is_valid(struct span nonce);

/* The seed of the link; each nonce has HANDSHAKE_NONCE_DIGITS digits. */
uint64_t handshake_seed(struct span of_replica, struct span of_primary);

struct handshake_answer {
    uint32_t version;
    struct span nonce;
    uint32_t features; /* the level that the primary knows; 0: it is not stated */
};

/* Appends the status without its "+": "TARN VERSION NONCE LEVEL". */
void handshake_write_answer(struct buffer *out, const struct handshake_answer *answer);
/* The same read; of any version. False: it is none. The nonce points into the text. */
bool handshake_read_answer(struct span text, struct handshake_answer *answer);

#endif
