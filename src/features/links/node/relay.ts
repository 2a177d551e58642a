/** Requests between the nodes of one mesh, with the sessions that links use. So flow control holds from end to end. */
import { whenSettled } from '../../../base/catching.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { Deadline, untilAborted } from '../../../base/runtime/waiting.ts';
import { openTimeoutMs, reach } from '../../../p2p/channels/outbound-channel.ts';
import type { LinkConnection } from '../../../p2p/link/transport.ts';
import type { Channel } from '../../../p2p/network.ts';
import type { RequestHandler } from '../session/responder.ts';
import { LinkSession, type SessionLimits } from '../session/session.ts';
import { relayProtocol, type SideParts } from './side.ts';

/** These limits between nodes are loose, because each link still applies its own. */
const limits: SessionLimits = {
  requestsPerSecond: Number.POSITIVE_INFINITY,
  /**
   * Open requests from one node to all sites that are connected to another. More get `RATE_LIMITED`.
   * @limit Links
   */
  openRequests: 65_536,
  maxBytes: 130 * 2 ** 20,
};

export class Relay {
  readonly #parts: SideParts;
  readonly #handle: RequestHandler;
  readonly #outbound = new Map<NodeId, Promise<LinkSession>>();
  readonly #sessions = new Set<LinkSession>();
  #hasStopped = false;

  constructor(parts: SideParts, handle: RequestHandler) {
    this.#parts = parts;
    this.#handle = handle;
  }

  /** Rejects with `NOT_DELIVERED`. */
  sessionWith(node: NodeId, signal: AbortSignal | undefined): Promise<LinkSession> {
    let opening = this.#outbound.get(node);
    if (opening === undefined) {
      const forget = (): void => void this.#outbound.delete(node);
      opening = this.#open(node);
      this.#outbound.set(node, opening);
      void whenSettled(opening.then(({ closed }) => closed)).then(forget);
    }
    return untilAborted(opening, signal);
  }

  accept(channel: Channel): void {
    this.#sessionOver(channel, false);
  }

  stop(): void {
    this.#hasStopped = true;
    for (const session of this.#sessions) session.close();
  }

  async #open(peer: NodeId): Promise<LinkSession> {
    const { clock, networking, entries } = this.#parts;
    const { network, membership } = networking;
    const ensureConnected = membership.ensureConnected.bind(membership);
    using deadline = new Deadline(clock, openTimeoutMs);
    try {
      const channel = await reach({ peer, protocol: relayProtocol, network, ensureConnected }, deadline.signal);
      return this.#sessionOver(channel, true);
    } catch (cause) {
      const text = `The node ${entries.nameOf(peer)} has this link's connection, and cannot be reached. Nothing was sent. Try again.`;
      throw new QuorateError('NOT_DELIVERED', text, { node: peer }, { cause });
    }
  }

  #sessionOver(channel: Channel, isOutbound: boolean): LinkSession {
    const connection: LinkConnection = {
      // The mesh has authenticated and admitted the other node.
      binding: new Uint8Array(),
      admit() {},
      isOutbound,
      listen: (receiver) => channel.listen(receiver),
      send: (frame) => void channel.send(frame),
      close: () => void channel.close(),
    };
    const session = new LinkSession(connection, this.#parts, this.#handle);
    session.admit(limits);
    this.#sessions.add(session);
    void session.closed.then(() => this.#sessions.delete(session));
    if (this.#hasStopped) session.close();
    return session;
  }
}
