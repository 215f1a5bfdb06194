/* Asks the processor for its features, and fills the table of kernels. */
#include "common/kernels/kernels_int.h"
#include <sys/auxv.h>

struct kernels kernels;

unsigned kernels_cpu_features(void) {
    unsigned features = 0;
#if defined(__x86_64__)
    /* These also check that the operating system saves the wide registers. */
    __builtin_cpu_init();
    if (__builtin_cpu_supports("pclmul")) features |= CPU_CARRYLESS;
    if (!__builtin_cpu_supports("popcnt")) return features; /* code for vectors may use it */
    features |= CPU_POPCOUNT;
    if (!__builtin_cpu_supports("avx2") || !__builtin_cpu_supports("f16c")) return features;
    features |= CPU_VECTORS;
    if (__builtin_cpu_supports("avx512f") && __builtin_cpu_supports("avx512vpopcntdq"))
        features |= CPU_VECTOR_POPCOUNT;
#elif defined(__aarch64__)
    unsigned long capabilities = getauxval(AT_HWCAP);
    if (capabilities & HWCAP_ASIMD) features |= CPU_VECTORS;
    if (capabilities & HWCAP_PMULL) features |= CPU_CARRYLESS;
#endif
    return features;
}

struct kernels kernels_for(unsigned features) {
    struct kernels table = {0};
    kernels_choose_bitwise(&table, features);
    kernels_choose_crc64(&table, features);
    kernels_choose_distance(&table, features);
    kernels_choose_integers(&table, features);
    kernels_choose_registers(&table, features);
    kernels_choose_search(&table, features);
    return table;
}

__attribute__((constructor(101))) static void choose_kernels(void) {
    kernels = kernels_for(kernels_cpu_features());
}
