/**
 * The options of `createMesh`. They are validated once, here, and all defaults are in this file. Other code assumes
 * that they are valid.
 */

import { multiaddr } from '@multiformats/multiaddr';
import type { StandardSchemaV1 } from '@standard-schema/spec';
import * as v from 'valibot';
import { numberFrom, problemOf, problemsIn, unknownIn, wholeFrom, wrongOptions } from '../base/checks/arguments.ts';
import { type Current, current, type Earlier } from '../base/deprecated.ts';
import { messageOf } from '../base/errors.ts';
import { isNodeId, type NodeId } from '../base/identity/node-id.ts';
import { hostName } from '../base/identity/node-name.ts';
import { type Logger, type LogLevels, logLevels, logParts } from '../base/reporting/log.ts';
import { printable } from '../base/reporting/printable.ts';
import { callListener } from '../base/runtime/emitter.ts';
import type { Value } from '../base/value.ts';
import type { Libp2pOptions } from '../p2p/libp2p-options.ts';
import { leastQuotaBytes, mostQuotaBytes } from '../protocols/coordination/machine/quota.ts';

/**
 * The options of `createMesh`. All are optional: `createMesh()` starts a single-process mesh.
 *
 * @example
 * const mesh = await createMesh({ mode: 'cluster', bootstrap: ['/ip4/10.0.0.1/tcp/4700'], dataDir: './node' });
 */
