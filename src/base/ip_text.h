/* Questions about IP addresses in their canonical numeric form. No state, any thread. */
#ifndef TARN_BASE_IP_TEXT_H
#define TARN_BASE_IP_TEXT_H

#include <string.h>

/* Whether the address is valid only on this host. */
static inline bool ip_is_loopback(const char *ip) {
    return strncmp(ip, "127.", strlen("127.")) == 0 || strcmp(ip, "::1") == 0;
}

#endif
