/**
 * `defineAgent`, and what hosts and callers read from its result. A definition holds only what its author wrote, so the
 * copy of this library that hosts it need not be the one that made it.
 */

import type { StandardSchemaV1 } from '@standard-schema/spec';
import * as v from 'valibot';
import { checkCall, invalid } from '../../../base/checks/arguments.ts';
import { schemeOfOption } from '../../../work/homes/names.ts';
import { type AgentDefinition, definitionMark, isAgentDefinition } from '../../../work/workflows/agent-definition.ts';
import type { AgentApi, DefineAgentOptions } from '../../api/definition.ts';
import type { HostOptions } from '../../api/options.ts';
import type { KindFacts } from '../../shared/hosts/kind-hosts.ts';
import { flag, unchecked } from '../../shared/kinds/kind-options.ts';
import { checkDefinition, type Definition, hostOptions } from './definition.ts';

/** What callers read of a definition. */
interface Written extends Pick<Definition, 'actions' | 'queries'>, Pick<HostOptions, 'home' | 'timeoutMs'> {
  readonly methods: DefinedFacts['methods'];
}

/** What a sender knows from its own copy of a definition. @internal */
export interface DefinedFacts extends KindFacts {
  readonly methods?: Readonly<Record<string, { readonly input?: StandardSchemaV1 }>> | undefined;
}

const overridable = Object.keys(hostOptions) as (keyof typeof hostOptions)[];
const hostArguments = v.object({ ...unchecked(...overridable), replace: flag });

/**
 * Defines a kind of durable agents. There is one agent for each key, which sleeps while it is idle.
 *
 * **An action commits when it returns, and a query only reads.**
 *
 * Throws `INVALID_ARGUMENT` for a mistake in the definition.
 *
 * @remarks
 * - These mistakes fail a call, with an error that says what to write: a second message, a plain call to an agent
 *   outside of a step, and a change of the state in a query, in a step, or after the action has returned.
 * - The last step of an action shares a commit with its end. For that, the code after a step runs just before the result
 *   is stored. Later steps, commands to the validators and the caller wait for it. Other effects outside of steps do not,
 *   such as I/O or a change of `local`, a document or the registry. If that code ends the process, the step runs again.
 *
 * @example
 * export const account = defineAgent({
 *   name: 'account',
 *   state: { credits: 0 },
 *   local: () => ({ rates: new Map<string, number>() }), // Kept only while the agent is awake.
 *   actions: {
 *     async topUp({ state, flow, lists, alarms }, amount: number) {
 *       await flow.step('charge', ({ key }) => charge(amount, key));
 *       state.credits += amount;
 *       lists.get<number>('payments').push(amount);
 *       await alarms.set('expire', { delayMs: 86_400_000 });
 *     },
 *     expire({ state }) {
 *       state.credits = 0;
 *     },
 *     invite({ send }, friend: string) {
 *       send(inbox, friend).add('Join us');
 *     },
 *   },
 *   queries: {
 *     balance: ({ state }) => state.credits,
 *     async *payments({ lists }) {
 *       yield* lists.get<number>('payments');
 *     },
 *   },
 *   clients: ['topUp', 'balance'],
 *   methods: { topUp: { description: 'Buys credits', input: z.number().positive() } },
 *   publish: ({ credits }) => ({ credits }),
 * });
 *
 * await mesh.agents.host(account).get('ada').topUp(20);
 * await other.agents.get(account, 'ada').balance(); // In a process that does not host it.
 * await client.agents.get<typeof account>('account', 'ada').balance(); // With `import type`.
 */
export function defineAgent<
  State extends object,
  Local,
  Actions,
  Queries,
  View = undefined,
  Action extends string = never,
  Query extends string = never,
>(
  options: DefineAgentOptions<State, Local, Actions, Queries, View, Action, Query>,
): AgentDefinition<AgentApi<Actions, Queries>, View> {
  // A mistake must not wait for the first call.
  const { name, initialState: state, actions, queries } = checkDefinition(options);
  return Object.freeze({ name, [definitionMark]: { ...options, state, actions, queries } as object });
}

/** Returns a definition with the options of its host. Throws `INVALID_ARGUMENT`. @internal */
export function hostedDefinition(definition: AgentDefinition, options: HostOptions | undefined): Definition {
  if (!isAgentDefinition(definition))
    throw invalid('Nothing can be hosted', { definition: 'must be what defineAgent has returned' });
  const { replace, ...overrides } = checkCall('host', hostArguments, options);
  return checkDefinition({ ...definition[definitionMark], ...withoutUndefined(overrides) }, { replace });
}

const withoutUndefined = (options: object): object =>
  Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined));

export function hasMethod(definition: AgentDefinition, name: string): boolean {
  const { actions, queries } = definition[definitionMark] as Written;
  return Object.hasOwn(actions, name) || Object.hasOwn(queries, name);
}

/** Returns what a caller knows of a kind from its definition, before it has heard of a host. @internal */
export function factsOf(definition: AgentDefinition): DefinedFacts {
  const { actions, home, timeoutMs, methods } = definition[definitionMark] as Written;
  return {
    ...withoutUndefined({ home: home && schemeOfOption(home), timeoutMs }),
    actions: Object.keys(actions),
    methods,
    mayBeDurable: true,
  };
}