export interface MeshOptions<Custom = Record<string, Value>, Services = Record<string, unknown>> {
  /**
   * How the node runs. Application code is the same in all modes. Default `local`.
   * - `local`: one process, no network.
   * - `cluster`: a member of a mesh.
   * - `hybrid`: a member that also works offline, such as a robot, a shop or a laptop. It starts immediately and
   *   coordinates its own zone (`scope: 'zone'`) locally. It joins the other members whenever they are reachable.
   */
  readonly mode?: 'local' | 'cluster' | 'hybrid';
  /**
   * The name of the mesh. Meshes with different names never merge. 1 to 64 characters of `a-z A-Z 0-9 . _ -`. Default
   * `default`.
   */
  readonly mesh?: string;
  /**
   * The name of this node in errors, logs and commands: 1 to 64 characters of `a-z A-Z 0-9 . _ -`. It is only for
   * display and need not be unique. Default: the short host name and a number, such as `laptop-2`. With a data
   * directory, the default is the same at each start.
   */
  readonly name?: string;
  /**
   * The location of this node, such as `eu-west-1a`. Its agents inherit it. Default `default`, or the host name in
   * `hybrid` mode.
   */
  readonly zone?: string;
  /**
   * Which agents, variables and limits of other nodes this node replicates. Default `all`.
   * - `all`: those of every node.
   * - `zone`: only those of its own zone, and those that it requests. This lets a small device join a large mesh. It
   *   needs `mode: 'hybrid'`. For its limitations, see "A small device in a large mesh" in docs/offline.md.
   */
  readonly replicate?: 'all' | 'zone';
  /** Labels that describe the purpose of this node. All members can see them. Default none. */
  readonly roles?: readonly string[];
  /** The free resources of this node, such as `{ cpu: 8, memoryMB: 4096 }`. All members can see them. Default none. */
  readonly capacity?: Readonly<Record<string, number>>;
  /**
   * Measures `capacity.cpu` (the idle fraction of this machine's processors, 0 to 1) and `capacity.memoryMB` (free
   * memory) continuously. The node publishes them when they change by a tenth, at most every 5 s. Default false.
   */
  readonly measureCapacity?: boolean;
  /**
   * The directory for the node's key (mode 0600) and epoch. It is created if missing, and locked while the node runs.
   * Default: a directory that `discover` chooses. With `discover: false` and no `dataDir`, the node has a new identity
   * at each start.
   */
  readonly dataDir?: string;
  /**
   * Multiaddrs to listen on. Use `['/ip4/0.0.0.0/tcp/4700']` to accept connections from a network. An address that ends
   * in `/ws` accepts WebSockets. Default `['/ip4/127.0.0.1/tcp/0']`: a free port on loopback, so that nothing is
   * exposed by accident.
   */
  readonly listen?: readonly string[];
  /** Multiaddrs to advertise in place of the listen addresses, for example behind a NAT. */
  readonly announce?: readonly string[];
  /**
   * Relays connections to members that cannot be dialled, such as those behind a NAT or in a browser. Relayed
   * connections are encrypted end to end, so this node cannot read them. Default true.
   */
  readonly relay?: boolean;
  /**
   * Multiaddrs of members through which to join. One reachable member is enough. Unreachable addresses are retried for
   * as long as the node runs.
   */
  readonly bootstrap?: readonly string[];
  /**
   * Finds the other nodes of the mesh on this machine. Nodes with the same user and `mesh`, and without `bootstrap`,
   * join each other. They keep their identities in the user's state directory (`QUORATE_STATE_DIR`) unless `dataDir` is
   * set. One of them runs a validator, whose log persists after they all stop. Default true.
   *
   * If false, the node joins only through `bootstrap` and does not become a validator automatically. It stores nothing
   * unless it has a `dataDir`.
   */
  readonly discover?: boolean;
  /** Pre-shared key, 64 hex digits (`quorate keygen --network`). Only nodes with the same key can connect. */
  readonly networkKey?: string;
  /** The ids of the nodes that may be members. Other nodes are rejected. Default: any node that can connect. */
  readonly allow?: readonly NodeId[];
  /**
   * Adds transports, peer discovery and services to the node's libp2p (`mesh.libp2p`). `networkKey` and `allow` cover
   * them all. In `local` mode they are not used.
   *
   * @example
   * libp2p: { transports: [quic()], peerDiscovery: [mdns()] }
   */
  readonly libp2p?: Libp2pOptions<Services>;
  /**
   * Validates the `custom` metadata of every agent registered on this node. Accepts any Standard Schema, such as one
   * from valibot, zod or arktype.
   */
  readonly metadata?: StandardSchemaV1<unknown, Custom>;
  readonly calls?: {
    /**
     * The timeout of a call in milliseconds, if neither the call nor the agent sets one. Default 60,000, which suits
     * language models. Calls to a dead node still fail within seconds.
     */
    readonly timeoutMs?: number;
    /** The fraction of calls that may be retries. Default 0.1, which covers a lost node but prevents retry storms. */
    readonly retryBudget?: number;
    /** Maximum number of calls that one agent handles concurrently. Default 64. */
    readonly concurrency?: number;
    /** Maximum number of calls queued for one agent. Further calls are rejected. Default 1,024. */
    readonly mailboxSize?: number;
    /** Maximum encoded size of a message or reply, in bytes. Default 64 MiB. */
    readonly maxMessageBytes?: number;
  } & Earlier['calls'];
  readonly membership?: {
    /**
     * How many members may falsely report others as unreachable. A member counts as unreachable only when `liars + 1`
     * observers agree. Default 1.
     */
    readonly liars?: number;
    /**
     * How long a member stays `unreachable` before it is `removed`, in milliseconds. Default 30,000, which is longer
     * than most restarts.
     */
    readonly removeAfterMs?: number;
    /**
     * How long `createMesh` waits for a bootstrap peer before it continues alone, in milliseconds. Default 10,000, or 0
     * in `hybrid` mode.
     */
    readonly joinTimeoutMs?: number;
  };
  readonly registry?: {
    /** Maximum number of agents per node. Default 10,000. */
    readonly maxAgentsPerNode?: number;
    /**
     * Maximum number of nodes that this node tracks, including itself. Departed nodes are evicted to make room for new
     * ones. Use the same value on all nodes. Default 1,024.
     */
    readonly maxNodes?: number;
  };
  readonly coordination?: CoordinationOptions;
  /** Receives the warnings and errors that no event reports. Default: writes `warn` and `error` messages to stderr. */
  readonly logger?: Logger;
  /**
   * The minimum level to log, for the whole node or per part: `{ membership: 'debug', rest: 'warn' }`. The `part` field
   * in the data of each message names its source. Default: `logger` receives all levels.
   */
  readonly logLevel?: LogLevels;
  /**
   * Where traces and metrics go. Pass the `api` of `import * as api from '@opentelemetry/api'`, or `false` to turn
   * telemetry off. Default: this process's copy of that package, if an OpenTelemetry SDK was started before the mesh.
   */
  readonly telemetry?: OpenTelemetryApi | false;
  /**
   * Cancels the start: `createMesh` rejects with the signal's reason and releases all resources. It has no effect once
   * the mesh has started. Use `stop` then.
   */
  readonly signal?: AbortSignal;
}

