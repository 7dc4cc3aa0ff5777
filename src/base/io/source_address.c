#define _GNU_SOURCE 1

#include "base/io/source_address.h"

#include "base/io/network.h"

#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define ANY_IPV4 "0.0.0.0"
#define ANY_IPV6 "::"

/* Writes the address in numeric form. Returns false on failure. */
static bool format(const void *address, socklen_t length, char host[NETWORK_ADDRESS_BYTES]) {
    return getnameinfo(address, length, host, NETWORK_ADDRESS_BYTES, NULL, 0, NI_NUMERICHOST) == 0;
}

/* Copies the next address of the list, and advances past it. Returns false at the end. */
static bool take(const char **list, char host[NETWORK_ADDRESS_BYTES]) {
    const char *word = *list + strspn(*list, " -");
    const size_t length = strcspn(word, " ");
    snprintf(host, NETWORK_ADDRESS_BYTES, "%.*s", (int)length, word);
    *list = word + length;
    return length != 0;
}

/* Whether the list has this numeric address. */
static bool has(const char *list, const char *wanted) {
    for (char host[NETWORK_ADDRESS_BYTES]; take(&list, host);) {
        if (strcmp(host, wanted) == 0) {
            return true;
        }
    }
    return false;
}

/* Whether a socket can be bound to the address. */
static bool is_available(const struct addrinfo *address) {
    const int fd = socket(address->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd == -1) {
        return false;
    }
    const bool is_bound = bind(fd, address->ai_addr, address->ai_addrlen) == 0;
    close(fd);
    return is_bound;
}

void source_list_add(char list[SOURCE_LIST_BYTES], const char *word) {
    word += word[0] == '-';
    const bool is_any = strcmp(word, "*") == 0 || strcmp(word, "::*") == 0;
    const struct addrinfo hints = {.ai_family = strchr(word, ':') != NULL ? AF_INET6 : AF_INET,
                                   .ai_socktype = SOCK_STREAM,
                                   .ai_flags = AI_PASSIVE};
    struct addrinfo *found;
    if (getaddrinfo(is_any ? NULL : word, "0", &hints, &found) != 0) {
        return;
    }
    const struct addrinfo *address = found;
    while (address != NULL && !is_available(address)) {
        address = address->ai_next;
    }
    char host[NETWORK_ADDRESS_BYTES];
    if (address != NULL && format(address->ai_addr, address->ai_addrlen, host)) {
        const size_t length = strlen(list);
        snprintf(list + length, SOURCE_LIST_BYTES - length, "%s-%s", length == 0 ? "" : " ", host);
    }
    freeaddrinfo(found);
}

const char *source_list_only(const char *list) {
    const bool is_single = source_is_list(list) && strpbrk(list, " %") == NULL;
    return is_single && !has(list, ANY_IPV4) && !has(list, ANY_IPV6) ? list + 1 : "";
}

/* Finds the kernel's source address for the target. Connecting a UDP socket sends nothing. */
static bool find_default(const struct addrinfo *target, char host[NETWORK_ADDRESS_BYTES]) {
    struct sockaddr_storage own;
    socklen_t length = sizeof(own);
    const int fd = socket(target->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd == -1) {
        return false;
    }
    const bool is_found = connect(fd, target->ai_addr, target->ai_addrlen) == 0 &&
                          getsockname(fd, (struct sockaddr *)&own, &length) == 0 &&
                          format(&own, length, host);
    close(fd);
    return is_found;
}

enum scope { SCOPE_LOOPBACK, SCOPE_LINK, SCOPE_GLOBAL };

/* Returns how far a numeric address is valid. */
static enum scope scope_of(const char *host) {
    if (strncmp(host, "127.", strlen("127.")) == 0 || strcmp(host, "::1") == 0) {
        return SCOPE_LOOPBACK;
    }
    return strchr(host, '%') != NULL ? SCOPE_LINK : SCOPE_GLOBAL;
}

/* Binds the socket to a numeric address of this family. connect() still chooses the port, so that
 * connections to different targets can share one. */
static bool try_bind(int fd, const char *host, int family) {
    const struct addrinfo hints = {
        .ai_family = family, .ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICHOST};
    struct addrinfo *found;
    if (getaddrinfo(host, NULL, &hints, &found) != 0) {
        return false;
    }
    (void)setsockopt(fd, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &(int){1}, sizeof(int));
    const bool is_bound = bind(fd, found->ai_addr, found->ai_addrlen) == 0;
    freeaddrinfo(found);
    return is_bound;
}

void source_list_bind(const char *list, int fd, const struct addrinfo *target) {
    char host[NETWORK_ADDRESS_BYTES];
    char peer[NETWORK_ADDRESS_BYTES];
    if (has(list, target->ai_family == AF_INET6 ? ANY_IPV6 : ANY_IPV4) ||
        (find_default(target, host) && has(list, host)) ||
        !format(target->ai_addr, target->ai_addrlen, peer)) {
        return;
    }
    while (take(&list, host)) {
        if (scope_of(host) == scope_of(peer) && try_bind(fd, host, target->ai_family)) {
            return;
        }
    }
}
