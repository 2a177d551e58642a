/**
 * Light sites, thousands in one process. Each has a TCP connection, runs a site's own code for Noise, the handshake and
 * the session, mirrors the prices, and has a channel in each direction. It keeps its state in memory, and has no agents.
 */

import assert from 'node:assert/strict';
import { setTimeout as delay } from 'node:timers/promises';
import { ignoring } from '../../src/base/catching.ts';
import { encodeValue } from '../../src/base/encoding/codec.ts';
import { QuorateError } from '../../src/base/errors.ts';
import { pooledRng, realClock } from '../../src/base/runtime/clock.ts';
import type { Runtime } from '../../src/base/runtime/runtime.ts';
import { version } from '../../src/base/version.ts';
import {
  type Delivery,
  deliverRequest,
  type Receipt,
  type WireBatch,
  type WireMessage,
} from '../../src/features/links/mail/wire.ts';
import { changesRequest, differenceRequest, headsRequest } from '../../src/features/links/mirrors/protocol.ts';
import { offerOf } from '../../src/features/links/node/peer.ts';
import { checkInput, checkReply, newTerms, probe } from '../../src/features/links/node/requests.ts';
import { dialBackoff } from '../../src/features/links/node/site/dialer.ts';
import {
  type Credential,
  connect,
  credentialsOf,
  type HandshakeParts,
} from '../../src/features/links/node/site/handshake.ts';
import { LinkProblem } from '../../src/features/links/node/site/problems.ts';
import type { LinkSession } from '../../src/features/links/session/session.ts';
import type { Uplink } from '../../src/features/links/validator/rows.ts';
import { decodeInvitation, type Invitation } from '../../src/features/links/wire/invitation.ts';
import type { LinkRequest } from '../../src/features/links/wire/links.ts';
import { beginning } from '../../src/features/messages/channels/history.ts';
import { Libp2pLinkTransport } from '../../src/p2p/link/libp2p-transport.ts';
import { decodeStored } from '../../src/protocols/store/store.ts';
import { serve } from './serve.ts';

const runtime: Runtime = { clock: realClock, rng: pooledRng(), onError: (error) => assert.ifError(error) };
const transport = new Libp2pLinkTransport(runtime);

class StandIn {
  readonly #invitation: Invitation & { readonly name: string };
  readonly #address: string;
  readonly #received = new Map<Delivery['lane'], Receipt['cursor']>();
  #row: Uplink | undefined;
  #session: LinkSession | undefined;
  #head = 0;
  #price: number | undefined;
  #sold = 1;
  #sending = Promise.resolve();

  constructor(invitation: string, address: string) {
    const decoded = decodeInvitation(invitation);
    assert(decoded.name !== undefined);
    this.#invitation = { ...decoded, name: decoded.name };
    this.#address = address;
    void this.#run();
  }

  isCurrent(price: number): boolean {
    return (
      this.#session?.isOpen === true && this.#price === price && this.#received.get('calls')?.number === this.#sold
    );
  }

  sell(): Promise<void> {
    this.#sold += 1;
    return this.#sendSoon();
  }

  async #run(): Promise<never> {
    const backoff = dialBackoff(runtime.rng);
    for (;;) {
      this.#session = await this.#connect().catch(ignoring(LinkProblem));
      if (this.#session !== undefined) {
        backoff.reset();
        await Promise.all([this.#sendSoon(), this.#mirror(this.#session).catch(this.#onFailed)]);
      }
      await delay(backoff.next());
    }
  }

  /** A real site would repeat only the request. Connecting again is simpler, and costs the hub more. */
  readonly #onFailed = (error: unknown): void => {
    if (!(error instanceof QuorateError)) throw error;
    if (this.#session?.isOpen) console.error(`${this.#invitation.name}: ${error.message}`);
    this.#session?.close();
  };

  async #connect(): Promise<LinkSession> {
    const parts: HandshakeParts = {
      ...runtime,
      name: this.#invitation.name,
      offer: offerOf(undefined, { hasRoot: false }),
      version,
      transport: {
        dial: (_, signal) => transport.dial(this.#address, signal),
        dialThrough: () => assert.fail('A stand-in has no neighbours.'),
      },
      stored: {
        update: async (change) => {
          this.#row = change(this.#row);
          return this.#row;
        },
      },
      describe: async () => ({ backlog: 0, kinds: ['till'] }),
      handle: async (name, input) => this.#answer(name, input),
    };
    const credential = credentialsOf(this.#invitation, this.#row)[0] as Credential;
    return (await connect(parts, credential, new AbortController().signal)).session;
  }

  #answer(request: string, input: unknown): unknown {
    if (request === newTerms.name) return undefined;
    if (request === probe.name) return { isOwn: true };
    assert.equal(request, deliverRequest.name);
    const { lane, batch } = checkInput(deliverRequest, input);
    if (batch !== undefined) this.#received.set(lane, batch.end);
    return { origin: this.#invitation.name, cursor: this.#received.get(lane) } satisfies Receipt;
  }

  async #mirror(session: LinkSession): Promise<void> {
    for await (const listing of session.follow(headsRequest.name, { digest: 0 })) {
      for (const [, name, head] of checkReply(headsRequest, listing).heads) {
        if (head === this.#head) continue;
        const { changes } =
          this.#head === 0
            ? await ask(session, differenceRequest, { name, fingerprints: [] })
            : await ask(session, changesRequest, { name, cursor: this.#head });
        for (const [, value] of changes) this.#price = value && decodeStored<number>(value);
        this.#head = head;
      }
    }
  }

  #sendSoon(): Promise<void> {
    this.#sending = this.#sending.then(() => this.#session && this.#send(this.#session)).catch(this.#onFailed);
    return this.#sending;
  }

  /** Asks for the hub's cursor, and sends the sales that come after it. */
  async #send(session: LinkSession): Promise<void> {
    const { name } = this.#invitation;
    const channel = { from: name, origin: name, to: '', lane: 'calls' } as const;
    const { origin: expected } = await ask(session, deliverRequest, channel);
    let { cursor } = await ask(session, deliverRequest, { ...channel, expected });
    while ((cursor?.number ?? 0) < this.#sold) {
      ({ cursor } = await ask(session, deliverRequest, { ...channel, expected, batch: saleAfter(cursor, name) }));
      assert.equal(cursor?.refused, undefined);
    }
  }
}

async function ask<Input, Reply>(
  session: LinkSession,
  request: LinkRequest<Input, Reply>,
  input: NoInfer<Input>,
): Promise<Reply> {
  return checkReply(request, await session.ask(request.name, input));
}

function saleAfter(cursor: Receipt['cursor'], shop: string): WireBatch {
  const after = cursor ?? beginning;
  const number = after.number + 1;
  const sale: WireMessage = {
    kind: 'call',
    id: `ledger/all/count:${number}`,
    agent: 'ledger/all',
    method: 'count',
    input: encodeValue(shop),
    run: `till/${shop}/sell:${number}`,
    sender: `till/${shop}`,
  };
  const end = { epoch: 1, number, date: Date.now(), digest: number.toString(16).padStart(32, '0') };
  return { after, end, rows: [[number, sale]], values: [] };
}

const sites: StandIn[] = [];
const functions = {
  add(invitations: readonly string[], addresses: readonly string[]): void {
    sites.push(...invitations.map((invitation, index) => new StandIn(invitation, addresses[index] as string)));
  },
  sell: (turn: number) => sites[turn % sites.length]?.sell(),
  areCurrent: (price: number) => sites.every((site) => site.isCurrent(price)),
};
export type StandInFunctions = typeof functions;
serve(functions);
