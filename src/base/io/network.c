#define _GNU_SOURCE 1

#include "base/io/network.h"

#include "base/assertion.h"
#include "base/ip_text.h"
#include "base/logger.h"

#include <arpa/inet.h>
#include <errno.h>
#include <limits.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <sys/un.h>
#include <unistd.h>

#define PORT_TEXT_BYTES sizeof("65535")

#define KEEPALIVE_PROBES 3

struct address_text {
    char host[NETWORK_ADDRESS_BYTES];
    uint16_t port;
    bool is_unix;
    bool is_ipv6;
};

static int set_option(int fd, int level, int option, int value) {
    return setsockopt(fd, level, option, &value, sizeof(value)) == -1 ? errno : 0;
}

/* Closes what failed, and leaves in errno why it failed. Always -1. */
static int close_failed(int fd) {
    int error = errno;
    close(fd);
    errno = error;
    return -1;
}

static int open_socket(int family) {
    return socket(family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
}

/* Looks up addresses; *reason is what to tell people when it fails. The caller frees *found. */
static bool resolve(const char *host, uint16_t port, const struct addrinfo *hints,
                    struct addrinfo **found, const char **reason) {
    char port_text[PORT_TEXT_BYTES];
    snprintf(port_text, sizeof(port_text), "%u", (unsigned)port);
    int result = getaddrinfo(host, port_text, hints, found);
    if (result != 0) {
        const int error = result == EAI_SYSTEM ? errno : EHOSTUNREACH;
        *reason = gai_strerror(result);
        errno = error;
    }
    return result == 0;
}

/* Listening */

/* One word of a bind list. */
struct bind_address {
    char host[NETWORK_HOST_BYTES];
    bool may_be_absent;
};

/* Takes the next word off the list: 1, 0 at the end, -1 for a word that is too long. */
static int next_bind_address(const char **list, struct bind_address *address) {
    const char *word = *list + strspn(*list, " \t");
    size_t length = strcspn(word, " \t");
    *list = word + length;
    if (length == 0) {
        return 0;
    }
    address->may_be_absent = word[0] == '-';
    if (address->may_be_absent) {
        word++;
        length--;
    }
    if (length >= sizeof(address->host)) {
        return -1;
    }
    memcpy(address->host, word, length);
    address->host[length] = '\0';
    return 1;
}

/* A socket that listens at one resolved address, or -1; *step is the call that failed. */
static int listen_at(const struct addrinfo *at, const struct network_listen_options *options,
                     const char **step) {
    *step = "socket";
    int fd = open_socket(at->ai_family);
    if (fd == -1) {
        return -1;
    }
    /* "::*" and "*" are two entries of one list, so neither may take the other's port. */
    *step = "setsockopt IPV6_V6ONLY";
    if (at->ai_family == AF_INET6 && (errno = set_option(fd, IPPROTO_IPV6, IPV6_V6ONLY, 1)) != 0) {
        return close_failed(fd);
    }
    *step = "setsockopt SO_REUSEADDR";
    if ((errno = set_option(fd, SOL_SOCKET, SO_REUSEADDR, 1)) != 0) {
        return close_failed(fd);
    }
    *step = "bind";
    if (bind(fd, at->ai_addr, at->ai_addrlen) == -1) {
        return close_failed(fd);
    }
    *step = "listen";
    if (!options->is_trial && listen(fd, options->backlog) == -1) {
        return close_failed(fd);
    }
    return fd;
}

/* The machine lacks the protocol: the list goes on without this address, as in Redis. */
static bool protocol_is_missing(int error) {
    return error == ENOPROTOOPT || error == EPROTONOSUPPORT || error == ESOCKTNOSUPPORT ||
           error == EPFNOSUPPORT || error == EAFNOSUPPORT;
}

static int listen_host(const char *host, const struct network_listen_options *options) {
    uint16_t port = options->port;
    bool is_ipv6 = strchr(host, ':') != NULL;
    const char *wildcard = is_ipv6 ? "::*" : "*";
    struct addrinfo hints = {.ai_family = is_ipv6 ? AF_INET6 : AF_INET,
                             .ai_socktype = SOCK_STREAM,
                             .ai_flags = AI_PASSIVE};
    struct addrinfo *found;
    const char *reason;
    if (!resolve(strcmp(host, wildcard) == 0 ? NULL : host, port, &hints, &found, &reason)) {
        log_warning("Warning: Could not create server TCP listening socket %s:%u: %s", host,
                    (unsigned)port, reason);
        errno = EINVAL;
        return -1;
    }
    const char *step = "";
    int fd = -1;
    for (struct addrinfo *at = found; at != NULL && fd == -1; at = at->ai_next) {
        fd = listen_at(at, options, &step);
    }
    int error = errno;
    freeaddrinfo(found);
    if (fd == -1) {
        log_warning("Warning: Could not create server TCP listening socket %s:%u: %s: %s", host,
                    (unsigned)port, step, strerror(error));
        errno = error;
    }
    return fd;
}

static int close_listeners(const int *fds, int count) {
    int error = errno;
    for (int i = 0; i < count; i++) {
        close(fds[i]);
    }
    errno = error;
    return -1;
}

int network_listen_tcp(const struct network_listen_options *options,
                       int fds[NETWORK_LISTENERS_MAX]) {
    int count = 0;
    int words = 0;
    const char *list = options->bind;
    struct bind_address address;
    int more;
    while ((more = next_bind_address(&list, &address)) != 0) {
        if (more == -1 || ++words > NETWORK_LISTENERS_MAX) {
            errno = more == -1 ? EINVAL : E2BIG;
            return close_listeners(fds, count);
        }
        int fd = listen_host(address.host, options);
        if (fd != -1) {
            fds[count++] = fd;
        } else if (!(errno == EADDRNOTAVAIL && address.may_be_absent) &&
                   !protocol_is_missing(errno)) {
            return close_listeners(fds, count);
        }
    }
    return count;
}

/* False with errno: the path does not fit. */
static bool unix_address(const char *path, struct sockaddr_un *address) {
    *address = (struct sockaddr_un){.sun_family = AF_UNIX};
    size_t length = strlen(path);
    if (length >= sizeof(address->sun_path)) {
        errno = ENAMETOOLONG;
        return false;
    }
    memcpy(address->sun_path, path, length + 1);
    return true;
}

/* What a process left behind that ended by a crash. Only a socket: a file that somebody named by
 * mistake stays. */
static bool is_leftover(const struct sockaddr_un *address) {
    struct stat existing;
    if (lstat(address->sun_path, &existing) != 0 || !S_ISSOCK(existing.st_mode)) {
        return false;
    }
    int fd = open_socket(AF_UNIX);
    if (fd == -1) {
        return false;
    }
    bool is_refused = connect(fd, (const struct sockaddr *)address, sizeof(*address)) != 0 &&
                      errno == ECONNREFUSED;
    close(fd);
    return is_refused;
}

int network_listen_unix(const char *path, mode_t mode, int backlog) {
    struct sockaddr_un address;
    if (!unix_address(path, &address)) {
        return -1;
    }
    if (is_leftover(&address)) {
        unlink(path);
    }
    int fd = open_socket(AF_UNIX);
    if (fd == -1) {
        return -1;
    }
    if (bind(fd, (struct sockaddr *)&address, sizeof(address)) == -1) {
        return close_failed(fd);
    }
    /* Before it listens, so that nobody gets in by the umask's permissions. */
    if ((mode != 0 && chmod(path, mode) == -1) || listen(fd, backlog) == -1) {
        close_failed(fd);
        int error = errno;
        unlink(path);
        errno = error;
        return -1;
    }
    return fd;
}

/* Accepting */

enum network_accept_status network_accept(int listener, int *fd) {
    int accepted;
    do {
        accepted = accept4(listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
    } while (accepted == -1 && errno == EINTR);
    if (accepted != -1) {
        *fd = accepted;
        return NETWORK_ACCEPTED;
    }
    switch (errno) {
    case EAGAIN:
    /* On Linux accept() also reports what befell the connection while it waited. */
    case ECONNABORTED:
    case EPROTO:
    case EPERM:
    case ENETDOWN:
    case ENETUNREACH:
    case EHOSTDOWN:
    case EHOSTUNREACH:
    case ENONET:
    case ENOPROTOOPT:
    case ETIMEDOUT:
        return NETWORK_ACCEPT_NONE;
    case EMFILE:
    case ENFILE:
    case ENOBUFS:
    case ENOMEM:
        return NETWORK_ACCEPT_LIMIT;
    default:
        return NETWORK_ACCEPT_ERROR;
    }
}

/* Connecting */

/* Binds a socket that is about to connect; false with errno. */
static bool bind_source(int fd, const char *host, int family) {
    struct addrinfo hints = {.ai_family = family, .ai_socktype = SOCK_STREAM};
    struct addrinfo *found;
    const char *reason;
    if (!resolve(host, 0, &hints, &found, &reason)) {
        errno = EADDRNOTAVAIL;
        return false;
    }
    bool is_bound = bind(fd, found->ai_addr, found->ai_addrlen) == 0;
    int error = errno;
    freeaddrinfo(found);
    errno = error;
    return is_bound;
}

static int connect_to(const struct addrinfo *to, const char *source_host) {
    int fd = open_socket(to->ai_family);
    if (fd == -1) {
        return -1;
    }
    if (source_host != NULL && source_host[0] != '\0' &&
        !bind_source(fd, source_host, to->ai_family)) {
        return close_failed(fd);
    }
    if (connect(fd, to->ai_addr, to->ai_addrlen) == -1 && errno != EINPROGRESS) {
        return close_failed(fd);
    }
    return fd;
}

int network_connect_start(const struct network_connect_options *options) {
    struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
    struct addrinfo *found;
    const char *reason;
    if (!resolve(options->host, options->port, &hints, &found, &reason)) {
        errno = EHOSTUNREACH;
        return -1;
    }
    int fd = -1;
    for (struct addrinfo *to = found; to != NULL && fd == -1; to = to->ai_next) {
        fd = connect_to(to, options->source_host);
    }
    int error = errno;
    freeaddrinfo(found);
    errno = error;
    return fd;
}

/* Waits for what connect_to() began. False with errno: it is closed. */
static bool await_connection(int fd, int timeout_ms) {
    int ready = network_wait(fd, POLLOUT, timeout_ms);
    int error = ready == -1 ? errno : ready == 0 ? ETIMEDOUT : network_connect_result(fd);
    if (error != 0) {
        close(fd);
        errno = error;
    }
    return error == 0;
}

int network_connect(const struct network_connect_options *options, int timeout_ms,
                    const char **reason) {
    struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
    struct addrinfo *found;
    if (!resolve(options->host, options->port, &hints, &found, reason)) {
        return -1;
    }
    int fd = -1;
    for (struct addrinfo *to = found; to != NULL && fd == -1; to = to->ai_next) {
        fd = connect_to(to, options->source_host);
        if (fd != -1 && !await_connection(fd, timeout_ms)) {
            fd = -1;
        }
        *reason = strerror(errno);
    }
    const int error = errno;
    freeaddrinfo(found);
    errno = error;
    return fd;
}

bool network_is_address(const char *host) {
    struct addrinfo hints = {.ai_flags = AI_NUMERICHOST};
    struct addrinfo *found;
    const char *reason;
    bool is_address = resolve(host, 0, &hints, &found, &reason);
    if (is_address) {
        freeaddrinfo(found);
    }
    return is_address;
}

bool network_lacks_address(const char *host) {
    struct addrinfo hints = {.ai_flags = AI_NUMERICHOST, .ai_socktype = SOCK_STREAM};
    struct addrinfo *found;
    const char *reason;
    if (!resolve(host, 0, &hints, &found, &reason)) {
        return false;
    }
    int fd = open_socket(found->ai_family);
    bool lacks =
        fd != -1 && bind(fd, found->ai_addr, found->ai_addrlen) == -1 && errno == EADDRNOTAVAIL;
    if (fd != -1) {
        close(fd);
    }
    freeaddrinfo(found);
    return lacks;
}

int network_connect_unix_start(const char *path) {
    struct sockaddr_un address;
    if (!unix_address(path, &address)) {
        return -1;
    }
    int fd = open_socket(AF_UNIX);
    if (fd == -1) {
        return -1;
    }
    if (connect(fd, (struct sockaddr *)&address, sizeof(address)) == -1) {
        return close_failed(fd);
    }
    return fd;
}

int network_connect_result(int fd) {
    int error = 0;
    socklen_t length = sizeof(error);
    if (getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &length) == -1) {
        return errno;
    }
    if (error != 0) {
        return error;
    }
    struct sockaddr_storage peer;
    length = sizeof(peer);
    if (getpeername(fd, (struct sockaddr *)&peer, &length) == -1) {
        return errno == ENOTCONN ? EINPROGRESS : errno;
    }
    return 0;
}

/* Moving bytes */

static struct network_result moved(ssize_t count) {
    if (LIKELY(count > 0)) {
        return (struct network_result){.bytes = (size_t)count, .status = NETWORK_MOVED};
    }
    if (count == 0) {
        return (struct network_result){.status = NETWORK_CLOSED};
    }
    if (LIKELY(errno == EAGAIN)) {
        return (struct network_result){.status = NETWORK_WOULD_BLOCK};
    }
    return (struct network_result){.status = NETWORK_ERROR, .error = errno};
}

struct network_result network_read(int fd, void *bytes, size_t length) {
    ASSERT(length > 0);
    ssize_t count;
    do {
        count = recv(fd, bytes, length, 0);
    } while (UNLIKELY(count == -1 && errno == EINTR));
    return moved(count);
}

struct network_result network_peek(int fd, unsigned char *byte) {
    ssize_t count;
    do {
        count = recv(fd, byte, 1, MSG_PEEK);
    } while (count == -1 && errno == EINTR);
    return moved(count);
}

struct network_result network_write(int fd, const void *bytes, size_t length) {
    ASSERT(length > 0);
    ssize_t count;
    do {
        count = send(fd, bytes, length, MSG_NOSIGNAL);
    } while (UNLIKELY(count == -1 && errno == EINTR));
    return moved(count);
}

struct network_result network_write_parts(int fd, const struct iovec *parts, size_t count) {
    ASSERT(count > 0);
    /* msg_iovlen is a size_t in glibc and an int in musl. This type converts to both. */
    const uint16_t parts_count = (uint16_t)(count < IOV_MAX ? count : IOV_MAX);
    /* The kernel only reads the parts, though the structure's type does not say so. */
    struct msghdr message = {.msg_iov = (struct iovec *)(uintptr_t)parts,
                             .msg_iovlen = parts_count};
    ssize_t sent;
    do {
        sent = sendmsg(fd, &message, MSG_NOSIGNAL);
    } while (UNLIKELY(sent == -1 && errno == EINTR));
    return moved(sent);
}

int network_wait(int fd, short events, int timeout_ms) {
    struct pollfd socket = {.fd = fd, .events = events};
    int ready;
    do {
        ready = poll(&socket, 1, timeout_ms);
    } while (ready == -1 && errno == EINTR);
    return ready;
}

bool network_peer_has_left(int fd) {
    struct pollfd socket = {.fd = fd, .events = POLLRDHUP};
    return poll(&socket, 1, 0) == 1;
}

bool network_has_sent_within(int fd, int64_t period_ms) {
    struct tcp_info state;
    socklen_t length = sizeof(state);
    return getsockopt(fd, IPPROTO_TCP, TCP_INFO, &state, &length) == 0 &&
           state.tcpi_last_data_sent < period_ms;
}

void network_close(int fd) {
    close(fd);
}

/* Options */

/* A unix socket has no such option, and needs none. */
static int set_tcp_option(int fd, int option, int value) {
    int error = set_option(fd, IPPROTO_TCP, option, value);
    return error == EOPNOTSUPP || error == ENOPROTOOPT ? 0 : error;
}

int network_set_discarding(int fd) {
    const struct linger linger = {.l_onoff = 1, .l_linger = 0};
    return setsockopt(fd, SOL_SOCKET, SO_LINGER, &linger, sizeof(linger)) == -1 ? errno : 0;
}

int network_set_no_delay(int fd) {
    return set_tcp_option(fd, TCP_NODELAY, 1);
}

int network_set_delay(int fd) {
    return set_tcp_option(fd, TCP_NODELAY, 0);
}

int network_set_keepalive(int fd, int interval_seconds) {
    int error = set_option(fd, SOL_SOCKET, SO_KEEPALIVE, interval_seconds > 0);
    if (error != 0 || interval_seconds <= 0) {
        return error;
    }
    int probe_interval = interval_seconds / KEEPALIVE_PROBES;
    if ((error = set_tcp_option(fd, TCP_KEEPIDLE, interval_seconds)) != 0 ||
        (error = set_tcp_option(fd, TCP_KEEPINTVL, probe_interval > 0 ? probe_interval : 1)) != 0) {
        return error;
    }
    return set_tcp_option(fd, TCP_KEEPCNT, KEEPALIVE_PROBES);
}

/* Names */

typedef int (*name_function)(int fd, struct sockaddr *address, socklen_t *length);

/* Path of a unix socket's address, which may lack its final zero; false if it has none. */
static bool read_unix_path(int fd, name_function name, char path[NETWORK_ADDRESS_BYTES]) {
    struct sockaddr_un address;
    socklen_t length = sizeof(address);
    const size_t path_at = offsetof(struct sockaddr_un, sun_path);
    if (name(fd, (struct sockaddr *)&address, &length) == -1 || length <= path_at) {
        return false;
    }
    size_t path_length = length - path_at;
    path_length = path_length < sizeof(address.sun_path) ? path_length : sizeof(address.sun_path);
    memcpy(path, address.sun_path, path_length);
    path[path_length] = '\0';
    if (path[0] == '\0') {
        path[0] = '@'; /* a name that is not in the file system, written as ss and lsof do */
    }
    return true;
}

/* False: it cannot be told. */
static bool read_address(int fd, name_function name, struct address_text *text) {
    union {
        struct sockaddr any;
        struct sockaddr_in ipv4;
        struct sockaddr_in6 ipv6;
        struct sockaddr_storage room;
    } address;
    socklen_t length = sizeof(address);
    if (name(fd, &address.any, &length) == -1) {
        return false;
    }
    *text = (struct address_text){.port = 0};
    switch (address.any.sa_family) {
    case AF_INET:
        text->port = ntohs(address.ipv4.sin_port);
        return inet_ntop(AF_INET, &address.ipv4.sin_addr, text->host, sizeof(text->host)) != NULL;
    case AF_INET6:
        text->port = ntohs(address.ipv6.sin6_port);
        text->is_ipv6 = true;
        return inet_ntop(AF_INET6, &address.ipv6.sin6_addr, text->host, sizeof(text->host)) != NULL;
    case AF_UNIX:
        /* One of the two sides is bound to a path: the listener's. */
        text->is_unix = true;
        return read_unix_path(fd, getsockname, text->host) ||
               read_unix_path(fd, getpeername, text->host);
    default:
        return false;
    }
}

static size_t write_address(int fd, name_function name, char text[NETWORK_ADDRESS_BYTES]) {
    struct address_text address;
    int length;
    if (!read_address(fd, name, &address)) {
        length = snprintf(text, NETWORK_ADDRESS_BYTES, "?:0");
    } else {
        length = snprintf(text, NETWORK_ADDRESS_BYTES, address.is_ipv6 ? "[%s]:%u" : "%s:%u",
                          address.host, (unsigned)address.port);
    }
    ASSERT(length > 0 && length < NETWORK_ADDRESS_BYTES);
    return (size_t)length;
}

size_t network_peer_host(int fd, char text[NETWORK_ADDRESS_BYTES], uint16_t *port) {
    struct address_text address;
    if (!read_address(fd, getpeername, &address)) {
        address = (struct address_text){.host = "?", .port = 0};
    }
    size_t length = strlen(address.host);
    memcpy(text, address.host, length + 1);
    *port = address.port;
    return length;
}

bool network_outward_host(int fd, char text[NETWORK_ADDRESS_BYTES]) {
    struct address_text own;
    struct address_text peer;
    if (!read_address(fd, getsockname, &own) || !read_address(fd, getpeername, &peer)) {
        return false;
    }
    memcpy(text, own.host, strlen(own.host) + 1);
    return !ip_is_loopback(own.host) && strcmp(own.host, peer.host) != 0;
}

size_t network_peer_address(int fd, char text[NETWORK_ADDRESS_BYTES]) {
    return write_address(fd, getpeername, text);
}

size_t network_own_address(int fd, char text[NETWORK_ADDRESS_BYTES]) {
    return write_address(fd, getsockname, text);
}

bool network_is_unix(int fd) {
    int family = 0;
    socklen_t length = sizeof(family);
    return getsockopt(fd, SOL_SOCKET, SO_DOMAIN, &family, &length) == 0 && family == AF_UNIX;
}

/* As getpeername(), for a TCP connection that was reset. Its requests can still be read. The option
 * needs the exact length of the address, which is that of the socket's own. */
static int former_peer_name(int fd, struct sockaddr *address, socklen_t *length) {
    return getsockname(fd, address, length) == -1
               ? -1
               : getsockopt(fd, SOL_SOCKET, SO_PEERNAME, address, length);
}

bool network_peer_is_local(int fd) {
    struct address_text address;
    if (!read_address(fd, getpeername, &address) && !read_address(fd, former_peer_name, &address)) {
        return network_is_unix(fd);
    }
    return address.is_unix || ip_is_loopback(address.host);
}

/* Descriptors */

uint64_t network_raise_descriptor_limit(uint64_t wanted) {
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) == -1) {
        return 0;
    }
    if (limit.rlim_cur >= wanted) {
        return limit.rlim_cur;
    }
    struct rlimit raised = {.rlim_cur = wanted, .rlim_max = wanted};
    if (limit.rlim_max >= wanted) {
        raised.rlim_max = limit.rlim_max;
    }
    if (setrlimit(RLIMIT_NOFILE, &raised) == 0) {
        return raised.rlim_cur;
    }
    /* Beyond the hard limit only a privileged process gets. */
    raised = (struct rlimit){.rlim_cur = limit.rlim_max, .rlim_max = limit.rlim_max};
    return setrlimit(RLIMIT_NOFILE, &raised) == 0 ? raised.rlim_cur : limit.rlim_cur;
}
