/** A definition as its host reads it: the options of `defineAgent` and of `agents.host`, checked and with their defaults. */

import * as v from 'valibot';
import {
  checkOptions,
  custom,
  functionOf,
  numberFrom,
  oneOf,
  type Problems,
  wholeFrom,
} from '../../../base/checks/arguments.ts';
import { didYouMean } from '../../../base/checks/known-names.ts';
import type { WatchCopies } from '../../../base/copies.ts';
import { copyPayload } from '../../../base/encoding/payload-copy.ts';
import { isQuorateError } from '../../../base/errors.ts';
import { backgroundCode } from '../../../base/forwarding.ts';
import type { Value } from '../../../base/value.ts';
import { isPlainObject } from '../../../crdt/registry/record.ts';
import { unpublished } from '../../../protocols/registry/method-metadata.ts';
import { longestExpiryMs, shortestExpiryMs } from '../../../work/expiring-kinds.ts';
import { schemeOfOption } from '../../../work/homes/names.ts';
import { maxMessageRetries } from '../../../work/workflows/journal/commands.ts';
import { maxMethodLength } from '../../../work/workflows/journal/rows/message.ts';
import type { MeshFlow } from '../../../work/workflows/mesh-flow.ts';
import { patchList } from '../../../work/workflows/patches.ts';
import { chainOption } from '../../../work/workflows/run/chain-limits.ts';
import type { KindHost } from '../../shared/hosts/kind-hosts.ts';
import {
  commonConfig,
  commonOptions,
  commonProblems,
  flag,
  hourMs,
  type KindConfig,
  runningOptions,
  unchecked,
} from '../../shared/kinds/kind-options.ts';
import { MetadataSource } from '../../shared/kinds/metadata.ts';
import { hostsOption, plainKindProblem } from '../../shared/policy/arguments.ts';
import { homedKind } from '../../shared/policy/home-commands.ts';
import { plainKind } from '../../shared/policy/host-commands.ts';

/** A function of a definition. */
export type Code = (context: object, message?: unknown) => unknown;

/** The code of a run, as its execution calls it. */
export type RunCode = (flow: MeshFlow, input: unknown) => unknown;

/** A call that is resent after a crash must still find its run. */
const isRetention = (ms: unknown): boolean =>
  ms === Number.POSITIVE_INFINITY || (Number.isSafeInteger(ms) && (ms as number) >= 60_000);

/** The options that a host may override. */
export const hostOptions = {
  ...runningOptions,
  ...unchecked('capabilities', 'version', 'custom', 'timeoutMs'),
  idleMs: v.optional(numberFrom(1, 24 * 24 * hourMs), 30_000),
  hosts: v.optional(hostsOption),
  home: v.optional(v.pipe(v.picklist(['byKey', 'spread'], "must be 'byKey' or 'spread'"), v.transform(schemeOfOption))),
  keepMs: v.optional(v.custom<number>(isRetention, 'must be a whole number of at least 60000, or Infinity')),
  deleteAfterIdleMs: v.optional(wholeFrom(shortestExpiryMs, longestExpiryMs)),
  rebalance: v.optional(v.boolean('must be true or false')),
  retryMessages: v.optional(
    v.strictObject({
      retries: wholeFrom(0, maxMessageRetries),
      backoffMs: v.optional(wholeFrom(1, 24 * hourMs), 1_000),
    }),
    { retries: 3 },
  ),
};

const code = v.optional(functionOf<Code>());
const codeByName = v.optional(
  v.custom<Readonly<Record<string, Code>>>(isPlainObject, 'must be an object of functions'),
  {},
);
const namesOfMethods = v.optional(v.array(v.string(), 'must be a list of the names of methods'), []);
const schema = v.strictObject({
  ...commonOptions,
  ...hostOptions,
  ...unchecked('methods', 'description'),
  state: v.optional(custom<object>(problemOfState), {}),
  local: code,
  vote: code,
  bid: code,
  onDelete: code,
  answers: codeByName,
  actions: codeByName,
  queries: codeByName,
  clients: namesOfMethods,
  serverOnly: namesOfMethods,
  sharedCalls: namesOfMethods,
  eager: flag,
  retryQueries: v.optional(
    v.union([v.boolean(), v.array(v.string())], 'must be true, false or a list of queries'),
    true,
  ),
  order: v.optional(oneOf('arrival', 'turns'), 'turns'),
  patches: patchList,
  chain: chainOption,
  publish: v.optional(functionOf<(state: Value) => unknown>()),
  metadata: v.optional(functionOf<(state: never) => unknown>()),
});
type Options = Partial<v.InferOutput<typeof schema>>;

