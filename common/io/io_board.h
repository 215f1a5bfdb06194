/* A board: numbered cells in which the processes of one machine show each other a number.
 *
 * A value is the length of a read lock on a folder that they all can open. So it lives in the kernel, needs
 * neither the disk nor the right to write, and vanishes when its process ends. Each cell has one writer. A
 * read sees every write that has returned. Only opening can block. The simulation has no boards. */
#ifndef TORC_IO_BOARD_H
#define TORC_IO_BOARD_H

#include <stdint.h>

#define IO_BOARD_CELLS     (1u << 19)
#define IO_BOARD_VALUE_MAX (((int64_t)1 << 44) - 2)

/* Returns a descriptor, or a negative errno. */
int io_board_open(const char *folder);
void io_board_close(int board);
/* Returns false, and keeps the former value, if the kernel has no memory for the lock. */
bool io_board_write(int board, unsigned cell, int64_t value);
/* Empties all cells that this descriptor has written. */
void io_board_clear(int board);
/* Returns false, and leaves *value alone, unless another open descriptor has written the cell. */
bool io_board_read(int board, unsigned cell, int64_t *value);

#endif
