/** An office and its linked shops, whose agents send each other what a test tells them to. */
import { createHash } from 'node:crypto';
import { expect } from 'vitest';
import { type AccessGrant, defineAgent, type Mesh, type QuorateError, type SendOptions } from '../../../src/index.ts';
import { type SimulatedNodeOptions, type SimulationOptions, simulateMesh } from '../../../src/testing.ts';

interface Order {
  /** The id of an agent. */
  readonly to: string;
  readonly method?: string;
  readonly input?: unknown;
  readonly items?: readonly unknown[];
  readonly options?: SendOptions & { readonly timeoutMs?: number };
}

type Actions = Record<'note', (message: unknown) => unknown>;
const named = (id: string) => [id.slice(0, id.indexOf('/')), id.slice(id.indexOf('/') + 1)] as const;

export const noise = (length: number): Uint8Array =>
  Uint8Array.from({ length }, (_, at) => Math.imul(at, at + length) >>> 19);
/** Unlike `noise`, it has no two chunks that are equal. */
export const photoOf = (length: number): Uint8Array =>
  new Uint8Array(createHash('shake256', { outputLength: length }).update(String(length)).digest());
export const upTo = (length: number): number[] => Array.from({ length }, (_, at) => at);

const kindOf = (name: string, options: { readonly home?: 'byKey' } = {}) =>
  defineAgent({
    name,
    ...options,
    keepMs: 60_000,
    state: { notes: [] as unknown[] },
    actions: {
      note: ({ state }, item: unknown) => state.notes.push(item instanceof Uint8Array ? item.length : item),
      secret: ({ state }, item: unknown) => state.notes.push(item),
      who: ({ subject }) => subject,
      make: (_, length: number) => photoOf(length),
      nap: ({ flow }, ms: number) => flow.sleep(ms),
      follow: ({ subscribe }, topic: string) => subscribe(topic, 'note'),
      tell({ send }, { to, method = 'note', items = [], options }: Order) {
        for (const item of items) send<Actions>(...named(to))[method as 'note'](item, options);
      },
      /** Returns the result, or the code of the error. */
      ask: ({ flow }, { to, method = 'note', input, options }: Order): Promise<unknown> =>
        flow
          .call<Actions>(...named(to))
          [method as 'note'](input, options)
          .catch((error: QuorateError) => ((error.cause ?? error) as QuorateError).code),
    },
    queries: { notes: ({ state }) => state.notes },
  });

export const ledger = kindOf('ledger');
export const till = kindOf('till', { home: 'byKey' });
const vault = kindOf('vault', { home: 'byKey' });
export const diary = kindOf('diary');

const kinds = { ledger, till, vault, diary };
export const agent = (mesh: Mesh, id: string) => mesh.agents.get(kinds[named(id)[0] as keyof typeof kinds], { id });

const methods = ['note', 'who', 'make', 'nap', 'tell'];
export const grant: Omit<AccessGrant, 'subject'> = {
  agents: ['ledger/', 'vault/', 'till/'].map((prefix) => ({ prefix, methods })),
};
export const shopNamed = (zone: string, more: object = {}): SimulatedNodeOptions => ({
  zone,
  link: { grant: { ...grant, ...more } },
});

/** The first node is the office. A node of a further home of the hub hosts `vault`, and any other `till`. */
export async function fleet(others = [shopNamed('shop')], options: Partial<SimulationOptions> = {}) {
  const errors: string[] = [];
  const quiet = (): void => undefined;
  const logger = { debug: quiet, info: quiet, warn: quiet, error: (text: string) => void errors.push(text) };
  const nodes = [{ acceptLinks: true }, ...others].map((node) => ({ ...node, logger }));
  const sim = await simulateMesh({ validators: 1, ...options, nodes });
  const hosted = [ledger, ...others.map(({ home, link }) => (home !== undefined && !link ? vault : till))];
  const deploy = (mesh: Mesh): Mesh => {
    mesh.agents.host(hosted[sim.nodes.indexOf(mesh)] ?? till);
    return mesh;
  };
  const [office, shop, third] = sim.nodes.map(deploy) as [Mesh, Mesh, Mesh];
  await sim.advance(8_000);
  return {
    sim,
    office,
    shop,
    third,
    deploy,
    /** A test that expects an error takes it out. */
    errors,
    async [Symbol.asyncDispose]() {
      await sim.stop();
      expect(errors).toEqual([]);
    },
  };
}
