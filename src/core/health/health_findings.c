#include "core/health/health_findings.h"

#include "base/protocol/info_fields.h"
#include "core/health/cluster_warnings.h"

/* Completes the finding from a sentence of the cluster member, if that reports the rule. The
 * sentence of a warning is "TITLE (NAMES): ADVICE", and that of a problem is only advice. */
static bool take_reported(const struct health_rule *rule, struct cluster_warnings warnings,
                          struct health_finding *finding) {
    struct span sentence = {};
    if (!cluster_warning_find(warnings, rule->code, &sentence)) {
        return false;
    }
    if (span_starts_with(sentence, finding->title)) {
        sentence.length -= sentence.bytes[sentence.length - 1] == '.';
        finding->title = cluster_warning_take(&sentence, ": ");
    }
    finding->advice = sentence;
    finding->concerns_cluster = rule < health_rules + WEAKNESS_KINDS;
    return true;
}

void health_find(const struct health_facts *facts, health_found found, void *context) {
    const struct cluster_warnings warnings = cluster_warnings_read(facts->info);
    struct buffer detail = BUFFER_EMPTY;
    for (const struct health_rule *rule = health_rules; rule < health_rules + health_rules_count;
         rule++) {
        struct health_finding finding = {
            .code = rule->code,
            .severity = rule->severity,
            .concerns_cluster = rule->concerns_cluster,
            .title = span_of_string(rule->title),
            .advice = span_of_string(rule->explanation == nullptr ? "" : rule->explanation),
        };
        buffer_clear(&detail);
        if (rule->applies != nullptr && rule->applies(rule, facts, &detail)) {
            finding.severity = rule->is_note_if_applies ? HEALTH_NOTE : rule->severity;
        } else if (!take_reported(rule, warnings, &finding)) {
            continue;
        }
        finding.detail = buffer_span(&detail);
        found(context, &finding);
    }
    buffer_free(&detail);
}

/* Appends a separator and a text, which may quote an option or another node. */
static void append_part(struct buffer *info, struct span text) {
    buffer_append_string(info, WEAKNESS_SEPARATOR);
    for (size_t i = 0; i < text.length; i++) {
        const char byte = text.bytes[i];
        const bool is_plain = (unsigned char)byte >= ' ' && byte != '|' && byte != '=';
        buffer_append_byte(info, is_plain ? byte : ' ');
    }
}

static void append_finding(void *info, const struct health_finding *finding) {
    buffer_format(info, "tarn_health_%s:%s", finding->code,
                  health_severity_name(finding->severity));
    append_part(info, span_of_string(finding->concerns_cluster ? "cluster" : "node"));
    append_part(info, finding->title);
    append_part(info, finding->detail);
    append_part(info, finding->advice);
    buffer_append_string(info, "\r\n");
}

void health_append_info(const struct health_facts *facts, struct buffer *info) {
    info_unsigned(info, "tarn_rules_checked", health_rules_count);
    health_find(facts, append_finding, info);
}
