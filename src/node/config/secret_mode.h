/* The permissions of a configuration or ACL file that contains passwords or their hashes. */
#ifndef TARN_CONFIG_SECRET_MODE_H
#define TARN_CONFIG_SECRET_MODE_H

#include <sys/stat.h>

/* Restricts a file that is open to everyone to its owner. Any other mode was chosen deliberately,
 * so the group keeps its access. */
static inline mode_t secret_mode(mode_t mode) {
    return (mode & S_IRWXO) != 0 ? mode & S_IRWXU : mode;
}

#endif
