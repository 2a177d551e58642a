/** Makes the `flow` that the code of a run gets: each declared verb, bound to one execution through `FlowRun`. */

import { ignorePromise } from '../../../base/catching.ts';
import { encodeLarge } from '../../../base/encoding/codec.ts';
import { forwarded } from '../../../base/forwarding.ts';
import { sharedGetter } from '../../../base/runtime/shared-getter.ts';
import { reviveThrown } from '../../../base/thrown.ts';
import type { AgentId, Value } from '../../../base/value.ts';
import { kindAbove } from '../../host-lists.ts';
import type { ChildOptions, Flow } from '../calls.ts';
import { calledInStep, replaysForever } from '../failures.ts';
import type { Written } from '../journal/commands.ts';
import type { MeshFlow } from '../mesh-flow.ts';
import { beganAt } from '../run/core/state.ts';
import type { Execution } from '../run/execution.ts';
import { markSending } from '../run/spans.ts';
import type { Call, RunStore } from '../run/tenure.ts';
import { callChild } from './child.ts';
import type { CoreRun, Ending, FlowRun, StepSpec } from './flow-run.ts';
import { OpenCall } from './open-call.ts';
import { Control } from './run-control.ts';
import type { Verb, Verbs } from './verb.ts';
import { type Caller, type Wait, type WaitSpec, Waits } from './waits.ts';

const ownRun = Symbol('run');
type OwnFlow = MeshFlow & { readonly [ownRun]: ExecutedRun };

/** Returns the run behind a flow that `flowOver` has made. */
export const runOf = (flow: MeshFlow): FlowRun => (flow as OwnFlow)[ownRun];

const getters = {
  now: sharedGetter((flow: OwnFlow) => flow[ownRun].execution.state.now),
  beganAt: sharedGetter(({ [ownRun]: { execution } }: OwnFlow) => {
    execution.tell({ type: 'beginning' });
    return beganAt(execution.state);
  }),
  signal: sharedGetter((flow: OwnFlow) => flow[ownRun].execution.halted.share()),
  token: sharedGetter(({ [ownRun]: { execution } }: OwnFlow) => {
    // This stops a tentative run. Its code goes on like that of a former owner, with an older token.
    execution.tell({ type: 'needsAssignment' });
    return execution.token;
  }),
  [forwarded]: sharedGetter((flow: OwnFlow) => flow[ownRun].control),
};

/** A flow starts as a copy of an object that has all its keys. Adding them one by one takes V8 twice as long. */
const blanks = new WeakMap<Verbs, object>();

function blankFor(verbs: Verbs): object {
  const keys = ['id', 'version', 'subject', ownRun, ...verbs.ofFlows.map(({ name }) => name)];
  return Object.fromEntries(keys.map((key) => [key, undefined]));
}

/** The methods are bound, and are the flow's own properties, because code may destructure or spread it. */
export function flowOver(
  execution: Execution,
  verbs: Verbs,
  { version, subject, agent }: Pick<Flow, 'version' | 'subject'> & { readonly agent?: string | undefined },
  replay: () => void,
): MeshFlow {
  const blank = blanks.getOrInsertComputed(verbs, () => blankFor(verbs));
  const members: Record<PropertyKey, unknown> = { ...blank, id: execution.id, version, subject };
  const run = new ExecutedRun(execution, members as unknown as MeshFlow, agent, replay);
  members[ownRun] = run;
  for (const verb of verbs.ofFlows) members[verb.name] = callVerb.bind(undefined, run, verb);
  return Object.defineProperties(run.flow, getters);
}

/** Returns the verb's own promise. A wrapper would settle later, and so reorder the calls of stored runs. */
export function callVerb(run: CoreRun, verb: Verb, ...given: unknown[]): unknown {
  const perform = () => verb.perform(run, verb.check(...(given as never[]))) as Promise<unknown>;
  if (verb.returns === 'value') return perform();
  try {
    if (verb.returns === 'promise') return flowPromise(perform());
    const { result, begun } = run.waits.collect(perform);
    return flowPromise(result, begun[0]);
  } catch (error) {
    return flowPromise(Promise.reject(error));
  }
}

class ExecutedRun implements CoreRun, Caller {
  readonly id: string;
  readonly store: RunStore;
  readonly execution: Execution;
  readonly flow: MeshFlow;
  readonly agent: AgentId | undefined;
  readonly #replay: () => void;
  #hasPerformed = false;
  #waits: Waits | undefined;
  #control: Control | undefined;
  #parts: Map<unknown, unknown> | undefined;

