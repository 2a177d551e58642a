/** The verbs that wait for a time, a signal or a person. */

import * as v from 'valibot';
import { checkCall } from '../../../../base/checks/arguments.ts';
import { encodeLarge } from '../../../../base/encoding/codec.ts';
import { wire } from '../../../../base/served-calls.ts';
import { givenName, signalArguments } from '../../../../protocols/store/store.ts';
import type { Approval } from '../../calls.ts';
import { notApproved } from '../../failures.ts';
import { approvalWait, eventWait } from '../../waits/signals.ts';
import type { OpenCall } from '../open-call.ts';
import { defineVerb, servedCall } from '../verb.ts';
import { timeFrom } from '../waits.ts';

const sleepArguments = v.object({ ms: timeFrom(0), ...signalArguments.entries });
const waitArguments = v.object({ name: givenName, timeoutMs: v.optional(timeFrom(1)), ...signalArguments.entries });
const flag = v.optional(v.boolean('must be true or false'));
const askArguments = v.object({ ...waitArguments.entries, granted: flag, checkQuestion: flag });

export const sleepVerb = defineVerb({
  name: 'sleep',
  returns: 'promise',
  // In `times.map(flow.sleep)`, the second argument is an index.
  check: (ms, options) =>
    checkCall('flow.sleep', sleepArguments, typeof options === 'number' ? undefined : options, { ms }),
  async perform(run, { ms, signal }) {
    const begin = (call: OpenCall): void =>
      call.sleep(ms, () => call.write([{ kind: 'done', call: call.number, name: call.name, tookMs: Math.floor(ms) }]));
    await run.record('sleep', begin, signal);
  },
  served: [
    servedCall({
      type: 'sleep',
      fields: { ms: v.number() },
      needs: () => [],
      perform: ({ ms }, { flow }) => flow.sleep(ms),
    }),
  ],
});

export const eventVerb = defineVerb({
  name: 'event',
  returns: 'wait',
  check: (name, options) => checkCall('flow.event', waitArguments, options, { name }),
  perform: async (run, terms) => await run.wait({ kind: eventWait, ...terms }).outcome,
  served: [
    servedCall({
      type: 'event',
      fields: { name: wire.text, options: v.object({ timeoutMs: wire.number }) },
      needs: () => [],
      perform: ({ name, options }, { flow, withdrawable }) => withdrawable(flow.event(name, options)),
    }),
  ],
});

export const approveVerb = defineVerb({
  name: 'approve',
  returns: 'wait',
  check: (name, question, options) => ({
    ...checkCall('flow.approve', askArguments, options, { name }),
    question: encodeLarge('A question', question),
  }),
  async perform(run, { granted, ...terms }) {
    const known = granted ? { value: { approved: true } } : undefined;
    const answer = await run.wait({ kind: approvalWait, ...terms, known }).outcome;
    const approval = { ...(answer as object) } as Approval;
    if (approval.approved !== true) throw notApproved(run.id, terms.name, approval);
    return approval;
  },
  served: [
    servedCall({
      type: 'approve',
      fields: {
        name: wire.text,
        value: wire.value,
        options: v.object({ timeoutMs: wire.number, checkQuestion: wire.flag }),
      },
      needs: () => [],
      perform: ({ name, value, options }, { flow, withdrawable }) => withdrawable(flow.approve(name, value, options)),
    }),
  ],
});
