#include "core/health/cluster_warnings.h"

#include "base/protocol/info_fields.h"
#include "core/health/health_rules.h"

struct span cluster_warning_take(struct span *text, const char *separator) {
    const struct span whole = *text;
    const struct span mark = span_of_string(separator);
    for (size_t i = 0; i < whole.length; i++) {
        if (span_starts_with(span_of(whole.bytes + i, whole.length - i), mark)) {
            *text = span_of(whole.bytes + i + mark.length, whole.length - i - mark.length);
            return span_of(whole.bytes, i);
        }
    }
    *text = span_of_string("");
    return whole;
}

struct cluster_warnings cluster_warnings_read(struct span info) {
    return (struct cluster_warnings){
        .problem = info_find(info, "tarn_cluster_problem"),
        .sentences = info_find(info, "tarn_cluster_weakness"),
        .counts = info_find(info, "tarn_cluster_weaknesses"),
    };
}

bool cluster_warning_find(struct cluster_warnings warnings, const char *code,
                          struct span *sentence) {
    if (warnings.problem.length > 0) {
        *sentence = cluster_warning_take(&warnings.sentences, WEAKNESS_SEPARATOR);
        if (span_is(warnings.problem, code)) {
            return true;
        }
    }
    for (struct span kind, count;
         warnings.counts.length > 0 && info_take_pair(&warnings.counts, &kind, &count);) {
        if (!span_is(count, "0")) {
            *sentence = cluster_warning_take(&warnings.sentences, WEAKNESS_SEPARATOR);
            if (span_is(kind, code)) {
                return true;
            }
        }
    }
    return false;
}
