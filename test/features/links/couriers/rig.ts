/** The sender `a`, the receiver `b` and three couriers: their real rows and rules, without nodes, clocks or connections. */
import { createIdentity, type Identity } from '../../../../src/base/identity/identity.ts';
import { seededRng } from '../../../../src/base/runtime/clock.ts';
import { isPending, type Stream } from '../../../../src/features/links/couriers/bag.ts';
import { answerOffer, offer } from '../../../../src/features/links/couriers/exchange.ts';
import { Mailbag } from '../../../../src/features/links/couriers/mailbag.ts';
import { openStream } from '../../../../src/features/links/couriers/opening.ts';
import type { SealedDelivery } from '../../../../src/features/links/mail/sealed-mail.ts';
import type { Delivery } from '../../../../src/features/links/mail/wire.ts';
import type { Courier } from '../../../../src/features/messages/channels/carrier.ts';
import type { Batch, Mark } from '../../../../src/features/messages/channels/commands.ts';
import { seal } from '../../../../src/features/messages/channels/sealer.ts';
import { Group } from '../../messages/channels/rig.ts';

export const names = ['a', 'x', 'y', 'z', 'b'] as const;
export type Name = (typeof names)[number];

const crew = 'crew';
const { signal } = new AbortController();
const clock = { after: (_: number, fire: () => void) => ({ cancel: () => undefined, at: queueMicrotask(fire) }) };

export class Crew {
  readonly rng = seededRng(1);
  readonly groups = Object.fromEntries(names.map((name) => [name, new Group()])) as Record<Name, Group>;
  readonly keys = Object.fromEntries(names.map((name) => [name, this.newKey()])) as Record<Name, Identity>;
  /** Every offer that was ever made, to be repeated at any time, to anybody. */
  readonly offers: unknown[] = [];
  /** Says which messages the receiver refuses. */
  refuses = (_id: number): boolean => false;
  origin = 'origin';
  batchBytes = 16_384;

  newKey(): Identity {
    return createIdentity(this.rng.bytes(32));
  }

  #storeOf(name: Name): never {
    const group = this.groups[name];
    const submit = async (command: object) => ({ ok: true, value: group.send(command) });
    const query = async (asked: object) => ({ ok: true, value: group.ask(asked) });
    return { home: 'a', rng: this.rng, client: { submit, repeat: submit, query, supports: async () => true } } as never;
  }

  #partsOf(self: Name) {
    const parties = {
      self,
      crewOf: () => crew,
      membersOf: () => names,
      keyOf: (_: string, party: string) => this.keys[party as Name]?.id,
      identity: async (key: string) => (key === this.keys[self].id ? this.keys[self] : undefined),
    };
    const links = { isUp: () => false, peer: () => ({}) };
    return { parties, links, bag: new Mailbag(this.#storeOf(self), parties), clock, onArrival() {} };
  }

  async streamsAt(name: Name): Promise<Stream[]> {
    return (await this.#partsOf(name).bag.changes(crew, 0, signal)).map(({ stream }) => stream);
  }

  /** Does what a forwarder does without a connection, or after one. */
  seal(isConnected = false): Promise<void> {
    const { bag } = this.#partsOf('a');
    const ends = { crew, from: 'a', to: 'b', id: 'calls', fromKey: this.keys.a.id, toKey: this.keys.b.id };
    const courier: Courier = {
      batchBytes: this.batchBytes,
      read: async () => {
        const { answer, ...known } = await bag.readOwn(ends, signal);
        return { ...known, receipt: answer && { version: answer.version, ...answer.receipt } };
      },
      hand: ({ version, origin: expected, run, batch, marks }) => {
        const { after, end, envelopes } = batch;
        const rows = envelopes.map((envelope): [number, unknown] => [envelope.number as number, envelope]);
        const channel = { from: 'a', origin: 'a', to: 'b', expected, lane: 'calls' } as const;
        const content: SealedDelivery = {
          version,
          marks,
          delivery: { ...channel, batch: { after, end, rows, values: [] } },
        };
        return bag.putOwn(ends, run, content, signal);
      },
    };
    return seal({ store: this.#storeOf('a'), signal }, ['b', 'calls'], courier, isConnected);
  }

  answer(name: Name, offered: unknown) {
    return answerOffer(this.#partsOf(name) as never, offered as never, { peer: { name: 'x' }, signal } as never);
  }

  /** One offers to another, until the connection breaks after `requests`. */
  async meet(from: Name, to: Name, requests = Number.POSITIVE_INFINITY): Promise<void> {
    let left = requests;
    const ask = async (_peer: string, _request: unknown, offered: { streams: unknown[] }) => {
      this.offers.push(offered);
      return left-- > 0 ? this.answer(to, offered) : offered.streams.map(() => 'later');
    };
    await offer(
      { ...this.#partsOf(from), links: { ask } } as never,
      { peer: to, crew },
      await this.streamsAt(from),
      signal,
    );
  }

  async open(): Promise<void> {
    const parts = this.#partsOf('b');
    const receive = async ({ expected, batch }: Delivery) => {
      const { origin } = this;
      if (expected !== origin) return { origin };
      if (batch === undefined)
        return { origin, cursor: this.groups.b.ask({ kind: 'channels.cursor', source: ['a', 'calls', 'origin'] }) };
      return {
        origin,
        cursor: this.deliver({
          after: batch.after,
          end: batch.end,
          envelopes: batch.rows.map(([, one]) => one),
        } as Batch),
      };
    };
    for (const stream of await this.streamsAt('b'))
      if (isPending(stream) && parts.bag.isCurrent(crew, stream))
        await openStream({ ...parts, receive } as never, crew, stream, signal);
  }

  /** Stands for the border. */
  deliver({ envelopes, end, ...batch }: Batch): Mark {
    const reasonOf = ({ withheld, message }: Batch['envelopes'][number]) =>
      withheld ?? (this.refuses((message as { id: number }).id) ? ('not-granted' as const) : undefined);
    const refused = envelopes.flatMap((one) => (reasonOf(one) ? [[one.number, reasonOf(one)]] : []));
    const taken = envelopes.filter((one) => !reasonOf(one));
    return this.groups.b.deliver({
      ...batch,
      end: { ...end, ...(refused.length > 0 && { refused }) } as Mark,
      envelopes: taken,
    });
  }

  /** Does what a forwarder does over a connection, which may break before the reply. */
  connect(isAcknowledged: boolean): undefined {
    const { a } = this.groups;
    const { state } = a;
    if (state === undefined) return;
    const { channel, version } = state;
    const { origin } = this;
    if ((state.origin ?? origin) !== origin)
      return void a.send({ kind: 'channels.replace', channel, version, from: 'a', origin });
    const cursor = a
      .batches(state, 3)
      .map((batch) => this.deliver(batch))
      .at(-1);
    if (isAcknowledged) a.send({ kind: 'channels.acknowledge', channel, version, from: 'a', origin, cursor });
  }

  /** Carries everything there and back through all couriers, none of which ever meets both ends. */
  async roundTrip(): Promise<void> {
    await this.seal();
    for (let at = 1; at < names.length; at++) await this.meet(names[at - 1] as Name, names[at] as Name);
    await this.open();
    for (let at = names.length - 1; at > 0; at--) await this.meet(names[at] as Name, names[at - 1] as Name);
    await this.seal();
  }
}
