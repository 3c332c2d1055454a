/* Records the writes and syncs of a process to the files below one directory, and delays, fails or skips them.
 *
 * Loaded with LD_PRELOAD. Environment variables:
 *
 *   DISK_FOLDER    the directory; calls for files elsewhere are passed on unchanged
 *   DISK_EVENTS    a file that gets one line for each finished write and sync:
 *                  <write|sync> <begin ns> <end ns> <offset> <bytes> <errno> <path>
 *                  The times are CLOCK_MONOTONIC, which all processes of a machine share. The bytes of a sync are the size of
 *                  the file when the sync began. The errno is -1 if the process was killed in the call.
 *   DISK_DELAY_US  the delay added to each sync
 *   DISK_HUNG      a file; syncs block while it exists
 *   DISK_NO_SYNC   if set, syncs do nothing, leave no line, and report success
 *   DISK_FAULT     <sync|write|call>:<errno>:<part of the path>; `call` means either. The fault is armed while the file
 *                  DISK_ARMED exists. The file contains the number of calls that succeed before the fault, and is deleted by
 *                  the call that fails. A failed sync has not synced; a failed write has written half of its data. With
 *                  errno 0 the process is killed instead.
 *   DISK_FROM      if set, calls count from the first write that contains this text
 *
 * The shim makes system calls directly, so it does not depend on the order in which libraries are loaded. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

static const char *folder, *armed, *hung, *fault_path, *from;
static int events = -1, ignore_syncs, fault_errno, fault_on_sync, fault_on_write;
static long delay_us;
static pthread_mutex_t fault_lock = PTHREAD_MUTEX_INITIALIZER;
static long calls;
/* Whether calls count already. Any thread may set it; it is never reset. */
static atomic_int counting;
/* The file of a half-finished write. The write of the rest fails. */
static int torn_fd = -1;

