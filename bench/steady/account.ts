/** The state of the benchmark's agents, and its changes. All systems run this code, and store the state as one value. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';

interface Item {
  readonly id: number;
  readonly text: string;
  readonly stock: { sold: number };
}

export interface Account {
  count: number;
  items: Item[];
}

/** `report` sends `add` to the ledger as often as its input says. `total` only reads. */
export type Method = keyof typeof changes | 'report' | 'total';

export const ledgerKey = 'ledger-0';

export const emptyAccount = (): Account => ({ count: 0, items: [] });

export const changes = {
  add: (state: Account): number => ++state.count,
  /** Each call changes another item, so that a later change does not simply replace the one before. */
  addDeep({ items }: Account, serial: number): number {
    const item = items[(serial * 617) % items.length] ?? assert.fail('The account has no items.');
    return ++item.stock.sold;
  },
  fill(state: Account, items: Item[]): number {
    state.items = items;
    return items.length;
  },
};

/** Returns how many additions the state has seen. */
export const totalOf = ({ count, items }: Account): number => items.reduce((sum, { stock }) => sum + stock.sold, count);

/** An item has about 100 bytes as JSON. Its text is random, because equal states might be stored only once. */
export const itemsOf = (bytes: number): Item[] =>
  Array.from({ length: bytes / 100 }, (_, id) => ({
    id,
    text: randomBytes(45).toString('base64'),
    stock: { sold: 0 },
  }));
