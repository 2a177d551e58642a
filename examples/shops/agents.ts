// The agents of a chain of shops. None of this code knows whether a shop has a link.
import { defineAgent, type Mesh } from 'quorate';

/** The office sets the prices, and each shop reads its own copy. */
export const pricesIn = (mesh: Mesh) => mesh.coordination.map<number>('prices');

export type Till = ReturnType<typeof tillIn>;

interface Sale {
  readonly shop: string;
  readonly price: number;
}

/** It has no home, so it lives in the office. */
export const ledger = defineAgent({
  name: 'ledger',
  state: { shops: {} as Record<string, { sales: number; takings: number }> },
  actions: {
    count({ state, send }, { shop, price }: Sale) {
      const { sales, takings } = state.shops[shop] ?? { sales: 0, takings: 0 };
      state.shops[shop] = { sales: sales + 1, takings: takings + price };
      send<Till>('till', shop).confirm();
    },
  },
  publish: ({ shops }) => shops,
});

/** `till/north` lives in the shop `north`. */
export const tillIn = (mesh: Mesh) =>
  defineAgent({
    name: 'till',
    home: 'byKey',
    state: { sold: 0, counted: 0 },
    actions: {
      async sell({ state, flow, send, key: shop }, item: string) {
        const price = await flow.step('look up the price', async () => (await pricesIn(mesh).get(item))?.value);
        if (price === undefined) throw new Error(`We do not sell ${item}.`);
        state.sold += 1;
        // The shop stores the message with its state, so a sale never waits for the office.
        send(ledger, 'all').count({ shop, price });
      },
      confirm({ state }) {
        state.counted += 1;
      },
    },
    clients: ['sell'],
    publish: ({ sold, counted }) => ({ sold, counted }),
  });
