/**
 * The nodes that execute runs. A node that comes takes the runs that waited for it, and the runs of one
 * that goes are reassigned. Both happen in portions. Until its turn comes, a run keeps its former owner and token.
 */

import type { NodeId } from '../../../base/identity/node-id.ts';
import { type Answer, done, type RowDeadline, type RowReader } from '../../../protocols/store/declare.ts';
import { catalogOf, endCatalog, offersOf, sweepCatalogs, updateCatalog } from './catalogs.ts';
import { runTopic } from './commands.ts';
import { assign, giveToWorker, type Loss, lose } from './owners.ts';
import { refused } from './refusals.ts';
import { withReserved } from './reserved.ts';
import { type Change, maxRunsAtOnce } from './rows/change.ts';
import { linePrefix } from './rows/holds.ts';
import { levelOfWorker } from './rows/large-runs.ts';
import { type First, firstsOf, hasLine } from './rows/lines.ts';
import { payerWith, type Run } from './rows/run.ts';
import { free, owned, type Served } from './rows/tables.ts';
import { asWorker, type Worker } from './rows/workers.ts';
import { journalRules } from './rules.ts';
import { noteSpareSlots } from './sharing.ts';
import type { Attend } from './worker-commands.ts';
import { endLease, lease } from './worker-leases.ts';

/** What a node's deadline is for: the end of its lease, or the next portion of runs to take or to lose, or of offers to sweep. */
type Purpose = 'lease' | 'takes' | 'catalog' | Loss;

const timer = (purpose: Purpose, node: NodeId, at: number): RowDeadline => ({
  at,
  key: `${purpose} ${node}`,
  kind: 'timer',
});

export function onTimer(change: Change, key: string): void {
  const [purpose, node, ...workflow] = key.split(' ') as [Purpose, NodeId, ...string[]];
  if (purpose === 'lease') dismiss(change, node, 'lost');
  else if (purpose === 'catalog') sweepCatalogs(change, node);
  else if (workflow.length > 0) takeCataloged(change, node, [workflow.join(' ')]);
  else if (purpose === 'takes') takeListed(change, node);
  else reassign(change, node, purpose);
}

export function attend(change: Change, node: NodeId, command: Attend): Answer {
  const { workers, rows, time } = change;
  const [epoch, turn] = command.session;
  const before = workers.get(node);
  const order = before === undefined ? 1 : epoch - before.epoch || turn - before.turn;
  if (order < 0) return refused('IDENTITY_IN_USE', { reason: 'later-session' });
  if (order > 0) dismiss(change, node, 'lost');
  change.runs.save();
  const worker = workers.get(node) ?? workers.add(newWorker(node, command.session, lastTokenOf(rows, node)));
  worker.name = command.name;
  worker.kinds = command.kinds;
  if ((command.catalog ?? catalogOf(change, node)) !== undefined) return attendWithCatalog(change, worker, command);
  for (const [workflow] of [...workers.servedBy(node), ...command.serves]) change.lines.add(workflow);
  workers.serve(node, withReserved(change, servedIn(command), command.bulk));
  if (command.spare !== undefined) noteSpareSlots(rows, node, command.serves, command.spare);
  lease(change, worker, time + command.leaseMs);
  takeListed(change, node);
  return done(change.date);
}

function attendWithCatalog(change: Change, worker: Worker, command: Attend): Answer {
  const { workers, rows, time, date } = change;
  const { node } = worker;
  for (const [workflow] of workers.servedBy(node)) change.lines.add(workflow);
  const reserved = withReserved(change, [], command.bulk);
  workers.serve(node, reserved);
  const { workflows, isPageTaken, isIncomplete } = updateCatalog(change, node, command, servedIn(command));
  if (isPageTaken) noteSpareSlots(rows, node, command.serves, command.spare ?? []);
  lease(change, worker, time + command.leaseMs);
  takeCataloged(change, node, [...reserved.map(([name]) => name), ...workflows]);
  return done(isIncomplete ? { date, incomplete: command.catalog?.[0] } : date);
}

function servedIn({ serves, namedKeys, limits }: Attend): readonly Served[] {
  return serves.map((one, index) => {
    const [workflow, since, latest, keepMs] = one;
    const named = namedKeys?.includes(index) || undefined;
    if (limits !== undefined) return [workflow, since, latest, keepMs, named, limits[index]];
    return named ? [workflow, since, latest, keepMs, named] : one;
  });
}

export function newWorker(node: NodeId, [epoch, turn]: readonly [number, number], floor: number): Worker {
  return { node, epoch, turn, floor, name: undefined, until: 0, load: 0, latest: 0 };
}

const lastTokenOf = (rows: RowReader, node: NodeId): number =>
  rows.first(owned, [node], { reverse: true })?.[0][1] ?? 0;

