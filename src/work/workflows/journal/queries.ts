/** The answers to the journal's queries. Each reads a bounded number of rows, and fits into a reply. */

import { encodeValue } from '../../../base/encoding/codec.ts';
import { valueBytes } from '../../../base/encoding/value-reference.ts';
import { principalsOf, shortNameOf } from '../../../base/links/users.ts';
import type { Value } from '../../../base/value.ts';
import { type Answer, done, type RowReader } from '../../../protocols/store/declare.ts';
import { activitiesOf } from './activity.ts';
import { asHost, isLargeValue, isNote, maxWaitsShown, type WholeEntry } from './commands.ts';
import { pageOfCounts } from './counts.ts';
import { pageOfNoted } from './noted-waits.ts';
import { maxPageRows, pageOfOpenRuns } from './open-runs.ts';
import { aheadOf, firstEntriesOf, isDropped, ownedRowOf } from './owners.ts';
import type { JournalQuery } from './query-schemas.ts';
import { refused } from './refusals.ts';
import type { Head } from './replies.ts';
import { keptFor } from './retention.ts';
import { isAnswer, sealed } from './rows/asked.ts';
import type { Declared } from './rows/change.ts';
import { entryAt, isResult, isShort } from './rows/entries.ts';
import { errorOf } from './rows/failures.ts';
import { historyOf } from './rows/history.ts';
import { indexIn, waitIdOf } from './rows/questions.ts';
import { agentOf, findRun, isHalted, isOwed, type Run, readRun, subjectOf } from './rows/run.ts';
import { byWorkflow, entries, halted, open, owned, part, results, versionRanges, waits } from './rows/tables.ts';
import { allRuns, openSectionsOf, owedSections, runsIn, type Visit, workflowNames } from './rows/walks.ts';
import { readWorker } from './rows/workers.ts';
import { pageOfContended, waitsOf } from './wait-for.ts';
import { restingSince, restingWorkers } from './worker-leases.ts';

/** A page ends when it has this many bytes of names and values. Its last item may exceed that. */
const maxPageBytes = 64 * 1024;
const maxPageEntries = 256;
const maxPageRuns = 100;
const maxDepth = 64;
const maxPageNames = 200;
const maxNamesWithRuns = 100;
/** The most bytes of questions in one head. */
const maxQuestionBytes = 40 * 1024;

export function answerTo(query: JournalQuery, rows: RowReader, declared: Declared): Answer {
  if (query.kind === 'journal.list') return done(pageOfRuns(rows, declared, query));
  if (query.kind === 'journal.owned') return done(pageOfOwned(rows, declared, query));
  if (query.kind === 'journal.open') return done(pageOfOpenRuns(rows, declared, query));
  if (query.kind === 'journal.counts') return done(pageOfCounts(rows, query));
  if (query.kind === 'journal.activity') return done(activitiesOf(rows, declared, query.ids));
  if (query.kind === 'journal.waits') return done(waitsOf(rows, declared, query));
  if (query.kind === 'journal.named') return pageOfNoted(rows, query);
  if (query.kind === 'journal.contended') return done(pageOfContended(rows, declared, query));
  if (query.kind === 'journal.callers')
    return done(query.ids.map((id) => findRun(rows, id)).map((one) => one && [one.workflow, one.agent, one.subject]));
  if (query.kind === 'journal.failedMessages')
    return done(owedMessages(rows, query.cancelled ? 'cancelled' : 'failed'));
  if (query.kind === 'journal.names') return done(pageOfNames(rows, query.after));
  if (query.kind === 'journal.resting') return done(restingWorkers(rows));
  if (query.kind === 'journal.restingSince') return done(restingSince(rows, query.node));
  if (query.kind === 'journal.defined') return done(definedNames(rows, query.after));
  if (query.kind === 'journal.versions') return done(definedVersions(rows, query.workflow));
  const run = findRun(rows, query.id);
  if (run === undefined || isDropped(rows, run)) return refused('NOT_FOUND', { id: query.id });
  if (query.kind === 'journal.agent') return done({ agent: agentOf(run), holdsUp: holdsUpItsAgent(rows, run) });
  if (query.kind === 'journal.question') {
    const index = indexIn(query.wait) ?? run.length;
    return done(index < run.length && waitIdOf(run, index) === query.wait ? shownAt(rows, run, index) : undefined);
  }
  if (query.kind !== 'journal.get') {
    const { id, token = run.number } = query;
    return token < run.number ? refused('STALE_TOKEN', { id, token }) : done(pageOfEntries(rows, run, query));
  }
  const last = run.ended === undefined ? run.refusal : run.length - 1;
  const outcome = last === undefined ? firstInQueue(rows, declared, run) : shownAt(rows, run, last);
  const head = headOf(rows, declared, run, query);
  if (query.keys) head.keys = [run.isMarked ? run.number : undefined, run.hasNamedKeys];
  return done({ head, ...(outcome !== undefined && { outcome }) });
}

