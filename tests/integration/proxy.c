#include "tests/integration/proxy.h"

static bool proxy_pass(struct proxy *proxy, int from, int to) {
    char bytes[16384];
    ssize_t got = recv(from, bytes, sizeof(bytes), MSG_DONTWAIT);
    if (got < 0) {
        return errno == EAGAIN;
    }
    for (ssize_t sent = 0; sent < got;) {
        ssize_t more = send(to, bytes + sent, (size_t)(got - sent), MSG_NOSIGNAL);
        if (more <= 0) {
            return false;
        }
        sent += more;
    }
    return got > 0 && atomic_fetch_sub(&proxy->left, got) > got;
}

static void proxy_serve(struct proxy *proxy, int client) {
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_port = htons((uint16_t)proxy->target),
                                  .sin_addr = {.s_addr = htonl(INADDR_LOOPBACK)}};
    int server = socket(AF_INET, SOCK_STREAM, 0);
    bool is_up = connect(server, (struct sockaddr *)&address, sizeof(address)) == 0;
    while (is_up && !atomic_load(&proxy->ends)) {
        struct pollfd ready[] = {{.fd = client, .events = POLLIN},
                                 {.fd = server, .events = POLLIN}};
        is_up = poll(ready, 2, 20) >= 0 && proxy_pass(proxy, client, server) &&
                proxy_pass(proxy, server, client);
    }
    close(server);
    close(client);
}

static void *proxy_main(void *context) {
    struct proxy *proxy = context;
    while (!atomic_load(&proxy->ends)) {
        struct pollfd ready = {.fd = proxy->listener, .events = POLLIN};
        if (poll(&ready, 1, 20) == 1) {
            proxy_serve(proxy, accept(proxy->listener, NULL, NULL));
        }
    }
    return NULL;
}

void proxy_start(struct proxy *proxy, int target) {
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_addr = {.s_addr = htonl(INADDR_LOOPBACK)}};
    socklen_t length = sizeof(address);
    *proxy = (struct proxy){.target = target, .listener = socket(AF_INET, SOCK_STREAM, 0)};
    ck_assert_int_eq(bind(proxy->listener, (struct sockaddr *)&address, length), 0);
    ck_assert_int_eq(getsockname(proxy->listener, (struct sockaddr *)&address, &length), 0);
    ck_assert_int_eq(listen(proxy->listener, 5), 0);
    proxy->port = ntohs(address.sin_port);
    atomic_store(&proxy->left, LLONG_MAX);
    ck_assert_int_eq(pthread_create(&proxy->thread, NULL, proxy_main, proxy), 0);
}

void proxy_stop(struct proxy *proxy) {
    atomic_store(&proxy->ends, true);
    pthread_join(proxy->thread, NULL);
    close(proxy->listener);
}

void sync_in_part(redisContext *replica, const struct server *primary) {
    struct proxy proxy;
    proxy_start(&proxy, primary->port);
    atomic_store(&proxy.left, CUT_BYTES);
    follow(replica, proxy.port);
    eventually_int(atomic_load(&proxy.left), <=, 0);
    proxy_stop(&proxy);
}
