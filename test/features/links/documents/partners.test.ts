/** The partners of a crew's devices carry a change wherever connections lead, at a cost that grows with their number. */
import { expect, it } from 'vitest';
import { seededRng } from '../../../../src/base/runtime/clock.ts';
import { partnersOf } from '../../../../src/features/links/documents/crew/partners.ts';
import { randomWord } from '../../../../src/features/links/wire/keys.ts';

type Graph = ReadonlyMap<string, readonly string[]>;

function graphOf(size: number, seed: number, isConnected: (low: number, high: number) => boolean): Graph {
  const rng = seededRng(seed);
  const ids = Array.from({ length: size }, (_, at) => `till-${at}/${randomWord(rng)}`);
  const graph = new Map(ids.map((id): [string, string[]] => [id, []]));
  for (const [high, one] of ids.entries()) {
    for (const [low, other] of ids.slice(0, high).entries()) {
      if (!isConnected(low, high)) continue;
      graph.get(one)?.push(other);
      graph.get(other)?.push(one);
    }
  }
  return graph;
}

/** Returns the hops to each device that a change of the first one gets to, and the offers that it takes. */
function spread(graph: Graph, next: (device: string) => Iterable<string>) {
  const hops = new Map([[graph.keys().next().value as string, 0]]);
  let offers = 0;
  for (const [device, distance] of hops) {
    for (const partner of next(device)) {
      offers += 1;
      if (!hops.has(partner)) hops.set(partner, distance + 1);
    }
  }
  return { reached: new Set(hops.keys()), mostHops: Math.max(...hops.values()), offers };
}

it('one change in a crew of 256 in which all are connected takes six offers for each device, and few hops', () => {
  const graph = graphOf(256, 1, () => true);
  const { reached, mostHops, offers } = spread(graph, (device) =>
    partnersOf(device, graph.get(device) ?? [], (one) => graph.get(one)),
  );
  expect(reached.size).toBe(256);
  expect(offers).toBeLessThanOrEqual(6 * 256);
  expect(mostHops).toBeLessThanOrEqual(6);
});

it('a change gets to every device that a path of writers leads to', () => {
  for (let seed = 1; seed <= 200; seed++) {
    const rng = seededRng(seed);
    const size = 2 + rng.below(50);
    const [cliques, percent] = [1 + rng.below(4), [10, 50, 90, 100][rng.below(4)] as number];
    const isBridge = (low: number, high: number): boolean => high < cliques && high === low + 1;
    const isInClique = (low: number, high: number): boolean => low % cliques === high % cliques;
    const graph = graphOf(size, seed, (...two) => isBridge(...two) || (isInClique(...two) && rng.below(100) < percent));
    const readers = new Set([...graph.keys()].filter((_, at) => at > 0 && rng.below(4) < seed % 4));
    const passesTo = (device: string): readonly string[] => (readers.has(device) ? [] : (graph.get(device) ?? []));
    const chosen = spread(graph, (device) => partnersOf(device, passesTo(device), passesTo));
    expect(chosen.reached, `seed ${seed}`).toEqual(spread(graph, passesTo).reached);
  }
});
