/* The section "search" of INFO. Fields without the prefix "tarn_" have the names of Redis 8. */
#include "node/server/info/info.h"

void info_search(struct buffer *info, struct server *server, const struct tally *tally) {
    (void)server;
    const struct index_statistics *sum = &tally->sums.search;
    info_unsigned(info, "search_number_of_indexes", tally->sums.indexes);
    info_unsigned(info, "search_total_num_docs_in_indexes", sum->documents);
    info_unsigned(info, "search_used_memory_indexes", sum->bytes);
    info_unsigned(info, "search_used_memory_vector_index", sum->vector_bytes);
    info_unsigned(info, "search_errors_indexing_failures", sum->failures);
    info_unsigned(info, "tarn_search_keys_to_scan", sum->keys_to_scan);
}
