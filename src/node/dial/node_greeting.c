#include "node/dial/node_greeting.h"

void node_greeting_free(struct node_greeting *greeting) {
    buffer_free(&greeting->request);
    buffer_free(&greeting->input);
    *greeting = (struct node_greeting){.dial = NULL};
}

/* Sends the request for the link. */
static void send_request(struct node_greeting *greeting) {
    buffer_append_span(&greeting->dial->stream->out, buffer_span(&greeting->request));
    greeting->stage = NODE_GREETING_REQUEST;
}

void node_greeting_begin(struct node_greeting *greeting, struct node_dial *dial,
                         const char *const *words) {
    node_greeting_free(greeting);
    greeting->dial = dial;
    node_dial_format(&greeting->request, words);
    if (dial->identity->cluster_secret[0] != '\0') {
        node_dial_send_nonce(dial);
        greeting->stage = NODE_GREETING_NONCE;
    } else if (dial->identity->password[0] != '\0') {
        buffer_append_string(&dial->stream->out, NODE_GREETING_MARK);
        node_dial_send_auth(dial);
        greeting->stage = NODE_GREETING_AUTH;
    } else {
        send_request(greeting);
    }
}

/* Takes the text of a status reply, and sends the next step. */
static enum node_greeting_status take_answer(struct node_greeting *greeting) {
    struct node_dial *dial = greeting->dial;
    if (greeting->stage == NODE_GREETING_REQUEST) {
        return NODE_GREETING_DONE;
    }
    if (greeting->stage == NODE_GREETING_NONCE && node_dial_send_proof(dial, greeting->text)) {
        greeting->stage = NODE_GREETING_PROOF;
    } else if (greeting->stage == NODE_GREETING_AUTH ||
               (greeting->stage == NODE_GREETING_PROOF &&
                node_dial_peer_has_proved(dial, greeting->text))) {
        send_request(greeting);
    } else {
        return NODE_GREETING_STRANGER;
    }
    return NODE_GREETING_GOES_ON;
}

/* Whether the error is about the login. */
static bool is_denial(struct span error) {
    const char *blank = memchr(error.bytes, ' ', error.length);
    const struct span word =
        span_of(error.bytes, blank == NULL ? 0 : (size_t)(blank - error.bytes));
    return span_is(word, "noauth") || span_is(word, "wrongpass") || span_is(word, "noperm");
}

enum node_greeting_status node_greeting_take(struct node_greeting *greeting, struct span bytes) {
    if (greeting->line_bytes != 0) {
        buffer_consume(&greeting->input, greeting->line_bytes);
        greeting->line_bytes = 0;
    }
    buffer_append_span(&greeting->input, bytes);
    const struct span input = buffer_span(&greeting->input);
    const char *end = input.length == 0 ? NULL : memchr(input.bytes, '\n', input.length);
    if (end == NULL && input.length <= NODE_GREETING_LINE_BYTES_MAX) {
        return NODE_GREETING_GOES_ON;
    }
    if (end == NULL || end < input.bytes + 2 || end[-1] != '\r') {
        return NODE_GREETING_GARBLED;
    }
    greeting->line_bytes = (size_t)(end - input.bytes) + 1;
    greeting->text = span_of(input.bytes + 1, (size_t)(end - input.bytes) - 2);
    if (input.bytes[0] == '+') {
        return take_answer(greeting);
    }
    if (greeting->stage == NODE_GREETING_AUTH) {
        greeting->text =
            node_dial_redact(greeting->text, span_of_string(greeting->dial->identity->password));
    }
    return is_denial(greeting->text) ? NODE_GREETING_DENIED : NODE_GREETING_REFUSED;
}
