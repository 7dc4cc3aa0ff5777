#include "base/io/tls/tls_transport.h"

#include "base/memory.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <sys/uio.h>

#define RECORD_BYTES ((size_t)SSL3_RT_MAX_PLAIN_LENGTH)
/* Room for the headers and tags of a batch's records. */
#define BATCH_OVERHEAD_BYTES ((size_t)256)
/* A peer that provokes answers of OpenSSL and does not read them is cut off here. */
#define UNSENT_BYTES_MAX ((size_t)1024 * 1024)

enum stage {
    STAGE_NEW, /* the socket may still be connecting */
    STAGE_SHAKING,
    STAGE_OPEN,
    STAGE_FAILED,
};

struct tls_connection {
    SSL *ssl;
    int fd;
    enum stage stage;
    bool defers_handshake;
    int error;      /* errno, once it has failed */
    int send_error; /* errno of a failed send. Input that has arrived can still be read */
    char *failure;  /* or NULL: see tls_transport_failure() */

    size_t receive_budget; /* bytes that this call may still take from the socket */
    bool has_received;
    bool peer_is_plain;
    bool is_at_end;      /* the peer has ended its side */
    bool has_input;      /* OpenSSL has bytes or an end that the owner has not read */
    struct buffer ahead; /* decrypted, and not read by the owner yet, from `ahead_taken` on */
    size_t ahead_taken;

    struct buffer records; /* that the socket has not taken yet, from `sent` on */
    size_t sent;
    size_t encrypted; /* of the owner's bytes: in records, and not reported as written yet */

    /* The owner's watch. */
    unsigned events;
    loop_watch_function function;
    void *context;
    struct loop_timer reminder;
};

/* ---- between OpenSSL and the socket: a BIO ---- */

/* A short read has emptied the socket, so the call that would only find that out is saved. */
static int socket_read(BIO *bio, char *bytes, size_t room, size_t *got) {
    struct tls_connection *tls = BIO_get_data(bio);
    struct network_result result = {.status = NETWORK_WOULD_BLOCK};
    if (tls->receive_budget > 0) {
        result = network_read(tls->fd, bytes, room);
    }
    bool may_have_more = result.bytes == room && room < tls->receive_budget;
    tls->receive_budget = may_have_more ? tls->receive_budget - room : 0;
    tls->is_at_end |= result.status == NETWORK_CLOSED;
    tls->error = result.error;
    BIO_clear_retry_flags(bio);
    if (result.status == NETWORK_WOULD_BLOCK) {
        BIO_set_retry_read(bio);
    } else if (UNLIKELY(!tls->has_received) && result.bytes > 0) {
        tls->has_received = true;
        tls->peer_is_plain = !tls_is_first_byte((unsigned char)bytes[0]);
    }
    *got = result.bytes;
    return result.bytes > 0 && !tls->peer_is_plain;
}

/* Collects the records, so that one send takes all of them. OpenSSL never has to wait. */
static int socket_write(BIO *bio, const char *bytes, size_t length, size_t *taken) {
    struct tls_connection *tls = BIO_get_data(bio);
    if (UNLIKELY(tls->records.length > UNSENT_BYTES_MAX)) {
        tls->error = ENOBUFS;
        return 0;
    }
    buffer_append(&tls->records, bytes, length);
    *taken = length;
    return 1;
}

static long socket_control(BIO *bio, int command, long number, void *pointer) {
    const struct tls_connection *tls = BIO_get_data(bio);
    (void)number;
    (void)pointer;
    return command == BIO_CTRL_FLUSH || (command == BIO_CTRL_EOF && tls->is_at_end);
}

/* A constant table, which OpenSSL lets us build only at run time. */
static BIO_METHOD *socket_method;

static void socket_method_make(void) {
    socket_method = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "transport");
    ASSERT(socket_method != NULL);
    BIO_meth_set_read_ex(socket_method, socket_read);
    BIO_meth_set_write_ex(socket_method, socket_write);
    BIO_meth_set_ctrl(socket_method, socket_control);
}