/** Removes a worker, and reassigns its runs. */
export function dismiss(change: Change, node: NodeId, how: Loss): void {
  const worker = change.workers.get(node);
  if (worker === undefined) return;
  endLease(change, worker);
  for (const [workflow] of change.workers.servedBy(node)) change.lines.add(workflow);
  endCatalog(change, node);
  change.workers.remove(node);
  reassign(change, node, how);
}

/** Reassigns a portion of the runs that a node owned in sessions that are over. */
function reassign(change: Change, node: NodeId, how: Loss): void {
  const { rows, runs, workers, context, time } = change;
  const floor = workers.get(node)?.floor ?? Number.POSITIVE_INFINITY;
  const found: number[] = [];
  for (const [[, token], number] of rows.range(owned, [node]).take(maxRunsAtOnce)) {
    if (token <= floor) found.push(number);
  }
  const portion = found.sort((a, b) => a - b).map((number) => runs.get(number) as Run);
  for (const run of portion) lose(change, run, how);
  for (const run of portion) assign(change, run);
  if (portion.length === maxRunsAtOnce) context.schedule(timer(how, node, time), asWorker(node));
}

function takeListed(change: Change, node: NodeId): void {
  const { workers, context, time } = change;
  if (takeFree(change, node, workers.servedBy(node))) context.schedule(timer('takes', node, time), asWorker(node));
}

/** A catalog is too long to go through again, so each workflow with more runs gets a deadline of its own. */
function takeCataloged(change: Change, node: NodeId, workflows: readonly string[]): void {
  const { rows, context, time } = change;
  const wanted = workflows.filter((workflow) => rows.first(free, [workflow]) !== undefined);
  const serves = wanted.flatMap((workflow) => offersOf(rows, node, workflow));
  if (!takeFree(change, node, serves)) return;
  for (const workflow of wanted)
    context.schedule({ at: time, key: `takes ${node} ${workflow}`, kind: 'timer' }, asWorker(node));
}

/**
 * Assigns a portion of the ownerless runs that this node could execute. Each finds an owner or a line, unless its kind
 * names others. Returns whether another portion should follow.
 */
function takeFree(change: Change, node: NodeId, serves: readonly Served[]): boolean {
  const { rows, runs, workers, context } = change;
  const worker = workers.get(node);
  if (worker === undefined) return false;
  const found = new Set<number>();
  const numbersOf = (served: Served): Generator<number, void> => freeFor(rows, served, levelOfWorker(worker));
  // A long backlog of one workflow must not hold up the others.
  const numbers = context.follows(journalRules.backlogs)
    ? inTurns(serves.map(numbersOf))
    : serves.values().flatMap(numbersOf);
  for (const number of numbers) {
    if (found.add(number).size === maxRunsAtOnce) break;
  }
  const portion = [...found].sort((a, b) => a - b).map((number) => runs.get(number) as Run);
  for (const run of portion) assign(change, run);
  const hasMoved = portion.some((run) => {
    const { canGoOn, denied } = change.phaseOf(run);
    return run.owner !== undefined || !canGoOn || denied === 'room';
  });
  return found.size === maxRunsAtOnce && hasMoved;
}

/** Moves a portion of the runs out of the lines that a change has touched: to a worker, or back to waiting for one. */
export function advanceLines(change: Change): void {
  const { rows, runs, context, time } = change;
  let left = maxRunsAtOnce;
  for (const workflow of change.lines) {
    if (!hasLine(rows, workflow)) continue;
    runs.save();
    const fullVersions = new Set<number>();
    const next = (): First | undefined => firstsOf(rows, workflow).find(({ version }) => !fullVersions.has(version));
    for (let first = next(); first !== undefined; first = next()) {
      const run = runs.get(first.number) as Run;
      if (left === 0) {
        context.schedule({ at: time, key: linePrefix + workflow, kind: 'timer' }, payerWith(run));
        break;
      }
      if (leaveLine(change, run)) left -= 1;
      else fullVersions.add(first.version);
    }
  }
}

/** Returns false if the run must stay, because its workers are full. */
function leaveLine(change: Change, run: Run): boolean {
  const outcome = giveToWorker(change, run, {});
  if (outcome === 'full') return false;
  if (outcome === 'unserved') change.context.emit(runTopic(run.id), true);
  change.runs.saveOne(run);
  return true;
}

function* inTurns(sources: readonly Iterator<number>[]): Generator<number, void> {
  const queue = [...sources];
  for (const source of queue) {
    const next = source.next();
    if (next.done) continue;
    yield next.value;
    queue.push(source);
  }
}

function* freeFor(rows: RowReader, [workflow, since, latest]: Served, highest: number): Generator<number, void> {
  if (since > latest || rows.first(free, [workflow]) === undefined) return;
  for (let level = 0; level <= highest; level++) {
    for (const [key] of rows.range(free, [workflow, level, 0])) yield key[3];
    for (const [[, , version, number]] of rows.range(free, [workflow, level], { from: [workflow, level, since] })) {
      if (version > latest) break;
      yield number;
    }
  }
}
