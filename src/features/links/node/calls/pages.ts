/** Merges pages of agents that are ordered by id. Pure. */
import { byText } from '../../../../base/collections/sorted.ts';
import type { AgentId } from '../../../../base/value.ts';

export type Listed = { readonly id: AgentId };

export interface Range {
  readonly prefix: string;
  readonly after?: AgentId | undefined;
  readonly limit: number;
}

/** A page has all matches up to `next`, or all matches if that is undefined. */
export interface Page<Item extends Listed> {
  readonly agents: readonly Item[];
  readonly next: AgentId | undefined;
  readonly indexing: readonly string[];
  readonly absent?: readonly string[] | undefined;
}

/** A page as it crosses a link. It is partial if one of the peer's homes is absent, or is still indexing. */
export interface SentPage<Item extends Listed> {
  readonly agents: Item[];
  readonly next?: AgentId | undefined;
  readonly isPartial: boolean;
}

export const emptyPage: Page<never> = { agents: [], next: undefined, indexing: [] };

export function mergedPages<Item extends Listed>(pages: readonly Page<Item>[], limit: number): Page<Item> {
  const [through] = pages.flatMap(({ next }) => next ?? []).sort(byText);
  const known = pages.flatMap(({ agents }) => agents).filter(({ id }) => through === undefined || id <= through);
  const all = [...new Map(known.map((one) => [one.id, one])).values()].sort((a, b) => byText(a.id, b.id));
  const absent = [...new Set(pages.flatMap((page) => page.absent ?? []))];
  return {
    agents: all.slice(0, limit),
    next: all.length > limit ? all[limit - 1]?.id : through,
    indexing: [...new Set(pages.flatMap(({ indexing }) => indexing))],
    ...(absent.length > 0 && { absent }),
  };
}

/** Returns the prefix of the ids in a range that also begin with `start`, or undefined if there can be none. */
export function prefixWithin({ prefix, after = '' }: Range, start: string): string | undefined {
  const longer = prefix.length > start.length ? prefix : start;
  const isPassed = after > longer && !after.startsWith(longer);
  return longer.startsWith(prefix) && longer.startsWith(start) && !isPassed ? longer : undefined;
}