static bool has_unsent(const struct tls_connection *tls) {
    return tls->records.length != 0;
}

/* Gives the socket as much of the records as it takes. */
static void send_records(struct tls_connection *tls) {
    if (!has_unsent(tls)) {
        return;
    }
    struct network_result result =
        network_write(tls->fd, tls->records.bytes + tls->sent, tls->records.length - tls->sent);
    tls->sent += result.bytes;
    if (result.status == NETWORK_ERROR && tls->stage == STAGE_OPEN &&
        network_peer_has_left(tls->fd)) {
        tls->send_error = result.error;
    } else if (result.status == NETWORK_ERROR && tls->stage != STAGE_FAILED) {
        tls->stage = STAGE_FAILED;
        tls->error = result.error;
    }
    if (tls->sent == tls->records.length || result.status == NETWORK_ERROR) {
        buffer_free(&tls->records);
        tls->sent = 0;
    }
}

/* ---- failures ---- */

static void describe_failure(struct tls_connection *tls) {
    struct buffer text = BUFFER_EMPTY;
    long verdict = SSL_get_verify_result(tls->ssl);
    if (tls->peer_is_plain) {
        buffer_append_string(&text, "the peer is not using TLS");
    } else {
        buffer_append_string(&text, "TLS: ");
        tls_append_reason(&text);
    }
    if (verdict != X509_V_OK) {
        buffer_format(&text, ": %s", X509_verify_cert_error_string(verdict));
    }
    buffer_append_byte(&text, '\0');
    tls->failure = text.bytes;
}

/* Finds out why a call of OpenSSL brought nothing: it waits for input, or the connection ends. */
static void note_outcome(struct tls_connection *tls, int answer) {
    int outcome = SSL_get_error(tls->ssl, answer);
    if (outcome == SSL_ERROR_WANT_READ) {
        return;
    }
    if (outcome == SSL_ERROR_ZERO_RETURN && tls->stage == STAGE_OPEN) {
        tls->is_at_end = true;
        return;
    }
    tls->stage = STAGE_FAILED;
    if (tls->peer_is_plain || outcome == SSL_ERROR_SSL) {
        tls->error = EPROTO;
        describe_failure(tls);
    } else if (tls->error == 0) {
        tls->error = ECONNRESET;
    }
    ERR_clear_error();
    if (tls->peer_is_plain) {
        buffer_free(&tls->records); /* An alert would be noise to this peer. */
        tls->sent = 0;
    }
}

/* ---- events ---- */

/* The owner's events that are true, whatever the socket says. */
static unsigned events_known(const struct tls_connection *tls, unsigned wanted) {
    if (tls->stage == STAGE_FAILED) {
        return wanted;
    }
    return tls->has_input || tls->ahead.length != 0 ? wanted & LOOP_READ : 0;
}

/* The socket's events to wait for, if the owner waits for `wanted`. */
static unsigned events_awaited(const struct tls_connection *tls, unsigned wanted) {
    unsigned events = tls->stage == STAGE_SHAKING ? LOOP_READ : wanted;
    return has_unsent(tls) ? events | LOOP_WRITE : events;
}

static void shake_hands(struct tls_connection *tls) {
    tls->stage = STAGE_SHAKING;
    tls->receive_budget = TLS_BATCH_BYTES;
    ERR_clear_error();
    int answer = SSL_do_handshake(tls->ssl);
    if (answer == 1) {
        tls->stage = STAGE_OPEN;
        tls->has_input = SSL_has_pending(tls->ssl) == 1;
        SSL_free_buffers(tls->ssl); /* does nothing while they have input */
    } else {
        note_outcome(tls, answer);
    }
    send_records(tls);
}

/* Does the transport's own work when the socket is ready. Returns the events for the owner. */
static unsigned take_events(struct tls_connection *tls, unsigned ready, unsigned wanted) {
    if ((ready & LOOP_WRITE) != 0) {
        send_records(tls);
    }
    if (tls->stage == STAGE_SHAKING && tls->defers_handshake) {
        ready &= LOOP_READ;
    } else if (tls->stage == STAGE_SHAKING) {
        shake_hands(tls);
        ready = tls->stage == STAGE_OPEN ? LOOP_WRITE : 0;
    }
    if (has_unsent(tls)) {
        ready &= ~(unsigned)LOOP_WRITE;
    }
    return (ready & wanted) | events_known(tls, wanted);
}

