/* The files of the page, from the folder files/. The script embed compiles them into the server,
 * unchanged. src/node/server/sources.am lists them.
 */
#ifndef TARN_SERVER_PAGE_FILES_H
#define TARN_SERVER_PAGE_FILES_H

#include <stddef.h>

struct page_file {
    const char *path; /* "/style.css" */
    const unsigned char *bytes;
    size_t length;
};

/* Ended by a row without a path. */
extern const struct page_file page_files[];

#endif