function shownAt(rows: RowReader, run: Run, index: number): Value {
  const entry = entryAt(rows, run, index);
  return isAnswer(run) ? sealed(run, entry) : entry.value;
}

/** Returns whether the run and its ancestors are open, up to a durable call. */
function holdsUpItsAgent(rows: RowReader, run: Run | undefined, depth = 0): boolean {
  if (run === undefined || run.ended !== undefined || depth > maxDepth) return false;
  if (run.forAgent === undefined || run.parent === undefined) return run.agent !== undefined && !run.isBeside;
  return holdsUpItsAgent(rows, readRun(rows, run.parent), depth + 1);
}

function firstInQueue(rows: RowReader, { phaseOf }: Declared, run: Run): Uint8Array | undefined {
  const isQueued = !run.isBeside && phaseOf(run).state === 'waiting';
  const first = run.agent !== undefined && isQueued ? aheadOf(rows, run) : undefined;
  return first === undefined ? undefined : encodeValue(readRun(rows, first)?.id);
}

export function headOf(
  rows: RowReader,
  { phaseOf, parts }: Declared,
  run: Run,
  { details, links, uses }: Pick<Listing, 'details' | 'links' | 'uses'>,
): Head {
  const { id, workflow, version, owner, startedAt, lastAt, settled, ended } = run;
  const first = firstWaits(rows, run);
  const parent = details && run.parent !== undefined ? readRun(rows, run.parent) : undefined;
  let room = maxQuestionBytes;
  const head: Head = {
    id,
    workflow,
    ...(version > 0 && { version }),
    state: phaseOf(run).state,
    ...(owner !== undefined && { node: owner }),
    startedAt,
    ...(ended !== undefined && { endedAt: lastAt }),
    done: settled,
    waits: first.map(([, { name = '', at, value }]) => {
      if (value === undefined || value.length > room || isLargeValue(value)) return [name, at, undefined];
      room -= value.length;
      return [name, at, value];
    }),
    ...(details && {
      asks: first.map(([index, { value }]) => [waitIdOf(run, index), value === undefined ? 0 : valueBytes(value)]),
      parent: parent?.isForgotten ? undefined : parent?.id,
      continued: run.continued,
      rerunOf: run.rerunOf,
      rerunAs: run.rerunAs,
    }),
    ...(links && run.sender && (run.sender.topic ? { topic: run.sender.topic } : { caller: run.sender.run })),
    ...(uses && ended !== undefined && { keptFor: keptFor(run) }),
  };
  return Object.assign(head, ...parts.map((one) => one.describe?.(run, { links, uses })));
}

function firstWaits(rows: RowReader, run: Run): readonly (readonly [index: number, WholeEntry])[] {
  if (run.waiting === 0 || run.ended !== undefined) return [];
  const first = rows.range(waits, [run.number, part.wait]).take(maxWaitsShown);
  return first.map(([[, , index]]) => [index, entryAt(rows, run, index)] as const).toArray();
}

type Reading = JournalQuery & { kind: 'journal.read' | 'journal.outline' };