/**
 * Configures the validators: the nodes that decide on locks, elections, votes and exclusive names. By default each
 * machine offers one validator (see `promoteUpTo`), and the other nodes send their requests to the validators.
 */
export interface CoordinationOptions {
  /**
   * The node ids of the initial validators, which found the group of this mesh. Give the same list to each of them.
   * `'self'` stands for this node, and `ensureNodeKey` of `quorate/admin` returns the id for a data directory.
   *
   * On a node that is not in the list, this option pins the founders, so that a peer cannot substitute others.
   */
  readonly validators?: readonly (NodeId | 'self')[];
  /**
   * How many malicious validators the group tolerates. The group needs at least 3f + 1 validators. With 0, it tolerates
   * only crashes and a majority decides, as in Raft. Default: the maximum for the group's size, ⌊(n − 1) / 3⌋.
   */
  readonly f?: number;
  /**
   * The id of the only validator group to accept from peers: 64 hex digits (see `quorate validators`). Default: the
   * group that the peers report.
   */
  readonly group?: string;
  /**
   * When a node that knows no validators founds the mesh, if `bootstrap` names other hosts. Default `'majority'`.
   * - `'majority'`: once a majority of the listed hosts has confirmed that it knows no validators either.
   * - `'now'`: at once. Use it for one start only: with an empty disk, this node would found a second group.
   */
  readonly found?: 'majority' | 'now';
  /**
   * Whether a validator on this node syncs its votes to disk before it sends them. Default true, which needs a
   * directory: `dataDir`, or the one that `discover` chooses.
   *
   * If false, the votes are kept only in memory. A restarted process is then rejected if it returns as the same
   * validator.
   */
  readonly durable?: boolean;
  /** The default timeout of an operation, in milliseconds. Default 10,000. */
  readonly timeoutMs?: number;
  /**
   * How this validator approves changes to the set of validators. Default `'vote'`, or `'trust'` if the validators are
   * chosen automatically.
   * - `'vote'`: the operator of each validator votes for the change (`coordination.validators.add`).
   * - `'trust'`: this validator approves every change that another validator has voted for. Use it only if one owner
   *   runs all validators. Of different changes that are asked for within five seconds, it may approve only one.
   */
  readonly changes?: 'vote' | 'trust';
  /**
   * The number of validators up to which members are promoted automatically. Candidates are members with the role
   * `validator` that have run for a while. They also replace validators that are permanently gone. Needs
   * `changes: 'trust'` on all validators, and members that trust each other.
   *
   * Default: 0 (off) if you list the validators, and otherwise 4, one per machine. With 1, only the machine that
   * founded the mesh decides.
   */
  readonly promoteUpTo?: number;
  /**
   * The node ids of the zone's validators, for a zone with several devices in `hybrid` mode. Give the same list to each
   * of them. A majority decides. `'self'` stands for this node. Default: the zone's first device is its validator, and
   * up to two other long-running devices are added.
   */
  readonly zoneValidators?: readonly (NodeId | 'self')[];
  /**
   * The application's state machines (see `defineStateMachine`). Give the same list to every validator. Default none.
   */
  readonly machines?: readonly DefinedStateMachine[];
  /**
   * How many bytes of tasks, runs of workflows, maps and saved states the mesh may keep; at least 1 MiB. Give the same
   * number to every node that may be a validator. Open work may go on to 150 %, and the files take up to twice that.
   *
   * Default: a third of the free disk space, which follows the disk. Without a disk, an eighth of the memory.
   */
  readonly quotaBytes?: number;
}