static void remind(void *context);

/* Makes the loop look for what the connection needs now. Follows each change of its state. */
static void rewatch(struct transport *transport) {
    struct tls_connection *tls = transport->tls;
    if (transport->loop == NULL) {
        return;
    }
    loop_watch_change(transport->loop, &transport->watch, events_awaited(tls, tls->events));
    if (events_known(tls, tls->events) == 0) {
        loop_timer_stop(transport->loop, &tls->reminder);
    } else if (!loop_timer_is_running(&tls->reminder)) {
        loop_timer_start(transport->loop, &tls->reminder, 0, 0, remind, transport);
    }
}

/* The owner is called last, because it may close the transport. */
static void socket_is_ready(void *context, unsigned ready) {
    struct transport *transport = context;
    struct tls_connection *tls = transport->tls;
    unsigned events = ready;
    if (LIKELY((ready & LOOP_FAILED) == 0)) {
        events = take_events(tls, ready, tls->events);
        rewatch(transport);
    }
    if (events != 0) {
        tls->function(tls->context, events);
    }
}

static void remind(void *context) {
    socket_is_ready(context, 0);
}

static void tls_watch(struct transport *transport, unsigned events, loop_watch_function function,
                      void *context) {
    struct tls_connection *tls = transport->tls;
    tls->events = events;
    tls->function = function;
    tls->context = context;
    loop_watch_start(transport->loop, &transport->watch, transport->fd, 0, socket_is_ready,
                     transport);
    rewatch(transport);
}

static void tls_watch_change(struct transport *transport, unsigned events) {
    transport->tls->events = events;
    rewatch(transport);
}

static void tls_unwatch(struct transport *transport) {
    loop_timer_stop(transport->loop, &transport->tls->reminder);
    loop_watch_forget(transport->loop, &transport->watch);
}

/* True is also the answer after a step of the handshake: the owner's next try tells more. */
static bool tls_wait(struct transport *transport, unsigned events, int timeout_ms) {
    struct tls_connection *tls = transport->tls;
    if (events_known(tls, events) != 0) {
        return true;
    }
    unsigned awaited = events_awaited(tls, events);
    int flags =
        ((awaited & LOOP_READ) != 0 ? POLLIN : 0) | ((awaited & LOOP_WRITE) != 0 ? POLLOUT : 0);
    if (network_wait(tls->fd, (short)flags, timeout_ms) <= 0) {
        return false;
    }
    take_events(tls, awaited, events);
    return true;
}

/* ---- reading ---- */

/* Shakes hands if that is still to do. False: no bytes can move, now or for good. */
static bool is_open_now(struct tls_connection *tls) {
    if (UNLIKELY(tls->stage < STAGE_OPEN)) {
        shake_hands(tls);
    }
    return tls->stage == STAGE_OPEN;
}

/* The answer to a read or a write. */
static struct network_result finish(struct transport *transport, size_t moved) {
    const struct tls_connection *tls = transport->tls;
    rewatch(transport);
    if (moved > 0) {
        return (struct network_result){.status = NETWORK_MOVED, .bytes = moved};
    }
    if (tls->stage == STAGE_FAILED) {
        return (struct network_result){.status = NETWORK_ERROR, .error = tls->error};
    }
    return (struct network_result){.status = NETWORK_WOULD_BLOCK};
}

/* Decrypts records until the room is full, or no whole record is left. */
static size_t decrypt(struct tls_connection *tls, char *bytes, size_t room) {
    size_t length = 0;
    /* Records without data must not keep the thread here for ever. */
    tls->receive_budget = room + TLS_BATCH_BYTES;
    do {
        size_t got = 0;
        if (SSL_read_ex(tls->ssl, bytes + length, room - length, &got) != 1) {
            note_outcome(tls, 0);
            tls->has_input = tls->is_at_end;
            break;
        }
        length += got;
        tls->has_input = SSL_has_pending(tls->ssl) == 1;
    } while (length < room && (tls->has_input || tls->receive_budget > 0));
    return length;
}

