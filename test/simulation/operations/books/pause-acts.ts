/** The operator pauses kinds and agents that are at work, and unpauses them after a fault. */
import type { BulkReport } from '../../../../src/index.ts';
import { untilWhole } from '../calm.ts';
import type { Host } from '../deployment.ts';
import { pick } from '../draws.ts';
import type { Books } from './audit.ts';
import { type Act, fault, rush } from './events.ts';
import { on } from './operator.ts';
import type { Aisle } from './stock.ts';

interface Target {
  readonly where: string;
  readonly desk: Host;
  /** The start of the ids that the checker watches. */
  readonly prefix: string;
}

async function pause({ business, operator }: Books, { where, desk, prefix }: Target): Promise<void> {
  const { absent } = await operator.command<BulkReport>('agents pause', { where }, desk);
  if (absent.length === 0) business.paused.add(prefix);
}

async function unpause({ d, business, operator }: Books, { where, desk, prefix }: Target): Promise<void> {
  const held = await on(desk, ({ workflows }) => workflows.select(`state=paused agent~${prefix}`).count());
  if (held.total === 0) d.record.violated('effect', `the pause of ${where} holds no run`);
  else d.record.count('pauses that held a run');
  business.paused.delete(prefix);
  await operator.command('agents unpause', { where }, desk);
}

const pausing =
  (targetIn: (aisle: Aisle) => Target, clerks: Omit<Target, 'desk'>): Act =>
  async (books) => {
    const { d, stock } = books;
    const aisles = stock.newAisles();
    const targets = [...aisles.map(targetIn), { ...clerks, desk: d.hosts[0]! }];
    await rush(books);
    // The pause meets runs that start, go from step to step, or end their sleep.
    const delivered = stock.deliver(aisles);
    await d.sleep(pick(d.rng, [0, 280]) + d.rng.below(60));
    await Promise.all([delivered, ...targets.map((target) => pause(books, target))]);
    await Promise.all([stock.deliver(aisles), rush(books)]);
    await fault(books, aisles);
    await Promise.all(targets.map((target) => unpause(books, target)));
    await stock.check(aisles);
  };

const kindOf = ({ kind, desk, prefix }: Aisle): Target => ({ where: `kind=${kind}`, desk, prefix });
const firstOf = ({ ids: [id], desk }: Aisle): Target => ({ where: `id=${id}`, desk, prefix: id });

export const pauseActs: Record<string, Act> = {
  'pause-kind': pausing(kindOf, { where: 'kind=clerk', prefix: 'clerk/' }),
  'pause-agent': pausing(firstOf, { where: 'id=clerk/eu', prefix: 'clerk/eu' }),
  /** The home misses the end of a pause, and must catch up by itself. */
  async 'unpause-absent-home'(books) {
    const { d, business, stock, operator } = books;
    const aisle = stock.newAisles()[1]!;
    const target = kindOf(aisle);
    await pause(books, target);
    await stock.deliver([aisle]);
    await d.end(aisle.host, 'power');
    business.paused.delete(target.prefix);
    const { absent } = await operator.command<BulkReport>('agents unpause', { where: target.where });
    if (absent.length === 0) d.record.violated('effect', 'an unpause does not name the home that is down');
    d.start(aisle.host);
    await untilWhole(d);
    await stock.check([aisle]);
  },
};