/** The fields of a `defineStateMachine` result that the options need. */
export interface DefinedStateMachine {
  readonly name: string;
  readonly version: number;
}

/** The module `@opentelemetry/api`, version 1. */
export interface OpenTelemetryApi {
  readonly trace: object;
  readonly metrics: object;
  readonly context: object;
}

/** Options with every default filled in. */
export interface ResolvedOptions<Custom = Record<string, Value>> {
  readonly mode: 'local' | 'cluster' | 'hybrid';
  readonly mesh: string;
  /** If undefined, `defaultNodeName` provides a name once the id is known. */
  readonly name: string | undefined;
  readonly zone: string;
  readonly replicate: 'all' | 'zone';
  readonly roles: readonly string[];
  readonly capacity: Readonly<Record<string, number>>;
  readonly measureCapacity: boolean;
  readonly dataDir: string | undefined;
  readonly listen: readonly string[];
  readonly announce: readonly string[];
  readonly relay: boolean;
  readonly bootstrap: readonly string[];
  readonly discover: boolean;
  readonly networkKey: string | undefined;
  readonly allow: readonly NodeId[] | undefined;
  readonly libp2p: Required<Libp2pOptions>;
  readonly metadata: StandardSchemaV1<unknown, Custom> | undefined;
  readonly calls: Required<Omit<Current<NonNullable<MeshOptions['calls']>, 'calls'>, 'maxMessageBytes'>> & {
    /** Undefined unless it was given, because its default depends on the peer. */
    readonly maxMessageBytes?: number | undefined;
  };
  readonly membership: Required<NonNullable<MeshOptions['membership']>>;
  readonly registry: Required<NonNullable<MeshOptions['registry']>>;
  readonly coordination: ResolvedCoordination;
  readonly logger: Logger;
  readonly logLevel: LogLevels;
  readonly telemetry: OpenTelemetryApi | false | undefined;
  readonly signal: AbortSignal | undefined;
}

export interface ResolvedCoordination {
  readonly validators: readonly (NodeId | 'self')[] | undefined;
  readonly f: number | undefined;
  readonly group: string | undefined;
  readonly found: 'majority' | 'now';
  readonly durable: boolean;
  readonly timeoutMs: number;
  readonly changes: 'vote' | 'trust' | undefined;
  readonly promoteUpTo: number | undefined;
  readonly zoneValidators: readonly (NodeId | 'self')[] | undefined;
  readonly machines: readonly DefinedStateMachine[];
  readonly quotaBytes: number | undefined;
}

const silent = (): void => undefined;
const toStderr = (level: string) => (message: string, data?: Readonly<Record<string, unknown>>) => {
  // Without an error listener, a closed stderr pipe would end the process.
  if (!process.stderr.listeners('error').includes(silent)) process.stderr.on('error', silent);
  const { part, ...rest } = data ?? {};
  const who = part === undefined || part === 'node' ? 'quorate' : `quorate ${part}`;
  const more = Object.values(rest).every((value) => value === undefined) ? '' : ` ${JSON.stringify(rest, legible)}`;
  process.stderr.write(`${who} ${level}: ${printable(message)}${more}\n`);
};
/** Converts values that JSON would print as `{}` (errors) or throw on (bigints). */
const legible = (_key: string, value: unknown): unknown =>
  value instanceof Error ? value.message : typeof value === 'bigint' ? String(value) : value;
export const defaultLogger: Logger = { debug: silent, info: silent, warn: toStderr('warn'), error: toStderr('error') };
const fullLogger: Logger = { ...defaultLogger, debug: toStderr('debug'), info: toStderr('info') };

/** Wraps a logger so that its errors cannot end the process. */
function unfailing(logger: Logger): Logger {
  const guarded =
    (level: keyof Logger): Logger['debug'] =>
    (message, data) => {
      const write = (): unknown => logger[level](message, data as Readonly<Record<string, unknown>>);
      callListener(write, [], (error) => defaultLogger.error(`The logger failed (${messageOf(error)}) on: ${message}`));
    };
  return { debug: guarded('debug'), info: guarded('info'), warn: guarded('warn'), error: guarded('error') };
}

