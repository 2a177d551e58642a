/** Validates the options of a kind of agents, and fills in their defaults. */

import * as v from 'valibot';
import {
  checkOptions,
  functionOf,
  numberFrom,
  oneOf,
  type Problems,
  text,
  wholeFrom,
} from '../../../base/checks/arguments.ts';
import { copyPayload } from '../../../base/encoding/payload-copy.ts';
import { backgroundCode, type OnDelete, ofDefinition, onDeleteCode } from '../../../base/forwarding.ts';
import { isPlainObject } from '../../../crdt/registry/record.ts';
import { fieldNames } from '../../../crdt/registry/record-fields.ts';
import type { AgentHandler } from '../../../protocols/messaging/messaging.ts';
import { metadataProblems } from '../../../protocols/registry/metadata.ts';
import { longestExpiryMs, shortestExpiryMs } from '../../../work/expiring-kinds.ts';
import { schemeOfOption } from '../../../work/homes/names.ts';
import { maxMessageRetries } from '../../../work/workflows/journal/commands.ts';
import { patchList } from '../../../work/workflows/patches.ts';
import { chainOption } from '../../../work/workflows/run/chain-limits.ts';
import type { AgentKindOptions } from '../../api/options.ts';
import type { PlacementRules } from '../../api/placement.ts';
import type { Definition, KindHost } from '../hosts/kind-hosts.ts';
import { placementSchema } from '../placement/schema.ts';
import { hostsOption, plainKindProblem } from '../policy/arguments.ts';
import { homedKind } from '../policy/home-commands.ts';
import { plainKind } from '../policy/host-commands.ts';
import { mergeOfStored } from '../states/stored-form.ts';
import type { PlainContext } from './context.ts';
import { MetadataSource } from './metadata.ts';

const hour = 3_600_000;
/** Long enough for a model's answer, and short enough for a node to stop within a minute. Milliseconds. */
const answerMs = 40_000;
const flag = v.optional(v.boolean('must be true or false'), false);

/** A call that is resent after a crash must still find its run. */
const isRetention = (ms: unknown): boolean =>
  ms === Number.POSITIVE_INFINITY || (Number.isSafeInteger(ms) && (ms as number) >= 60_000);

const own = {
  idleMs: v.optional(numberFrom(1, 24 * 24 * hour)),
  hosts: v.optional(hostsOption),
  home: v.optional(
    v.pipe(v.picklist(['byKey', 'zone', 'spread'], "must be 'byKey' or 'spread'"), v.transform(schemeOfOption)),
  ),
  order: v.optional(oneOf('arrival', 'turns'), 'arrival'),
  initialState: v.optional(v.custom<object>(isPlainObject, 'must be a plain object, such as { count: 0 }')),
  stateVersion: v.optional(wholeFrom(1, Number.MAX_SAFE_INTEGER), 1),
  patches: patchList,
  chain: chainOption,
  keepMs: v.optional(v.custom<number>(isRetention, 'must be a whole number of at least 60000, or Infinity')),
  rebalance: flag,
  deleteAfterIdleMs: v.optional(wholeFrom(shortestExpiryMs, longestExpiryMs)),
  retryMessages: v.optional(
    v.strictObject({ retries: wholeFrom(0, maxMessageRetries), backoffMs: v.optional(wholeFrom(1, 24 * hour), 1_000) }),
  ),
  migrate: v.optional(functionOf<NonNullable<AgentKindOptions['migrate']>>()),
  publish: v.optional(functionOf<NonNullable<AgentKindOptions['publish']>>()),
  metadata: v.optional(functionOf<NonNullable<AgentKindOptions['metadata']>>()),
  concurrency: v.optional(wholeFrom(1, Number.MAX_SAFE_INTEGER)),
  mailboxSize: v.optional(wholeFrom(1, Number.MAX_SAFE_INTEGER)),
  requires: placementSchema.entries.requires,
  placement: v.optional(v.omit(placementSchema, ['requires']), {}),
  restart: v.optional(oneOf('permanent', 'transient', 'temporary')),
  maxFailures: v.optional(wholeFrom(0, 1_000)),
  startTimeoutMs: v.optional(numberFrom(1, hour), 30_000),
  stopTimeoutMs: v.optional(numberFrom(1, hour)),
  replace: flag,
  count: v.optional(wholeFrom(0, 10_000)),
  perZone: v.optional(wholeFrom(0, 1_000)),
  onEveryNode: flag,
  consistency: v.optional(oneOf('eventual', 'strong')),
  merge: v.optional(functionOf<NonNullable<AgentKindOptions['merge']>>()),
};
/** The application cannot set an agent's kind, zone or health. */
const ofRegistry = fieldNames.filter((name) => !['kind', 'zone', 'health'].includes(name));
const metadata = Object.fromEntries(ofRegistry.map((name) => [name, v.optional(v.unknown())]));
const schema = v.strictObject({ name: text(128), ...metadata, ...own });

interface DefinitionOptions {
  readonly [ofDefinition]?: Definition & Pick<KindHost, 'actions' | 'firstCalls'>;
  readonly [onDeleteCode]?: OnDelete<unknown>;
  readonly [backgroundCode]?: (flow: unknown, input: unknown) => unknown;
}

export type KindConfig = ReturnType<typeof kindConfig>;

export interface HostedKind {
  readonly config: KindConfig;
  readonly factory: (context: PlainContext) => AgentHandler | Promise<AgentHandler>;
}

