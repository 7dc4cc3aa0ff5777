#include "base/io/socket_queue.h"

#include <limits.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <stdint.h>
#include <sys/socket.h>
#include <unistd.h>

/* Returns the largest SO_RCVBUF that the system permits, or 0 if that is unknown. Uses a temporary
 * socket, because setting the option disables automatic sizing. */
static uint64_t receive_bytes_max(void) {
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    int doubled = 0;
    if (fd >= 0) {
        (void)setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &(int){INT_MAX / 2}, sizeof(int));
        (void)getsockopt(fd, SOL_SOCKET, SO_RCVBUF, &doubled, &(socklen_t){sizeof(doubled)});
        close(fd);
    }
    return (uint64_t)doubled / 2;
}

void socket_queue_limit(int fd) {
    struct tcp_info info = {.tcpi_min_rtt = UINT32_MAX};
    if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){sizeof(info)}) != 0) {
        return;
    }
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &(int){SOCKET_QUEUE_UNSENT_BYTES},
                     sizeof(int));
    const uint64_t in_flight_bytes = (uint64_t)info.tcpi_min_rtt * SOCKET_QUEUE_BYTES_PER_US;
    const uint64_t bytes =
        in_flight_bytes > SOCKET_QUEUE_RECEIVE_BYTES ? in_flight_bytes : SOCKET_QUEUE_RECEIVE_BYTES;
    if (bytes <= receive_bytes_max()) {
        (void)setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &(int){(int)bytes}, sizeof(int));
    }
}
