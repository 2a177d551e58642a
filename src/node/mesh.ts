/** Starts a `Mesh`. It exposes only the interfaces defined in `protocols/` and `agents/`. */

import type { Agents } from '../agents/api/agents.ts';
import type { Access } from '../base/access/access-control.ts';
import { currentCommit } from '../base/commit.ts';
import { isQuorateError, QuorateError } from '../base/errors.ts';
import type { NodeId } from '../base/identity/node-id.ts';
import type { RunForPeer } from '../base/links/operations.ts';
import { controlLoad } from '../base/load/load-control.ts';
import type { NodeHealth } from '../base/reporting/finding.ts';
import type { Logger } from '../base/reporting/log.ts';
import { pooledRng, realClock } from '../base/runtime/clock.ts';
import { withBulkShare } from '../base/runtime/slices.ts';
import { untilAborted } from '../base/runtime/waiting.ts';
import { runtimeProblem } from '../base/runtimes.ts';
import type { AgentId, Value } from '../base/value.ts';
import { version } from '../base/version.ts';
import type { Criteria } from '../crdt/registry/criteria.ts';
import type { FeatureMesh, FeatureSchedules } from '../features/api.ts';
import { withOwnName } from '../features/options.ts';
import type { MeshLibp2p } from '../p2p/libp2p-options.ts';
import type { Coordination } from '../protocols/coordination/coordination.ts';
import type { Documents } from '../protocols/documents/documents.ts';
import type { Infrastructure } from '../protocols/infrastructure/infrastructure.ts';
import type { Members } from '../protocols/membership/membership.ts';
import type { AgentLimits } from '../protocols/messaging/limits.ts';
import type { Messaging } from '../protocols/messaging/messaging.ts';
import type { AgentRef } from '../protocols/messaging/ref.ts';
import type { Registry } from '../protocols/registry/registry.ts';
import type { Variables } from '../protocols/variables/variables.ts';
import type { OperationsLog } from '../work/operations-log/operations-log.ts';
import type { Schedules } from '../work/schedules/schedules.ts';
import type { Streams } from '../work/streams/streams.ts';
import type { Workflows } from '../work/workflows/workflows.ts';
import { assemble } from './assemble.ts';
import type { MeshHomes } from './health/mesh-homes.ts';
import type { MeshStatus } from './health/status.ts';
import { localPlatform } from './modes/local.ts';
import type { SecondNode } from './neighbours/standby-validator.ts';
import { type Environment, Node } from './node.ts';
import type { MeshOptions } from './options.ts';
import type { Assembly, MeshEvents, MeshParts } from './parts.ts';
import { resolveOptions } from './resolve-options.ts';
import type { ResolvedOptions } from './resolved-options.ts';
import { reused } from './reuse.ts';
import { openTelemetry } from './telemetry/open-telemetry.ts';

export type { MeshEvents } from './parts.ts';

