/** Actions: each accepted call changes its agent once, after all calls that were accepted before it was sent. */
import type { HostOptions, Mesh } from '../../../../src/index.ts';
import * as quorate from '../../../../src/index.ts';
import { type Record, seconds } from '../record.ts';
import { patience, type Workload } from './workload.ts';

/** Undefined when the simulation runs a release that lacks it. A named import would then not load. */
const { defineAgent } = quorate;
const keys = ['a', 'b'];

export const ledgersOn = (mesh: Mesh, kind: string, options: Pick<HostOptions, 'home'> = {}) =>
  mesh.agents.host(
    defineAgent({
      name: kind,
      idleMs: 300,
      state: { count: 0 },
      actions: {
        async book({ state, lists, flow }, call: number) {
          state.count += 1;
          lists.get('calls').push(await flow.step('check', () => call));
          if (call % 8 === 0) await flow.sleep(1_500);
        },
        read: async ({ state, lists }) => ({ count: state.count, calls: await lists.get<number>('calls').slice() }),
      },
    }),
    options,
  );
export type Ledgers = ReturnType<typeof ledgersOn>;
type Ledger = ReturnType<Ledgers['get']>;

/** These actions take no step, so they run before they are stored. Returns undefined if the release lacks `eager`. */
function eagerLedger() {
  try {
    return defineAgent?.({
      name: 'tally',
      eager: true,
      idleMs: 1_000,
      state: { count: 0 },
      actions: {
        book({ state, lists }, call: number) {
          state.count += 1;
          lists.get('calls').push(call);
        },
        read: async ({ state, lists }) => ({ count: state.count, calls: await lists.get<number>('calls').slice() }),
      },
    });
  } catch (error) {
    if (quorate.isQuorateError(error, 'INVALID_ARGUMENT') && error.message.includes('eager')) return undefined;
    throw error;
  }
}

/** Sends numbered calls, and checks at the end what each agent has made of them. */
export function bookKeeper(record: Record, check: string, mayRollBack = (_id: string, _at: number) => true) {
  const accepted = new Map<number, { id: string; sentAt: number; at: number }>();
  const violated = (text: string) => record.violated(check, text);
  let count = 0;
  return {
    agents: (): Set<string> => new Set(accepted.values().map(({ id }) => id)),
    async send(ledger: Ledger, signal: AbortSignal, isAwaited = false): Promise<string> {
      const [{ id }, call, sentAt] = [ledger, ++count, record.now];
      await (isAwaited ? ledger.book : ledger.book.start)(call, { timeoutMs: 25_000, signal });
      accepted.set(call, { id, sentAt, at: record.now });
      record.count('durable calls accepted');
      return `${id} accepted call ${call}`;
    },
    async verify(ledger: Ledger): Promise<void> {
      const [{ id }, { count: changes, calls }] = [ledger, await ledger.read(undefined, patience)];
      const applied = new Set(calls);
      if (applied.size < calls.length) violated(`${id} has applied a call twice: ${calls}`);
      if (changes !== calls.length) violated(`${id} counts ${changes} calls, and lists ${calls.length}`);
      for (const [call, { id: its, at }] of accepted) {
        const isLost = its === id && !applied.has(call) && !(mayRollBack(id, at) && record.wasAtRisk(at, 'rollback'));
        if (isLost) violated(`call ${call} of ${id}, accepted at ${seconds(at)}, is lost`);
      }
      let lastSentAt = 0;
      for (const call of calls) {
        const { sentAt = 0, at = lastSentAt } = accepted.get(call) ?? {};
        if (at < lastSentAt) violated(`call ${call} of ${id} was overtaken`);
        lastSentAt = Math.max(lastSentAt, sentAt);
      }
    },
  };
}

export function durableCalls(record: Record): Workload {
  const kinds = new WeakMap<Mesh, Ledgers>();
  const books = bookKeeper(record, 'durable');
  const tally = eagerLedger();
  return {
    isMissing: defineAgent === undefined,
    run({ mesh, signal, rng, repeat }) {
      const ledgers = ledgersOn(mesh, 'ledger');
      kinds.set(mesh, ledgers);
      repeat(2_000, () => books.send(ledgers.get(keys[rng.below(keys.length)] as string), signal));
      if (tally === undefined) return;
      const agent = mesh.agents.host(tally).get('a');
      repeat(4_000, async () => (await Promise.all([1, 2, 3].map(() => books.send(agent, signal, true)))).join(', '));
    },
    async verify({ mesh }) {
      for (const key of keys) await books.verify((kinds.get(mesh) as Ledgers).get(key));
      if (tally !== undefined) await books.verify(mesh.agents.get(tally, 'a'));
    },
    async clear({ mesh }) {
      await mesh.agents.deleteAll('ledger');
      await mesh.agents.deleteAll('tally');
    },
  };
}
