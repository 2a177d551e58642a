/*
 * disk MS COUNTER PROGRAM [ARGUMENT...]
 *
 * Becomes PROGRAM. Each of its syncs takes MS, skips the real disk, and adds one to the 64-bit number in the file
 * COUNTER. Seccomp catches the syncs, because no library can be preloaded into Restate, which is linked statically.
 */
#define _GNU_SOURCE
#include "delay.h"
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <signal.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

static uint64_t waiting[slots], *counter;

static bool take_sync(int listener, int slot) {
  struct seccomp_notif sync = {0};
  if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &sync) < 0) {
    if (errno != ENOENT && errno != EINTR) fail("receiving a sync");
    return false;
  }
  waiting[slot] = sync.id;
  __atomic_fetch_add(counter, 1, __ATOMIC_RELAXED);
  return true;
}

static void end_sync(int listener, int slot) {
  struct seccomp_notif_resp success = {.id = waiting[slot]};
  /* ENOENT: a signal has interrupted the sync. */
  if (ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &success) < 0 && errno != ENOENT) fail("ending a sync");
}

static int catch_syncs(void) {
  struct sock_filter rules[] = {
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
      BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_fsync, 2, 0),
      BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_fdatasync, 1, 0),
      BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW),
      BPF_STMT(BPF_RET, SECCOMP_RET_USER_NOTIF),
  };
  struct sock_fprog filter = {sizeof rules / sizeof *rules, rules};
  prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
  int listener = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_NEW_LISTENER, &filter);
  if (listener < 0) fail("seccomp");
  return listener;
}

int main(int count, char **words) {
  if (count < 4) return fputs("Usage: disk MS COUNTER PROGRAM [ARGUMENT...]\n", stderr), 2;
  counter = mmap(NULL, sizeof *counter, PROT_READ | PROT_WRITE, MAP_SHARED, open(words[2], O_RDWR | O_CLOEXEC), 0);
  if (counter == MAP_FAILED) fail(words[2]);
  int listener = catch_syncs();
  pid_t program = getpid(), child = fork();
  if (child < 0) fail("fork");
  if (child > 0) {
    execvp(words[3], words + 3);
    fail(words[3]);
  }
  /* The child is the disk, so its processor time is not the program's. It ends with the program, not before. */
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  signal(SIGINT, SIG_IGN);
  signal(SIGTERM, SIG_IGN);
  signal(SIGHUP, SIG_IGN);
  for (int inherited = 3; inherited < listener; inherited++) close(inherited);
  if (getppid() == program) delay_arrivals(listener, atof(words[1]), take_sync, end_sync);
}
