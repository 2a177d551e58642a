/** Sends a request across a link from any node: over its own connection, or through the node that has one. */

import * as v from 'valibot';
import { ignoring } from '../../../base/catching.ts';
import { isQuorateError, QuorateError, stopped } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Fill } from '../../../base/reporting/caps.ts';
import type { Channel } from '../../../p2p/network.ts';
import { isExpected } from '../../../protocols/store/store.ts';
import type { Replies } from '../session/responder.ts';
import type { LinkSession } from '../session/session.ts';
import { type Heard, heardSchema } from '../wire/crew-news.ts';
import type { LinkCallOptions, LinkRequest, Links } from '../wire/links.ts';
import { type ChunkRoutes, LinkChunks } from './link-chunks.ts';
import { Relay } from './relay.ts';
import { checkReply } from './requests.ts';
import type { SideParts } from './side.ts';

export interface Routes extends ChunkRoutes {
  /** Returns this node's connection to a peer. */
  sessionOf(peer: string, device?: string): LinkSession | undefined;
  holderOf(peer: string): NodeId | undefined;
  /** Rereads the stored connections. Another node may relay a request before this one has read its admission. */
  refresh?(): Promise<void>;
  /** Returns a sentence on why a peer has no connection. */
  whyDown(peer: string): string;
  /** Returns how many messages wait at each peer that is connected to this node, by its last report. */
  backlogs?(): readonly (readonly [peer: string, backlog: number])[];
  /** Returns what the members of crews have told this node. */
  crewReports?(): readonly Heard[];
}

const preloaded = v.tuple([v.string(), v.instance(Uint8Array)]);
const forwarded = v.tuple([v.string(), v.string(), v.unknown(), v.boolean()]);
const backlogsReply = v.array(v.tuple([v.string(), v.number()]));

export class LinkRouter implements Pick<Links, 'ask' | 'follow' | 'preload'> {
  readonly chunks: LinkChunks;
  readonly #self: NodeId;
  readonly #routes: Routes;
  readonly #relay: Relay;
  #hasStopped = false;

  constructor(parts: SideParts, routes: Routes) {
    this.#self = parts.entries.self;
    this.#routes = routes;
    this.#relay = new Relay(parts, (name, input, signal) => this.#serveNode(name, input, signal));
    this.chunks = new LinkChunks(parts, this.#relay, routes);
  }

  readonly ask: Links['ask'] = async (peer, request, input, options) => {
    for await (const reply of this.follow(peer, request, input, options)) return reply;
    return checkReply(request, undefined);
  };

  async *follow<Input, Reply>(
    peer: string,
    request: LinkRequest<Input, Reply>,
    input: Input,
    { signal, inOrder = false, maxReplyBytes, device }: LinkCallOptions = {},
  ): AsyncIterable<Reply> {
    try {
      const replies =
        this.#routes.sessionOf(peer, device)?.follow(request.name, input, { signal, inOrder, maxReplyBytes }) ??
        (await this.#relayTo(peer, signal)).follow('forward', [peer, request.name, input, inOrder], {
          signal,
          inOrder,
        });
      for await (const reply of replies) yield checkReply(request, reply);
    } catch (error) {
      this.#fail(peer, error, signal);
    }
  }

  readonly preload: Links['preload'] = async (peer, value, { signal } = {}) => {
    try {
      const own = this.#routes.sessionOf(peer);
      if (own !== undefined) return await own.preload(value, signal);
      const holder = await this.#relayTo(peer, signal);
      return (await holder.ask('preload', [peer, value], { signal })) === true;
    } catch (error) {
      return this.#fail(peer, error, signal);
    }
  };

  fill(): Fill {
    return this.chunks.cache.fill;
  }

  #fail(peer: string, error: unknown, signal: AbortSignal | undefined): never {
    signal?.throwIfAborted();
    if (this.#hasStopped) throw stopped();
    if (!isQuorateError(error, 'STOPPED')) throw error;
    // Callers would take `STOPPED` to mean that their own mesh has stopped.
    const text = `A node of the link to '${peer}' has stopped, and the request may have taken effect.`;
    throw new QuorateError('UNKNOWN_OUTCOME', text, { link: peer });
  }

  async backlogsAt(node: NodeId, signal: AbortSignal): Promise<readonly (readonly [string, number])[]> {
    if (node === this.#self) return this.#routes.backlogs?.() ?? [];
    const session = await this.#relay.sessionWith(node, signal);
    return v.parse(backlogsReply, await session.ask('backlogs', undefined, { signal }));
  }

  async crewReportsAt(node: NodeId, signal: AbortSignal): Promise<readonly Heard[]> {
    if (node === this.#self) return this.#routes.crewReports?.() ?? [];
    const session = await this.#relay.sessionWith(node, signal);
    return v.parse(v.array(heardSchema), await session.ask('crews', undefined, { signal }));
  }

  accept(channel: Channel): void {
    this.#relay.accept(channel);
  }

  stop(): Promise<void> {
    this.#hasStopped = true;
    this.#relay.stop();
    return this.chunks.cache.stop();
  }

  #relayTo(peer: string, signal: AbortSignal | undefined): Promise<LinkSession> {
    const holder = this.#routes.holderOf(peer);
    if (holder === undefined || holder === this.#self) throw this.#notDelivered(peer);
    return this.#relay.sessionWith(holder, signal);
  }

  #serveNode(name: string, input: unknown, signal: AbortSignal): Replies | undefined {
    if (name === 'backlogs') return this.backlogsAt(this.#self, signal);
    if (name === 'crews') return this.crewReportsAt(this.#self, signal);
    if (name === 'partials') return this.chunks.serveKeys(input);
    if (name === 'chunks') return this.chunks.serve(input);
    if (name === 'preload') {
      const [peer, value] = v.parse(preloaded, input);
      return this.#heldSession(peer).then((session) => session.preload(value, signal));
    }
    return name === 'forward' ? this.#forward(v.parse(forwarded, input), signal) : undefined;
  }

  async *#forward(
    [peer, name, input, inOrder]: v.InferOutput<typeof forwarded>,
    signal: AbortSignal,
  ): AsyncIterable<unknown> {
    yield* (await this.#heldSession(peer)).follow(name, input, { signal, inOrder });
  }

  async #heldSession(peer: string): Promise<LinkSession> {
    if (this.#routes.sessionOf(peer) === undefined) await this.#routes.refresh?.().catch(ignoring(isExpected));
    const session = this.#routes.sessionOf(peer);
    if (session === undefined) throw this.#notDelivered(peer);
    return session;
  }

  #notDelivered(peer: string): QuorateError {
    const text = `${this.#routes.whyDown(peer)} Nothing was sent. Try again later, or send a message, which waits for the link.`;
    return new QuorateError('NOT_DELIVERED', text, { reason: 'link-down', link: peer });
  }
}
