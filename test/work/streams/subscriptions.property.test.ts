/** The two sides of subscriptions, each in a machine of its own. The test is their hosts and their channels. */
import * as fc from 'fast-check';
import * as v from 'valibot';
import { expect, it } from 'vitest';
import { StatesReducer } from '../../../src/agents/shared/states/reducer.ts';
import { encodeValue } from '../../../src/base/encoding/codec.ts';
import type { Value } from '../../../src/base/value.ts';
import { createJournal } from '../../../src/features/journal.ts';
import { messagesService } from '../../../src/features/messages/service.ts';
import { done, type RowReducer } from '../../../src/protocols/store/declare.ts';
import { CoordinationMachine } from '../../../src/protocols/store/machine/machine.ts';
import { portionItems } from '../../../src/work/streams/answering.ts';
import { StreamsReducer } from '../../../src/work/streams/reducer.ts';
import { decoded } from '../../../src/work/workflows/failures.ts';
import { runs } from '../../simulation/seeds.ts';
import { day, Journals, nodes, type Owned } from '../workflows/journal/journals.ts';

const topic = 'news';
const agent = 'reader/ada';
const posting = v.object({ kind: v.string(), message: v.unknown() });

class Group extends Journals {
  /** The messages for the other group that have not arrived. */
  readonly posted: unknown[];
  /** The messages that have arrived, and the items whose calls have ended. */
  readonly received: unknown[] = [];
  readonly seen: number[] = [];
  /** The items that the topic has. */
  items: number[] = [];
  #commands = 0;

  constructor(quotaBytes?: number) {
    const posted: unknown[] = [];
    const channels: RowReducer<v.InferOutput<typeof posting>> = {
      name: 'channels',
      commands: posting,
      queries: v.never(),
      quotaClassOf: () => 'end',
      apply: ({ message }) => done(posted.push(message)),
      query: () => done(),
    };
    const reducers = [createJournal(), new StatesReducer(messagesService.agentRows), new StreamsReducer(), channels];
    super(new CoordinationMachine(reducers, undefined, { quotaBytes }));
    this.posted = posted;
  }

  do(command: object): Value {
    const answer = this.say(0, command as Value);
    expect(answer).toHaveLength(1);
    return answer[0];
  }

