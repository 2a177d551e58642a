/** History must not make work change more pages. An index with scattered keys, or a tail for each agent, would. */
import { expect, it } from 'vitest';
import { callKeyOf, generatedKey, runIdOf, stampOf } from '../../../../src/base/access/owned-ids.ts';
import { isLeaf, type Page } from '../../../../src/storage/tree/page.ts';
import { hashInIndex, indexedBy } from '../../../../src/work/workflows/journal/rows/run.ts';
import { Histories, messageTo } from './histories.ts';

const agents = 100;
const round = 200;
const keepMs = 1_000;

/** Returns the number of changed leaves, by the table of their first row. */
function changedLeaves({ machine: { tree } }: Histories, work: () => void): Record<string, number> {
  tree.seal();
  work();
  const counts: Record<string, number> = {};
  const pages = [tree.top as Page];
  for (const page of pages) {
    const [table = ''] = `${page.keys[0]}`.split(' ');
    if (isLeaf(page)) counts[table] = (counts[table] ?? 0) + 1;
    else pages.push(...page.children.filter((child) => typeof child !== 'string'));
  }
  return counts;
}

function costsAfter(history: number, format?: number) {
  const store = new Histories(format);
  // Changed pages stay in memory, where they can be counted.
  (store.machine.tree as { spill(): void }).spill = () => {};
  let serial = 0;
  const calls = (count: number, from: 'member' | 'client' | 'sender') => () => {
    for (const last = serial + count; serial < last; serial++) {
      const agent = `box/${serial % agents}`;
      const subject = from === 'client' ? `user ${serial % agents}` : undefined;
      const key = generatedKey(stampOf(100 * serial) + `${serial}`.padStart(24, '0'));
      const id = runIdOf(agent, 'add', subject ? callKeyOf(subject, key) : key);
      store.record(agent, id, { subject, keepMs }, from === 'sender' ? [messageTo(agent)] : undefined);
      if (from === 'sender') store.end();
    }
  };
  // Only these calls expire below.
  calls(round, 'client')();
  store.catchUp(1);
  calls(history, 'client')();
  return {
    action: changedLeaves(store, calls(round, 'member')),
    client: changedLeaves(store, calls(round, 'client')),
    message: changedLeaves(store, calls(round, 'sender')),
    expiry: changedLeaves(store, () => expect(store.catchUp(keepMs - 1)).toBeGreaterThan(0)),
  };
}

/** Returns the kinds of work that history makes costlier by over a tenth of a page each time, with their pages. */
function scatteredWork(history: number, format?: number) {
  const [fresh, aged] = [costsAfter(0, format), costsAfter(history, format)];
  const sum = (counts: object): number => Object.values(counts).reduce((a, b) => a + b);
  return Object.entries(aged).filter(([work, counts]) => sum(counts) - sum(fresh[work as 'action']) > round / 10);
}

it('an action, a message and an expiry change about as many pages after 10,000 actions as at first', () => {
  expect(scatteredWork(10_000)).toEqual([]);
});

it('the same count notices the plain indexes of format 9', () => {
  expect(scatteredWork(3_000, 9).map(([work]) => work)).toEqual(['action', 'client', 'message', 'expiry']);
});

it('generated ids are indexed in the order of time, whatever their agent or form', () => {
  const ids = Array.from({ length: 40 }, (_, n) => {
    const key = stampOf(1.8e12 + n * 20_000).padEnd(32, 'f');
    return `box/${40 - n}/add:${[key, generatedKey(key), `${key}~m`, `${key}/child`][n % 4]}`;
  });
  expect(ids.toReversed().sort((a, b) => hashInIndex(indexedBy.id, a) - hashInIndex(indexedBy.id, b))).toEqual(ids);
});
