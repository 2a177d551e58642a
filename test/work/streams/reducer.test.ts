import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { allStreamsTopic, type Page, topicOf, writerLeaseMs } from '../../../src/work/streams/commands.ts';
import { producerKeepMs } from '../../../src/work/streams/producers.ts';
import { leastKeepMs, streamKeepMs, topicKeepMs } from '../../../src/work/streams/retention.ts';
import { runs } from '../../simulation/seeds.ts';
import { items, Rig, shown } from './rig.ts';

const opening = { writer: 1, graceMs: 5_000 };
const range = (count: number): number[] => [...Array(count).keys()];

test('a resent command runs once, and one that was given up does not run after a later one', () => {
  const rig = new Rig();
  const append = (value: number, awaited: number[]) =>
    rig.numbered('append', [{ name: 't', items: items(value) }], awaited);
  const first = append(1, []);
  const givenUp = append(2, [first.number]);
  const overtaken = append(3, [first.number]);
  const last = append(4, [first.number, overtaken.number]);
  const answer = rig.send(first);
  for (const command of [last, overtaken, overtaken, last]) rig.send(command);
  expect([rig.send(first), rig.send(givenUp)]).toEqual([answer, 'CONFLICT']);
  expect(rig.log('t')).toEqual([1, 4, 3]);
});

test.each(['its lease ends', 'it is reported'])('all streams of a process are interrupted when %s', (how) => {
  const rig = new Rig();
  const names = range(120).map((at) => String(at).padEnd(400, '€'));
  for (const name of names) rig.do('open', { name, ...opening }, 'b');
  rig.do('open', { name: 'other', ...opening });
  const states = () => new Set(names.map((name) => rig.info(name)?.state));
  rig.pass(writerLeaseMs - 1);
  for (const client of ['a', 'b']) rig.send(rig.numbered('close', []), client);
  rig.send({ kind: 'lost', node: 'b', epoch: 0 });
  rig.pass(10_000);
  rig.send(rig.numbered('close', []));
  expect(states()).toEqual(new Set(['open']));
  if (how === 'it is reported') rig.send({ kind: 'lost', node: 'b', epoch: 1 });
  rig.pass(how === 'it is reported' ? 0 : writerLeaseMs - 10_000);
  expect([states(), rig.info('other')?.state]).toEqual([new Set(['interrupted']), 'open']);
  expect(rig.do('write', { name: names[0], writer: 1, items: items(1) }, 'b')).toBe('interrupted');
  rig.pass(opening.graceMs);
  expect(rig.log(names[119] as string)).toEqual(['<interrupted>', '<abandoned>']);
});

test('an agent that was replaced writes to none of its streams, even those that its successor has not touched', () => {
  const rig = new Rig();
  const take = { kind: 'states.take', turn: [1, 1], attempt: 1, id: 'chat/ada', of: 'chat', mode: 'create' };
  const [name, agentToken] = ['chat/ada/1', (rig.send(take) as { token: number }).token];
  expect(rig.do('open', { name, ...opening, agentToken })).toBe(true);
  expect(rig.do('write', { name, writer: 1, items: items(1) })).toContain(1);
  rig.send({ kind: 'states.close', turn: [1, 1] });
  expect(rig.send(take, 'b')).toMatchObject({ token: expect.any(Number) });
  expect([
    rig.do('write', { name, writer: 1, items: items(2) }),
    rig.do('close', { name, writer: 1, how: 'end' }),
    rig.do('open', { name: 'chat/ada/2', ...opening, agentToken }),
    rig.do('append', { name: 'chat/ada/3', items: items(1), agentToken }),
  ]).toEqual(Array(4).fill('stale'));
  rig.do('close', { name, writer: 1, how: 'interrupted' });
  expect(rig.log(name)).toEqual([1, '<interrupted>']);
});

test('a topic loses items one by one, and another stream goes whole, counted from its end', () => {
  const rig = new Rig();
  rig.do('append', { name: 't', items: items(1) });
  rig.do('open', { name: 's', ...opening });
  rig.do('write', { name: 's', writer: 1, items: items(1) });
  rig.pass(10_000);
  rig.do('append', { name: 't', items: items(2) });
  rig.do('close', { name: 's', writer: 1, how: 'end' });
  rig.pass(streamKeepMs - 1);
  expect(rig.log('s')).toEqual([1, '<end>']);
  rig.pass(1);
  expect([rig.info('s'), rig.log('t')]).toEqual([undefined, [1, 2]]);
  rig.pass(topicKeepMs - streamKeepMs - 1);
  expect(rig.log('t')).toEqual([2]);
});

