import { describe, expect, it } from 'vitest';
import { keepSentMs } from '../../../../src/features/messages/channels/commands.ts';
import { channel, Group } from './rig.ts';

const upTo = (length: number): number[] => Array.from({ length }, (_, at) => at);
const route = (group: Group, to: string, unit = 'ledger/all') =>
  group.send({ kind: 'channels.route', unit, from: 'a', to });
const heldIn = (group: Group): number =>
  group.ask<{ backlog: number } | undefined>({ kind: 'channels.held' })?.backlog ?? 0;
const dayMs = 86_400_000;

describe('a sender that has gone back', () => {
  it.each([
    ['restore', [1, 2, 3, 4], 1],
    ['image', [1, 2, 3, 2, 4], 2],
  ] as const)('by %s skips only what its receiver is sure to have', (how, received, count) => {
    const sender = new Group();
    const receiver = new Group();
    sender.post(1);
    sender.drainTo(receiver);
    sender.post(2);
    const backup = sender.machine.snapshot();
    sender.post(3);
    sender.drainTo(receiver);
    sender.goBack(backup, how);
    sender.post(4);
    sender.drainTo(receiver);
    expect(receiver.received).toEqual(received);
    expect(sender.losses).toMatchObject([{ kind: 'forgotten', count }]);
  });
});

describe('acknowledged rows', () => {
  it('are kept for a week, and the callers in a later gap are told', () => {
    const sender = new Group();
    const receiver = new Group();
    const backup = receiver.machine.snapshot();
    for (const at of upTo(120)) sender.post(at, { awaited: `call ${at}` });
    sender.drainTo(receiver);
    for (const [ms, again] of [
      [keepSentMs - 1_000, upTo(120)],
      [keepSentMs, []],
    ] as const) {
      sender.pass(ms);
      receiver.goBack(backup, 'restore');
      sender.drainTo(receiver);
      expect(receiver.received).toEqual(again);
    }
    expect(sender.losses).toMatchObject([{ kind: 'gap', count: 120 }]);
    expect(sender.bounced).toEqual(upTo(120).map((at) => [at, 'restored']));
  });

  it('give way to new work, and in the end leave only the head', () => {
    const sender = new Group(1 << 20);
    const receiver = new Group();
    for (const _ of upTo(50)) {
      sender.post(new Uint8Array(30_000));
      sender.drainTo(receiver);
    }
    expect(sender.machine.storedBytes).toBeLessThan(0.76 * (1 << 20));
    sender.pass(keepSentMs);
    expect(sender.machine.storedBytes).toBeLessThan(1_000);
  });
});

describe('a message that is held back', () => {
  it('keeps later calls to its unit behind it, and no others', () => {
    const sender = new Group();
    const receiver = new Group();
    sender.post(1, { to: undefined });
    sender.post(2, { receiver: 'ledger/all/below' });
    sender.post(3, { receiver: 'ledger/other' });
    route(sender, 'b');
    sender.drainTo(receiver);
    expect(receiver.received).toEqual([3, 1, 2]);
  });

  it('is passed on by a root in which its agent does not live', () => {
    const sender = new Group();
    const root = new Group();
    sender.post(1, { receiver: 'stray/b' });
    sender.drainTo(root);
    expect(() => route(root, 'a', 'stray/b')).toThrow('belongs to another group');
    route(root, 'b', 'stray/b');
    expect([root.received, root.state?.backlog]).toEqual([[], 1]);
  });
});

describe('a delay', () => {
  it('ends when the date jumps past it, in the order of the dates', () => {
    const group = new Group();
    for (const days of [2, 9, 1]) group.post(days, { delayMs: days * dayMs });
    group.dateOffset = 5 * dayMs;
    group.pass(0);
    route(group, 'a');
    expect(group.received).toEqual([1, 2]);
  });

  it('keeps its length if it began under a clock that was far ahead', () => {
    const group = new Group();
    group.dateOffset = 365 * dayMs;
    group.post(1, { delayMs: dayMs });
    group.dateOffset = 0;
    group.pass(0);
    group.pass(dayMs - 1_000);
    expect(heldIn(group)).toBe(0);
    group.pass(1_000);
    expect(heldIn(group)).toBe(1);
  });
});

it('an abandoned channel gives back what is awaited or waits, and only validators may abandon one', () => {
  const sender = new Group();
  sender.post(-2);
  sender.post(-1, { awaited: 'call' });
  sender.drainTo(new Group());
  for (const at of upTo(150)) sender.post(at);
  const abandon = (client?: string) =>
    sender.send({ kind: 'channels.abandon', channel, from: 'a', version: sender.state?.version }, client);
  expect(() => abandon('member')).toThrow('not a validator');
  while (sender.state !== undefined) abandon();
  expect(sender.bounced).toEqual([-1, ...upTo(150)].map((at) => [at, 'forgotten']));
  expect(sender.losses).toMatchObject([{ kind: 'undelivered', count: 150, receiver: 'ledger/all' }]);
});

it('a message is charged to its subject for as long as it is kept', () => {
  const sender = new Group();
  const bytesOfAda = () => sender.ask<number[]>({ kind: 'subjects.use', of: 'ada' })[0];
  sender.post(new Uint8Array(5_000), { subject: 'ada' });
  sender.drainTo(new Group());
  expect(bytesOfAda()).toBeGreaterThan(5_000);
  sender.pass(keepSentMs);
  expect(bytesOfAda()).toBe(0);
});
