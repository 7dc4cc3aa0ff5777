#define _GNU_SOURCE 1

#include "base/io/symbols.h"

#include <dlfcn.h>
#include <fcntl.h>
#include <link.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

/* Stops at the first object, which is the executable. */
static int note_load_bias(struct dl_phdr_info *object, size_t size_bytes, void *context) {
    (void)size_bytes;
    struct symbols *symbols = context;
    symbols->load_bias = object->dlpi_addr;
    return 1;
}

static bool read_section(int fd, const Elf64_Ehdr *file, size_t index, Elf64_Shdr *section) {
    const off_t offset = (off_t)(file->e_shoff + index * sizeof(*section));
    return index < file->e_shnum &&
           pread(fd, section, sizeof(*section), offset) == (ssize_t)sizeof(*section);
}

/* Returns the content of a section, or an empty span. */
static struct span map_section(int fd, const Elf64_Shdr *section) {
    const size_t skipped = section->sh_offset % (size_t)sysconf(_SC_PAGESIZE);
    const char *bytes = mmap(NULL, skipped + section->sh_size, PROT_READ, MAP_PRIVATE, fd,
                             (off_t)(section->sh_offset - skipped));
    return bytes == MAP_FAILED ? span_of(NULL, 0) : span_of(bytes + skipped, section->sh_size);
}

/* Maps the symbol table and its strings, if the file has them. */
static void map_table(struct symbols *symbols, int fd) {
    Elf64_Ehdr file;
    Elf64_Shdr section;
    Elf64_Shdr names;
    if (pread(fd, &file, sizeof(file), 0) != (ssize_t)sizeof(file)) {
        return;
    }
    for (size_t i = 0; read_section(fd, &file, i, &section); i++) {
        if (section.sh_type == SHT_SYMTAB && read_section(fd, &file, section.sh_link, &names)) {
            const struct span table = map_section(fd, &section);
            symbols->table = (const Elf64_Sym *)table.bytes;
            symbols->count = table.length / sizeof(Elf64_Sym);
            symbols->names = map_section(fd, &names);
            return;
        }
    }
}

void symbols_open(struct symbols *symbols) {
    *symbols = (struct symbols){0};
    dl_iterate_phdr(note_load_bias, symbols);
    const int fd = open("/proc/self/exe", O_RDONLY | O_CLOEXEC);
    if (fd >= 0) {
        map_table(symbols, fd);
        close(fd);
    }
}

/* Returns the executable's function that contains the offset, or NULL. */
static const Elf64_Sym *find_function(const struct symbols *symbols, uintptr_t offset) {
    for (size_t i = 0; i < symbols->count; i++) {
        const Elf64_Sym *symbol = &symbols->table[i];
        if (ELF64_ST_TYPE(symbol->st_info) == STT_FUNC &&
            offset - symbol->st_value < symbol->st_size &&
            symbol->st_name < symbols->names.length) {
            return symbol;
        }
    }
    return NULL;
}

/* Appends what the dynamic linker knows about an address. */
static void append_exported(const struct symbols *symbols, struct fixed_text *text,
                            const void *address) {
    Dl_info found;
    if (dladdr(address, &found) == 0) {
        fixed_text_hex(text, "? (0x", (uintptr_t)address);
        return;
    }
    fixed_text_string(text, found.dli_sname == NULL ? "?" : found.dli_sname);
    if (found.dli_sname != NULL) {
        fixed_text_hex(text, "+0x", (uintptr_t)address - (uintptr_t)found.dli_saddr);
    }
    fixed_text_string(text, " (");
    if ((uintptr_t)found.dli_fbase != symbols->load_bias) {
        const char *slash = strrchr(found.dli_fname, '/');
        fixed_text_string(text, slash == NULL ? found.dli_fname : slash + 1);
    }
    fixed_text_hex(text, "+0x", (uintptr_t)address - (uintptr_t)found.dli_fbase);
}

void symbols_append(const struct symbols *symbols, struct fixed_text *text, const void *address) {
    const uintptr_t offset = (uintptr_t)address - symbols->load_bias;
    const Elf64_Sym *function = find_function(symbols, offset);
    if (function == NULL) {
        append_exported(symbols, text, address);
    } else {
        fixed_text_string(text, symbols->names.bytes + function->st_name);
        fixed_text_hex(text, "+0x", offset - function->st_value);
        fixed_text_hex(text, " (+0x", offset);
    }
    fixed_text_string(text, ")");
}
