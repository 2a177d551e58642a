// The agents of a chain of shops. None of this code knows whether a shop has a link.
import { defineAgent, type Mesh, type SharedDocument } from 'quorate';

/** The office sets the prices, and each shop reads its own copy. */
export const pricesIn = (mesh: Mesh) => mesh.coordination.map<number>('prices');

export type Till = ReturnType<typeof tillIn>;

/**
 * Each shop has a ledger of its own, such as `ledger/north`, and its grant names only that one. So the key says who has
 * sold. A name in the message would prove nothing, because a shop can send what it likes. The kind has no home, so it
 * lives in the office.
 */
export const ledger = defineAgent({
  name: 'ledger',
  state: { sales: 0, takings: 0 },
  actions: {
    async count({ state, flow, send, key: shop }, price: number) {
      if (!Number.isFinite(price) || price < 0) throw new Error('A price must be a number, 0 or more.');
      state.sales += 1;
      state.takings += price;
      await flow.step('print', () => console.log(`${shop}: ${state.sales} sold for €${state.takings}`));
      send<Till>('till', shop).confirm();
    },
  },
});

/** `till/north` lives in the shop `north`. All shops sell from one `stock`, which has a counter for each item. */
export const tillIn = (mesh: Mesh, stock: SharedDocument) =>
  defineAgent({
    name: 'till',
    home: 'byKey',
    state: { sold: 0, counted: 0 },
    actions: {
      async sell({ state, flow, send, key: shop }, item: string) {
        const price = await flow.step('look up the price', async () => (await pricesIn(mesh).get(item))?.value);
        if (price === undefined) throw new Error(`We do not sell ${item}.`);

        // An edit is not committed with the state, so a crash can run its step twice. The till therefore counts its
        // sales in the same transaction as the stock, and a second run sees that this one is in it.
        const sales = stock.getCounter(`sales/${shop}`);
        const before = await flow.step('count the earlier sales', () => sales.value);
        await flow.step('take it from the stock', async () => {
          if (sales.value === before) {
            stock.transact(() => {
              sales.add(1);
              stock.getCounter(item).add(-1);
            });
          }
          await stock.saved(); // This waits for the shop's own disk, and not for the office.
        });

        state.sold += 1;
        // The shop stores the message with its state, so a sale never waits for the office.
        send(ledger, shop).count(price);
      },
      confirm({ state }) {
        state.counted += 1;
      },
    },
    clients: ['sell'],
    publish: ({ sold, counted }) => ({ sold, counted }),
  });
