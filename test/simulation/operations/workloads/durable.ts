/** Durable methods: each accepted call changes its agent once, after all calls that were accepted before it was sent. */
import type { Mesh } from '../../../../src/index.ts';
import * as quorate from '../../../../src/index.ts';
import { type Record, seconds } from '../record.ts';
import { patience, type Workload } from './workload.ts';

/** Undefined when the simulation runs a release that lacks it. A named import would then not load. */
const { durable } = quorate;
const keys = ['a', 'b'];

const define = (mesh: Mesh) =>
  mesh.agents.define(
    'ledger',
    ({ state, lists }) => ({
      book: durable(async (flow, call: number) => {
        state.count += 1;
        lists.get('calls').push(await flow.step('check', () => call));
        if (call % 8 === 0) await flow.sleep(1_500);
      }),
      read: durable(async () => ({ count: state.count, calls: await lists.get<number>('calls').slice() })),
    }),
    { idleMs: 300, initialState: { count: 0 } },
  );

export function durableCalls(record: Record): Workload {
  const accepted = new Map<number, { key: string; sentAt: number; at: number }>();
  const kinds = new WeakMap<Mesh, ReturnType<typeof define>>();
  const violated = (text: string) => record.violated('durable', text);
  let count = 0;

  function check(key: string, { count: changes, calls }: { count: number; calls: number[] }): void {
    const applied = new Set(calls);
    if (applied.size < calls.length) violated(`ledger/${key} has applied a call twice: ${calls}`);
    if (changes !== calls.length) violated(`ledger/${key} counts ${changes} calls, and lists ${calls.length}`);
    for (const [call, { key: its, at }] of accepted) {
      const isLost = its === key && !applied.has(call) && !record.wasAtRisk(at, 'rollback');
      if (isLost) violated(`call ${call} of ledger/${key}, accepted at ${seconds(at)}, is lost`);
    }
    let lastSentAt = 0;
    for (const call of calls) {
      const { sentAt = 0, at = lastSentAt } = accepted.get(call) ?? {};
      if (at < lastSentAt) violated(`call ${call} of ledger/${key} was overtaken`);
      lastSentAt = Math.max(lastSentAt, sentAt);
    }
  }

  return {
    isMissing: durable === undefined,
    run({ mesh, signal, rng, repeat }) {
      const ledgers = define(mesh);
      kinds.set(mesh, ledgers);
      repeat(2_000, async () => {
        const [call, key, sentAt] = [++count, keys[rng.below(keys.length)] as string, record.now];
        await ledgers.get(key).book.start(call, { timeoutMs: 25_000, signal });
        accepted.set(call, { key, sentAt, at: record.now });
        record.count('durable calls accepted');
        return `ledger/${key} accepted call ${call}`;
      });
    },
    async verify({ mesh }) {
      const ledgers = kinds.get(mesh) as ReturnType<typeof define>;
      for (const key of keys) check(key, await ledgers.get(key).read(undefined, patience));
    },
    async clear({ mesh }) {
      await mesh.agents.deleteAll('ledger');
    },
  };
}