function pageOfEntries(rows: RowReader, run: Run, query: Reading): Value {
  const { number, length, ended, starter } = run;
  const { details, last = length } = query;
  const isOutline = query.kind === 'journal.outline';
  // Only a replay reads with a token.
  const isSealed = isAnswer(run) && query.token === undefined;
  const from = Math.max(query.after ?? 0, length - last);
  const page: Value[] = [];
  let room = maxPageBytes;
  const left = rows.range(entries, [number, part.entry], { from: [number, part.entry, from] });
  for (const [[, , index], [kind, at, node = starter, name, call, stored, tries, tookMs]] of left) {
    let value = !details && ended !== undefined && isResult(kind, name) ? undefined : stored;
    if (isSealed) value = sealed(run, { kind, call, value });
    if (typeof value === 'number' && !isOutline) value = rows.get(results, [number, part.result, index]);
    room -= Buffer.byteLength(name ?? '') + (typeof value === 'object' ? value.length : 0);
    if (typeof value === 'object' && isOutline && !isShort(value)) value = valueBytes(value);
    if (details) page.push([kind, at, node, name, call, value, tries, tookMs]);
    else if (isNote({ kind })) page.push(['waits', at, node, name, undefined, undefined, undefined]);
    else page.push([kind, at, node, name, call, value, tries]);
    if (room <= 0 || page.length === maxPageEntries || index === length - 1) break;
  }
  const end = from + page.length;
  return { entries: page, next: end < length ? end : undefined, ...(details && { from }) };
}

type Listing = JournalQuery & { kind: 'journal.list' };

/** Returns one page of the matching runs, newest first. */
function pageOfRuns(rows: RowReader, declared: Declared, query: Listing): Value {
  const runs: Head[] = [];
  let room = maxPageBytes;
  let rowsLeft = maxPageRows;
  let next: number | undefined;
  let visited: number | undefined;
  for (const [number, run] of query.agent === undefined ? candidates(rows, query) : runsOf(rows, query.agent, query)) {
    const isWanted = run !== undefined && matches(declared, run, query) && !isDropped(rows, run);
    if (rowsLeft <= 0) return { runs, next: visited };
    if (isWanted && (room <= 0 || runs.length === maxPageRuns)) return { runs, next };
    visited = number;
    rowsLeft -= run === undefined ? 1 : 2;
    if (!isWanted) continue;
    const head = { ...headOf(rows, declared, run, query), ...(query.errors && { error: errorOf(rows, run) }) };
    runs.push(head);
    next = number;
    room -= encodeValue(head).length;
    rowsLeft -= 2 * head.waits.length + Number(head.parent !== undefined);
  }
  return { runs, next: undefined };
}

/** Returns whether a run works for this user or link, also if it has come over a link. */
const isFor = ({ subject }: Run, whom: string): boolean =>
  subject !== undefined && principalsOf(subject).includes(shortNameOf(whom));

const matches = (
  { phaseOf }: Declared,
  run: Run,
  { open: isOpen, state, workflow = run.workflow, agent = run.agent, subject, seenBy, skipsAnswers, owed }: Listing,
): boolean =>
  agent === run.agent &&
  (subject === undefined || (owed ? isFor(run, subject) : subject === subjectOf(run))) &&
  (seenBy === undefined || (run.subject ?? seenBy) === seenBy) &&
  !(skipsAnswers && isAnswer(run) && run.ended !== 'failed') &&
  !run.isForgotten &&
  (owed === undefined || owed === isOwed(run)) &&
  workflow === run.workflow &&
  isOpen !== (run.ended !== undefined) &&
  (state === undefined || state === phaseOf(run).state);

function runsOf(rows: RowReader, agent: string, query: Listing): Iterable<Visit> {
  const { after = Number.MAX_SAFE_INTEGER } = query;
  if (!query.open) return historyOf(rows, 'agent', agent, after);
  return runsIn(rows, openSectionsOf(agent), { after, reverse: true });
}