function isMultiaddr(text: string): boolean {
  try {
    return multiaddr(text).getComponents().length > 0;
  } catch {
    return false; // The parser throws for text that is not a valid multiaddr.
  }
}

const label = v.pipe(
  v.string('must be a string'),
  v.regex(/^[\w.-]{1,64}$/, 'must be 1 to 64 characters of a-z A-Z 0-9 . _ -'),
);
const hasPossiblePort = (address: string): boolean => Number(/\/(?:tcp|udp)\/(\d+)/.exec(address)?.[1] ?? 0) <= 65_535;
const multiaddrText = v.pipe(
  v.string('must be a multiaddr'),
  v.maxLength(256, 'must be at most 256 characters'),
  v.check(hasPossiblePort, 'must have a port of at most 65535'),
  v.check(
    isMultiaddr,
    'must be a multiaddr such as /ip4/127.0.0.1/tcp/4700; the command line also takes localhost:4700',
  ),
);
const addresses = (most: number) =>
  v.pipe(
    v.array(multiaddrText, 'must be a list of multiaddrs'),
    v.maxLength(most, `must have at most ${most} entries`),
  );
const listenAddresses = v.pipe(
  addresses(16),
  v.check(
    (given) => !given.some((address) => /\/(wss|tls)(\/|$)/.test(address)),
    'must not use TLS: listen on /ws, and terminate TLS in a proxy',
  ),
);
const hasMethods = (...names: string[]) =>
  v.custom<object>(
    (input) =>
      typeof input === 'object' &&
      input !== null &&
      names.every((name) => typeof (input as Record<string, unknown>)[name] === 'function'),
    `must have the methods ${names.join(', ')}`,
  );
const isStandardSchema = (input: unknown): boolean =>
  (typeof input === 'object' || typeof input === 'function') && input !== null && '~standard' in input;

const calls = v.object({
  timeoutMs: v.optional(numberFrom(1, 86_400_000), 60_000),
  retryBudget: v.optional(numberFrom(0, 1), 0.1),
  concurrency: v.optional(wholeFrom(1, 1_000_000), 64),
  mailboxSize: v.optional(wholeFrom(1, 1_000_000), 1_024),
  maxMessageBytes: v.optional(wholeFrom(1_024, 64 * 1024 * 1024), () => undefined),
});
const membership = v.object({
  liars: v.optional(wholeFrom(0, 4), 1),
  removeAfterMs: v.optional(numberFrom(1_000, 86_400_000), 30_000),
  joinTimeoutMs: v.optional(numberFrom(0, 86_400_000)),
});
const registry = v.object({
  maxAgentsPerNode: v.optional(wholeFrom(1, 1_000_000), 10_000),
  maxNodes: v.optional(wholeFrom(1, 100_000), 1_024),
});
const nodeId = v.custom<NodeId>(isNodeId, 'must be a node id (12D3KooW…)');
const validators = v.optional(
  v.pipe(
    v.array(
      v.union([v.literal('self'), nodeId], "must be a node id (12D3KooW…) or 'self'"),
      'must be a list of node ids',
    ),
    v.minLength(1, 'must name at least one validator'),
  ),
);
const coordination = v.object({
  validators,
  zoneValidators: validators,
  f: v.optional(wholeFrom(0, 21)),
  group: v.optional(v.pipe(v.string(), v.regex(/^[0-9a-fA-F]{64}$/, 'must be 64 hex digits (quorate validators)'))),
  found: v.optional(v.picklist(['majority', 'now'], "must be 'majority' or 'now'"), 'majority'),
  durable: v.optional(v.boolean('must be true or false'), true),
  timeoutMs: v.optional(numberFrom(1, 86_400_000), 10_000),
  changes: v.optional(v.picklist(['vote', 'trust'], "must be 'vote' or 'trust'")),
  promoteUpTo: v.optional(wholeFrom(0, 64)),
  quotaBytes: v.optional(wholeFrom(leastQuotaBytes, mostQuotaBytes)),
  machines: v.optional(
    v.array(
      hasMethods('start', 'checkCommand', 'checkQuery') as v.GenericSchema<unknown, DefinedStateMachine>,
      'must be a list of state machines from defineStateMachine',
    ),
    [],
  ),
});

