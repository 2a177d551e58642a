/**
 * Sellers in three homes allocate lots at the same time, to buyers in all of them. The checker compares what each
 * allocation reports with what the buyers hold.
 */
import type { ActionContext, Allocation, AllocationGoal, Award, Mesh, MeshFlow } from '../../../../src/index.ts';
import * as quorate from '../../../../src/index.ts';
import type { Record } from '../record.ts';
import { eventually, patience, type Workload } from './workload.ts';

const rules = { firm: {}, outlet: { home: 'byKey' }, trader: { home: 'spread' } } as const;
type Kind = keyof typeof rules;
const buyers: readonly (readonly [kind: Kind, key: string])[] = [
  ['firm', 'a'],
  ['outlet', 'eu/a'],
  ['outlet', 'shop/a'],
  ['trader', 'a'],
];

/** A buyer has new credits for each period, so that it competes until the end. Prices are exact in floating point. */
const credits = 30;
const periodMs = 8_000;
/** Only the bid states these limits of one sale, so only the allocation can keep them. */
const perSale = { capacity: 2, budget: 15 };

interface Lot {
  readonly sale: number;
  readonly period: number;
  readonly prices: { readonly [buyer: string]: number };
}
interface Sale {
  readonly lots: readonly Lot[];
  readonly units: number;
  readonly goal: AllocationGoal;
  readonly awardMs: number | undefined;
}
interface Books {
  won: Award<Lot>[];
}

const totalOf = (awards: readonly Award<Lot>[]): number => awards.reduce((sum, { price }) => sum + price, 0);
const creditsLeft = (won: readonly Award<Lot>[], { period }: Lot): number =>
  credits - totalOf(won.filter(({ lot }) => lot.period === period));
const unitOf = ({ lot, index, unit }: Pick<Award<Lot>, 'lot' | 'index' | 'unit'>): string =>
  `unit ${unit} of lot ${index} in sale ${lot.sale}`;

async function award({ state, flow }: ActionContext<Books>, offered: Award<Lot>): Promise<boolean> {
  if (offered.price > creditsLeft(state.won, offered.lot)) return false;
  state.won.push(offered);
  // A crash or a timeout can now meet an award that is half done.
  if (offered.price % 1 === 0) await flow.sleep(300);
  if (offered.price % 3 === 0) throw new Error('The award is declined.');
  return true;
}

const buyerOf = (name: Kind, changes: object = {}) =>
  quorate.defineAgent({
    name,
    ...rules[name],
    idleMs: 1_000,
    state: { won: [] } as Books,
    answers: {
      sale: ({ id, state }, lots: Lot[]) => ({
        prices: lots.map(({ prices }) => prices[id]),
        capacity: perSale.capacity,
        budget: Math.min(perSale.budget, creditsLeft(state.won, lots[0]!)),
      }),
    },
    actions: { award },
    queries: { won: ({ state }) => [...state.won] },
    ...changes,
  });

const bidders = buyers.map((buyer) => buyer.join('/'));
const sell = (flow: MeshFlow, sale: Sale) => flow.allocate('sale', { bidders, deadlineMs: 4_000, ...sale });

function checkHoldings(record: Record, held: readonly Award<Lot>[]): void {
  for (const [unit, awards] of Map.groupBy(held, unitOf))
    if (awards.length > 1) record.violated('lots', `${unit} went to ${awards.map(({ agent }) => agent)}`);
  for (const [who, awards] of Map.groupBy(held, ({ agent, lot }) => `${agent} in period ${lot.period}`))
    if (totalOf(awards) > credits) record.violated('budgets', `${who} spent ${totalOf(awards)}`);
  for (const [who, awards] of Map.groupBy(held, ({ agent, lot }) => `${agent} in sale ${lot.sale}`))
    if (totalOf(awards) > perSale.budget || awards.length > perSale.capacity)
      record.violated('budgets', `${who} won ${awards.length} units for ${totalOf(awards)}`);
}

