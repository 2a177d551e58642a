/** The options of `simulateMesh`, and their defaults. */

import * as v from 'valibot';
import type { AccessGrant } from '../base/access/access.ts';
import {
  numberFrom,
  type OptionNames,
  problemsIn,
  refuseUnknown,
  wholeFrom,
  wrongOptions,
} from '../base/checks/arguments.ts';
import type { Logger } from '../base/reporting/log.ts';
import type { Latency } from '../base/runtime/clock.ts';
import type { CrewGrant } from '../features/links/api/crews.ts';
import { readLink } from '../features/links/node/options.ts';
import { defaultLogger } from '../node/default-logger.ts';
import type { CoordinationOptions, MeshOptions } from '../node/options.ts';
import { resolveOptions } from '../node/resolve-options.ts';
import type { ResolvedOptions } from '../node/resolved-options.ts';

/** The `createMesh` options for one simulated node, except those that need a real machine or network. */
export type SimulatedNodeOptions = Pick<
  MeshOptions,
  | 'mode'
  | 'name'
  | 'zone'
  | 'home'
  | 'mirrorAccess'
  | 'release'
  | 'roles'
  | 'capacity'
  | 'metadata'
  | 'calls'
  | 'membership'
  | 'registry'
  | 'logger'
  | 'logLevel'
  | 'stopWithinMs'
> & {
  /**
   * Makes the node a linked site, in `hybrid` mode by default. With a `grant`, the simulation invites it under the name
   * of its `home` or `zone`. The nodes with one such name are one site, and those without a link are the hub.
   */
  readonly link?: string | SimulatedLink;
  /** Default: true for the cluster nodes of the hub, if the simulation begins with a site. */
  readonly acceptLinks?: boolean;
  readonly coordination?: Omit<
    CoordinationOptions,
    'validators' | 'zoneValidators' | 'group' | 'anchor' | 'found' | 'durable'
  >;
};

/** Has a `grant`, or the `invitation` that the test has got from `links.invite` or `links.enrolment.createKey`. */
export interface SimulatedLink {
  readonly grant?: Omit<AccessGrant, 'subject'>;
  readonly invitation?: string;
  readonly pingMs?: number;
  readonly pingTimeoutMs?: number;
  readonly checkTokensAlone?: boolean;
  /** With a `grant`: the crew that the site joins. It must be among the simulation's `crews`, or be set at the hub. */
  readonly crew?: string;
  /** The address of the simulation's third node is `/memory/node3`. Multicast reaches all that no partition cuts off. */
  readonly neighbours?: boolean | { readonly addresses?: readonly string[]; readonly multicast?: boolean };
  /** The name of the site. Default: its `home` or `zone`, or else the name of the node, behind the prefix of a key. */
  readonly name?: string;
  readonly offer?: Omit<AccessGrant, 'subject'>;
}

export interface SimulationOptions<Nodes = number | readonly SimulatedNodeOptions[]> {
  /** The number of nodes (1 to 100), or a list with the options of each node. */
  readonly nodes: Nodes;
  /** The grant of each crew, by its name. The hub gets them before the first site is invited. */
  readonly crews?: Readonly<Record<string, CrewGrant>>;
  /** The same seed gives the same run, so a failure is reproducible. Default 1. */
  readonly seed?: number;
  /** The one-way latency between nodes, in milliseconds. Default 0.2 to 2. */
  readonly latency?: number | Latency;
  /** The latency between nodes in different zones. Default: `latency`. */
  readonly zoneLatency?: number | Latency;
  /** The fraction of packets lost, from 0 to 0.9. As in TCP, each is retransmitted after 200 ms. Default 0. */
  readonly loss?: number;
  /**
   * How many of the first nodes are validators, which decide locks and votes. Nodes without a `home` come first. Default
   * 4, or all of those if there are fewer. Each home chooses its own validators.
   *
   * With `'auto'`, the nodes choose and replace their validators, as real machines do that have the first three nodes
   * without a `home` in their bootstrap list.
   */
  readonly validators?: number | 'auto';
  /**
   * Keeps virtual time from running ahead of the real clock, so that the test can wait for real I/O, such as a Python
   * process. The seed then no longer decides the whole run. Default false.
   */
  readonly realTime?: boolean;
  /**
   * Leaps over idle time once the mesh has had no work for ten minutes, so that a day passes in a moment. With false,
   * every heartbeat is simulated. Default true, unless `realTime` is set.
   */
  readonly skipIdle?: boolean;
  /**
   * Replays each durable call and workflow run when it returns, as if a crash had come long before. It fails with
   * `DEFINITION_CONFLICT` if the replay makes other calls, or has another result or state. That finds `Date.now()`,
   * randomness and other changing values between steps. The replay runs no step, but it does run an agent's `local` or
   * factory. Default false.
   */
  readonly replay?: boolean;
}

export const maxNodes = 100;
const delay = numberFrom(0, 60_000);

const latency = v.union(
  [
    v.pipe(
      delay,
      v.transform((ms) => ({ minMs: ms, maxMs: ms })),
    ),
    v.pipe(
      v.object({ minMs: delay, maxMs: delay }),
      v.check(({ minMs, maxMs }) => minMs <= maxMs),
    ),
  ],
  'must be milliseconds, or { minMs, maxMs }, from 0 to 60,000',
);

