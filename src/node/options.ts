/** The options of `createMesh`, as given and with their defaults. `resolve-options.ts` validates them. */

import type { StandardSchemaV1 } from '@standard-schema/spec';
import type { Current, Earlier } from '../base/deprecated.ts';
import type { NodeId } from '../base/identity/node-id.ts';
import type { Logger, LogLevels } from '../base/reporting/log.ts';
import type { Value } from '../base/value.ts';
import type { Libp2pOptions } from '../p2p/libp2p-options.ts';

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
   * Backs the mesh up continuously to `s3://bucket/prefix` or a folder, and moves unused large values there. Give the
   * same one to every node that may be a validator. Default: `QUORATE_ARCHIVE`, which `false` ignores.
   */
  readonly archive?:
    | string
    | false
    | undefined
    | {
        /** Default: `QUORATE_ARCHIVE`. */
        readonly url?: string;
        /** How far back a restore can go, in milliseconds; at least a minute. Default 7 days. */
        readonly keepMs?: number;
        /** How long an unused large value stays on the validators' disks, in milliseconds. Default 1 hour. */
        readonly coldAfterMs?: number;
      };
  /**
   * Encrypts the data directory and the archive (`quorate keygen --encryption`). To change the key, give a list with
   * the new one first. Default: `QUORATE_ENCRYPTION_KEY`, or the file that `QUORATE_ENCRYPTION_KEY_FILE` names.
   */
  readonly encryptionKey?: string | readonly string[] | undefined;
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
  /**
   * Returns the running node that this process has started with `reuse` and the same `mesh`, `name` and `dataDir`, if
   * there is one. Use it in a module that a dev server reloads. The node keeps its first options. Default false.
   */
  readonly reuse?: boolean;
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
  readonly archive: { readonly url: string; readonly keepMs: number; readonly coldAfterMs: number } | undefined;
  /** Only the option. `readEncryptionKeys` adds the variables. */
  readonly encryptionKey: string | readonly string[] | undefined;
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
  readonly reuse: boolean;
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
