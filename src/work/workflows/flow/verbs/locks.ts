/** The verbs with which a run takes a lock, or permits of a semaphore. */
import * as v from 'valibot';
import { agentBehind } from '../../../../base/access/owned-ids.ts';
import { checkCall } from '../../../../base/checks/arguments.ts';
import { QuorateError } from '../../../../base/errors.ts';
import { type ServedCall, wire } from '../../../../base/served-calls.ts';
import { lockError, timedOut } from '../../../../protocols/coordination/primitives/locks/lock-errors.ts';
import {
  lockArguments,
  semaphoreArguments,
} from '../../../../protocols/coordination/primitives/locks/ordered-locks.ts';
import type { MeshFlow, RunLock } from '../../mesh-flow.ts';
import { lockWait } from '../../waits/lock.ts';
import type { Claim } from '../claims.ts';
import { grantedName, ownStep, type Patience, type Place, placeOf, StandsInFor } from '../coordinating.ts';
import { delegate } from '../delegate.ts';
import { runOf } from '../flow.ts';
import type { FlowRun } from '../flow-run.ts';
import { defineVerb, servedCall } from '../verb.ts';

export const lockVerb = defineVerb({
  name: 'lock',
  returns: 'wait',
  check(name, options) {
    const { scope, ...rest } = { ...options };
    return { ...checkCall('flow.lock', v.omit(lockArguments, ['leaseMs']), rest, { name }), scope };
  },
  perform: async (run, { name, scope, ...given }) =>
    take(run, name, placeOf(run, name, scope), { sort: 'lock', permits: 1, count: 1 }, given),
  served: [
    servedTaking('lock'),
    servedCall({
      type: 'release',
      fields: { lock: v.number() },
      needs: () => [],
      perform({ lock: call }, { flow }) {
        const { byCall } = runOf(flow).part(ServedLocks);
        const lock = byCall.get(call);
        if (lock === undefined)
          throw new QuorateError('INVALID_ARGUMENT', `Call ${call} of this run holds no lock. Release each lock once.`);
        byCall.delete(call);
        return lock.release();
      },
    }),
  ],
});

export const semaphoreVerb = defineVerb({
  name: 'semaphore',
  returns: 'wait',
  check(name, options) {
    const { scope, ...rest } = { ...options };
    const schema = v.omit(semaphoreArguments(rest.permits), ['leaseMs']);
    return { ...checkCall('flow.semaphore', schema, rest, { name }), scope };
  },
  perform: async (run, { name, scope, permits, count = 1, ...given }) =>
    take(run, name, placeOf(run, name, scope), { sort: 'semaphore', permits, count }, given),
  served: [servedTaking('semaphore')],
});

async function take(
  run: FlowRun,
  name: string,
  { id, isHere }: Place,
  what: { readonly sort: 'lock' | 'semaphore'; readonly permits: number; readonly count: number },
  { wait: waits = true, timeoutMs, signal }: Patience & { readonly wait?: boolean | undefined },
): Promise<RunLock> {
  const releasing = lockWait.rerun.freedBy(name);
  const { sort, ...counts } = what;
  const claim: Claim = {
    command: () => {
      const { agent } = run.part(StandsInFor);
      return { kind: 'grant.hold', id, ...what, waits, ...(agent !== undefined && { agent }) };
    },
    errorOf: (refusal) => lockError(name, refusal, run.store.nameOf),
  };
  const options = { wait: waits, ...(sort === 'semaphore' && counts) };
  const agent = run.agent ?? agentBehind(run.id);
  const request = { what: sort, name, options, ...(agent && { agent }) };
  const delegated = isHere ? undefined : delegate(run, lockWait, request, { timeoutMs, signal });
  const wait = delegated?.wait ?? run.wait({ kind: lockWait, name, claim, timeoutMs, signal });
  const token = await (delegated?.answer ?? wait.outcome);
  // A stand-in that has no token has a refusal. If a restore has taken that, the lock was still not granted.
  if (token === undefined)
    await delegated?.outcome(releasing, waits ? undefined : timedOut(name, 0, undefined, run.store.nameOf));
  let released: Promise<void> | undefined;
  const release = (): Promise<void> => {
    released ??= ownStep(run, releasing, async () => undefined, wait);
    return released;
  };
  return { name, token: Number(token), release, [Symbol.asyncDispose]: release };
}

/** The locks of a run whose code is in a client. That names each by the number of the call that took it. */
class ServedLocks {
  readonly byCall = new Map<number, RunLock>();
}

function servedTaking(type: 'lock' | 'semaphore'): ServedCall<MeshFlow> {
  return servedCall({
    type,
    fields: { name: wire.text, options: v.object(wire.unchecked('permits', 'count', 'wait', 'timeoutMs', 'scope')) },
    needs: ({ name, options }, { flow }) => [
      { verb: 'hold', resource: 'locks', name: grantedName(flow, name, options.scope) },
    ],
    async perform({ name, options }, { flow, call, withdrawable }) {
      const lock = await withdrawable(flow[type](name, options as never));
      if (lock !== undefined) runOf(flow).part(ServedLocks).byCall.set(call, lock);
      return lock?.token;
    },
  });
}