function checkResult(record: Record, sale: Sale, result: Allocation<Lot>, holders: Map<string, string>): void {
  const listed = [...result.awards, ...result.unawarded].map(unitOf);
  if (listed.length !== sale.lots.length * sale.units || new Set(listed).size < listed.length)
    record.violated('awards', `a result does not list each unit once: ${listed}`);
  for (const one of result.awards) {
    const holder = holders.get(unitOf(one));
    if (holder !== one.agent) record.violated('awards', `${one.agent} won ${unitOf(one)}, but ${holder} holds it`);
    record.count('awards');
  }
  for (const one of result.unawarded) {
    const holder = holders.get(unitOf(one));
    if (holder !== undefined && holder !== one.agent)
      record.violated('awards', `${holder} holds ${unitOf(one)}, which is unawarded: ${one.reason}`);
    record.count(`unawarded: ${one.why}${holder === undefined ? '' : ', but held'}`);
  }
  if (result.declined > 0) record.count('sales with declines');
}

/** `unfit` names the processes whose code cannot take an award. */
export function allocations(record: Record, unfit: ReadonlySet<string>): Workload {
  const seller = quorate.defineAgent({
    name: 'seller',
    home: 'byKey',
    idleMs: 1_000,
    actions: { sell: ({ flow }, sale: Sale) => sell(flow, sale) },
  });
  const sales = new Map<string, Sale>();
  let saleNumber = 0;

  async function unfinished(mesh: Mesh): Promise<string[]> {
    const all = await Promise.all([...sales.keys()].map((id) => mesh.workflows.get(id).status(patience)));
    return all
      .filter(({ state }) => state !== 'done')
      .map(({ id, state, delay }) => `${id} is ${state}: ${delay?.message}`);
  }

  return {
    run({ name, mesh, signal, rng, repeat }) {
      const home = { host1: 'eu', host2: 'shop' }[name];
      const kinds = ({ eu: ['outlet', 'trader'], shop: ['outlet'] }[home ?? ''] ?? ['firm', 'trader']) as Kind[];
      for (const kind of kinds) mesh.agents.host(buyerOf(kind, unfit.has(name) ? { actions: {} } : {}));
      const workflow = home === undefined ? mesh.workflows.define('sell', sell) : undefined;
      if (home !== undefined) mesh.agents.host(seller);
      const start = async (number: number): Promise<string> => {
        const lots = Array.from({ length: 1 + rng.below(3) }, () => ({
          sale: number,
          period: Math.floor(record.now / periodMs),
          prices: Object.fromEntries(bidders.map((id) => [id, 2 + rng.below(40) / 4])),
        }));
        const sale: Sale = {
          lots,
          units: 1 + rng.below(2),
          goal: rng.below(2) === 0 ? 'lowestCost' : 'highestBid',
          awardMs: rng.below(3) === 0 ? 5 + rng.below(400) : undefined,
        };
        const starter = workflow ?? mesh.agents.get(seller, `${home}/${number}`).sell;
        const { id } = await starter.start(sale, { timeoutMs: 5_000, signal });
        sales.set(id, sale);
        record.count(`sales of ${home ?? 'the root'}`);
        return `sale ${number} is ${id}`;
      };
      repeat(5_000, async () => `${await Promise.all([start(++saleNumber), start(++saleNumber)])}`);
    },
    async verify(client) {
      const { mesh } = client;
      await eventually(client, async () => (await unfinished(mesh)).length === 0);
      const open = await unfinished(mesh);
      if (open.length > 0) return record.violated('liveness', open.join('\n'));
      const reads = buyers.map(([kind, key]) => mesh.agents.get(buyerOf(kind), key).won(undefined, patience));
      const held = (await Promise.all(reads)).flat();
      checkHoldings(record, held);
      const holders = new Map(held.map((one) => [unitOf(one), one.agent]));
      for (const [id, sale] of sales)
        checkResult(record, sale, await mesh.workflows.get<Allocation<Lot>>(id).result(patience), holders);
    },
  };
}
