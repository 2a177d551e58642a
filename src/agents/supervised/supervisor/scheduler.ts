/** The work of a scheduler (`decide.ts`): finds out whether it is this node's turn, and gives agents their next hosts. */
import { messageOf } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import type { AgentId } from '../../../base/value.ts';
import type { SharedEntries } from '../../../protocols/sharing/shared-entries.ts';
import type { KindHosts } from '../../shared/hosts/kind-hosts.ts';
import type { Resumption } from '../resumption/resumption.ts';
import type { Runs, RunsParts } from '../runs/runs.ts';
import type { KnownAgent } from '../specs/known-agents.ts';
import { isPlaced, type Spec, type WrittenSpec } from '../specs/spec.ts';
import { schedulerOf } from './decide.ts';
import type { Declarations } from './declared.ts';
import type { Retention } from './retention.ts';

export interface SchedulerParts extends Pick<RunsParts, 'specs' | 'placer' | 'isSmallerSide'> {
  readonly clock: Clock;
  readonly entries: SharedEntries;
  readonly hosts: KindHosts;
  readonly resumption: Resumption;
  readonly declarations: Declarations;
  readonly retention: Retention;
  readonly runs: Runs;
  /** Whether any member is suspect. */
  readonly isUnclear: () => boolean;
  readonly checkAgain: () => void;
}

/** If a scheduler finds no host within this time, the next scheduler takes over. Milliseconds. */
const turnMs = 15_000;
/** Without this pause, a placement that changes nothing would repeat forever. Milliseconds. */
const placeAgainMs = 100;
/** When a partition heals, its nodes return one by one, within about this time. Milliseconds. */
const healMs = 500;

export class Scheduler {
  readonly #parts: SchedulerParts;
  #turnsSince = Number.NEGATIVE_INFINITY;
  /** The number of live nodes, while they are the smaller side. */
  #smallerSize = Number.POSITIVE_INFINITY;
  #healingUntil = Number.NEGATIVE_INFINITY;

  constructor(parts: SchedulerParts) {
    this.#parts = parts;
  }

  /** All nodes call it when the hosts of a kind change, so their turns stay in step. */
  restartTurns(): void {
    this.#turnsSince = this.#parts.clock.now();
  }

  /** Call it when the live nodes change. */
  onNodes(): void {
    const { clock, entries, isSmallerSide } = this.#parts;
    const { length } = entries.nodes();
    if (length > this.#smallerSize) this.#healingUntil = clock.now() + healMs;
    this.#smallerSize = isSmallerSide() ? length : Number.POSITIVE_INFINITY;
  }

  isOwnTurn(agent: KnownAgent, spec: Spec): boolean {
    const { clock, entries } = this.#parts;
    agent.unassigned ??= { since: clock.now() };
    const turn = Math.floor((clock.now() - Math.max(agent.unassigned.since, this.#turnsSince)) / turnMs);
    const hosts = this.#parts.hosts.of(spec.kind).map(({ node }) => node);
    const holder = this.#holderOf(agent.id, spec);
    return schedulerOf(agent.id, { hosts, live: entries.nodes(), lost: spec.host, holder, turn }) === entries.self;
  }

  /** Returns the live node that holds the spec, and can choose the next host of an agent that has run. */
  #holderOf(id: AgentId, spec: Spec): NodeId | undefined {
    const { resumption, specs } = this.#parts;
    // Several callers can ask for a start or a move at the same moment.
    if (!spec.hasWorked || spec.next !== undefined || spec.ending !== undefined) return undefined;
    const stays = (node: NodeId): boolean => ![undefined, 'stopping', 'stopped'].includes(resumption.phaseOf(node));
    const publishers = specs.publishersOf(id, spec);
    // A live host runs the agent as soon as it defines the kind, so no other node may take the agent from it.
    const { host } = spec;
    const isBack = host !== undefined && specs.isLive(host) && stays(host);
    return isBack && publishers.length > 0 ? host : publishers.filter(stays).sort()[0];
  }

  /** Places the agents together, so that they account for each other. Throws the first failure, after trying all. */
  place(agents: readonly KnownAgent[]): void {
    const { specs, placer, isSmallerSide } = this.#parts;
    const wanted = agents.flatMap((agent) => {
      const newest = specs.newest(agent.id);
      if (newest === undefined || !this.#mayPlace(agent, newest.spec)) return [];
      const { kind, zone, avoid } = newest.spec;
      return [{ id: agent.id, kind, zone, avoid, agent, newest }];
    });
    const hosts = placer.place(wanted);
    const isAside = isSmallerSide();
    let failure: unknown;
    for (const [index, { agent, newest }] of wanted.entries()) {
      try {
        this.#assign(agent.id, newest, hosts[index], isAside);
      } catch (error) {
        agent.problem = messageOf(error);
        failure ??= error;
      }
    }
    if (failure !== undefined) throw failure;
  }

  #mayPlace(agent: KnownAgent, { kind, host: lost }: Spec): boolean {
    const { clock, entries, declarations, isUnclear, checkAgain } = this.#parts;
    const now = clock.now();
    agent.unassigned ??= { since: now };
    const mayReturn = now < this.#healingUntil && lost !== undefined && !this.#parts.specs.isLive(lost);
    if (mayReturn || now - (agent.unassigned.placedAt ?? Number.NEGATIVE_INFINITY) < placeAgainMs) {
      checkAgain();
      return false;
    }
    agent.unassigned.placedAt = now;
    // A node that has just defined the kind may be placing the same agent.
    if (lost === undefined) return declarations.isSettled(kind);
    // The suspects may become unreachable too, and turn out to be the larger side of a partition.
    return entries.livenessOf(lost) !== 'silent' || !isUnclear();
  }

  #assign(id: AgentId, newest: WrittenSpec, host: NodeId | undefined, isAside: boolean): void {
    const { specs, retention, runs } = this.#parts;
    const { spec } = newest;
    if (host === undefined && !isPlaced(newest) && retention.isOld(spec)) {
      specs.end(id, 'unwanted'); // Nobody waits for the agent any more.
      return;
    }
    const term = runs.termElsewhere(id, spec);
    // A live host that lost the spec will not resume the agent.
    const isAway = spec.host !== undefined && !specs.isLive(spec.host);
    if (host !== undefined) {
      const aside = isAside ? (spec.aside ?? (isAway ? spec.term : undefined)) : undefined;
      specs.write(id, spec, { term, aside, host, next: undefined });
    } else if (!isAside && !specs.isWritten(id, newest)) {
      // The next round tries again. Until then this node publishes the state, also for nodes that join later.
      if (isAway || spec.host === undefined) specs.adopt(id, spec);
      else specs.write(id, spec, { term, host: undefined, next: undefined });
    }
  }
}
