#include "tests/integration/load.h"

void load_one(redisContext *client, unsigned *seed) {
    char command[256];
    int key = rand_r(seed) % LOAD_KEYS;
    int number = rand_r(seed);
    switch (rand_r(seed) % 12) {
    case 0:
        snprintf(command, sizeof(command), "HSET hash:%d field%d %d", key, number % 50, number);
        break;
    case 1:
        snprintf(command, sizeof(command), "MSET a:%d %d b:%d %d c:%d %d", key, number, key, number,
                 key, number);
        break;
    case 2:
        snprintf(command, sizeof(command), "DEL a:%d hash:%d list:%d set:%d", key, key, key, key);
        break;
    case 3:
        snprintf(command, sizeof(command), "SET short:%d %d PX %d", key, number, number % 300 + 1);
        break;
    case 4:
        snprintf(command, sizeof(command), "SETRANGE range:%d %d %d", key, number % 5000, number);
        break;
    case 5:
        snprintf(command, sizeof(command), "RPUSH list:%d %d item%d %d", key % 20, number, key,
                 key);
        break;
    case 6:
        snprintf(command, sizeof(command), "LMOVE list:%d list:%d LEFT RIGHT", key % 20,
                 number % 20);
        break;
    case 7:
        snprintf(command, sizeof(command), "LPOP list:%d", key % 20);
        break;
    case 8:
        snprintf(command, sizeof(command), "SADD set:%d %d member%d", key % 50, number, key);
        break;
    case 9:
        snprintf(command, sizeof(command), "SPOP set:%d", key % 50);
        break;
    case 10:
        snprintf(command, sizeof(command), "ZADD scores:%d %d.5 member%d", key % 20, number % 1000,
                 number % 3000);
        break;
    default:
        snprintf(command, sizeof(command), "SET string:%d %d", key, number);
        break;
    }
    client_ask(client, command);
}

void *load_main(void *context) {
    struct load *load = context;
    redisContext *client = server_connect(load->server);
    unsigned seed = (unsigned)atomic_load(&load->writes) + 1;
    while (!atomic_load(&load->ends)) {
        load_one(client, &seed);
        atomic_fetch_add(&load->writes, 1);
    }
    redisFree(client);
    return NULL;
}

void load_begin(struct load *load, const struct server *server) {
    *load = (struct load){.server = server};
    for (int i = 0; i < LOAD_CLIENTS; i++) {
        atomic_store(&load->writes, (unsigned long long)i);
        ck_assert_int_eq(pthread_create(&load->threads[i], NULL, load_main, load), 0);
    }
}

void load_end(struct load *load) {
    atomic_store(&load->ends, true);
    for (int i = 0; i < LOAD_CLIENTS; i++) {
        pthread_join(load->threads[i], NULL);
    }
}
