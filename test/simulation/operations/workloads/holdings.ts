/**
 * Runs in the root and in homes, and processes, share locks and a semaphore of the mesh. The runs also vote, sell and meet.
 *
 * A *tenure* lasts from a holder's first use of a lock to its last. No more tenures may overlap than there are permits.
 * A restored run begins a new tenure. In the end every run has finished, and nothing is held.
 */
import * as quorate from '../../../../src/index.ts';
import { type Record, seconds } from '../record.ts';
import { type Client, eventually, patience, type Workload } from './workload.ts';

type Name = 'outer' | 'inner' | 'pool' | `${'bait' | 'long'}-${string}`;
const permitsOf = (name: Name): number => (name === 'pool' ? 2 : 1);
/** All take their locks in the same order. */
const plans: readonly (readonly Name[])[] = [['outer'], ['inner'], ['outer', 'inner'], ['pool'], ['inner', 'pool']];

interface Tenure {
  readonly holder: string;
  readonly name: Name;
  readonly from: number;
  until: number;
}

/** For each host, a function with which the operator has it hold a lock: `long-` in its process, and others in a run. */
export type Takers = Map<string, (name: Name, forMs: number) => void>;

function defineKind(name: string, home: 'byKey' | undefined, use: (run: string, lock: Name) => void) {
  return quorate.defineAgent({
    name,
    ...(home && { home }),
    idleMs: 1_000,
    actions: {
      async work({ flow }, { names, restMs, wait }: { names: readonly Name[]; restMs: number; wait: boolean }) {
        const locks: quorate.RunLock[] = [];
        const useAll = () => flow.step('use', () => void locks.map((lock) => use(flow.id, lock.name as Name)));
        for (const name of names) {
          const taking =
            name === 'pool' ? flow.semaphore(name, { permits: permitsOf(name), wait }) : flow.lock(name, { wait });
          const lock = await taking.catch((error) =>
            !wait && error.code === 'TIMED_OUT' ? undefined : Promise.reject(error),
          );
          if (lock === undefined) return;
          locks.push(lock);
          await useAll();
        }
        // Hand over hand, so that a restored run may have lost only its first lock.
        while (locks.length > 0) {
          await flow.sleep(restMs);
          await useAll();
          await locks.shift()?.release();
        }
      },
      async gather({ flow }, ms: number) {
        await flow.propose('plan', { participants: [{ subject: 'ada' }], proposal: 1, deadlineMs: ms });
        // An arrival is not repeated if a restore loses its outcome (docs/protocol/holdings.md).
        await flow
          .arrive(flow.id.replace(/\W/g, ''), { participants: 1 })
          .catch((error) => (/restored from a backup/.test(error.message) ? undefined : Promise.reject(error)));
        await flow.auction('slot', { resource: 1, mechanism: 'english', bidMs: ms });
      },
    },
  });
}

export function holdings(record: Record, takers: Takers): Workload {
  const tenures = new Map<string, Tenure>();

  function use(holder: string, name: Name): void {
    const tenure = tenures.get(`${name} ${holder}`) ?? { holder, name, from: record.now, until: 0 };
    tenure.until = record.now;
    tenures.set(`${name} ${holder}`, tenure);
    record.detail(`${holder} uses '${name}'`);
  }

  async function holdInProcess({ name: program, mesh, process, signal }: Client, name: Name, leaseMs: number) {
    await using lock = await mesh.coordination.lock(name, { leaseMs, signal, timeoutMs: leaseMs });
    for (let heldMs = 0; heldMs < leaseMs / 10 && lock.held; heldMs += 100) {
      use(`${program} with token ${lock.token}`, name);
      await process.sleep(100);
    }
    return `held '${name}'`;
  }

  function checkTenures(): void {
    for (const { name, from } of tenures.values()) {
      const all = [...tenures.values()].filter((one) => one.name === name && one.from <= from && from <= one.until);
      if (all.length > permitsOf(name))
        record.violated(
          'holders',
          `at ${seconds(from)}, '${name}' is held by ${all.map(({ holder }) => holder).join(' and ')}`,
        );
    }
  }

  return {
    run(client) {
      const { mesh, rng } = client;
      const home = { host1: 'eu', host2: 'shop' }[client.name];
      // Each group has one node, which gets a new id in a restore.
      const onUse = (run: string, lock: Name): void => use(`${run} on ${mesh.id.slice(-6)}`, lock);
      const agents = mesh.agents.host(home ? defineKind('job', 'byKey', onUse) : defineKind('chore', undefined, onUse));
      for (const key of [1, 2]) {
        client.repeat(50, async () => {
          const names = plans[rng.below(plans.length)]!;
          const restMs = rng.below(rng.below(4) === 0 ? 20_000 : 2_000);
          await (
            await agents.get(`${home ?? 'root'}/${key}`).work.start({ names, restMs, wait: rng.below(6) > 0 })
          ).result();
          record.count(`locks in ${home ?? 'the root'}`);
          return `worked with ${names}`;
        });
      }
      client.repeat(300, () => holdInProcess(client, 'outer', 10_000));
      takers.set(client.name, (name, restMs) => {
        const take = (): Promise<unknown> =>
          name.startsWith('long')
            ? holdInProcess(client, name, 10 * restMs)
            : agents.get(`${home ?? 'root'}/${name}`).work.start({ names: [name], restMs, wait: true });
        client.process.run(take).catch((error) => record.detail(`${client.name} cannot take '${name}': ${error}`));
      });
      if (home === undefined) return;
      client.repeat(50, async () => {
        await (await agents.get(`${home}/chair`).gather.start(1_000 + rng.below(8_000))).result();
        record.count('gatherings');
        return 'gathered';
      });
    },

    async verify(client) {
      const { workflows, coordination } = client.mesh;
      const left = async (): Promise<string[]> => [
        ...(await workflows.list({ open: true, ...patience })).map(({ id, delay }) => `${id}: ${delay?.message}`),
        ...(await coordination.held(patience)).flatMap(({ name }) => (name.startsWith('long') ? [] : [name])),
      ];
      for (let round = 0; round < 3; round++) await eventually(client, async () => (await left()).length === 0);
      for (const one of await left()) record.violated('waiters', `this never ends: ${one}`);
      for (const { id } of await workflows.list({ state: 'failed', ...patience }))
        record.violated('failures', `${await workflows.get(id).result().catch(String)}`);
      checkTenures();
    },
  };
}
