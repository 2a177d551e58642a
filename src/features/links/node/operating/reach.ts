/** Decides which sites a selection names, and which of its conditions go where. It sends nothing across a link. */
import { byText } from '../../../../base/collections/sorted.ts';
import type { SiteLeftOut } from '../../../../base/links/left-out.ts';
import { prefixOf } from '../../../../base/selection/agent-filter.ts';
import {
  type Condition,
  checkHomes,
  homeTest,
  type Vocabulary,
  valuesOf,
  type Where,
  whereOf,
} from '../../../../base/selection/conditions.ts';
import type { Value } from '../../../../base/value.ts';
import type { OrderingOptions } from '../../../../protocols/store/options.ts';
import type { Homes } from '../../../../work/homes/homes.ts';
import { unitOf, zoneIn } from '../../../../work/homes/names.ts';
import { sitesOfChange } from '../../../bulk/node/reports.ts';
import type { Reach } from '../../../bulk/node/sites.ts';
import { operates, operatesAll } from '../peer.ts';
import type { OperatingParts } from './parts.ts';
import { statusTest } from './site-terms.ts';

const listsIds = ({ placedBy }: Vocabulary, [[field = '']]: Condition): boolean =>
  field !== 'prefix' && placedBy.includes(field);

/** Returns the site that one value of a condition names. */
function siteIn(homes: Homes, { placedBy }: Vocabulary, [[field = '']]: Condition, value: Value): string | undefined {
  if (typeof value !== 'string') return undefined;
  if (field === 'home') return homes.isLinked(value) ? value : undefined;
  if (!placedBy.includes(field)) return undefined;
  if (field === 'queue') return value.startsWith('zone/') && homes.isLinked(zoneIn(value)) ? zoneIn(value) : undefined;
  // The prefix `till/shop-7` also covers `till/shop-70`.
  return field === 'prefix' && unitOf(value) === value ? undefined : homes.linkOf(value);
}

/** Returns the conditions with only some values in their lists, or undefined if nothing can then match. */
function keeping(
  conditions: readonly Condition[],
  isKept: (value: Value, of: Condition) => boolean,
): Condition[] | undefined {
  const kept: Condition[] = [];
  for (const condition of conditions) {
    const [path, given, op] = condition;
    const values =
      op === 'in' || op === 'notIn' ? (given as Value[]).filter((one) => isKept(one, condition)) : undefined;
    if (values?.length !== 0) kept.push([path, values ?? given, op]);
    else if (op === 'in') return undefined;
  }
  return kept;
}

/** A site learns neither how it was chosen, nor the ids at other sites. Undefined if the ids rule it out. */
export function whereAt(site: string, vocabulary: Vocabulary, conditions: readonly Condition[]): Where | undefined {
  const ofItems = conditions.filter(([[field]]) => field !== 'home' && field !== 'site');
  const kept = keeping(
    ofItems,
    (value, of) => !listsIds(vocabulary, of) || value === null || zoneIn(String(value)) === site,
  );
  return kept && whereOf(kept);
}

/** Leaving a home out with `!=` names no site. A site that has never connected counts only by its own name. */
function namedSites(
  { homes, links }: OperatingParts,
  vocabulary: Vocabulary,
  conditions: readonly Condition[],
  changed: readonly string[],
): string[] {
  const listed = conditions.flatMap((one) =>
    one[2] === 'in' ? (one[1] as Value[]).flatMap((value) => siteIn(homes, vocabulary, one, value) ?? []) : [],
  );
  const isOpen = conditions.some(
    ([[field], , op]) => field === 'site' || (field === 'home' && op !== 'in' && op !== 'notIn'),
  );
  const enrolled = isOpen ? [...links.names()].filter((site) => links.peer(site) !== undefined) : [];
  const prefix = prefixOf(conditions);
  const fitsPrefix = (site: string): boolean => {
    if (!prefix.includes('/')) return true;
    const start = `${prefix.split('/', 1)[0]}/${site}/`;
    return (start.startsWith(prefix) || prefix.startsWith(start)) && homes.linkOf(start) === site;
  };
  return [...new Set([...listed, ...enrolled, ...changed.filter((site) => homes.isLinked(site))])]
    .filter(homeTest(conditions))
    .filter((site) => fitsPrefix(site) && whereAt(site, vocabulary, conditions) !== undefined)
    .sort(byText);
}

export async function reachOf(
  parts: OperatingParts,
  vocabulary: Vocabulary,
  conditions: readonly Condition[],
  options: OrderingOptions,
): Promise<Reach> {
  const { homes, links } = parts;
  const ofSites = conditions.filter(([[field]]) => field === 'site');
  const matches = statusTest(ofSites);
  const isOwn = (value: Value, of: Condition): boolean => siteIn(homes, vocabulary, of, value) === undefined;
  const here = keeping(conditions, isOwn);
  // A change names the sites that it has asked.
  const changes = (valuesOf(conditions, 'change') ?? []) as string[];
  const changed = await Promise.all(changes.map((id) => sitesOfChange(parts.workflows.get(id), options)));
  const named = namedSites(parts, vocabulary, conditions, changed.flat());
  if (here !== undefined && named.length + ofSites.length === 0) return { own: here };

  for (const condition of conditions) checkHomes(keeping([condition], isOwn) ?? [], homes.all());
  const hasConsented = (site: string): boolean => links.peer(site) === undefined || operates(links.grantAt(site));
  const listed = matches !== undefined || !named.every(hasConsented) ? await links.api.list(options) : [];
  const statuses = new Map(listed.map((status) => [status.name, status]));
  const names: string[] = [];
  const leftOut: SiteLeftOut[] = [];
  for (const site of named) {
    const status = statuses.get(site);
    const match = matches === undefined || (status !== undefined && matches(status));
    if (match === false) continue;
    if (!hasConsented(site) || (match === 'unknown' && !operatesAll(links.grantAt(site))))
      leftOut.push({ site, reason: 'no-consent' });
    else if (!links.isUp(site)) leftOut.push({ site, reason: 'offline' });
    else if (match === 'unknown') leftOut.push({ site, reason: 'no-answer' });
    else names.push(site);
  }
  const hasOwn = ofSites.length === 0 && homes.all().some(({ name }) => homeTest(conditions)(name));
  return { own: hasOwn ? here : undefined, sites: { names, leftOut } };
}
