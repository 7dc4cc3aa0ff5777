#include "node/replication/following/primary_link_engine.h"

#include "base/io/bound_addresses.h"
#include "base/logger.h"
#include "core/store/features.h"
#include "node/replication/failover.h"
#include "node/replication/following/redis_primary.h"
#include "node/snapshot/replication.h"

#include <stdio.h>
#include <string.h>

/* A line of the primary's, while it speaks the protocol of clients. */
#define LINE_BYTES_MAX ((size_t)4096)

/* Notes that a request has been sent, whose reply is due after those of earlier requests. */
static void expect(struct primary_link *link, enum word word) {
    link->words[link->words_count++] = word;
}

static void say(struct primary_link *link, enum word word, const char *const *request) {
    node_dial_send(&link->dial, request);
    expect(link, word);
}

/* Announces the replica's port. The address follows only if the primary must not assume the source
 * address of the connection. An import announces port 0, like a backup client. Otherwise, a Redis
 * Sentinel would connect to this node and could promote its incomplete copy. */
static void say_address(struct primary_link *link, const struct replica_identity *words) {
    char port[16];
    snprintf(port, sizeof(port), "%u", link->replica->is_import ? 0U : words->announced_port);
    say(link, WORD_PORT, (const char *[]){"REPLCONF", "listening-port", port, NULL});
    char bound[NETWORK_ADDRESS_BYTES];
    const char *address = words->announced_address;
    if (address[0] == '\0' &&
        bound_addresses_replace_source(words->bound_addresses, link->stream.transport.fd, bound)) {
        address = bound;
    }
    if (address[0] != '\0') {
        say(link, WORD_ADDRESS, (const char *[]){"REPLCONF", "ip-address", address, NULL});
    }
}

/* The latest Valkey whose RDB files are read (core/store/payload/value_codec.h). */
#define VALKEY_VERSION_READ "9.1.0"

/* A Valkey 9 writes its RDB file for the version of Valkey that the replica names. Without a name
 * it writes one for Redis 7.2, and ends the link if it has hashes whose fields expire. Other
 * servers answer an error, which does not matter. */
static void say_version(struct primary_link *link) {
    say(link, WORD_VERSION, (const char *[]){"REPLCONF", "version", VALKEY_VERSION_READ, NULL});
}

/* Sends AUTH if there is a password. An import never sends masterauth to the other cluster. */
static void log_in(struct primary_link *link) {
    const struct replica *replica = link->replica;
    if (replica->import_login.length > 0) {
        buffer_append_span(&link->stream.out, buffer_span(&replica->import_login));
        expect(link, WORD_AUTH);
    } else if (!replica->is_import && replica->identity.password[0] != '\0') {
        node_dial_send_auth(&link->dial);
        expect(link, WORD_AUTH);
    }
}

/* Returns the password that log_in() sends. */
static struct span password_of(const struct replica *replica) {
    const struct buffer *login = &replica->import_login;
    const size_t length = replica->import_password_bytes;
    return login->length > 0
               ? span_of(login->bytes + login->length - strlen("\r\n") - length, length)
               : span_of_string(replica->identity.password);
}

/* Sends the whole handshake at once; the answers are read line by line. A node that has proved the
 * cluster's secret does not log in, since that would make it a user with rules. */
static void introduce(struct primary_link *link, bool has_proved) {
    const struct replica_identity *words = &link->replica->identity;
    char versions[HANDSHAKE_VERSIONS_BYTES];
    char features[sizeof(HANDSHAKE_FEATURES) + 10];
    snprintf(features, sizeof(features), HANDSHAKE_FEATURES "%d", FEATURES_KNOWN);
    if (!has_proved) {
        log_in(link);
    }
    say(link, WORD_PING, (const char *[]){"PING", NULL});
    say_address(link, words);
    /* Outside a cluster, the request ends after the features. */
    const char *capa = raft_id_is_none(&link->replica->primary) ? NULL : "capa";
    say(link, WORD_CAPA,
        (const char *[]){"REPLCONF", "capa", "eof", "capa", "psync2", "capa", features, capa,
                         HANDSHAKE_MEMBER, NULL});
    say_version(link);
    handshake_nonce_draw(link->replica->nonce);
    struct history history = replication_history(link->replicator->server->replication);
    char name[HISTORY_TEXT_BYTES];
    /* Without a hand-over the request ends behind the nonce. */
    const char *failover = link->replica->hand_over == HAND_OVER_ASKED ? FAILOVER_WORD : NULL;
    say(link, WORD_LINK,
        (const char *[]){"REPLCONF", HANDSHAKE_WORD,
                         handshake_versions_format(versions, &handshake_own_versions),
                         link->replica->nonce, failover, history_format(name, &history), NULL});
}

void replica_handshake_begin(struct primary_link *link) {
    const struct replica *replica = link->replica;
    link->stage = LINK_SHAKING;
    link->words_count = 0;
    link->words_answered = 0;
    if (raft_id_is_none(&replica->primary) || replica->identity.cluster_secret[0] == '\0') {
        introduce(link, false);
        return;
    }
    node_dial_send_nonce(&link->dial);
    expect(link, WORD_NONCE);
}

/* The primary has drawn its nonce. */
static bool prove(struct primary_link *link, struct span nonce) {
    if (!node_dial_send_proof(&link->dial, nonce)) {
        primary_link_fail(link, "the primary does not accept cluster-secret authentication: %.*s",
                          (int)nonce.length, nonce.bytes);
        return false;
    }
    expect(link, WORD_PROOF);
    return true;
}

