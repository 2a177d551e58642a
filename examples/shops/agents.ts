// The agents of a chain of shops. None of this code knows whether a shop has a link.
import { defineAgent } from 'quorate';

export const prices: Record<string, number> = { Tea: 3, Coffee: 4, Cake: 5 };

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
      send(till, shop).confirm();
    },
  },
  publish: ({ shops }) => shops,
});

/** `till/north` lives in the shop `north`. */
export const till = defineAgent({
  name: 'till',
  home: 'byKey',
  state: { sold: 0, counted: 0 },
  actions: {
    sell({ state, send, key: shop }, item: string) {
      if (!Object.hasOwn(prices, item)) throw new Error(`We do not sell ${item}.`);
      state.sold += 1;
      // The shop stores the message with its state, so a sale never waits for the office.
      send(ledger, 'all').count({ shop, price: prices[item] as number });
    },
    confirm({ state }) {
      state.counted += 1;
    },
  },
  clients: ['sell'],
  publish: ({ sold, counted }) => ({ sold, counted }),
});
