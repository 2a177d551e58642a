/** The code between the steps of an action may know a result that is not stored yet (`workflows/lookahead.ts`). */
import { type RunScope, runScope } from './access/admitted.ts';
import { copyPayload } from './encoding/payload-copy.ts';

interface Place extends RunScope {
  readonly tenure: RunScope['tenure'] & { readonly lookahead?: { beforeEffect(): Promise<void> | undefined } };
}

/** Returns a promise if an effect of the calling code must wait for such a result. It rejects if the run is lost. */
export function beforeEffect(): Promise<void> | undefined {
  const place: Place | undefined = runScope.getStore();
  return place?.step === undefined ? place?.tenure.lookahead?.beforeEffect() : undefined;
}

/** Like `beforeEffect`, and resolves with the value as it is now. The caller may change it meanwhile. */
export function heldCopyOf<T>(value: T): Promise<T> | undefined {
  const storing = beforeEffect();
  if (storing === undefined) return undefined;
  const copy = copyPayload(value) as T;
  return storing.then(() => copy);
}

/** Unlike `exit`, this does not switch the hooks of Node.js 22 off and on. */
export const outsideOfRuns = <T>(work: () => T): T => runScope.run(undefined as never, work);