/* The primary has proved what it is, if it has. */
static bool check_proof(struct primary_link *link, struct span digits) {
    if (!node_dial_peer_has_proved(&link->dial, digits)) {
        primary_link_fail(
            link, "the primary has an unexpected node ID or a different cluster-secret: %.*s",
            (int)digits.length, digits.bytes);
        return false;
    }
    introduce(link, true);
    return true;
}

/* What a redis-server says to HANDSHAKE_WORD, whose arguments make no pairs. */
static bool is_unknown_word(struct span text) {
    return span_is(text, "ERR syntax error") ||
           span_is(text, "ERR Unrecognized REPLCONF option: " HANDSHAKE_WORD);
}

/* False: the link has failed. */
static bool link_refused(struct primary_link *link, struct span text) {
    if (link->replica->hand_over == HAND_OVER_ASKED) {
        link->replica->hand_over = HAND_OVER_REFUSED;
        primary_link_fail(link, "the failover target refused to take over: %.*s", (int)text.length,
                          text.bytes);
        return false;
    }
    link->is_of_redis = is_unknown_word(text);
    if (!link->is_of_redis) {
        primary_link_fail(link, "the primary refused the connection: %.*s", (int)text.length,
                          text.bytes);
    }
    return link->is_of_redis;
}

/* The primary is a Tarn server: begins its stream. False: the link has failed. */
static bool link_answered(struct primary_link *link, struct span text) {
    struct handshake_answer answer;
    if (link->replica->is_import) {
        primary_link_fail(
            link, "the source is a Tarn server, but CLUSTER FOLLOW requires Redis or Valkey");
        return false;
    }
    if (!handshake_read_answer(text, &answer)) {
        primary_link_fail(link, "the primary uses an unknown replication protocol: %.*s",
                          (int)text.length, text.bytes);
        return false;
    }
    if (!handshake_speaks(answer.version)) {
        char versions[HANDSHAKE_VERSIONS_BYTES];
        primary_link_fail(
            link, "the primary uses replication protocol version %u, but this node supports %s",
            answer.version, handshake_versions_format(versions, &handshake_own_versions));
        return false;
    }
    if (answer.features < FEATURES_OLDEST) {
        primary_link_fail(link, "the primary " OUTDATED_VERSION_TEXT ". " OUTDATED_VERSION_ADVICE);
        return false;
    }
    if (!redis_primary_leave(link->redis)) {
        return false;
    }
    replica_stream_begin(link, &answer);
    return true;
}

static bool has_code(struct span text, const char *code) {
    return text.length >= strlen(code) && memcmp(text.bytes, code, strlen(code)) == 0;
}

/* Two errors in place of PONG do not end the link. A primary that cannot save its data needs its
 * replicas most, and masteruser need not have the right to PING. */
static bool is_alive(enum word word, struct span text) {
    return word == WORD_PING && (has_code(text, "MISCONF ") || has_code(text, "NOPERM "));
}

/* Handles the primary's next reply in the handshake. Returns false if the link has failed. */
static bool answered(struct primary_link *link, struct span line) {
    bool is_error = line.length > 0 && line.bytes[0] == '-';
    enum word word = link->words[link->words_answered++];
    struct span text = span_of(line.bytes + 1, line.length == 0 ? 0 : line.length - 1);
    switch (word) {
    case WORD_NONCE:
        return prove(link, text);
    case WORD_PROOF:
        return check_proof(link, text);
    case WORD_AUTH:
    case WORD_PING:
        is_error = is_error && !is_alive(word, text);
        if (is_error) {
            text = word == WORD_AUTH ? node_dial_redact(text, password_of(link->replica)) : text;
            primary_link_fail(link, "the primary rejected %s: %.*s",
                              word == WORD_AUTH ? "AUTH" : "PING", (int)text.length, text.bytes);
        } else if (word == WORD_PING) {
            log_notice("Master replied to PING, replication can continue...");
        }
        return !is_error;
    case WORD_LINK:
        return is_error ? link_refused(link, text) : link_answered(link, text);
    default:
        /* Of no consequence: who we are is for people to read. */
        return true;
    }
}

/* False: the link has failed. What stands behind the last answer stays in the input. */
static bool take_lines(struct primary_link *link) {
    while (link->stage == LINK_SHAKING && !link->is_of_redis && link->input.length > 0) {
        const char *end = memchr(link->input.bytes, '\n', link->input.length);
        if (end == NULL) {
            if (link->input.length > LINE_BYTES_MAX) {
                primary_link_fail(link, "the primary sent a line that is too long");
                return false;
            }
            return true;
        }
        size_t length = (size_t)(end - link->input.bytes);
        bool has_return = length > 0 && end[-1] == '\r';
        if (!answered(link, span_of(link->input.bytes, length - has_return))) {
            return false;
        }
        buffer_consume(&link->input, length + 1);
    }
    return true;
}

void replica_handshake_step(struct primary_link *link) {
    char bytes[LINE_BYTES_MAX];
    if (!primary_link_write(link)) {
        return;
    }
    while (link->stage == LINK_SHAKING && !link->is_of_redis && link->stream.is_readable) {
        int64_t got = primary_link_read(link, bytes, sizeof(bytes));
        if (got < 0) {
            return;
        }
        buffer_append(&link->input, bytes, (size_t)got);
        if (!take_lines(link) || !primary_link_write(link)) {
            return;
        }
    }
    primary_link_listen(link, true);
}
