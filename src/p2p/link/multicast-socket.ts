/** A beacon on one interface. `multicast-dns` sends on only one, so each has a socket of its own. */
import { createSocket, type RemoteInfo } from 'node:dgram';
import { BlockList } from 'node:net';
import multicastDns from 'multicast-dns';
import type { Clock, Timer } from '../../base/runtime/clock.ts';
import { systemOf } from '../../base/system.ts';
import { Allowance, Allowances } from '../limits/allowance.ts';
import type { NetworkCounters } from '../network.ts';
import {
  type Announcer,
  announcedIn,
  announcementOf,
  asksFor,
  type ListeningPlace,
  questionOf,
} from './beacon-packets.ts';

const maxDatagramBytes = 1_500;
/** RFC 6762, 6. */
const answerEveryMs = 1_000;
/** Bound to the group, a socket takes no unicast from the system's own responder. Only Linux can send from there. */
const bind = systemOf().name === 'linux' ? '224.0.0.251' : '0.0.0.0';

export interface Attachment extends ListeningPlace {
  readonly prefixLength: number;
}

interface SocketParts {
  readonly clock: Clock;
  readonly counters: NetworkCounters;
  readonly self: Announcer;
  onHeard(name: string, address: string): void;
  /** Called without an error for each packet that has left. */
  onOutcome(error: Error | undefined): void;
}

export class MulticastSocket {
  readonly #parts: SocketParts;
  readonly #place: Attachment;
  readonly #dns: multicastDns.MulticastDNS;
  readonly #subnet = new BlockList();
  readonly #packets: Allowance;
  readonly #packetsBySource: Allowances<string>;
  readonly #bound = Promise.withResolvers<void>();
  #isClosed = false;
  #nextAnswerAt = 0;
  #answering: Timer | undefined;

  constructor(place: Attachment, parts: SocketParts) {
    this.#parts = parts;
    this.#place = place;
    this.#subnet.addSubnet(place.host, place.prefixLength);
    this.#packets = new Allowance(parts.clock, 256, 1_024);
    this.#packetsBySource = new Allowances(parts.clock, 16, 128);
    const socket = createSocket({ type: 'udp4', reuseAddr: true });
    this.#dns = multicastDns({ socket, bind, interface: place.host });
    // The library would decode every packet, of any size and from anywhere.
    const [decode] = socket.listeners('message');
    socket.removeAllListeners('message').on('message', (packet, from) => {
      if (this.#isClosed || !this.#admits(packet, from)) return;
      parts.counters.bytesReceived += packet.length;
      decode?.(packet, from);
    });
    this.#dns.on('ready', this.#bound.resolve);
    this.#dns.on('error', parts.onOutcome).on('warning', (error) => {
      // The other warnings are about packets that cannot be decoded.
      if ('syscall' in error) parts.onOutcome(error);
    });
    this.#dns.on('query', (packet) => {
      if (asksFor(parts.self, packet)) this.#answer();
    });
    this.#dns.on('response', (packet, from) => {
      const other = announcedIn(parts.self, packet, from.address);
      if (other !== undefined) parts.onHeard(other.name, other.address);
    });
  }

  announce(): void {
    this.#send(() => this.#dns.respond(announcementOf(this.#parts.self, this.#place), this.#onSent));
  }

  search(): void {
    this.announce();
    this.#send(() => this.#dns.query(questionOf(this.#parts.self), this.#onSent));
  }

  close(): void {
    this.#isClosed = true;
    this.#answering?.cancel();
    // The library goes on using its socket after it has emitted a warning.
    queueMicrotask(() => this.#dns.destroy());
  }

  /** A socket that could not choose its interface would send on the default one. It has been closed by then. */
  #send(send: () => void): void {
    void this.#bound.promise.then(() => this.#isClosed || send());
  }

  /** A socket also receives the packets of other interfaces. Only their source tells them apart (RFC 6762, 11). */
  #admits(packet: Buffer, { address }: RemoteInfo): boolean {
    if (packet.length > maxDatagramBytes || !packet.includes(this.#parts.self.group)) return false;
    return this.#subnet.check(address) && this.#packetsBySource.of(address).allows() && this.#packets.allows();
  }

  /** Questions that come too soon share one later answer. */
  #answer(): void {
    const { clock } = this.#parts;
    this.#answering ??= clock.after(Math.max(0, this.#nextAnswerAt - clock.now()), () => {
      this.#answering = undefined;
      this.#nextAnswerAt = clock.now() + answerEveryMs;
      this.announce();
    });
  }

  readonly #onSent = (error?: Error | null, bytes = 0): void => {
    if (!error) this.#parts.counters.bytesSent += bytes;
    this.#parts.onOutcome(error ?? undefined);
  };
}
