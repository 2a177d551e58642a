/** Requests of a test's own, for the link below the parts that use it. */

import * as v from 'valibot';
import { expect } from 'vitest';
import { linksOf } from '../../../src/features/links/node/node-links.ts';
import type { LinkRequest, Links } from '../../../src/features/links/wire/links.ts';
import type { Mesh } from '../../../src/index.ts';
import type { SimulatedMesh } from '../../../src/testing.ts';

export const grant = { agents: ['ledger/all'] };
export const shop = { zone: 'shop-7', link: { grant } };

export const request = (name: string): LinkRequest<string, string> => ({
  name,
  servedBy: ['hub', 'site'],
  input: v.string(),
  reply: v.string(),
});
const whoAmI = request('test.whoAmI');

export const seam = (mesh: Mesh): Links => linksOf(mesh.links);

/** Asks across the link, and resolves with the subject that the other side has seen. */
export function ping(sim: SimulatedMesh, from: Mesh): Promise<string> {
  for (const node of sim.nodes.filter((one) => one.health().alive))
    seam(node).serve(whoAmI, async (_, { peer }) => peer.principal.subject);
  return seam(from).ask(seam(from).site === undefined ? shop.zone : 'hub', whoAmI, '');
}

export async function until(sim: SimulatedMesh, holds: () => unknown): Promise<void> {
  for (const began = sim.now; !(await holds()); await sim.advance(250))
    if (sim.now - began > 300_000) throw new Error(`This has not come true: ${holds}`);
}

export const untilUp = (sim: SimulatedMesh, site: Mesh): Promise<void> =>
  until(sim, () => seam(site).isUp('hub')).catch(async (cause: unknown) => {
    throw new Error(`The site has no link: ${(await site.links.list())[0]?.problem}`, { cause });
  });

export const findingOf = (mesh: Mesh, name = 'link') => mesh.health().findings.find(({ check }) => check === name);

/** Waits until the health of a site gives this reason, and checks that the site is ready and has no link. */
export async function untilRefused(sim: SimulatedMesh, site: Mesh, why: RegExp): Promise<void> {
  await until(sim, () => why.test(findingOf(site)?.found ?? '')).catch((cause: unknown) => {
    throw new Error(`Expected ${why}, but health says: ${findingOf(site)?.found}`, { cause });
  });
  expect([site.health().ready, seam(site).isUp('hub')]).toEqual([true, false]);
}
