/* For LD_PRELOAD, with epoll: reads of a file without a name stall while the file "reads-stall" exists in the
 * working folder, and writes while "writes-stall" does. With "reads-lag", each read takes 150 ms. With
 * "writes-fail", each write finds no space. */
#include <errno.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static void stall(int fd, const char *sign) {
    struct stat status;
    while (fstat(fd, &status) == 0 && status.st_nlink == 0 && access(sign, F_OK) == 0)
        usleep(1000);
}

ssize_t pread(int fd, void *buf, size_t nbytes, off_t offset) {
    stall(fd, "reads-stall");
    if (access("reads-lag", F_OK) == 0) usleep(150000);
    return syscall(SYS_pread64, fd, buf, nbytes, offset);
}

ssize_t pwrite(int fd, const void *buf, size_t n, off_t offset) {
    stall(fd, "writes-stall");
    if (access("writes-fail", F_OK) == 0) {
        errno = ENOSPC;
        return -1;
    }
    return syscall(SYS_pwrite64, fd, buf, n, offset);
}
