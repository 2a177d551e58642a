/** What must hold after any commands whatever. */
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { decodeValue } from '../../../../../src/base/encoding/codec.ts';
import { decodePayload, encodePayload } from '../../../../../src/base/encoding/payload.ts';
import { createIdentity } from '../../../../../src/base/identity/identity.ts';
import type { NodeId } from '../../../../../src/base/identity/node-id.ts';
import type { Value } from '../../../../../src/base/value.ts';
import { CoordinationMachine } from '../../../../../src/protocols/coordination/machine/machine.ts';
import type { TaskRecord, Waiter } from '../../../../../src/protocols/coordination/primitives/tasks/commands.ts';
import { TasksReducer } from '../../../../../src/protocols/coordination/primitives/tasks/reducer.ts';
import { runs } from '../../../../simulation/seeds.ts';

const nodes: readonly NodeId[] = [1, 2, 3].map((seed) => createIdentity(new Uint8Array(32).fill(seed)).id);
const encode = (value: Value): Uint8Array => encodePayload(value, 100_000);

interface Step {
  readonly client: number;
  readonly afterMs: number;
  readonly command: { readonly kind: string; readonly [field: string]: Value };
}

const key = fc.constantFrom('a', 'b', 'c', 'd', 'e');
const queue = fc.constantFrom('q', 'q', 'q', 'other');
const value = fc.constantFrom(encode(1), encode('x'.repeat(300)));
const criteria = fc.constantFrom(undefined, undefined, undefined, encode({ zone: 'eu' }));
const task = fc
  .record({
    key,
    input: value,
    priority: fc.constantFrom(0, 0, 1),
    after: fc.oneof({ weight: 3, arbitrary: fc.constant([]) }, fc.uniqueArray(key, { maxLength: 2 })),
    notBefore: fc.constantFrom(0, 0, 0, 1_020_000),
    for: criteria,
    attempts: fc.constantFrom(1, 2, 5),
    backoffMs: fc.constantFrom(0, 1_000),
  })
  .map(({ for: wanted, ...rest }) => ({ ...rest, ...(wanted !== undefined && { for: wanted }) }));
const make = (verb: string, fields: Record<string, fc.Arbitrary<unknown>>) =>
  fc.record(fields).map((parts) => ({ kind: `tasks.${verb}`, ...parts }) as Step['command']);
/** `token: 0`: what the holder of some task would say. */
const held = { queue, key, token: fc.constantFrom(0, 0, 0, 0, 3) };
const id = fc.constantFrom('1', '2', '3').map((one) => one.padStart(32, '0'));
const take = make('take', {
  queue,
  id,
  fits: fc.constantFrom([], [encode({ zone: 'eu' })]),
  leaseMs: fc.constantFrom(1_000, 20_000),
  waitMs: fc.constantFrom(0, 30_000),
  epoch: fc.constantFrom(1, 1, 1, 2),
});
const command = fc.oneof(
  { weight: 4, arbitrary: make('add', { queue, tasks: fc.array(task, { maxLength: 3 }) }) },
  { weight: 6, arbitrary: take },
  make('leave', { queue, id }),
  make('lost', { node: fc.constantFrom(...nodes), epoch: fc.constantFrom(1, 2) }),
  make('renew', held),
  make('renew', { ...held, note: value }),
  { weight: 3, arbitrary: make('finish', { ...held, result: value }) },
  { weight: 2, arbitrary: make('fail', { ...held, error: fc.constant('why'), retry: fc.boolean() }) },
  make('giveBack', { ...held, note: value }),
  { weight: 2, arbitrary: make('ask', { ...held, question: fc.constantFrom('which?', 'when?') }) },
  { weight: 3, arbitrary: make('answer', { queue, key, answer: value }) },
  make('cancel', { queue, key }),
  make('retry', { queue, key }),
);
const steps: fc.Arbitrary<Step[]> = fc.array(
  fc.record({ client: fc.nat(2), afterMs: fc.constantFrom(0, 0, 0, 0, 0, 10, 10, 1_500, 25_000, 4_000_000), command }),
  { maxLength: 80, size: 'max' },
);

interface State {
  readonly time: number;
  readonly tasks: readonly (readonly [string, TaskRecord])[];
  readonly line: readonly Waiter[];
}

class Replica {
  readonly machine: CoordinationMachine;
  readonly #maxBytes: number | undefined;
  #seq = 0;
  #time = 1_000_000;

  constructor(maxBytes?: number) {
    this.#maxBytes = maxBytes;
    this.machine = new CoordinationMachine([new TasksReducer()], maxBytes);
  }

