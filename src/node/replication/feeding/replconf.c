/* REPLCONF: what a replica says before and, to a redis-server, on its link. */
#include "base/compare.h"
#include "base/logger.h"
#include "base/memory.h"
#include "base/numbers.h"
#include "core/replication/handshake.h"
#include "core/store/features.h"
#include "node/config/parts.h"
#include "node/dial/node_proof.h"
#include "node/forwarding/forward_link.h"
#include "node/moves/moves.h"
#include "node/replication/failover.h"
#include "node/replication/feeding/replica_links.h"
#include "node/replication/following/replica.h"
#include "node/snapshot/replication.h"
#include "node/snapshot/saving_backup.h"
#include "node/worker/access/login.h"
#include "node/worker/access/permission.h"
#include "node/worker/access/startup_logins.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/connection/denial_log.h"

/* The version of Valkey from which on hashes whose fields expire have a form of its own. */
#define VALKEY_WITH_TIMED_FIELDS 9

/* Where to find the replica, if not where it comes from. */
static struct replica_words *words_of(struct session *session) {
    struct connection *connection = session->connection;
    if (connection->replica_words == NULL) {
        connection->replica_words = memory_alloc_zeroed(sizeof(*connection->replica_words));
    }
    return connection->replica_words;
}

static bool listening_port(struct session *session, uint32_t i) {
    int64_t port = 0;
    if (!session_integer(session, i, &port, NULL)) {
        return false;
    }
    words_of(session)->port = port > 0 && port <= UINT16_MAX ? (uint16_t)port : 0;
    return true;
}

/* REPLCONF ip-address: notes the address or host name at which clients find the replica. */
static bool ip_address(struct session *session, uint32_t i) {
    struct span address = session->args[i];
    if (address.length >= NETWORK_HOST_BYTES) {
        reply_error_format(session->reply,
                           "ERR REPLCONF ip-address provided by replica instance is too long: %zu "
                           "bytes",
                           address.length);
        return false;
    }
    struct replica_words *words = words_of(session);
    memcpy(words->address, address.bytes, address.length);
    words->address[address.length] = '\0';
    return true;
}

/* ---- a node of the cluster proves what it is ---- */

static struct span secret_of(struct session *session) {
    const struct server *server = session_server(session);
    return span_of_string(server->seat == NULL ? "" : server->options->cluster.secret);
}

static void take_nonce(struct session *session) {
    struct span nonce = session->args[2];
    if (secret_of(session).length == 0 || !handshake_nonce_is_valid(nonce)) {
        reply_error(session->reply,
                    "ERR this node has no cluster-secret, or the authentication nonce is invalid");
        return;
    }
    struct replica_words *words = words_of(session);
    static_assert(sizeof(words->nonce) == HANDSHAKE_NONCE_BYTES, "a nonce with its zero");
    memcpy(words->nonce, nonce.bytes, nonce.length);
    handshake_nonce_draw(words->own_nonce);
    reply_status(session->reply, words->own_nonce);
}

/* Returns the secret with which the peer made its proof, or an empty span if neither matches. */
static struct span matching_secret(struct session *session, const struct node_proof *proof) {
    const struct span secrets[] = {
        secret_of(session),
        span_of_string(session_server(session)->options->cluster.alternate_secret),
    };
    for (size_t i = 0; i < sizeof(secrets) / sizeof(secrets[0]) && secrets[i].length > 0; i++) {
        if (node_proof_holds(proof, NODE_PROOF_OF_REPLICA, secrets[i], session->args[2])) {
            return secrets[i];
        }
    }
    return span_of_string("");
}

/* Authenticates a node, and answers with the secret that it used. A nonce allows one attempt. */
static void take_proof(struct session *session) {
    struct replica_words *words = words_of(session);
    struct node_proof proof = {.of_replica = span_of_string(words->nonce),
                               .of_primary = span_of_string(words->own_nonce)};
    replication_name(session_server(session)->replication, proof.primary.bytes);
    const struct span secret = matching_secret(session, &proof);
    bool holds = secret.length > 0 && words->nonce[0] != '\0';
    char digits[NODE_PROOF_DIGITS + 1];
    if (holds) {
        node_proof_make(&proof, NODE_PROOF_OF_PRIMARY, secret, digits);
        login_as(session->connection, &user_superuser);
        reply_status(session->reply, digits);
    } else {
        denial_log_add(session->worker, session->connection,
                       &(struct denial_note){.reason = DENIED_LOGIN,
                                             .object = session->args[0],
                                             .user = span_of_string(user_superuser.name)});
        reply_error(
            session->reply,
            "WRONGPASS node authentication failed: the node ID or cluster-secret does not match");
    }
    words->nonce[0] = '\0';
}

