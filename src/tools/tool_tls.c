#include "tools/tool_tls.h"

#include "base/io/tls/tls_transport.h"
#include "base/memory.h"

void tool_tls_init(struct tool_tls *tls) {
    *tls = (struct tool_tls){.server_name = memory_copy_string("")};
    option_table_init(&tls_option_table, &tls->options);
}

void tool_tls_free(struct tool_tls *tls) {
    tls_contexts_free(&tls->contexts);
    option_table_clear(&tls_option_table, &tls->options);
    memory_free(tls->server_name);
}

int tool_tls_parse(struct tool_tls *tls, int count, char *const *words) {
    const struct {
        const char *name;
        char **value;
    } rows[] = {
        {"--cacert", &tls->options.ca_cert_file},
        {"--cacertdir", &tls->options.ca_cert_dir},
        {"--cert", &tls->options.client.cert_file},
        {"--key", &tls->options.client.key_file},
        {"--sni", &tls->server_name},
    };
    if (strcmp(words[0], "--tls") == 0) {
        tls->is_on = true;
        return 1;
    }
    for (size_t i = 0; count >= 2 && i < sizeof(rows) / sizeof(rows[0]); i++) {
        if (strcmp(words[0], rows[i].name) == 0) {
            memory_free(*rows[i].value);
            *rows[i].value = memory_copy_string(words[1]);
            tls->is_on = true; /* A forgotten --tls must not send a password in plain text. */
            return 2;
        }
    }
    return 0;
}

bool tool_tls_load(struct tool_tls *tls, struct buffer *error) {
    return !tls->is_on || tls_contexts_load_for_tool(&tls->contexts, &tls->options, error);
}

void tool_tls_begin(const struct tool_tls *tls, struct transport *transport, const char *host) {
    tls_transport_begin(transport, &tls->contexts, TLS_CONNECTS);
    const bool has_name = tls->server_name[0] != '\0';
    const char *name = has_name ? tls->server_name : host;
    tls_transport_name_server(transport, name);
    if (has_name || !tls_options_have_authorities(&tls->options)) {
        tls_transport_expect_host(transport, name);
    }
}
