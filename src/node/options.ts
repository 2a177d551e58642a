/** The options of `createMesh`. `resolve-options.ts` validates them, and fills in their defaults. */

import type { StandardSchemaV1 } from '@standard-schema/spec';
import type { AccessGrant } from '../base/access/access.ts';
import type { NodeId } from '../base/identity/node-id.ts';
import type { Logger, LogLevels } from '../base/reporting/log.ts';
import type { Value } from '../base/value.ts';
import type { Libp2pOptions } from '../p2p/libp2p-options.ts';

/**
 * The options of `createMesh`. All are optional: `createMesh()` starts a mesh of one process, which keeps everything in
 * memory. An invalid or misspelt option throws `INVALID_OPTIONS`. `mesh.status()` shows the mode, addresses, directory
 * and validators that a running node uses.
 *
 * @example
 * const mesh = await createMesh({ mode: 'cluster', bootstrap: ['10.0.0.1:4700'], dataDir: './node' });
 */
export interface MeshOptions<Custom = Record<string, Value>, Services = Record<string, unknown>> {
  /**
   * How the node runs. Your application's code is the same in all modes.
   * - `local`: One process, with no network and nothing on disk.
   * - `cluster`: A member of a mesh of one or more processes.
   * - `hybrid`: A member that also works offline, such as a robot, a shop or a laptop. It starts immediately and
   *   coordinates its own home (`scope: 'home'`) locally. It joins the other members whenever they are reachable.
   *   See docs/guide/members.md.
   *
   * In `hybrid` mode, everything in `mesh.coordination` takes `scope: 'home'`, except claims and state machines. A
   * strong id that begins with `zone/<zone>/` is decided in that zone. While the node is offline, `agents.team` waits
   * for two minutes, and `agents.start` of a strong kind for one. In the other modes, the mesh's validators decide for
   * every zone.
   * @defaultValue `'local'`, or `'hybrid'` with a `link`. In production, `'local'` must be given
   */
  readonly mode?: 'local' | 'cluster' | 'hybrid';
  /**
   * Makes this node a *site*: a mesh of its own, which dials a hub and may do there only what it was granted. Pass the
   * line that `quorate invite` or `links.invite` has made, at every start. See docs/guide/sites.md.
   *
   * The site is the home that the invitation names. In `hybrid` mode, that is also the node's zone and default name,
   * and the node opens no port unless it has `listen` or `neighbours`. In `cluster` mode, the site has locks and kinds of its own besides.
   * @defaultValue the value of `QUORATE_LINK`, except with `mode: 'local'`. Pass `false` to ignore that variable
   */
  readonly link?:
    | string
    | false
    | undefined
    | {
        /**
         * The line of the invitation, or of an enrolment key.
         * @defaultValue the value of `QUORATE_LINK`
         */
        readonly invitation?: string | undefined;
        /**
         * The name under which this device enrols with an enrolment key. It stays with the data, and `mesh.links.site` has it.
         * @defaultValue `QUORATE_SITE`, or `home`, or the name that the data has. A new device takes the key's prefix, its host name and ten random characters
         */
        readonly name?: string | undefined;
        /**
         * What the hub may do here, written like the grant of a client.
         * @defaultValue nothing in `cluster` mode. A device opens the agents of its home, except their `serverOnly` methods
         */
        readonly offer?: Omit<AccessGrant, 'subject'> | undefined;
        /**
         * Connects this device to the other sites of its crew that it can reach, so that they work together without the
         * hub. It opens a port, which serves only members of the crew. It needs `mode: 'hybrid'`.
         * @defaultValue the value of `QUORATE_NEIGHBOURS`, which is `true` or `addresses` with commas. Without either, the
         * device opens no port, and its messages for the crew go through the hub
         */
        readonly neighbours?:
          | boolean
          | undefined
          | {
              /**
               * The addresses to listen on.
               * @defaultValue `['0.0.0.0:4712']`, or any free port if that one is in use
               */
              readonly listen?: readonly string[] | undefined;
              /**
               * Addresses of neighbours, such as `['192.168.1.20']`, for a network that blocks multicast. One that answers
               * is enough, because it tells of the others.
               * @defaultValue none
               */
              readonly addresses?: readonly string[] | undefined;
              /**
               * Announces this device and finds others by mDNS.
               * @defaultValue `true`
               */
              readonly multicast?: boolean | undefined;
            };
        /**
         * Lets this device check tokens without the site's other devices, also after a restart. Its pages then go on
         * reading mirrors. It knows only the revocations that have reached it, so one that is cut off accepts a token
         * that the others revoke meanwhile. Granting a token still needs a quorum. It needs `mode: 'hybrid'`.
         * @defaultValue `false`: after 30 s without a quorum of the site's validators, the device accepts no token
         */
        readonly checkTokensAlone?: boolean | undefined;
        /**
         * An HTTP proxy through which to dial the hub, such as `http://user:password@proxy.example:3128`. It must allow
         * `CONNECT`, and resolves the hub's name. `HTTPS_PROXY` is not read. See docs/operations/networking.md.
         * @defaultValue the value of `QUORATE_LINK_PROXY`. Pass `false` to ignore that variable
         */
        readonly proxy?: string | false | undefined;
        /**
         * The silence after which the link is pinged, from 1 s to 1 h. Lower it for a proxy that cuts idle connections,
         * and raise it on a metered line. The hub follows it.
         * @defaultValue the hub's `acceptLinks.pingMs`, or else 25,000
         */
        readonly pingMs?: number | undefined;
        /**
         * How long either side waits for the answer to a ping before it closes the connection, from 1 s to 5 min.
         * @defaultValue the hub's `acceptLinks.pingTimeoutMs`, or else 10,000
         */
        readonly pingTimeoutMs?: number | undefined;
      };
  /**
   * Makes this node a *hub*, which invited sites dial at these addresses, such as `['0.0.0.0:4710']`. That port serves
   * only links, so it may face the internet. It needs `mode: 'cluster'`.
   */
  readonly acceptLinks?:
    | readonly string[]
    | undefined
    | {
        /** The addresses to listen on. With a path, as in `ws://0.0.0.0:4711/links`, other paths take no sites. */
        readonly listen: readonly string[];
        /**
         * The addresses that sites dial, such as the DNS name of a load balancer, or `wss://example.com/links`.
         * @defaultValue those of `listen`
         */
        readonly announce?: readonly string[];
        /**
         * The `link.pingMs` of sites that set none. Keep it below the idle timeout of your load balancer.
         * @defaultValue 25,000
         */
        readonly pingMs?: number | undefined;
        /**
         * The `link.pingTimeoutMs` of sites that set none.
         * @defaultValue 10,000
         */
        readonly pingTimeoutMs?: number | undefined;
      };
  /**
   * The name of the mesh: 1 to 64 characters of `a-z A-Z 0-9 . _ -`. Nodes of different meshes never join each other.
   *
   * Without a name, the mesh and its data belong to the first project that uses them on this machine, and any other
   * project is refused. A project is known by the name in its `package.json` or `pyproject.toml`, or else by its folder.
   * @defaultValue `'default'`
   */
  readonly mesh?: string;
  /**
   * The name of this node in errors, logs and commands: 1 to 64 characters of `a-z A-Z 0-9 . _ -`. It is only for
   * display and need not be unique. If two nodes have the same name, commands append the end of their ids.
   * @defaultValue the host name and a number, such as `laptop-2`. With a data directory, it is the same at each start
   */
  readonly name?: string;
  /**
   * The location of this node, such as `eu-west-1a`. Its agents inherit it. Calls by criteria prefer an agent on this
   * node, then one in this zone, then the nearest. Zones do not change which nodes monitor each other.
   * @defaultValue `'default'`, or the node's `home`, or the host name in `hybrid` mode
   */
  readonly zone?: string;
  /**
   * The region or shard that this node belongs to: 1 to 64 characters of `a-z A-Z 0-9 . _ -`. The nodes of a home have
   * up to three validators of their own, and run the agents that live there. They remain members of the whole mesh.
   * The home's validators also decide `scope: 'home'`.
   * @defaultValue none. In `hybrid` mode, the home is always the zone
   */
  readonly home?: string;
  /**
   * Lets this node go on checking and granting tokens for a week while the root is out of reach, also after a restart.
   * Its home then stores a copy of the mesh's public keys, revocations and bans, once any kind has a `home`.
   *
   * In return, `revoke`, `ban` and `rotateSigningKey` resolve only when that home has the change. While it is absent,
   * they take effect everywhere else, and reject with `NO_QUORUM` and `data.absent`. That lasts until nine days after
   * the home's last node with this option, or until it is forgotten.
   * @defaultValue `false`: after 30 s without the root, the node accepts only the tokens that its home has signed
   */
  readonly mirrorAccess?: boolean;
  /**
   * The version of your application, such as `v42` or the hash of a commit: 1 to 64 characters of
   * `a-z A-Z 0-9 . _ - + @ : /`. It labels this node, and the runs that its code works on.
   * @defaultValue the value of `QUORATE_RELEASE`
   */
  readonly release?: string | undefined;
  /** Labels that describe the purpose of this node, such as `gpu`. All members can see them. */
  readonly roles?: readonly string[];
  /** The free resources of this node, such as `{ cpu: 8, memoryMB: 4096 }`. All members can see them. */
  readonly capacity?: Readonly<Record<string, number>>;
  /**
   * Measures `capacity.cpu` (the idle fraction of this machine's processors, 0 to 1) and `capacity.memoryMB` (free
   * memory) continuously. The node publishes them when they change by a tenth, at most every 5 s.
   * @defaultValue `false`
   */
  readonly measureCapacity?: boolean;
  /**
   * The directory for the node's key, its copy of the shared state, and its validator's data. It is created if it is
   * missing. Only one process can use it at a time. With `discover: false` and no `dataDir`, the node has a new
   * identity at each start. Processes that run together on a machine share the first one's validator. A new directory
   * with nobody to join starts empty.
   *
   * In production, a node that has nobody to join refuses a directory in memory or on its container's own disk. It
   * also refuses to start empty beside an archive that has its mesh. `QUORATE_THROWAWAY=true` allows both.
   * @defaultValue a directory under `QUORATE_STATE_DIR`, which `discover` chooses
   */
  readonly dataDir?: string;
  /**
   * Backs the mesh up continuously to `s3://bucket/prefix` or a folder, and moves unused large values there. Give the
   * same archive to every node that may be a validator. It does not work in `local` mode or in a browser. See
   * docs/operations/backups.md. Two meshes may share one archive.
   * @defaultValue the value of `QUORATE_ARCHIVE`. Pass `false` to ignore that variable
   */
  readonly archive?:
    | string
    | false
    | undefined
    | {
        /**
         * The bucket, as `s3://bucket/prefix`, or a folder outside the data directory.
         * @defaultValue the value of `QUORATE_ARCHIVE`
         */
        readonly url?: string;
        /**
         * Where this node's `home`, or its zone in `hybrid` mode, is backed up, so that a region's data stays in its own
         * bucket. Give the same to all nodes of that home. `url` is then only for the root, and may be left out.
         * @defaultValue `url`
         */
        readonly homeUrl?: string;
        /**
         * How far back a restore can go, in milliseconds. It must be at least a minute.
         * @defaultValue `604800000` (7 days)
         */
        readonly keepMs?: number;
        /**
         * How long an unused large value stays on the validators' disks, in milliseconds. `Infinity` keeps it there.
         * @defaultValue `3600000` (1 hour)
         */
        readonly coldAfterMs?: number;
        /**
         * For a mesh in one container that has no lasting disk. An empty node asks the running one to hand over, through
         * the store, or restores by itself if that is gone. `createMesh` resolves when it has the mesh. The node confirms
         * nothing once the store has been out of reach for about ten seconds. See docs/operations/containers.md.
         * @defaultValue `false`
         */
        readonly takeOver?: boolean;
      };
  /**
   * Encrypts the data directory and the archive. Create a key with `quorate keygen --encryption`, and give it to every
   * node that may be a validator. To change the key, pass a list with the new one first. It does not work in a browser.
   *
   * A key is 32 random bytes in base64 or hexadecimal, never a password. Nodes need the same key if they share an
   * archive or a machine's validator.
   * @defaultValue the value of `QUORATE_ENCRYPTION_KEY`, or the file that `QUORATE_ENCRYPTION_KEY_FILE` names
   */
  readonly encryptionKey?: string | readonly string[] | undefined;
  /**
   * The addresses to listen on. Use `['0.0.0.0:4700']` to accept connections from other machines, and
   * `ws://127.0.0.1:4701` for WebSockets. Every address in the options may also be a libp2p multiaddr.
   * @defaultValue `['/ip4/127.0.0.1/tcp/0']`, a free port that only this machine can reach. A hybrid node with a `link` has none
   */
  readonly listen?: readonly string[];
  /** Addresses to advertise in place of the listen addresses, for example behind a NAT. */
  readonly announce?: readonly string[];
  /**
   * Relays connections to members that cannot be dialled, such as those behind a NAT or in a browser. Relayed
   * connections are encrypted end to end, so this node cannot read them.
   * @defaultValue `true`
   */
  readonly relay?: boolean;
  /**
   * Addresses of members through which to join. One reachable member is enough. Unreachable addresses are retried for
   * as long as the node runs.
   */
  readonly bootstrap?: readonly string[];
  /**
   * Finds the other nodes of the mesh on this machine. Nodes with the same user and `mesh`, and without `bootstrap`,
   * join each other. They keep their identities in the user's state directory (`QUORATE_STATE_DIR`) unless `dataDir` is
   * set. One of them runs a validator, whose log persists after they all stop.
   *
   * If false, the node joins only through `bootstrap` and does not become a validator automatically. It stores nothing
   * unless it has a `dataDir`. An empty `QUORATE_STATE_DIR` turns discovery off for every program.
   * @defaultValue `true`
   */
  readonly discover?: boolean;
  /**
   * A secret of 64 hex digits that all members share. Create one with `quorate keygen --network`.
   *
   * A node needs this or `allow` if strangers could reach it: if it listens on or announces an address beyond loopback,
   * a WebSocket or a relay, or has `libp2p.peerDiscovery`. With `false`, anybody who reaches the node can join the mesh.
   * @defaultValue the value of `QUORATE_NETWORK_KEY`
   */
  readonly networkKey?: string | false | undefined;
  /**
   * The ids of the nodes that may be members. Other nodes are rejected. Give all nodes the same list, and also set
   * `coordination.validators`.
   * @defaultValue any node that can connect
   */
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
  /** Timeouts and limits for calls to agents. */
  readonly calls?: {
    /**
     * The timeout of a call in milliseconds, if neither the call nor the agent sets one. Lower it to notice hanging
     * agents sooner. Calls to a dead node fail within seconds in any case.
     * @defaultValue `60000`, which suits language models
     */
    readonly timeoutMs?: number;
    /**
     * The fraction of calls that may be retries.
     * @defaultValue `0.1`, which covers a lost node but prevents retry storms
     */
    readonly retryBudget?: number;
    /**
     * How many calls one agent handles at a time. Lower it if handlers are CPU-bound, and raise it if they mostly wait.
     * `mesh.setAgentLimits` sets it for one agent.
     * @defaultValue `64`
     */
    readonly concurrency?: number;
    /**
     * How many calls may wait for one agent. Further calls fail with `REJECTED` (`mailbox-full`). Adding agents usually
     * helps more than raising this.
     * @defaultValue `1024`
     */
    readonly mailboxSize?: number;
    /**
     * The largest encoded message, reply or stream item between nodes. To save memory, lower it on all nodes.
     * @defaultValue 64 MiB
     */
    readonly maxMessageBytes?: number;
  };
  /**
   * How nodes join and leave. The failure detector itself needs no tuning. It raises false alarms only when the event
   * loop is blocked, so run heavy computation in worker threads.
   */
  readonly membership?: {
    /**
     * How many members may falsely report others as unreachable. A member counts as unreachable only when `liars + 1`
     * observers agree. Use the same value on all nodes.
     * @defaultValue `1`
     */
    readonly liars?: number;
    /**
     * How long a member stays `unreachable` before it is `removed`, in milliseconds. Raise it if your restarts take
     * longer and your program acts on `removed`.
     * @defaultValue `30000`
     */
    readonly removeAfterMs?: number;
    /**
     * How long `createMesh` waits for a member in `bootstrap` before it continues alone, in milliseconds.
     * @defaultValue `10000`, or 0 in `hybrid` mode
     */
    readonly joinTimeoutMs?: number;
  };
  /** How many agents and nodes the registry holds. */
  readonly registry?: {
    /**
     * How many agents one node may have. Durable agents count only while they are awake.
     * @defaultValue `10000`
     */
    readonly maxAgentsPerNode?: number;
    /**
     * How many nodes this node keeps track of, including itself. Nodes that have left make room for new ones. Use the
     * same value on all nodes.
     * @defaultValue `1024`
     */
    readonly maxNodes?: number;
  };
  /**
   * Configures the validators, which are the nodes that store the mesh's state and agree on each change. By default,
   * each machine offers one. See docs/operations/validators.md.
   */
  readonly coordination?: CoordinationOptions;
  /**
   * Receives log messages. Pass an object with `debug`, `info`, `warn` and `error` methods, such as `console` or a pino
   * logger.
   * @defaultValue warnings and errors go to stderr
   */
  readonly logger?: Logger;
  /**
   * The lowest level to log, for the whole node or for each part: `{ membership: 'debug', rest: 'warn' }`. The `part`
   * field of each message names its source: `node`, `network`, `membership`, `replication`, `registry`, `messaging`,
   * `coordination` (which includes tasks and workflows), `agents`, `variables`, `infrastructure` or `documents`.
   * @defaultValue `'debug'` if you pass a `logger`. Otherwise only warnings and errors are logged
   */
  readonly logLevel?: LogLevels;
  /**
   * Where traces and metrics go. Pass the `api` of `import * as api from '@opentelemetry/api'`, or `false` to turn
   * telemetry off. In a browser, you must pass it to get any.
   * @defaultValue the OpenTelemetry SDK of this process, if one was started before the mesh
   */
  readonly telemetry?: OpenTelemetryApi | false;
  /**
   * Cancels the start: `createMesh` rejects with the signal's reason and releases all resources. It has no effect once
   * the mesh has started. Use `stop` then.
   */
  readonly signal?: AbortSignal;
  /**
   * The time in which `stop` ends, from 5,000 milliseconds. Set it to the time that your platform allows after SIGTERM.
   * Three seconds before it, the node gives up running work, which goes on elsewhere or at the next start, as after a
   * crash. Only an archive that lacks confirmed changes keeps the node longer.
   * @defaultValue no limit: a stop with long calls can take about a minute
   */
  readonly stopWithinMs?: number;
  /**
   * Returns the running node that this process has started with `reuse` and the same `mesh`, `name` and `dataDir`, if
   * there is one. Use it in a module that `next dev` or Vite reloads after each edit. It also works across two copies
   * of Quorate.
   *
   * The node keeps its first options, and a warning names those that have changed. Functions, `logger`, `metadata` and
   * `telemetry` are not compared. `stop` ends the node for all its users, and the next call starts a new one.
   * @defaultValue `false`
   */
  readonly reuse?: boolean;
}

