/** An office and its shops. Both kinds have the same methods, so each test runs in both directions. */
import { expect } from 'vitest';
import { guarded } from '../../../../src/control/access/guard.ts';
import type { OperationContext } from '../../../../src/control/operation.ts';
import { operationsByHeading } from '../../../../src/control/operations.ts';
import { type AccessGrant, defineAgent, type Mesh, NonRetryableError } from '../../../../src/index.ts';
import { simulateMesh } from '../../../../src/testing.ts';

export const kindNamed = (name: string, home?: 'byKey') =>
  defineAgent({
    name,
    ...(home && { home }),
    state: { notes: [] as unknown[] },
    actions: {
      add: ({ state }, note: unknown) => state.notes.push(note),
      async addSlowly({ state, flow }, note: unknown) {
        await flow.sleep(3_000);
        return state.notes.push(note);
      },
      ask: async ({ flow }, question: string) => (await flow.approve('go', question)).by,
      fail() {
        throw Object.assign(new NonRetryableError('Sold out', { cause: new RangeError('none') }), { item: 'tea' });
      },
      clear({ state }) {
        state.notes = [];
      },
    },
    queries: { notes: ({ state }) => state.notes },
    clients: ['add', 'ask', 'notes'],
    publish: ({ notes }) => notes,
    metadata: ({ notes }) => ({ count: notes.length }),
  });

export const ledger = kindNamed('ledger');
export const till = kindNamed('till', 'byKey');

export type Grant = Omit<AccessGrant, 'subject'>;

const methods = ['add', 'addSlowly', 'ask', 'fail', 'clear', 'notes'];
export const onLedgers: Grant = {
  agents: [{ prefix: 'ledger/', methods, can: ['call', 'read', 'cancel', 'approve'] }],
};

/** Returns a function that runs an operation as a client, such as a page or Python, would. */
export async function clientOf(mesh: Mesh, subject: string, grant: Grant) {
  const client = await mesh.access.verify(await mesh.access.grant({ subject, ...grant }));
  const context = { client, signal: new AbortController().signal } as OperationContext;
  const all = Object.values(operationsByHeading).flat();
  return async (name: string, input: Record<string, unknown>) =>
    guarded(all.find((one) => one.name === name) ?? expect.unreachable()).run(mesh, input, context);
}

export function hosting(mesh: Mesh, kind: typeof till, keepMs?: number): Mesh {
  mesh.agents.host(kind, keepMs === undefined ? {} : { keepMs });
  return mesh;
}

export async function fleetOf(
  names: readonly string[],
  { grant = onLedgers, keepMs }: { grant?: Grant; keepMs?: number } = {},
) {
  const sites = names.map((zone) => ({ zone, link: { grant } }));
  const sim = await simulateMesh({ nodes: [{}, ...sites] });
  const [office, ...shops] = sim.nodes as unknown as [Mesh, Mesh, Mesh, ...Mesh[]];
  hosting(office, ledger, keepMs);
  for (const shop of shops) hosting(shop, till, keepMs);
  await sim.advance(2_000);
  /** Resolves when both sides have noticed the cut. */
  const cutOff = (shop: Mesh): Promise<void> => {
    sim.partition([shop]);
    return sim.advance(120_000);
  };
  return { sim, office, shops, cutOff, [Symbol.asyncDispose]: () => sim.stop() };
}

/** Resolves when a site has its link. */
export async function whenOnline({ sim }: Awaited<ReturnType<typeof fleetOf>>, shop: Mesh): Promise<void> {
  while ((await shop.links.list())[0]?.state !== 'online') await sim.advance(1_000);
  await sim.advance(2_000);
}