const libp2pModule = (example: string) =>
  v.custom<never>((input) => typeof input === 'function', `must be a module of libp2p, such as ${example}`);
const libp2pModules = (example: string) =>
  v.optional(v.array(libp2pModule(example), `must be a list, such as [${example}]`), []);
const libp2p = v.object({
  transports: libp2pModules('quic()'),
  peerDiscovery: libp2pModules('mdns()'),
  services: v.optional(
    v.pipe(
      v.custom<object>(
        (input) => typeof input === 'object' && !Array.isArray(input),
        'must be an object, such as { echo: echo() }',
      ),
      v.record(v.string(), libp2pModule('echo()')),
    ),
    {},
  ),
});

const isTelemetry = (input: unknown): boolean =>
  input === false ||
  ['trace', 'metrics', 'context'].every((name) => typeof (input as OpenTelemetryApi)?.[name as 'trace'] === 'object');

/** Other nodes reject a member entry with more capacities. */
const maxCapacities = 32;

const level = v.picklist(logLevels);

const groups = { calls, membership, registry, coordination, libp2p };

const schema = v.object({
  mode: v.optional(v.picklist(['local', 'cluster', 'hybrid'], "must be 'local', 'cluster' or 'hybrid'"), 'local'),
  mesh: v.optional(label, 'default'),
  name: v.optional(
    v.pipe(
      label,
      v.check((text) => !isNodeId(text), 'must not be the id of a node'),
    ),
  ),
  zone: v.optional(label),
  replicate: v.optional(v.picklist(['all', 'zone'], "must be 'all' or 'zone'"), 'all'),
  roles: v.optional(v.pipe(v.array(label), v.maxLength(16, 'must have at most 16 entries')), []),
  capacity: v.optional(
    v.pipe(
      v.record(label, v.pipe(v.number('must be a number'), v.finite('must be finite'))),
      v.maxEntries(maxCapacities, `must have at most ${maxCapacities} entries`),
    ),
    {},
  ),
  measureCapacity: v.optional(v.boolean('must be true or false'), false),
  dataDir: v.optional(v.pipe(v.string('must be a path'), v.minLength(1, 'must not be empty'))),
  listen: v.optional(listenAddresses, ['/ip4/127.0.0.1/tcp/0']),
  announce: v.optional(addresses(16), []),
  relay: v.optional(v.boolean('must be true or false'), true),
  bootstrap: v.optional(addresses(64), []),
  discover: v.optional(v.boolean('must be true or false'), true),
  networkKey: v.optional(
    v.pipe(v.string(), v.regex(/^[0-9a-fA-F]{64}$/, 'must be 64 hex digits (quorate keygen --network)')),
  ),
  allow: v.optional(
    v.pipe(
      v.array(nodeId, 'must be a list of node ids'),
      v.minLength(1, 'must name at least one node: an empty list would refuse every node'),
    ),
  ),
  metadata: v.optional(
    v.custom<StandardSchemaV1>(isStandardSchema, 'must be a Standard Schema (valibot, zod, arktype …)'),
  ),
  libp2p: v.optional(libp2p, {}),
  calls: v.optional(calls, {}),
  membership: v.optional(membership, {}),
  registry: v.optional(registry, {}),
  coordination: v.optional(coordination, {}),
  logger: v.optional(hasMethods('debug', 'info', 'warn', 'error') as v.GenericSchema<unknown, Logger>),
  logLevel: v.optional(
    v.union(
      [level, v.strictObject(v.entriesFromList([...logParts, 'rest'], v.optional(level)))],
      `must be one of ${logLevels.join(', ')}; or an object with one for any of ${logParts.join(', ')}, rest`,
    ),
  ),
  telemetry: v.optional(
    v.custom<OpenTelemetryApi | false>(
      isTelemetry,
      "must be false, or what `import * as api from '@opentelemetry/api'` gives",
    ),
  ),
  signal: v.optional(v.instance(AbortSignal, 'must be an AbortSignal')),
});

