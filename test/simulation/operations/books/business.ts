/**
 * Tills in a home and at two linked sites send their sales to clerks at the hub, who check them with a provider and pass
 * them on to one ledger. Scouts send themselves a message for each round, and sell too. Cards are charged with keys.
 */
import { defineAgent, type Mesh } from '../../../../src/index.ts';
import { pick } from '../draws.ts';
import type { Record as RunRecord } from '../record.ts';
import type { Workload } from '../workloads/workload.ts';

export const sites = ['north', 'south'];
export const users = ['ada', 'bob'];
/** The home of the till that each host has. The hub has none. */
export const shopOf: Record<string, string | undefined> = { host1: 'eu', host2: 'north', host3: 'south' };
export const longestDelayMs = 20_000;

/** What the application has been told, and the world outside the mesh. */
export class Business {
  isProviderDown = false;
  /** The sales that were confirmed. */
  readonly sold = new Set<string>();
  /** The id of the run of each charge, by its key. */
  readonly charges = new Map<string, string>();
  /** How many rounds each scout has begun. */
  readonly rounds = new Map<string, number>();
  /** No agent whose id begins with one of these may begin a step, because its pause is confirmed. */
  readonly paused = new Set<string>();
  readonly #record: RunRecord;
  #names = 0;

  constructor(record: RunRecord) {
    this.#record = record;
  }

  readonly ledger = defineAgent({
    name: 'ledger',
    retryMessages: { retries: 0 },
    state: { booked: {} as Record<string, number> },
    actions: {
      book({ state }, item: string) {
        state.booked[item] = (state.booked[item] ?? 0) + 1;
      },
    },
    queries: { booked: ({ state }) => state.booked },
  });

  readonly clerk = defineAgent({
    name: 'clerk',
    idleMs: 1_000,
    // An outage must leave many owed messages for the operator.
    retryMessages: { retries: 0 },
    actions: {
      check: async ({ flow, send, key }, sale: string) => {
        await flow.step('ask the provider', () => this.askProvider(`clerk/${key}`));
        await flow.sleep(1_500);
        send(this.ledger, 'all').book(sale);
      },
    },
  });

  readonly till = defineAgent({
    name: 'till',
    home: 'byKey',
    idleMs: 1_000,
    state: { sales: [] as string[] },
    actions: {
      sell: ({ state, send, key }, { sales, delayMs }: { sales: string[]; delayMs: number }) => {
        state.sales.push(...sales);
        for (const sale of sales) send(this.clerk, key).check(sale, delayMs > 0 ? { delayMs } : {});
      },
    },
    queries: { sales: ({ state }) => state.sales },
  });

  readonly scout = defineAgent({
    name: 'scout',
    idleMs: 1_000,
    actions: {
      round: async ({ flow, send, key }, sale?: string): Promise<void> => {
        await flow.step('look around', () => void this.rounds.set(key, (this.rounds.get(key) ?? 0) + 1));
        if (sale !== undefined) send(this.ledger, 'all').book(sale, { delayMs: longestDelayMs });
        send('scout', key)['round']?.(undefined, { delayMs: 3_000 });
      },
    },
  });

  /** The work of a step. */
  askProvider(agent: string): void {
    if (this.paused.values().some((prefix) => agent.startsWith(prefix)))
      this.#record.violated('paused', `${agent} begins a step after its pause was confirmed`);
    if (this.isProviderDown) throw new Error('503');
  }

  newName(prefix: string): string {
    return `${prefix}-${++this.#names}`;
  }

  async sell(mesh: Mesh, shop: string, count: number, how: { delayMs?: number; subject?: string | undefined } = {}) {
    const { delayMs = 0, subject } = how;
    const sales = Array.from({ length: count }, () => this.newName(shop));
    await mesh.agents.get(this.till, shop).sell({ sales, delayMs }, { timeoutMs: 20_000, ...(subject && { subject }) });
    for (const sale of sales) this.sold.add(sale);
    return sales;
  }

  async charge({ agents }: Mesh, key: string): Promise<void> {
    const run = await agents.get(this.ledger, 'all').book.start(key, { idempotencyKey: key });
    this.charges.set(key, run.id);
    await run.result();
  }

  readonly workload: Workload = {
    run: ({ name, mesh, rng, repeat }) => {
      const shop = shopOf[name];
      if (shop === undefined) {
        mesh.agents.host(this.ledger);
        mesh.agents.host(this.clerk);
        mesh.agents.host(this.scout);
        return;
      }
      mesh.agents.host(this.till);
      repeat(2_000, async () => {
        const how = { delayMs: pick(rng, [0, 0, longestDelayMs]), subject: pick(rng, [undefined, ...users]) };
        return `sold ${await this.sell(mesh, shop, 1, how)} ${JSON.stringify(how)}`;
      });
    },
  };
}
