/** The part of the overview about workflow runs. */
import { isMessageId } from '../../base/access/owned-ids.ts';
import { ignoring } from '../../base/catching.ts';
import { isQuorateError } from '../../base/errors.ts';
import { isNotApproved } from '../../base/reporting/error-group.ts';
import { nameOfWorkflow } from '../../base/reporting/run-names.ts';
import { describeThrown, explainThrown, type Thrown } from '../../base/thrown.ts';
import type { Mesh } from '../../node/mesh.ts';
import { plainValue, preview } from '../json.ts';
import type { RunRow } from './overview.ts';

type Options = NonNullable<Parameters<Mesh['workflows']['list']>[0]>;
export type Status = Awaited<ReturnType<Mesh['workflows']['list']>>[number];
export type Run = ReturnType<Mesh['workflows']['get']>;
export type WaitOptions = NonNullable<Parameters<Run['pause']>[0]>;

export const maxRuns = 100;
/** The pause after a scan of many runs is this many times as long as the scan took. */
export const restFactor = 20;
/** The most runs that are read to find that many which are shown. */
const maxRead = 1_000;
/** The most errors, and the most runs ahead of queued ones, that are read for one list. */
const maxLookups = 20;
/** As long as the question of a task may be. */
const maxQuestion = 1_000;

/** Reads the newest runs. Those must not hide an older one that is open, nor open ones one that cannot go on. */
export async function readRuns(mesh: Mesh, waitOptions: Options): Promise<RunRow[]> {
  const list = (options: Options): Promise<readonly Status[]> =>
    mesh.workflows.list({ limit: maxRuns, withFailures: true, ...waitOptions, ...options });
  const first = await list({});
  // One vote may start a run for each of a hundred agents, and one round for thousands.
  const isCrowded = first.length === maxRuns && !first.every(isShown);
  const more = isCrowded ? await list({ limit: maxRead, skipsAnswers: true }) : first;
  const newest = more.filter(isShown).slice(0, maxRuns);
  const open = first.length < maxRuns ? [] : await list({ open: true, skipsAnswers: true });
  const halted =
    first.length < maxRuns ? [] : await Promise.all([list({ state: 'stuck' }), list({ state: 'waiting' })]);
  const { onAbsent: _, ...ofOneRun } = waitOptions;
  return rowsOf(mesh, [...newest, ...open, ...halted.flat()].filter(isShown), ofOneRun);
}

/** Reports whether a run is an agent's vote, bid or answer. */
export const isTakingPart = ({ id, workflow }: Pick<Status, 'id' | 'workflow'>): boolean =>
  isMessageId(id) ? /\/answers\.[^/]*$/.test(id) : nameOfWorkflow(workflow) !== workflow;

/** The runs that answer invitations or rounds, or stand in for a run of another home, matter only when they go wrong. */
const isShown = ({ id, workflow, state, delay }: Status): boolean =>
  !(isTakingPart({ id, workflow }) || workflow === 'quorate.standIn') ||
  state === 'stuck' ||
  state === 'failed' ||
  delay?.needsRepair === true;

/** Returns the id of the run whose end this durable call waits for. */
export const queuedBehind = ({ delay }: Status): string | undefined =>
  delay?.kind === 'queued' ? delay.run : undefined;

/** Returns why a run makes no progress, unless its `waitsFor` says that. */
export const delayOf = ({ delay, reason }: Status): string | undefined =>
  ['approval', 'event'].includes(delay?.kind ?? '') ? undefined : (delay?.message ?? reason);

/** Tells a call that waits for its turn, which is normal, from a run that no node takes. */
export const shownState = (run: Status): string => (queuedBehind(run) === undefined ? run.state : 'queued');

/** Adds the errors of failed runs, and the runs that hold up queued ones. Either may be deleted meanwhile. */
export async function rowsOf(
  { workflows }: Mesh,
  runs: readonly Status[],
  waitOptions: WaitOptions,
): Promise<RunRow[]> {
  const rows = new Map(runs.map((run) => [run.id, runRow(run)]));
  const ahead = new Set(runs.flatMap((run) => queuedBehind(run) ?? []).filter((id) => !rows.has(id)));
  const adding = [...ahead].slice(0, maxLookups).map(async (id) => {
    rows.set(id, runRow(await workflows.get(id).status({ largeValues: false, ...waitOptions })));
  });
  const failed = runs.filter(({ state }) => state === 'failed');
  const explaining = failed.slice(0, maxLookups).map(async (run) => {
    const error = run.failure ?? (await failureOf(workflows.get(run.id), run, waitOptions));
    rows.set(run.id, { ...runRow(run), error: error && preview(explainThrown(error), 300) });
  });
  await Promise.all([...adding, ...explaining].map((reading) => reading.catch(ignoring('NOT_FOUND'))));
  return [...rows.values()];
}

/** Returns what the workflow threw, if the run has failed. */
export async function failureOf(run: Run, { state }: Status, waitOptions: WaitOptions): Promise<Thrown | undefined> {
  if (state !== 'failed') return undefined;
  try {
    await run.result(waitOptions);
    return undefined;
  } catch (error) {
    if (!isQuorateError(error, 'WORKFLOW_FAILED')) throw error;
    return describeThrown(error.cause ?? error);
  }
}

/** Formats a question, which usually has a few fields: `tag: v2, notes: Faster search`. */
function inWords(value: unknown): string {
  const isPlain = typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype;
  if (!isPlain) return plainValue(value);
  return Object.entries(value)
    .map(([name, field]) => `${name}: ${plainValue(field)}`)
    .join(', ');
}

export function runRow(run: Status): RunRow {
  const { id, workflow, node, steps, startedAt, endedAt, waitsFor, parent, rerunOf, rerunAs } = run;
  const reason = delayOf(run);
  // Without a reason, it was taken while the list was read.
  const state = run.state === 'waiting' && reason === undefined ? 'running' : shownState(run);
  const waits = waitsFor.map(({ question, omittedBytes, ...wait }) => {
    const words = question === undefined ? undefined : inWords(question);
    const isCut = omittedBytes !== undefined || (words?.length ?? 0) > maxQuestion;
    return { ...wait, question: words && preview(words, isCut ? 200 : maxQuestion), isCut };
  });
  const links = { parent, rerunOf, rerunAs, ...(run.isOwed && { isOwed: run.isOwed }) };
  const rejection = run.failure !== undefined && isNotApproved(run.failure) && { isRejected: true };
  return { id, workflow, state, node, steps, startedAt, endedAt, reason, ...links, ...rejection, waitsFor: waits };
}
