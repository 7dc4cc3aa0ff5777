/* Names the function at a code address. Uses the executable's ELF symbol table, which includes
 * static functions, and the exported names of shared libraries.
 */
#ifndef TARN_IO_SYMBOLS_H
#define TARN_IO_SYMBOLS_H

#include "base/fixed_text.h"

#include <elf.h>

struct symbols {
    const Elf64_Sym *table;
    size_t count; /* 0: the executable is stripped or unreadable */
    struct span names;
    uintptr_t load_bias;
};

/* Maps the table for the life of the process. Its pages are read only by symbols_append(), which
 * therefore needs no file descriptor, and works after an upgrade has replaced the file. */
void symbols_open(struct symbols *symbols);

/* Appends "function+0x1f (library+0x4c1f)", without a file name for the executable. The second
 * offset is the input for addr2line. Does not allocate, but may wait for the disk, or for the
 * dynamic linker if the address is in a library. */
void symbols_append(const struct symbols *symbols, struct fixed_text *text, const void *address);

#endif
