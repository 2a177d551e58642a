/**
 * A lock, barrier, vote or auction of the whole mesh is in the root, and no command spans two homes. So a run in another
 * home has a *stand-in*: a run in the root that takes the thing for it, and ends when the first run frees its holding.
 * While that home is cut off, the stand-in keeps what it has, because the run may still rely on it. It also ends
 * when an operator gives that home up, or it becomes a linked site.
 * After a restore, `stand-in-reconciler.ts` brings the two together again.
 */

import * as v from 'valibot';
import { ignoring, reportUnless } from '../../../base/catching.ts';
import { OwnContext } from '../../../base/runtime/own-context.ts';
import { firstOf } from '../../../base/runtime/waiting.ts';
import type { Value } from '../../../base/value.ts';
import { graceMs } from '../../../protocols/coordination/primitives/locks/grace.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { type CommandClient, isExpected, parseReply, unwrap } from '../../../protocols/store/store.ts';
import type { Homes } from '../../homes/homes.ts';
import { encodeFailure } from '../failures.ts';
import { resendForever } from '../flow/claims.ts';
import { ownStep, StandsInFor } from '../flow/coordinating.ts';
import { runOf } from '../flow/flow.ts';
import type { StandInOutcome, StandInRequest } from '../flow/stand-in-requests.ts';
import type { WithCertificate } from '../flow/verbs/gatherings.ts';
import { foundSchema } from '../journal/replies.ts';
import { freedTopic, standInWorkflow } from '../journal/stand-in-commands.ts';
import type { MeshFlow, RunLock } from '../mesh-flow.ts';
import { inRun, type PlaceInRun, type Tenure } from '../run/tenure.ts';
import type { Workflows } from '../workflows.ts';

/** The interval of reads that make up for a lost event. Milliseconds. */
const readMs = 10_000;

export function defineStandIn(homes: Homes, workflows: Workflows): void {
  const context = new OwnContext();
  const hasLeft = (home: string): boolean => homes.isForgotten(home) || homes.isLinked(home);
  const code = async (flow: MeshFlow, request: StandInRequest): Promise<StandInOutcome | undefined> => {
    const run = runOf(flow);
    const { tenure } = inRun.getStore() as PlaceInRun;
    const { client } = homes.at(request.home).store;
    Object.assign(run.part(StandsInFor), { agent: request.agent, zone: request.zone });
    const over = new AbortController();
    const freed = flow.event('freed').then(() => over.abort()) as Promise<undefined>;
    const answer = (token?: number): Promise<void> =>
      ownStep(run, 'answer', async (stopping) => {
        const signal = firstOf(stopping, over.signal);
        const sending = client.repeat({ kind: 'standIns.answer', id: flow.id, token }, { ...resendForever, signal });
        await sending.then(
          unwrap,
          ignoring(() => over.signal.aborted),
        );
      });
    const work = async (): Promise<StandInOutcome | undefined> => {
      // A parked stand-in does not hear that it is freed. In the queue of a lock, it may learn that at its turn.
      if (request.what !== 'lock' && request.what !== 'semaphore') tenure.listeners += 1;
      const outcome = await take(flow, request).catch((error: unknown) => ({ failure: encodeFailure(error) }));
      if (typeof outcome === 'number') tenure.listeners += 1;
      await answer(typeof outcome === 'number' ? outcome : undefined);
      return typeof outcome === 'number' ? freed : outcome;
    };
    context.run(signalWhenFreed, undefined, tenure, flow.id, request);
    return Promise.race([work(), freed]);
  };

  /** A step would count each restart against the run, and keep a node from stopping at once. */
  function signalWhenFreed(tenure: Tenure, id: string, { home, run }: StandInRequest): void {
    if (tenure.run.isDry) return;
    const { client, onError } = homes.at(home).store;
    // What this node has read in a home must not take effect after the grace period of a restored one.
    const soon = { timeoutMs: graceMs / 2 };
    /** A barrier tells a lost participant from one that has left by whether its run was cancelled. */
    const end = async (signal: AbortSignal): Promise<void> => {
      const isLost = run !== undefined && (hasLeft(home) || (await isGone(client, run, { ...soon, signal })));
      const ending = isLost ? workflows.get(id).cancel(soon) : workflows.get(id).signal('freed', undefined, soon);
      await ending.catch(ignoring('NOT_PERMITTED', 'NOT_FOUND'));
    };
    const following = client.follow({
      topics: [freedTopic],
      key: id,
      everyMs: readMs,
      async read(signal) {
        const isHeld = async (): Promise<boolean> =>
          parseReply(v.boolean(), unwrap(await client.query({ kind: 'standIns.isHeld', id }, { signal })));
        if (hasLeft(home) || !(await isHeld())) await end(signal);
      },
      onError: reportUnless(onError, `the stand-in '${id}'`, isExpected),
    });
    const unsubscribe = homes.onChange(() => hasLeft(home) && following.read());
    tenure.over.listen(() => {
      following.stop();
      unsubscribe();
    });
  }

  workflows.define(standInWorkflow, code, { concurrency: 10_000 });
}

async function isGone(client: CommandClient, run: string, options: OrderingOptions): Promise<boolean> {
  const answer = await client.query({ kind: 'journal.get', id: run }, options);
  if (!answer.ok && answer.code === 'NOT_FOUND') return true;
  return parseReply(foundSchema, unwrap(answer)).head.state === 'cancelled';
}

/** Resolves with the token of a lock, or with the outcome. */
async function take(flow: MeshFlow, { what, name, options }: StandInRequest): Promise<number | StandInOutcome> {
  const outcome: unknown = await flow[what](name, options);
  if (what === 'lock' || what === 'semaphore') return (outcome as RunLock).token;
  if (what !== 'propose' && what !== 'auction') return { value: outcome as Value };
  // Stored runs need this `await`, which orders their concurrent code.
  return { value: await Promise.resolve({ ...(outcome as WithCertificate).storedCertificate }) };
}
