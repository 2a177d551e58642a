/** The reads behind the dashboard's details of a run and of a task. They have no commands, and bounded replies. */

import { ignoring } from '../../base/catching.ts';
import { isQuorateError } from '../../base/errors.ts';
import { surveyOf } from '../../base/reporting/activity.ts';
import { explainThrown } from '../../base/thrown.ts';
import type { Mesh } from '../../node/mesh.ts';
import { argument, option, text, wholeFrom } from '../field.ts';
import { preview } from '../json.ts';
import { type Operation, operation } from '../operation.ts';
import { type Action, act, approvalsOf, approvalsOfAll, cancellingOf, riskOfRepeating } from '../overview/actions.ts';
import type { Excerpt, RunPage, RunWait, StepRow, Unfolded } from '../overview/details.ts';
import { errorExcerptOf, errorLines, excerptOf, maxFetchedBytes, unread } from '../overview/excerpts.ts';
import { readRounds } from '../overview/rounds.ts';
import { delayOf, queuedBehind, type Status, shownState, type WaitOptions } from '../overview/runs.ts';
import { queue } from './queues.ts';
import { type RunSource, sourceOf } from './run-source.ts';
import { id, type Step } from './runs.ts';

const maxSteps = 100;
/** The number of open children whose state is read. */
const maxChildren = 16;
/** How long the page waits for the state of one, in milliseconds. */
const childMs = 2_000;

export const runPage: readonly Operation[] = [
  operation({
    name: 'workflows timeline',
    access: 'local',
    isReading: true,
    summary: 'read the state of a run, and a page of its steps without their values',
    input: { id, before: option('--before <n>', 'only steps with a lower number', wholeFrom(1)) },
    run: (mesh, { id: wanted, before }, { signal }) => readPage(mesh, wanted, before, signal),
  }),
  operation({
    name: 'workflows unfold',
    access: 'local',
    isReading: true,
    summary: 'read the beginning of the values of a run, or of one of its steps',
    input: { id, step: option('--step <n>', 'the number of the step', wholeFrom(1)) },
    async run(mesh, { id: wanted, step }, { signal }): Promise<Unfolded> {
      const source = await sourceOf(mesh, wanted, signal);
      const status = await source.show();
      return step === undefined ? unfoldRun(source, status) : unfoldStep(source, status, step);
    },
  }),
  operation({
    name: 'tasks unfold',
    access: 'local',
    isReading: true,
    summary: 'read the beginning of the input of a task, and its error',
    input: { queue, key: argument('<key>', 'the key of the task', text) },
    async run({ coordination }, named, { signal }): Promise<Unfolded> {
      const { input, error, failure } = (await coordination.tasks(named.queue).get(named.key, { signal })) ?? {};
      const { command } = act('Get', 'tasks get', named);
      const failed = failure === undefined ? excerptOf('Error', error, command) : errorExcerptOf(failure);
      return {
        excerpts: [...excerptOf('Input', input, command), ...failed],
        acts: [act('Try again', 'tasks retry', named)],
      };
    },
  }),
];

async function readPage(mesh: Mesh, of: string, before: number | undefined, signal: AbortSignal): Promise<RunPage> {
  const source = await sourceOf(mesh, of, signal);
  const status = await source.show();
  const { id: run, waitsFor, steps: done, reason: _, delay, error: failure, operations = [], ...facts } = status;
  const { isAtSite } = source;
  const mayHang = !isAtSite && (status.state === 'running' || status.state === 'undoing');
  const [steps, rounds, hanging] = await Promise.all([
    source.steps(maxSteps, before),
    isAtSite ? [] : readRounds(mesh, { run, signal }),
    mayHang ? surveyOf(mesh).haltedRuns(signal) : undefined,
  ]);
  const halted = await haltedChildren(mesh.workflows, isAtSite ? [] : steps, { signal });
  const reason = delayOf(status);
  const isHalted = hanging?.includes(run) === true;
  const problem = isHalted ? whyHalted(steps) : delay?.needsRepair && reason;
  return {
    ...facts,
    state: isHalted ? 'halted' : shownState(status),
    behind: queuedBehind(status),
    awaited: delay?.kind === 'queued' ? undefined : delay?.run,
    trouble: failure === undefined ? (problem ? [problem] : []) : errorLines(failure),
    delay: delay?.needsRepair ? undefined : reason,
    waits: waitsFor.map((wait) => waitOf(status, wait, isAtSite)),
    rounds,
    operations,
    acts: actsOf(
      status,
      steps.some(({ kind, name }) => kind === 'round' || /^(vote|auction) /.test(name)),
    ),
    steps: steps.map((step) => stepRow(step, halted)),
    lastStep: Math.max(done + waitsFor.length, steps.at(-1)?.number ?? 0),
    now: Date.now(),
  };
}

function whyHalted(steps: readonly Step[]): string {
  const open = steps.find(({ kind, endedAt }) => kind === 'step' && endedAt === undefined);
  const where = open === undefined ? 'Its code' : `Its step '${open.name}'`;
  return `${where} takes far longer than is usual. See what it waits for. A restart of its process runs it again.`;
}

/** Returns the reasons of the children that cannot go on, by id. */
async function haltedChildren(
  all: Mesh['workflows'],
  steps: readonly Step[],
  waitOptions: WaitOptions,
): Promise<Map<string, string>> {
  const open = steps.flatMap(({ child, endedAt }) => (endedAt === undefined && child !== undefined ? [child] : []));
  const found = await Promise.all(
    open.slice(0, maxChildren).map((child) =>
      all
        .get(child)
        .status({ largeValues: false, ...waitOptions, timeoutMs: childMs })
        // The parent notes a child before it starts it, and the home of a callee may be away.
        .catch(ignoring(isQuorateError)),
    ),
  );
  return new Map(found.flatMap((child) => (child?.delay?.needsRepair ? [[child.id, `${child.delay.message}`]] : [])));
}

