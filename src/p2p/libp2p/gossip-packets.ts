/**
 * An inbound gossip stream as gossipsub sees it: whole packets, at a limited rate. Gossipsub itself would queue
 * everything that a peer sends, in pieces of any size. Here backpressure holds the rest at the peer.
 */
import type { Stream } from '@libp2p/interface';
import { AbstractStream, type SendResult } from '@libp2p/utils';
import { Uint8ArrayList } from 'uint8arraylist';
import type { Clock } from '../../base/runtime/clock.ts';
import type { Allowance } from '../limits/allowance.ts';
import { FrameParser, type FrameViolation, maxHeaderBytes, writeHeader } from './frames.ts';
import { maxPacketBytes } from './gossip-options.ts';
import { readBytes, setReading } from './message-streams.ts';

/**
 * The rate and burst of packets that one peer may send. A large packet counts once per `usualPacketBytes`.
 * This is a few times what a neighbour forwards in a busy mesh. Reading at this rate costs a fifth of a core.
 */
export const packetsPerSecond = 4_000;
export const packetBurst = 8_000;
const usualPacketBytes = 1_024;

export interface PacketPort {
  readonly clock: Clock;
  readonly allowance: Allowance;
  onPacket(): void;
  onViolation(reason: FrameViolation): void;
}

export class PacketStream extends AbstractStream {
  readonly #inner: Stream;
  readonly #port: PacketPort;

  constructor(inner: Stream, port: PacketPort) {
    super({ id: inner.id, protocol: inner.protocol, direction: inner.direction, log: inner.log });
    this.#inner = inner;
    this.#port = port;
    inner.addEventListener('close', ({ error }) => this.onTransportClosed(error));
    const parser = new FrameParser(maxPacketBytes, (packet) => this.#onPacket(packet));
    readBytes(inner, (bytes) => {
      const violation = parser.push(bytes);
      if (violation !== undefined) {
        port.onViolation(violation);
        this.abort(new Error('Not a valid gossip packet.'));
      } else if (port.allowance.left < 0) this.#rest();
    });
  }

  #onPacket(packet: Uint8Array): void {
    const header = new Uint8Array(maxHeaderBytes);
    const length = writeHeader(header, 0, packet.length);
    this.#port.onPacket();
    this.#port.allowance.take(Math.max(1, packet.length / usualPacketBytes));
    this.onData(new Uint8ArrayList(header.subarray(0, length), packet));
  }

  /** Pauses the stream until the allowance has refilled enough for a tenth of a second of packets. */
  #rest(): void {
    const inner = this.#inner;
    if (inner.readStatus !== 'readable') return;
    setReading(inner, 'pause');
    this.#port.clock.after(this.#port.allowance.waitFor(packetsPerSecond / 10), () => setReading(inner, 'resume'));
  }

  sendCloseWrite(): Promise<void> {
    return this.#inner.close();
  }

  sendReset(error: Error): void {
    this.#inner.abort(error);
  }

  sendData(): SendResult {
    throw new Error('unreachable: gossipsub writes only to the streams that it opens');
  }

  // Gossipsub never stops reading.
  async sendCloseRead(): Promise<void> {}
  sendPause(): void {}
  sendResume(): void {}
}
