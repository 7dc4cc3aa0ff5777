/* What is wrong with a line, for the person who has to put it right: the line, the reason in
 * redis-server's words, and where one is known, a sentence that names the cause. Passwords are
 * never shown, also where a name is mistyped.
 */
#ifndef TARN_CONFIG_CONFIG_MISTAKES_H
#define TARN_CONFIG_CONFIG_MISTAKES_H

#include "node/config/config.h"

struct mistake {
    struct span line;         /* as it was written, without the blanks around it */
    const struct span *words; /* of the line; a name of the command line is without its dashes */
    size_t count;             /* 0: it could not be split */
    struct span reason;
    bool is_argument; /* of the command line */
};

void mistake_report(const struct config *config, const struct mistake *mistake,
                    struct buffer *text);

/* For --check-config: appends a line for each valid limit that is probably a typing error. */
void mistake_warn_of_tiny_limits(const struct config *config, struct buffer *notes);

#endif