/** A node of a mesh. It runs from `createMesh` until `stop`, and keeps the process alive during that time. */
export interface Mesh<Custom = Record<string, Value>, Services = Record<string, unknown>>
  extends Messaging,
    FeatureMesh,
    AsyncDisposable {
  readonly id: NodeId;
  readonly registry: Registry<Custom>;
  readonly membership: Members;
  /**
   * Operations on which the whole mesh must agree: locks, elections, barriers, votes, auctions, shared counters and
   * maps, and your own state machines.
   *
   * @example
   * await using lock = await mesh.coordination.lock('reports/today');
   */
  readonly coordination: Coordination;
  /**
   * Agents that the mesh keeps running, even when the process that runs them ends.
   *
   * @example
   * mesh.agents.define('researcher', ({ id, state }) => new Researcher(id, state));
   * const ada = await mesh.agents.start('researcher', { id: 'ada' });
   */
  readonly agents: Agents;
  /**
   * The sites, regions and shards in which agents live, each with its validators, storage, hosts and problems.
   *
   * @example
   * const away = mesh.homes.list().filter(({ state }) => state !== 'up');
   */
  readonly homes: MeshHomes;
  /**
   * Multi-step jobs that continue in another process if the process that runs them ends.
   *
   * @example
   * const release = mesh.workflows.define('release', async (flow, tag: string) => flow.step('build', () => build(tag)));
   * console.log(await (await release.start('v2.0.0')).result());
   */
  readonly workflows: Workflows;
  /**
   * Starts a workflow, adds a task or calls an agent at certain times: once for each tick in the whole mesh.
   *
   * @example
   * await mesh.schedules.set('digest', { cron: '0 8 * * 1-5', timeZone: 'Europe/Berlin', workflow: 'digest' });
   */
  readonly schedules: Schedules & FeatureSchedules;
  /**
   * Durable streams and topics, which any node reads from an offset, live.
   *
   * @example
   * await mesh.streams.get<string>('answers/7').pipeFrom(tokens);
   */
  readonly streams: Streams;
  /**
   * Tokens for clients: pages and programs that are not members, and may do only what they were granted.
   *
   * @example
   * const token = await mesh.access.grant({ subject: 'ada', agents: ['chat/ada'] });
   */
  readonly access: Access;
  /**
   * Who has cancelled, deleted, paused, imported or banned what, and why.
   *
   * @example
   * for await (const { by, verb, reason } of mesh.operationsLog.list({ target: 'order/7' })) console.log(by, verb, reason);
   */
  readonly operationsLog: OperationsLog;
  /**
   * Yjs documents that agents, devices and pages edit together, also offline.
   *
   * @example
   * await using plan = await mesh.documents.open('plan');
   * plan.getText('body').insert(0, 'Ship on Friday');
   */
  readonly documents: Documents;
  /**
   * Shares settings among nodes, such as a temperature, a batch size or a model. Each node may contribute a value.
   *
   * @example
   * const temperature = mesh.variables.float('temperature', { min: 0, max: 2, default: 0.7 });
   */
  readonly variables: Variables;
  /**
   * Circuit breakers, rate limits and monitors, for the whole mesh or for this node only.
   *
   * @example
   * mesh.infrastructure.circuitBreaker({ agent: 'inference', failureThreshold: 5, fallbackAgents: ['backup'] });
   */
  readonly infrastructure: Infrastructure;
  /**
   * The running libp2p node, for your own protocols and the services of the option `libp2p`. Only peers that pass
   * `networkKey` and `allow` reach them. The mesh starts and stops the node. Throws `INVALID_OPTIONS` in `local` mode
   * and in a simulation, which have none.
   *
   * @example
   * await mesh.libp2p.handle('/clock/1.0.0', (stream) => {
   *   stream.send(new TextEncoder().encode(new Date().toISOString()));
   *   return stream.close();
   * });
   */
  readonly libp2p: MeshLibp2p<Services>;
  /**
   * Returns an object with the typed methods of an agent.
   *
   * @example
   * const counter = mesh.ref<typeof counterHandler>('counter');
   * const words = await counter.count('to be or not to be');
   */
  ref<Api>(target: AgentId | Criteria): AgentRef<Api>;
  /**
   * Sets limits for one agent of this process. With `concurrency: 1`, the agent handles one message at a time. You may
   * call this before the agent is registered. The limits are removed when its registration ends. Throws
   * `INVALID_ARGUMENT`.
   */
  setAgentLimits(agent: AgentId, limits: AgentLimits): void;
  /** Returns a snapshot of this node. Its cost grows with the number of members and feeds. */
  status(): MeshStatus;
  /**
   * Returns whether this node is alive and ready for work, with the reason and advice for each problem. After the first
   * call, the node checks itself once a second and reports its findings through the `health` event.
   *
   * @example
   * app.get('/readyz', (_, response) => response.sendStatus(mesh.health().ready ? 200 : 503));
   */
  health(): NodeHealth;
  /**
   * Calls `listener` for each event of that type, until you call the returned function. Throws `INVALID_ARGUMENT` for
   * an unknown type.
   */
  on<K extends keyof MeshEvents>(type: K, listener: (event: MeshEvents[K]) => void): () => void;
  /**
   * Moves the agents of `mesh.agents` and their state from this node to other nodes, as `stop` does. Calls wait during
   * the move, and none is lost. Resolves when the agents are running on their new nodes. An agent that no other node
   * can run waits until one can. The node stays in the mesh, and gets no new agents until it restarts. Calls that it
   * only relays for other nodes are not protected.
   */
  drain(): Promise<void>;
  /**
   * Leaves the mesh. The node first gives running tasks and workflow steps 40 s, and moves its agents as `drain` does.
   * It then rejects new calls, and waits up to 5 s for running calls. Finally it notifies the other members and closes
   * its parts in reverse order.
   *
   * With an archive, it waits up to 5 s for its changes to get
   * there, so a script should call it before it exits. It logs an error if some did not, which the event `stopped` has as
   * `unarchived`. With `archive.takeOver` it waits up to 30 s, and rejects with that error: `ARCHIVE_UNAVAILABLE`.
   *
   * Idempotent. Resolves when everything is closed.
   */
  stop(): Promise<void>;
}