  publish(items: readonly number[], encode: (item: number) => Uint8Array = encodeValue, terms = {}): void {
    const parts = [{ name: topic, items: items.map((item) => encode(item)), ...terms }];
    this.do({ kind: 'streams.append', epoch: 1, number: ++this.#commands, awaited: [], parts });
    this.items.push(...items);
  }

  receive(home: string, messages: readonly unknown[]): void {
    for (const message of messages) this.do({ kind: 'journal.receive', home, messages: [message] });
    this.received.push(...messages);
  }

  subscribe(): void {
    const take = { kind: 'states.take', turn: [1, 1], attempt: 1, id: agent, of: 'reader', mode: 'create' };
    const { token } = this.do(take) as { token: number };
    const input = encodeValue(0);
    this.do({ kind: 'journal.start', id: 'first', workflow: 'reader.follow', input, agent: [agent, token, 1] });
    this.finish(1, true);
  }

  /** Ends up to `count` calls. Returns whether there were so many. */
  finish(count: number, subscribes = false): boolean {
    const sends = [{ kind: 'subscribe', topic, method: 'take', from: 'start', route: { from: 'shop', to: '' } }];
    for (let left = count; left > 0; left--) {
      const [run] = this.all<Owned>({ kind: 'journal.owned', node: nodes[0], agent: true }, 'runs');
      if (run === undefined) return false;
      const [id, , , token] = run;
      const [started] = this.all<Uint8Array[]>({ kind: 'journal.read', id }, 'entries');
      this.seen.push(decoded(started?.[5]) as number);
      const entries = [{ kind: 'ended', name: 'done', ...(subscribes && { sends }) }];
      this.do({ kind: 'journal.append', id, token, entries });
      // Only the cursor may prevent a repeat.
      this.do({ kind: 'journal.delete', id });
    }
    return true;
  }
}

/** A group with its history, from which an earlier state can be made again. */
class Side {
  group = new Group();
  readonly #history: ((group: Group) => void)[] = [];

  act(time: number, work: (group: Group) => void): void {
    const step = (group: Group): void => {
      group.catchUp(time - group.time);
      work(group);
      group.catchUp();
    };
    this.#history.push(step);
    step(this.group);
  }

  /** Undoes the last steps but the first. Returns the messages that a channel would then send again. */
  restore(steps: number): unknown[] {
    const { received } = this.group;
    this.#history.splice(Math.max(1, this.#history.length - steps));
    this.group = new Group();
    for (const step of this.#history) step(this.group);
    return received.slice(this.group.received.length);
  }
}

const often = ['publish', 'ask', 'answer', 'finish'] as const;
const verbs = [...often, ...often, ...often, 'again', 'delete', 'restoreOffice', 'restoreShop'] as const;
const scripts = fc.array(fc.tuple(fc.constantFrom(...verbs), fc.constantFrom(1, 2, 3, 5, 35)), {
  maxLength: 40,
  size: 'max',
});

it('each item runs once and in order, through repeats, deletions of the topic and restores of either side', async () => {
  const property = fc.property(scripts, (script) => {
    const office = new Side();
    const shop = new Side();
    let time = 1_000;
    let last = 0;
    /** What the topic had when each item was published. */
    const topicAt = new Map<number, readonly number[]>();
    const carry = (from: Side, to: Side, messages: unknown[]): void =>
      to.act(++time, (group) => group.receive(from === office ? 'shop' : '', messages));
    const act: Record<(typeof verbs)[number], (count: number) => void> = {
      publish(count) {
        const items = Array.from({ length: count }, () => ++last);
        office.act(++time, (group) => group.publish(items));
        for (const item of items) topicAt.set(item, [...office.group.items]);
      },
      ask: (count) => carry(shop, office, shop.group.posted.splice(0, count)),
      answer: (count) => carry(office, shop, office.group.posted.splice(0, count)),
      finish: (count) => shop.act(++time, (group) => group.finish(count)),
      again: () => shop.act(++time, (group) => group.finish(1, true)),
      delete: () =>
        office.act(++time, (group) => {
          group.do({ kind: 'streams.delete', name: topic });
          group.items = [];
        }),
      // A restored side also sends again all that it had ever posted.
      restoreOffice: (count) => carry(shop, office, office.restore(count)),
      restoreShop: (count) => carry(office, shop, shop.restore(count)),
    };
    shop.act(time, (group) => group.subscribe());
    const isRestored = script.some(([verb]) => verb.startsWith('restore'));
    for (const [verb, count] of script) {
      act[verb](count);
      if (!isRestored) expect(shop.group.list({ open: true }).length).toBeLessThanOrEqual(portionItems);
    }
    act.publish(1);
    do for (const verb of ['ask', 'answer', 'finish'] as const) act[verb](Number.POSITIVE_INFINITY);
    while (shop.group.posted.length > 0);
    const { seen } = shop.group;
    expect(seen).toEqual([...new Set(seen)].sort((a, b) => a - b));
    // A restore can undo a deletion. If a later item has run meanwhile, the deleted ones could only run out of order.
    const isOvertaken = (item: number) => seen.some((later) => later > item && !topicAt.get(later)?.includes(item));
    expect(office.group.items.filter((item) => !seen.includes(item) && !isOvertaken(item))).toEqual([]);

    shop.act(++time, (group) => group.do({ kind: 'states.delete', id: agent }));
    act.ask(1);
    const keys = [...office.group.keys(), ...shop.group.keys()];
    expect(keys.filter((key) => /^\w+\.(subscri|place )/.test(key))).toEqual([]);
  });
  await fc.assert(property, { numRuns: runs(200) });
});

it('a restore that brings back a deleted agent brings back its subscription', () => {
  const office = new Group();
  const shop = new Side();
  shop.act(1_000, (group) => group.subscribe());
  shop.act(1_001, (group) => group.do({ kind: 'states.delete', id: agent }));
  office.receive('', shop.group.posted);
  office.publish([1]);
  shop.restore(1);
  shop.group.posted.length = 0;
  shop.act(1_002, ({ machine }) => machine.skipTo(1_000_000));
  office.receive('', shop.group.posted);
  office.catchUp();
  shop.group.receive('shop', office.posted);
  shop.group.finish(1);
  expect(shop.group.seen).toEqual([0, 1]);
});

const askOf = (token: number) => ({
  kind: 'ask',
  topic,
  agent: `reader/${token}`,
  token,
  home: 'shop',
  method: 'take',
});
const upTo = (count: number): number[] => Array.from({ length: count }, (_, at) => at);

it('an append leaves 1,000 subscribers to several batches', () => {
  const office = new Group();
  office.receive('', upTo(1_000).map(askOf));
  office.publish([1]);
  expect(office.posted.length).toBeLessThan(1_000);
  expect(office.catchUp()).toBeGreaterThan(1);
  expect(office.posted).toHaveLength(2_000);
});

it('a backlog of 100,000 items stays in the topic, for as long as a subscriber lacks it', () => {
  const office = new Group();
  const kept = () => office.ask({ kind: 'streams.info', name: topic });
  office.receive('', [askOf(1)]);
  for (const _ of upTo(100)) office.publish(upTo(1_000));
  office.catchUp(60 * day);
  expect(office.posted).toHaveLength(portionItems + 1);
  expect(kept()).toMatchObject({ items: 100_000 });
  office.receive('', [{ kind: 'leave', topic, agent: 'reader/1', token: 1 }]);
  office.catchUp(day);
  expect(kept()).toMatchObject({ items: 0 });
  expect(office.ask({ kind: 'streams.gap' })).toBeUndefined();
});

it('an absent subscriber loses nothing when space is short, and is named', () => {
  const office = new Group(2 ** 20);
  office.receive('', [askOf(1)]);
  for (const item of upTo(28)) office.publish([item], () => encodeValue(new Uint8Array(30_000)));
  office.catchUp(600_000);
  // The first item is on its way to the subscriber.
  expect(office.ask({ kind: 'streams.info', name: topic })).toMatchObject({ items: 27 });
  expect(office.ask({ kind: 'streams.gap' })).toEqual({ topic, agent: 'reader/1' });
});

it('with keepBytes, an absent subscriber cannot fill the storage, and its gap is shown for a day', () => {
  const office = new Group(2 ** 20);
  office.receive('', [askOf(1)]);
  for (const item of upTo(60)) {
    office.catchUp(day / 2);
    office.publish([item], () => encodeValue(new Uint8Array(30_000)), { keepBytes: 500_000 });
  }
  expect(office.ask({ kind: 'streams.gap' })).toMatchObject({ topic, agent: 'reader/1' });
  office.receive('', [{ kind: 'leave', topic, agent: 'reader/1', token: 1 }]);
  expect(office.ask({ kind: 'streams.gap' })).toHaveProperty('until');
  office.catchUp();
  office.catchUp(day);
  expect(office.ask({ kind: 'streams.gap' })).toBeUndefined();
});
