/** The office or the shop of `drain.ts`. Each of 64 tills reports numbered sales to a ledger of its own. */
import { createMesh, defineAgent, type MeshOptions } from '../../src/index.ts';
import { timed } from '../harness.ts';
import { inParallel } from '../peers/loops.ts';

const tills = 64;
const salesPerAction = 25;

const ledger = defineAgent({
  name: 'ledger',
  state: { sales: 0, misplaced: 0 },
  actions: {
    count({ state }, sale: { readonly number: number; readonly price: number }) {
      state.sales += 1;
      if (sale.number !== state.sales) state.misplaced += 1;
    },
  },
  queries: { read: ({ state }) => ({ ...state }) },
});

const till = defineAgent({
  name: 'till',
  home: 'byKey',
  state: { sales: 0 },
  actions: {
    sell({ state, send, key }, count: number) {
      for (let left = count; left > 0; left--) send(ledger, key).count({ number: ++state.sales, price: 3 });
    },
  },
});

process.on('disconnect', () => process.exit());
const options = JSON.parse(process.argv[2] ?? '') as MeshOptions;
const mesh = await createMesh(options);
if (options.mode === 'hybrid') mesh.agents.host(till);
else mesh.agents.host(ledger);

const requests = {
  async sell(count: number): Promise<number> {
    await inParallel(Math.ceil(count / salesPerAction), tills, (n) =>
      mesh.agents.get(till, `shop/${n % tills}`).sell(Math.min(salesPerAction, count - n * salesPerAction)),
    );
    return count;
  },
  async counted(): Promise<number> {
    const all = await Promise.all(Array.from({ length: tills }, (_, n) => mesh.agents.get(ledger, `shop/${n}`).read()));
    if (all.some(({ misplaced }) => misplaced > 0)) throw new Error('A sale was lost, repeated or overtaken.');
    return all.reduce((sum, { sales }) => sum + sales, 0);
  },
  async roundTripMs(): Promise<number> {
    const { read } = mesh.agents.get(ledger, 'shop/0');
    await read();
    return timed(() => read());
  },
  async heapMb(): Promise<number> {
    globalThis.gc?.();
    return process.memoryUsage().heapUsed / 1e6;
  },
  peakRssMb: async (): Promise<number> => process.resourceUsage().maxRSS / 1e3,
};
export type Request = keyof typeof requests;

process.on('message', async ([name, count]: [Request, number]) => process.send?.(await requests[name](count)));
process.send?.(0);
