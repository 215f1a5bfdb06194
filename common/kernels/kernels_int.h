/* Each file of kernels puts its best versions for `features` into the table. */
#ifndef TORC_KERNELS_KERNELS_INT_H
#define TORC_KERNELS_KERNELS_INT_H

#include "common/kernels/kernels.h"

void kernels_choose_bitwise(struct kernels *table, unsigned features);
void kernels_choose_crc64(struct kernels *table, unsigned features);
void kernels_choose_distance(struct kernels *table, unsigned features);
void kernels_choose_integers(struct kernels *table, unsigned features);
void kernels_choose_registers(struct kernels *table, unsigned features);
void kernels_choose_search(struct kernels *table, unsigned features);

#endif
