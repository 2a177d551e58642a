/** The agents of the tests of sites, and a logger that keeps what nodes complain of. */
import { defineAgent, type Logger } from '../../../src/index.ts';

export const ledger = defineAgent({
  name: 'ledger',
  state: { items: [] as string[] },
  actions: { count: ({ state }, item: string) => state.items.push(item) },
  queries: { items: ({ state }) => state.items },
});

export const till = defineAgent({
  name: 'till',
  home: 'byKey',
  state: { sold: 0 },
  actions: {
    sell({ state, send }, item: string) {
      send(ledger, 'all').count(item);
      return ++state.sold;
    },
    async audit({ flow }, forMs: number) {
      await using _ = await flow.lock('books');
      await flow.sleep(forMs);
      await flow.step('sign', () => true);
    },
  },
  clients: ['sell'],
});

export const grant = { agents: [{ name: 'ledger/all', methods: ['count'] }] };
export const acrossLink = { code: 'NOT_PERMITTED', data: { reason: 'across-link' } };

export function errorLog(): { readonly errors: string[]; readonly logger: Logger } {
  const errors: string[] = [];
  const ignore = (): void => undefined;
  return { errors, logger: { debug: ignore, info: ignore, warn: ignore, error: (text) => void errors.push(text) } };
}
