#define _GNU_SOURCE 1
#include "tests/integration/networks.h"

void networks_go(int network) {
    ck_assert_int_eq(setns(network, CLONE_NEWNET), 0);
}

void networks_enter(const struct networks *networks, size_t node) {
    networks_go(networks->nodes[node]);
}

void networks_ip(const char *format, ...) {
    char command[160] = "ip ";
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(command + 3, sizeof(command) - 3, format, arguments);
    va_end(arguments);
    ck_assert_msg(system(command) == 0, "%s", command);
}

int networks_begin(void) {
    if (unshare(CLONE_NEWNET) != 0) {
        return -1;
    }
    networks_ip("link set lo up");
    return open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC);
}

bool networks_make(struct networks *networks, size_t count) {
    networks->hub = networks_begin();
    if (networks->hub < 0) {
        unit_skip("no network of its own is allowed here");
        return false;
    }
    networks_ip("link add bridge type bridge");
    networks_ip("link set bridge up");
    for (size_t i = 0; i < count; i++) {
        networks->nodes[i] = networks_begin();
        ck_assert_int_ge(networks->nodes[i], 0);
        networks_go(networks->hub);
        networks_ip("link add v%zu type veth peer name e netns /proc/%d/fd/%d", i, (int)getpid(),
                    networks->nodes[i]);
        networks_ip("link set v%zu master bridge up", i);
        networks_enter(networks, i);
        networks_ip("addr add 10.123.0.%zu/24 dev e", i + 1);
        networks_ip("link set e up");
    }
    return true;
}

void networks_cut(const struct networks *networks, size_t node, bool is_cut) {
    networks_go(networks->hub);
    networks_ip("link set v%zu %s", node, is_cut ? "down" : "up");
}
