/** Implements `Flow`, the API of workflow code, on top of an execution. */

import * as v from 'valibot';
import { ignorePromise, isThenable } from '../../../base/catching.ts';
import { checkCall, checked, functionOf, invalid, wholeFrom } from '../../../base/checks/arguments.ts';
import { encodeLarge } from '../../../base/encoding/codec.ts';
import {
  addressing,
  forwarded,
  type Messaging,
  messaging,
  ruleByName,
  type Subscribing,
  subscribing,
} from '../../../base/forwarding.ts';
import { sharedGetter } from '../../../base/runtime/shared-getter.ts';
import { reviveThrown } from '../../../base/thrown.ts';
import type { Value } from '../../../base/value.ts';
import { flowAllocate } from '../../../features/allocation/flow/allocate.ts';
import { checkAllocate } from '../../../features/allocation/flow/allocate-arguments.ts';
import { address, type Naming, recipientOf } from '../../../features/messages/flow/addressing.ts';
import { Messenger } from '../../../features/messages/flow/messenger.ts';
import { flowAsk } from '../../../features/rounds/flow/ask.ts';
import { builtInRule } from '../../../features/rounds/rules/built-in.ts';
import { encodeInput, givenName, type Store, signalArguments } from '../../../protocols/store/store.ts';
import { rootName, unitOf } from '../../homes/names.ts';
import { kindAbove } from '../../host-rules.ts';
import type { Approval, ChildOptions, Flow, StepContext, StepOptions } from '../calls.ts';
import { decoded, notApproved, onlyActionsSend, onlyActionsSubscribe, replaysForever } from '../failures.ts';
import type { MeshFlow } from '../mesh-flow.ts';
import type { Execution } from '../run/execution.ts';
import { type Call, hasHome, type Undo } from '../run/tenure.ts';
import { Coordinator } from './coordinating.ts';
import { flowFind } from './verbs/find.ts';
import { flowVariable } from './verbs/variable.ts';
import { failOnAbort, longestMs, racePromise, timeFrom, Waits, waitBehind } from './waits.ts';

const isFunction = (given: unknown): given is () => unknown => typeof given === 'function';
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
const patchArguments = v.object({ name: givenName, retired: v.optional(v.boolean('must be true or false'), false) });
const sleepArguments = v.object({ ms: timeFrom(0), ...signalArguments.entries });
const waitArguments = v.object({ name: givenName, timeoutMs: v.optional(timeFrom(1)), ...signalArguments.entries });
const flag = v.optional(v.boolean('must be true or false'));
const askArguments = v.object({ ...waitArguments.entries, granted: flag, checkQuestion: flag });
const list = v.custom<readonly unknown[]>(Array.isArray, 'must be an array');
const mapArguments = v.object({
  items: list,
  each: functionOf(),
  concurrency: v.optional(wholeFrom(1, 10_000), 10),
});
const allArguments = v.object({
  tasks: v.pipe(list, v.everyItem(isFunction, 'must be functions that begin the work')),
});
const raceArguments = v.object({
  contenders: v.pipe(
    list,
    v.minLength(1, 'must not be empty'),
    v.everyItem((one) => isFunction(one) || isThenable(one), 'must be promises, or functions that return one'),
  ),
});
const childArguments = v.object({
  workflow: givenName,
  id: v.optional(givenName),
  undo: v.optional(v.union([v.boolean(), functionOf()], 'must be true, false or a function')),
});

/** A child's own history has its input. Its parent repeats only one that is short. */
const maxShownBytes = 1_024;

const coordinating = Symbol('coordinating');
type OwnFlow = MeshFlow & {
  readonly [forwarded]: Execution;
  readonly [addressing]: typeof address;
  readonly [ruleByName]: typeof builtInRule;
  readonly [messaging]: Messaging;
  readonly [subscribing]: () => Subscribing;
  readonly [coordinating]: () => Coordinator;
};