const schema = v.object({
  nodes: v.union(
    [wholeFrom(1, maxNodes), v.pipe(v.array(v.looseObject({})), v.minLength(1), v.maxLength(maxNodes))],
    `must be a number from 1 to ${maxNodes}, or a list with the options of each node`,
  ),
  crews: v.optional(v.record(v.string(), v.looseObject({}), 'must have a grant under the name of each crew')),
  seed: v.optional(wholeFrom(0, 2 ** 32 - 1), 1),
  latency: v.optional(latency, { minMs: 0.2, maxMs: 2 }),
  zoneLatency: v.optional(latency),
  loss: v.optional(numberFrom(0, 0.9), 0),
  validators: v.optional(v.union([wholeFrom(1, 64), v.literal('auto')], "must be a number from 1 to 64, or 'auto'")),
  realTime: v.optional(v.boolean('must be true or false'), false),
  skipIdle: v.optional(v.boolean('must be true or false')),
  replay: v.optional(v.boolean('must be true or false'), false),
});

export interface ResolvedNode extends ResolvedOptions {
  readonly given?: SimulatedNodeOptions;
  /** The grant with which the simulation invites the node's site. */
  readonly grant?: SimulatedLink['grant'];
  readonly crew?: SimulatedLink['crew'];
}

export interface ResolvedSimulation {
  readonly nodes: readonly ResolvedNode[];
  readonly crews?: SimulationOptions['crews'];
  readonly seed: number;
  readonly latency: Latency;
  readonly zoneLatency?: Latency | undefined;
  readonly loss: number;
  readonly validators: number | 'auto' | undefined;
  readonly realTime: boolean;
  readonly skipIdle?: boolean | undefined;
  readonly replay: boolean;
}

/** Validates the options. Throws `INVALID_OPTIONS` (with `data.fields`), or `INVALID_ARGUMENT` for an unknown one. */
export function resolveSimulation(options: SimulationOptions): ResolvedSimulation {
  refuseUnknown('simulateMesh', options, Object.fromEntries(Object.keys(schema.entries).map((name) => [name, true])));
  const parsed = v.safeParse(schema, options);
  if (!parsed.success) throw wrongOptions(problemsIn(parsed.issues));
  const { nodes, validators, ...rest } = parsed.output;
  const each = typeof nodes === 'number' ? Array.from({ length: nodes }, () => ({})) : nodes;
  if (typeof validators === 'number' && validators > each.length) {
    throw wrongOptions({ validators: `must be at most ${each.length}, the number of nodes` });
  }
  if (rest.realTime && rest.skipIdle) throw wrongOptions({ skipIdle: 'cannot be true with realTime; leave one out' });
  return { ...rest, validators, nodes: each.map((node, index) => resolveNode(node, index)) };
}

const nodeNames: OptionNames<SimulatedNodeOptions> = {
  mode: true,
  link: true,
  acceptLinks: true,
  name: true,
  zone: true,
  home: true,
  mirrorAccess: true,
  release: true,
  roles: true,
  capacity: true,
  metadata: true,
  calls: true,
  membership: true,
  registry: true,
  coordination: true,
  logger: true,
  logLevel: true,
  stopWithinMs: true,
};
const coordinationNames: OptionNames<NonNullable<SimulatedNodeOptions['coordination']>> = {
  f: true,
  timeoutMs: true,
  changes: true,
  promoteUpTo: true,
  keepAtLeast: true,
  quotaBytes: true,
  machines: true,
};

/** Suppresses warnings, which mostly report faults that the test itself injected, such as partitions. */
const logger: Logger = { ...defaultLogger, warn: defaultLogger.debug };

/** `kept` is the site whose data the node's disk has. */
export function resolveNode(options: SimulatedNodeOptions, index: number, kept?: string): ResolvedNode {
  refuseUnknown('a simulated node', options, nodeNames);
  refuseUnknown('coordination of a simulated node', options.coordination, coordinationNames);
  const { link, acceptLinks, ...rest } = options;
  const name = `node-${index + 1}`;
  const common = { name, logger, ...rest, ...(acceptLinks && { acceptLinks: ['/memory/hub'] }) };
  if (link === undefined) return { ...resolveOptions({ mode: 'cluster', ...common }), given: options };
  const { grant, crew, ...long }: SimulatedLink = typeof link === 'string' ? { invitation: link } : link;
  if ((grant === undefined) === (long.invitation === undefined))
    throw wrongOptions({ link: 'must have either a grant or an invitation' });
  if (crew !== undefined && grant === undefined)
    throw wrongOptions({ 'link.crew': 'needs a grant; an invitation names its crew itself' });
  if ('proxy' in long) throw wrongOptions({ 'link.proxy': 'is not simulated; leave it out' });
  // The hub makes the invitation for a grant once it runs.
  const toCome = grant && (() => ({ name: long.name ?? options.home ?? options.zone ?? common.name, crew }));
  const ofSite = { ...common, discover: false, link: { invitation: '', ...long } };
  const resolve = (env: NodeJS.ProcessEnv): ResolvedOptions =>
    resolveOptions(ofSite, env, { link: (all) => readLink(all, env, toCome) });
  const resolved = resolve({});
  const naming = resolved.link?.naming;
  const isUnnamed = naming !== undefined && naming.given === undefined;
  return {
    ...(isUnnamed ? resolve({ QUORATE_SITE: kept ?? naming.prefix + common.name }) : resolved),
    given: options,
    grant,
    crew,
  };
}
