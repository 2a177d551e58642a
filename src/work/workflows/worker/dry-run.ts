/**
 * A dry run finds out whether some code can continue a run. It is the replay with which every execution begins, and goes
 * no further: it begins no step, and writes nothing. So it stops exactly where a real execution would.
 */

import type * as v from 'valibot';
import { every } from '../../../base/runtime/clock.ts';
import { OwnContext } from '../../../base/runtime/own-context.ts';
import { Semaphore } from '../../../base/runtime/semaphore.ts';
import { untilAborted } from '../../../base/runtime/waiting.ts';
import { Turns } from '../../../base/runtime/yielding.ts';
import type { Value } from '../../../base/value.ts';
import { type CommandClient, ReadingClient, type StateReader, type Store } from '../../../protocols/store/store.ts';
import { failureIn, stuckError } from '../failures.ts';
import { flowOver } from '../flow/flow.ts';
import type { Verbs } from '../flow/verb.ts';
import { openRunsSchema } from '../journal/replies.ts';
import { unmarked } from '../journal/rows/message.ts';
import type { MeshFlow } from '../mesh-flow.ts';
import type { PatchList } from '../patches.ts';
import type { Verdict } from '../run/core/messages.ts';
import { isLevel, type RunState } from '../run/core/state.ts';
import { Execution } from '../run/execution.ts';
import { SlowSteps } from '../run/jobs.ts';
import { UnwrittenOutcomes } from '../run/own-journal.ts';
import { dryToken } from '../run/tenure.ts';

export type OpenRun = v.InferOutput<typeof openRunsSchema>['runs'][number];
export type RunToReplay = Pick<
  OpenRun,
  'id' | 'workflow' | 'version' | 'subject' | 'agent' | 'hasBegun' | 'isMessage' | 'round'
>;

export interface DryRunOptions {
  readonly reader: StateReader;
  readonly signal: AbortSignal;
  /** How long the code may await something outside of its flow. Milliseconds. */
  readonly stallMs: number;
  /** Waits for the end of the code, which the journal has all outcomes for. */
  readonly isFinished?: boolean;
  /** The premise of a finished run, if it has made no call and so has not stored that. */
  readonly premise?: RunState['premise'];
}

/** What a dry run has found. */
export interface Replayed extends Verdict {
  /** Why the code cannot continue the run, and what to do about it. */
  readonly problem?: string | undefined;
  /** The problem is only that the code has not come to a recorded call in time, so it may just have been slow. */
  readonly hasStalled?: boolean;
  /** A patch of the run that the code would go past, because it has no list of patches. */
  readonly ignoredPatch?: string | undefined;
  /** What a durable call would commit. */
  readonly changes?: Value;
}

/** The code that a process has for runs: its workflows, or the actions of its kinds. */
export interface Replayer {
  /** Returns whether this process is meant to run this workflow or kind. */
  defines(run: RunToReplay): boolean;
  /** Returns whether the code runs in a client, whose effects a dry run cannot hold back. */
  isForwarded(run: RunToReplay): boolean;
  patchesOf(run: RunToReplay): PatchList;
  replay(run: RunToReplay, options: DryRunOptions): Promise<Replayed>;
}

/** Replays a call that has just finished. It rejects if the replay comes out differently, which fails the call. */
export type Audit = (execution: Execution, run: RunToReplay, first: Replayed) => Promise<void>;

/** Code that is at rest for this long waits for its flow, unless it breaks the rules or its machine is busy. Milliseconds. */
export const dryStallMs = 1_000;

export async function* openRuns(client: CommandClient, only?: 'stuck' | 'parked'): AsyncGenerator<OpenRun, void> {
  const query = { kind: 'journal.open', ...(only && { only }) };
  for await (const { runs } of client.pages(query, openRunsSchema, ({ next }) => next))
    yield* runs.map((run) => (run.isMessage ? { ...run, workflow: unmarked(run.workflow) } : run));
}

export const readerOf = ({ home, client }: Pick<Store, 'home' | 'client'>): StateReader => ({
  home,
  query: (query) => client.query(query),
  load: (stored) => client.load(stored),
});