/** Loads the operations that cross links, for a node's first such request. */
export type LoadOperations = (mesh: Mesh) => Promise<RunForPeer>;

/** Does the work of `createMesh`. It calls `onAlone` for a node that has looked for others on this machine in vain. */
export async function startOnMachine<Custom, Services>(
  options: MeshOptions<Custom, Services>,
  operations: LoadOperations,
  onAlone: (status: MeshStatus, logger: Logger) => Promise<void>,
): Promise<Mesh<Custom, Services>> {
  const problem = runtimeProblem();
  if (problem !== undefined) throw new QuorateError('WRONG_VERSION', problem, { node: process.versions.node });
  let resolved: ResolvedOptions<Custom>;
  try {
    resolved = resolveOptions(options, process.env);
  } catch (error) {
    // One error names all wrong options, and the parser of addresses comes with the network.
    if (isQuorateError(error, 'INVALID_OPTIONS') && options?.mode !== undefined)
      (await import('./neighbours/on-machine.ts')).checkAddresses(options, error.data['fields'] as object);
    throw error;
  }
  const start = async (): Promise<Mesh<Custom, Services>> => {
    const named = resolved.link?.naming ? resolveOptions(options, await withOwnName(resolved, process.env)) : resolved;
    const mesh = await startNode(named, thisMachine(operations));
    // With `takeOver`, each container founds a group of its own.
    if (named.mode === 'cluster' && named.bootstrap.length === 0 && named.archive?.takeOver !== true) {
      const status = mesh.status();
      if (status.discoverable && status.peers.length === 0) await onAlone(status, named.logger);
    }
    return mesh as Mesh<Custom, Services>;
  };
  return resolved.reuse ? reused(resolved as ResolvedOptions<unknown>, start) : start();
}

/** Starts a node with options returned by `resolveOptions`. */
export async function startNode<Custom>(
  options: ResolvedOptions<Custom>,
  environment = thisMachine(undefined),
): Promise<Mesh<Custom>> {
  const mesh = new Node(options, environment);
  await mesh.start();
  return mesh;
}

const thisMachine = (operations: LoadOperations | undefined): Environment => ({
  get clock() {
    return withBulkShare(realClock);
  },
  get rng() {
    return pooledRng();
  },
  commit: currentCommit,
  controlLoad,
  telemetry: (options) => openTelemetry(options, version),
  operations,
  assemble: (assembly) => assembleHere(assembly, (options) => startStandby(options, thisMachine(operations))),
});

async function assembleHere<Custom>(
  assembly: Assembly<Custom>,
  standby: (options: ResolvedOptions) => Promise<SecondNode>,
): Promise<MeshParts<Custom>> {
  const { mode, signal } = assembly.options;
  if (mode === 'local') return assemble(assembly, localPlatform(assembly));
  // Loaded lazily, because a single-process mesh does not need libp2p.
  const { assembleOnMachine } = await untilAborted(import('./neighbours/on-machine.ts'), signal);
  const takeOver = async (dataDir: string): Promise<void> =>
    (await import('./backup/take-over.ts')).takeOver(assembly, dataDir);
  return assembleOnMachine(assembly, standby, assembly.options.archive?.takeOver === true ? takeOver : undefined);
}

/** Starts the machine's validator for a process that has left it. */
async function startStandby(options: ResolvedOptions, environment: Environment): Promise<SecondNode> {
  const node = new Node(options, environment);
  await node.start();
  const ended = new Promise<QuorateError | undefined>((resolve) => {
    for (const event of ['stopped', 'validatorFailed'] as const) node.on(event, ({ error }) => resolve(error));
  });
  const stuckWork = () =>
    node
      .health()
      .findings.filter(({ check }) =>
        ['runs', 'halted', 'tasks', 'messages', 'alarms', 'deadlocks', 'chains'].includes(check),
      );
  return { ended, stuckWork, stepDown: () => node.stepDown(), stop: () => node.stop() };
}
