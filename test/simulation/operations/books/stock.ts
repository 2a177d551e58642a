/** Agents with the same actions in each kind of home: depots in the root, and shelves in the home and at the sites. */
import { defineAgent, type Mesh } from '../../../../src/index.ts';
import type { Deployment, Host } from '../deployment.ts';
import { pick } from '../draws.ts';
import type { Workload } from '../workloads/workload.ts';
import { type Business, shopOf } from './business.ts';
import { on } from './operator.ts';

/** Three agents in one home, which belong to one act of the operator. */
export interface Aisle {
  readonly kind: string;
  readonly prefix: string;
  readonly ids: readonly [string, string, string];
  readonly host: Host;
  /** Where the operator gives its commands. No command crosses a link, so a site has its own desk. */
  readonly desk: Host;
}

/** Longer than the lease of a host that has crashed. */
const patienceMs = 120_000;

export class Stock {
  /** How many steps all chains of reorders have begun. */
  reorders = 0;
  readonly aisles: Aisle[] = [];
  /** The items that each agent must come to have, once each. */
  readonly #expected = new Map<string, string[]>();
  readonly #deployment: Deployment;
  readonly #business: Business;
  readonly #depot = this.#define('depot', {});
  readonly #shelf = this.#define('shelf', { home: 'byKey' });

  constructor(deployment: Deployment, business: Business) {
    this.#deployment = deployment;
    this.#business = business;
  }

  #define(name: string, placement: { home?: 'byKey' }) {
    return defineAgent({
      name,
      ...placement,
      idleMs: 1_000,
      state: { items: [] as string[] },
      actions: {
        store: async ({ flow, state, key }, item: string) => {
          const ask = () => this.#business.askProvider(`${name}/${key}`);
          await flow.step('order', ask);
          await flow.step('pay', ask);
          await flow.sleep(300);
          await flow.step('fetch', ask);
          state.items.push(item);
        },
        /** Goes round a ring of agents for ever. */
        reorder: async ({ flow, send }, [next, ...others]: string[]): Promise<void> => {
          await flow.step('reorder', () => void this.reorders++);
          send(...kindAndKey(next!))['reorder']?.([...others, next], { delayMs: 300 });
        },
      },
      queries: { items: ({ state }) => state.items },
    });
  }

  readonly workload: Workload = {
    run: ({ name, mesh }) => void mesh.agents.host(shopOf[name] === undefined ? this.#depot : this.#shelf),
  };

  get({ agents }: Mesh, id: string) {
    const [kind, key] = kindAndKey(id);
    return agents.get(kind === 'depot' ? this.#depot : this.#shelf, key);
  }

  /** Returns an aisle in the root, one in the home and one at a site. Their agents do not exist yet. */
  newAisles(): Aisle[] {
    const [hub, home, ...sites] = this.#deployment.hosts;
    const aisles = [hub!, home!, pick(this.#deployment.rng, sites)].map((host): Aisle => {
      const kind = host === hub ? 'depot' : 'shelf';
      const prefix = `${kind}/${shopOf[host.name] ?? 'hub'}/${this.#business.newName('aisle')}/`;
      const ids = [`${prefix}a`, `${prefix}b`, `${prefix}c`] as const;
      return { kind, prefix, ids, host, desk: host === home ? hub! : host };
    });
    this.aisles.push(...aisles);
    return aisles;
  }

  expect(ids: readonly string[], item: string): void {
    for (const id of ids) this.#expected.set(id, [...(this.#expected.get(id) ?? []), item]);
  }

  /** Gives each agent a new item. Resolves when the calls are stored. */
  async deliver(aisles: readonly Aisle[]): Promise<void> {
    const item = this.#business.newName('item');
    const start = (host: Host, id: string) => on(host, (mesh) => this.get(mesh, id).store.start(item));
    await Promise.all(aisles.flatMap(({ host, ids }) => ids.map((id) => start(host, id))));
    for (const { ids } of aisles) this.expect(ids, item);
  }

  /** Waits until these agents have exactly their items. */
  async check(aisles: readonly Aisle[]): Promise<void> {
    const d = this.#deployment;
    const deadline = d.record.now + patienceMs;
    const checkOne = async (host: Host, id: string): Promise<void> => {
      const expected = `${this.#expected.get(id)?.toSorted() ?? []}`;
      const found = `${(await on(host, (mesh) => this.get(mesh, id).items())).toSorted()}`;
      if (found === expected) return;
      if (d.record.now > deadline) return d.record.violated('stock', `${id} has [${found}], and not [${expected}]`);
      await d.sleep(500);
      return checkOne(host, id);
    };
    await Promise.all(aisles.flatMap(({ host, ids }) => ids.map((id) => checkOne(host, id))));
  }
}

const kindAndKey = (id: string): [string, string] => [id.slice(0, id.indexOf('/')), id.slice(id.indexOf('/') + 1)];
