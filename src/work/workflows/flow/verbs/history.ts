/** The verbs with which code steers its own history. */

import * as v from 'valibot';
import { checkCall } from '../../../../base/checks/arguments.ts';
import { wire } from '../../../../base/served-calls.ts';
import { givenName } from '../../../../protocols/store/store.ts';
import type { CoreRun } from '../flow-run.ts';
import { defineVerb, servedCall } from '../verb.ts';

const patchArguments = v.object({ name: givenName, retired: v.optional(v.boolean('must be true or false'), false) });

export const patchedVerb = defineVerb({
  name: 'patched',
  returns: 'value',
  // `names.map(flow.patched)` passes an index.
  check: (name, options?: { readonly retired?: boolean }) =>
    checkCall('patched', patchArguments, typeof options === 'number' ? {} : options, { name }),
  perform(run: CoreRun, { name, retired }) {
    run.assertOutsideOfSteps('patched');
    return run.patched(name, retired);
  },
  // A client decides alone, and reports the patch in its turn (`ClientControl`).
  served: [],
});

export const continueVerb = defineVerb({
  name: 'continueAsNew',
  returns: 'promise',
  check: (input) => input,
  perform(run: CoreRun, input) {
    run.assertOutsideOfSteps('continueAsNew');
    run.continueAsNew(input);
    return new Promise<never>(() => undefined);
  },
  served: [
    servedCall({
      type: 'continue',
      fields: { value: wire.value, state: wire.value },
      needs: () => [],
      perform: ({ value }, { flow }) => flow.continueAsNew(value),
    }),
  ],
});

export const replayVerb = defineVerb({
  name: 'replay',
  returns: 'promise',
  check: () => undefined,
  perform(run: CoreRun) {
    run.assertOutsideOfSteps('replay');
    run.replay();
    return new Promise<never>(() => undefined);
  },
  served: [],
});