  constructor(execution: Execution, flow: MeshFlow, agent: AgentId | undefined, replay: () => void) {
    this.id = execution.id;
    this.store = execution.run.store;
    this.execution = execution;
    this.flow = flow;
    this.agent = agent;
    this.#replay = replay;
  }

  get isAction(): boolean {
    const { round, workflow } = this.execution.run;
    return this.agent !== undefined && round === undefined && !workflow.startsWith(`${kindAbove(this.agent)}.$`);
  }

  get lastOutcome(): number {
    return this.execution.state.lastOutcome;
  }

  get hasReturned(): boolean {
    return this.execution.state.end !== undefined;
  }

  get waits(): Waits {
    this.#waits ??= new Waits(this);
    return this.#waits;
  }

  get control(): Control {
    this.#control ??= new Control(this.execution);
    return this.#control;
  }

  get nextCall(): number {
    return this.#control?.vacant ?? this.execution.state.calls.made;
  }

  register(name: string, call: Call): void {
    this.assertOutsideOfSteps(name);
    const vacant = this.#control?.vacant;
    if (vacant !== undefined) this.control.vacant = undefined;
    this.execution.register(name, call, vacant);
  }

  step({ name, run, options, shown, frees, undo, isOfCode }: StepSpec): Promise<Value> {
    const { promise, resolve, reject } = Promise.withResolvers<Value>();
    const begin = (number: number): void => {
      if (isOfCode) this.#hasPerformed = true;
      this.execution.perform(number, { name, run, options, isChild: false, shown, frees });
    };
    this.register(name, { begin, undo: undo && (() => undo), shown: shown && (() => shown), resolve, reject });
    return promise;
  }

  wait(spec: WaitSpec): Wait {
    return this.waits.begin(spec);
  }

  record(name: string, onBegin: (call: OpenCall) => void, signal?: AbortSignal): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const begin = (number: number): void => {
      const call = new OpenCall(this.execution, number, name);
      onBegin(call);
      if (signal !== undefined) call.failOnAbort(signal, promise);
    };
    this.register(name, { begin, resolve: () => resolve(), reject, errorOf: (failure) => reviveThrown(failure) });
    return promise;
  }

  mayInsert(name: string): boolean {
    const { ahead, made } = this.execution.state.calls;
    return ahead.size === 0 || ahead.get(made)?.name === name;
  }

  piggyback(entry: Written): void {
    this.execution.tell({ type: 'piggyback', entry });
  }

  atEnd(complete: (end: Written) => Promise<Ending>): void {
    const { execution } = this;
    const earlier = execution.completeEnd;
    execution.completeEnd = async (given) => {
      const { end, ahead = [] } = await complete(earlier === undefined ? given : await earlier(given));
      if (ahead.length > 0) execution.tell({ type: 'effect' });
      for (const entry of ahead) void execution.write(entry);
      return end;
    };
  }

  part<T>(Part: new (run: FlowRun) => T): T {
    this.#parts ??= new Map();
    return this.#parts.getOrInsertComputed(Part, () => new Part(this)) as T;
  }

  /** Stops a tentative run, which has no keys yet, and throws. */
  keyOf(call: number, name: string): string {
    const { state, over } = this.execution;
    this.execution.tell({ type: 'needsAssignment' });
    if (!state.isAssigned) over.throwIfAborted();
    return state.calls.keyOf(call, name);
  }

  assertOutsideOfSteps(verb: string): void {
    if (this.execution.currentStep !== undefined) throw calledInStep(this.id, verb);
  }

  markSending(name: string, details?: Record<string, string>): string | undefined {
    return markSending(this.execution, name, details);
  }

  child(workflow: string, input: unknown, options: ChildOptions<Value>): Promise<Value> {
    return callChild(this, workflow, input, options);
  }

  patched(name: string, isRetired: boolean): boolean {
    this.execution.tell({ type: 'patch', name, isRetired, isTaken: false });
    return this.execution.state.patches?.answers.get(name) === true;
  }

  continueAsNew(input: unknown): void {
    const value = encodeLarge('The input of a workflow', input);
    void this.execution.close(async () => ({ kind: 'continued', value, unread: await this.waits.withdrawAll() }));
  }

  replay(): void {
    if (!this.#hasPerformed) throw replaysForever(this.id);
    this.#replay();
  }
}

