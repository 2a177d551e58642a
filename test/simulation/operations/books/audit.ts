/** Balances the books: each committed message has taken effect once, is still owed, or was reported as ended. */
import type { Deployment } from '../deployment.ts';
import { type Business, longestDelayMs, shopOf } from './business.ts';
import { isOwed, type Operator, on } from './operator.ts';
import type { Stock } from './stock.ts';

export interface Books {
  readonly d: Deployment;
  readonly business: Business;
  readonly stock: Stock;
  readonly operator: Operator;
}

/** A site that was banned may pause for minutes before it dials again. */
const patienceMs = 900_000;

async function committedSales({ d, business }: Books): Promise<Set<string>> {
  const committed = new Set(business.sold);
  for (const host of d.hosts.slice(1)) {
    const shop = shopOf[host.name]!;
    const stored = await on(host, ({ agents }) => agents.get(business.till, shop).sales());
    for (const sale of stored) committed.add(sale);
    const missing = [...business.sold].filter((sale) => sale.startsWith(shop) && !stored.includes(sale));
    if (missing.length > 0)
      d.record.violated('confirmed', `the till has confirmed ${missing}, and has not stored them`);
  }
  return committed;
}

async function read(books: Books) {
  const { d, business, operator } = books;
  const messages = await operator.messages();
  const owed = new Set((await operator.salesOf(messages.filter(isOwed))).values());
  const booked = await on(d.hosts[0]!, ({ agents }) => agents.get(business.ledger, 'all').booked());
  const unpaid = (await committedSales(books)).difference(new Set(Object.keys(booked)));
  const lost = unpaid.difference(owed).difference(operator.ended);
  return { booked, owed, lost, isBusy: messages.some(({ endedAt }) => endedAt === undefined) };
}

/** Waits until no message is on its way, and returns how many are owed. */
export async function audit(books: Books): Promise<number> {
  const { d, business, operator } = books;
  const { record } = d;
  const deadline = record.now + patienceMs;
  let found: Awaited<ReturnType<typeof read>>;
  do {
    await d.sleep(longestDelayMs);
    found = await read(books);
  } while ((found.isBusy || found.lost.size > operator.endedUnread) && record.now < deadline);

  const { booked, owed, lost } = found;
  if (lost.size > operator.endedUnread) record.violated('lost', `nobody was told of the end of ${[...lost]}`);
  for (const [item, times] of Object.entries(booked)) {
    const run = business.charges.get(item);
    const allowed = 1 + operator.freed.filter((id) => id === run).length;
    if (times > allowed) record.violated(run ? 'keys' : 'doubled', `${item} is booked ${times} times`);
    if (owed.has(item)) record.violated('doubled', `${item} is booked, and still owed`);
  }
  // Health looks every ten seconds.
  await d.sleep(12_000);
  const isNamed = d.programs[0]!.health!.findings.some(({ check }) => check === 'messages' || check === 'bans');
  if (isNamed !== owed.size > 0) record.violated('health', `${owed.size} messages are owed, and health says otherwise`);
  return owed.size;
}
