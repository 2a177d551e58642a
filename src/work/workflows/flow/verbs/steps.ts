/** The verbs that do work: a step on this node, or a child run. */

import * as v from 'valibot';
import type { Need } from '../../../../base/access/access.ts';
import { checkCall, functionOf, wholeFrom } from '../../../../base/checks/arguments.ts';
import { encodeLarge } from '../../../../base/encoding/codec.ts';
import { needToServe, wire } from '../../../../base/served-calls.ts';
import type { Value } from '../../../../base/value.ts';
import { givenName, signalArguments } from '../../../../protocols/store/store.ts';
import { decoded } from '../../failures.ts';
import type { CoreRun } from '../flow-run.ts';
import { defineVerb, servedCall } from '../verb.ts';
import { longestMs } from '../waits.ts';

const span = wholeFrom(1, longestMs);
const stepArguments = v.object({
  name: givenName,
  run: functionOf(),
  timeoutMs: v.optional(span),
  retries: v.optional(wholeFrom(0, 1_000_000)),
  backoffMs: v.optional(span),
  key: v.optional(givenName),
  input: v.optional(v.unknown()),
  undo: v.optional(functionOf()),
  ...signalArguments.entries,
});
const childArguments = v.object({
  workflow: givenName,
  id: v.optional(givenName),
  undo: v.optional(v.union([v.boolean(), functionOf()], 'must be true, false or a function')),
});

export const stepVerb = defineVerb({
  name: 'step',
  returns: 'promise',
  check(name, work, given) {
    checkCall('flow.step', stepArguments, given, { name, run: work });
    return { name, work, given };
  },
  async perform(run, { name, work, given }) {
    const { undo, input, timeoutMs, retries, backoffMs, key, signal } = given ?? {};
    const options = { timeoutMs, retries, backoffMs, key };
    return await run.step({
      name,
      run: work,
      options: { ...options, signal },
      shown: input === undefined ? undefined : { input: copyOfInput(input) },
      undo: undo && { run: undo, options, isChild: false },
      isOfCode: true,
    });
  },
  served: [
    servedCall({
      type: 'step',
      fields: {
        name: wire.text,
        undo: wire.flag,
        marks: wire.marks,
        eager: wire.flag,
        options: v.object({ retries: wire.number, backoffMs: wire.number, timeoutMs: wire.number }),
      },
      needs: () => [],
      perform: (made, { flow, attempt, undo }) =>
        flow.step<unknown>(made.name, attempt, { ...made.options, ...(made.undo && { undo }) }),
    }),
  ],
});

/** Fails now if the note of the step could not be written later. That has one more level, and a few more bytes. */
const copyOfInput = (input: unknown): Value =>
  (decoded(encodeLarge('The input of a step', { input, agoMs: Number.MAX_VALUE })) as { input: Value }).input;

export const childVerb = defineVerb({
  name: 'child',
  returns: 'promise',
  check(workflow, input, options = {}) {
    checkCall('flow.child', childArguments, options, { workflow });
    return { workflow, input, options };
  },
  perform: async (run: CoreRun, { workflow, input, options }) => await run.child(workflow, input, options),
  served: [
    servedCall({
      type: 'child',
      fields: {
        marks: wire.marks,
        name: wire.text,
        value: wire.value,
        options: v.object({ undo: wire.flag, id: v.exactOptional(wire.text) }),
      },
      needs({ name, options: { id } }, { client }) {
        // A run that has this id already gives the parent its result.
        const verbs = id === undefined ? [] : (['start', 'read'] as const);
        const onRun = verbs.map((verb): Need => ({ verb, resource: 'runs', name: id }));
        if (client?.may(needToServe('workflow', name))) return onRun;
        return [...onRun, { verb: 'start', resource: 'workflows', name }];
      },
      names: ({ name, options }) => ({ name, id: options.id }),
      perform: ({ name, value, options }, { flow }) => flow.child(name, value, options),
    }),
  ],
});