interface Hosting {
  readonly replace?: boolean | undefined;
  /** Set if the functions of the definition only forward to serving clients. It counts those clients. */
  readonly watchClients?: WatchCopies;
}

export type Definition = ReturnType<typeof checkDefinition>;

/** Throws `INVALID_ARGUMENT` with `data.fields`, and `INVALID_METADATA`. */
export function checkDefinition(options: object, { replace = false, watchClients }: Hosting = {}) {
  const checked = checkOptions('definition of an agent', schema, options, (given) => ({
    ...commonProblems(given),
    ...problemsOfPlace(given),
    ...problemsOfMethods(given),
  }));
  const { name, state, local, actions, queries, eager, retryQueries, serverOnly, stateVersion, version } = checked;
  const described = checked.methods as Readonly<Record<string, { readonly input?: unknown }>> | undefined;
  const common = commonConfig(checked);
  const config = {
    ...common,
    isDefined: true,
    initialState: copyPayload(state),
    // Models and A2A cards get the methods of a record, on any node.
    metadata: { ...common.metadata, [unpublished]: serverOnly },
    replace,
    // The supervisor runs the agents by these two while some host has the kind from `agents.define`.
    consistency: 'strong',
    restart: 'transient',
  } as const;
  return {
    ...checked,
    ...(config satisfies KindConfig),
    metadataSource: new MetadataSource(name, checked.metadata, copyPayload(state), [stateVersion, version]),
    rebalance: checked.rebalance ?? local === undefined,
    retryQueries: retryQueries === true ? Object.keys(queries) : retryQueries || [],
    /** The actions whose calls a wake may store, because no code of the application runs before they are accepted. */
    firstCalls: local || !eager ? [] : Object.keys(actions).filter((action) => !described?.[action]?.input),
    background: Reflect.get(options, backgroundCode) as RunCode | undefined,
    watchClients,
  };
}

/** Returns what a host tells the other nodes of its definition. */
export function announcementOf(definition: Definition): Partial<KindHost> {
  const { home, timeoutMs, deleteAfterIdleMs, clients, serverOnly, sharedCalls, firstCalls, retryQueries } = definition;
  return {
    sleeps: true,
    edition: definition.metadataSource.edition,
    ...(home !== undefined && { home }),
    ...(timeoutMs !== undefined && { timeoutMs: timeoutMs as number }),
    mayBeDurable: true,
    ...(deleteAfterIdleMs !== undefined && { deleteAfterIdleMs }),
    ...(definition.onDelete && { onDelete: true }),
    clients,
    serverOnly,
    sharedCalls,
    isStrict: true,
    actions: Object.keys(definition.actions),
    firstCalls,
    retryQueries,
  };
}

function problemsOfPlace({ name, hosts, home }: Options): Problems {
  const problems: Problems = {};
  if (hosts !== undefined && name !== undefined && !plainKind.test(name)) problems['name'] = plainKindProblem;
  if (home !== undefined && name !== undefined && !homedKind.test(name))
    problems['name'] = "must have at most 30 letters, digits and '_.@-' in order to have a home";
  if (home !== undefined && hosts !== undefined && hosts !== 'any') {
    problems['home'] =
      "cannot be given with hosts: any member may join a home's validators, and they tolerate only crashes. Leave one of them out";
  }
  if (name?.includes('/')) problems['name'] = "cannot contain '/': the ids of its agents are KIND/KEY";
  return problems;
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

function problemsOfMethods(given: Options): Problems {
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
  if (code.length > 2) return 'takes more than one question. Write (context, { first, second }) => answer';
  return isGenerator(code) ? 'cannot yield, because a round takes one answer. Return a list' : undefined;
}

const isGenerator = (code: unknown): boolean => Object.prototype.toString.call(code).endsWith('GeneratorFunction]');

function problemOfCode(name: string, code: unknown, isAction: boolean): string | undefined {
  if (typeof code !== 'function') return 'must be a function';
  if (code.length > 2) return `takes more than one message. Write ${name}(context, { first, second })`;
  if (isAction && isGenerator(code))
    return "cannot yield, because its result is stored. Make it a query, or write to the context's streams";
  return undefined;
}