static bool is_proof(const struct session *session) {
    const struct span *args = session->args;
    return session->args_count == 3 &&
           (span_is(args[1], NODE_NONCE_WORD) || span_is(args[1], NODE_PROOF_WORD));
}

static void prove(struct session *session) {
    session_redact(session, 2);
    if (span_is(session->args[1], NODE_NONCE_WORD)) {
        take_nonce(session);
    } else {
        take_proof(session);
    }
}

/* ---- the link ---- */

/* Of message.h; 0: the reply says why there is none. */
static uint32_t choose_version(struct session *session) {
    struct handshake_versions theirs;
    if (!handshake_versions_read(session->args[2], &theirs) ||
        !handshake_nonce_is_valid(session->args[3])) {
        reply_error(session->reply,
                    "ERR REPLCONF " HANDSHAKE_WORD " requires protocol versions and a nonce");
        return 0;
    }
    uint32_t version = handshake_version(&handshake_own_versions, &theirs);
    if (version == 0) {
        char own_text[HANDSHAKE_VERSIONS_BYTES];
        char their_text[HANDSHAKE_VERSIONS_BYTES];
        char peer[NETWORK_ADDRESS_BYTES];
        handshake_versions_format(own_text, &handshake_own_versions);
        handshake_versions_format(their_text, &theirs);
        network_peer_address(session->connection->transport.fd, peer);
        log_warning("Rejected replica %s: it supports replication protocol versions %s, but this "
                    "node supports %s",
                    peer, their_text, own_text);
        reply_error_format(
            session->reply,
            "ERR REPLCONF " HANDSHAKE_WORD
            ": this node supports replication protocol versions %s, but the replica supports %s",
            own_text, their_text);
    }
    return version;
}

/* Replies with an error and returns true if the replica runs a version before 0.5.0. */
static bool refuse_outdated(struct session *session) {
    if (words_of(session)->features >= FEATURES_OLDEST) {
        return false;
    }
    char host[NETWORK_ADDRESS_BYTES];
    uint16_t port = 0;
    network_peer_host(session->connection->transport.fd, host, &port);
    log_warning("Rejected replica %s:%u, which " OUTDATED_VERSION_TEXT ". " OUTDATED_VERSION_ADVICE
                ".",
                host, (unsigned)words_of(session)->port);
    reply_error(session->reply,
                "ERR This replica " OUTDATED_VERSION_TEXT ". " OUTDATED_VERSION_ADVICE);
    return true;
}

/* REPLCONF tarn-link VERSIONS NONCE [FAILOVER HISTORY]: from the answer on this is a link. */
static void begin_link(struct session *session) {
    struct server *server = session_server(session);
    uint32_t version = psync_check_all_keys(session) ? choose_version(session) : 0;
    if (version == 0) {
        return;
    }
    /* What a replica sends on the link depends on the answer. */
    if (!connection_is_at_last_request(session->connection)) {
        reply_error(session->reply,
                    "ERR REPLCONF " HANDSHAKE_WORD " must be the last request in a pipeline");
        return;
    }
    if (node_has_flag(session_node(session), NODE_IS_LOADING)) {
        reply_error(session->reply, "LOADING Redis is loading the dataset in memory");
        return;
    }
    if (replica_is_itself(server->replica, session->args[3])) {
        reply_error(session->reply, "ERR a node cannot replicate from itself");
        return;
    }
    if (!replication_has_room(server->replication)) {
        reply_error_format(session->reply,
                           "ERR the maximum of %d replica connections has been reached",
                           REPLICATION_LINKS_MAX);
        return;
    }
    bool takes_over = session->args_count == 6;
    const char *refusal = takes_over ? failover_refusal(server, session->args[5]) : NULL;
    if (refusal != NULL) {
        reply_error(session->reply, refusal);
        return;
    }
    if (refuse_outdated(session)) {
        return;
    }
    char nonce[HANDSHAKE_NONCE_BYTES];
    handshake_nonce_draw(nonce);
    struct buffer answer = BUFFER_EMPTY;
    const struct handshake_answer words = {
        .version = version,
        .nonce = span_of_string(nonce),
        .features = FEATURES_KNOWN,
    };
    handshake_write_answer(&answer, &words);
    buffer_append_byte(&answer, '\0');
    reply_status(session->reply, answer.bytes);
    buffer_free(&answer);
    struct link_offer offer = {
        .version = version,
        .seed = handshake_seed(session->args[3], span_of_string(nonce)),
        .connection = session->connection,
        .takes_over = takes_over ? session->args[5] : span_of_string(""),
    };
    connection_detach(session->connection, replica_links_offer(server->replicator, &offer));
}

