/* Nodes find each other by their names, and after their addresses have changed. No name server is
 * asked: own_hosts.c answers for the names. */
#define _GNU_SOURCE 1

#include "tests/integration/networks.h"

#include <sys/stat.h>

#define NODES 3
#define LIBRARY "tests/integration/own_hosts.so"
#define NAME_BYTES 254
#define TEXT_BYTES 512
#define SLOT_OF_KEY 12539

enum naming { SHORT_NAME, LONGEST_NAME, HOSTNAME, NAMINGS };

/* Three nodes, of which the second is the replica of the first. */
struct named {
    enum naming naming;
    struct server nodes[NODES];
    char names[NODES][NAME_BYTES];
    char hosts[UNIT_FOLDER_BYTES];
    int network; /* node i has the address 127.0.network.(i + 1) */
};

/* ---- the hosts' folder ---- */

static const char *hosts_path(const struct named *named, const char *name, char path[TEXT_BYTES]) {
    snprintf(path, TEXT_BYTES, "%s/%.16s", named->hosts, name);
    return path;
}

static void hosts_write(const struct named *named, const char *name, const char *text) {
    char path[TEXT_BYTES];
    FILE *file = fopen(hosts_path(named, name, path), "we");
    ck_assert_ptr_nonnull(file);
    ck_assert_int_ge(fputs(text, file), 0);
    ck_assert_int_eq(fclose(file), 0);
}

/* Nobody listens at a name's first address. */
static void hosts_tell(const struct named *named) {
    for (int i = 0; i < NODES; i++) {
        char text[TEXT_BYTES];
        snprintf(text, sizeof(text), "127.0.9.9\n127.0.%d.%d\n", named->network, i + 1);
        hosts_write(named, named->names[i], text);
    }
}

static void hosts_forget(const struct named *named) {
    char path[TEXT_BYTES];
    for (int i = 0; i < NODES; i++) {
        unlink(hosts_path(named, named->names[i], path));
    }
}

/* ---- nodes with names ---- */

static void name_make(enum naming naming, int node, char name[NAME_BYTES]) {
    size_t length = naming == LONGEST_NAME ? NAME_BYTES - 1 : strlen("pod0.aaaaa.test");
    memset(name, 'a', length);
    for (size_t dot = strlen("pod0"); dot + strlen("a.test") < length; dot += 50) {
        name[dot] = '.';
    }
    memcpy(name, (char[]){'p', 'o', 'd', (char)('0' + node)}, strlen("pod0"));
    memcpy(name + length - strlen(".test"), ".test", sizeof(".test"));
}

static void start_with_hosts(struct named *named, int i, const char *options) {
    char *library = realpath(LIBRARY, NULL);
    ck_assert_ptr_nonnull(library);
    setenv("OWN_HOSTS", named->hosts, 1);
    setenv("LD_PRELOAD", library, 1);
    if (named->nodes[i].port == 0) {
        named->nodes[i] = node_start(options);
    } else {
        node_restart(&named->nodes[i], options);
    }
    unsetenv("LD_PRELOAD");
    free(library);
}

/* The test itself always finds the node at 127.0.0.1. Its links come from its own address. */
static void named_start(struct named *named, int i) {
    char address[32];
    char options[TEXT_BYTES];
    snprintf(address, sizeof(address), "127.0.%d.%d", named->network, i + 1);
    snprintf(options, sizeof(options), "--bind 127.0.0.1 %s --bind-source-addr %s --%s %s", address,
             address,
             named->naming == HOSTNAME
                 ? "cluster-preferred-endpoint-type hostname --cluster-announce-hostname"
                 : "cluster-announce-ip",
             named->names[i]);
    start_with_hosts(named, i, options);
}

/* The first node owns all slots, and the second one is its replica in sync. */
static void form_shard(const struct server *nodes) {
    char command[TEXT_BYTES];
    nodes_expect_count(nodes, NODES, NODES);
    nodes_expect_voters(nodes, NODES);
    ck_assert_str_eq(node_ask(&nodes[0], "CLUSTER ADDSLOTSRANGE 0 16383").bytes, "+OK");
    snprintf(command, sizeof(command), "CLUSTER REPLICATE %.40s", node_id(&nodes[0]).bytes);
    ck_assert_str_eq(node_ask(&nodes[1], command).bytes, "+OK");
    snprintf(command, sizeof(command), "%.40s", node_id(&nodes[1]).bytes);
    node_expect_soon(&nodes[1], command, "CLUSTER SLOTS");
    barrier_topology(nodes, NODES);
}

