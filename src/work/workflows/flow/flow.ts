/** Makes the `flow` that the code of a run gets: each declared verb, bound to one execution through `FlowRun`. */

import { getOrInsert } from '../../../base/collections/maps.ts';
import { encodeLarge } from '../../../base/encoding/codec.ts';
import { forwarded } from '../../../base/forwarding.ts';
import { sharedGetter } from '../../../base/runtime/shared-getter.ts';
import { reviveThrown } from '../../../base/thrown.ts';
import type { AgentId, Value } from '../../../base/value.ts';
import { kindAbove } from '../../host-rules.ts';
import type { ChildOptions, Flow } from '../calls.ts';
import { calledInStep, replaysForever } from '../failures.ts';
import type { Written } from '../journal/commands.ts';
import type { MeshFlow } from '../mesh-flow.ts';
import type { Execution } from '../run/execution.ts';
import { markSending } from '../run/spans.ts';
import type { Call, RunStore } from '../run/tenure.ts';
import { callChild } from './child.ts';
import type { CoreRun, Ending, FlowRun, StepSpec } from './flow-run.ts';
import { OpenCall } from './open-call.ts';
import { flowPromise } from './promises.ts';
import { Control } from './run-control.ts';
import type { Verb, Verbs } from './verb.ts';
import { type Caller, type Wait, type WaitSpec, Waits } from './waits.ts';

const ownRun = Symbol('run');
type OwnFlow = MeshFlow & { readonly [ownRun]: ExecutedRun };

/** Returns the run behind a flow that `flowOver` has made. */
export const runOf = (flow: MeshFlow): FlowRun => (flow as OwnFlow)[ownRun];

const getters = {
  now: sharedGetter((flow: OwnFlow) => flow[ownRun].execution.state.now),
  signal: sharedGetter((flow: OwnFlow) => flow[ownRun].execution.halted.share()),
  token: sharedGetter(({ [ownRun]: { execution } }: OwnFlow) => {
    // This stops a tentative run. Its code goes on like that of a former owner, with an older token.
    execution.tell({ type: 'needsAssignment' });
    return execution.token;
  }),
  [forwarded]: sharedGetter((flow: OwnFlow) => flow[ownRun].control),
};

/** The methods are bound, and are the flow's own properties, because code may destructure or spread it. */
export function flowOver(
  execution: Execution,
  verbs: Verbs,
  { version, subject, agent }: Pick<Flow, 'version' | 'subject'> & { readonly agent?: string | undefined },
  replay: () => void,
): MeshFlow {
  const members: Record<PropertyKey, unknown> = { id: execution.id, version, subject };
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
    return getOrInsert(this.#parts, Part, () => new Part(this)) as T;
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
