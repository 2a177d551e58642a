/** Seeded commands for grants, counters and sequences, dense enough that they wait, conflict and expire. */
import { encodePayload, encodeValue } from '../../../../../src/base/encoding/codec.ts';
import { encodeReference } from '../../../../../src/base/encoding/value-reference.ts';
import type { NodeId } from '../../../../../src/base/identity/node-id.ts';
import { seededRng } from '../../../../../src/base/runtime/clock.ts';
import type { CommandContext } from '../../../../../src/protocols/pbft/application.ts';
import { alice, bob, carol, idOf } from './log.ts';

export interface Step {
  readonly command: Uint8Array;
  readonly context: CommandContext;
  /** To ask after the command. */
  readonly queries: readonly Uint8Array[];
}

const nodes = [alice, bob, carol];
const paths = ['a', 'b', 'c', 'a/x', 'a/x/y', 'a/*', 'b/**', '**/x', '{a,c}/y', '**'];
const encoded = (value: object): Uint8Array => encodePayload(value, 65_536);

/** `longestMs` is the longest pause between two commands. */
export function* traffic(seed: number, length: number, longestMs: number): Generator<Step> {
  const rng = seededRng(seed);
  const one = <T>(...all: readonly T[]): T => all[Math.floor(rng.float() * all.length)] as T;
  const often = (n: number, value: number): number[] => Array(n).fill(value);
  const asked: (readonly [NodeId, string])[] = [[alice, idOf(0)]];
  const epochs = new Map(nodes.map((node) => [node, 1]));
  const resource = () =>
    one<object>(
      { name: one('door', 'gate\0'), sort: 'lock', permits: 1, count: 1 },
      { name: 'gpu', sort: 'semaphore', permits: one(4, 4, 4, 3), count: one(1, 1, 2, 4) },
      {
        ...{ name: 'chair', sort: 'election', permits: 1, count: 1 },
        value: one(encodeValue('me'), encodeReference({ hash: 'ab'.repeat(32), bytes: 1 << 20 })),
      },
      ...[1, 2].map(() => ({
        ...{ name: 'quorate/claims', sort: 'claim', permits: 1, count: 1 },
        value: encodeValue({
          paths: [one(...paths), one(...paths)],
          purpose: '',
          ...one({}, { owner: one('x', 'y') }),
        }),
      })),
    );
  const acquire = (node: NodeId, id: string): readonly [NodeId, object] => {
    asked.push([node, id]);
    if (rng.float() < 0.04) epochs.set(node, (epochs.get(node) ?? 0) + 1);
    const epoch = (epochs.get(node) ?? 0) - one(...often(20, 0), 1);
    const times = { leaseMs: one(100, 3_000, 20_000), waitMs: one(0, 500, 30_000, 30_000) };
    return [node, { kind: 'grant.acquire', id, ...resource(), ...times, ...one({ epoch }, { epoch }, {}) }];
  };
  let time = 1_000_000;
  for (let seq = 1; seq <= length; seq++) {
    time += one(...often(40, 0), ...often(10, 50), 400, 400, 3_000, longestMs);
    const [node, id] = one(...asked.slice(-16));
    const token = one(1, 1, 1, 1_000_000);
    const [client, command] = one<() => readonly [NodeId, object]>(
      ...often(8, 0).map(() => () => acquire(one(...nodes), idOf(seq))),
      () => acquire(node, id),
      () => [node, { kind: 'grant.renew', id, token }],
      () => [node, { kind: 'grant.release', id, token }],
      () => [node, { kind: 'grant.release', id, token }],
      () => [node, { kind: 'grant.withdraw', id: one(id, id, idOf(seq + 1)) }],
      () => [node, { kind: 'grant.join', id, into: one(...asked.filter(([of]) => of === node).slice(-4))[1] }],
      () => [node, one({ kind: 'tick' }, { kind: 'lost', node, epoch: (epochs.get(node) ?? 0) - one(0, 1) })],
      () => [node, { kind: 'counter.add', name: one('a', 'b'), amount: one(1, -300, Number.MAX_SAFE_INTEGER) }],
      () => [node, { kind: 'sequence.next', name: one('a', 'b'), count: one(1, 2 ** 32) }],
    )();
    const queries = [
      { kind: 'grant.standing', node, id },
      { kind: 'grant.inspect', name: one('door', 'gpu', 'quorate/claims') },
      { kind: 'grant.leader', name: one('chair', 'door') },
      { kind: 'grant.list', ...one({}, { after: 'door' }) },
      { kind: 'grant.claims', ...one({}, { overlapping: one(...paths) }, { after: `${node}/${id}` }) },
      { kind: one('counter.value', 'sequence.last'), name: 'a' },
    ];
    yield {
      command: encoded(command),
      context: { seq, time, client, validators: nodes },
      queries: queries.map(encoded),
    };
  }
}

interface Machine {
  apply(command: Uint8Array, context: CommandContext): Uint8Array;
  query(query: Uint8Array): Uint8Array;
  takeEvents(): readonly { readonly topic: string; readonly revision: number; readonly payload: Uint8Array }[];
}

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');

/** Runs a step, and returns all that clients can see of it. */
export function outcomeOf(machine: Machine, { command, context, queries }: Step): string[] {
  const answer = machine.apply(command, context);
  const events = machine.takeEvents().map(({ topic, revision, payload }) => `${topic} ${revision} ${hex(payload)}`);
  return [hex(answer), ...events, ...queries.map((query) => hex(machine.query(query)))];
}
