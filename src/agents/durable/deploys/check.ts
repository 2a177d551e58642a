/** Checks the code of this process against the open runs and the stored states of a mesh. It only reads. */

import * as v from 'valibot';
import type { OpenInClient } from '../../../base/forwarding.ts';
import { Semaphore } from '../../../base/runtime/semaphore.ts';
import { done } from '../../../protocols/store/declare.ts';
import { isRetryable, parseReply, type StateReader, type Store } from '../../../protocols/store/store.ts';
import { reportAbsent } from '../../../work/homes/listing.ts';
import { homeOption, rootName } from '../../../work/homes/names.ts';
import { kindAbove } from '../../../work/host-lists.ts';
import { foundSchema, listSchema } from '../../../work/workflows/journal/replies.ts';
import { type MessageOf, message as messageSchema } from '../../../work/workflows/journal/rows/message.ts';
import { standInWorkflow } from '../../../work/workflows/journal/stand-in-commands.ts';
import { ignoresPatch } from '../../../work/workflows/patches.ts';
import { defaultStallMs } from '../../../work/workflows/run/execution.ts';
import type { RunStore } from '../../../work/workflows/run/tenure.ts';
import {
  dryStallMs,
  openRuns,
  type Replayed,
  type Replayer,
  type RunToReplay,
  readingStore,
} from '../../../work/workflows/worker/dry-run.ts';
import { whyRefused } from '../../shared/policy/home-commands.ts';
import { AgentRecords } from '../../shared/states/agent-records.ts';
import { kindsSchema } from '../../shared/states/commands.ts';
import type { AgentReplayer } from './agent-replayer.ts';
import type { DeployCheckOptions, DeployProblem, DeployReport } from './report.ts';

export interface CheckParts {
  readonly store: RunStore;
  readonly agents: AgentReplayer;
  readonly workflows: Replayer;
  /** Opens a state in the client that has its code. Without this function, the check leaves such code out. */
  readonly openInClient?: OpenInClient | undefined;
}

/** A dry run that waits for its code costs nothing, so many are under way at once. Their number bounds the memory. */
const maxAtOnce = 256;
/** The mesh that is read may be serving users, and its control socket takes 64 requests at once. */
const maxReads = 32;
/**
 * The problems that the report of `checkDeploy` lists. Its `onProblem` gets all.
 * @limit Workflows
 */
const maxListedProblems = 1_000;

export async function check(
  { store, agents, workflows, openInClient }: CheckParts,
  sources: readonly StateReader[],
  options: DeployCheckOptions & { readonly only?: 'parked' },
): Promise<DeployReport> {
  const { only, openOnly, onProblem, onProgress, onAbsent } = options;
  const counts = { runs: 0, states: 0, broken: 0 };
  const problems: DeployProblem[] = [];
  const skipped = new Map<string, number>();
  const skippedKinds = new Set<string>();
  /** The workflows whose code has stalled although it had the time of a real replay. */
  const stalling = new Set<string>();
  let undoing = 0;

  function report(problem: DeployProblem): void {
    counts.broken += 1;
    if (problems.length < maxListedProblems) problems.push(problem);
    onProblem?.(problem);
  }

  function count(sort: 'runs' | 'states', { id, name }: Omit<DeployProblem, 'message'>, message: string | undefined) {
    counts[sort] += 1;
    if (message !== undefined) report({ id, name, message });
    onProgress?.({ ...counts });
  }

  const skip = (name: string): void => void skipped.set(name, (skipped.get(name) ?? 0) + 1);

  /** A short stall may come from a busy machine. Each workflow's first ones get the time of a real replay to show that. */
  async function replay(code: Replayer, run: RunToReplay, reader: StateReader, signal: AbortSignal): Promise<Replayed> {
    const quick = await code.replay(run, { reader, signal, stallMs: dryStallMs });
    if (!quick.hasStalled || stalling.has(run.workflow)) return quick;
    const patient = await code.replay(run, { reader, signal, stallMs: defaultStallMs });
    if (patient.hasStalled) stalling.add(run.workflow);
    return patient;
  }

  async function checkPolicies(root: StateReader): Promise<void> {
    for (const [name, { home }] of agents.kinds) {
      if (home === undefined) continue;
      const answer = await root.query({ kind: 'homes.check', of: name, rule: home });
      if (answer.ok) continue;
      const message = `Hosts with ${homeOption(home)} would run no agents of the kind '${name}'. ${whyRefused(answer)}`;
      report({ id: name, name, message });
    }
  }

  async function checkHome(source: StateReader): Promise<void> {
    const failed = new AbortController();
    const signal = AbortSignal.any([failed.signal, ...(options.signal ? [options.signal] : [])]);
    const reader = paced(source, signal);
    const reading = readingStore(store, reader);
    if (only === undefined && (source.home ?? rootName) === rootName) await checkPolicies(reader);
    const unlisted = only === undefined ? await possiblyUndoing(reading) : new Set<string>();
    await forEach(openRuns(reading.client, only), failed, signal, async (run) => {
      const { id, workflow: name } = run;
      unlisted.delete(id);
      // The code of a stand-in or the reserved workflow is the library's, and no deploy changes it.
      if (name === standInWorkflow || name === store.reserved?.name) return;
      const code = [agents, workflows].find((one) => one.defines(run) && (openInClient || !one.isForwarded(run)));
      // A rerun has the outcomes of its original before any node has begun it.
      const hasBegun = run.hasBegun || run.settled > 0;
      const replayed = code && (await replay(code, { ...run, hasBegun }, reader, signal));
      if (replayed === undefined || replayed.isUnknown) skip(name);
      else
        count(
          'runs',
          { id, name },
          replayed.problem ?? (replayed.ignoredPatch && ignoresPatch(id, replayed.ignoredPatch)),
        );
    });
    for (const id of unlisted) if (await isOpen(reading, id)) undoing += 1;
    if (only === undefined) {
      await forEach(delayedCalls(reading), failed, signal, async ({ id, agent, method, input }) => {
        const name = `${kindAbove(agent)}.${method}`;
        const run = { id, workflow: name, agent, version: 0, hasBegun: false };
        if (!agents.defines(run) || (agents.isForwarded(run) && !openInClient)) return skip(name);
        const delayed = { input: await reading.client.loadValue(input) };
        const { problem } = await agents.replay(run, { reader, signal, stallMs: dryStallMs }, delayed);
        count('runs', { id, name }, problem);
      });
    }
    if (openOnly) return;
    for await (const name of storedKinds(reading)) if (!agents.kinds.has(name)) skippedKinds.add(name);
    for (const name of agents.kinds.keys()) {
      await forEach(new AgentRecords(reading).list(name, { prefix: `${name}/` }), failed, signal, async ({ id }) =>
        count('states', { id, name }, await agents.problemOfState(id, reader, openInClient)),
      );
    }
  }

  // Homes take turns, so that the limits of reads and memory hold. Absent homes are reported after all problems.
  const absent = new Map<string, unknown>();
  for (const source of sources) {
    await checkHome(source).catch((error: unknown) => {
      if (sources.length === 1 || !isRetryable(error)) throw error;
      absent.set(source.home ?? rootName, error);
    });
  }
  reportAbsent(absent, onAbsent);
  return {
    ...counts,
    problems,
    skipped: Object.fromEntries(skipped),
    ...(undoing > 0 && { undoing }),
    ...(skippedKinds.size > 0 && { skippedKinds: [...skippedKinds] }),
  };
}

