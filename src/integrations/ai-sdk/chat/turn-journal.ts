/** The journal of a turn. Its calls are read as data, so a deploy that changes them leaves no turn stuck. */

import { ignorePromise } from '../../../base/catching.ts';
import {
  forwarded,
  labelOf,
  type Messaging,
  messaging,
  type RecalledCall,
  type RunControl,
  tagIn,
} from '../../../base/forwarding.ts';
import type { Flow, FlowCallOptions, StepContext, StepOptions } from '../../../index.ts';
import { orStop } from './stopping.ts';

export const controlOf = (flow: Flow): RunControl => Reflect.get(flow, forwarded);

/** Removes the first call that matches, and returns it. */
export function take(calls: RecalledCall[], matches: (call: RecalledCall) => boolean): RecalledCall | undefined {
  const at = calls.findIndex(matches);
  return at < 0 ? undefined : calls.splice(at, 1)[0];
}

/** Settles like the recorded call. If that has no outcome, `call` is made in its place. */
export function recordedOr<T>(flow: Flow, recorded: RecalledCall | undefined, call: () => Promise<T>): Promise<T> {
  const outcome = recorded?.outcome;
  if (outcome === undefined) return controlOf(flow).inPlaceOf(recorded, call);
  return outcome.status === 'fulfilled' ? Promise.resolve(outcome.value as T) : Promise.reject(outcome.reason);
}

/** Returns the outcome of the recorded call with this name, or has `call` make it. */
export type Lookup = (name: string, call: () => Promise<unknown>) => Promise<unknown>;

/**
 * Runs a hook, whose steps and messages are named after its phase and go through `lookup`. Its calls of agents end with
 * `stop`. The flow itself is changed, since alarms and variables make their steps with it.
 */
export async function redirected<T>(
  given: Flow,
  phase: 'before' | 'step' | 'after',
  stop: AbortSignal,
  lookup: Lookup,
  hook: () => T | PromiseLike<T>,
): Promise<T> {
  const flow = given as Flow & { [messaging]: Messaging };
  const { step, [messaging]: send } = flow;
  flow.step = ((own: string, run: (context: StepContext) => unknown, options?: StepOptions<unknown>) => {
    const name = `${phase}: ${own}`;
    return lookup(name, () => step<unknown>(name, run, options));
  }) as Flow['step'];
  flow[messaging] = (way, message) => {
    if (way === 'send') return send(way, message);
    const options: FlowCallOptions = message.options ?? {};
    const stopping = way === 'flow.call' && { signal: orStop(options.signal, stop) };
    const addressed = { ...message, tag: phase, options: { ...options, ...stopping } };
    return lookup(labelOf(way, addressed), () => send(way, addressed) as Promise<unknown>);
  };
  try {
    return await hook();
  } finally {
    flow.step = step;
    flow[messaging] = send;
  }
}

const isOfHook = ({ name = '' }: RecalledCall): boolean => /^(before|after)(: |$)/.test(tagIn(name) ?? name);

export class TurnJournal {
  readonly #flow: Flow;
  readonly #recalled: RecalledCall[] = [];
  /** Set once all calls are being recalled. */
  #whole: Promise<unknown> | undefined;

  constructor(flow: Flow) {
    this.#flow = flow;
  }

  /** Returns the calls of the tool loop, up to the one named `last`. */
  async callsUpTo(last: string): Promise<RecalledCall[]> {
    await this.#recall(last);
    return this.#recalled.filter((call) => !isOfHook(call));
  }

  /** A run must not end before it has been through its journal. */
  recallAll(): Promise<unknown> {
    this.#whole ??= this.#recall();
    return this.#whole;
  }

  async #recall(last?: string): Promise<void> {
    this.#recalled.push(...(await controlOf(this.#flow).recall(last)));
  }

  /** Runs a hook at the start or the end of the turn. */
  inHook<T>(phase: 'before' | 'after', stop: AbortSignal, hook: () => T | PromiseLike<T>): Promise<T> {
    return redirected(this.#flow, phase, stop, (name, call) => this.#replayed(name, call), hook);
  }

  /**
   * The calls of a hook are replayed in order, as in any action. From the first that differs from the journal on, they
   * are looked up by name.
   */
  #replayed(name: string, call: () => Promise<unknown>): Promise<unknown> {
    const next = controlOf(this.#flow).nextRecorded;
    // A gap before the step of a tool is that of another tool.
    const fits = next === undefined || (next.isAfterGap ? !next.name.startsWith('tool ') : next.name === name);
    if (this.#whole === undefined && fits) return call();
    const found = this.recallAll().then(() => {
      const recorded = take(this.#recalled, (one) => one.name === name);
      return recordedOr(this.#flow, recorded, call);
    });
    ignorePromise(found);
    return found;
  }
}