test('when space is short, default retentions end early and chosen ones do not, and an open writer can finish', () => {
  const rig = new Rig(1 << 20);
  const large = items('x'.repeat(30_000));
  rig.do('open', { name: 's', ...opening });
  for (const _ of range(10)) rig.do('append', { name: 'default', items: large });
  let kept = 0;
  while (rig.do('append', { name: 'chosen', items: large, keepMs: 1e9 }) !== 'LIMIT_EXCEEDED') kept++;
  expect(rig.do('write', { name: 's', writer: 1, items: large })).toContain(1);
  expect(rig.do('close', { name: 's', writer: 1, how: 'end' })).toBe(true);
  rig.pass(leastKeepMs - 1);
  expect(rig.info('default')?.items).toBe(10);
  rig.pass(1);
  expect(rig.info('default')?.items).toBeLessThan(10);
  expect(rig.info('chosen')?.items).toBe(kept);
  expect(rig.machine.storedBytes).toBeLessThan(0.75 * (1 << 20));
});

test('a position is fenced by its token, and a stream has a limited number of them', () => {
  const rig = new Rig();
  const [id] = rig.do('append', { name: 't', items: items(1, 2, 3) }) as [string];
  const advance = (reader: string, token: number, more = {}) =>
    rig.do('advance', { name: 't', id, reader, token, position: 1, ...more });
  expect([advance('0', 5), advance('0', 4), advance('0', 6, { id: 'other' })]).toEqual([true, 'stale', 'deleted']);
  expect(range(101).map((at) => advance(String(at), 5))).toEqual([...Array(100).fill(true), 'readers']);
  rig.send({ kind: 'streams.deleteReader', name: 't', reader: '0' });
  expect(advance('100', 5)).toBe(true);
});

describe('a topic with a named reader', () => {
  const large = items('x'.repeat(30_000));
  function withReader(rig: Rig, terms = {}) {
    const [id] = rig.do('append', { name: 't', items: items(1), ...terms }) as [string];
    rig.do('append', { name: 't', items: items(2) });
    const advance = (position: number) => rig.do('advance', { name: 't', id, reader: 'billing', token: 1, position });
    advance(1);
    return advance;
  }

  test.each(['reads on', 'is deleted'])('keeps what that has not read, and names it, until it %s', (how) => {
    const rig = new Rig();
    const advance = withReader(rig);
    rig.pass(topicKeepMs - 1_000);
    expect(rig.ask({ kind: 'streams.gap' })).toBeUndefined();
    rig.pass(10 * topicKeepMs);
    expect([rig.info('t')?.items, rig.ask({ kind: 'streams.gap' })]).toEqual([1, { topic: 't', reader: 'billing' }]);
    if (how === 'reads on') advance(2);
    else rig.send({ kind: 'streams.deleteReader', name: 't', reader: 'billing' });
    rig.pass(0);
    expect([rig.info('t')?.items, rig.ask({ kind: 'streams.gap' })]).toEqual([0, undefined]);
  });

  test('refuses new items rather than drop unread ones', () => {
    const rig = new Rig(1 << 20);
    withReader(rig);
    let kept = 1;
    for (; rig.do('append', { name: 't', items: large }) !== 'LIMIT_EXCEEDED'; kept++) rig.pass(leastKeepMs);
    expect([rig.info('t')?.items, rig.ask({ kind: 'streams.gap' })]).toEqual([kept, { topic: 't', reader: 'billing' }]);
    rig.send({ kind: 'streams.deleteReader', name: 't', reader: 'billing' });
    rig.pass(leastKeepMs);
    expect(rig.machine.storedBytes).toBeLessThan(0.75 * (1 << 20));
  });

  test.each([
    ['with keepMs', undefined, { keepMs: topicKeepMs }],
    ['in format 11', 11, {}],
  ])('does not wait %s', (_, format, terms) => {
    const rig = new Rig(undefined, format);
    withReader(rig, terms);
    rig.pass(topicKeepMs + 1_000);
    expect([rig.info('t')?.items, rig.ask({ kind: 'streams.gap' })]).toEqual([0, undefined]);
  });
});

test('a read of many streams answers for as many as fit, and a long stream is deleted in parts', () => {
  const rig = new Rig();
  for (const at of range(3_000)) rig.do('append', { name: 'long', items: items(at) });
  for (const _ of range(4)) rig.do('append', { name: 'wide', items: items('x'.repeat(27_000), 'y'.repeat(27_000)) });
  const read = (name: string) => rig.ask<Page[]>({ kind: 'streams.read', wants: Array(200).fill([name, 0]) });
  expect([read('long').length, read('wide').length, read('none').length]).toEqual([1, 1, 200]);
  expect(rig.log('long')).toEqual(range(3_000));
  rig.send({ kind: 'streams.deleteAll', prefix: '', depth: 'any' });
  rig.do('append', { name: 'long', items: items('new') });
  expect(rig.log('long')).toEqual(['new']);
  rig.pass(0);
  expect(rig.machine.storedBytes).toBeLessThan(1_000);
});

const name = fc.constantFrom('s', 's/1', 't');
const client = fc.constantFrom('a', 'b');
const writer = fc.integer({ min: 1, max: 2 });
const count = fc.integer({ min: 1, max: 4 });
const terms = fc.record({ token: count, keepBytes: fc.constant(4), keepMs: fc.constant(1e9) }, { requiredKeys: [] });
const step = fc.oneof(
  fc.record({ verb: fc.constant('open'), name, client, writer, terms }),
  { weight: 4, arbitrary: fc.record({ verb: fc.constant('write'), name, client, writer, count }) },
  fc.record({ verb: fc.constant('close'), name, client, writer, how: fc.constantFrom('end', 'fail', 'interrupted') }),
  fc.record({ verb: fc.constant('append'), name, client, count, terms }),
  fc.record({ verb: fc.constantFrom('delete', 'lost', 'resend'), name, client }),
);

