/* For tests of forwarding: commands as formatted text, and one end of a link that the test plays
 * by hand.
 *
 *     redisContext *link = link_dial(&owner);             the test is a front
 *     frame_send(link, MUX_OPEN, 0, "");
 *
 *     struct false_owner owner = false_owner_begin(&node, &front);    the test is an owner
 *     redisContext *link = false_owner_accept(&owner, "+OK\r\n");
 *     uint32_t tunnel = frames_expect_text(link, "GET");
 */
#ifndef TARN_TESTS_INTEGRATION_TUNNELS_H
#define TARN_TESTS_INTEGRATION_TUNNELS_H

#include "base/bytes.h"
#include "core/forwarding/mux.h"
#include "tests/integration/faces.h"
#include "tests/integration/replicas.h"

#define FRAME_LENGTH_BITS 24
/* A script as the argument of an inline command, and its SHA-1. */
#define INCREMENT "\"return redis.call('incr', KEYS[1])\""
#define INCREMENT_SHA "2bab3b661081db58bd2341920e0ba7cf5dc77b25"

/* Formats a command, or an expected reply. */
struct reply_text text_of(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Adds options with which a busy machine costs no node its lease, and no request its patience. */
struct reply_text patient_options(const char *option);

/* Sends these bytes in one write. */
void send_all(const redisContext *client, const void *bytes, size_t length);

/* Sends inline commands, each with "\n" behind it, in one write. */
void pipeline_send(const redisContext *client, const char *commands);

/* Sends a pipeline, and expects its replies with a blank between them. */
void pipeline_expect(redisContext *client, const char *commands, const char *wanted);

/* Expects a part in the next reply. */
void expect_next_part(redisContext *client, const char *part);

/* Runs a command at the node's cluster port, where the command concerns only that node. */
void node_do(const struct server *node, const char *command);

/* Waits until so many clients are blocked at the node. */
void node_expect_blocked(const struct server *node, int count);

/* ---- frames ---- */

/* Sends one frame of a link. */
void frame_send(const redisContext *link, uint32_t kind, uint32_t tunnel, const char *text);

/* Reads one frame, and appends its bytes to the text, with a dot for a zero. Answers a ping.
 * Returns the frame's kind. */
enum mux_frame frame_read(const redisContext *link, uint32_t *tunnel, struct reply_text *text);

/* Reads frames into the text until the text has the part. Returns the last frame's tunnel. */
uint32_t frames_read_until(const redisContext *link, const char *part, struct reply_text *text);

/* As frames_read_until(), for a caller that needs no text. */
uint32_t frames_expect_text(const redisContext *link, const char *part);

/* Opens a link to a node that needs no login. */
redisContext *link_dial(const struct server *owner);

/* ---- the test as an owner ---- */

struct false_owner {
    int listener;
    int port;
};

/* Lets the node announce a port at which the test listens, and waits until the front knows that
 * port. The front then dials the test for the node's keys. */
struct false_owner false_owner_begin(const struct server *node, const struct server *front);

/* Accepts the front's next link, and gives this answer to its greeting. */
redisContext *false_owner_accept(const struct false_owner *owner, const char *answer);

#endif
