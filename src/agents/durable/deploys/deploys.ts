/** What a node does with dry runs: it resumes stuck calls, checks code against open runs, and answers `doctor`. */

import * as v from 'valibot';
import { ignoring } from '../../../base/catching.ts';
import { decodePayload, encodePayload } from '../../../base/encoding/codec.ts';
import { isQuorateError, QuorateError } from '../../../base/errors.ts';
import type { DeployControl, OpenInClient, ParkedCalls } from '../../../base/forwarding.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import { Deadline } from '../../../base/runtime/waiting.ts';
import type { AgentId } from '../../../base/value.ts';
import type { LocalMessaging } from '../../../protocols/messaging/local.ts';
import type { LocalRegistry } from '../../../protocols/registry/local-registry.ts';
import { isRetryable, type Sent, type StateReader } from '../../../protocols/store/store.ts';
import { type Home, type Homes, PerHome, servedBy } from '../../../work/homes/homes.ts';
import { rootName } from '../../../work/homes/names.ts';
import { type Audit, type OpenRun, type Replayer, readerOf } from '../../../work/workflows/worker/dry-run.ts';
import { Rescue } from '../../../work/workflows/worker/rescue.ts';
import type { WorkflowWorker } from '../../../work/workflows/worker/workflow-worker.ts';
import type { Definition } from '../definition/definition.ts';
import type { SleepingKinds } from '../sleep/kinds.ts';
import { AgentReplayer, type AgentReplayerParts } from './agent-replayer.ts';
import { type CheckParts, check, takingAnyHome } from './check.ts';
import type { DeployCheckOptions, DeployProblem, DeployReport } from './report.ts';

interface DeploysParts extends Pick<AgentReplayerParts, 'features' | 'agents'> {
  /** The worker of the node's workflows, and that of its durable calls. */
  readonly workers: readonly [workflows: WorkflowWorker, calls: WorkflowWorker];
  readonly homes: Homes;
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
/** A host answers for the root, and for its own home. */
const answerSchema = v.object({ ...parkedSchema.entries, own: v.optional(v.tuple([v.string(), parkedSchema])) });
type Answer = v.InferOutput<typeof answerSchema>;

export class Deploys implements DeployControl {
  /** The node only collects the code that it is given, for a check. It runs none of it. */
  isCollecting = false;
  readonly #parts: DeploysParts;
  readonly #code: CheckParts;
  /** Resumes stuck calls, in each home whose agents may run here. */
  readonly #rescues: PerHome<Rescue>;
  #replayingParked: Promise<Answer> | undefined;
  #openInClient: OpenInClient | undefined;
  #hasStopped = false;

