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
    count({ state }, { shop, price }: Sale) {
      const { sales, takings } = state.shops[shop] ?? { sales: 0, takings: 0 };
      state.shops[shop] = { sales: sales + 1, takings: takings + price };
    },
  },
  publish: ({ shops }) => shops,
});

/** `till/north` lives in the shop `north`. */
export const till = defineAgent({
  name: 'till',
  home: 'byKey',
  state: { sales: 0 },
  actions: {
    async sell({ state, flow, agents, key: shop }, item: string) {
      if (!Object.hasOwn(prices, item)) throw new Error(`We do not sell ${item}.`);
      const sale = { shop, price: prices[item] as number };
      // `start` resolves when the shop has stored the call. So a sale never waits for the office.
      await flow.step('hand over', async ({ key }) => {
        await agents.get(courier, shop).report.start(sale, { idempotencyKey: key });
      });
      state.sales += 1;
    },
  },
  clients: ['sell'],
  publish: ({ sales }) => sales,
});

/** An agent runs one action at a time. So this one waits for the office, and the till stays free. */
export const courier = defineAgent({
  name: 'courier',
  home: 'byKey',
  state: { reported: 0 },
  actions: {
    async report({ state, flow, agents }, sale: Sale) {
      // The call waits for as long as the link is down. With the step's key, it takes effect once.
      await flow.step('report', ({ key }) => agents.get(ledger, 'all').count(sale, { idempotencyKey: key }));
      state.reported += 1;
    },
  },
  publish: ({ reported }) => reported,
});