/** Yields the numbers in the index that suits the query, each with its run unless the index rules that out. */
function* candidates(rows: RowReader, query: Listing): Generator<Visit, void> {
  const { workflow, state, subject, after = Number.MAX_SAFE_INTEGER } = query;
  const walk = { after, reverse: true };
  if (query.owed) yield* runsIn(rows, owedSections, walk);
  else if (subject !== undefined) yield* historyOf(rows, 'requester', subject, after);
  else if (isHalted(state)) {
    for (const [[, number], its] of rows.range(halted, [state], { after: [state, after], reverse: true })) {
      yield [number, (workflow ?? its) === its ? readRun(rows, number) : undefined];
    }
  } else if (query.open === true || state === 'running' || state === 'undoing') {
    for (const [[number], its] of rows.range(open, [], { after: [after], reverse: true })) {
      yield [number, (workflow ?? its) === its ? readRun(rows, number) : undefined];
    }
  } else yield* workflow === undefined ? allRuns(rows, walk) : runsIn(rows, [[byWorkflow, workflow]], walk);
}

function pageOfOwned(rows: RowReader, declared: Declared, query: JournalQuery & { kind: 'journal.owned' }): Value {
  const { node, after = 0, known = Number.POSITIVE_INFINITY } = query;
  const [owner, floor] = query.agent ? [asHost(node), 0] : [node, readWorker(rows, node)?.floor];
  if (floor === undefined) return { runs: [], next: undefined };
  const runs: Value[] = [];
  let room = maxPageBytes;
  for (const [[, token], number] of rows.range(owned, [owner], { after: [owner, Math.max(after, floor)] })) {
    const run = readRun(rows, number) as Run;
    const first = token > known ? firstEntriesOf(rows, run) : undefined;
    room -= Buffer.byteLength(run.id) + Buffer.byteLength(run.workflow + (run.agent ?? '') + (run.subject ?? ''));
    if (run.sender?.round !== undefined) room -= encodeValue(run.sender.round).length;
    const { origin = run.id } = declared.standingOf(run) ?? {};
    if (origin !== run.id) room -= Buffer.byteLength(origin);
    if (first !== undefined) room -= encodeValue(first).length;
    runs.push(ownedRowOf(declared, run, first));
    if (room <= 0 || runs.length === maxPageRuns) return { runs, next: token };
  }
  return { runs, next: undefined };
}

function owedMessages(rows: RowReader, state: 'failed' | 'cancelled'): Value {
  const numbers = Array.from(rows.range(halted, [state]).take(maxPageRows), ([[, number]]) => number);
  const run = numbers[0] === undefined ? undefined : readRun(rows, numbers[0]);
  if (run === undefined) return undefined;
  const { id, workflow, length } = run;
  const { value } = entryAt(rows, run, length - 1);
  const error = isLargeValue(value) ? undefined : value;
  return { id, workflow, error, count: numbers.length, hasMore: numbers.length === maxPageRows };
}

function definedNames(rows: RowReader, after: string | undefined): readonly string[] {
  const names: string[] = [];
  let room = maxPageBytes;
  let found = rows.first(versionRanges, [], { after: after === undefined ? undefined : [after] });
  while (found !== undefined && room > 0 && names.length < maxPageNames) {
    const [[workflow]] = found;
    names.push(workflow);
    room -= Buffer.byteLength(workflow);
    found = rows.first(versionRanges, [], { after: [workflow] });
  }
  return names;
}

function definedVersions(rows: RowReader, workflow: string): Value {
  const supported = rows
    .range(versionRanges, [workflow])
    .take(maxPageRows)
    .flatMap(([, all]) => all);
  const ranges = new Map(supported.map(([since, latest]) => [`${since} ${latest}`, [since, latest]]));
  return ranges.values().take(maxPageNames).toArray();
}

function pageOfNames(rows: RowReader, after = ''): Value {
  const names = workflowNames(rows, '', after).take(maxNamesWithRuns).toArray();
  return { names, next: names[maxNamesWithRuns - 1] };
}
