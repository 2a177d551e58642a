/** A hub with a home and two linked sites, whose operator stops, deletes and repairs work at random. */
import { isQuorateError } from '../../../../src/index.ts';
import * as act from '../actions.ts';
import { lasting, untilWhole } from '../calm.ts';
import type { Deployment, Host } from '../deployment.ts';
import { pick, shuffled } from '../draws.ts';
import { work } from '../homes-plan.ts';
import { crash, cut } from '../payments-plan.ts';
import type { Scenario } from '../scenarios.ts';
import { audit, type Books } from './audit.ts';
import { bulkActs } from './bulk-acts.ts';
import { Business, longestDelayMs, sites, users } from './business.ts';
import { type Act, outage, rush } from './events.ts';
import { importActs } from './import-acts.ts';
import { Operator, on } from './operator.ts';
import { pauseActs } from './pause-acts.ts';
import { Stock } from './stock.ts';

async function ban({ d, operator }: Books, subject: string, flags: object = {}): Promise<void> {
  // The ban is stored for a site that is away.
  await operator.command('access ban', { subject, ...flags }).catch((error) => {
    if (!isQuorateError(error, 'NO_QUORUM')) throw error;
  });
  await d.sleep(pick(d.rng, [0, 3_000, longestDelayMs]));
  await operator.command('access unban', { subject });
}

const cleanUp =
  (flags: object): Act =>
  async (books) => {
    const { d, business, operator } = books;
    const key = business.newName('charge');
    const charge = () => on(d.hosts[0]!, (mesh) => business.charge(mesh, key));
    await charge();
    await outage(books);
    await operator.cleanUp(flags);
    await charge();
  };

const acts: Record<string, Act> = {
  /** A device without a battery clock boots a few times. Each life notes more, so its requests outnumber the last's. */
  async reboot({ d, business }) {
    const host = pick(d.rng, d.hosts.slice(2));
    for (const [life, earlierMs] of [7, 0, pick(d.rng, [0, 1, 3, 7])].entries()) {
      await d.end(host, 'power');
      d.start(host, earlierMs);
      await lasting(d, () => (host.programs[0]?.mesh ? undefined : 'it has not started'));
      await on(host, async ({ coordination }) => {
        const notes = coordination.map('notes', { scope: 'home' });
        for (let count = 0; count <= 5 * life; count++) {
          const note = business.newName('note');
          const isConfirmed = await notes.set(note, true).then(
            () => true,
            (error) => (isQuorateError(error, 'UNKNOWN_OUTCOME') ? false : Promise.reject(error)),
          );
          if (isConfirmed && (await notes.get(note)) === undefined)
            d.record.violated('confirmed', `${host.name} has confirmed ${note}, and has not stored it`);
        }
      });
    }
    host.machine.clockAheadMs = 0;
  },
  async 'ban-link'(books) {
    await rush(books);
    await ban(books, `link:${pick(books.d.rng, sites)}`);
  },
  async 'ban-stolen-link'(books) {
    await rush(books, pick(books.d.rng, [undefined, ...users]));
    await ban(books, `link:${pick(books.d.rng, sites)}`, { cancelWork: true });
  },
  async 'ban-user'(books) {
    const user = pick(books.d.rng, users);
    await rush(books, user);
    await ban(books, user);
  },
  'clean-up': cleanUp({}),
  'clean-up-history': cleanUp({ keepKeys: true }),
  'clean-up-all': cleanUp({ includeOwed: true }),
  async rerun(books) {
    await outage(books);
    await Promise.all([books.operator.rerun(), books.operator.rerun()]);
    await work(books.d, books.d.rng.below(4_000));
    await books.operator.rerun();
  },
  async cancel(books) {
    await rush(books);
    await books.operator.endOne('cancel');
  },
  async dismiss(books) {
    await outage(books);
    await books.operator.endOne('delete');
  },
  async 'delete-agent'({ d, business, operator }) {
    const key = business.newName('scout');
    await on(d.hosts[0]!, ({ agents }) => agents.get(business.scout, key).round(key));
    business.sold.add(key);
    await d.sleep(pick(d.rng, [0, 2_000, 2_990 + d.rng.below(30)]));
    await operator.command('agents delete', { id: `scout/${key}` });
    const rounds = business.rounds.get(key);
    await d.sleep(7_000);
    if (business.rounds.get(key) !== rounds) d.record.violated('revived', `${key} goes on after its deletion`);
  },
  ...pauseActs,
  ...bulkActs,
  ...importActs,
  crash: ({ d }) => crash(d, pick(d.rng, d.hosts)),
  cut: ({ d }) => cut(d, pick(d.rng, d.hosts)),
};

async function open(d: Deployment, hub: Host): Promise<void> {
  hub.acceptsLinks = true;
  await act.startAll(d, [hub, d.addHost(1, { home: 'eu' })]);
  await untilWhole(d);
  for (const name of sites) {
    const grant = { agents: [{ name: `clerk/${name}`, methods: ['check'] }] };
    const invitation = await on(hub, ({ links }) => links.invite(name, { grant }));
    d.start(Object.assign(d.addHost(), { invitation }));
  }
}

function scenarioWith(chosen: readonly Act[]): Scenario {
  async function run(d: Deployment, hub: Host): Promise<void> {
    const business = new Business(d.record);
    const stock = new Stock(d, business);
    const books = { d, business, stock, operator: new Operator(d, hub) };
    d.load.add('books', business.workload);
    d.load.add('stock', stock.workload);
    await open(d, hub);
    for (const one of shuffled(d.rng, chosen)) {
      await untilWhole(d);
      await one(books);
    }
    d.load.stop();
    await untilWhole(d);
    await stock.check(stock.aisles);
    if ((await audit(books)) === 0) return;
    await books.operator.rerun();
    if ((await audit(books)) > 0) d.record.violated('lost', 'some messages are owed, and cannot be run again');
  }
  return { layout: 'star', hosts: [1], coordination: { promoteUpTo: 0 }, busy: 'books', run };
}

export const bookScenarios: Record<string, Scenario> = {
  books: scenarioWith(Object.values(acts)),
  ...Object.fromEntries(Object.entries(acts).map(([name, one]) => [`books-${name}`, scenarioWith([one, one])])),
};