  constructor(parts: DeploysParts) {
    const [{ store, verbs, replayer: workflows }, { refusals }] = parts.workers;
    const agents = new AgentReplayer({ ...parts, store, verbs });
    this.#parts = parts;
    this.#code = { store, agents, workflows };
    const take = ({ agent }: OpenRun): Promise<void> => parts.take(agent as AgentId);
    this.#rescues = new PerHome((home) => new Rescue(home.store, agents, refusals, take));
    parts.registry.serve(serviceId, () => {
      this.#replayingParked ??= this.#replayParked().finally(() => {
        this.#replayingParked = undefined;
      });
      return this.#replayingParked;
    });
  }

  get clock(): Clock {
    return this.#code.store.clock;
  }

  get hasCode(): boolean {
    return this.#code.agents.kinds.size > 0 || this.#parts.workers[0].replayer.hasCode;
  }

  /** Notes a definition. Returns the function that forgets it. */
  define(definition: Definition): () => void {
    const { name, home, watchClients } = definition;
    const { kinds } = this.#code.agents;
    kinds.set(name, definition);
    if (!this.isCollecting) {
      const { homes } = this.#parts;
      const look = (): void => {
        if (this.#hasStopped) return;
        for (const served of home === undefined ? [homes.root] : servedBy(homes)) this.#rescues.at(served).look();
      };
      // Clients with the same manifest share one definition, so its code may change whenever one comes or goes.
      if (watchClients === undefined) look();
      else watchClients(look);
    }
    return () => void (kinds.get(name) === definition && kinds.delete(name));
  }

  /** Forgets the definition of a kind that is supervised from now on. */
  forget(kind: string): void {
    this.#code.agents.kinds.delete(kind);
  }

  stop(): void {
    this.#hasStopped = true;
    for (const rescue of this.#rescues.made()) rescue.stop();
  }

  collect(): void {
    this.isCollecting = true;
    this.#parts.workers[0].isCollecting = true;
  }

  checkClients(open: OpenInClient): void {
    this.#openInClient = open;
  }

  /** Has every call and run of this node replayed before it ends. */
  audit(auditWith: (code: Replayer) => Audit): void {
    const [workflows, calls] = this.#parts.workers;
    workflows.audit = auditWith(this.#code.workflows);
    calls.audit = auditWith(this.#code.agents);
  }

  check(readers: readonly StateReader[], options: DeployCheckOptions): Promise<DeployReport> {
    return check({ ...this.#code, openInClient: this.#openInClient }, readers, options);
  }

  async homes(): Promise<readonly string[]> {
    return this.#parts.homes.all().map(({ name }) => name);
  }

  async query(query: Uint8Array, home: string): Promise<Uint8Array> {
    const decoded = decodePayload(query);
    const answer = await this.#readerOf(home).query((decoded.ok ? decoded.value : {}) as unknown as Sent);
    return encodePayload(answer, maxQueryBytes);
  }

  async load(stored: Uint8Array, home: string): Promise<Uint8Array> {
    return this.#readerOf(home).load(stored);
  }

  #readerOf(name: string): StateReader {
    const home = this.#parts.homes.all().find((one) => one.name === name);
    if (home === undefined) throw new QuorateError('NOT_FOUND', `There is no home '${name}'.`, { home: name });
    const reader = readerOf(home.store);
    return this.#parts.homes.isAlone ? takingAnyHome(reader) : reader;
  }

  /** A parked call meets new code only when it wakes, perhaps weeks after the deploy. So its hosts try it now. */
  async parkedCalls(signal: AbortSignal): Promise<ParkedCalls> {
    const { kinds, messaging } = this.#parts;
    const durable = [...kinds.names()].filter((kind) => kinds.mayBeDurable(kind));
    const hosts = new Set(durable.flatMap((kind) => kinds.hosts.staying(kind)));
    const byHome = new Map([[rootName, new Map<NodeId, Parked>()]]);
    const note = (node: NodeId, home: string, parked: Parked): void =>
      void byHome.set(home, (byHome.get(home) ?? new Map()).set(node, parked));
    const ask = async (node: NodeId): Promise<void> => {
      const asking = messaging.callAt(node, serviceId, undefined, { signal, timeoutMs: 3 * parkedMs });
      const answer = await asking.catch(ignoring(isQuorateError));
      if (!v.is(answerSchema, answer)) return;
      note(node, rootName, answer);
      if (answer.own !== undefined) note(node, ...answer.own);
    };
    await Promise.all([...hosts].map(ask));
    const homes = [...byHome].map(([home, answers]) => this.#parkedIn(home, answers));
    return {
      checked: homes.reduce((sum, { checked }) => sum + checked, 0),
      isWhole: homes.every(({ isWhole }) => isWhole),
      silent: [...hosts].filter((node) => !byHome.get(rootName)?.has(node)),
      problems: homes.flatMap(({ problems }) => problems),
    };
  }

  #parkedIn(home: string, answers: ReadonlyMap<NodeId, Parked>): Omit<ParkedCalls, 'silent'> {
    const all = [...answers.values()];
    const found = new Map(all.flatMap(({ problems }) => problems).map((problem) => [problem.id, problem]));
    // A call goes on if any of its hosts has code that fits.
    const isEverywhere = ({ id, name }: DeployProblem): boolean =>
      this.#parts.kinds.hosts.staying(name.slice(0, name.lastIndexOf('.')), home).every((node) => {
        const { isWhole = false, problems = [] } = answers.get(node) ?? {};
        return !isWhole || problems.some((problem) => problem.id === id);
      });
    return {
      checked: Math.max(0, ...all.map(({ runs }) => runs)),
      isWhole: all.every(({ isWhole }) => isWhole),
      problems: [...found.values()].filter(isEverywhere).map(({ message }) => message),
    };
  }

  async #replayParked(): Promise<Answer> {
    const { root, own, hasRoot } = this.#parts.homes;
    if (own !== undefined && !hasRoot) {
      return { runs: 0, isWhole: true, problems: [], own: [own.name, await this.#replayParkedIn(own)] };
    }
    if (own === undefined || this.#parts.homes.all().length === 1) return this.#replayParkedIn(root);
    // A home that is cut off still answers for its own calls.
    const inHome = (home: Home): Promise<Parked> =>
      this.#replayParkedIn(home).catch(
        (error) => ignoring(isRetryable)(error) ?? { runs: 0, isWhole: false, problems: [] },
      );
    const [ofRoot, ofOwn] = await Promise.all([inHome(root), inHome(own)]);
    return { ...ofRoot, own: [own.name, ofOwn] };
  }

  async #replayParkedIn({ store }: Home): Promise<Parked> {
    using enough = new Deadline(this.#code.store.clock, parkedMs);
    const parked: Parked = { runs: 0, isWhole: false, problems: [] };
    const onProblem = (problem: DeployProblem): void => {
      if (!enough.signal.aborted && parked.problems.push(problem) >= maxParkedProblems) enough.abort();
    };
    const onProgress = ({ runs }: { readonly runs: number }): void => {
      parked.runs = runs;
    };
    const options = { only: 'parked', openOnly: true, signal: enough.signal, onProblem, onProgress } as const;
    const report = await check(this.#code, [readerOf(store)], options).catch(ignoring(() => enough.signal.aborted));
    return { ...parked, isWhole: report !== undefined };
  }
}
