/** Validates the options of `createMesh` once. Other code assumes valid options, with their defaults. */

import type { StandardSchemaV1 } from '@standard-schema/spec';
import * as v from 'valibot';
import { asLinkAddress, asMultiaddr } from '../base/addresses.ts';
import {
  numberFrom,
  problemOf,
  problemsIn,
  problemWithPath,
  unknownIn,
  wholeFrom,
  wrongOptions,
} from '../base/checks/arguments.ts';
import { isNodeId, type NodeId } from '../base/identity/node-id.ts';
import { hostName } from '../base/identity/node-name.ts';
import { paceEntries } from '../base/links/pace-schema.ts';
import type { Cap } from '../base/reporting/caps.ts';
import { type Logger, logLevels, logParts } from '../base/reporting/log.ts';
import { releaseSchema } from '../base/reporting/release.ts';
import { leastStopMs } from '../base/runtime/stop-budget.ts';
import { optionReaders } from '../features/options.ts';
import { anchorIdSchema } from '../protocols/store/certificates/anchor-id.ts';
import { leastQuotaBytes, mostQuotaBytes } from '../protocols/store/machine/quota.ts';
import { defaultLogger, fullLogger, unfailing } from './default-logger.ts';
import type { DefinedStateMachine, MeshOptions, OpenTelemetryApi } from './options.ts';
import type { ResolvedOptions } from './resolved-options.ts';
import { seatProblems } from './seat-options.ts';
import { resolveArchives, storageProblems } from './storage-options.ts';

export const noMultiaddr = 'must be a host and port such as 127.0.0.1:4700, or a multiaddr';

