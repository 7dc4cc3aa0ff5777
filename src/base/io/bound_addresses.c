#define _GNU_SOURCE 1

#include "base/io/bound_addresses.h"

#include "base/ip_text.h"

#include <netdb.h>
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
    const char *word = *list + strspn(*list, " ");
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

void bound_addresses_add(char list[BOUND_ADDRESSES_BYTES], const char *word) {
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
        snprintf(list + length, BOUND_ADDRESSES_BYTES - length, "%s%s", length == 0 ? "" : " ",
                 host);
    }
    freeaddrinfo(found);
}

/* Whether peers that see this host as `local` can use the listed address. Wildcard and link-local
 * addresses are of no use to any peer. */
static bool is_usable(const char *host, const char *local) {
    return strcmp(host, ANY_IPV4) != 0 && strcmp(host, ANY_IPV6) != 0 &&
           strchr(host, '%') == NULL && (!ip_is_loopback(host) || ip_is_loopback(local));
}

/* Counts the leading characters that two addresses share. */
static size_t common_length(const char *one, const char *other) {
    size_t length = 0;
    while (one[length] != '\0' && one[length] == other[length]) {
        length++;
    }
    return length;
}

/* The address that is most like `local` wins, because it is probably on the same network. */
bool bound_addresses_replace(const char *list, const char *local,
                             char replacement[NETWORK_ADDRESS_BYTES]) {
    if (has(list, local) || has(list, strchr(local, ':') != NULL ? ANY_IPV6 : ANY_IPV4)) {
        return false;
    }
    bool is_found = false;
    for (char host[NETWORK_ADDRESS_BYTES]; take(&list, host);) {
        if (is_usable(host, local) &&
            (!is_found || common_length(host, local) > common_length(replacement, local))) {
            memcpy(replacement, host, strlen(host) + 1);
            is_found = true;
        }
    }
    return is_found;
}

bool bound_addresses_replace_source(const char *list, int fd,
                                    char replacement[NETWORK_ADDRESS_BYTES]) {
    struct sockaddr_storage source;
    socklen_t length = sizeof(source);
    char local[NETWORK_ADDRESS_BYTES];
    return getsockname(fd, (struct sockaddr *)&source, &length) == 0 &&
           format(&source, length, local) && bound_addresses_replace(list, local, replacement);
}
