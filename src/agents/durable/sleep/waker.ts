/** The side of the sender: finds an agent that may be asleep, and has a host wake it. */

import * as v from 'valibot';
import { ignoring, isOneOf } from '../../../base/catching.ts';
import { decodeValue } from '../../../base/encoding/codec.ts';
import { isQuorateError, messageOf, QuorateError } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { patienceMsOf } from '../../../base/load/admission.ts';
import { overloaded } from '../../../base/load/overloaded.ts';
import { duration } from '../../../base/reporting/figures.ts';
import { printable, withoutStop } from '../../../base/reporting/printable.ts';
import { backoffDelay } from '../../../base/runtime/backoff.ts';
import { type Clock, pause } from '../../../base/runtime/clock.ts';
import { Deadline, firstOf, untilAborted } from '../../../base/runtime/waiting.ts';
import { reviveThrown, thrownIn } from '../../../base/thrown.ts';
import type { AgentId, Value } from '../../../base/value.ts';
import { kindOfId } from '../../../base/value.ts';
import type { LocalMessaging } from '../../../protocols/messaging/local.ts';
import type { Outgoing } from '../../../protocols/messaging/outgoing.ts';
import type { AgentAddress, Obstacle, WakeAttempt, Waker } from '../../../protocols/messaging/send-queues.ts';
import { notReady } from '../../../protocols/messaging/send-queues.ts';
import type { LocalRegistry } from '../../../protocols/registry/local-registry.ts';
import type { SharedEntries } from '../../../protocols/sharing/shared-entries.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { isRetryable } from '../../../protocols/store/store.ts';
import { recordLeaseMs } from '../../../work/holds.ts';
import type { Homes } from '../../../work/homes/homes.ts';
import { rootName } from '../../../work/homes/names.ts';
import { copyOf } from './first-call.ts';
import type { SleepingKinds } from './kinds.ts';
import { cutOff, homeInWords, type Reach } from './reach.ts';
import { hostId, type WakeAnswer, type WakeRequest, wakeReply } from './requests.ts';
import type { WakeFailures } from './wake-failures.ts';
import type { WakePlacer } from './wake-placer.ts';

/**
 * All that durable agents know of supervised ones. A deploy can make a kind durable or supervised. While its hosts
 * disagree, its agents run under specs, and afterwards a spec may still have the latest state of one.
 */
export interface Supervised {
  /** Whether a spec runs the agent. */
  runs(id: AgentId): boolean;
  /** Whether a spec runs the agent, or has a state that the validators lack. */
  has(id: AgentId): boolean;
  /** Gives the agent a spec. Resolves when it runs or has ended, or with what delays it. Rejects with `AGENT_FAILED`. */
  start(id: AgentId, input: Value): Promise<string | undefined>;
  /** Returns why this node, which has just started, cannot tell yet which agents of the kind have specs. */
  obstacleOf(kind: string): string | undefined;
}

export interface WakerParts {
  readonly clock: Clock;
  readonly entries: Pick<SharedEntries, 'self' | 'livenessOf' | 'nameOf'>;
  readonly registry: Pick<LocalRegistry, 'lookup' | 'late' | 'unlisted' | 'forSenders'>;
  readonly messaging: Pick<LocalMessaging, 'callAt'>;
  readonly homes: Homes;
  readonly reach: Reach;
  readonly kinds: SleepingKinds;
  readonly placer: WakePlacer;
  readonly supervised: Supervised;
  readonly failures: WakeFailures;
}

export interface WakeOptions extends Omit<WakeRequest, 'id'> {
  /** The node to ask first. */
  readonly node?: NodeId | undefined;
}

/** How long a request to wake, stop or move an agent may take. Milliseconds. */
export const defaultTimeoutMs = 60_000;
const firstPauseMs = 20;
const longestPauseMs = 500;
/** A host that has not answered by then is asked again, or another one is. The wake itself goes on. Milliseconds. */
const askMs = 10_000;
/** The wait for the root, if a message is about to fail unless it answers. Milliseconds. */
const briefMs = 1_000;
/** The most nodes that are asked without a pause. */
const maxHops = 4;
/** A search asks for the home again after this many tries, because one that stays down may be given up. */
const triesPerHome = 20;
/** A search that fails so often goes to the end of its line, so that agents which cannot wake do not block it. */
const triesPerSlot = 4;
/** About the processor time of a try. Milliseconds. */
const tryCostMs = 0.2;

/** `absent` if the agent is no longer an orphan. */
type Found = AgentAddress | 'absent' | undefined;

const isSame = (a: AgentAddress, b: AgentAddress | undefined): boolean => a.node === b?.node && a.claim === b.claim;

export class MeshWaker implements Waker {
  readonly known: SleepingKinds;
  readonly #parts: WakerParts;

