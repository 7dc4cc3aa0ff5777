/* TLS for the command line tools, with the options of redis-cli.
 *
 * Lifecycle: tool_tls_init(), tool_tls_parse() for each word, tool_tls_load(), tool_tls_free().
 */
#ifndef TARN_TOOLS_TOOL_TLS_H
#define TARN_TOOLS_TOOL_TLS_H

#include "base/io/tls/tls_contexts.h"
#include "base/io/transport.h"

struct tool_tls {
    bool is_on;
    struct tls_options options;
    char *server_name; /* --sni; "" is none */
    struct tls_contexts contexts;
};

void tool_tls_init(struct tool_tls *tls);
void tool_tls_free(struct tool_tls *tls);

/* Takes an option of TLS from the front of the words. Answers how many words it has; 0: there is no
 * such option. */
int tool_tls_parse(struct tool_tls *tls, int count, char *const *words);
/* Reads the files. False: `error` says why. */
bool tool_tls_load(struct tool_tls *tls, struct buffer *error);

/* Makes a new connection speak TLS. Its server must have a certificate for the name of --sni.
 * Without that, a certificate of a public authority must be for `host`, and one of an authority
 * that the user has named may be for any name, as with redis-cli. */
void tool_tls_begin(const struct tool_tls *tls, struct transport *transport, const char *host);

#endif