/** Returns what the library's own code needs of a flow that `flowOver` has made. */
export function partsOfFlow(flow: MeshFlow): { readonly store: Store; readonly coordinator: Coordinator } {
  const coordinator = (flow as OwnFlow)[coordinating]();
  return { store: coordinator.store, coordinator };
}

const getters = {
  now: sharedGetter((flow: OwnFlow) => flow[forwarded].state.now),
  signal: sharedGetter((flow: OwnFlow) => flow[forwarded].halted.share()),
  token: sharedGetter(({ [forwarded]: execution }: OwnFlow) => {
    // This stops a tentative run. Its code goes on like that of a former owner, with an older token.
    execution.tell({ type: 'needsAssignment' });
    return execution.token;
  }),
};

export function flowOver(
  execution: Execution,
  { version, subject, agent }: Pick<Flow, 'version' | 'subject'> & { readonly agent?: string | undefined },
  replay: () => void,
): OwnFlow {
  const { id } = execution;
  const waits = lazily(() => new Waits(execution));
  const coordinator = lazily(() => new Coordinator(execution, waits(), agent));
  const messenger = lazily(() => new Messenger(execution, waits()));
  let hasPerformed = false;

  /** A promise may reject before the code awaits it, especially when the failure is replayed from the journal. */
  function handedOut<Method extends (...given: never[]) => Promise<unknown>>(method: Method, isWait = false): Method {
    const calling = (...given: Parameters<Method>): Promise<unknown> => {
      const waiting = isWait ? waits().collect(() => method(...given)) : undefined;
      const promise = waiting?.result ?? method(...given);
      ignorePromise(promise);
      return racePromise(promise, waiting?.begun[0]);
    };
    return calling as Method;
  }

  const map: Flow['map'] = handedOut(async (items, each, options = {}) => {
    const { concurrency } = checkCall('flow.map', mapArguments, options, { items, each });
    const results: Awaited<ReturnType<typeof each>>[] = [];
    const left = [...items].entries(); // The code may change its list meanwhile.
    let hasFailed = false;
    const work = async (): Promise<void> => {
      waits().maps += 1;
      try {
        for (const [index, item] of left) {
          if (hasFailed) return;
          results[index] = await each(item, index);
        }
      } catch (error) {
        hasFailed = true;
        throw error;
      } finally {
        waits().maps -= 1;
      }
    };
    await Promise.all(Array.from({ length: Math.min(concurrency, items.length) }, work));
    return results;
  });

  const members: Omit<OwnFlow, keyof typeof getters> = {
    id,
    version,
    subject,
    [forwarded]: execution,
    step: handedOut(async <T>(name: string, run: (context: StepContext) => T | Promise<T>, given?: StepOptions<T>) => {
      checkCall('flow.step', stepArguments, given, { name, run });
      const { undo, input, timeoutMs, retries, backoffMs, key, signal } = given ?? {};
      const options = { timeoutMs, retries, backoffMs, key };
      const shown = input === undefined ? undefined : { input: copyOfInput(input) };
      return (await call(execution, name, {
        begin(number) {
          hasPerformed = true;
          execution.perform(number, { name, run, options: { ...options, signal }, isChild: false, shown });
        },
        shown: shown && (() => shown),
        undo: undo && (() => ({ run: undo as Undo['run'], options, isChild: false })),
      })) as never;
    }),
    patched(name: string, options?: { readonly retired?: boolean }): boolean {
      // `names.map(flow.patched)` passes an index.
      const given = checkCall('patched', patchArguments, typeof options === 'number' ? {} : options, { name });
      return execution.patched(given.name, given.retired);
    },
    find: handedOut((criteria, options) => flowFind(flow, execution.run, criteria, options)),
    variable: (name) => flowVariable(flow, execution.run.store.services, name),
    lock: handedOut((name, options) => coordinator().lock(name, options), true),
    semaphore: handedOut((name, options) => coordinator().semaphore(name, options), true),
    arrive: handedOut((barrier, options) => coordinator().arrive(barrier, options), true),
    allocate: handedOut(async (name, options) => {
      const tender = checkAllocate(name, options, agent);
      execution.assertOutsideOfSteps('allocate');
      return (await flowAllocate(flow, execution.run.store.clock, tender)) as never;
    }, true),
    propose: handedOut((name, options) => coordinator().propose(name, options), true),
    auction: handedOut((name, options) => coordinator().auction(name, options), true),
    ask: handedOut((name, options) => flowAsk(execution, waits(), name, options), true),
    [ruleByName]: builtInRule,
    [coordinating]: coordinator,
    call: (...naming: Naming) => recipientOf<never>(flow, 'flow.call', naming),
    send: (...naming: Naming) => recipientOf<never>(flow, 'flow.send', naming),
    [addressing]: address,
    [messaging](way, addressed) {
      if (way === 'flow.call') return handedOut(() => messenger().call(addressed), true)();
      if (way === 'flow.send') return handedOut(() => messenger().sendNow(addressed))();
      if (!isAction(execution, agent)) throw onlyActionsSend();
      return void messenger().sendAtEnd(addressed);
    },
    [subscribing]() {
      if (!isAction(execution, agent)) throw onlyActionsSubscribe();
      return messenger();
    },
    map,
    all: handedOut(async (tasks, options) => {
      checked(allArguments, { tasks });
      return (await map(tasks, (task) => task(), options)) as never;
    }),
    race: handedOut(async (contenders) => {
      checked(raceArguments, { contenders });
      execution.assertOutsideOfSteps('race');
      return (await race(waits(), contenders)) as never;
    }),
    sleep: handedOut(async (ms, options) => {
      // In `times.map(flow.sleep)`, the second argument is an index.
      const given = typeof options === 'number' ? undefined : options;
      const { ms: whole, signal } = checkCall('flow.sleep', sleepArguments, given, { ms });
      await sleep(execution, whole, signal);
    }),
    event: handedOut(async (name, options = {}) => {
      const { timeoutMs, signal } = checkCall('flow.event', waitArguments, options, { name });
      return (await waits().begin({ label: `event ${name}`, timeoutMs, signal }).outcome) as never;
    }, true),
    approve: handedOut(async (name, given, options = {}) => {
      const { timeoutMs, signal, granted, checkQuestion } = checkCall('flow.approve', askArguments, options, { name });
      const question = encodeLarge('A question', given);
      const known = granted ? { value: { approved: true } } : undefined;
      const label = `approval ${name}`;
      const answer = await waits().begin({ label, question, checkQuestion, known, timeoutMs, signal }).outcome;
      const approval = { ...(answer as object) } as Approval;
      if (approval.approved !== true) throw notApproved(id, name, approval);
      return approval;
    }, true),
    child: handedOut(async (workflow, input, options = {}) => {
      checkCall('flow.child', childArguments, options, { workflow });
      return (await child(execution, workflow, input, options as ChildOptions<Value>)) as never;
    }),
    continueAsNew: handedOut(async (input) => {
      execution.assertOutsideOfSteps('continueAsNew');
      const value = encodeLarge('The input of a workflow', input);
      void execution.close(async () => ({ kind: 'continued', value, unread: await waits().withdrawAll() }));
      return new Promise<never>(() => undefined);
    }),
    replay: handedOut(async () => {
      execution.assertOutsideOfSteps('replay');
      if (!hasPerformed) throw replaysForever(id);
      replay();
      return new Promise<never>(() => undefined);
    }),
  };
  const flow: OwnFlow = Object.defineProperties(members, getters) as OwnFlow;
  return flow;
}

