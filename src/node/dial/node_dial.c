#include "node/dial/node_dial.h"

#include "base/io/tls/tls.h"
#include "base/protocol/resp_command.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

/* A peer may truncate what it repeats, so this much of a password counts as the password. */
#define PASSWORD_PREFIX_BYTES 8
#define REDACTED " (reply hidden because it may contain the password)"

void node_dial_init(struct node_dial *dial, const struct node_dial_owner *owner) {
    *dial = (struct node_dial){.loop = owner->loop,
                               .tls = owner->tls,
                               .identity = owner->identity,
                               .stream = owner->stream,
                               .lookup = lookup_new(owner->loop)};
}

void node_dial_destroy(struct node_dial *dial) {
    lookup_free(dial->lookup);
}

/* ---- connecting ---- */

static void open_stream(struct node_dial *dial, int fd) {
    struct transport transport;
    network_set_no_delay(fd);
    transport_open(&transport, fd);
    if (dial->uses_tls) {
        tls_dial(*dial->tls, &transport, dial->host);
    }
    buffer_free(&dial->stream->out);
    stream_begin(
        dial->stream,
        &(struct stream_plan){.loop = dial->loop, .transport = &transport, .is_connecting = true});
}

const char *node_dial_begin(struct node_dial *dial, const struct node_dial_plan *plan) {
    const char *source = dial->identity->source_address;
    const struct network_connect_options options = {
        .host = plan->host, .port = plan->port, .source_host = source};
    snprintf(dial->host, sizeof(dial->host), "%s", plan->host);
    dial->uses_tls = plan->uses_tls;
    dial->peer = plan->peer;
    if (plan->may_open_early && network_is_address(plan->host) &&
        (source[0] == '\0' || network_is_address(source))) {
        const int fd = network_connect_start(&options);
        if (fd < 0) {
            return strerror(errno);
        }
        open_stream(dial, fd);
        return NULL;
    }
    const int timeout_ms = plan->timeout_ms < INT_MAX ? (int)plan->timeout_ms : INT_MAX;
    const int error = lookup_connect(dial->lookup, &options, timeout_ms);
    return error == 0 ? NULL : strerror(error);
}

const char *node_dial_poll(struct node_dial *dial) {
    struct lookup_result result = {.fd = -1};
    if (lookup_take(dial->lookup, &result) && result.fd >= 0) {
        open_stream(dial, result.fd);
    }
    return result.failure;
}

void node_dial_hang_up(struct node_dial *dial) {
    lookup_give_up(dial->lookup);
    stream_end(dial->stream);
}

/* ---- logging in ---- */

void node_dial_format(struct buffer *out, const char *const *words) {
    size_t count = 0;
    while (words[count] != NULL) {
        count++;
    }
    resp_command_begin(out, count);
    for (size_t i = 0; i < count; i++) {
        resp_command_argument(out, span_of_string(words[i]));
    }
}

void node_dial_send(struct node_dial *dial, const char *const *words) {
    node_dial_format(&dial->stream->out, words);
}

void node_dial_send_auth(struct node_dial *dial) {
    const struct replica_identity *identity = dial->identity;
    if (identity->user[0] == '\0') {
        node_dial_send(dial, (const char *[]){"AUTH", identity->password, NULL});
    } else {
        node_dial_send(dial, (const char *[]){"AUTH", identity->user, identity->password, NULL});
    }
}

/* Whether the text contains the beginning of the password, in any case. */
static bool repeats_password(struct span text, struct span password) {
    const size_t length =
        password.length < PASSWORD_PREFIX_BYTES ? password.length : PASSWORD_PREFIX_BYTES;
    for (size_t i = 0; length > 0 && i + length <= text.length; i++) {
        if (span_equal_nocase(span_of(text.bytes + i, length), span_of(password.bytes, length))) {
            return true;
        }
    }
    return false;
}

struct span node_dial_redact(struct span reply, struct span password) {
    static const char *const substitutes[] = {"WRONGPASS" REDACTED, "NOAUTH" REDACTED,
                                              "NOPERM" REDACTED, "ERR AUTH" REDACTED};
    if (span_starts_with(reply, span_of_string("ERR unknown command"))) {
        return span_of_string("ERR unknown command 'AUTH'");
    }
    /* Hiding the standard reply would reveal that the password is a part of it. */
    if (!repeats_password(reply, password) ||
        span_is(reply, "WRONGPASS invalid username-password pair or user is disabled.")) {
        return reply;
    }
    for (size_t i = 0; i < sizeof(substitutes) / sizeof(substitutes[0]); i++) {
        if (span_starts_with(reply, span_of(substitutes[i], strcspn(substitutes[i], "(")))) {
            return span_of_string(substitutes[i]);
        }
    }
    return span_of_string("ERR" REDACTED);
}

void node_dial_send_nonce(struct node_dial *dial) {
    handshake_nonce_draw(dial->nonce);
    node_dial_send(dial, (const char *[]){"REPLCONF", NODE_NONCE_WORD, dial->nonce, NULL});
}

static struct node_proof proof_of(const struct node_dial *dial) {
    return (struct node_proof){.primary = dial->peer,
                               .of_replica = span_of_string(dial->nonce),
                               .of_primary = span_of_string(dial->peer_nonce)};
}

bool node_dial_send_proof(struct node_dial *dial, struct span reply) {
    const struct span secret = span_of_string(dial->identity->cluster_secret);
    if (secret.length == 0 || !handshake_nonce_is_valid(reply)) {
        return false;
    }
    memcpy(dial->peer_nonce, reply.bytes, reply.length);
    const struct node_proof proof = proof_of(dial);
    char digits[NODE_PROOF_DIGITS + 1];
    node_proof_make(&proof, NODE_PROOF_OF_REPLICA, secret, digits);
    node_dial_send(dial, (const char *[]){"REPLCONF", NODE_PROOF_WORD, digits, NULL});
    return true;
}

bool node_dial_peer_has_proved(const struct node_dial *dial, struct span reply) {
    const struct span secret = span_of_string(dial->identity->cluster_secret);
    const struct node_proof proof = proof_of(dial);
    return secret.length > 0 && node_proof_holds(&proof, NODE_PROOF_OF_PRIMARY, secret, reply);
}
