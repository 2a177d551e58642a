/**
 * Agents with homes: no agent lives in two groups, and each keeps its accepted calls. An agent may lose some only
 * when its group goes back to a backup.
 */
import type { Mesh } from '../../../../src/index.ts';
import type { Record } from '../record.ts';
import { bookKeeper, type Ledgers, ledgersOn } from './durable.ts';
import { type Client, patience, type Workload } from './workload.ts';

const rules = { chat: 'spread', till: 'byKey' } as const;
type Kind = keyof typeof rules;

/** What the operator has set up. */
export interface HomesSetup {
  /** The homes that have been started. */
  readonly names: Set<string>;
  /** The processes whose definitions lack `home`. */
  readonly rolledBack: Set<string>;
  /** The homes that have gone back to a backup. */
  readonly restored: Set<string>;
  /** While it is set, all calls go to the newest spread agent of this home. */
  sought?: string | undefined;
}

export function homedAgents(record: Record, setup: HomesSetup): Workload {
  const { names, rolledBack, restored } = setup;
  /** The home other than the root in which each agent was seen. The root forgets its own agents with a restore. */
  const seen = new Map<string, string>();
  /** The calls that were accepted before their agent was seen there may have gone to the root. */
  const seenAt = new Map<string, number>();
  const inRoot = new Set<string>();
  const books = bookKeeper(
    record,
    'homes',
    (id, at) => !seen.has(id) || restored.has(seen.get(id)!) || (inRoot.has(id) && at < seenAt.get(id)!),
  );
  const hosted = new WeakMap<Mesh, { [kind in Kind]: Ledgers }>();
  let keys = 0;

  function see(id: string, home: string): void {
    const before = seen.get(id) ?? home;
    if (before !== home) record.violated('homes', `${id} has two homes: '${before}' and '${home}'`);
    if (home === '') inRoot.add(id);
    if (home === '' || seen.has(id)) return;
    if (id.startsWith('chat/')) record.count(`keys pinned to ${home}`);
    seen.set(id, home);
    seenAt.set(id, record.now);
  }

  function draw({ rng }: Client): [Kind, string] {
    const sought = [...seen.keys()].findLast((id) => id.startsWith('chat/') && seen.get(id) === setup.sought);
    if (sought !== undefined) return ['chat', sought.slice('chat/'.length)];
    if (names.size > 0 && rng.below(4) === 0) return ['till', `${[...names][rng.below(names.size)]}/${rng.below(2)}`];
    if (keys === 0 || rng.below(3) === 0) return ['chat', `k${keys++}`];
    // A backup lacks the pins of the latest keys.
    return ['chat', `k${keys - 1 - rng.below(Math.min(keys, 20))}`];
  }

  return {
    run(client) {
      const { name, mesh, signal, repeat } = client;
      const define = (kind: Kind) => ledgersOn(mesh, kind, rolledBack.has(name) ? {} : { home: rules[kind] });
      const kinds = { chat: define('chat'), till: define('till') };
      hosted.set(mesh, kinds);
      repeat(1_000, async () => {
        const [kind, key] = draw(client);
        const ledger = kinds[kind].get(key);
        const line = await books.send(ledger, signal);
        const home = await mesh.homes.of(ledger.id, { signal });
        see(ledger.id, home);
        record.count(`calls accepted in ${home || 'the root'}`);
        return `${line} in '${home}'`;
      });
    },
    async verify({ mesh }) {
      // A listing asks each group itself, whatever the pins say.
      for (const kind of Object.keys(rules)) {
        const ids = (await Array.fromAsync(mesh.agents.all(kind))).map(({ id }) => id);
        const twice = ids.find((id, at) => ids.indexOf(id) < at);
        if (twice !== undefined) record.violated('homes', `${twice} has two homes: two groups keep a record of it`);
      }
      for (const id of books.agents()) {
        const [kind, ...key] = id.split('/');
        see(id, await mesh.homes.of(id, patience));
        await books.verify(hosted.get(mesh)![kind as Kind].get(key.join('/')));
      }
    },
  };
}