/* Makes the names and their folder. False: the test cannot run here. */
static bool names_make(struct named *named, enum naming naming) {
    if (!server_takes_preloads()) {
        unit_skip("the address sanitizer wants to be loaded first");
        return false;
    }
    *named = (struct named){.naming = naming, .network = 1};
    unit_folder_make(named->hosts);
    for (int i = 0; i < NODES; i++) {
        name_make(naming, i, named->names[i]);
    }
    return true;
}

static bool named_begin(struct named *named, enum naming naming) {
    if (!names_make(named, naming)) {
        return false;
    }
    hosts_tell(named);
    for (int i = 0; i < NODES; i++) {
        named_start(named, i);
    }
    for (int i = 1; i < NODES; i++) {
        char command[TEXT_BYTES];
        snprintf(command, sizeof(command), "CLUSTER MEET 127.0.1.%d %d", i + 1,
                 named->nodes[i].port);
        ck_assert_str_eq(node_ask(&named->nodes[0], command).bytes, "+OK");
    }
    form_shard(named->nodes);
    return true;
}

static void hosts_remove(const struct named *named) {
    char path[TEXT_BYTES];
    hosts_forget(named);
    unlink(hosts_path(named, "hangs", path));
    unlink(hosts_path(named, "asked", path));
    rmdir(named->hosts);
}

/* ---- what a cluster that works does ---- */

/* Sends the write to both members until one takes it, and then waits until the other one has it.
 * Answers which one took it. */
static int write_and_copy(const struct server *nodes, const char *value) {
    char command[TEXT_BYTES];
    snprintf(command, sizeof(command), "SET key %s", value);
    int primary = 0;
    for (struct patience patience = PATIENCE;
         strcmp(node_ask(&nodes[primary], command).bytes, "+OK") != 0;) {
        patience_wait(&patience, "no node accepts %s", command);
        primary = 1 - primary;
    }
    redisContext *replica = server_connect(&nodes[1 - primary]);
    EXPECT(replica, "+OK", "READONLY");
    expect_soon(replica, value, "GET key");
    redisFree(replica);
    return primary;
}

static void expect_redirect(const struct named *named, int primary) {
    char moved[TEXT_BYTES];
    snprintf(moved, sizeof(moved), "MOVED %d %s:%d", SLOT_OF_KEY, named->names[primary],
             named->nodes[primary].port);
    node_expect_soon(&named->nodes[2], moved, "GET key");
}

static void kill_all(struct server *nodes) {
    for (int i = 0; i < NODES; i++) {
        server_kill(&nodes[i]);
    }
}

/* ---- names ---- */

START_TEST(nodes_that_announce_localhost_go_on_after_each_has_restarted) {
    const char *option = "--cluster-announce-ip localhost";
    struct server nodes[NODES];
    nodes_start_with(nodes, NODES, option);
    nodes_meet(nodes, NODES);
    form_shard(nodes);
    for (int i = 0; i < NODES; i++) {
        server_kill(&nodes[i]);
        node_restart(&nodes[i], option);
    }
    write_and_copy(nodes, "value");
    nodes_stop(nodes, NODES);
}
END_TEST

/* As pods do, the nodes come back before their names are known again. */
START_TEST(nodes_with_names_find_each_other_after_all_have_got_new_addresses) {
    struct named named;
    if (!named_begin(&named, (enum naming)_i)) {
        return;
    }
    expect_redirect(&named, write_and_copy(named.nodes, "before"));
    kill_all(named.nodes);
    named.network = 2;
    hosts_forget(&named);
    for (int i = 0; i < NODES; i++) {
        named_start(&named, i);
    }
    server_expect_log(&named.nodes[0], "cannot look up the name pod1.");
    hosts_tell(&named);
    int primary = write_and_copy(named.nodes, "after");
    expect_redirect(&named, primary);
    char host[TEXT_BYTES];
    snprintf(host, sizeof(host), "master_host:%s\r\n", named.names[primary]);
    node_expect_soon(&named.nodes[1 - primary], _i == HOSTNAME ? "master_host:127.0.2." : host,
                     "INFO replication");
    nodes_stop(named.nodes, NODES);
    hosts_remove(&named);
}
END_TEST

START_TEST(a_name_server_that_hangs_holds_up_neither_clients_nor_the_map_nor_the_end) {
    struct named named;
    char path[TEXT_BYTES];
    if (!named_begin(&named, SHORT_NAME)) {
        return;
    }
    hosts_write(&named, "hangs", "");
    server_kill(&named.nodes[2]);
    eventually(access(hosts_path(&named, "asked", path), F_OK) == 0);
    node_expect_soon(&named.nodes[0], "master,fail ", "CLUSTER NODES");
    write_and_copy(named.nodes, "value");
    nodes_stop(named.nodes, 2);
    server_remove_folder(named.nodes[2].folder);
    hosts_remove(&named);
}
END_TEST

