/* Applies the server's capacity rule (core/store/capacity.h) for capacity_rule_test.py. Each input
 * line has the fields of two nodes and a size. Each output line has the results of all functions.
 */
#include "core/store/capacity.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

static uint64_t next_number(char **text) {
    return strtoull(*text, text, 10);
}

static struct capacity next_node(char **text) {
    struct capacity node;
    node.options.limit_bytes = next_number(text);
    node.options.policy = (enum capacity_policy)next_number(text);
    node.options.compresses = next_number(text) != 0;
    node.usage.used_bytes = next_number(text);
    node.usage.saved_bytes = next_number(text);
    node.usage.cold_bytes = next_number(text);
    node.usage.cold_free_bytes = next_number(text);
    node.usage.free_disk_bytes = next_number(text);
    node.usage.has_evicted = next_number(text) != 0;
    return node;
}

static void print_verdict(struct capacity_verdict verdict) {
    printf("%d %" PRIu64 " %d ", (int)verdict.fit, verdict.excess_bytes, verdict.is_harmful);
}

int main(void) {
    char line[512];
    while (fgets(line, sizeof(line), stdin) != NULL) {
        char *text = line;
        const struct capacity node = next_node(&text);
        const struct capacity other = next_node(&text);
        const uint64_t bytes = next_number(&text);
        print_verdict(capacity_judge(&node, bytes));
        print_verdict(capacity_judge_copy(&node, &other));
        printf("%" PRIu64 " %" PRIu64 " %d %d\n", capacity_arrival_bytes(&other, bytes, &node),
               capacity_loss_bytes(&node), capacity_is_worse(&node, &other),
               capacity_lacks_disk(&node, bytes));
    }
    return 0;
}
