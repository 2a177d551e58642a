/**
 * Finds the run, task or alarm for which a stream is opened. This process closes the writers that the work leaves open.
 * What becomes of an interrupted stream is up to the validators (`work-state.ts`).
 */
import { isNonRetryable } from '../../base/thrown.ts';
import { heldTask } from '../../protocols/coordination/primitives/tasks/ordered-tasks.ts';
import { currentCall } from '../../protocols/messaging/invocation.ts';
import type { Store } from '../../protocols/store/store.ts';
import { rootName } from '../homes/names.ts';
import { callOfSender } from '../schedules/ringing.ts';
import { inRun, type PlaceInRun } from '../workflows/run/tenure.ts';
import type { Caller, Work } from './commands.ts';
import type { Writer } from './writer.ts';

export interface CurrentWork {
  /** Undefined for the work of another home, whose numbers would name other work in that of the stream. */
  readonly id: Work | undefined;
  /** Whether the work is done again if it throws this. */
  readonly isRetried?: ((error: unknown) => boolean) | undefined;
  readonly watch?: (writer: Writer<unknown>) => void;
}

export const mayBeRetried = (error: unknown): boolean => !isNonRetryable(error);

export function currentWork(store: Store, token: number | undefined): CurrentWork | undefined {
  const place = inRun.getStore();
  if (place !== undefined && isOfSameNode(place.tenure.run.store, store) && !place.tenure.over.aborted) {
    if (token === undefined || token === place.tenure.run.token) return ofRun(store, place, token !== undefined);
  }
  const task = token === undefined ? undefined : heldTask(store, token);
  if (task !== undefined) {
    const watch = async (writer: Writer<unknown>): Promise<void> => {
      await task.over;
      writer.closeUnlessUsed(store.clock, leftOpen(`Task '${task.key}'`));
    };
    return { id: ['task', task.number], watch: (writer) => void watch(writer) };
  }
  const call = currentCall();
  const alarm = call?.phase === 'running' ? callOfSender(call.confirmedSender ?? '') : undefined;
  if (call === undefined || alarm === undefined) return undefined;
  return { id: livesIn(store, call.agent) ? ['alarm', alarm] : undefined, isRetried: mayBeRetried };
}

/** Returns the subject of the run or the call in which the calling code runs. */
export function currentSubject(): string | undefined {
  const tenure = inRun.getStore()?.tenure;
  if (tenure !== undefined) return tenure.over.aborted ? undefined : tenure.run.subject;
  const call = currentCall();
  return call?.phase === 'running' ? call.subject : undefined;
}

/** Returns the call for a subject in which the calling code runs. The method is '' unless it is one of the stream's kind. */
export function currentCaller(stream: string): Caller | undefined {
  const subject = currentSubject();
  if (subject === undefined) return undefined;
  const { kind, workflow } = inRun.getStore()?.tenure.run ?? {};
  const method = workflow?.slice(`${kind}.`.length) ?? '';
  return [subject, kind !== undefined && stream.startsWith(`${kind}/`) ? method.slice(0, 256) : ''];
}

const livesIn = ({ home, sleepers }: Store, agent: string): boolean =>
  sleepers?.has(agent) ? !sleepers.mayBeElsewhere(agent) : home === rootName;

/** A process may have several nodes. */
const isOfSameNode = (one: Store, other: Store): boolean =>
  one.client === other.client || (one.self === other.self && one.home !== other.home);

function ofRun({ clock, home }: Store, { tenure, step }: PlaceInRun, hasToken: boolean): CurrentWork {
  const { run, over, isOfAgent } = tenure;
  // A workflow may share a writer that has no token with other runs.
  const isOwn = hasToken || isOfAgent;
  const close = (writer: Writer<unknown>): void => {
    const error = leftOpen(`Run '${run.id}'`);
    if (tenure.endedAs === undefined) {
      if (isOwn) writer.closeUnlessUsed(clock, over.share().reason);
    } else if (tenure.endedAs === 'done') {
      if (isOwn) writer.closeUnlessUsed(clock, error, 'fail', isOfAgent ? 0 : undefined);
    } else if (isOwn) writer.abort(error);
    else writer.closeUnlessUsed(clock, error);
  };
  return {
    id: run.store.home === home ? ['run', run.token, run.id, step?.call] : undefined,
    isRetried: step?.isRetried,
    watch(writer) {
      const onOver = (): void => close(writer);
      over.listen(onOver);
      void writer.left.then(() => over.unlisten(onOver));
    },
  };
}

const leftOpen = (work: string): Error =>
  new Error(`${work} has ended, and left the stream open. Await 'end', or use 'pipeFrom'.`);
