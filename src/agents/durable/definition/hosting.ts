/**
 * Translates a definition into the factory and the options of `agents.define`. A definition holds only what its author
 * wrote, so the copy of this library that hosts it need not be the one that made it.
 */

import * as v from 'valibot';
import { checkCall, invalid } from '../../../base/checks/arguments.ts';
import { isChangeOfFrozen } from '../../../base/collections/frozen.ts';
import { QuorateError } from '../../../base/errors.ts';
import { backgroundCode, type OnDelete, ofDefinition, onDeleteCode } from '../../../base/forwarding.ts';
import type { AgentHandler, CallContext, MethodHandler } from '../../../protocols/messaging/messaging.ts';
import { callNames } from '../../../protocols/messaging/outgoing.ts';
import { schemeOfOption } from '../../../work/homes/names.ts';
import { type AgentDefinition, definitionMark, isAgentDefinition } from '../../../work/workflows/agent-definition.ts';
import type { Flow } from '../../../work/workflows/calls.ts';
import type { ActionVerb } from '../../../work/workflows/flow/verb.ts';
import { inRun } from '../../../work/workflows/run/tenure.ts';
import type { Agents } from '../../api/agents.ts';
import type { AgentAlarms } from '../../api/alarms.ts';
import { durable } from '../../api/durable.ts';
import type { AgentContext } from '../../api/factory.ts';
import type { AgentKindOptions, HostOptions } from '../../api/options.ts';
import { lostChange } from '../../shared/instance/lost-changes.ts';
import { answersMethod } from '../calls/answers.ts';
import { type Invited, invitedMethods } from '../calls/invited.ts';
import type { DefinedFacts } from '../sleep/kinds.ts';

type Code = (context: object, message?: unknown) => unknown;

/** The checked options of `defineAgent`. The object also has the options that go to the kind unchanged. */
export interface Defined {
  readonly name: string;
  readonly state: object;
  readonly local: Code | undefined;
  readonly vote: Code | undefined;
  readonly bid: Code | undefined;
  readonly onDelete?: Code | undefined;
  readonly answers?: Readonly<Record<string, Code>>;
  readonly actions: Readonly<Record<string, Code>>;
  readonly queries: Readonly<Record<string, Code>>;
  readonly methods?: unknown;
  readonly clients: readonly string[];
  readonly serverOnly: readonly string[];
  readonly sharedCalls: readonly string[];
  readonly retryQueries?: boolean | readonly string[];
  readonly eager?: boolean;
  readonly isStrict: boolean;
  readonly [backgroundCode]?: unknown;
}

const defaultIdleMs = 30_000;

/** Returns the entries of a schema that lets these options pass, because `kindConfig` checks them. */
export const ofKind = <Name extends string>(...names: Name[]) => v.entriesFromList(names, v.optional(v.unknown()));
export const hostOptions = {
  ...ofKind('idleMs', 'deleteAfterIdleMs', 'timeoutMs', 'startTimeoutMs', 'stopTimeoutMs', 'maxFailures'),
  ...ofKind('hosts', 'home', 'placement', 'requires', 'concurrency', 'mailboxSize'),
  ...ofKind('capabilities', 'version', 'custom', 'keepMs', 'rebalance', 'retryMessages'),
};
const hostArguments = v.object({ ...hostOptions, ...ofKind('replace') });

const withoutUndefined = (options: object): object =>
  Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined));

