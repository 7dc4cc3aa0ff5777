/* Run-time detection of vector instructions.
 *
 * A module with vector code keeps one constant table of functions (kernels) for each instruction
 * set, and selects a table with cpu_best_vectors(). The selection is cheap enough for every
 * command, so nothing caches it. Tests run every table for which cpu_has_vectors() is true.
 *
 * No file is compiled with special flags. Instead, an x86-64 kernel carries one of the CPU_TARGET
 * attributes below. Any thread may call these functions.
 */
#ifndef TARN_BASE_CPU_H
#define TARN_BASE_CPU_H

/* Ordered by preference, with the best last. */
enum cpu_vectors {
    CPU_VECTORS_PORTABLE, /* no particular instructions */
    CPU_VECTORS_NEON,
    CPU_VECTORS_AVX2,
    /* Includes AVX2. Requiring VPOPCNTDQ excludes the early CPUs that lower their clock rate
     * considerably for 512-bit instructions. */
    CPU_VECTORS_AVX512,
    CPU_VECTORS_COUNT,
};

/* CPU_BUILDS_X86 and CPU_BUILDS_NEON tell which kernels this build contains. The extensions in the
 * attributes must match those that cpu_has_vectors() checks. */
#if defined(__x86_64__)
#define CPU_BUILDS_X86 1
#define CPU_TARGET_AVX2 __attribute__((target("avx2")))
#define CPU_TARGET_AVX512 __attribute__((target("avx2,avx512f,avx512bw,avx512vpopcntdq")))
#else
#define CPU_BUILDS_X86 0
#endif

#if defined(__aarch64__) && defined(__ARM_NEON) && __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__
#define CPU_BUILDS_NEON 1
#else
#define CPU_BUILDS_NEON 0
#endif

/* Returns whether this build, the CPU and the operating system all support the instruction set. */
static inline bool cpu_has_vectors(enum cpu_vectors vectors) {
    switch (vectors) {
    case CPU_VECTORS_PORTABLE:
        return true;
    case CPU_VECTORS_NEON:
        return CPU_BUILDS_NEON; /* The arm64 ABI requires NEON. */
#if CPU_BUILDS_X86
    case CPU_VECTORS_AVX2:
        return __builtin_cpu_supports("avx2");
    case CPU_VECTORS_AVX512:
        return __builtin_cpu_supports("avx2") && __builtin_cpu_supports("avx512f") &&
               __builtin_cpu_supports("avx512bw") && __builtin_cpu_supports("avx512vpopcntdq");
#endif
    default:
        return false;
    }
}

/* Returns the best supported instruction set. */
static inline enum cpu_vectors cpu_best_vectors(void) {
    if (cpu_has_vectors(CPU_VECTORS_AVX512)) {
        return CPU_VECTORS_AVX512;
    }
    if (cpu_has_vectors(CPU_VECTORS_AVX2)) {
        return CPU_VECTORS_AVX2;
    }
    return cpu_has_vectors(CPU_VECTORS_NEON) ? CPU_VECTORS_NEON : CPU_VECTORS_PORTABLE;
}

#endif