  step({ client, afterMs, command: told }: Step): { answer: Value; events: unknown } {
    this.#time += afterMs;
    this.#seq += 1;
    const held = told['token'] === 0 ? this.state.tasks.filter(([, { holder }]) => holder !== undefined) : [];
    const [of, record] = held[this.#seq % held.length] ?? [];
    const filled = { ...told, ...(record && { queue: of, key: record.key, token: record.token }) };
    const by = record?.holder?.node ?? (nodes[client] as NodeId);
    const context = { seq: this.#seq, time: this.#time, client: by, validators: nodes.slice(1) };
    const answer = decodePayload(this.machine.apply(encode(filled), context));
    return { answer: answer.ok ? answer.value : 'nothing', events: this.machine.takeEvents() };
  }

  get state(): State {
    const decoded = decodeValue(this.machine.snapshot());
    if (!decoded.ok) throw new Error(decoded.reason);
    const { time, reducers } = decoded.value as unknown as { time: number; reducers: [string, State][] };
    return { tasks: [], line: [], ...reducers[0]?.[1], time };
  }

  takenOver(): Replica {
    const other = new Replica(this.#maxBytes);
    other.#time = this.#time;
    other.#seq = this.#seq;
    other.machine.restore(this.machine.snapshot());
    return other;
  }
}

const over = ['done', 'failed', 'cancelled'];

function check(before: State, now: State, { kind }: Step['command']): void {
  const nowBy = new Map(now.tasks.map(([of, record]) => [`${of}/${record.number}`, record]));
  const highest = Math.max(0, ...before.tasks.map(([, { token }]) => token));
  for (const [of, was] of before.tasks) {
    const is = nowBy.get(`${of}/${was.number}`);
    if (!over.includes(was.state)) expect(is, `${was.key} is lost`).toBeDefined();
    if (is?.state === 'done' && was.state !== 'done') expect(kind).toBe('tasks.finish');
    if (was.state === 'done' && is !== undefined) expect(is).toEqual(was);
    // Whoever has it now and did not before, has a token above all.
    if (is !== undefined && is.token !== was.token) expect(is.token).toBeGreaterThan(highest);
  }
  const held = now.tasks.flatMap(([, { holder, token }]) => (holder === undefined ? [] : [token]));
  expect(new Set(held).size).toBe(held.length);
  const waits = new Set(now.line.filter(({ until }) => until > now.time).map((waiter) => waiter.queue));
  for (const [of, { state, holder, question, after, notBefore, for: wanted }] of now.tasks) {
    if (holder !== undefined) expect(state).toBe(question === undefined ? 'running' : 'asking');
    if (state === 'running') expect(holder).toBeDefined();
    if (state === 'asking') expect(question).toBeDefined();
    if (state === 'waiting') expect(after.length > 0 || notBefore > now.time).toBe(true);
    if (state === 'ready' && wanted === undefined) expect(waits.has(of)).toBe(false);
    if (state !== 'waiting') continue;
    // What it waits for can still be done.
    for (const one of after) {
      const other = now.tasks.find(([queueOf, record]) => queueOf === of && record.key === one)?.[1].state;
      expect(other).toSatisfy((found) => found !== undefined && found !== 'done' && found !== 'cancelled');
    }
  }
}

it('loses no task, and gives each to one worker at a time', () => {
  fc.assert(
    fc.property(steps, fc.constantFrom(undefined, 3_000, 8_000), (all, maxBytes) => {
      const replica = new Replica(maxBytes);
      for (const step of all) {
        const before = replica.state;
        replica.step(step);
        check(before, replica.state, step.command);
      }
    }),
    { numRuns: runs(300) },
  );
});

it('is the same at every replica, also at one that took over in between, and keeps to its room', () => {
  fc.assert(
    fc.property(steps, fc.nat(60), fc.constantFrom(undefined, 3_000, 8_000), (all, at, maxBytes) => {
      const [one, other] = [new Replica(maxBytes), new Replica(maxBytes)];
      let third = new Replica(maxBytes);
      all.forEach((step, index) => {
        if (index === at) third = one.takenOver();
        const told = one.step(step);
        expect(other.step(step)).toEqual(told);
        expect(third.step(step)).toEqual(told);
        // One result may be more.
        if (maxBytes !== undefined) expect(one.machine.snapshot().length).toBeLessThan(maxBytes + 1_000);
      });
      expect(third.machine.snapshot()).toEqual(one.machine.snapshot());
      expect(third.machine.nextDeadline()).toBe(one.machine.nextDeadline());
    }),
    { numRuns: runs(200) },
  );
});

it('always has a next moment for what a worker holds or what waits for a time', () => {
  fc.assert(
    fc.property(steps, (all) => {
      const replica = new Replica();
      for (const step of all) replica.step(step);
      // With time alone, everything that is held goes back, and what waited for a time is ready.
      for (let round = 0; round < 40; round++) {
        replica.step({ client: 0, afterMs: 30_000, command: { kind: 'tick' } });
      }
      for (const [, { state, holder, after }] of replica.state.tasks) {
        expect(holder).toBeUndefined();
        if (state === 'waiting') expect(after.length).toBeGreaterThan(0);
      }
    }),
    { numRuns: runs(100) },
  );
});

it('believes only validators that a process has ended, and of that process alone', () => {
  const replica = new Replica();
  const worker = nodes[0] as NodeId;
  const say = (client: number, command: Step['command']): Value => replica.step({ client, afterMs: 0, command }).answer;
  const task = { key: 'a', input: encode(1), priority: 0, after: [], notBefore: 0, attempts: 1, backoffMs: 0 };
  say(0, { kind: 'tasks.add', queue: 'q', tasks: [task] });
  const id = '1'.padStart(32, '0');
  say(0, { kind: 'tasks.take', queue: 'q', id, fits: [], leaseMs: 20_000, waitMs: 0, epoch: 2 });
  const lost = (epoch: number): Step['command'] => ({ kind: 'lost', node: worker, epoch });
  expect(say(0, lost(2))).toEqual(['NOT_PERMITTED', {}]);
  say(1, lost(1));
  expect(replica.state.tasks[0]?.[1].holder?.node).toBe(worker);
  say(1, lost(2));
  expect(replica.state.tasks[0]?.[1].state).toBe('ready');
});
