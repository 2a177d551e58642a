/** The operator changes many runs or agents in each kind of home, while hosts crash or are cut off. */
import type { BulkReport } from '../../../../src/index.ts';
import * as act from '../actions.ts';
import { patienceMs, untilWhole } from '../calm.ts';
import type { Host } from '../deployment.ts';
import type { Books } from './audit.ts';
import { type Act, fault, outage } from './events.ts';
import { on } from './operator.ts';

/** The input of an operation, and the host on which it is given. */
interface Order {
  readonly desk: Host;
  readonly where: string;
  readonly [option: string]: unknown;
}

async function reportOf({ d }: Books, desk: Host, id: string): Promise<BulkReport> {
  for (const deadline = d.record.now + patienceMs; ; await d.sleep(1_000)) {
    const report = await on(desk, ({ workflows }) => workflows.progress(id));
    if (['waiting', 'running'].includes(report.state) && d.record.now < deadline) continue;
    d.record.say(`  ${JSON.stringify(report)}`);
    if (report.state !== 'done') d.record.violated('bulk', `'${report.verb} ${report.terms}' is ${report.state}`);
    return report;
  }
}

/** Begins the changes together, and waits for their ends. It repeats only those that report a gap, as the guide says. */
async function change(books: Books, name: string, orders: readonly Order[], meanwhile?: () => Promise<void>) {
  const begin = ({ desk, ...input }: Order) =>
    books.operator.command<BulkReport>(name, { ...input, wait: false }, desk);
  const begun = await Promise.all(orders.map(begin));
  await meanwhile?.();
  for (const [index, order] of orders.entries()) {
    const { failed, absent } = await reportOf(books, order.desk, begun[index]!.id!);
    if (failed + absent.length > 0) await reportOf(books, order.desk, (await begin(order)).id!);
  }
}

const countOf = async ({ desk, where }: Order): Promise<number> =>
  (await on(desk, ({ workflows }) => workflows.select(where).count())).total;

/** Checks that each selection has runs before the work, and none after it. */
async function emptying({ d }: Books, orders: readonly Order[], work: () => Promise<void>): Promise<void> {
  const before = await Promise.all(orders.map(countOf));
  await work();
  for (const [index, order] of orders.entries()) {
    const left = await countOf(order);
    if (before[index] === 0 || left > 0)
      d.record.violated('effect', `'${order.where}' had ${before[index]} runs before its change, and has ${left}`);
  }
}

/** Cuts the power of the hosts that carry out the changes, while those are under way. */
async function crashDesks({ d }: Books, orders: readonly Order[]): Promise<void> {
  const desks = [...new Set(orders.map(({ desk }) => desk))];
  await d.sleep(d.rng.below(1_500));
  const open = await on(desks[0]!, ({ workflows }) => workflows.list({ workflow: 'quorate.bulk', open: true }));
  await Promise.all(desks.map((desk) => act.restart(d, desk, 'power', 500)));
  await untilWhole(d);
  if (open.length > 0) d.record.count('bulk changes that outlived a crash');
}

export const bulkActs: Record<string, Act> = {
  async 'rerun-each'(books) {
    const { d, stock } = books;
    const aisles = stock.newAisles();
    await outage(books, aisles);
    const orders = [
      { desk: d.hosts[0]!, where: 'kind=clerk state=failed', perSecond: 5, again: true },
      ...aisles.map(({ desk, prefix }) => ({ desk, where: `agent~${prefix} state=failed`, perSecond: 1 })),
    ];
    const unrepaired = orders.map(({ desk, where }) => ({ desk, where: `${where} rerun=false` }));
    // The last step that has met the outage may not have ended its run yet.
    await d.sleep(500);
    await emptying(books, unrepaired, () =>
      change(books, 'workflows rerun-each', [...orders, ...orders], () => crashDesks(books, orders)),
    );
    await change(books, 'workflows rerun-each', orders.slice(1));
    await stock.check(aisles);
  },
  async 'call-each'(books) {
    const { business, stock } = books;
    const aisles = stock.newAisles();
    await stock.deliver(aisles);
    await stock.check(aisles);
    const call = { action: 'store', input: business.newName('gift'), perSecond: 1 };
    const orders = aisles.map(({ desk, prefix }) => ({ desk, where: `prefix=${prefix}`, ...call }));
    await change(books, 'agents call-each', [...orders, ...orders], () => fault(books, aisles));
    for (const { ids } of aisles) stock.expect(ids, call.input);
    await stock.check(aisles);
  },
  /** One chain goes back and forth between the root and the home, and one goes round at a site. */
  async 'cancel-chain'(books) {
    const { d, stock } = books;
    const aisles = stock.newAisles();
    const orders: Order[] = [];
    for (const [desk, near] of Map.groupBy(aisles, ({ desk }) => desk)) {
      const ring = near.flatMap(({ ids }) => ids.slice(1));
      const { id } = await on(desk, (mesh) => stock.get(mesh, near[0]!.ids[0]).reorder.start(ring));
      orders.push({ desk, where: `origin=${id}` });
    }
    await d.sleep(1_500 + d.rng.below(1_500));
    for (const order of orders)
      if ((await countOf(order)) < 3) d.record.violated('effect', `the chain of ${order.where} has not grown`);
    await change(books, 'workflows cancel-each', orders, () => fault(books, aisles));
    const { reorders } = stock;
    await d.sleep(5_000);
    if (stock.reorders > reorders) d.record.violated('revived', 'a chain goes on after it was cancelled');
  },
  /** The audit notices if this deletes an owed message, or frees the key of the charge. */
  async 'delete-each'(books) {
    const { d, business, stock } = books;
    const hub = d.hosts[0]!;
    const aisles = stock.newAisles();
    const key = business.newName('charge');
    await stock.deliver(aisles);
    await stock.check(aisles);
    await on(hub, (mesh) => business.charge(mesh, key));
    await outage(books);
    const ofStock = aisles.map(({ desk, prefix }) => ({ desk, where: `agent~${prefix}`, perSecond: 2 }));
    const ofSales = [
      { desk: hub, where: 'kind=clerk,till since=30s' },
      { desk: hub, where: 'kind=ledger since=30s', keepKeys: true },
    ];
    await emptying(books, ofStock, () =>
      change(books, 'workflows delete-each', [...ofStock, ...ofSales], () => fault(books, aisles)),
    );
    await on(hub, (mesh) => business.charge(mesh, key));
  },
};
