/* Gives each file that has the sticky bit a bad sector: a read that includes its middle byte fails with EIO.
 *
 * Loaded with LD_PRELOAD. The fault belongs to the file, not to its name, so a repair that replaces the file ends it. */
#define _GNU_SOURCE
#include <errno.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static int includes_bad_sector(int fd, off_t offset, size_t count) {
    struct stat status;
    if (fstat(fd, &status) != 0 || !S_ISREG(status.st_mode) || !(status.st_mode & S_ISVTX)) {
        return 0;
    }
    off_t middle = status.st_size / 2;
    return offset <= middle && middle < offset + (off_t)count;
}

ssize_t pread64(int fd, void *bytes, size_t count, off64_t offset) {
    if (includes_bad_sector(fd, offset, count)) {
        errno = EIO;
        return -1;
    }
    return syscall(SYS_pread64, fd, bytes, count, offset);
}
