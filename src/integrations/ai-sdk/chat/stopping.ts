/**
 * Stops a turn by failing its steps. The SDK is not aborted: it would end the loop at a point that the journal does not
 * have, and a replay would make other calls.
 */
import { markStop } from '../../../base/forwarding.ts';
import { untilAborted } from '../../../base/runtime/waiting.ts';
import { fieldOf } from '../../../base/thrown-fields.ts';
import { type Flow, NonRetryableError, type StepContext } from '../../../index.ts';

export const stoppedText = 'The user stopped the answer. A call that had begun may have taken effect.';

export const stopError = (): Error => new NonRetryableError(stoppedText);

/** Also knows the error when it comes from the journal. */
export const isStop = (error: unknown): boolean =>
  [error, fieldOf(error, 'cause')].some((one) => fieldOf(one, 'message') === stoppedText);

/** The stop of one turn. */
export class Stop {
  readonly asked = new AbortController();
  /** Aborts if the turn has still not ended a while later. It then gives up on its settings and its hooks. */
  readonly overdue = new AbortController();

  /** Gives up on a hook that hangs outside of a step. To cancel its run instead would lose all that the turn has done. */
  unlessOverdue<T>(hook: T | PromiseLike<T>): Promise<T> {
    return untilAborted(Promise.resolve(hook), this.overdue.signal);
  }
}

export const orStop = (given: AbortSignal | undefined, stop: AbortSignal): AbortSignal =>
  given ? AbortSignal.any([given, stop]) : markStop(AbortSignal.any([stop]));

/** A stop fails a step at once. The steps named `obedient` do that themselves, so they choose their error. */
export function stoppable<Given extends Flow>(flow: Given, stop: AbortSignal, obedient?: string): Given {
  const or = (given: AbortSignal | undefined): AbortSignal => orStop(given, stop);
  const changed: Pick<Flow, 'step' | 'sleep' | 'event' | 'approve'> & { replay(): Promise<void> } = {
    step(name, run, options) {
      const attempt = (step: StepContext) => {
        stop.throwIfAborted();
        return name === obedient ? run(step) : untilAborted(Promise.resolve(run(step)), or(undefined));
      };
      return flow.step(name, attempt, { ...options, signal: or(options?.signal) });
    },
    sleep: (ms, options) => flow.sleep(ms, { signal: or(typeof options === 'object' ? options.signal : undefined) }),
    event: (name, options) => flow.event(name, { ...options, signal: or(options?.signal) }),
    approve: (name, question, options) => flow.approve(name, question, { ...options, signal: or(options?.signal) }),
    // A replay would take back the text of the call that was stopped.
    replay: async () => (stop.aborted ? undefined : flow.replay()),
  };
  return Object.setPrototypeOf(changed, flow);
}
