/**
 * A worker with more workflows than one command holds keeps a *catalog* of them. It sends numbered pages, each of which
 * replaces the offers of some workflows, and its renewals list none. A new *edition* begins with an empty catalog.
 *
 * Invariant: an offer from a page counts only while it has the stamp of its node's catalog. So a catalog of any size ends
 * with one command, and its rows are swept afterwards.
 */

import type { NodeId } from '../../../base/identity/node-id.ts';
import { type RowReader, table } from '../../../protocols/store/declare.ts';
import { reservedAs } from './reserved.ts';
import type { Change } from './rows/change.ts';
import { type Catalog, catalogs, free, type Served, spare, versionRanges } from './rows/tables.ts';
import { asWorker, isCurrent } from './rows/workers.ts';
import { journalRules } from './rules.ts';
import { type Attend, maxServed } from './worker-commands.ts';

/** The workflows in a node's catalog, after those of its earlier ones that are not swept yet. */
const contents = table<[node: NodeId, stamp: number, workflow: string]>('journal.cataloged');
/** The workflows with ownerless runs that one renewal looks at. */
const maxRevisited = 16;

export const catalogOf = ({ rows, context }: Change, node: NodeId): Catalog | undefined =>
  context.follows(journalRules.catalogs) ? rows.get(catalogs, [node]) : undefined;

export interface CatalogNews {
  /** The workflows whose waiting runs may now find a worker. */
  readonly workflows: readonly string[];
  readonly isPageTaken: boolean;
  /** Earlier pages are missing, because the worker was dismissed or the group was restored. */
  readonly isIncomplete: boolean;
}

/** Applies a page or a renewal. A repeat, and a command that a later edition has overtaken, change no offer. */
export function updateCatalog(change: Change, node: NodeId, command: Attend, serves: readonly Served[]): CatalogNews {
  const [edition, pages] = command.catalog ?? [0, 0];
  const before = catalogOf(change, node);
  const catalog = before === undefined || before.edition < edition ? beginCatalog(change, node, edition) : before;
  if (catalog.edition !== edition || catalog.pages !== pages || command.dropped === undefined) {
    const isIncomplete = catalog.edition === edition && catalog.pages < pages;
    return { workflows: revisit(change, node, catalog), isPageTaken: false, isIncomplete };
  }
  const { rows, workers } = change;
  const byName = Map.groupBy(serves, ([workflow]) => workflow);
  const workflows = [...command.dropped, ...byName.keys()].filter((workflow) => !reservedAs(change, workflow));
  for (const workflow of workflows) {
    const versions = byName.get(workflow) ?? [];
    workers.offer(node, workflow, versions, catalog.stamp);
    if (versions.length === 0) rows.delete(contents, [node, catalog.stamp, workflow]);
    else rows.put(contents, [node, catalog.stamp, workflow], true, asWorker(node));
    onOfferChanged(change, node, workflow);
  }
  rows.put(catalogs, [node], { ...catalog, pages: pages + 1 }, asWorker(node));
  return { workflows, isPageTaken: true, isIncomplete: false };
}

function beginCatalog(change: Change, node: NodeId, edition: number): Catalog {
  endCatalog(change, node);
  const lastStamp = change.rows.first(contents, [node], { reverse: true })?.[0][1] ?? 0;
  const catalog = { edition, pages: 0, stamp: lastStamp + 1, revisited: '' };
  change.rows.put(catalogs, [node], catalog, asWorker(node));
  return catalog;
}

export function endCatalog(change: Change, node: NodeId): void {
  if (catalogOf(change, node) === undefined) return;
  change.rows.delete(catalogs, [node]);
  sweepSoon(change, node);
}

const sweepSoon = ({ context, time }: Change, node: NodeId): void =>
  context.schedule({ at: time, key: `catalog ${node}`, kind: 'timer' }, asWorker(node));

/** Deletes a portion of the rows of a node's earlier catalogs. */
export function sweepCatalogs(change: Change, node: NodeId): void {
  const { rows, workers } = change;
  const current = catalogOf(change, node)?.stamp;
  const portion = [...rows.range(contents, [node]).take(maxServed)].filter(([[, stamp]]) => stamp !== current);
  for (const [[, stamp, workflow]] of portion) {
    rows.delete(contents, [node, stamp, workflow]);
    if (offersOf(rows, node, workflow).length === 0) workers.offer(node, workflow, [], stamp);
    onOfferChanged(change, node, workflow);
  }
  if (portion.length === maxServed) sweepSoon(change, node);
}

/** Returns the versions of a workflow that a node serves. */
export function offersOf(rows: RowReader, node: NodeId, workflow: string): Served[] {
  const ranges = rows.get(versionRanges, [workflow, node]) ?? [];
  return ranges.filter((range) => isCurrent(rows, node, range)).map(([since, latest]) => [workflow, since, latest]);
}

/** Withdraws the spare slots of the versions that are gone, and has the workflow's line looked at. */
function onOfferChanged({ rows, lines }: Change, node: NodeId, workflow: string): void {
  const offered = offersOf(rows, node, workflow).map(([, since]) => since);
  for (const [key] of rows.range(spare, [workflow, node])) if (!offered.includes(key[2])) rows.delete(spare, [...key]);
  lines.add(workflow);
}

/** Returns the next few workflows that have ownerless runs. A change of a kind's hosts may have let the node take those. */
function revisit({ rows }: Change, node: NodeId, catalog: Catalog): string[] {
  const workflows: string[] = [];
  while (workflows.length < maxRevisited) {
    const next = rows.first(free, [], { after: [workflows.at(-1) ?? catalog.revisited] });
    if (next === undefined) break;
    workflows.push(next[0][0]);
  }
  const revisited = workflows[maxRevisited - 1] ?? '';
  if (revisited !== catalog.revisited) rows.put(catalogs, [node], { ...catalog, revisited }, asWorker(node));
  return workflows;
}
