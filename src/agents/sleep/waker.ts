/** The side of the sender: finds an agent that may be asleep, and has a host wake it. */

import * as v from 'valibot';
import { isOneOf } from '../../base/catching.ts';
import { decodeValue } from '../../base/encoding/codec.ts';
import { isQuorateError, messageOf, QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { duration } from '../../base/reporting/duration.ts';
import { printable } from '../../base/reporting/printable.ts';
import { backoffDelay } from '../../base/runtime/backoff.ts';
import { type Clock, pause } from '../../base/runtime/clock.ts';
import { reviveThrown, thrownIn } from '../../base/thrown.ts';
import type { AgentId, Value } from '../../base/value.ts';
import type { LocalMessaging } from '../../protocols/messaging/local.ts';
import type { AgentAddress, WakeAttempt, Waker } from '../../protocols/messaging/send-queues.ts';
import type { LocalRegistry } from '../../protocols/registry/local-registry.ts';
import type { SharedEntries } from '../../protocols/sharing/shared-entries.ts';
import type { OrderingStatus } from '../../protocols/store/status.ts';
import { recordLeaseMs } from '../../work/holds.ts';
import { type Homes, servedBy } from '../../work/homes/homes.ts';
import { rootName, zoneIn } from '../../work/homes/names.ts';
import type { KnownRules } from '../ownership/known-rules.ts';
import { kindOfId, type SleepingKinds } from './kinds.ts';
import { findMs, hostId, type WakeAnswer, type WakeRequest, wakeAnswer } from './requests.ts';
import type { WakeFailures } from './wake-failures.ts';
import type { WakePlacer } from './wake-placer.ts';

/** The agents that run under the supervisor, although their kind has `idleMs`. */
export interface Supervised {
  /** Whether a spec runs the agent. */
  runs(id: AgentId): boolean;
  /** Whether a spec runs the agent, or has a state that the validators lack. */
  has(id: AgentId): boolean;
  /** Gives the agent a spec. Resolves when it runs or has ended, or with what delays it. Rejects with `AGENT_FAILED`. */
  start(id: AgentId, input: Value): Promise<string | undefined>;
}

export interface WakerParts {
  readonly clock: Clock;
  readonly entries: Pick<SharedEntries, 'self' | 'livenessOf' | 'nameOf'>;
  readonly registry: Pick<LocalRegistry, 'lookup' | 'late'>;
  readonly messaging: Pick<LocalMessaging, 'callAt'>;
  readonly homes: Homes;
  readonly kinds: SleepingKinds;
  readonly rules: Pick<KnownRules, 'isBehind'>;
  readonly placer: WakePlacer;
  readonly supervised: Supervised;
  readonly failures: WakeFailures;
  /** Whether an agent of this node takes messages. */
  readonly admits: (id: AgentId, claim: number) => boolean;
}

export interface WakeOptions extends Omit<WakeRequest, 'id'> {
  /** The node to ask first. */
  readonly node?: NodeId | undefined;
}

const firstPauseMs = 20;
const longestPauseMs = 500;
/** A host that has not answered by then is asked again, or another one is. The wake itself goes on. Milliseconds. */
const askMs = 10_000;
/** The most nodes that are asked without a pause. */
const maxHops = 4;

const isSame = (a: AgentAddress, b: AgentAddress | undefined): boolean => a.node === b?.node && a.claim === b.claim;

export class MeshWaker implements Waker {
  readonly #parts: WakerParts;

  constructor(parts: WakerParts) {
    this.#parts = parts;
  }

  mayWake(id: AgentId): boolean {
    return this.#parts.kinds.mayWake(id);
  }

  timeoutOf(id: AgentId): number | undefined {
    return this.#parts.kinds.timeoutOf(id);
  }

  addressOf(id: AgentId): AgentAddress | undefined {
    const { registry, kinds, entries, admits, rules } = this.#parts;
    const record = registry.lookup(id);
    // Until this node has read the rules, a registration may be that of a node which may not host the agent.
    if (record === undefined || rules.isBehind) return undefined;
    const { node, claimedAt: claim } = record;
    if (node === entries.self) return admits(id, claim) ? { node, claim } : undefined;
    return { node, claim: kinds.wakesAt(node, kindOfId(id)) ? claim : undefined };
  }

  /** Also resolves with undefined if the agent is no longer an orphan. The default options are those of a message. */
  async find(
    id: AgentId,
    search: WakeAttempt,
    { node: first, ...options }: WakeOptions = { takesEntry: true },
  ): Promise<AgentAddress | undefined> {
    const { clock, failures } = this.#parts;
    let { refused } = search;
    for (let retries = 0; search.isWanted(); retries++) {
      // The registry may still show an orphan on the lost node.
      const known = options.isOrphan ? undefined : this.addressOf(id);
      if (known !== undefined && !isSame(known, refused)) return known;
      const found = await this.#try({ id, ...options }, first ?? refused?.node, search);
      if (found !== undefined) failures.onAwake(id);
      if (found === 'absent') return undefined;
      if (found !== undefined && !isSame(found, refused)) return found;
      await pause(clock, backoffDelay(retries, firstPauseMs, longestPauseMs));
      // Only the connection may have failed.
      refused = undefined;
    }
    return undefined;
  }

  async #try(
    request: WakeRequest,
    first: NodeId | undefined,
    search: WakeAttempt,
  ): Promise<AgentAddress | 'absent' | undefined> {
    const { kinds, supervised, failures, homes } = this.#parts;
    const { id } = request;
    const kind = kindOfId(id);
    if (this.#parts.rules.isBehind) {
      search.why = 'this node has not yet read which nodes may host it';
      return undefined;
    }
    if (supervised.has(id) || !kinds.sleeps(kind)) return this.#supervise(request, search);
    const home = homeNameOf(homes, id) ?? (await this.#settle(id, search));
    if (home === undefined) return undefined;
    const found = await this.#askHosts(request, home, first, search);
    // Health reports a lost quorum itself.
    if (found === undefined && !lacksQuorum(homes, home)) {
      const cause = kinds.hosts.serving(kind, home).length === 0 ? 'noHost' : 'refused';
      failures.note(id, cause, this.#whyLate(id, search.why));
    }
    return found;
  }

  /** Resolves with undefined if the validators that know the home do not answer now. */
  async #settle(id: AgentId, search: WakeAttempt): Promise<string | undefined> {
    try {
      return (await this.#parts.homes.settle(id, { timeoutMs: askMs })).name;
    } catch (error) {
      if (!isOneOf(error, 'NO_QUORUM', 'TIMED_OUT', 'UNKNOWN_OUTCOME')) throw error;
      search.why = `its home is not known yet. ${messageOf(error)}`;
      return undefined;
    }
  }

  async #askHosts(
    request: WakeRequest,
    home: string,
    first: NodeId | undefined,
    search: WakeAttempt,
  ): Promise<AgentAddress | 'absent' | undefined> {
    const { kinds, placer, entries, failures } = this.#parts;
    const { id } = request;
    const kind = kindOfId(id);
    const asked: NodeId[] = [];
    const tooOld: NodeId[] = [];
    let next = first !== undefined && kinds.wakesAt(first, kind) ? first : undefined;
    for (let hops = 0; hops < maxHops && search.isWanted(); hops++) {
      const node = next ?? placer.choose(id, kind, home, asked);
      if (typeof node !== 'string') search.why = node.why;
      if (typeof node !== 'string' || asked.includes(node)) return undefined;
      asked.push(node);
      const answer = await this.#ask(node, request);
      next = undefined;
      if (answer.is === 'awake') return { node, claim: answer.claim };
      if (answer.is === 'absent') return 'absent';
      if (answer.is === 'failed') {
        failures.note(id, 'failed', answer.why);
        throw failed(id, answer.why, answer.failure);
      }
      if (answer.is === 'refused' && answer.isCold)
        throw new QuorateError('ARCHIVE_UNAVAILABLE', `Agent '${id}' cannot wake. ${printable(answer.why)}`, {
          id,
          kind,
        });
      // Early in a deploy, most hosts are too old, so asking one does not count as a hop.
      if (answer.is === 'refused' && answer.isTooOld) {
        hops -= 1;
        tooOld.push(node);
        if (kinds.hosts.serving(kind, home).every((host) => tooOld.includes(host.node)))
          failures.note(id, 'tooNew', answer.why);
      }
      if (answer.is === 'refused') search.why = `${entries.nameOf(node)} has not woken it: ${answer.why}`;
      else {
        search.why = `${entries.nameOf(answer.node)} holds it. If that node hangs or is cut off, its lease ends within ${duration(recordLeaseMs)}`;
        if (!kinds.wakesAt(answer.node, kind)) return undefined;
        next = answer.node;
      }
    }
    return undefined;
  }

  async #supervise({ id, input }: WakeRequest, search: WakeAttempt): Promise<AgentAddress | undefined> {
    search.why = await this.#parts.supervised.start(id, input as Value);
    return this.addressOf(id);
  }

  async #ask(node: NodeId, request: WakeRequest): Promise<WakeAnswer> {
    const { messaging, placer, entries, registry } = this.#parts;
    // This node needs no reservation, because its host counts its own wakes.
    using _reserved = node === entries.self ? undefined : placer.reserve(node, request.id, kindOfId(request.id));
    try {
      const reply = await messaging.callAt(node, hostId, request, { method: 'wake', timeoutMs: askMs });
      const answer = v.parse(wakeAnswer, reply);
      const entry = answer.is === 'awake' && answer.entry !== undefined ? decodeValue(answer.entry) : undefined;
      if (entry?.ok) registry.late?.expect(node, request.id, entry.value);
      return answer;
    } catch (error) {
      if (isQuorateError(error, 'STOPPED')) throw error;
      const isSilent = isQuorateError(error) && error.code !== 'HANDLER_FAILED';
      return { is: 'refused', why: isSilent ? 'it does not answer' : messageOf(error) };
    }
  }

  /** Looks for an agent on behalf of a node that does not know its hosts. */
  async findForOther(
    id: AgentId,
    refused: AgentAddress | undefined,
  ): Promise<{ spot?: AgentAddress | undefined; why?: string }> {
    const { clock } = this.#parts;
    if (!this.mayWake(id)) return { spot: this.addressOf(id), why: 'its kind no longer has idleMs' };
    const lastAt = clock.now() + findMs;
    const search: WakeAttempt = { refused, why: undefined, isWanted: () => clock.now() < lastAt };
    const spot = await this.find(id, search, {});
    return spot === undefined ? { why: this.#whyLate(id, search.why) } : { spot };
  }

  late(id: AgentId, { why }: Pick<WakeAttempt, 'why'>, after: string): QuorateError {
    const kind = kindOfId(id);
    const text = `Agent '${id}' was not ready within ${after}: ${this.#whyLate(id, why)}.`;
    return new QuorateError('TIMED_OUT', text, { id, kind, hosts: this.#parts.kinds.hosts.of(kind).length });
  }

  #whyLate(id: AgentId, why = 'its host still waits for a quorum of validators, or for its factory'): string {
    const kind = kindOfId(id);
    const { kinds, homes } = this.#parts;
    const home = homeNameOf(homes, id) ?? rootName;
    const ofHome = home === rootName ? '' : ` of the home '${home}'`;
    if (kinds.hosts.serving(kind, home).length === 0)
      return `no live node${ofHome} hosts the kind '${kind}'. Start a process that calls agents.host or agents.define('${kind}', …)`;
    if (!lacksQuorum(homes, home)) return withoutStop(printable(why));
    return homes.at(home).coordination.status().quorum === 0
      ? `the validators${ofHome} keep an agent that sleeps, and this node knows none. See 'quorate doctor'`
      : `an agent wakes only with a quorum of validators${ofHome}, and too few are reachable. See 'quorate doctor'`;
  }
}

export const hasQuorum = ({ present, quorum }: Pick<OrderingStatus, 'present' | 'quorum'>): boolean =>
  present.length >= Math.max(1, quorum);

/** A node can tell this only of its own homes, because a caller does not follow the group of another. */
export const lacksQuorum = (homes: Homes, home: string): boolean =>
  servedBy(homes).some(({ name, coordination }) => name === home && !hasQuorum(coordination.status()));

/** Returns undefined if only the root can tell. A key names its zone also while this node has not heard of that. */
export const homeNameOf = (homes: Homes, id: AgentId): string | undefined =>
  homes.known(id)?.name ?? (homes.ruleOf(kindOfId(id)) === 'zone' ? zoneIn(id) : undefined);

const withoutStop = (text: string): string => text.replace(/\.$/, '');

function failed(id: AgentId, error: string, failure: unknown): QuorateError {
  const cause = reviveThrown(thrownIn(failure as Value));
  const text = `Agent '${id}' does not run: ${withoutStop(error)}.`;
  return new QuorateError('AGENT_FAILED', text, { id, kind: kindOfId(id), error }, { cause });
}