size_t tls_transport_ahead_bytes(const struct transport *transport) {
    const struct tls_connection *tls = transport->tls;
    return tls == NULL ? 0 : tls->ahead.length - tls->ahead_taken;
}

void tls_transport_read_ahead(struct transport *transport) {
    struct tls_connection *tls = transport->tls;
    if (tls == NULL) {
        return;
    }
    /* Drops the bytes that were read once they are half, so each byte is moved about once. */
    if (tls->ahead_taken > tls->ahead.length / 2) {
        buffer_consume(&tls->ahead, tls->ahead_taken);
        tls->ahead_taken = 0;
    }
    char record[RECORD_BYTES];
    size_t got = sizeof(record);
    while (got == sizeof(record) && tls->stage == STAGE_OPEN &&
           tls_transport_ahead_bytes(transport) < TLS_AHEAD_BYTES_MAX) {
        got = decrypt(tls, record, sizeof(record));
        buffer_append(&tls->ahead, record, got);
    }
    send_records(tls);
    rewatch(transport);
}

/* Moves bytes that were read ahead to the owner. Returns how many. */
static size_t take_ahead(struct tls_connection *tls, char *bytes, size_t room) {
    const size_t left = tls->ahead.length - tls->ahead_taken;
    const size_t length = left < room ? left : room;
    memcpy(bytes, tls->ahead.bytes + tls->ahead_taken, length);
    tls->ahead_taken += length;
    if (length == left) {
        buffer_free(&tls->ahead);
        tls->ahead_taken = 0;
    }
    return length;
}

/* Gives the owner first what was read ahead, then what can be decrypted now. */
static struct network_result tls_read(struct transport *transport, void *bytes, size_t length) {
    struct tls_connection *tls = transport->tls;
    size_t got = UNLIKELY(tls->ahead.length != 0) ? take_ahead(tls, bytes, length) : 0;
    if (got < length && is_open_now(tls)) {
        got += decrypt(tls, (char *)bytes + got, length - got);
        send_records(tls); /* an alert, for example */
    }
    struct network_result result = finish(transport, got);
    if (result.status == NETWORK_WOULD_BLOCK && tls->is_at_end) {
        result.status = NETWORK_CLOSED;
    }
    return result;
}

/* ---- writing ---- */

/* The bytes of a write that are still to be encrypted. */
struct rest {
    const struct iovec *part;
    size_t offset; /* in that part */
    size_t length; /* of all parts, from there on */
};

/* Takes up to `most` bytes off the front, as far as they are in one part. */
static struct span rest_take(struct rest *rest, size_t most) {
    while (rest->offset == rest->part->iov_len) {
        rest->part++;
        rest->offset = 0;
    }
    size_t left = rest->part->iov_len - rest->offset;
    struct span taken =
        span_of((const char *)rest->part->iov_base + rest->offset, left < most ? left : most);
    rest->offset += taken.length;
    rest->length -= taken.length;
    return taken;
}

/* Encrypts the next record. Short parts are joined, since each record has its price. */
static void encrypt_record(struct tls_connection *tls, struct rest *rest) {
    char joined[RECORD_BYTES];
    struct span record = rest_take(rest, RECORD_BYTES);
    if (record.length < RECORD_BYTES && rest->length > 0) {
        memcpy(joined, record.bytes, record.length);
        record.bytes = joined;
        while (record.length < RECORD_BYTES && rest->length > 0) {
            struct span more = rest_take(rest, RECORD_BYTES - record.length);
            memcpy(joined + record.length, more.bytes, more.length);
            record.length += more.length;
        }
    }
    size_t taken = 0;
    if (SSL_write_ex(tls->ssl, record.bytes, record.length, &taken) != 1) {
        note_outcome(tls, 0);
        tls->stage = STAGE_FAILED; /* The BIO takes all, so this cannot be a wait. */
    }
    tls->encrypted += taken;
}