/**
 * Configures the validators: the nodes that decide on locks, elections, votes and exclusive names. By default each
 * machine offers one validator (see `promoteUpTo`), and the other nodes send their requests to the validators.
 */
export interface CoordinationOptions {
  /**
   * The node ids of the initial validators, which create this mesh together. Give the same list to each of them.
   * `'self'` stands for this node, and `ensureNodeKey` of `quorate/admin` returns the id for a data directory.
   *
   * On a node that is not in the list, this option pins the founders, so that a peer cannot substitute others.
   */
  readonly validators?: readonly (NodeId | 'self')[];
  /**
   * How many malicious validators the group tolerates. The group needs at least 3f + 1 validators. With 0, it tolerates
   * only crashes and a majority decides, as in Raft.
   * @defaultValue the most that n validators can tolerate, ⌊(n − 1) / 3⌋
   */
  readonly f?: number;
  /**
   * The id of the only group of validators to accept: 64 hex digits, which `quorate validators` prints. A node with
   * this option never gives way to a second group, and stays ready.
   * @defaultValue the group that other members report
   */
  readonly group?: string;
  /**
   * With `group`: an anchor of that group, which `quorate validators` prints. A new node then reads only the changes of
   * validators since that anchor, and no earlier validator can mislead it.
   * @defaultValue the node reads all changes since the founders, at its first start
   */
  readonly anchor?: string;
  /**
   * When a node that finds no validators creates a new mesh, if `bootstrap` names other hosts.
   * - `majority`: Once a majority of the listed hosts has confirmed that it knows no validators either.
   * - `now`: At once. Use it for one start only, because with an empty disk this node would create a second group.
   * @defaultValue `'majority'`
   */
  readonly found?: 'majority' | 'now';
  /**
   * Whether a validator on this node writes its votes to disk before it sends them. That needs a directory: `dataDir`,
   * or the one that `discover` chooses.
   *
   * If false, the votes are kept only in memory, and a restarted process is rejected if it returns as the same
   * validator. Without a `dataDir`, such a node stores nothing, and does not look for others on this machine.
   * @defaultValue `true`
   */
  readonly durable?: boolean;
  /**
   * The timeout of an operation that sets none, in milliseconds.
   * @defaultValue `10000`
   */
  readonly timeoutMs?: number;
  /**
   * How this validator approves changes to the set of validators.
   * - `vote`: The operator of each validator votes for the change (`coordination.validators.add`).
   * - `trust`: This validator approves every change that another validator has voted for. Use it only if one owner
   *   runs all validators. Of different changes that are asked for within five seconds, it may approve only one.
   * @defaultValue `'vote'` if you list the validators, and otherwise `'trust'`
   */
  readonly changes?: 'vote' | 'trust';
  /**
   * Members become validators automatically until there are this many. Candidates are members with the role `validator`
   * that have run for a while. They also replace validators that are permanently gone. This needs `changes: 'trust'` on
   * all validators, and members that trust each other. With 1, only the machine that created the mesh decides. In
   * `hybrid` mode, the number applies to the zone. There are fewer if more would let the outage of one zone or home
   * stop the group.
   * @defaultValue 4, one for each machine, or 3 in `hybrid` mode. It is 0 (off) if you list the validators
   */
  readonly promoteUpTo?: number;
  /**
   * The seats that a group keeps when its machines stop. With three, two machines must run for anything to be decided.
   *
   * With 1 on every node, machines that stop in turn leave all to the last one, which goes on alone, and has the only
   * copy. Servers whose `bootstrap` names several hosts keep three seats of the root in any case. With 3 or more, machines
   * get seats even if they come and go, and health warns while there are fewer.
   *
   * It applies to the node's home and to the root, as far as each may grow (`promoteUpTo`). Of validators that disagree,
   * the highest number holds while its node runs, and health warns. An operator can still remove a validator.
   * @defaultValue 3, once the group has had three seats
   */
  readonly keepAtLeast?: number;
  /**
   * The node ids of the validators of this node's `home`, or of its zone in `hybrid` mode. Give the same list to each
   * node there. A majority decides. `'self'` stands for this node.
   * @defaultValue the first node there, and later up to two other long-running nodes
   */
  readonly zoneValidators?: readonly (NodeId | 'self')[];
  /** Your own state machines, from `defineStateMachine`. Give the same list to every validator. */
  readonly machines?: readonly DefinedStateMachine[];
  /**
   * How many bytes of tasks, workflow runs, maps and saved states the mesh may keep; at least 1 MiB. Give the same
   * number to every node that may be a validator. Work that has already started may use up to 150 % of the quota, and
   * the files on disk can take twice that.
   *
   * Values that have moved to the archive count too. The default quota grows with them, but one that you set does not.
   * @defaultValue a third of the free disk space, adjusted as that changes. Without a disk, an eighth of the memory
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