  constructor(parts: WakerParts) {
    this.#parts = parts;
    this.known = parts.kinds;
  }

  /** Returns the host that may still be finishing the work of an unlisted agent. Any other would need a commit to say so. */
  #leavingHostOf(id: AgentId): NodeId | undefined {
    const { registry, kinds } = this.#parts;
    const node = registry.unlisted?.told.get(id)?.node;
    return node === undefined || kinds.hosts.stays(node, kindOfId(id)) ? undefined : node;
  }

  refusalOf({ agent, subject, beganAt, deadlineAt }: Outgoing): QuorateError | undefined {
    const { clock, homes } = this.#parts;
    const { load } = homes.root.store;
    const patienceMs = patienceMsOf(deadlineAt - clock.now(), subject);
    const line = load?.searches.meterOf(this.#lineOf(agent));
    const retryAfterMs = line && load?.retryAfterMsIn([line], patienceMs, clock.now() - beganAt);
    return retryAfterMs === undefined ? undefined : overloaded(agent, retryAfterMs);
  }

  /** A kind without hosts, or a home that is down, does not delay the others. */
  #lineOf(id: AgentId): string {
    return `${kindOfId(id)}/${this.#parts.reach.homeOf(id) ?? ''}`;
  }

  /** Wakes an agent without a message. Rejects with `AGENT_FAILED`, `TIMED_OUT`, and `NOT_DELIVERED` across a cut. */
  async wake(
    id: AgentId,
    options: WakeOptions,
    { signal, timeoutMs = defaultTimeoutMs }: OrderingOptions,
  ): Promise<AgentAddress> {
    const tooLate = (): QuorateError => notReady(id, this.obstacle(id, search), timeoutMs);
    using late = new Deadline(this.#parts.clock, timeoutMs, tooLate);
    const cut = new AbortController();
    const over = firstOf(late.signal, cut.signal, signal);
    const isWanted = (): boolean => !over.aborted;
    const search: WakeAttempt = { refused: undefined, why: undefined, isWanted, onCutOff: (error) => cut.abort(error) };
    // The caller wants the agent awake now, and it may have fallen asleep since this node was told its address.
    this.known.forget(id);
    const spot = await untilAborted(this.find(id, search, options), over);
    over.throwIfAborted();
    return spot as AgentAddress;
  }

  /** Also resolves with undefined if the agent is no longer an orphan. The default options are those of a message. */
  async find(
    id: AgentId,
    search: WakeAttempt,
    options: WakeOptions = { takesEntry: true },
  ): Promise<AgentAddress | undefined> {
    const { load } = this.#parts.homes.root.store;
    const isWanted = (): boolean => search.isWanted();
    let found: Found;
    for (let past = 0; found === undefined && isWanted(); past += triesPerSlot) {
      const round = (): Promise<Found> => this.#round(id, search, options, past);
      found = await (load && search.isForNewWork ? load.searches.run(this.#lineOf(id), round, isWanted) : round());
    }
    return found === 'absent' ? undefined : found;
  }

  /** Makes the next few tries of a search, after `past` others. */
  async #round(
    id: AgentId,
    search: WakeAttempt,
    { node: first, ...options }: WakeOptions,
    past: number,
  ): Promise<Found> {
    const { clock, failures, homes } = this.#parts;
    let refused = past === 0 ? search.refused : undefined;
    for (let retries = past; retries < past + triesPerSlot && search.isWanted(); retries++) {
      const slice = retries === 0 ? undefined : homes.root.store.load?.nextSlice(false, tryCostMs);
      if (slice !== undefined) await slice;
      const stranding = homes.strandingOf(id);
      if (stranding !== undefined) throw conflict(id, stranding);
      // The registry may still show an orphan on the lost node.
      const known = options.isOrphan ? undefined : this.known.addressOf(id);
      if (known !== undefined && !isSame(known, refused)) return known;
      if (retries % triesPerHome === 0) search.home = undefined;
      const isUnlisted = homes.schemeOf(kindOfId(id)) !== undefined;
      // Later tries insist, so an agent also wakes if all its hosts are busy.
      const hasChoice =
        retries === 0 && first === undefined && !isUnlisted && this.#parts.placer.hasChoice(kindOfId(id));
      const request = { id, ...(isUnlisted && { keepsEntry: true }), ...(hasChoice && { hasChoice }), ...options };
      // An unlisted agent wakes where its key leads, because other senders look there.
      const node = first ?? (isUnlisted ? this.#leavingHostOf(id) : refused?.node);
      const guessing = retries === 0 && node === undefined ? this.#guess(request, search) : undefined;
      const found = (guessing && (await guessing)) ?? (await this.#try(request, node, search));
      if (found !== undefined) failures.onAwake(id);
      if (found === 'absent') return found;
      if (found !== undefined && !isSame(found, refused)) return found;
      if (search.isWanted()) await pause(clock, backoffDelay(retries, firstPauseMs, longestPauseMs));
      // Only the connection may have failed.
      refused = undefined;
    }
    return undefined;
  }

  /** Asks one host of the home that a spread agent probably has. That host finds out, and this node follows no group. */
  #guess(request: WakeRequest, search: WakeAttempt): Promise<Found> | undefined {
    const { homes, reach } = this.#parts;
    const isWorthIt = reach.homeOf(request.id) === undefined && !request.isOrphan && !reach.isCutOffFromRoot;
    const home = isWorthIt ? homes.likely(request.id) : undefined;
    return home === undefined ? undefined : this.#askHosts(request, home, undefined, search, 1);
  }

  async #try(request: WakeRequest, first: NodeId | undefined, search: WakeAttempt): Promise<Found> {
    const { kinds, supervised, failures, reach, homes } = this.#parts;
    const { id } = request;
    const kind = kindOfId(id);
    const unlessForgotten = (name: string | undefined) => (name && homes.isForgotten(name) ? undefined : name);
    const known = unlessForgotten(reach.homeOf(id));
    if (known === undefined) search.home = unlessForgotten(search.home) ?? (await this.#settle(id, search));
    const home = known ?? search.home;
    if (home === undefined) return undefined;
    if (reach.isCutOff(kind, home)) return this.#cutOff(id, home, search);
    if (kinds.lacksPolicy(kind)) {
      search.why = 'this node has not yet read which nodes may host it';
      return undefined;
    }
    if (home === rootName && (supervised.has(id) || !kinds.sleeps(kind))) return this.#supervise(request, search);
    const found = await this.#askHosts(request, home, first, search);
    // Health reports a lost quorum itself.
    if (found === undefined && !reach.lacksQuorum(home)) {
      const cause = kinds.hosts.serving(kind, home).length === 0 ? 'noHost' : 'refused';
      failures.note(id, cause, this.#whyLate(kind, home, search.why));
    }
    return found;
  }

  /** Resolves with undefined if the validators that know the home do not answer now. */
  async #settle(id: AgentId, search: WakeAttempt): Promise<string | undefined> {
    const { homes, reach } = this.#parts;
    const isCutOff = reach.isCutOffFromRoot;
    const options = { timeoutMs: isCutOff ? briefMs : askMs };
    try {
      // Settling would wait for a home that is down.
      const found = await homes.find(id, options);
      return (found === homes.root ? await homes.settle(id, options) : found).name;
    } catch (error) {
      // The key names no home.
      if (isQuorateError(error, 'NO_VALIDATORS') && homes.schemeOf(kindOfId(id)) === 'zone') throw error;
      if (!isRetryable(error) && !isQuorateError(error, 'TIMED_OUT')) throw error;
      search.why = messageOf(error);
      if (isCutOff) search.onCutOff?.(cutOff(id, rootName));
      return undefined;
    }
  }

  /** Rejects with `NO_VALIDATORS` if the root knows no such home. */
  async #cutOff(id: AgentId, home: string, search: WakeAttempt): Promise<undefined> {
    const finding = search.home === undefined ? this.#parts.homes.find(id, { timeoutMs: briefMs }) : undefined;
    const found = await finding?.catch(ignoring('NO_QUORUM', 'TIMED_OUT'));
    if ((found?.name ?? home) === home) search.onCutOff?.(cutOff(id, home));
    return undefined;
  }

  async #askHosts(
    request: WakeRequest,
    home: string,
    first: NodeId | undefined,
    search: WakeAttempt,
    mostHops = maxHops,
  ): Promise<Found> {
    const { kinds, placer, entries, failures } = this.#parts;
    const { id } = request;
    const kind = kindOfId(id);
    const asked: NodeId[] = [];
    const tooOld: NodeId[] = [];
    const unfit: NodeId[] = [];
    let next = first !== undefined && kinds.wakesAt(first, kind) ? first : undefined;
    for (let hops = 0; hops < mostHops && search.isWanted(); hops++) {
      const node = next ?? placer.choose(id, kind, home, asked);
      if (typeof node !== 'string') search.why = node.why;
      if (typeof node !== 'string' || asked.includes(node)) return undefined;
      asked.push(node);
      const answer = await this.#ask(node, request, search);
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
      if (answer.is === 'refused' && answer.isConflict) {
        hops -= 1;
        unfit.push(node);
        if (kinds.hosts.serving(kind, home).every((host) => unfit.includes(host.node))) throw conflict(id, answer.why);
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
    return this.known.addressOf(id);
  }

  /** Asks a host to wake the agent, and to store a copy of the first call with the same commit. */
  async #ask(node: NodeId, request: WakeRequest, search: WakeAttempt): Promise<WakeAnswer> {
    const { messaging, placer, entries, registry, kinds, clock } = this.#parts;
    // This node needs no reservation, because its host counts its own wakes.
    using _reserved = node === entries.self ? undefined : placer.reserve(node, request.id, kindOfId(request.id));
    // A call that its caller cancels at once must not be stored.
    await Promise.resolve();
    const first = search.takeFirstCall?.();
    const host = kinds.hosts.of(kindOfId(request.id)).find((one) => one.node === node);
    // An instance that is ending on this node may still hand back earlier messages, which a copy would overtake.
    const isEndingHere = registry.lookup(request.id)?.node === entries.self;
    const call = first && !isEndingHere ? copyOf(first, host?.firstCalls, clock) : undefined;
    const copied = call && first;
    copied?.onCopy('sent');
    try {
      const reply = await messaging.callAt(node, hostId, call ? { ...request, call } : request, {
        method: 'wake',
        timeoutMs: askMs,
      });
      const answer = v.parse(wakeReply, reply);
      copied?.onCopy(answer.call);
      if (answer.is === 'waking')
        return call ? await this.#ask(node, request, search) : { is: 'refused', why: 'it is busy' };
      const entry = answer.is === 'awake' && answer.entry !== undefined ? decodeValue(answer.entry) : undefined;
      if (entry?.ok) registry.late?.expect(node, request.id, entry.value);
      if (answer.is === 'awake' && answer.unlisted !== undefined && node !== entries.self)
        registry.unlisted?.told.add(node, request.id, answer.unlisted);
      return answer;
    } catch (error) {
      if (isOneOf(error, 'NOT_DELIVERED', 'REJECTED', 'PAYLOAD_TOO_LARGE')) copied?.onCopy('dropped');
      if (isQuorateError(error, 'STOPPED')) throw error;
      const isSilent = isQuorateError(error) && error.code !== 'HANDLER_FAILED';
      return { is: 'refused', why: isSilent ? 'it does not answer' : messageOf(error) };
    }
  }

  obstacle(id: AgentId, { why, home: found }: Pick<WakeAttempt, 'why' | 'home'>): Obstacle {
    const { kinds, homes, reach } = this.#parts;
    const kind = kindOfId(id);
    const home = reach.homeOf(id) ?? found ?? rootName;
    const hosts = kinds.hosts.serving(kind, home).length;
    const isNamed = homes.schemeOf(kind) !== undefined || reach.isOutsideRoot;
    const isInLine = homes.root.store.load?.searches.meterOf(this.#lineOf(id))?.backlog !== undefined;
    const known =
      why ??
      (isInLine ? 'more agents are called than their hosts can wake. Call more slowly, or add hosts' : undefined);
    return { why: this.#whyLate(kind, home, known), data: { kind, hosts, ...(isNamed && { home }) } };
  }

  #whyLate(
    kind: string,
    home: string,
    why = 'its host still waits for a quorum of validators, or for its factory',
  ): string {
    const { kinds, homes, reach } = this.#parts;
    if (reach.isCutOff(kind, home)) return `this node cannot reach ${homeInWords(home)}, where it lives`;
    const ofHome = home === rootName ? '' : ` of ${homeInWords(home)}`;
    const lacksHost = kinds.hosts.serving(kind, home).length === 0;
    if (lacksHost && home === rootName && homes.linksOf(kind).length > 0)
      return `its key does not begin with the name of a site, and no live node hosts the kind '${kind}'. See 'quorate links'`;
    if (lacksHost)
      return `no live node${ofHome} hosts the kind '${kind}'. Start a process that passes its definition to agents.host`;
    if (!reach.lacksQuorum(home)) return withoutStop(printable(why));
    return homes.at(home).coordination.status().quorum === 0
      ? `the validators${ofHome} keep an agent that sleeps, and this node knows none. See 'quorate doctor'`
      : `an agent wakes only with a quorum of validators${ofHome}, and too few are reachable. See 'quorate doctor'`;
  }
}

const conflict = (id: AgentId, why: string): QuorateError =>
  new QuorateError('CONFLICT', `Agent '${id}' cannot wake: ${withoutStop(printable(why))}.`, {
    id,
    kind: kindOfId(id),
    reason: 'home',
  });

function failed(id: AgentId, error: string, failure: unknown): QuorateError {
  const cause = reviveThrown(thrownIn(failure as Value));
  const text = `Agent '${id}' does not run: ${withoutStop(error)}.`;
  return new QuorateError('AGENT_FAILED', text, { id, kind: kindOfId(id), error }, { cause });
}
