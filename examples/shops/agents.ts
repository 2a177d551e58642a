// The agents of a shop and its office. None of this code knows which devices can reach each other.
import { type CrewGrant, defineAgent, type Mesh, PublicError, type SharedDocument } from 'quorate';
import { isPrice } from './price.ts';

/** What the devices of a shop may do at each other. What they may do at the office is in grant.json. */
export const crewGrant: CrewGrant = {
  agents: [{ prefix: 'kitchen/', methods: ['cook'], can: ['call'] }],
  documents: [{ name: 'stock', can: ['read', 'write'] }],
};

/** The office sets the prices, and each till reads its own copy. */
export const pricesIn = (mesh: Mesh) => mesh.coordination.map<number>('prices');

export type Till = ReturnType<typeof tillIn>;

/**
 * Each till has a ledger of its own, such as `ledger/north.1`, and its grant names only that one. So the key says who has
 * sold. A name in the message would prove nothing, because a device can send what it likes. The kind has no home, so it
 * lives in the office.
 */
export const ledger = defineAgent({
  name: 'ledger',
  state: { sales: 0, takings: 0 },
  actions: {
    async count({ state, flow, send, key: site }, price: number) {
      if (!isPrice(price)) throw new PublicError('A price must be a number, 0 or more.');
      state.sales += 1;
      state.takings += price;
      await flow.step('print', () => console.log(`${site}: ${state.sales} sold for €${state.takings}`));
      send<Till>('till', site).confirm();
    },
  },
});

/** `kitchen/north.kitchen` lives on the device `north.kitchen`. */
export const kitchen = defineAgent({
  name: 'kitchen',
  home: 'byKey',
  state: { orders: 0 },
  actions: {
    async cook({ state, flow }, item: string) {
      state.orders += 1;
      await flow.step('show', () => console.log(`Order ${state.orders}: ${item}`));
    },
  },
});

/** Returns the name of a till's kitchen: `north.kitchen` for `north.1`. */
const kitchenOf = (site: string): string => `${site.split('.')[0]}.kitchen`;

/** `till/north.1` lives on the device `north.1`. All tills sell from one `stock`, which has a counter for each item. */
export const tillIn = (mesh: Mesh, stock: SharedDocument) =>
  defineAgent({
    name: 'till',
    home: 'byKey',
    state: { sold: 0, counted: 0 },
    actions: {
      async sell({ state, flow, send, key: site }, { item, price: shown }: { item: string; price: number }) {
        const price = await flow.step('look up the price', async () => (await pricesIn(mesh).get(item))?.value);
        if (price === undefined) throw new PublicError(`We do not sell ${item}.`);
        if (!isPrice(price))
          throw new PublicError(`${item} has no valid price. The office must set a number, such as 4.5.`);
        if (price !== shown) throw new PublicError(`${item} costs €${price} now. Nothing was sold.`);

        // An edit is not committed with the state, so a crash can run its step twice. The till therefore counts its
        // sales in the same transaction as the stock, and a second run sees that this one is in it.
        const sales = stock.getCounter(`sales/${site}`);
        const before = await flow.step('count the earlier sales', () => sales.value);
        await flow.step('take it from the stock', async () => {
          if (sales.value === before) {
            stock.transact(() => {
              sales.add(1);
              stock.getCounter(item).add(-1);
            });
          }
          await stock.saved(); // This waits for the till's own disk, and not for the office.
        });

        state.sold += 1;
        // The till stores the messages with its state, so a sale waits for no other device.
        send(kitchen, kitchenOf(site)).cook(item);
        send(ledger, site).count(price);
      },
      confirm({ state }) {
        state.counted += 1;
      },
    },
    clients: ['sell'],
    publish: ({ sold, counted }) => ({ sold, counted }),
  });
