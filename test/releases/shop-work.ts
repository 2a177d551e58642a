/** What an office and its shop do in `member-to-site.test.ts`. */
import type * as Quorate from '../../src/index.ts';
import { byKeyIn } from './earlier-agents.ts';
import { outboxOf } from './outbox-work.ts';

interface Node {
  readonly mesh: Quorate.Mesh;
  readonly quorate: typeof Quorate;
}

export const secretOfOffice = 'only-the-office-knows-this';

const booksOf = ({ quorate }: Node) =>
  quorate.defineAgent({
    name: 'books',
    state: { items: [] as string[] },
    actions: { count: ({ state }, item: string) => state.items.push(item) },
    queries: { items: ({ state }) => state.items },
  });

const tillOf = (node: Node) =>
  node.quorate.defineAgent({
    name: 'till',
    home: byKeyIn(node.quorate),
    state: { sold: 0 },
    actions: {
      async sell({ state, flow, agents }, item: string) {
        await flow.step('report', ({ key }) => agents.get(booksOf(node), 'all').count(item, { idempotencyKey: key }));
        return ++state.sold;
      },
    },
    clients: ['sell'],
  });

export const shopSteps = {
  async openOffice(node: Node) {
    node.mesh.agents.host(booksOf(node));
    node.mesh.agents.define('clerk', () => ({ ping: () => true }));
    await node.mesh.agents.start('clerk', { id: 'clerk', input: secretOfOffice });
  },
  openShop: async (node: Node) => void node.mesh.agents.host(tillOf(node)),
  beginSale: async (node: Node, item: string) => (await node.mesh.agents.get(tillOf(node), 'shop').sell.start(item)).id,
  endOfSale: ({ mesh }: Node, id: string) => mesh.workflows.get(id).result(),
  async keepInOutbox({ mesh }: Node, item: string) {
    await outboxOf(mesh).cast('books/all', item, { method: 'count' });
    await outboxOf(mesh).addTask('orders', { input: item });
  },
  booked: (node: Node) => node.mesh.agents.get(booksOf(node), 'all').items(),
  takeOrder: async ({ mesh }: Node) => (await mesh.coordination.tasks('orders').take())?.input,
  grantTill: ({ mesh }: Node) => mesh.access.grant({ subject: 'cashier', agents: ['till/shop'] }),
  holderOf: async ({ mesh }: Node, token: string) => (await mesh.access.verify(token)).subject,
  changeNetworkKey: ({ mesh }: Node, key: string) => mesh.access.rotateNetworkKey(key),
  async changeOtherKeys({ mesh }: Node) {
    await mesh.access.rotateSigningKey({ graceMs: 0 });
    await mesh.links.rotateKey();
    return mesh.links.key();
  },
  keyOfHub: async ({ mesh }: Node) => (await mesh.links.list())[0]?.key,
  grantBooks: ({ mesh }: Node) => mesh.access.grant({ subject: 'cashier', agents: ['books/all'] }),
  invite: ({ mesh }: Node) =>
    mesh.links.invite('shop', { grant: { agents: [{ name: 'books/all', methods: ['count'] }], tasks: ['orders'] } }),
};
