/* Begins the definition of a function that the linker's --wrap puts in the place of another. */
#ifndef TORC_TESTS_SIM_WRAP_H
#define TORC_TESTS_SIM_WRAP_H

#define WRAP(type, name, ...)                                                                                \
    type __real_##name(__VA_ARGS__);                                                                         \
    type __wrap_##name(__VA_ARGS__);                                                                         \
    type __wrap_##name(__VA_ARGS__)

#endif
