/* A cell is a range of offsets, and its lock covers the first value + 1 of them. The last offset stays
 * unlocked, or the kernel would merge the locks of two cells. */
#include "common/io/io_board.h"
#include "common/base/panic.h"
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#define CELL_LENGTH (IO_BOARD_VALUE_MAX + 2)

static struct flock range_of(short type, unsigned cell, int64_t from, int64_t to) {
    must(cell < IO_BOARD_CELLS && from < to);
    return (struct flock){
        .l_type = type, .l_whence = SEEK_SET, .l_start = cell * CELL_LENGTH + from, .l_len = to - from};
}

int io_board_open(const char *folder) {
    struct flock probe = range_of(F_WRLCK, 0, 0, 1);
    int board = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (board >= 0 && fcntl(board, F_OFD_GETLK, &probe) == 0) return board;
    int error = errno;
    if (board >= 0) close(board);
    return -error;
}

void io_board_close(int board) {
    close(board);
}

/* Only one of the two calls changes the lock, so a reader sees the former value or the new one. */
bool io_board_write(int board, unsigned cell, int64_t value) {
    must(value >= 0 && value <= IO_BOARD_VALUE_MAX);
    struct flock head = range_of(F_RDLCK, cell, 0, value + 1);
    struct flock tail = range_of(F_UNLCK, cell, value + 1, CELL_LENGTH);
    return fcntl(board, F_OFD_SETLK, &head) == 0 && fcntl(board, F_OFD_SETLK, &tail) == 0;
}

void io_board_clear(int board) {
    fcntl(board, F_OFD_SETLK, &(struct flock){.l_type = F_UNLCK, .l_whence = SEEK_SET});
}

bool io_board_read(int board, unsigned cell, int64_t *value) {
    struct flock lock = range_of(F_WRLCK, cell, 0, 1);
    if (fcntl(board, F_OFD_GETLK, &lock) != 0 || lock.l_type != F_RDLCK ||
        lock.l_start != cell * CELL_LENGTH || lock.l_len < 1 || lock.l_len >= CELL_LENGTH)
        return false;
    *value = lock.l_len - 1;
    return true;
}
