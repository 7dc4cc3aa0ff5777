/* Socket queue: bounds the data that waits in the kernel for a TCP connection that many clients
 * share. Linux grows a socket's buffers to many megabytes. If the receiver is the bottleneck, they
 * stay full, and each small message waits until all of that data has been processed.
 *
 * Thread: any.
 */
#ifndef TARN_IO_SOCKET_QUEUE_H
#define TARN_IO_SOCKET_QUEUE_H

#define SOCKET_QUEUE_UNSENT_BYTES (128 * 1024)
/* The smallest SO_RCVBUF. The default net.core.rmem_max permits it, and Linux doubles it. */
#define SOCKET_QUEUE_RECEIVE_BYTES (208 * 1024)
/* The receive buffer is large enough for this rate at the connection's round-trip time. */
#define SOCKET_QUEUE_BYTES_PER_US 2000

/* Limits the unsent data and the receive buffer of a newly connected socket. The receive buffer
 * keeps its automatic size if the system does not permit the size that the connection needs. Does
 * nothing if the socket is not a TCP socket. */
void socket_queue_limit(int fd);

#endif
