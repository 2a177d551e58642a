/** `defineAgent`: checks a definition at once, so that no mistake in it waits for the first call. */

import * as v from 'valibot';
import { checkOptions, custom, functionOf, type Problems } from '../../../base/checks/arguments.ts';
import { didYouMean } from '../../../base/checks/known-names.ts';
import { copyPayload } from '../../../base/encoding/payload-copy.ts';
import { isQuorateError } from '../../../base/errors.ts';
import { backgroundCode, lenient } from '../../../base/forwarding.ts';
import { isPlainObject } from '../../../crdt/registry/record.ts';
import { durableCodeOf } from '../../../protocols/messaging/methods.ts';
import { type AgentDefinition, definitionMark } from '../../../work/workflows/agent-definition.ts';
import { maxMethodLength } from '../../../work/workflows/journal/rows/message.ts';
import type { AgentApi, DefineAgentOptions } from '../../api/definition.ts';
import { kindConfig } from '../../shared/kinds/kind-options.ts';
import { type Defined, hostOptions, kindOptionsOf, ofKind } from './hosting.ts';

const methods = v.optional(v.custom<Defined['actions']>(isPlainObject, 'must be an object of functions'), {});
const namesOfMethods = v.optional(v.array(v.string(), 'must be a list of the names of methods'), []);
const schema = v.strictObject({
  name: v.string('must be a string'),
  state: v.optional(custom<object>(problemOfState), {}),
  local: v.optional(functionOf<Defined['local']>()),
  vote: v.optional(functionOf<Defined['vote']>()),
  bid: v.optional(functionOf<Defined['bid']>()),
  onDelete: v.optional(functionOf<Defined['onDelete']>()),
  answers: methods,
  actions: methods,
  queries: methods,
  clients: namesOfMethods,
  serverOnly: namesOfMethods,
  sharedCalls: namesOfMethods,
  eager: v.optional(v.boolean('must be true or false'), false),
  retryQueries: v.optional(
    v.union([v.boolean(), v.array(v.string())], 'must be true, false or a list of queries'),
    true,
  ),
  ...ofKind('order', 'patches', 'chain', 'methods', 'description', 'publish', 'metadata', 'stateVersion', 'migrate'),
  ...hostOptions,
});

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
 * - An action has `start` and `attach`, and all that is said of {@link durable} holds for it.
 * - A kind of `agents.define` with `idleMs` can switch to a definition and back, even with open calls: `state` is its
 *   `initialState`, and the actions are its durable methods. An action's use of `alarms` outside of a step adds a step.
 *
 * @example
 * export const account = defineAgent({
 *   name: 'account',
 *   state: { credits: 0 },
 *   patches: [], // The names that flow.patched gets.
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
  const checked = checkOptions('definition of an agent', schema, options, problemsOfMethods);
  const defined: Defined = {
    ...checked,
    state: copyPayload(checked.state) as object,
    isStrict: !(lenient in options),
    [backgroundCode]: Reflect.get(options, backgroundCode),
  };
  kindConfig(defined.name, kindOptionsOf(defined), () => 0);
  return Object.freeze({ name: defined.name, [definitionMark]: defined as object });
}

function problemOfState(state: unknown): string | undefined {
  if (!isPlainObject(state)) return 'must be a plain object, such as { count: 0 }';
  try {
    copyPayload(state);
    return undefined;
  } catch (error) {
    if (!isQuorateError(error)) throw error;
    return `cannot be stored (${error.message}) Keep anything other than data in local`;
  }
}

interface Named
  extends Partial<Pick<Defined, 'actions' | 'queries' | 'clients' | 'serverOnly' | 'sharedCalls' | 'vote' | 'bid'>> {
  readonly answers?: Defined['answers'];
  readonly methods?: unknown;
  readonly retryQueries?: Defined['retryQueries'];
}

function problemsOfMethods(given: Named): Problems {
  const { actions, queries, answers, clients = [], serverOnly = [], sharedCalls = [], methods, vote, bid } = given;
  // A group that is not an object has its own problem, and its names are unknown.
  if (actions === undefined || queries === undefined || answers === undefined) return {};
  const problems: Problems = {};
  for (const [group, all] of Object.entries({ actions, queries })) {
    for (const [name, code] of Object.entries(all)) {
      const problem = problemOfName(name) ?? problemOfCode(name, code, group === 'actions');
      if (problem !== undefined) problems[`${group}.${name}`] = problem;
    }
  }
  for (const name of Object.keys(queries).filter((name) => Object.hasOwn(actions, name)))
    problems[`queries.${name}`] = 'is also an action. Rename one of them';
  for (const [name, code] of Object.entries(answers)) {
    const problem = problemOfAnswer(name, code);
    if (problem !== undefined) problems[`answers.${name}`] = problem;
  }
  const names = Object.keys({ ...actions, ...queries });
  const takesPart = vote !== undefined || bid !== undefined || Object.keys(answers).length > 0;
  if (names.length === 0 && !takesPart) problems['actions'] = 'or queries must have a method';
  for (const name of clients.filter((name) => serverOnly.includes(name)))
    problems[`clients.${name}`] = 'is also in serverOnly. Leave it out of one of them';
  const retried = typeof given.retryQueries === 'object' ? given.retryQueries : [];
  for (const name of retried.filter((name) => !Object.hasOwn(queries, name)))
    problems[`retryQueries.${name}`] = `is not a query${didYouMean(name, Object.keys(queries))}`;
  const lists = { clients, serverOnly, sharedCalls, methods: Object.keys(methods ?? {}) };
  for (const [option, named] of Object.entries(lists)) {
    for (const name of named.filter((name) => !names.includes(name)))
      problems[`${option}.${name}`] = `is neither an action nor a query${didYouMean(name, names)}`;
  }
  return problems;
}

/** A reference has `id`, `await` reads `then`, and `NAME.start` starts an action. */
function problemOfName(name: string): string | undefined {
  if (['id', 'then', 'toJSON'].includes(name) || name in Object.prototype) return 'is a reserved name. Choose another';
  return /^[^_$.][^.]*$/.test(name)
    ? undefined
    : "cannot be called. Choose a name without a dot or a leading '_' or '$'";
}

function problemOfAnswer(name: string, code: unknown): string | undefined {
  if (name === '' || name.length > maxMethodLength)
    return `must have the name of a round: 1 to ${maxMethodLength} characters`;
  if (typeof code !== 'function') return 'must be a function';
  if (durableCodeOf(code) !== undefined) return 'needs no durable(). Write ({ flow }, question) => answer';
  if (code.length > 2) return 'takes more than one question. Write (context, { first, second }) => answer';
  return isGenerator(code) ? 'cannot yield, because a round takes one answer. Return a list' : undefined;
}

const isGenerator = (code: unknown): boolean => Object.prototype.toString.call(code).endsWith('GeneratorFunction]');

function problemOfCode(name: string, code: unknown, isAction: boolean): string | undefined {
  if (typeof code !== 'function') return 'must be a function';
  if (durableCodeOf(code) !== undefined) return `needs no durable(). Write the action as ${name}({ flow }, message)`;
  if (code.length > 2) return `takes more than one message. Write ${name}(context, { first, second })`;
  if (isAction && isGenerator(code))
    return "cannot yield, because its result is stored. Make it a query, or write to the context's streams";
  return undefined;
}
