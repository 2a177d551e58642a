/** A durable agent that is awake. It calls the functions of its definition, each with the context that its sort gets. */

import { isChangeOfFrozen } from '../../../base/collections/frozen.ts';
import { QuorateError } from '../../../base/errors.ts';
import { replaceState } from '../../../base/forwarding.ts';
import type { Value } from '../../../base/value.ts';
import type { CallContext, MethodHandler } from '../../../protocols/messaging/messaging.ts';
import { DurableHandler } from '../../../protocols/messaging/methods.ts';
import { callNames } from '../../../protocols/messaging/outgoing.ts';
import type { Flow } from '../../../work/workflows/calls.ts';
import type { ActionVerb } from '../../../work/workflows/flow/verb.ts';
import type { MeshFlow } from '../../../work/workflows/mesh-flow.ts';
import { inRun } from '../../../work/workflows/run/tenure.ts';
import type { Agents } from '../../api/agents.ts';
import type { AgentAlarms } from '../../api/alarms.ts';
import type { FeatureMembers, MemberOwner } from '../../shared/kinds/context.ts';
import type { Code, Definition, RunCode } from '../definition/definition.ts';
import { lostChange } from '../memory/lost-changes.ts';
import type { Memory } from '../memory/memory.ts';
import { answerInvitation, invitationMethods, isInvitation } from './invited.ts';

/** What the agents of all definitions get from their node. */
export interface NodeMembers {
  readonly agents: Agents;
  readonly verbs: readonly ActionVerb[];
}

export interface AwakeAgentParts extends NodeMembers, FeatureMembers, Pick<MemberOwner, 'signal' | 'keepAwake'> {
  readonly definition: Definition;
  readonly memory: Memory;
  readonly input: Value;
}

export type Answering = (flow: MeshFlow, question: Value, round: object) => unknown;

export class AwakeAgent {
  readonly definition: Definition;
  readonly memory: Memory;
  readonly #parts: AwakeAgentParts;
  /** The members that every context has. */
  readonly #common: object;
  #local: Partial<AsyncDisposable & Disposable> | null | undefined;
  #usesStreams = false;

  /** Resolves when the definition's `local` has returned. */
  static async wake(parts: AwakeAgentParts): Promise<AwakeAgent> {
    const { definition, memory, alarms, signal } = parts;
    const agent = new AwakeAgent(parts);
    const forClients = definition.watchClients && { [replaceState]: (state: unknown) => memory.replace(state) };
    agent.#local = (await definition.local?.({ ...agent.#common, alarms, signal, ...forClients })) as object;
    return agent;
  }

  private constructor(parts: AwakeAgentParts) {
    const { definition, memory, input, keepAwake, agents, verbs } = parts;
    const { id, state, lists } = memory;
    this.definition = definition;
    this.memory = memory;
    this.#parts = parts;
    const streams: FeatureMembers['streams'] = {
      list: (options) => parts.streams.list(options),
      get: (name, retention) => {
        this.#usesStreams = true;
        return parts.streams.get(name, retention);
      },
    };
    this.#common = {
      id,
      kind: definition.name,
      key: id.slice(definition.name.length + 1),
      input,
      state,
      lists,
      streams,
      keepAwake,
      agents,
      ...Object.fromEntries(verbs.map(({ name, refuse }) => [name, refuse])),
    };
  }

  /**
   * Whether the code after a step may run before the step's result is stored. A writer that is open takes items between
   * steps, and its readers would see them too early. That includes every chat, which gets a stream when it wakes.
   */
  readonly mayLookAhead = (): boolean => !this.#usesStreams;

  /** Returns what the registry holds for this agent. */
  handler(): DurableHandler {
    const { definition, memory } = this;
    const alarms = readOnly(this.#parts.alarms, memory.id);
    const queries = Object.entries(definition.queries).map(([name, query]): [string, MethodHandler] => [
      name,
      (message: unknown, call: CallContext) => this.#query(query, alarms, message, call),
    ]);
    const invitations = invitationMethods.filter((method) => this.#invited(method) !== undefined);
    const local = this.#local;
    const dispose = local?.[Symbol.asyncDispose] ?? local?.[Symbol.dispose];
    return new DurableHandler(
      Object.fromEntries(queries),
      [...Object.keys(definition.actions), ...invitations],
      dispose?.bind(local),
    );
  }

  /** Returns the code of an action, or that of an invitation. Undefined if the definition lacks it. */
  codeOf(method: string): RunCode | undefined {
    const { actions } = this.definition;
    if (Object.hasOwn(actions, method)) return (flow, message) => this.#act(method, flow, message);
    if (!isInvitation(method)) return undefined;
    const code = this.#invited(method);
    if (code === undefined) return undefined;
    return (flow, input) =>
      answerInvitation(method, flow, input, (question, invitation) => {
        const context = { ...this.#common, local: this.#local, flow, invitation };
        return explained(this.memory.id, () => code(context, question), 'invited');
      });
  }

  /** Returns the code that answers the rounds of this name. Undefined if the definition lacks it. */
  answerTo(name: string): Answering | undefined {
    const { answers } = this.definition;
    if (!Object.hasOwn(answers, name)) return undefined;
    const code = answers[name] as Code;
    return (flow, question, round) => {
      const context = { ...this.#common, local: this.#local, flow, round, subject: flow.subject };
      return explained(this.memory.id, () => code(context, question), 'answer');
    };
  }

  #invited(method: (typeof invitationMethods)[number]): Code | undefined {
    return method === '$vote' ? this.definition.vote : this.definition.bid;
  }

  #act(name: string, flow: MeshFlow, message: unknown): unknown {
    const { definition, alarms, verbs } = this.#parts;
    const action = definition.actions[name] as Code;
    if (action.length < 2 && isOnlyOptions(message)) throw optionsAsMessage(name);
    const context = { ...this.#common, local: this.#local, flow, subject: flow.subject, alarms: asSteps(alarms, flow) };
    const acting = { flow, kind: definition };
    for (const verb of verbs) Reflect.set(context, verb.name, verb.perform.bind(verb, acting));
    return action(context, message);
  }

  #query(query: Code, alarms: AgentAlarms, message: unknown, call: CallContext): unknown {
    const context = {
      ...this.#common,
      local: this.#local,
      alarms,
      subject: call.subject,
      // A call makes its signal only on demand.
      get signal() {
        return call.signal;
      },
    };
    return explained(this.memory.id, () => query(context, message));
  }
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
