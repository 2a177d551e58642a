/** Bounds the cost of a regression, which is cubic in the number of sites. */

import { sum } from '../../../../../base/collections/weighted.ts';
import { type Axis, distance } from './gaussian-process.ts';
import type { Site } from './regress.ts';

export const mostSites = 96;

/**
 * Keeps the sites with the most trials and those with the highest means. The others are pooled with their neighbours,
 * by farthest-first clustering (Gonzalez 1985), so that their trials still count.
 */
export function* pool(axes: readonly Axis[], sites: readonly Site[]): Generator<void, readonly Site[]> {
  if (sites.length <= mostSites) return sites;
  const highest = sites.filter(({ isBorrowed }) => !isBorrowed).sort((a, b) => b.mean - a.mean);
  const heaviest = highest.toSorted((a, b) => b.weight - a.weight);
  const kept = new Set([...highest.slice(0, mostSites / 4), ...heaviest.slice(0, mostSites / 4)]);
  const others = sites.filter((site) => !kept.has(site)).map((site) => ({ site, centre: site, gap: Infinity }));
  for (let count = kept.size; count < mostSites; count++) {
    yield;
    const centre = others.reduce((a, b) => (b.gap > a.gap ? b : a)).site;
    for (const other of others) {
      const gap = distance(axes, other.site.position, centre.position);
      if (gap >= other.gap) continue;
      other.gap = gap;
      other.centre = centre;
    }
  }
  const pooled = [...kept];
  for (const cluster of Map.groupBy(others, ({ centre }) => centre).values()) {
    yield;
    const members = cluster.map(({ site }) => site);
    pooled.push(merge(axes, members));
  }
  return pooled;
}

function merge(axes: readonly Axis[], cluster: readonly Site[]): Site {
  const isBorrowed = cluster.every((site) => site.isBorrowed);
  const sites = cluster.filter((site) => site.isBorrowed === isBorrowed);
  const heaviest = sites.reduce((a, b) => (b.weight > a.weight ? b : a));
  const weight = sum(sites.map((site) => site.weight));
  const average = (of: (site: Site) => number): number => sum(sites.map((site) => site.weight * of(site))) / weight;
  return {
    position: heaviest.position.map((own, axis) =>
      axes[axis]?.isChoice ? own : average(({ position }) => position[axis] as number),
    ),
    weight,
    mean: average(({ mean }) => mean),
    variance: average(({ variance }) => variance),
    repeats: sum(sites.map(({ repeats }) => repeats)),
    isBorrowed,
  };
}
