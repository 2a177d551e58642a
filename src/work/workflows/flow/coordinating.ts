/**
 * What locks, barriers, votes and auctions share as verbs. Each is a wait that takes something in the primitive's own
 * reducer (`journal/holdings.ts`). If that is in the root and the run is not, a stand-in takes it (`delegate.ts`).
 */

import { hash } from 'node:crypto';
import * as v from 'valibot';
import { ignorePromise } from '../../../base/catching.ts';
import { checked, invalid, oneOf } from '../../../base/checks/arguments.ts';
import { firstOf } from '../../../base/runtime/waiting.ts';
import type { AgentId } from '../../../base/value.ts';
import { lockArguments } from '../../../protocols/coordination/primitives/locks/ordered-locks.ts';
import type { InScope } from '../../../protocols/store/options.ts';
import { rootName } from '../../homes/names.ts';
import type { MeshFlow } from '../mesh-flow.ts';
import { zoneOfRun } from '../run/tenure.ts';
import type { FlowRun } from './flow-run.ts';
import type { Wait, WaitSpec } from './waits.ts';

export type Patience = Pick<WaitSpec, 'timeoutMs' | 'signal'>;

export interface Place {
  /** The name under which the validators know the thing. */
  readonly id: string;
  /** Whether the validators of the run's own home keep it. */
  readonly isHere: boolean;
}

/** The library's own steps fail only while the mesh is in trouble, so they try for as long as it takes. */
const persistent = { retries: 1_000_000, backoffMs: 50 };
const scopeArguments = v.object({ scope: v.optional(oneOf('cluster', 'home', 'zone'), 'cluster') });
export const patience = v.pick(lockArguments, ['timeoutMs', 'signal']);

/** For `FlowRun.part`. A stand-in sets these to the agent and the zone of the run for which it acts. */
export class StandsInFor {
  agent: AgentId | undefined;
  zone: string | undefined;
}

/** Returns a hash that no other call of any run has. */
export const hashOfCall = (run: FlowRun, call: number, label: string): string =>
  hash('sha256', run.keyOf(call, label), 'hex');

/** Runs a step of the library. Its outcome `frees` what an earlier wait holds. */
export const ownStep = <T>(run: FlowRun, name: string, work: (signal: AbortSignal) => Promise<T>, frees?: Wait) =>
  run.step({ name, options: persistent, frees: frees?.call, run: ({ signal }) => work(signal) }) as Promise<T>;

/** Runs a step once the journal has the wait. The signal also aborts when the wait ends, and `work` must then resolve. */
export function whileOpen(
  run: FlowRun,
  wait: Wait,
  name: string,
  work: (signal: AbortSignal) => Promise<void>,
): Promise<void> {
  const over = new AbortController();
  void wait.signal.then(() => over.abort());
  const running = ownStep(run, name, async (stopping) => {
    await wait.begun;
    if (wait.isStoredAsOpen) await work(firstOf(stopping, over.signal));
    stopping.throwIfAborted();
  });
  ignorePromise(running);
  return running;
}

export function placeOf({ id, store }: FlowRun, name: string, scope: InScope['scope']): Place {
  const isOfZone = checked(scopeArguments, { scope }).scope !== 'cluster';
  if (!isOfZone && !name.startsWith('zone/')) return { id: name, isHere: store.home === rootName };
  const prefix = `zone/${zoneOfRun(store, id)}/`;
  if (isOfZone || name.startsWith(prefix)) return { id: isOfZone ? prefix + name : name, isHere: true };
  // Another zone may have validators of its own, which know nothing of this run.
  throw invalid(`A flow cannot use '${name}'`, { name: "belongs to another zone than the agent's" });
}

/** Returns the name that a client's grant must cover. `placeOf` refuses the scope unless the run's id names a home. */
export const grantedName = ({ id }: MeshFlow, name: string, scope: unknown): string =>
  scope === 'home' || scope === 'zone' ? `zone/${id.split('/')[1]}/${name}` : name;