export function kindOptionsOf(defined: Defined, overrides: object = {}): AgentKindOptions {
  const {
    name: _name,
    local,
    vote: _vote,
    bid: _bid,
    onDelete: _onDelete,
    answers: _answers,
    actions,
    queries,
    retryQueries = true,
    state,
    clients,
    serverOnly,
    sharedCalls,
    eager,
    isStrict,
    [backgroundCode]: background,
    ...options
  } = defined;
  const described = defined.methods as Readonly<Record<string, { readonly input?: unknown }>> | undefined;
  const chosen = {
    idleMs: defaultIdleMs,
    order: 'turns',
    rebalance: local === undefined,
    ...withoutUndefined(options),
    ...withoutUndefined(overrides),
  };
  return {
    ...chosen,
    initialState: state,
    [backgroundCode]: background,
    [ofDefinition]: {
      clients,
      serverOnly,
      sharedCalls,
      isStrict,
      actions: Object.keys(actions),
      firstCalls: local || !eager ? [] : Object.keys(actions).filter((action) => !described?.[action]?.input),
      retryQueries: retryQueries === true ? Object.keys(queries) : retryQueries || [],
    },
  } as AgentKindOptions;
}

export function hasMethod(definition: AgentDefinition, name: string): boolean {
  const { actions, queries } = definition[definitionMark] as Defined;
  return Object.hasOwn(actions, name) || Object.hasOwn(queries, name);
}

/** Returns what a caller knows of a kind from its definition, before it has heard of a host. */
export function factsOf(definition: AgentDefinition): DefinedFacts {
  const { actions, home, timeoutMs, methods } = definition[definitionMark] as Defined & Omit<DefinedFacts, 'actions'>;
  return {
    ...withoutUndefined({ home: home && schemeOfOption(home), timeoutMs }),
    actions: Object.keys(actions),
    methods,
    mayBeDurable: true,
  };
}

/** Returns the arguments of `agents.define`. The methods get `agents` and `verbs`. Throws `INVALID_ARGUMENT`. */
export function kindOf(
  definition: AgentDefinition,
  agents: Agents,
  verbs: readonly ActionVerb[],
  options?: HostOptions,
): [name: string, factory: (context: AgentContext) => Promise<AgentHandler>, options: AgentKindOptions] {
  if (!isAgentDefinition(definition))
    throw invalid('Nothing can be hosted', { definition: 'must be what defineAgent has returned' });
  const defined = definition[definitionMark] as Defined;
  const overrides = checkCall('host', hostArguments, options);
  const { name: kind, onDelete } = defined;
  const cleanUp: OnDelete<Flow> | undefined =
    onDelete && ((flow, id, state) => onDelete({ id, kind, key: id.slice(kind.length + 1), state, flow, agents }));
  const ofKind = { ...kindOptionsOf(defined, overrides), [onDeleteCode]: cleanUp };
  return [kind, (context) => handlerOf(defined, context, agents, verbs), ofKind];
}

