/*
 * Preloaded into Node.js. Quorate's log syncs by O_DSYNC, which seccomp cannot tell from another write. So the flag is
 * dropped, and each write to such a file is followed by a sync, which disk.c then sees.
 */
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdarg.h>
#include <stdbool.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

enum { descriptors = 1 << 20 };

static bool is_synced[descriptors];

int open64(const char *path, int flags, ...) {
  va_list rest;
  va_start(rest, flags);
  int mode = (flags & O_CREAT) || (flags & O_TMPFILE) == O_TMPFILE ? va_arg(rest, int) : 0;
  va_end(rest);
  int fd = syscall(SYS_openat, AT_FDCWD, path, flags & ~O_SYNC, mode);
  if (fd >= 0 && fd < descriptors) is_synced[fd] = flags & O_DSYNC;
  return fd;
}

static ssize_t sync_after(int fd, ssize_t written) {
  return written > 0 && fd < descriptors && is_synced[fd] && fdatasync(fd) < 0 ? -1 : written;
}

ssize_t pwrite64(int fd, const void *bytes, size_t size, off64_t offset) {
  return sync_after(fd, syscall(SYS_pwrite64, fd, bytes, size, offset));
}

ssize_t pwritev64(int fd, const struct iovec *parts, int count, off64_t offset) {
  return sync_after(fd, syscall(SYS_pwritev, fd, parts, count, offset, 0L));
}
