AC_PREREQ([2.69])
AC_INIT([tarn], [0.6.0], [], [tarn], [])
AC_CONFIG_SRCDIR([src/base/span.h])
AC_CONFIG_AUX_DIR([build-aux])
AM_INIT_AUTOMAKE([1.16 foreign subdir-objects dist-xz no-dist-gzip -Wall])
AM_SILENT_RULES([yes])

dnl The default compiler may be too old. In a cross build, autoconf finds the one for the host.
AS_IF([test -z "$CC$host_alias"], [CC=`"$srcdir/deps/compiler"` || AC_MSG_ERROR([no suitable C compiler])])
AC_PROG_CC
dnl Also check a compiler that the user or autoconf has chosen.
CC=$CC "$srcdir/deps/compiler" >/dev/null || AC_MSG_ERROR([no suitable C compiler])
: ${ARFLAGS=cr}
AC_SUBST([ARFLAGS])
AM_PROG_AR
AC_PROG_RANLIB
PKG_PROG_PKG_CONFIG

AC_ARG_ENABLE([sanitizers],
    [AS_HELP_STRING([--enable-sanitizers=LIST],
        [build with the compiler's sanitizers, and the C library's allocator:
         address,undefined or thread])],
    [], [enable_sanitizers=no])
AC_ARG_ENABLE([werror],
    [AS_HELP_STRING([--enable-werror], [treat compiler warnings as errors])],
    [], [enable_werror=no])
AC_ARG_ENABLE([checks],
    [AS_HELP_STRING([--enable-checks],
        [enable assertions on locking and lock order (for tests)])],
    [], [enable_checks=no])
AC_ARG_ENABLE([lto],
    [AS_HELP_STRING([--enable-lto],
        [use link-time optimization if the compiler, the archiver and the linker support it])],
    [], [enable_lto=no])
AC_ARG_WITH([systemdsystemunitdir],
    [AS_HELP_STRING([--with-systemdsystemunitdir=DIR],
        [install the systemd units in DIR, or skip them if DIR is "no"
         @<:@PREFIX/lib/systemd/system@:>@])],
    [], [with_systemdsystemunitdir='${prefix}/lib/systemd/system'])

dnl The dialect and the warnings are ours; CFLAGS stays the user's (-g -O2 by default). NDEBUG is
dnl never defined: assertions are part of the program.
TARN_CFLAGS="-std=gnu23 -pthread -Wall -Wextra -Wshadow -Wconversion"
dnl On arm64, the compiler would fuse multiplications and additions. That changes their rounding, so
dnl coordinates and distances would differ from those on x86-64.
TARN_CFLAGS="$TARN_CFLAGS -ffp-contract=off"
dnl Tarn relies on {0} to clear a whole union. Clang does that, but GCC needs this option.
saved_CFLAGS=$CFLAGS
CFLAGS="$CFLAGS -fzero-init-padding-bits=unions"
AC_COMPILE_IFELSE([AC_LANG_PROGRAM()], [TARN_CFLAGS="$TARN_CFLAGS -fzero-init-padding-bits=unions"])
CFLAGS=$saved_CFLAGS
AS_IF([test "x$enable_werror" = xyes], [TARN_CFLAGS="$TARN_CFLAGS -Werror"])
AS_IF([test "x$enable_checks" = xyes], [AC_DEFINE([TARN_CHECKS], [1], [This is a test build.])])