type Callback = ((value: never) => unknown) | null | undefined;

interface RacePromise extends Promise<unknown> {
  /** The wait that the promise stems from, directly or through `then`. */
  entrant: Wait | undefined;
  /** The promise was made by `then`, and has no listener itself. So its first listener adds no interest. */
  isLast: boolean;
}

interface Race {
  readonly onRejected: Callback;
  /** `Promise.any` goes on after a rejection. */
  endsOnRejection: boolean;
  readonly contenders: RacePromise[];
}

/**
 * The function that resolves a race keeps it under this key. With a backlog of racing runs, one `WeakMap` of all races
 * would block the event loop for seconds.
 */
const raceKey = Symbol('race');
const { then } = Promise.prototype;

/**
 * The promises of `flow`. They are ordinary promises that notice when nobody listens to them any more, because they have
 * lost a `Promise.race`. Without this, a wait that lost would take the next signal, and no code would receive it.
 *
 * It rests on two rules of ECMAScript. `Promise.race` and `Promise.any` pass one and the same function to the `then` of
 * all their promises. And they, like `await`, first read the `constructor` of each.
 */
const prototype: object = Object.setPrototypeOf(
  {
    // Anything but `Promise` makes `await` call `then`.
    get constructor(): unknown {
      const { entrant } = this as unknown as RacePromise;
      if (entrant === undefined) return Promise;
      entrant.interest += 1;
      return entrant.withdrawal === undefined ? Promise : undefined;
    },
    // biome-ignore lint/suspicious/noThenProperty: these are promises
    then(this: RacePromise, onFulfilled: Callback, onRejected: Callback): Promise<unknown> {
      const { entrant } = this;
      if (entrant?.withdrawal !== undefined)
        return Promise.reject(entrant.withdrawal).then(undefined, onRejected as never);
      // The built-in method reads `constructor`, and so adds the interest of this listener.
      if (entrant !== undefined && this.isLast) entrant.interest -= 1;
      this.isLast = false;
      const callbacks = inRace(this, onFulfilled, onRejected) ?? [onFulfilled, onRejected];
      return racePromise(then.apply(this, callbacks as never), entrant, true);
    },
  },
  Promise.prototype,
);

/** Changes the promise in place. A wrapper would take more ticks, and so reorder the calls of earlier runs. */
function racePromise<T>(promise: Promise<T>, entrant?: Wait, isLast = false): Promise<T> {
  const changed = promise as Promise<T> & RacePromise;
  changed.entrant = entrant;
  changed.isLast = isLast;
  return Object.setPrototypeOf(changed, prototype);
}

/** Makes a promise one of `flow`. It may reject before the code awaits it, as when a failure is replayed. */
export function flowPromise<T>(promise: Promise<T>, entrant?: Wait): Promise<T> {
  ignorePromise(promise);
  return racePromise(promise, entrant);
}

/** Returns the wait behind a promise of `flow`, if there is one. */
export const waitBehind = (promise: unknown): Wait | undefined =>
  promise instanceof Promise && Object.getPrototypeOf(promise) === prototype
    ? (promise as RacePromise).entrant
    : undefined;

/** Returns callbacks that also end the race, if these may be those of a race. */
function inRace(promise: RacePromise, onFulfilled: Callback, onRejected: Callback): Callback[] | undefined {
  // The functions that resolve a promise have no name.
  if (typeof onFulfilled !== 'function' || typeof onRejected !== 'function' || onFulfilled.name !== '')
    return undefined;
  const race: Race = Reflect.get(onFulfilled, raceKey) ?? { onRejected, endsOnRejection: true, contenders: [] };
  Reflect.defineProperty(onFulfilled, raceKey, { value: race });
  race.endsOnRejection &&= race.onRejected === onRejected;
  race.contenders.push(promise);
  const win = (): void => {
    for (const { entrant } of race.contenders.splice(0)) {
      if (entrant === undefined || entrant === promise.entrant) continue;
      entrant.interest -= 2; // The race has read `constructor`, and called `then`.
      entrant.onLostRace();
    }
  };
  return [
    (value) => {
      win();
      return onFulfilled(value);
    },
    (error) => {
      if (race.endsOnRejection) win();
      return onRejected(error);
    },
  ];
}