START_TEST(a_name_that_no_name_server_could_know_is_refused) {
    struct server node = node_start(NULL);
    char command[TEXT_BYTES];
    snprintf(command, sizeof(command), "CONFIG SET cluster-announce-ip %0*d", NAME_BYTES, 0);
    ck_assert_ptr_nonnull(strstr(node_ask(&node, command).bytes, "must be at most 253 bytes long"));
    snprintf(command, sizeof(command), "CONFIG SET cluster-announce-ip %0100d,", 0);
    ck_assert_ptr_nonnull(strstr(node_ask(&node, command).bytes, "Hostnames may only contain"));
    server_stop(&node);
}
END_TEST

/* ---- without names: another port is another address ---- */

static void plain_begin(struct server *nodes) {
    nodes_start(nodes, NODES);
    nodes_meet(nodes, NODES);
    form_shard(nodes);
}

START_TEST(nodes_that_have_exchanged_their_addresses_find_each_other) {
    struct server nodes[NODES];
    plain_begin(nodes);
    kill_all(nodes);
    int first = nodes[0].port;
    for (int i = 0; i < NODES; i++) {
        nodes[i].port = i + 1 < NODES ? nodes[i + 1].port : first;
        node_restart(&nodes[i], NULL);
    }
    write_and_copy(nodes, "value");
    nodes_stop(nodes, NODES);
}
END_TEST

START_TEST(nodes_that_all_have_new_addresses_go_on_once_one_of_them_has_met_the_others) {
    struct server nodes[NODES];
    plain_begin(nodes);
    kill_all(nodes);
    for (int i = 0; i < NODES; i++) {
        nodes[i].port = server_free_port();
        node_restart(&nodes[i], NULL);
    }
    node_meet(&nodes[2], &nodes[0]);
    node_meet(&nodes[2], &nodes[1]);
    write_and_copy(nodes, "value");
    nodes_stop(nodes, NODES);
}
END_TEST

/* ---- addresses that change while the nodes run ---- */

/* Node i gets the address 10.123.network.(i + 1) in place of the one that it had. */
static void machines_move(const struct named *named, const struct networks *networks, int network) {
    for (int i = 0; i < NODES; i++) {
        char address[TEXT_BYTES];
        snprintf(address, sizeof(address), "10.123.%d.%d", network, i + 1);
        networks_enter(networks, (size_t)i);
        networks_ip("addr flush dev e");
        networks_ip("addr add %s/24 dev e", address);
        hosts_write(named, named->names[i], address);
    }
}

static void machines_meet(const struct named *named, const struct networks *networks, int network) {
    networks_enter(networks, 2);
    for (int i = 0; i < 2; i++) {
        char command[TEXT_BYTES];
        snprintf(command, sizeof(command), "CLUSTER MEET 10.123.%d.%d %d", network, i + 1,
                 named->nodes[i].port);
        node_expect_soon(&named->nodes[2], "+OK", command);
    }
}

static void machine_expect(const struct named *named, const struct networks *networks, size_t i,
                           const char *part, const char *command) {
    networks_enter(networks, i);
    node_expect_soon(&named->nodes[i], part, command);
}

/* As write_and_copy(), with each node in its network. */
static void machines_expect_copy(const struct named *named, const struct networks *networks,
                                 const char *value) {
    redisContext *clients[2];
    char command[TEXT_BYTES];
    snprintf(command, sizeof(command), "SET key %s", value);
    for (size_t i = 0; i < 2; i++) {
        networks_enter(networks, i);
        clients[i] = server_connect(&named->nodes[i]);
        EXPECT(clients[i], "+OK", "READONLY");
    }
    size_t primary = 0;
    for (struct patience patience = PATIENCE;
         strcmp(client_ask(clients[primary], command).bytes, "+OK") != 0;) {
        patience_wait(&patience, "no node accepts %s", command);
        primary = 1 - primary;
    }
    expect_soon(clients[1 - primary], value, "GET key");
    redisFree(clients[0]);
    redisFree(clients[1]);
}