export type ReadingStore = Store & { readonly client: ReadingClient };

export const readingStore = (store: Store, reader: StateReader): ReadingStore => ({
  ...store,
  home: reader.home ?? store.home,
  clock: reader.clock ?? store.clock,
  client: new ReadingClient(reader, store),
  telemetry: undefined,
  warn: undefined,
  onError: () => undefined, // The warnings are those of the real execution, and a read that fails ends the dry run.
});

export interface DryCode {
  readonly code: (flow: MeshFlow, input: never, execution: Execution) => unknown;
  readonly verbs: Verbs;
  readonly patches: PatchList;
  /** The asynchronous context of the code. Default: that of the caller. */
  readonly context?: OwnContext;
}

export async function dryRun(
  store: ReadingStore,
  run: RunToReplay,
  { code, verbs, patches, context = new OwnContext() }: DryCode,
  { signal, stallMs, isFinished, premise }: DryRunOptions,
): Promise<Replayed> {
  const { clock, client } = store;
  const verdict = Promise.withResolvers<Verdict>();
  const over = new AbortController();
  const never = (): Promise<never> => new Promise(() => undefined);
  let hasStalled = false;
  const execution: Execution = new Execution({
    store,
    id: run.id,
    workflow: run.workflow,
    token: dryToken,
    terms: run.isMessage && { version: run.version },
    round: run.round,
    mark: undefined,
    hasNamedKeys: true,
    slots: new Semaphore(1),
    turns: new Turns(clock),
    slowSteps: new SlowSteps(clock, over.signal),
    lead: 'none',
    isDry: true,
    leaseMs: 0,
    context,
    agreedNow: () => 0,
    outcomesOf: () => new UnwrittenOutcomes().of(''),
    startChild: never,
    childrenOf: () => undefined,
    endOf: () => undefined,
    onEnded: () => undefined,
    code: (self, input) => code(flowOver(self, verbs, run, never), input as never, self),
    patches,
    stall: {
      ms: stallMs,
      isExcused: () => client.reads > 0,
      onOver() {
        hasStalled = true;
      },
    },
    onSend() {
      if (isFinished) return; // A test wants to see what a crash would do.
      verdict.resolve({ isUnknown: true });
      throw dryRunIsOver;
    },
    onVerdict: (found) => (isFinished && !found.differs && !found.end ? undefined : verdict.resolve(found)),
  });
  const { state } = execution;
  if (premise !== undefined) execution.tell({ type: 'premise', note: premise });
  // Code that has retraced the journal, and then awaits something else, has no verdict of its own.
  const stopLooking = every(clock, stallMs, () => isLevel(state) && client.reads === 0 && verdict.resolve({}));
  execution.over.listen(() => verdict.resolve({})); // The run has ended meanwhile.
  void execution.start(undefined);
  try {
    const found = await untilAborted(Promise.race([verdict.promise, client.failed]), signal);
    const ignoredPatch = isLevel(state) ? state.patches?.unknownBefore(Infinity) : undefined;
    return {
      ...found,
      problem: problemIn(run, found),
      ignoredPatch,
      hasStalled: hasStalled && found.differs !== undefined,
    };
  } finally {
    stopLooking();
    over.abort();
    execution.stop(dryRunIsOver);
  }
}

const dryRunIsOver = new Error('The dry run is over.');

/** The flow rejects with these when a step has failed, or a wait was refused. Any code would then fail. */
const recordedFailures: readonly unknown[] = ['HANDLER_FAILED', 'NOT_PERMITTED', 'TIMED_OUT'];

export function problemIn({ id, workflow }: RunToReplay, { differs, end }: Verdict): string | undefined {
  if (differs !== undefined) return stuckError({ id, workflow, state: 'stuck' }, differs as unknown as Value).message;
  if (end?.kind !== 'failing') return undefined;
  const { name, message, code, data } = failureIn(end.value);
  if (recordedFailures.includes(code) && data?.['id'] === id) return undefined;
  return `Run '${id}' would fail: with the results that it has so far, the code throws ${name}: ${message}`;
}