function lazily<T>(make: () => T): () => T {
  let made: T | undefined;
  return () => (made ??= make());
}

/** Fails now if the note of the step could not be written later. That has one more level, and a few more bytes. */
const copyOfInput = (input: unknown): Value =>
  (decoded(encodeLarge('The input of a step', { input, agoMs: Number.MAX_VALUE })) as { input: Value }).input;

function call(execution: Execution, name: string, terms: Omit<Call, 'resolve' | 'reject' | 'errorOf'>): Promise<Value> {
  const { promise, resolve, reject } = Promise.withResolvers<Value>();
  const { begin, undo, isChild, shown } = terms;
  execution.register(name, { begin, undo, isChild, shown, resolve, reject });
  return promise;
}

/** An invitation or an answer is a call of an agent too, but it commits nothing. */
const isAction = ({ run }: Execution, agent: string | undefined): boolean =>
  agent !== undefined && run.round === undefined && !run.workflow.startsWith(`${kindAbove(agent)}.$`);

function sleep(execution: Execution, ms: number, signal: AbortSignal | undefined): Promise<Value> {
  const { promise, resolve, reject } = Promise.withResolvers<Value>();
  const begin = (call: number): void => {
    execution.sleep(call, ms, 'sleep', () => execution.write({ kind: 'done', call, name: 'sleep' }));
    if (signal !== undefined) failOnAbort(execution, { call, name: 'sleep' }, signal, promise);
  };
  execution.register('sleep', { begin, resolve, reject, errorOf: (failure) => reviveThrown(failure) });
  return promise;
}

