/** Lists holders and waiters, for one name or page by page. */

import { parsePatterns } from '../../../../base/checks/path-patterns.ts';
import { byText, type Sorted } from '../../../../base/collections/sorted.ts';
import type { Value } from '../../../../base/value.ts';
import { type Answer, done } from '../../machine/context.ts';
import { type GrantQuery, maxListedOfEach, namesInPage } from './commands.ts';
import type { ClaimLine } from './line.ts';
import { refused } from './refusals.ts';
import type { Claim, Resource } from './state.ts';

/** The most bytes of claims in a page, well below the answer limit. The first claim is always included. */
const maxPageBytes = 64 * 1024;

export function listClaims(
  line: ClaimLine<Claim>,
  resource: Resource | undefined,
  { overlapping, after = '' }: GrantQuery & { kind: 'grant.claims' },
): Answer {
  const wanted = parsePatterns([overlapping ?? '**']);
  if (wanted === undefined) return refused('INVALID_ARGUMENT', { reason: 'not-a-path' });
  const asked = line.meeting(wanted).filter(({ key }) => key > after);
  asked.sort((a, b) => byText(a.key, b.key));
  let bytes = 0;
  const full = asked.findIndex(({ value }, index) => {
    bytes += 128 + (value?.length ?? 0);
    return index > 0 && bytes > maxPageBytes;
  });
  const page = full < 0 ? asked : asked.slice(0, full);
  const inLine = [...(resource?.waiters.keys() ?? [])];
  const claims = page.map(({ key, node, token, until, value }) => ({
    node,
    token,
    place: token > 0 ? 0 : inLine.indexOf(key) + 1,
    until,
    value,
  }));
  return done({ claims, ...(full < 0 ? {} : { next: page.at(-1)?.key }) });
}

/** Describes a resource with up to `most` holders and `most` waiters. Returns undefined for claims (`listClaims`). */
export function inspected(resource: Resource | undefined, most: number): Value {
  if (resource === undefined || resource.sort === 'claim') return undefined;
  const { name, sort, permits, used, holders, waiters } = resource;
  return {
    name,
    sort,
    permits,
    free: permits - used,
    holders: [...holders.values().take(most)].map(({ node, token, count, until }) => {
      return { node, token, count, leaseEndsAt: until };
    }),
    waiters: [...waiters.values().take(most)].map(({ node, count, until }) => {
      return { node, count, waitsUntil: until };
    }),
    waiting: waiters.size,
  };
}

export function listGrants(resources: ReadonlyMap<string, Resource>, names: Sorted<string>, after?: string): Value {
  const page = [...names.from('', after).take(namesInPage)];
  const grants = page.flatMap((name) => inspected(resources.get(name), maxListedOfEach) ?? []);
  return { grants, ...(page.length < namesInPage ? {} : { next: page.at(-1) }) };
}