static void encrypt_batch(struct tls_connection *tls, struct rest *rest) {
    size_t bytes = rest->length < TLS_BATCH_BYTES ? rest->length : TLS_BATCH_BYTES;
    buffer_reserve(&tls->records, bytes + BATCH_OVERHEAD_BYTES);
    while (rest->length > 0 && tls->encrypted < TLS_BATCH_BYTES && tls->stage == STAGE_OPEN) {
        encrypt_record(tls, rest);
    }
}

/* Whether the socket has taken all records so far. */
static bool has_sent_all(const struct tls_connection *tls) {
    return !has_unsent(tls) && tls->stage == STAGE_OPEN && tls->send_error == 0;
}

/* As finish(), but also reports a failed send. */
static struct network_result finish_write(struct transport *transport, size_t moved) {
    const struct network_result result = finish(transport, moved);
    const int error = transport->tls->send_error;
    return moved == 0 && error != 0
               ? (struct network_result){.status = NETWORK_ERROR, .error = error}
               : result;
}

/* Encrypts and sends batches of records until the socket is full. */
static struct network_result tls_write_parts(struct transport *transport, const struct iovec *parts,
                                             size_t count) {
    struct tls_connection *tls = transport->tls;
    struct rest rest = {.part = parts};
    for (size_t i = 0; i < count; i++) {
        rest.length += parts[i].iov_len;
    }
    if (!is_open_now(tls)) {
        return finish(transport, 0);
    }
    /* The owner repeats the bytes that an earlier call has encrypted. */
    size_t written = 0;
    for (size_t repeated = 0; repeated < tls->encrypted && rest.length > 0;) {
        repeated += rest_take(&rest, tls->encrypted - repeated).length;
        written = repeated;
    }
    send_records(tls);
    if (!has_sent_all(tls)) {
        return finish_write(transport, 0);
    }
    tls->encrypted -= written;
    while (rest.length > 0) {
        encrypt_batch(tls, &rest);
        send_records(tls);
        if (!has_sent_all(tls)) {
            break;
        }
        written += tls->encrypted;
        tls->encrypted = 0;
    }
    return finish_write(transport, written);
}

static struct network_result tls_write(struct transport *transport, const void *bytes,
                                       size_t length) {
    const struct iovec part = {.iov_base = (void *)bytes, .iov_len = length};
    return tls_write_parts(transport, &part, 1);
}

/* ---- begin and end ---- */

/* A fatal alert, or a damaged record, ends the connection like a close. */
static bool tls_peer_has_left(const struct transport *transport) {
    const struct tls_connection *tls = transport->tls;
    return tls->is_at_end || tls->stage == STAGE_FAILED || network_peer_has_left(transport->fd);
}

/* Sends the alert that tells a clean end from a broken one, if the socket has room for it. */
static void tls_close(struct transport *transport) {
    struct tls_connection *tls = transport->tls;
    if (transport->loop != NULL) {
        loop_timer_stop(transport->loop, &tls->reminder);
        loop_watch_stop(transport->loop, &transport->watch);
    }
    if (tls->stage == STAGE_OPEN && !has_unsent(tls)) {
        SSL_shutdown(tls->ssl);
        ERR_clear_error();
        send_records(tls);
    }
    network_close(tls->fd);
    SSL_free(tls->ssl);
    buffer_free(&tls->ahead);
    buffer_free(&tls->records);
    memory_free(tls->failure);
    memory_free(tls);
}

static const struct transport_functions functions = {
    .read = tls_read,
    .write = tls_write,
    .write_parts = tls_write_parts,
    .wait = tls_wait,
    .peer_has_left = tls_peer_has_left,
    .watch = tls_watch,
    .watch_change = tls_watch_change,
    .unwatch = tls_unwatch,
    .close = tls_close,
};