async function handlerOf(
  defined: Defined,
  context: AgentContext,
  agents: Agents,
  verbs: readonly ActionVerb[],
): Promise<AgentHandler> {
  const { id, kind, input, state, lists, alarms, keepAwake, signal } = context;
  // A writer that is open takes items between steps, and its readers would see them before the step's result is stored.
  // That includes every chat, which gets its stream of changes when it wakes.
  let usesStreams = false;
  const streams: AgentContext['streams'] = {
    list: (options) => context.streams.list(options),
    get(name, retention) {
      usesStreams = true;
      return context.streams.get(name, retention);
    },
  };
  const lookahead = defined.isStrict && { mayLookAhead: () => !usesStreams, eager: defined.eager };
  const common = {
    id,
    kind,
    key: id.slice(kind.length + 1),
    input,
    state,
    lists,
    streams,
    keepAwake,
    agents,
    ...Object.fromEntries(verbs.map(({ name, refuse }) => [name, refuse])),
  };
  const local = (await defined.local?.({ ...common, alarms, signal })) as Partial<AsyncDisposable & Disposable> | null;
  const invited = (code: Code | undefined): Invited | undefined =>
    code &&
    ((flow, question, invitation) =>
      explained(id, () => code({ ...common, local, flow, invitation }, question), 'invited'));
  const answers = Object.entries(defined.answers ?? {}).map(([name, code]): [string, Invited] => [
    name,
    (flow, question, round) =>
      explained(id, () => code({ ...common, local, flow, round, subject: flow.subject }, question), 'answer'),
  ]);
  const handler: Record<string | symbol, MethodHandler> = invitedMethods({
    vote: invited(defined.vote),
    bid: invited(defined.bid),
    answers: Object.fromEntries(answers),
  });
  if (answers.length > 0) Object.assign(handler[answersMethod] as MethodHandler, lookahead);
  for (const [name, action] of Object.entries(defined.actions)) {
    const method = durable((flow, message) => {
      if (action.length < 2 && isOnlyOptions(message)) throw optionsAsMessage(name);
      const context = { ...common, local, flow, subject: flow.subject, alarms: asSteps(alarms, flow) };
      const acting = { flow, kind: defined };
      for (const verb of verbs) Reflect.set(context, verb.name, verb.perform.bind(verb, acting));
      return action(context, message);
    });
    handler[name] = Object.assign(method, lookahead);
  }
  const listing = readOnly(alarms, id);
  for (const [name, query] of Object.entries(defined.queries)) {
    handler[name] = (message: unknown, call: CallContext) => {
      const context = {
        ...common,
        local,
        alarms: listing,
        subject: call.subject,
        // A call makes its signal only on demand.
        get signal() {
          return call.signal;
        },
      };
      return explained(id, () => query(context, message));
    };
  }
  const dispose = local?.[Symbol.asyncDispose] ?? local?.[Symbol.dispose];
  if (dispose !== undefined) handler[Symbol.asyncDispose] = () => dispose.call(local);
  return handler;
}

/** The `length` of an action does not count a message with a default, which may have a field `idempotencyKey` too. */
function isOnlyOptions(message: unknown): boolean {
  const hasKey = typeof message === 'object' && message !== null && 'idempotencyKey' in message;
  return hasKey && Object.keys(message).every((name) => Object.hasOwn(callNames, name));
}

function optionsAsMessage(action: string): QuorateError {
  const text = `'${action}' requires no message, and got options in its place. Write ${action}(undefined, { idempotencyKey }).`;
  return new QuorateError('INVALID_ARGUMENT', text, { reason: 'extra-argument' });
}

/** A replay must not set an alarm again: that would move it, or bring back one that has rung. */
function asSteps(alarms: AgentAlarms, flow: Flow): AgentAlarms {
  const once = <T>(name: string, work: () => Promise<T>): Promise<T> =>
    inRun.getStore()?.step === undefined ? flow.step(name, work) : work();
  return {
    set: (name, alarm, options) => once(`set alarm ${name}`, () => alarms.set(name, alarm, options)),
    delete: (name, options) => once(`delete alarm ${name}`, () => alarms.delete(name, options)),
    list: (options) => once('list alarms', () => alarms.list(options)),
  };
}

/** Runs a query. A change deep inside the frozen state fails with the engine's error, which gives no advice. */
function explained(agent: string, query: () => unknown, where: 'query' | 'invited' | 'answer' = 'query'): unknown {
  const explain = (error: unknown): never => {
    throw isChangeOfFrozen(error) ? lostChange(agent, where, error) : error;
  };
  async function* items(all: AsyncIterable<unknown>): AsyncGenerator<unknown, void> {
    try {
      yield* all;
    } catch (error) {
      explain(error);
    }
  }
  try {
    const reply = query();
    if (reply instanceof Promise) return reply.catch(explain);
    return Symbol.asyncIterator in Object(reply) ? items(reply as AsyncIterable<unknown>) : reply;
  } catch (error) {
    return explain(error);
  }
}

function readOnly({ list }: AgentAlarms, agent: string): AgentAlarms {
  const refuse = (): never => {
    const text = `A query only reads, so it cannot change the alarms of agent '${agent}'. Move the method to actions.`;
    throw new QuorateError('NOT_PERMITTED', text, { agent });
  };
  return { list, set: refuse, delete: refuse };
}
