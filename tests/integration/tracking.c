#include "tests/integration/tracking.h"

redisContext *tracking_connect(const struct server *server, const char *command) {
    redisContext *client = server_connect(server);
    EXPECT_PART(client, "proto :3", "HELLO 3");
    EXPECT(client, "+OK", command);
    return client;
}

void expect_no_invalidation(redisContext *client) {
    EXPECT(client, "+PONG", "PING");
}