interface Model {
  readonly isTopic: boolean;
  readonly log: unknown[];
  token: number;
  writer: string | undefined;
}

test('streams hold what a plain model holds, events tell all of it, and deleting frees every byte', async () => {
  const property = fc.property(fc.array(step, { maxLength: 60, size: 'max' }), (steps) => {
    const rig = new Rig();
    const models = new Map<string, Model>();
    const sent: [command: object, client: string][] = [];
    let counter = 0;
    for (const [at, one] of steps.entries()) {
      const { verb, name, client } = one;
      const model = models.get(name);
      if (verb === 'resend') {
        const earlier = sent[(at * 7) % sent.length];
        if (earlier !== undefined) rig.send(...earlier);
      } else if (verb === 'delete') expect(rig.send({ kind: 'streams.delete', name })).toBe(models.delete(name));
      else if (verb === 'lost') {
        rig.send({ kind: 'lost', node: client, epoch: 1 });
        for (const own of models.values().filter(({ writer }) => writer?.startsWith(client))) {
          own.log.push('<interrupted>');
          own.writer = undefined;
        }
      } else {
        const { terms, count, client: _, verb: __, ...rest } = one as typeof one & { terms?: object; count?: number };
        const values = range(count ?? 0).map(() => counter++);
        const part = { ...rest, ...terms, ...(count && { items: items(...values) }) };
        const command = rig.numbered(verb, [verb === 'open' ? { ...part, graceMs: 1_000 } : part]);
        sent.push([command, client]);
        const [outcome] = rig.send(command, client) as unknown[];
        const who = 'writer' in one ? `${client}${one.writer}` : undefined;
        const { token = model?.token ?? 0 } = (terms ?? {}) as { token?: number };
        const isTopic = verb === 'append';
        const isAllowed =
          terms === undefined
            ? model?.writer === who
            : model === undefined || (model.isTopic === isTopic && token >= model.token);
        expect(typeof outcome !== 'string').toBe(isAllowed);
        if (!isAllowed) continue;
        const { log } = model ?? { log: [] as unknown[] };
        if (verb === 'open' && model !== undefined) log.push('<restart>');
        log.push(...('how' in one ? [`<${one.how}>`] : values));
        models.set(name, { isTopic, log, token, writer: 'how' in one ? undefined : who });
      }
      rig.pass(0);
    }
    for (const name of ['s', 's/1', 't']) {
      const [info, log] = [rig.info(name), models.get(name)?.log];
      expect(info?.last).toBe(log?.length);
      if (info === undefined || log === undefined) continue;
      const kept = log.slice(info.removed);
      expect([rig.log(name), info.items]).toEqual([kept, kept.filter((one) => typeof one === 'number').length]);
      if (info.removed > 0) expect(info.bytes).toBeGreaterThanOrEqual(info.keepBytes as number);
      for (const topic of [topicOf(name), allStreamsTopic]) {
        const told = (rig.events.get(topic) ?? []).filter(([, id]) => id === info.id);
        const entries = told.flatMap(
          ([, , after, batch]) => batch?.[1].map((one, at) => [after + at, shown(one)]) ?? [],
        );
        expect(entries).toEqual([...log.entries()]);
      }
    }
    rig.send({ kind: 'streams.deleteAll', prefix: '', depth: 'any' });
    rig.pass(writerLeaseMs + producerKeepMs);
    expect([rig.machine.storedBytes, rig.machine.nextDeadline()]).toEqual([0, undefined]);
  });
  await fc.assert(property, { numRuns: runs(300) });
});

test('format 6 has no stamps in its answers and events, and refuses them in commands', () => {
  const rig = new Rig(undefined, 6);
  const [id] = rig.do('append', { name: 't', items: items(1) }) as [string];
  expect(rig.do('append', { name: 't', items: items(2) })).toStrictEqual([id, 2]);
  const batches = [[rig.time, items(2)]];
  expect(rig.events.get('streams/of/t')?.at(-1)).toStrictEqual(['t', id, 1, ...batches]);
  expect(rig.page(['t', 1])).toStrictEqual({ id, isTopic: true, removed: 0, last: 2, after: 1, batches });
  const position = { name: 't', id, reader: 'r', token: 1, position: 1 };
  expect(rig.do('advance', position)).toBe(true);
  expect(Object.keys(rig.info('t') ?? {}).join()).not.toMatch(/stamp/i);
  expect(rig.do('advance', { ...position, stamp: 1 })).toBe('INVALID_ARGUMENT');
  rig.do('open', { name: 's', ...opening });
  expect(rig.do('write', { name: 's', writer: 1, items: items(1) })).toBe(true);
  expect(rig.do('write', { name: 's', writer: 1, items: items(2), after: 1 })).toBe('INVALID_ARGUMENT');
});