/* REPLCONF tarn-move MOVE-ID NONCE: from the answer on this is the link of a move of slots. It
 * writes data, so where the cluster has a secret, only a node that has proved it may begin one. */
static void begin_move_link(struct session *session) {
    struct server *server = session_server(session);
    struct connection *connection = session->connection;
    unsigned char id[MAP_ID_BYTES];
    if (server->seat == NULL) {
        reply_error(session->reply, "ERR This instance has cluster support disabled");
    } else if (secret_of(session).length > 0 && connection->user != &user_superuser) {
        reply_error(session->reply,
                    "NOPERM only a node authenticated with cluster-secret may migrate slots");
    } else if (!map_id_parse(session->args[2], id) || !handshake_nonce_is_valid(session->args[3])) {
        reply_error(session->reply,
                    "ERR REPLCONF " MOVE_LINK_WORD " requires a slot migration ID and a nonce");
    } else if (!connection_is_at_last_request(connection)) {
        reply_error(session->reply,
                    "ERR REPLCONF " MOVE_LINK_WORD " must be the last request in a pipeline");
    } else {
        char nonce[HANDSHAKE_NONCE_BYTES];
        handshake_nonce_draw(nonce);
        reply_status(session->reply, nonce);
        const uint64_t seed = handshake_seed(session->args[3], span_of_string(nonce));
        connection_detach(connection, moves_offer(server->replicator->moves, id, seed));
    }
}

static bool rdb_only(struct session *session, uint32_t i) {
    int64_t is_wanted = 0;
    if (!session_integer(session, i, &is_wanted, NULL)) {
        return false;
    }
    words_of(session)->wants_file = is_wanted == 1;
    return true;
}

/* Names what is to be in the file: functions, of which there are none here; or, with "",
 * nothing. */
static bool rdb_filter(struct session *session, uint32_t i) {
    struct span filter = session->args[i];
    if (filter.length != 0 && !span_is(filter, "functions")) {
        reply_error_format(session->reply, "ERR Unsupported rdb-filter-only option: %.*s",
                           (int)quoted_part(filter, QUOTED_BYTES_MAX).length, filter.bytes);
        return false;
    }
    words_of(session)->without_keys = true;
    return true;
}

/* Records a capability of a Tarn replica or backup, and ignores all others. */
static void capability(struct session *session, struct span word) {
    static const char head[] = HANDSHAKE_FEATURES;
    uint64_t level;
    size_t length = sizeof(head) - 1;
    if (word.length > length && memcmp(word.bytes, head, length) == 0 &&
        number_parse_unsigned(span_of(word.bytes + length, word.length - length), &level)) {
        words_of(session)->features = (unsigned)SMALLER(level, UINT16_MAX);
    } else if (span_is(word, HANDSHAKE_MEMBER)) {
        words_of(session)->is_of_cluster = true;
    } else if (span_is(word, "tarn-stale")) {
        words_of(session)->accepts_stale = true;
    }
}

/* Only Valkey tells its version: "9.1.0". Those before 9 read the same RDB files as Redis 7.2. */
static void valkey_version(struct session *session, struct span version) {
    const char *dot = memchr(version.bytes, '.', version.length);
    uint64_t major = 0;
    words_of(session)->is_valkey =
        dot != NULL &&
        number_parse_unsigned(span_of(version.bytes, (size_t)(dot - version.bytes)), &major) &&
        major >= VALKEY_WITH_TIMED_FIELDS;
}

/* REPLCONF tarn-backup-success and tarn-backup-due: records the Unix time in argument I. */
static bool report_backup(struct session *session, uint32_t i, enum backup_time which) {
    int64_t time_s = 0;
    if (!session_integer(session, i, &time_s, NULL)) {
        return false;
    }
    if (time_s < 0) {
        reply_error(session->reply, "ERR the time of a backup cannot be negative");
        return false;
    }
    struct saving *saving = atomic_load(&session_server(session)->saving);
    if (saving == NULL) {
        reply_error(session->reply, "LOADING Redis is loading the dataset in memory");
        return false;
    }
    saving_backup_set(saving, which, time_s);
    return true;
}

