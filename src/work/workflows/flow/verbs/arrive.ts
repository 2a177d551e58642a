/** The verb with which a run waits at a barrier. */
import * as v from 'valibot';
import { checked, refuseUnknown } from '../../../../base/checks/arguments.ts';
import { wire } from '../../../../base/served-calls.ts';
import type { BarrierPassage } from '../../../../protocols/coordination/primitives/barrier/barrier.ts';
import { outcomeSchema } from '../../../../protocols/coordination/primitives/barrier/commands.ts';
import {
  checkId,
  configFromOptions,
  nameSchema,
} from '../../../../protocols/coordination/primitives/barrier/config.ts';
import { barrierError } from '../../../../protocols/coordination/primitives/barrier/group-client.ts';
import { barrierNames, passageOf } from '../../../../protocols/coordination/primitives/barrier/ordered-barriers.ts';
import { refuseIgnoredFields } from '../../../../protocols/coordination/primitives/ignored.ts';
import { isAway, refuseLinked, requireHost, roams } from '../../../../protocols/coordination/primitives/voices.ts';
import { parseReply, type Store } from '../../../../protocols/store/store.ts';
import type { RunArriveOptions } from '../../mesh-flow.ts';
import { barrierWait } from '../../waits/barrier.ts';
import type { Claim } from '../claims.ts';
import { grantedName, patience, placeOf, StandsInFor } from '../coordinating.ts';
import { delegate } from '../delegate.ts';
import type { FlowRun } from '../flow-run.ts';
import { defineVerb, servedCall } from '../verb.ts';

const { id: _id, ...termNames } = barrierNames;
const arriveNames = { ...termNames, as: true, scope: true } as const;

export const arriveVerb = defineVerb({
  name: 'arrive',
  returns: 'wait',
  check(name, options) {
    refuseUnknown('flow.arrive', options, arriveNames);
    checkId(name);
    return { name, options };
  },
  perform: (run, { name, options }) => arrive(run, name, options),
  served: [
    servedCall({
      type: 'arrive',
      // `as` is dropped, so a client's run arrives only as itself.
      fields: {
        name: wire.text,
        options: v.object(wire.unchecked('participants', 'onLost', 'minimum', 'deadlineMs', 'timeoutMs', 'scope')),
      },
      needs: ({ name, options }, { flow }) => [
        { verb: 'arrive', resource: 'barriers', name: grantedName(flow, name, options.scope) },
      ],
      perform: ({ name, options }, { flow, withdrawable }) => withdrawable(flow.arrive(name, options)),
    }),
  ],
});

async function arrive(run: FlowRun, name: string, options: RunArriveOptions): Promise<BarrierPassage> {
  const { as = run.agent ?? run.id, timeoutMs, signal, scope, ...terms } = { ...options };
  checked(v.object({ as: nameSchema, ...patience.entries }), { as, timeoutMs, signal });
  const { id, isHere } = placeOf(run, name, scope);
  const config = configFromOptions({ ...terms, id });
  const { store } = run;
  warnOfArrival(store, terms);
  const standsInZone = run.part(StandsInFor).zone;
  const zone = standsInZone ?? store.zone;
  // For a stand-in, the node of the run that it acts for has checked `as`.
  const isForOther = standsInZone === undefined && config.who.kind === 'list' && as !== run.agent;
  const needsHost = isForOther && roams(store, as) && isAway(store, as);
  const check: Claim['check'] = async (within) => {
    refuseIgnoredFields('A barrier', terms.participants);
    if (config.who.kind === 'list') refuseLinked(store, config.who.agents);
    if (needsHost) await requireHost(store, id, as, within);
  };
  if (!isHere) {
    const losable = config.onLost !== 'wait' && { run: run.id };
    const request = { what: 'arrive', name, options: { ...terms, as }, ...losable } as const;
    return delegate(run, barrierWait, request, { timeoutMs, signal }, check).outcome<BarrierPassage>(
      `outcome of ${name}`,
    );
  }
  const command = () => ({ kind: 'barrier.hold', id, terms: config, nonce: run.store.rng.bytes(16), as, zone });
  const claim = { check, command, errorOf: barrierError };
  const outcome = await run.wait({ kind: barrierWait, name, claim, timeoutMs, signal }).outcome;
  return passageOf({ id }, parseReply(outcomeSchema, outcome));
}

function warnOfArrival(store: Store, { leaseMs, strategy }: RunArriveOptions): void {
  const advice = 'Leave it out, unless others arrive at this barrier through coordination.barrier.';
  if (leaseMs !== undefined) store.warn?.(`flow.arrive has no lease, so 'leaseMs' does not apply to it. ${advice}`);
  if (strategy === 'hierarchical')
    store.warn?.(`flow.arrive goes straight to the validators, so 'strategy' does not apply to it. ${advice}`);
}