function child(execution: Execution, workflow: string, given: unknown, options: ChildOptions<Value>): Promise<Value> {
  const { id: chosenId, undo = false } = options;
  const name = `run ${workflow}`;
  if (chosenId !== undefined) requireSameHome(execution, chosenId);
  const idOf = (number: number): string => chosenId ?? execution.keyOf(number, name);
  const input = encodeInput('The input of a workflow', given); // The code may change it before the child starts.
  const shownOf = (number: number) => ({
    child: idOf(number),
    ...(input.length <= maxShownBytes && { input: decoded(input) }),
  });
  return call(execution, name, {
    isChild: true,
    shown: shownOf,
    begin(number) {
      const id = idOf(number);
      execution.run.store.services?.deadlocks.onWait(execution);
      const started = { id, isGenerated: chosenId === undefined, workflow, input, isUndoable: undo === true };
      const run = ({ signal }: StepContext): Promise<Value> => execution.children.run(started, signal);
      execution.perform(number, { name, run, options: {}, isChild: true, shown: shownOf(number) });
    },
    undo: undo === false ? undefined : (number) => undoOfChild(execution, idOf(number), undo),
  });
}

/** A parent and its child are in one journal. An agent that a spread kind has left in the root keeps its freedom. */
function requireSameHome({ id, run }: Execution, childId: string): void {
  const { store } = run;
  // A single process has only the root, and still refuses what a site would.
  const isAway = store.home !== rootName || store.services?.homes.ruleOf(kindAbove(id)) === 'zone';
  if (unitOf(id) === unitOf(childId) || !(isAway || hasHome(store, childId))) return;
  const problem = isAway ? `must begin with '${unitOf(id)}/', which says where this run lives` : 'names another home';
  throw invalid(`The child '${childId}' cannot be started`, {
    id: `${problem}. Or start it with workflows.start in a step`,
  });
}

const undoOfChild = ({ children }: Execution, id: string, undo: true | Undo['run']): Undo =>
  undo === true
    ? { run: () => children.undo(id), options: {}, isChild: true }
    : { run: undo, options: {}, isChild: false };

async function race(waits: Waits, contenders: readonly unknown[]): Promise<unknown> {
  const started = contenders.map((one) =>
    isFunction(one) ? waits.collect(async () => one()) : { result: one, begun: [] },
  );
  const ended = started.map(({ result }, at) => Promise.allSettled([result]).then(([outcome]) => ({ outcome, at })));
  const { outcome, at } = await Promise.race(ended);
  const won = waitBehind(started[at]?.result);
  for (const { result, begun } of started.toSpliced(at, 1)) {
    const direct = waitBehind(result);
    if (direct !== undefined && direct !== won) waits.withdraw(direct);
    // A function that has received its signal has used it.
    for (const wait of begun) if (wait.isOpen) waits.withdraw(wait);
  }
  if (outcome.status === 'rejected') throw outcome.reason;
  return outcome.value;
}