/* Applies the option in argument I. Returns false after replying with an error. */
static bool take_word(struct session *session, uint32_t i) {
    struct span word = session->args[i];
    if (span_is(word, "listening-port")) {
        return listening_port(session, i + 1);
    }
    if (span_is(word, "ip-address")) {
        return ip_address(session, i + 1);
    }
    if (span_is(word, "rdb-only")) {
        return rdb_only(session, i + 1);
    }
    if (span_is(word, "rdb-filter-only")) {
        return rdb_filter(session, i + 1);
    }
    if (span_is(word, "tarn-backup-success")) {
        return report_backup(session, i + 1, BACKUP_SUCCESS);
    }
    if (span_is(word, "tarn-backup-due")) {
        return report_backup(session, i + 1, BACKUP_DUE);
    }
    if (span_is(word, "capa")) {
        const struct span value = session->args[i + 1];
        if (span_starts_with(value, span_of_string(FORWARD_LINK_ORIGIN))) {
            struct map_origin origin; /* of an RDB relay */
            return forward_link_check_origin(session, value, &origin);
        }
        capability(session, value);
        return true;
    }
    if (span_is(word, "version")) {
        valkey_version(session, session->args[i + 1]);
        return true;
    }
    reply_error_format(session->reply, "ERR Unrecognized REPLCONF option: %.*s", (int)word.length,
                       word.bytes);
    return false;
}

static bool is_link(const struct session *session) {
    const struct span *args = session->args;
    uint32_t count = session->args_count;
    return (count == 4 || (count == 6 && span_is(args[4], FAILOVER_WORD))) &&
           span_is(args[1], HANDSHAKE_WORD);
}

/* Whether the request is REPLCONF tarn-forward VERSION [capa ORIGIN]. */
static bool is_forward_link(const struct session *session) {
    const uint32_t count = session->args_count;
    return (count == 3 || (count == 5 && span_is(session->args[3], "capa"))) &&
           span_is(session->args[1], FORWARD_LINK_WORD);
}

static bool is_move_link(const struct session *session) {
    return session->args_count == 4 && span_is(session->args[1], MOVE_LINK_WORD);
}

/* Admission lets REPLCONF through, so that a node can prove the cluster's secret. Every other form
 * is checked here. A link gives all data away, so it needs the right to PSYNC, too. False: the
 * reply says why not. */
static bool authorise(struct session *session) {
    if (startup_logins_are_provisional(session_node(session)) &&
        session->connection->user != &user_superuser) {
        reply_error(session->reply, STARTUP_LOGINS_ERROR);
        return false;
    }
    if (login_is_missing(session->connection)) {
        reply_error(session->reply, "NOAUTH Authentication required.");
        return false;
    }
    struct queued_command command = {
        .command = session->command,
        .args = (struct span *)(uintptr_t)session->args,
        .args_count = session->args_count,
    };
    if (!permission_check(session->worker, session->connection, &command, PERMISSION_REQUEST)) {
        return false;
    }
    command.command = command_table_named(session_node(session)->commands, span_of_string("psync"));
    return !(is_link(session) || is_move_link(session)) ||
           permission_check(session->worker, session->connection, &command, PERMISSION_REQUEST);
}

static void replconf_command(struct session *session) {
    if (is_proof(session)) {
        prove(session);
        return;
    }
    if (!authorise(session)) {
        return;
    }
    if (is_link(session)) {
        begin_link(session);
        return;
    }
    if (is_forward_link(session)) {
        forward_link_offer(session, secret_of(session).length > 0);
        return;
    }
    if (is_move_link(session)) {
        begin_move_link(session);
        return;
    }
    if (session->args_count % 2 == 0) {
        session_reply_syntax_error(session);
        return;
    }
    for (uint32_t i = 1; i < session->args_count; i += 2) {
        if (!take_word(session, i)) {
            return;
        }
    }
    reply_ok(session->reply);
}

const struct command replconf_commands[] = {
    {
        .name = "replconf",
        .arity = -1,
        .flags = COMMAND_ADMIN | COMMAND_NO_SCRIPT | COMMAND_LOADING | COMMAND_STALE |
                 COMMAND_ALLOW_BUSY | COMMAND_SYSTEM,
        .rules = RULE_LOGS_IN,
        .session = replconf_command,
        .group = "server",
        .since = "3.0.0",
        .complexity = "O(1)",
        .summary = "Sends a replica's settings and acknowledgments to its primary.",
        .syntax = "",
    },
    {0},
};
