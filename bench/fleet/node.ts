/** The office or a shop, with agents like those of examples/shops. It runs beside a build of the package. */
import type * as Quorate from '../../src/index.ts';
import { serve } from './serve.ts';

const { createMesh, defineAgent }: typeof Quorate = await import(new URL('dist/index.js', import.meta.url).href);

const ledger = defineAgent({
  name: 'ledger',
  state: { sales: 0 },
  actions: {
    count({ state, send }, shop: string): void {
      state.sales += 1;
      send(till, shop).confirm();
    },
    review: ({ state }) => ++state.sales,
  },
});

const till = defineAgent({
  name: 'till',
  home: 'byKey',
  state: { confirmed: 0 },
  actions: {
    sell({ send, key }): void {
      send(ledger, 'all').count(key);
    },
    confirm({ state }): void {
      state.confirmed += 1;
    },
  },
  queries: { confirmed: ({ state }) => state.confirmed },
});

const grant = {
  agents: [{ name: 'ledger/all', methods: ['count'] }],
  maps: [{ name: 'prices', can: ['read'] }],
} as const;

let mesh: Quorate.Mesh;
let reviews = 0;

const functions = {
  async start(directory: string, options: Quorate.MeshOptions): Promise<void> {
    process.env['QUORATE_STATE_DIR'] = directory;
    process.env['QUORATE_RUNTIME_DIR'] = `${directory}-run`;
    mesh = await createMesh({ logLevel: 'error', ...options });
    if (options.mode === 'cluster') mesh.agents.host(ledger);
    else mesh.agents.host(till);
  },
  invite: (names: readonly string[]) => Promise.all(names.map((name) => mesh.links.invite(name, { grant }))),
  online: async () => (await mesh.links.list()).filter(({ state }) => state === 'online').length,
  /** Wakes an agent that concerns no shop. */
  work: () => mesh.agents.get(ledger, `review-${reviews++}`).review(),
  setPrice: (price: number) => mesh.coordination.map<number>('prices').set('tea', price),
  price: async () => (await mesh.coordination.map<number>('prices').get('tea'))?.value,
  sell: () => mesh.agents.get(till, 'shop').sell(),
  confirmed: () => mesh.agents.get(till, 'shop').confirmed(),
};
export type NodeFunctions = typeof functions;
serve(functions);
