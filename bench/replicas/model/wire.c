/*
 * wire MS DEVICE
 *
 * Creates a network device, and prints a line. Each packet that is sent into the device comes back after MS, with its
 * two addresses exchanged. So a connection to the far address reaches a server at the near one, with a delay each way.
 */
#define _GNU_SOURCE
#include "delay.h"
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <netinet/ip.h>
#include <signal.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

static struct packet {
  ssize_t size;
  union {
    struct iphdr header;
    char bytes[9000]; /* The device's MTU. */
  };
} packets[slots];

static bool take_packet(int device, int slot) {
  struct packet *packet = &packets[slot];
  packet->size = read(device, packet->bytes, sizeof packet->bytes);
  if (packet->size < 0) fail("reading a packet");
  if (packet->header.version != 4) return false;
  /* Checksums are sums, so they stay right. */
  uint32_t sender = packet->header.saddr;
  packet->header.saddr = packet->header.daddr;
  packet->header.daddr = sender;
  return true;
}

static void return_packet(int device, int slot) {
  if (write(device, packets[slot].bytes, packets[slot].size) < 0) fail("writing a packet");
}

int main(int count, char **words) {
  if (count != 3) return fputs("Usage: wire MS DEVICE\n", stderr), 2;
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  struct ifreq request = {.ifr_flags = IFF_TUN | IFF_NO_PI};
  strncpy(request.ifr_name, words[2], IFNAMSIZ - 1);
  int device = open("/dev/net/tun", O_RDWR);
  if (device < 0 || ioctl(device, TUNSETIFF, &request) < 0) fail("/dev/net/tun");
  puts("ready");
  fflush(stdout);
  delay_arrivals(device, atof(words[1]), take_packet, return_packet);
}
