/* For the linker: the loop that runs Lua's instructions starts at a cache line, as in the shared
 * library. Otherwise any change of Tarn's code can move it, and loops of scripts take up to a fifth
 * longer. */
SECTIONS
{
    .text.lua : SUBALIGN(64) { *liblua*.a:lvm.o(.text) }
}
INSERT AFTER .text;
