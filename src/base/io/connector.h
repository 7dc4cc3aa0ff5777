/* Connector: connections to hosts whose names have to be resolved first, one at a time, each made
 * on a thread of its own, since the system's resolver may take many seconds and cannot be told to
 * stop.
 *
 * Lifecycle: connector_new(), connector_free(). Neither connector_free() nor an attempt that is
 * begun or given up waits for what is under way: its thread closes what it makes, and ends by
 * itself. At most CONNECTOR_THREADS_MAX of them are at it.
 * Thread: one owner's, but for `done`.
 */
#ifndef TARN_IO_CONNECTOR_H
#define TARN_IO_CONNECTOR_H

#include "base/io/network.h"

#define CONNECTOR_THREADS_MAX 8

struct connector;

/* On the attempt's thread, unless it was given up before; while this runs, it cannot be. The fd of
 * a connection that is there, or -1 and why. */
typedef void (*connector_done)(void *context, uint64_t attempt, int fd, const char *reason);

struct connector *connector_new(connector_done done, void *context);
void connector_free(struct connector *connector);

/* Begins an attempt, and gives up the one before: its number, or 0 with errno: the system gives no
 * thread, or (EAGAIN) there are enough. Each address of the host has timeout_ms. */
uint64_t connector_start(struct connector *connector, const struct network_connect_options *options,
                         int timeout_ms);
/* What is under way, if anything, is given up. */
void connector_give_up(struct connector *connector);

#endif