/** Throws `INVALID_ARGUMENT` with `data.fields`, and `INVALID_METADATA`. */
export function kindConfig(name: string, options: object, newMark: () => number) {
  const { requires, placement, ...config } = checkOptions('kind of agents', schema, { ...options, name }, problemsOf);
  const { timeoutMs, version } = metadataOf(config) as { readonly timeoutMs?: number; readonly version?: string };
  const sleeps = config.idleMs !== undefined;
  const {
    [ofDefinition]: definition,
    [onDeleteCode]: onDelete,
    [backgroundCode]: background,
  } = options as DefinitionOptions;
  const metadataSource = new MetadataSource(name, config.metadata, copyPayload(config.initialState), [
    config.stateVersion,
    version,
  ]);
  return {
    ...config,
    /** The kind comes from `defineAgent`. */
    isDefined: definition !== undefined,
    /** A mistake is an error. Other kinds keep working, with a warning. */
    isStrict: definition?.isStrict === true,
    firstCalls: definition?.firstCalls ?? [],
    serverOnly: definition?.serverOnly ?? [],
    onDelete,
    background,
    initialState: copyPayload(config.initialState),
    merge: config.merge && mergeOfStored(config, config.merge),
    stopTimeoutMs: config.stopTimeoutMs ?? 5_000,
    /** How long an agent that goes on elsewhere may first finish the calls whose callers wait. */
    answerMs: config.stopTimeoutMs === undefined ? answerMs : 0,
    restart: config.restart ?? 'permanent',
    retryMessages: config.retryMessages ?? { retries: 3, backoffMs: 1_000 },
    /** Undefined: each agent is strong from its first save on. */
    consistency: config.consistency ?? (config.merge && ('eventual' as const)),
    // The supervisor needs these two options while it runs agents of a kind that sleeps, as during a deploy.
    ...(sleeps && ({ consistency: 'strong', restart: 'transient' } as const)),
    /** What other nodes must know to wake and to call its agents. */
    sleep: sleeps
      ? {
          sleeps,
          edition: metadataSource.edition,
          ...(config.home !== undefined && { home: config.home }),
          ...(timeoutMs !== undefined && { timeoutMs }),
          ...(config.initialState && { mayBeDurable: true }),
          ...(config.deleteAfterIdleMs !== undefined && { deleteAfterIdleMs: config.deleteAfterIdleMs }),
          ...(onDelete && { onDelete: true }),
          ...definition,
        }
      : {},
    /** Differs for each definition with `publish`, so that watchers notice new code. */
    publishes: config.publish && newMark(),
    /** The registry metadata of each agent. */
    metadata: { capabilities: [], ...metadataOf(config), kind: name },
    metadataSource,
    rules: (requires === undefined ? placement : { ...placement, requires }) as PlacementRules,
  };
}

const metadataOf = (config: object): Record<string, unknown> =>
  Object.fromEntries(
    Object.entries(config).filter(([field, value]) => ofRegistry.includes(field as never) && value !== undefined),
  );

function problemsOf(given: Readonly<Record<string, unknown>>) {
  const { count, perZone, onEveryNode } = given;
  const numbers = [count !== undefined, perZone !== undefined, onEveryNode === true].filter(Boolean);
  const problems: Problems = { ...metadataProblems(metadataOf(given)) };
  if (numbers.length > 1) problems['count'] = 'cannot be given with perZone or onEveryNode: choose one of them';
  if (given['migrate'] === undefined && Number(given['stateVersion']) > 1)
    problems['stateVersion'] = 'needs migrate, which is (state) => state if older states still fit';
  if (given['migrate'] !== undefined && given['stateVersion'] === undefined)
    problems['migrate'] = 'needs stateVersion: 2 for the first change of the state';
  for (const option of ['publish', 'metadata', 'patches', 'chain', 'keepMs', 'deleteAfterIdleMs', 'hosts', 'home']) {
    if (given[option] !== undefined && given['idleMs'] === undefined)
      problems[option] = 'needs idleMs, so that the validators keep the state';
  }
  if (given['retryMessages'] !== undefined && (given['idleMs'] === undefined || given['initialState'] === undefined))
    problems['retryMessages'] = 'needs idleMs and initialState, because only durable methods take messages';
  if (given['rebalance'] === true && given['idleMs'] === undefined)
    problems['rebalance'] = 'needs idleMs, because it applies only to agents that sleep';
  return given['idleMs'] === undefined ? problems : { ...problems, ...problemsOfSleep(given) };
}

function problemsOfSleep(given: Readonly<Record<string, unknown>>): Problems {
  const { name, consistency, restart } = given;
  const problems: Problems = {};
  for (const option of ['count', 'perZone', 'onEveryNode'].filter((option) => given[option])) {
    problems[option] = 'cannot be given with idleMs: such agents run when they are called. Leave one of them out';
  }
  if (consistency === 'eventual') {
    problems['consistency'] = "must be 'strong' with idleMs: the validators keep an agent that sleeps. Leave it out";
  }
  if (restart !== undefined) {
    problems['restart'] =
      'cannot be given with idleMs: the next message wakes an agent, however it ended. Leave it out';
  }
  if (given['hosts'] !== undefined && typeof name === 'string' && !plainKind.test(name))
    problems['name'] = plainKindProblem;
  if (given['home'] !== undefined && typeof name === 'string' && !homedKind.test(name))
    problems['name'] = "must have at most 30 letters, digits and '_.@-' in order to have a home";
  if (given['home'] !== undefined && given['hosts'] !== undefined && given['hosts'] !== 'any') {
    problems['home'] =
      "cannot be given with hosts: any member may join a home's validators, and they tolerate only crashes. Leave one of them out";
  }
  if (typeof name === 'string' && name.includes('/')) {
    problems['name'] = "cannot contain '/' with idleMs: the ids of its agents are KIND/KEY";
  }
  return problems;
}