/** `openRuns` leaves out the runs that are being undone. These are the ids of all runs whose state allows that. */
async function possiblyUndoing({ client }: Store): Promise<Set<string>> {
  const ids = new Set<string>();
  for (const state of ['waiting', 'undoing', 'paused', 'stuck']) {
    const query = { kind: 'journal.list', open: true, state };
    for await (const { runs } of client.pages(query, listSchema, ({ next }) => next))
      for (const { id } of runs) ids.add(id);
  }
  return ids;
}

const delayedSchema = v.object({ messages: v.array(messageSchema), next: v.optional(v.number()) });

/** A group that lacks messages refuses the query, and has none. */
async function* delayedCalls({ client, clock }: Store): AsyncGenerator<MessageOf<'call'>, void> {
  const query = { kind: 'channels.delayed', date: Math.floor(clock.wallNow()) };
  if (!(await client.query(query)).ok) return;
  for await (const { messages } of client.pages(query, delayedSchema, ({ next }) => next))
    yield* messages.filter((message) => message.kind === 'call');
}

async function isOpen({ client }: Store, id: string): Promise<boolean> {
  const answer = await client.query({ kind: 'journal.get', id });
  return answer.ok && parseReply(foundSchema, answer.value).head.endedAt === undefined;
}

async function* storedKinds(store: Store): AsyncGenerator<string, void> {
  for await (const { kinds } of store.client.pages({ kind: 'states.kinds' }, kindsSchema, ({ next }) => next))
    for (const [name] of kinds) if ((await new AgentRecords(store).count(name)) > 0) yield name;
}

/** Acts on many items at once. The first failure aborts `failed`, and with it `signal`. */
async function forEach<T>(
  all: AsyncGenerator<T, void>,
  failed: AbortController,
  signal: AbortSignal,
  act: (one: T) => Promise<void>,
): Promise<void> {
  const work = async (): Promise<void> => {
    for await (const one of all) {
      signal.throwIfAborted();
      await act(one);
    }
  };
  await Promise.all(Array.from({ length: maxAtOnce }, () => work().catch((error: unknown) => failed.abort(error))));
  signal.throwIfAborted();
}

function paced(reader: StateReader, signal: AbortSignal): StateReader {
  const slots = new Semaphore(maxReads);
  const inTurn = async <T>(read: () => Promise<T>): Promise<T> => {
    if (!slots.tryAcquire()) await slots.acquire(AbortSignal.any([signal]));
    return read().finally(() => slots.release());
  };
  return {
    clock: reader.clock,
    home: reader.home,
    query: (query) => inTurn(() => reader.query(query)),
    load: (stored) => inTurn(() => reader.load(stored)),
  };
}

/** The one store of a single process keeps the agents of all homes, so no rule hides any. */
export const takingAnyHome = (reader: StateReader): StateReader => ({
  ...reader,
  query: async (query) => (query.kind === 'homes.check' ? done() : reader.query(query)),
});