AS_CASE([$enable_sanitizers],
    [no], [
        PKG_CHECK_MODULES([JEMALLOC], [jemalloc])
        AC_DEFINE([HAVE_JEMALLOC], [1], [Memory comes from jemalloc.])
    ],
    [yes | ''], [AC_MSG_ERROR([--enable-sanitizers needs a list: address,undefined or thread])],
    [
        TARN_CFLAGS="$TARN_CFLAGS -fsanitize=$enable_sanitizers -fno-omit-frame-pointer"
        AS_CASE([$enable_sanitizers],
            [*undefined*], [TARN_CFLAGS="$TARN_CFLAGS -fno-sanitize-recover=undefined"])
        AC_DEFINE([TARN_SANITIZED], [1], [Sanitizers watch, with the C library's allocator.])
    ])

dnl The archiver and the linker each need the compiler's plugin, so the probe links an archive.
AS_IF([test "x$enable_lto" = xyes], [
    AC_MSG_CHECKING([for link-time optimization])
    saved_CFLAGS=$CFLAGS
    saved_LIBS=$LIBS
    LIBS="libconftest.a $LIBS"
    lto_flag=no
    for flag in -flto=auto -flto; do
        CFLAGS="$flag $saved_CFLAGS"
        AC_COMPILE_IFELSE([AC_LANG_SOURCE([[int probe(void); int probe(void) { return 0; }]])],
            [{ $AR $ARFLAGS libconftest.a conftest.$OBJEXT && $RANLIB libconftest.a; } >&AS_MESSAGE_LOG_FD 2>&1])
        AC_LINK_IFELSE([AC_LANG_PROGRAM([[int probe(void);]], [[return probe();]])], [lto_flag=$flag])
        rm -f libconftest.a
        AS_IF([test "x$lto_flag" != xno], [TARN_CFLAGS="$TARN_CFLAGS $lto_flag"; break])
    done
    CFLAGS=$saved_CFLAGS
    LIBS=$saved_LIBS
    AC_MSG_RESULT([$lto_flag])
    AS_IF([test "x$lto_flag" != xno], [AC_SUBST([NO_LTO_CFLAGS], [-fno-lto])])
])
AC_SUBST([TARN_CFLAGS])

AC_CHECK_HEADER([ev.h], [], [AC_MSG_ERROR([ev.h is missing: run deps/install])])
AC_CHECK_LIB([ev], [ev_run], [EV_LIBS=-lev],
    [AC_MSG_ERROR([libev is missing: run deps/install])], [-lm])
AC_SUBST([EV_LIBS])
PKG_CHECK_MODULES([LZ4], [liblz4])
PKG_CHECK_MODULES([CRYPTO], [libssl >= 3.0 libcrypto >= 3.0])
PKG_CHECK_MODULES([LUA], [lua5.1])
PKG_CHECK_MODULES([PCRE2], [libpcre2-8])
PKG_CHECK_MODULES([UTF8PROC], [libutf8proc])
AC_CHECK_LIB([stemmer], [sb_stemmer_new], [STEMMER_LIBS=-lstemmer],
    [AC_MSG_ERROR([libstemmer is missing: run deps/install])])
AC_SUBST([STEMMER_LIBS])

dnl Lua 5.1 takes long for thousands of long strings that are nearly alike. string_table.c mends this
dnl if the library is there as an archive, and its memory is as expected. Only a run shows that. A
dnl linker that cannot read lua.ld goes without.
AC_MSG_CHECKING([whether Lua can hash all characters of long strings])
saved_CPPFLAGS=$CPPFLAGS
saved_LIBS=$LIBS
lua_archive=`AS_ECHO(["$LUA_LIBS"]) | sed 's/-l\(lua@<:@^ @:>@*\)/-l:lib\1.a/g'`
CPPFLAGS="$CPPFLAGS -std=gnu23 $LUA_CFLAGS -I$srcdir/src"
for layout in "-Wl,-T,$srcdir/src/base/interpreter/lua.ld" ""; do
    lua_with_table="-Wl,--wrap=luaS_newlstr -Wl,-u,__wrap_luaS_newlstr $lua_archive"
    LIBS="$layout $lua_with_table $saved_LIBS -lm"
    AC_RUN_IFELSE([AC_LANG_SOURCE([[
#define XXH_NO_INLINE_HINTS 1
#include "base/hash/hash.c"
#include "base/interpreter/string_table.c"
#include <lauxlib.h>
int main(void) {
    lua_State *lua = luaL_newstate();
    return lua != NULL && string_table_fits(lua) ? 0 : 1;
}
]])], [hashes_strings=yes], [hashes_strings=no], [hashes_strings="no, as this is a cross build"])
    AS_IF([test "x$hashes_strings" = xyes], [break])
done
CPPFLAGS=$saved_CPPFLAGS
LIBS=$saved_LIBS
AC_MSG_RESULT([$hashes_strings])
AS_IF([test "x$hashes_strings" = xyes], [
    LUA_LIBS=$lua_with_table
    AC_SUBST([LUA_LAYOUT], [$layout])
    AC_DEFINE([TARN_HASHES_STRINGS], [1], [Long strings of Lua are in src/base/interpreter/string_table.c.])
], [AC_MSG_WARN([Lua scripts that read thousands of long, similar strings will be slow.
    To avoid this, build natively with a static Lua 5.1 library, such as Debian's liblua5.1.a])])
AC_CHECK_HEADER([xxhash.h], [], [AC_MSG_ERROR([xxhash.h is missing: run deps/install])])
dnl With -Og, GCC cannot inline the functions that xxHash 0.8.1 forces inline.
AC_COMPILE_IFELSE([AC_LANG_SOURCE([[#define XXH_STATIC_LINKING_ONLY
#define XXH_IMPLEMENTATION
#include <xxhash.h>]])], [], [XXHASH_CFLAGS=-DXXH_NO_INLINE_HINTS=1])
dnl With -O2 alone, gcc keeps xxHash's accumulators in memory, which slows down long checksums.
saved_CFLAGS=$CFLAGS
CFLAGS="$CFLAGS -Werror -fpeel-loops"
AC_COMPILE_IFELSE([AC_LANG_PROGRAM()], [XXHASH_CFLAGS="$XXHASH_CFLAGS -fpeel-loops"])
CFLAGS=$saved_CFLAGS
AC_SUBST([XXHASH_CFLAGS])

dnl Only `make check` and the make targets *-tests need these.
PKG_CHECK_MODULES([CHECK], [check], [have_test_libraries=yes], [have_test_libraries=no])
PKG_CHECK_MODULES([HIREDIS], [hiredis], [], [have_test_libraries=no])
AM_CONDITIONAL([HAVE_TEST_LIBRARIES], [test "x$have_test_libraries" = xyes])

AC_SUBST([systemdsystemunitdir], [$with_systemdsystemunitdir])
AM_CONDITIONAL([INSTALL_UNIT], [test "x$with_systemdsystemunitdir" != xno])

AC_CONFIG_FILES([Makefile])
AC_OUTPUT