function stepRow(step: Step, halted: ReadonlyMap<string, string>): StepRow {
  const { number, kind, name, startedAt, endedAt, tries, error, child } = step;
  const why = halted.get(child ?? '');
  const state = why === undefined ? step.state : 'stuck';
  const said = why ?? (error && explainThrown(error));
  return { number, kind, name, state, startedAt, endedAt, tries, error: said && preview(said, 200), child };
}

function waitOf({ id: run, workflow }: Status, wait: Status['waitsFor'][number], isAtSite: boolean): RunWait {
  const { kind, name, since, question, omittedBytes } = wait;
  const { command } = act('Show', 'workflows show', { id: run }, { flags: { last: '1', json: true } });
  const [shown] = omittedBytes ? [unread('Question', omittedBytes, command)] : excerptOf('Question', question, command);
  if (kind !== 'approval') return { kind, name, since, question: shown, acts: [] };
  if (isAtSite) {
    // A site takes the answers of the hub's operators as bulk changes.
    const acts = shown?.whole ? [] : approvalsOfAll(workflow, [{ run, name, since, words: `${run} asks: ${name}?` }]);
    return { kind, name, since, question: shown, acts };
  }
  const [approve, reject] = approvalsOf(run, wait);
  const warning = 'This page does not show the whole question. Have you read it?';
  return { kind, name, since, question: shown, acts: [shown?.whole ? { ...approve, warning } : approve, reject] };
}

const canRerun = ({ state, endedAt }: Status): boolean => endedAt !== undefined || state === 'stuck';

/** Adds to the question before a rerun what the new run might double. */
function withRisk({ state, isOwed, rerunAs }: Status, question: string): string {
  if (rerunAs !== undefined) return `This run was run again already. ${question}`;
  const hasToldItsCaller = (state === 'failed' || state === 'cancelled') && !isOwed;
  return hasToldItsCaller ? `This run is not owed. ${riskOfRepeating} ${question}` : question;
}

function rerunsOf(status: Status, hasAsked: boolean): Action[] {
  // The rerun has taken over the work, so any further try starts from there.
  if (status.rerunAs !== undefined) return [];
  const input = { id: status.id };
  const again = act('Run again', 'workflows rerun', input, {
    warning: withRisk(status, 'Start a new run from the first step that failed or was undone?'),
  });
  const asking = act('Ask again', 'workflows rerun', input, {
    flags: { askAgain: true },
    warning: withRisk(status, 'Start a new run that asks everybody again where answers were missing?'),
  });
  return hasAsked ? [again, asking] : [again];
}

function actsOf(status: Status, hasAsked: boolean): Action[] {
  const { id: of, state, endedAt } = status;
  const input = { id: of };
  if (state === 'failed') return rerunsOf(status, hasAsked);
  if (endedAt !== undefined || state === 'undoing') return [];
  const isHalted = state === 'paused' || state === 'stuck';
  return [
    isHalted ? act('Resume', 'workflows resume', input) : act('Pause', 'workflows pause', input),
    cancellingOf(of),
  ];
}

/** Reads something without its large values, and then again with them if they are not too large. */
async function withinReason<Item extends { readonly omittedBytes?: number } | undefined>(
  read: (largeValues: boolean) => Promise<Item>,
): Promise<Item> {
  const small = await read(false);
  return small?.omittedBytes === undefined || small.omittedBytes > maxFetchedBytes ? small : read(true);
}

async function unfoldRun(source: RunSource, { id: run, state }: Status): Promise<Unfolded> {
  const eventOf = async (label: string, read: RunSource['input'], printing: string): Promise<Excerpt[]> => {
    const { command } = act(label, printing, { id: run });
    const event = await withinReason(read);
    return event?.omittedBytes ? [unread(label, event.omittedBytes, command)] : excerptOf(label, event?.value, command);
  };
  const input = await eventOf('Input', source.input, 'workflows input');
  const result = state === 'done' ? await eventOf('Result', source.lastEvent, 'workflows result') : [];
  return { excerpts: [...input, ...result], acts: [] };
}

async function unfoldStep(source: RunSource, status: Status, number: number): Promise<Unfolded> {
  const step = await withinReason((largeValues) => source.step(number, largeValues));
  const { command } = act('Show', 'workflows steps', { id: status.id }, { flags: { step: String(number) } });
  const hasSucceeded = step.state === 'done' || step.state === 'undone';
  const question = `Start a new run that repeats this step and all later ones?${status.state === 'stuck' ? ' This run then ends.' : ''}`;
  const warning = withRisk(status, question);
  const rerun = act(
    'Run again from here',
    'workflows rerun',
    { id: status.id },
    { flags: { from: String(number) }, warning },
  );
  return {
    excerpts: [
      ...excerptOf(step.kind === 'approval' ? 'Question' : 'Input', step.input, command),
      ...excerptOf('Result', step.result, command),
      ...(step.omittedBytes === undefined ? [] : [unread('Not read', step.omittedBytes, command)]),
      ...(step.error === undefined ? [] : errorExcerptOf(step.error, hasSucceeded ? 'Earlier try' : 'Error')),
    ],
    acts: canRerun(status) ? [rerun] : [],
  };
}
