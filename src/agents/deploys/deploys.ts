/** What a node does with dry runs: it resumes stuck calls, checks code against open runs, and answers `doctor`. */

import * as v from 'valibot';
import { ignoring } from '../../base/catching.ts';
import { decodePayload, encodePayload } from '../../base/encoding/payload.ts';
import { isQuorateError } from '../../base/errors.ts';
import type { DeployControl, ParkedCalls } from '../../base/forwarding.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import { Deadline } from '../../base/runtime/waiting.ts';
import type { AgentId } from '../../base/value.ts';
import type { LocalMessaging } from '../../protocols/messaging/local.ts';
import type { LocalRegistry } from '../../protocols/registry/local-registry.ts';
import type { CommandClient, Sent, StateReader } from '../../protocols/store/store.ts';
import type { Audit, Replayer } from '../../work/workflows/dry-run.ts';
import { Rescue } from '../../work/workflows/rescue.ts';
import type { WorkflowWorker } from '../../work/workflows/workflow-worker.ts';
import type { AgentFeatures } from '../context.ts';
import type { SleepingKinds } from '../sleep/kinds.ts';
import { AgentReplayer, type KindCode } from './agent-replayer.ts';
import { type CheckParts, check } from './check.ts';
import type { DeployCheckOptions, DeployProblem, DeployReport } from './report.ts';

interface DeploysParts {
  /** The worker of the node's workflows, and that of its durable calls. */
  readonly workers: readonly [workflows: WorkflowWorker, calls: WorkflowWorker];
  readonly features: AgentFeatures;
  readonly kinds: SleepingKinds;
  readonly registry: Pick<LocalRegistry, 'serve'>;
  readonly messaging: Pick<LocalMessaging, 'callAt'>;
  /** Wakes an agent on this node, or moves it here. */
  readonly take: (agent: AgentId) => Promise<void>;
}

const serviceId = 'quorate\tdeploys';
/** A host replays parked calls for this long, the newest first. Milliseconds. */
const parkedMs = 3_000;
const maxParkedProblems = 100;
const maxQueryBytes = 1 << 20;

const problemSchema = v.object({ id: v.string(), name: v.string(), message: v.string() });
const parkedSchema = v.object({ runs: v.number(), isWhole: v.boolean(), problems: v.array(problemSchema) });
type Parked = v.InferOutput<typeof parkedSchema>;

export class Deploys implements DeployControl {
  /** The node only collects the code that it is given, for a check. It runs none of it. */
  isCollecting = false;
  readonly #parts: DeploysParts;
  readonly #code: CheckParts;
  readonly #rescue: Rescue;
  #replayingParked: Promise<Parked> | undefined;

  constructor(parts: DeploysParts) {
    const [{ store, replayer: workflows }] = parts.workers;
    const agents = new AgentReplayer(store, parts.features);
    this.#parts = parts;
    this.#code = { store, agents, workflows };
    this.#rescue = new Rescue(store, agents, ({ agent }) => parts.take(agent as AgentId));
    parts.registry.serve(serviceId, () => {
      this.#replayingParked ??= this.#replayParked().finally(() => {
        this.#replayingParked = undefined;
      });
      return this.#replayingParked;
    });
  }

  get #reader(): CommandClient {
    return this.#code.store.client;
  }

  get clock(): Clock {
    return this.#code.store.clock;
  }

  get hasCode(): boolean {
    return this.#code.agents.kinds.size > 0 || this.#parts.workers[0].replayer.hasCode;
  }

  /** Notes the code of a kind. Returns the function that forgets it. */
  define(kind: KindCode): () => void {
    const { name, idleMs, initialState } = kind.config;
    const { kinds } = this.#code.agents;
    if (idleMs === undefined) kinds.delete(name);
    else kinds.set(name, kind);
    if (idleMs !== undefined && initialState !== undefined && !this.isCollecting) this.#rescue.look();
    return () => void (kinds.get(name) === kind && kinds.delete(name));
  }

  stop(): void {
    this.#rescue.stop();
  }

  collect(): void {
    this.isCollecting = true;
    this.#parts.workers[0].isCollecting = true;
  }

  /** Has every call and run of this node replayed before it ends. */
  audit(auditWith: (code: Replayer, client: CommandClient) => Audit): void {
    const [workflows, calls] = this.#parts.workers;
    workflows.audit = auditWith(this.#code.workflows, this.#reader);
    calls.audit = auditWith(this.#code.agents, this.#reader);
  }

  check(reader: StateReader, options: DeployCheckOptions): Promise<DeployReport> {
    return check(this.#code, reader, options);
  }

  async query(query: Uint8Array): Promise<Uint8Array> {
    const decoded = decodePayload(query);
    return encodePayload(await this.#reader.query((decoded.ok ? decoded.value : {}) as unknown as Sent), maxQueryBytes);
  }

  load(stored: Uint8Array): Promise<Uint8Array> {
    return this.#reader.load(stored);
  }

  /** A parked call meets new code only when it wakes, perhaps weeks after the deploy. So its hosts try it now. */
  async parkedCalls(signal: AbortSignal): Promise<ParkedCalls> {
    const { kinds, messaging } = this.#parts;
    const hostsOf = (kind: string): NodeId[] => kinds.hosts.staying(kind);
    const hosts = new Set([...kinds.names()].filter((kind) => kinds.mayBeDurable(kind)).flatMap(hostsOf));
    const answers = new Map<NodeId, Parked>();
    const ask = async (node: NodeId): Promise<void> => {
      const asking = messaging.callAt(node, serviceId, undefined, { signal, timeoutMs: 3 * parkedMs });
      const answer = await asking.catch(ignoring(isQuorateError));
      if (v.is(parkedSchema, answer)) answers.set(node, answer);
    };
    await Promise.all([...hosts].map(ask));
    const all = [...answers.values()];
    const found = new Map(all.flatMap(({ problems }) => problems).map((problem) => [problem.id, problem]));
    // A call goes on if any of its hosts has code that fits.
    const isEverywhere = ({ id, name }: DeployProblem): boolean =>
      hostsOf(name.slice(0, name.lastIndexOf('.'))).every((node) => {
        const { isWhole = false, problems = [] } = answers.get(node) ?? {};
        return !isWhole || problems.some((problem) => problem.id === id);
      });
    return {
      checked: Math.max(0, ...all.map(({ runs }) => runs)),
      isWhole: all.every(({ isWhole }) => isWhole),
      silent: [...hosts].filter((node) => !answers.has(node)),
      problems: [...found.values()].filter(isEverywhere).map(({ message }) => message),
    };
  }

  async #replayParked(): Promise<Parked> {
    using enough = new Deadline(this.#code.store.clock, parkedMs);
    const parked: Parked = { runs: 0, isWhole: false, problems: [] };
    const onProblem = (problem: DeployProblem): void => {
      if (!enough.signal.aborted && parked.problems.push(problem) >= maxParkedProblems) enough.abort();
    };
    const onProgress = ({ runs }: { readonly runs: number }): void => {
      parked.runs = runs;
    };
    const options = { only: 'parked', openOnly: true, signal: enough.signal, onProblem, onProgress } as const;
    const report = await check(this.#code, this.#reader, options).catch(ignoring(() => enough.signal.aborted));
    return { ...parked, isWhole: report !== undefined };
  }
}