/* With names nobody helps. In the second run the nodes announce nothing, and are sent the MEETs. */
START_TEST(nodes_go_on_when_their_machines_get_new_addresses_while_they_run) {
    struct named named;
    struct networks networks;
    char text[TEXT_BYTES];
    if (!networks_make(&networks, NODES) || !names_make(&named, SHORT_NAME)) {
        return;
    }
    machines_move(&named, &networks, 0);
    for (int i = 0; i < NODES; i++) {
        snprintf(text, sizeof(text),
                 "--cluster-secret hush --protected-mode no --bind * --repl-timeout 1000 %s %s",
                 _i == 0 ? "--cluster-announce-ip" : "--cluster-announce-human-nodename",
                 named.names[i]);
        networks_enter(&networks, (size_t)i);
        start_with_hosts(&named, i, text);
    }
    machines_meet(&named, &networks, 0);
    machine_expect(&named, &networks, 0, "+OK", "CLUSTER ADDSLOTSRANGE 0 16383");
    snprintf(text, sizeof(text), "CLUSTER REPLICATE %.40s", node_id(&named.nodes[0]).bytes);
    machine_expect(&named, &networks, 1, "+OK", text);
    machines_expect_copy(&named, &networks, "before");
    for (size_t i = 0; _i == 1 && i < NODES; i++) {
        snprintf(text, sizeof(text), "10.123.0.%zu:", i + 1);
        machine_expect(&named, &networks, i, text, "CLUSTER NODES");
    }
    machines_move(&named, &networks, 1);
    if (_i == 1) {
        for (size_t i = 0; i < NODES; i++) {
            server_expect_log(&named.nodes[i], "no longer has the address");
        }
        machines_meet(&named, &networks, 1);
    }
    machines_expect_copy(&named, &networks, "after");
    nodes_stop(named.nodes, NODES);
    hosts_remove(&named);
}
END_TEST

/* ---- what a node says of its links ---- */

START_TEST(each_peer_has_a_link_in_both_directions) {
    struct server nodes[2];
    nodes_start(nodes, 2);
    nodes_meet(nodes, 2);
    for (int i = 0; i < 4; i++) {
        char row[TEXT_BYTES];
        snprintf(row, sizeof(row), "direction %s node %.40s", i / 2 == 0 ? "to" : "from",
                 node_id(&nodes[1 - i % 2]).bytes);
        node_expect_soon(&nodes[i % 2], row, "CLUSTER LINKS");
    }
    nodes_stop(nodes, 2);
}
END_TEST

/* Two of three voters are gone, so the map goes on naming the primary. */
START_TEST(a_replica_that_says_fail_sends_no_client_to_its_dead_primary) {
    struct server nodes[NODES];
    plain_begin(nodes);
    node_expect_soon(&nodes[1], "cluster_state:ok", "CLUSTER INFO");
    server_pause(&nodes[2]);
    server_kill(&nodes[0]);
    server_kill(&nodes[2]);
    node_expect_soon(&nodes[1], "cluster_state:fail", "CLUSTER INFO");
    ck_assert_str_eq(node_ask(&nodes[1], "GET key").bytes, "-CLUSTERDOWN The cluster is down");
    server_kill(&nodes[1]);
    for (int i = 0; i < NODES; i++) {
        server_remove_folder(nodes[i].folder);
    }
}
END_TEST

int main(void) {
    Suite *suite = suite_create("addresses");
    TCase *names = tcase_create("names");
    tcase_set_timeout(names, UNIT_TIMEOUT_SECONDS);
    tcase_add_test(names, nodes_that_announce_localhost_go_on_after_each_has_restarted);
    tcase_add_loop_test(names, nodes_with_names_find_each_other_after_all_have_got_new_addresses, 0,
                        NAMINGS);
    tcase_add_test(names,
                   a_name_server_that_hangs_holds_up_neither_clients_nor_the_map_nor_the_end);
    tcase_add_test(names, a_name_that_no_name_server_could_know_is_refused);
    suite_add_tcase(suite, names);
    TCase *ports = tcase_create("ports");
    tcase_set_timeout(ports, UNIT_TIMEOUT_SECONDS);
    tcase_add_test(ports, nodes_that_have_exchanged_their_addresses_find_each_other);
    tcase_add_test(ports,
                   nodes_that_all_have_new_addresses_go_on_once_one_of_them_has_met_the_others);
    suite_add_tcase(suite, ports);
    TCase *machines = tcase_create("machines");
    tcase_set_timeout(machines, UNIT_TIMEOUT_SECONDS);
    tcase_add_loop_test(machines, nodes_go_on_when_their_machines_get_new_addresses_while_they_run,
                        0, 2);
    suite_add_tcase(suite, machines);
    TCase *links = tcase_create("links");
    tcase_set_timeout(links, UNIT_TIMEOUT_SECONDS);
    tcase_add_test(links, each_peer_has_a_link_in_both_directions);
    tcase_add_test(links, a_replica_that_says_fail_sends_no_client_to_its_dead_primary);
    suite_add_tcase(suite, links);
    return unit_run(suite);
}