__attribute__((constructor)) static void read_environment(void) {
    folder = getenv("DISK_FOLDER");
    const char *path = getenv("DISK_EVENTS");
    if (path)
        events = syscall(SYS_openat, AT_FDCWD, path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    ignore_syncs = getenv("DISK_NO_SYNC") != NULL;
    if (getenv("DISK_DELAY_US"))
        delay_us = atol(getenv("DISK_DELAY_US"));
    armed = getenv("DISK_ARMED");
    hung = getenv("DISK_HUNG");
    from = getenv("DISK_FROM");
    counting = from == NULL;
    char *fault = getenv("DISK_FAULT");
    if (fault && armed) {
        int on_call = strncmp(fault, "call:", 5) == 0;
        fault_on_sync = on_call || strncmp(fault, "sync:", 5) == 0;
        fault_on_write = on_call || strncmp(fault, "write:", 6) == 0;
        char *rest = strchr(fault, ':') + 1;
        fault_errno = (int)strtol(rest, &rest, 10);
        fault_path = rest + 1;
    }
}

static long now_ns(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec * 1000000000L + time.tv_nsec;
}

/* Whether an open file is below the directory. Stores its path; the path of a directory ends with a slash. */
static int is_watched(int fd, char *path) {
    char link[32];
    struct stat status;
    if (!folder)
        return 0;
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    ssize_t length = readlink(link, path, PATH_MAX - 2);
    if (length <= 0 || path[0] != '/')
        return 0;
    if (fstat(fd, &status) == 0 && S_ISDIR(status.st_mode))
        path[length++] = '/';
    path[length] = 0;
    return strncmp(path, folder, strlen(folder)) == 0;
}

static void record(const char *kind, long begin, off_t offset, long bytes, int error, const char *path) {
    char line[PATH_MAX + 128];
    int length =
        snprintf(line, sizeof line, "%s %ld %ld %ld %ld %d %s\n", kind, begin, now_ns(), (long)offset, bytes, error, path);
    if (events >= 0)
        syscall(SYS_write, events, line, length);
}

/* Log files of RocksDB and of the program, which need not be durable. */
static int is_debug_log(const char *path) {
    const char *name = strrchr(path, '/');
    return strcmp(name, "/LOG") == 0 || strcmp(name, "/node.log") == 0;
}

/* Starts to count calls at the first write that contains the text. */
static void start_counting_at(const void *bytes, size_t count) {
    if (!counting && memmem(bytes, count, from, strlen(from)))
        counting = 1;
}

/* Whether this call is the one that fails. */
static int fails(int applies, const char *path) {
    int result = 0;
    if (!applies || !counting || !strstr(path, fault_path) || is_debug_log(path))
        return 0;
    pthread_mutex_lock(&fault_lock);
    int file = syscall(SYS_openat, AT_FDCWD, armed, O_RDONLY | O_CLOEXEC, 0);
    if (file >= 0) {
        char text[32] = {0};
        if (syscall(SYS_read, file, text, sizeof text - 1) > 0 && calls++ >= atol(text)) {
            calls = 0;
            result = syscall(SYS_unlinkat, AT_FDCWD, armed, 0) == 0;
        }
        syscall(SYS_close, file);
    }
    pthread_mutex_unlock(&fault_lock);
    return result;
}

/* Kills the process instead of reporting a failure, if the fault has errno 0. */
static void kill_if_configured(const char *kind, long begin, off_t offset, long bytes, const char *path) {
    if (fault_errno)
        return;
    record(kind, begin, offset, bytes, -1, path);
    syscall(SYS_kill, getpid(), SIGKILL);
    /* Another thread may receive the signal first, and this one must not continue. */
    pause();
}

static int sync_file(long number, int fd) {
    char path[PATH_MAX];
    if (!is_watched(fd, path))
        return syscall(number, fd);
    if (ignore_syncs)
        return 0;
    struct stat before = {0};
    long begin = now_ns();
    fstat(fd, &before);
    if (fails(fault_on_sync, path)) {
        kill_if_configured("sync", begin, 0, before.st_size, path);
        record("sync", begin, 0, before.st_size, fault_errno, path);
        errno = fault_errno;
        return -1;
    }
    while (hung && access(hung, F_OK) == 0)
        usleep(10000);
    int result = syscall(number, fd);
    int error = result ? errno : 0;
    if (delay_us)
        usleep(delay_us);
    record("sync", begin, 0, before.st_size, error, path);
    errno = error;
    return result;
}

int fdatasync(int fd) { return sync_file(SYS_fdatasync, fd); }

int fsync(int fd) { return sync_file(SYS_fsync, fd); }

/* It does not guarantee durability, so it is not recorded. */
int sync_file_range(int fd, off_t offset, off_t bytes, unsigned flags) {
    char path[PATH_MAX];
    return ignore_syncs && is_watched(fd, path) ? 0 : syscall(SYS_sync_file_range, fd, offset, bytes, flags);
}

static ssize_t refuse_write(const char *path, long begin, off_t offset) {
    kill_if_configured("write", begin, offset, 0, path);
    torn_fd = -1;
    record("write", begin, offset, 0, fault_errno, path);
    errno = fault_errno;
    return -1;
}

/* offset < 0: the current position of the file. */
static ssize_t write_file(int fd, const void *bytes, size_t count, off_t offset) {
    char path[PATH_MAX];
    int watched = is_watched(fd, path);
    long begin = watched ? now_ns() : 0;
    if (watched && torn_fd == fd)
        return refuse_write(path, begin, offset);
    if (watched && !is_debug_log(path))
        start_counting_at(bytes, count);
    if (watched && fails(fault_on_write, path)) {
        torn_fd = fd;
        count /= 2;
    }
    /* Half of a single byte is nothing, so fail at once. */
    if (watched && torn_fd == fd && count == 0)
        return refuse_write(path, begin, offset);
    ssize_t written = offset < 0 ? syscall(SYS_write, fd, bytes, count) : syscall(SYS_pwrite64, fd, bytes, count, offset);
    int error = written < 0 ? errno : 0;
    if (watched && torn_fd == fd)
        kill_if_configured("write", begin, offset, written, path);
    if (watched) {
        off_t at = offset < 0 ? syscall(SYS_lseek, fd, 0, SEEK_CUR) - (written > 0 ? written : 0) : offset;
        record("write", begin, at, written, error, path);
    }
    errno = error;
    return written;
}

ssize_t write(int fd, const void *bytes, size_t count) { return write_file(fd, bytes, count, -1); }

ssize_t pwrite(int fd, const void *bytes, size_t count, off_t offset) { return write_file(fd, bytes, count, offset); }

ssize_t pwrite64(int fd, const void *bytes, size_t count, off_t offset) { return write_file(fd, bytes, count, offset); }

/* Short writes are allowed, so write only the first non-empty buffer of a recorded file. */
ssize_t writev(int fd, const struct iovec *pieces, int count) {
    char path[PATH_MAX];
    if (!is_watched(fd, path))
        return syscall(SYS_writev, fd, pieces, count);
    for (int piece = 0; piece < count; piece++)
        if (pieces[piece].iov_len > 0)
            return write_file(fd, pieces[piece].iov_base, pieces[piece].iov_len, -1);
    return 0;
}
