/* Holds back whatever arrives on a descriptor for a fixed time. The delays of several arrivals overlap. */
#include <errno.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <time.h>

enum { slots = 4096 };

static const long second = 1000000000;

static void fail(const char *what) {
  perror(what);
  exit(1);
}

static long now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec * second + time.tv_nsec;
}

/* `take` reads one arrival into a slot, or returns false to drop it. Returns when the descriptor hangs up. */
static void delay_arrivals(int fd, double ms, bool take(int fd, int slot), void release(int fd, int slot)) {
  static long due[slots];
  unsigned long taken = 0, released = 0;
  prctl(PR_SET_TIMERSLACK, 1); /* By default, a timer may be 50 microseconds late. */
  for (;;) {
    while (released < taken && due[released % slots] <= now()) release(fd, released++ % slots);
    long left = released < taken ? due[released % slots] - now() : second;
    if (left < 0) left = 0;
    struct pollfd input = {.fd = fd, .events = taken - released < slots ? POLLIN : 0};
    int ready = ppoll(&input, 1, &(struct timespec){left / second, left % second}, NULL);
    if (ready < 0 && errno != EINTR) fail("ppoll");
    if (ready <= 0) continue;
    if (!(input.revents & POLLIN)) return;
    if (take(fd, taken % slots)) due[taken++ % slots] = now() + (long)(ms * 1e6);
  }
}
