/** A fair share of the event loop for each peer, whatever they ask. */
import { expect, test } from 'vitest';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import { InboundBudget } from '../../../src/p2p/limits/inbound-budget.ts';
import { ManualClock } from '../../protocols/store/local-store.ts';

const peer = (name: string): NodeId => name as NodeId;

/** Each asks so often within a second, and each question costs so much; gives how many were answered. */
function serve(
  budget: InboundBudget,
  clock: ManualClock,
  asking: Readonly<Record<string, { often: number; ms: number }>>,
) {
  const answered: Record<string, number> = {};
  for (let tick = 0; tick < 1_000; tick++) {
    const began = clock.now();
    for (const [name, { often, ms }] of Object.entries(asking)) {
      if (tick % Math.floor(1_000 / often) !== 0 || !budget.allows(peer(name))) continue;
      budget.measure(peer(name), () => clock.sleep(ms));
      answered[name] = (answered[name] ?? 0) + 1;
    }
    clock.sleep(Math.max(0, 1 - (clock.now() - began)));
  }
  return answered;
}

test('nobody is refused anything while there is time enough for all', () => {
  const clock = new ManualClock();
  expect(serve(new InboundBudget(clock), clock, { a: { often: 200, ms: 2 }, b: { often: 10, ms: 1 } })).toEqual({
    a: 200,
    b: 10,
  });
});

test('one whose questions are dear gets half of the time, and takes nothing from those who ask for little', () => {
  const clock = new ManualClock();
  const budget = new InboundBudget(clock);
  serve(budget, clock, { greedy: { often: 1_000, ms: 5 } });
  const began = clock.now();
  const { greedy = 0, modest } = serve(budget, clock, {
    greedy: { often: 1_000, ms: 5 },
    modest: { often: 100, ms: 0.5 },
  });
  expect(modest).toBe(100);
  const share = (greedy * 5) / (clock.now() - began);
  expect(share).toBeGreaterThan(0.4);
  expect(share).toBeLessThan(0.6);
});

test('several of them share it alike', () => {
  const clock = new ManualClock();
  const budget = new InboundBudget(clock);
  const asking = { a: { often: 1_000, ms: 5 }, b: { often: 1_000, ms: 1 } };
  serve(budget, clock, asking);
  const { a = 0, b = 0 } = serve(budget, clock, asking);
  expect((a * 5) / (b * 1)).toBeGreaterThan(0.5);
  expect((a * 5) / (b * 1)).toBeLessThan(2);
});

test('what is done for one in the course of serving another costs the one', () => {
  const clock = new ManualClock();
  const budget = new InboundBudget(clock);
  budget.measure(peer('messenger'), () => {
    clock.sleep(1);
    budget.measure(peer('author'), () => clock.sleep(1_000));
    clock.sleep(1);
  });
  expect([budget.allows(peer('messenger')), budget.allows(peer('author')), budget.allows(peer('other'))]).toEqual([
    true,
    false,
    true,
  ]);
  clock.sleep(2_000);
  expect(budget.allows(peer('author'))).toBe(true);
});