const label = v.pipe(
  v.string('must be a string'),
  v.regex(/^[\w.-]{1,64}$/, 'must be 1 to 64 characters of a-z A-Z 0-9 . _ -'),
);
const hasPossiblePort = (address: string): boolean => Number(/\/(?:tcp|udp)\/(\d+)/.exec(address)?.[1] ?? 0) <= 65_535;
const multiaddrText = (expand: typeof asMultiaddr) =>
  v.pipe(
    v.string(noMultiaddr),
    v.transform(expand),
    v.maxLength(256, 'must be at most 256 characters'),
    v.check(hasPossiblePort, 'must have a port of at most 65535'),
    v.regex(/^\//, noMultiaddr), // `checkAddresses` parses the rest.
  );
const addresses = (most: number, expand = asMultiaddr) =>
  v.pipe(
    v.array(multiaddrText(expand), 'must be a list of addresses'),
    v.maxLength(most, `must have at most ${most} entries`),
  );
const listenAddresses = (expand: typeof asMultiaddr) =>
  v.pipe(
    addresses(16, expand),
    v.check(
      (given) => !given.some((address) => /(?<!http-path)\/(wss|tls)(\/|$)/.test(address)),
      'must not use TLS: listen on /ws, and terminate TLS in a proxy',
    ),
  );
const linkAddresses = v.pipe(
  listenAddresses(asLinkAddress),
  v.minLength(1, 'must have an address, such as 0.0.0.0:4710'),
);
const acceptLinks = v.lazy((given) =>
  typeof given === 'object' && !Array.isArray(given)
    ? v.strictObject({ listen: linkAddresses, announce: v.optional(addresses(16, asLinkAddress), []), ...paceEntries })
    : v.pipe(
        linkAddresses,
        v.transform((listen) => ({ listen, announce: [] })),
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
/**
 * Agents on one node (`registry.maxAgentsPerNode`). One more is refused with `LIMIT_EXCEEDED`. Durable agents count
 * only while they are awake, and fall asleep early from 90 % of the limit.
 * @limit Agents
 */
const defaultMaxAgents = 10_000;
export const agentsCap: Cap = {
  what: "this node's agents that cannot sleep",
  most: defaultMaxAgents,
  advice: 'Stop or unregister agents, use more nodes, or raise `registry.maxAgentsPerNode`.',
};
/**
 * Nodes that run at a time (`registry.maxNodes`). Beyond that, new nodes see only a part of the mesh, and all nodes log
 * a warning.
 * @limit Nodes
 */
const defaultMaxNodes = 1_024;
export const nodesCap: Cap = {
  what: 'nodes that run at a time',
  most: defaultMaxNodes,
  advice: 'Stop nodes, let processes connect as clients, or raise `registry.maxNodes` on all nodes.',
};
const registry = v.object({
  maxAgentsPerNode: v.optional(wholeFrom(1, 1_000_000), defaultMaxAgents),
  maxNodes: v.optional(wholeFrom(1, 100_000), defaultMaxNodes),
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
  anchor: v.optional(anchorIdSchema),
  found: v.optional(v.picklist(['majority', 'now'], "must be 'majority' or 'now'"), 'majority'),
  durable: v.optional(v.boolean('must be true or false'), true),
  timeoutMs: v.optional(numberFrom(1, 86_400_000), 10_000),
  changes: v.optional(v.picklist(['vote', 'trust'], "must be 'vote' or 'trust'")),
  promoteUpTo: v.optional(wholeFrom(0, 64)),
  keepAtLeast: v.optional(
    v.pipe(wholeFrom(1, 64), v.notValue(2, 'must be 1, or 3 or more: two validators would both have to run')),
  ),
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

export const schema = v.object({
  mode: v.optional(v.picklist(['local', 'cluster', 'hybrid'], "must be 'local', 'cluster' or 'hybrid'"), 'local'),
  link: v.optional(v.unknown()),
  acceptLinks: v.optional(acceptLinks),
  mesh: v.optional(label, 'default'),
  name: v.optional(
    v.pipe(
      label,
      v.check((text) => !isNodeId(text), 'must not be the id of a node'),
    ),
  ),
  zone: v.optional(label),
  home: v.optional(label),
  release: v.optional(releaseSchema),
  mirrorAccess: v.optional(v.boolean('must be true or false')),
  roles: v.optional(v.pipe(v.array(label), v.maxLength(16, 'must have at most 16 entries')), []),
  capacity: v.optional(
    v.pipe(
      v.record(label, v.pipe(v.number('must be a number'), v.finite('must be finite'))),
      v.maxEntries(maxCapacities, `must have at most ${maxCapacities} entries`),
    ),
    {},
  ),
  measureCapacity: v.optional(v.boolean('must be true or false'), false),
  dataDir: v.optional(
    v.pipe(
      v.string('must be a path'),
      v.minLength(1, 'must not be empty'),
      v.check(
        (path) => problemWithPath(path) === undefined,
        ({ input }) => `${problemWithPath(input)}`,
      ),
    ),
  ),
  archive: v.optional(v.unknown()),
  encryptionKey: v.optional(v.unknown()),
  listen: v.optional(listenAddresses(asMultiaddr), ['/ip4/127.0.0.1/tcp/0']),
  announce: v.optional(addresses(16), []),
  relay: v.optional(v.boolean('must be true or false'), true),
  bootstrap: v.optional(addresses(64), []),
  discover: v.optional(v.boolean('must be true or false'), true),
  networkKey: v.optional(
    v.custom<string | false>(
      (given) => given === false || (typeof given === 'string' && /^[0-9a-fA-F]{64}$/.test(given)),
      'must be 64 hex digits (quorate keygen --network)',
    ),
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
  stopWithinMs: v.optional(wholeFrom(leastStopMs, 86_400_000)),
  reuse: v.optional(v.boolean('must be true or false'), false),
});

/** Options that have no effect in a single-process mesh. They are rejected there, because the caller expects peers. */
export const ofClusters = [
  'encryptionKey',
  ...['dataDir', 'listen', 'announce', 'relay', 'bootstrap', 'networkKey', 'allow', 'membership', 'registry.maxNodes'],
  ...['validators', 'f', 'group', 'anchor', 'found', 'durable', 'changes'].map((name) => `coordination.${name}`),
  ...['promoteUpTo', 'keepAtLeast', 'zoneValidators'].map((name) => `coordination.${name}`),
];

/**
 * Validates the options and applies the defaults. Throws one `INVALID_OPTIONS` error whose `data.fields` maps every
 * invalid field to its problem.
 */
export function resolveOptions<Custom>(
  written: MeshOptions<Custom, unknown>,
  env: NodeJS.ProcessEnv = {},
  readers: typeof optionReaders = optionReaders,
): ResolvedOptions<Custom> {
  const { link, implied, problems: ofLink } = readers.link(written ?? {}, env);
  const options = implied ? { ...written, ...implied } : written;
  const parsed = v.safeParse(schema, options, { message: problemOf });
  const fields = {
    ...problemsIn(parsed.issues),
    ...unknownIn(options, schema.entries, 'createMesh'),
    ...storageProblems(options ?? {}, env),
    ...(parsed.success && parsed.output.mode !== 'local' && seatProblems(parsed.output)),
    ...ofLink,
  };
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
  if (isGiven(options, 'coordination.anchor') && !isGiven(options, 'coordination.group')) {
    fields['coordination.anchor'] ??= "needs coordination.group, the id that 'quorate validators' prints beside it";
  }
  if (options?.acceptLinks !== undefined && options.mode !== 'cluster') {
    fields['acceptLinks'] ??= "needs mode: 'cluster', whose validators keep the links";
  }
  if (options?.mode === 'cluster' && options.home === undefined && isGiven(options, 'coordination.zoneValidators')) {
    fields['coordination.zoneValidators'] ??=
      "is for mode: 'hybrid', or a node with a home; in a cluster the same validators decide for all zones";
  }
  if (options?.mode === 'hybrid' && !link && (options.home ?? options.zone) !== (options.zone ?? options.home)) {
    fields['home'] ??=
      "must be the same as zone with mode: 'hybrid', where the zone is the home; leave one of them out";
  }
  if (options?.mode === 'cluster' && options.mirrorAccess === true && options.home === undefined) {
    fields['mirrorAccess'] ??= 'needs a home, whose validators store the mirror';
  }
  if (options?.measureCapacity && Object.keys({ ...options.capacity, cpu: 0, memoryMB: 0 }).length > maxCapacities) {
    fields['capacity'] ??= `must have at most ${maxCapacities} entries, including the measured cpu and memoryMB`;
  }
  const orVariable = <Name extends 'release' | 'networkKey'>(option: Name, variable: string) => {
    const value = options?.[option] ?? (env[variable]?.trim() || undefined);
    const [issue] = v.safeParse(schema.entries[option], value).issues ?? [];
    if (issue !== undefined) fields[option] ??= `comes from ${variable}, which ${issue.message}`;
    return value;
  };
  const release = orVariable('release', 'QUORATE_RELEASE');
  const networkKey =
    (options?.mode ?? 'local') === 'local' ? undefined : orVariable('networkKey', 'QUORATE_NETWORK_KEY');
  if (Object.keys(fields).length > 0) throw wrongOptions(fields);
  const {
    link: _,
    name,
    home,
    zone = home ?? (options.mode === 'hybrid' ? hostName() : 'default'),
    membership: { joinTimeoutMs, ...members },
    dataDir,
    networkKey: _key,
    allow,
    metadata,
    logger,
    logLevel,
    telemetry,
    signal,
    coordination: agreement,
    ...rest
  } = parsed.output as v.InferOutput<typeof schema>;
  const log = unfailing(logger ?? (logLevel === undefined ? defaultLogger : fullLogger));
  const isHybrid = rest.mode === 'hybrid';
  return {
    ...rest,
    ...(link && { link }),
    ...(release && { release }),
    isUnnamed: options.mesh === undefined,
    name,
    zone,
    home: isHybrid ? zone : home,
    membership: { ...members, joinTimeoutMs: joinTimeoutMs ?? (isHybrid ? 0 : 10_000) },
    dataDir,
    ...resolveArchives(options, env, log),
    encryptionKey: options.encryptionKey,
    networkKey: networkKey ? networkKey.toLowerCase() : undefined,
    admitsAnybody: networkKey === false,
    allow,
    coordination: { ...agreement, group: agreement.group?.toLowerCase() },
    metadata: metadata as StandardSchemaV1<unknown, Custom> | undefined,
    logger: log,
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