/** Options that have no effect in a single-process mesh. They are rejected there, because the caller expects peers. */
const ofClusters = [
  ...['dataDir', 'listen', 'announce', 'relay', 'bootstrap', 'networkKey', 'allow', 'membership', 'registry.maxNodes'],
  ...['validators', 'f', 'group', 'found', 'durable', 'changes', 'promoteUpTo', 'zoneValidators'].map(
    (name) => `coordination.${name}`,
  ),
];

/**
 * Validates the options and applies the defaults. Throws one `INVALID_OPTIONS` error whose `data.fields` maps every
 * invalid field to its problem.
 */
export function resolveOptions<Custom>(written: MeshOptions<Custom, unknown>): ResolvedOptions<Custom> {
  const options = written?.calls ? { ...written, calls: current('calls', written.calls, 'INVALID_OPTIONS') } : written;
  const parsed = v.safeParse(schema, options, { message: problemOf });
  const fields = { ...problemsIn(parsed.issues), ...unknownIn(options, schema.entries, 'createMesh') };
  for (const [group, { entries }] of Object.entries(groups)) {
    const given = options?.[group as keyof typeof groups];
    Object.assign(fields, unknownIn(given, entries, 'createMesh', `${group}.`));
  }
  if (options?.mode === undefined || options.mode === 'local') {
    for (const path of ofClusters) {
      if (isGiven(options, path))
        fields[path] ??= "is for a mesh of several nodes; add mode: 'cluster' or 'hybrid', or leave it out";
    }
  }
  if (options?.mode === 'cluster' && isGiven(options, 'coordination.zoneValidators')) {
    fields['coordination.zoneValidators'] ??=
      "is for mode: 'hybrid'; in a cluster the same validators decide for all zones";
  }
  if (options?.replicate === 'zone' && options.mode !== 'hybrid') {
    fields['replicate'] ??=
      "can be 'zone' only with mode: 'hybrid'; other nodes decide for the whole mesh, so they must replicate all of it";
  }
  if (options?.measureCapacity && Object.keys({ ...options.capacity, cpu: 0, memoryMB: 0 }).length > maxCapacities) {
    fields['capacity'] ??= `must have at most ${maxCapacities} entries, including the measured cpu and memoryMB`;
  }
  if (Object.keys(fields).length > 0) throw wrongOptions(fields);
  const {
    name,
    zone,
    membership: { joinTimeoutMs, ...members },
    dataDir,
    networkKey,
    allow,
    metadata,
    logger,
    logLevel,
    telemetry,
    signal,
    coordination: agreement,
    ...rest
  } = parsed.output as v.InferOutput<typeof schema>;
  const isHybrid = rest.mode === 'hybrid';
  return {
    ...rest,
    name,
    zone: zone ?? (isHybrid ? hostName() : 'default'),
    membership: { ...members, joinTimeoutMs: joinTimeoutMs ?? (isHybrid ? 0 : 10_000) },
    dataDir,
    networkKey: networkKey?.toLowerCase(),
    allow,
    coordination: {
      ...agreement,
      validators: agreement.validators,
      f: agreement.f,
      changes: agreement.changes,
      promoteUpTo: agreement.promoteUpTo,
      quotaBytes: agreement.quotaBytes,
      zoneValidators: agreement.zoneValidators,
      group: agreement.group?.toLowerCase(),
    },
    metadata: metadata as StandardSchemaV1<unknown, Custom> | undefined,
    logger: unfailing(logger ?? (logLevel === undefined ? defaultLogger : fullLogger)),
    logLevel: logLevel ?? 'debug',
    telemetry,
    signal,
  };
}

function isGiven(options: unknown, path: string): boolean {
  let at = options;
  for (const name of path.split('.')) at = (at as Readonly<Record<string, unknown>> | null | undefined)?.[name];
  return at !== undefined;
}
