/** The wait of `flow.call`. The validators store the id of the callee's run as its value. */

import { nameOfRun } from '../../work/workflows/deadlocks/graph.ts';
import { abortCode } from '../../work/workflows/failures.ts';
import { behind, delay } from '../../work/workflows/handles/delays.ts';
import { maxSleepBytes, noteHas } from '../../work/workflows/journal/activity.ts';
import type { Delay, OpenWait, WaitKind, WaitReader } from '../../work/workflows/wait-kind.ts';
import { cancelCallee } from './validator/post.ts';
import { calleeCount, callees } from './validator/rows.ts';

export const callWait: WaitKind = {
  name: 'call',
  holdings: [],
  withdraw(change, run, call) {
    if (calleeCount.of(run) > 0) cancelCallee(change, run, call);
  },
  waitsFor({ run, call, at }, rows) {
    const callee = rows.get(callees, [run, call]);
    return callee && { of: 'run', id: callee.id, call: { number: call, at } };
  },
  // A call with a delay first sleeps.
  meaningOfNote: (note) => (noteHas('until', note, maxSleepBytes) ? 'sleeps' : undefined),
  // The name is `AGENT.ACTION`, perhaps with a tag. Neither of those two has a dot.
  agentOfNote: (name) => /^([^/]+\/.+)\.[^.]+$/s.exec(name)?.[1],
  timeout: 'chosen',
  searchedBy: 'owner',
  readGathering: undefined,
  status: { delay: 'call', listedAs: undefined, needsPerson: false, explain },
  step: { kind: 'call', show: ({ input }) => ({ input: undefined, child: input }) },
  // A call may also have closed a deadlock, or have been refused by its schema.
  rerun: { freedBy: undefined, blamedFor: { done: [], failed: ['TIMED_OUT', abortCode, 'CONFLICT', 'REJECTED'] } },
  // Once the call has left, its run keeps the callee.
  namedBy: 'journal.named',
  onDeletion: 'rejects',
  acrossHomes: 'direct',
  acrossLink: 'works',
};

async function explain(wait: OpenWait, reader: WaitReader): Promise<Delay> {
  const run = `${wait.value}`;
  const text = `It waits for its call of ${nameOfRun(run)}.`;
  const its = await reader.follow(wait, run);
  if (its === 'missing') return delay('call', `${text} That has not arrived yet.`, { run });
  if (its === 'away')
    return delay('call', `${text} The home of that agent does not answer. The call goes on when it is back.`, { run });
  const calling = behind('call', text, run, its);
  return its === undefined ? calling : reader.orDeadlock(wait, calling);
}
