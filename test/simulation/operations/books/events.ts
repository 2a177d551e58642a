/** What the acts of the operator meet: a rush of sales, an outage of the provider, and faults. */
import { isQuorateError } from '../../../../src/index.ts';
import { untilWhole } from '../calm.ts';
import type { Host } from '../deployment.ts';
import { pick } from '../draws.ts';
import { work } from '../homes-plan.ts';
import { crash, cut } from '../payments-plan.ts';
import type { Books } from './audit.ts';
import { longestDelayMs, shopOf } from './business.ts';
import { on } from './operator.ts';
import type { Aisle } from './stock.ts';

export type Act = (books: Books) => Promise<void>;

/** Lets each till sell a few, so that an act meets messages that are delayed, on their way, queued and running. */
export async function rush({ d, business }: Books, subject?: string): Promise<void> {
  const sell = (host: Host, count: number, delayMs: number) =>
    on(host, (mesh) => business.sell(mesh, shopOf[host.name]!, count, { delayMs, subject })).catch((error) => {
      // A site that was away may not know yet that a ban is lifted.
      if (!isQuorateError(error, 'NOT_PERMITTED')) throw error;
    });
  await Promise.all(d.hosts.slice(1).flatMap((host) => [sell(host, 1, longestDelayMs), sell(host, 2, 0)]));
  await d.sleep(pick(d.rng, [0, 200, 2_000]));
}

export async function outage(books: Books, aisles: readonly Aisle[] = []): Promise<void> {
  books.d.does('the provider fails');
  books.business.isProviderDown = true;
  await Promise.all([rush(books), books.stock.deliver(aisles)]);
  await work(books.d, 2_000);
  books.business.isProviderDown = false;
}

/** Crashes or cuts off the host of one aisle, and waits until the mesh is whole. */
export async function fault({ d }: Books, aisles: readonly Aisle[]): Promise<void> {
  await pick(d.rng, [crash, crash, cut])(d, pick(d.rng, aisles).host);
  await untilWhole(d);
}
