/* Injects disk and clock faults into individual servers. Needs no privileges, and works with
 * sanitized servers.
 *
 *     injection_begin();
 *     struct server server = server_start("--appendfsync always", NULL);
 *     struct cold_disk_calls *syncs = &injection_of(&server)->calls[INJECTION_SYNC];
 *     syncs->stall = true;
 *     client_send(client, "SET key value");
 *     eventually_int(syncs->waiting, >=, 1);
 *     injection_heal_disk(&server);
 *
 * injector.h lists the faults. Accesses to memory-mapped files are not affected. Tiered storage
 * reads on threads, because asynchronous I/O would bypass the library. A process can use either
 * this header or cold_disk_begin().
 */
#ifndef TARN_TESTS_INTEGRATION_INJECTION_H
#define TARN_TESTS_INTEGRATION_INJECTION_H

#include "tests/integration/injector.h"
#include "tests/integration/server.h"

/* Preloads the injector into all servers that the test starts from now on. Call it once. */
void injection_begin(void);

/* Returns the server's faults. They are tied to its port, so they persist across restarts. */
struct injection *injection_of(const struct server *server);

/* Stalls disk operations of every kind. */
void injection_hang_disk(const struct server *server);

/* Ends all disk faults. Stalled operations then complete normally. */
void injection_heal_disk(const struct server *server);

/* Preloads a library into future child processes, and returns zeroed memory to share with it. The
 * environment variable gives the library the descriptor to map. */
void *injection_preload(const char *library, size_t size_bytes, const char *variable);

#endif