void tls_transport_begin(struct transport *transport, const struct tls_contexts *contexts,
                         enum tls_side side) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    ASSERT(transport->loop == NULL);
    pthread_once(&once, socket_method_make);
    struct tls_connection *tls = memory_alloc_zeroed(sizeof(*tls));
    tls->fd = transport->fd;
    transport->functions = &functions;
    transport->tls = tls;
    if (contexts->sides[side] == NULL) {
        /* CONFIG SET has told another thread of TLS, and has not loaded the files yet. */
        tls->stage = STAGE_FAILED;
        tls->error = ENOKEY;
        return;
    }
    BIO *bio = BIO_new(socket_method);
    tls->ssl = SSL_new(contexts->sides[side]);
    ASSERT(bio != NULL && tls->ssl != NULL); /* as memory_alloc() */
    BIO_set_data(bio, tls);
    BIO_set_init(bio, 1);
    SSL_set_bio(tls->ssl, bio, bio);
    if (side == TLS_CONNECTS) {
        SSL_set_connect_state(tls->ssl);
    } else {
        SSL_set_accept_state(tls->ssl);
        tls->stage = STAGE_SHAKING;
    }
}

/* RFC 6066, section 3: SNI has no addresses, and a name has no dot at its end. */
void tls_transport_name_server(struct transport *transport, const char *host) {
    char name[TLSEXT_MAXLEN_host_name + 1];
    size_t length = strlen(host);
    length -= length > 0 && host[length - 1] == '.';
    if (transport->tls->ssl == NULL || length >= sizeof(name) || network_is_address(host)) {
        return;
    }
    memcpy(name, host, length);
    name[length] = '\0';
    SSL_set_tlsext_host_name(transport->tls->ssl, name);
    ERR_clear_error();
}

void tls_transport_expect_host(struct transport *transport, const char *host) {
    int is_set = SSL_set1_host(transport->tls->ssl, host);
    ASSERT(is_set == 1);
    ERR_clear_error();
}

/* ---- what is known of the peer ---- */

void tls_transport_defer_handshake(struct transport *transport) {
    if (transport->tls != NULL) {
        transport->tls->defers_handshake = true;
    }
}

enum network_status tls_transport_shake_hands(struct transport *transport) {
    bool is_open = is_open_now(transport->tls);
    return finish(transport, is_open ? 1 : 0).status;
}

const char *tls_transport_failure(const struct transport *transport) {
    return transport->tls == NULL ? NULL : transport->tls->failure;
}

const char *tls_transport_explain(const struct transport *transport, int error) {
    const char *failure = tls_transport_failure(transport);
    return failure != NULL ? failure : strerror(error);
}

bool tls_transport_peer_is_plain(const struct transport *transport) {
    return transport->tls->peer_is_plain;
}

static bool offer_name(const ASN1_STRING *name, tls_name_function found, void *context) {
    unsigned char *text = NULL;
    int length = ASN1_STRING_to_UTF8(&text, name);
    bool is_found = length > 0 && found(context, span_of((const char *)text, (size_t)length));
    OPENSSL_free(text);
    return is_found;
}

bool tls_transport_find_name(const struct transport *transport, enum tls_user_field field,
                             tls_name_function found, void *context) {
    const X509 *certificate = SSL_get0_peer_certificate(transport->tls->ssl);
    if (certificate == NULL || SSL_get_verify_result(transport->tls->ssl) != X509_V_OK) {
        return false;
    }
    bool is_found = false;
    if (field == TLS_USER_COMMON_NAME) {
        const X509_NAME *subject = X509_get_subject_name(certificate);
        int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
        is_found = at >= 0 && offer_name(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)),
                                         found, context);
    } else if (field == TLS_USER_URI) {
        GENERAL_NAMES *names = X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
        for (int i = 0; !is_found && i < sk_GENERAL_NAME_num(names); i++) {
            const GENERAL_NAME *name = sk_GENERAL_NAME_value(names, i);
            is_found = name->type == GEN_URI &&
                       offer_name(name->d.uniformResourceIdentifier, found, context);
        }
        GENERAL_NAMES_free(names);
    }
    ERR_clear_error();
    return is_found;
}
