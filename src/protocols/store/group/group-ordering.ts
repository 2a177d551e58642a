/**
 * Orders commands through the validators of the mesh. Every node is their client (`session.ts`), and a validator also
 * runs a replica (`validator-lifecycle.ts`). Commands and queries wait until the group is found (`finder.ts`) or
 * founded (`founding.ts`). When the node switches to another group (`switching.ts`), both are replaced.
 */

import { isQuorateError, type QuorateError, stopped } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { firstOf } from '../../../base/runtime/waiting.ts';
import { type Group, isValidator } from '../../pbft/group.ts';
import type { Certificate } from '../certificates/certificate.ts';
import type { Ordering, Subscriber } from '../client/ordering.ts';
import type { OrderingOptions, ReadOptions } from '../options.ts';
import { GroupValues } from '../values/group-values.ts';
import type { SplitBrain } from './announcements.ts';
import { type GroupDefinition, idOf } from './definition.ts';
import { GroupFinder } from './finder.ts';
import type { FoundingStatus } from './founding.ts';
import { FoundingDriver } from './founding-driver.ts';
import { switched } from './group-errors.ts';
import { type GroupOrderingParts, groupTools, lifecycleParts } from './ordering-parts.ts';
import { type Recipients, routeFrame, routeMessage } from './routing.ts';
import { GroupSession, type Health } from './session.ts';
import { SessionGate } from './session-gate.ts';
import type { Preparation } from './state/preparation.ts';
import { StateLinks } from './state/state-links.ts';
import { Switching } from './switching.ts';
import { type GroupTools, GroupTraffic } from './traffic.ts';
import type { Validator } from './validator.ts';
import { isFullDisk, ValidatorLifecycle } from './validator-lifecycle.ts';

interface Subscription {
  readonly topic: string;
  readonly subscriber: Subscriber;
  remove: (() => void) | undefined;
}

export class GroupOrdering implements Ordering {
  readonly values: GroupValues;
  readonly preparation: Preparation;
  readonly #parts: GroupOrderingParts;
  readonly #tools: GroupTools;
  readonly #traffic: GroupTraffic;
  readonly #state: StateLinks;
  readonly #finder: GroupFinder;
  readonly #founding: FoundingDriver | undefined;
  readonly #switching: Switching;
  readonly #gate: SessionGate;
  readonly #subscriptions = new Set<Subscription>();
  readonly #stopping = new AbortController();
  #session: GroupSession | undefined;
  #lifecycle: ValidatorLifecycle;
  /** The hexadecimal id of the session's group. */
  #group: string | undefined;
  /** Resolves when the validators of former groups have closed their logs. */
  #logsClosed: Promise<unknown> = Promise.resolve();
  #stopped: Promise<void> | undefined;

  constructor(parts: GroupOrderingParts) {
    this.#parts = parts;
    const { network, clock, ensureConnected, onMisbehaviour, protocolSuffix = '' } = parts;
    this.#traffic = new GroupTraffic({
      self: this.self,
      network,
      protocolSuffix,
      clock,
      defer: parts.defer,
      ensureConnected,
      onMisbehaviour,
      isValidator: (peer) => this.#isValidator(peer),
      onMessage: (from, packet) => routeMessage(this.#recipients(), from, packet),
      onFrame: (from, frame) => routeFrame(this.#recipients(), from, frame),
      onLink: (peer, isOpen) => {
        if (!isOpen) this.validator?.replica.suspect(peer);
        this.#session?.client.onLink(peer, isOpen);
      },
      onOpened: (peer) => this.#session?.events.resubscribe(peer),
      onGone: (peer) => this.#lifecycle.forget(peer),
    });
    this.#tools = groupTools(parts, {
      traffic: this.#traffic,
      ownFailure: () => this.failure,
      replicateValues: (kept) => this.values.replicatorFor(kept),
    });
    const links = {
      network,
      clock,
      ensureConnected,
      protocolSuffix,
      onError: parts.onListenerError,
      group: (epoch?: number) => (epoch === undefined ? this.group : this.groupAt(epoch)),
    };
    this.#state = new StateLinks({
      ...links,
      tools: this.#tools,
      timeoutMs: parts.options.timeoutMs,
      signal: this.#stopping.signal,
      lifecycle: () => this.#lifecycle,
      definition: () => this.definition,
    });
    this.values = new GroupValues({
      ...links,
      replicator: () => (this.validator ?? this.#lifecycle.learner)?.values,
      query: (query, signal) => this.query(query, { signal }),
      onMalformed: (peer) => this.#traffic.refuse(peer, 'malformed'),
    });
    this.preparation = this.#state.preparation;
    this.#finder = this.#makeFinder();
    this.#lifecycle = this.#makeLifecycle();
    this.#switching = this.#makeSwitching();
    this.#gate = new SessionGate({
      clock,
      finder: this.#finder,
      switching: this.#switching,
      stopping: this.#stopping.signal,
      timeoutMs: parts.options.timeoutMs,
      session: () => this.#session,
      founding: () => this.founding,
    });
    this.#founding =
      parts.founding &&
      new FoundingDriver({
        ...parts.founding,
        network,
        clock,
        ensureConnected,
        finder: this.#finder,
        onMalformed: (peer) => this.#traffic.refuse(peer, 'malformed'),
        onError: parts.onListenerError,
      });
  }

  get self(): NodeId {
    return this.#parts.identity.id;
  }

  /** Founds or loads the group, without waiting for peers. Rejects if this node must be a validator and cannot. */
  async start(): Promise<void> {
    await this.#finder.start();
    await this.#founding?.start();
    if (this.definition !== undefined) await this.#resume(this.definition);
    // With a full disk the node still starts. It reports the failure, and validates once there is space.
    if (this.failure !== undefined && !isFullDisk(this.failure)) throw this.failure;
  }

  /** Makes this node the only validator, unless it has found a group by now. */
  found(): Promise<void> {
    return this.#finder.found(this.self);
  }

  /** Returns the groups that a quorum announces, and this node's own, whose hexadecimal ids start with `prefix`. */
  groupsLike(prefix: string): string[] {
    const own = this.#group === undefined ? [] : [this.#group];
    const all = new Set([...own, ...this.#finder.announcements.present.map(({ group }) => group)]);
    return [...all].filter((group) => group.startsWith(prefix));
  }

  /** Follows one of `groupsLike`, and asks the other members to do the same. */
  follow(group: string, { signal, timeoutMs = this.#parts.options.timeoutMs }: OrderingOptions = {}): Promise<void> {
    return this.#switching.follow(group, timeoutMs, firstOf(this.#stopping.signal, signal));
  }

  /** Resolves when the validators are known. Rejects with `NO_VALIDATORS` on timeout, or the errors of any command. */
  async known(options: OrderingOptions = {}): Promise<void> {
    await this.#gate.pass(options);
  }

  /** Rejects as `submit` would before it sends anything. */
  async requireWritable(options: OrderingOptions = {}): Promise<void> {
    await this.#gate.pass(options);
    this.#gate.requireWritable();
  }

  async submit(command: Uint8Array, options: OrderingOptions = {}): Promise<Uint8Array> {
    const call = this.#gate.passNow(options) ?? (await this.#gate.pass(options));
    this.#gate.requireWritable();
    try {
      return await call.session.client.submit(command, call);
    } catch (error) {
      this.#noteSilence(error);
      throw this.#isCutShort(error) ? switched(error) : error;
    }
  }

  async query(query: Uint8Array, options: ReadOptions = {}): Promise<Uint8Array> {
    const call = this.#gate.passNow(options) ?? (await this.#gate.pass(options));
    const { session } = call;
    const local = options.consistency === 'local';
    const own = local && this.validator?.servesIn(session.client.group) ? this.validator.query(query) : undefined;
    if (own !== undefined) return own;
    try {
      return await session.query(query, !local, call);
    } catch (error) {
      this.#noteSilence(error);
      if (this.#isCutShort(error)) return this.query(query, options);
      throw error;
    }
  }

  subscribe(topic: string, subscriber: Subscriber): () => void {
    const one: Subscription = { topic, subscriber, remove: this.#session?.events.subscribe(topic, subscriber) };
    this.#subscriptions.add(one);
    return () => {
      if (this.#subscriptions.delete(one)) one.remove?.();
    };
  }

  async certify(query: Uint8Array, options: OrderingOptions = {}): Promise<Certificate> {
    const { session, ...within } = await this.#gate.pass(options);
    return session.certify(query, within);
  }

  /** Votes for new validators. Returns the sequence after which they take over, or 0 while votes are missing. */
  async reconfigure(validators: readonly NodeId[], f: number, options: OrderingOptions = {}): Promise<number> {
    const { session, ...within } = await this.#gate.pass(options);
    this.#gate.requireWritable();
    return session.client.reconfigure(validators, f, within);
  }

  async health(options: OrderingOptions = {}): Promise<ReadonlyMap<NodeId, Health | undefined>> {
    const { session, ...within } = await this.#gate.pass(options);
    return session.health(within);
  }

  get definition(): GroupDefinition | undefined {
    return this.#finder.definition;
  }

  /** The session that calls use now. Undefined while they would wait for a group. */
  get currentSession(): object | undefined {
    return this.#gate.current;
  }

  get group(): Group | undefined {
    return this.#session?.client.group;
  }

  /** Asks these nodes for the proof of later validators. */
  askForGroup(nodes: readonly NodeId[]): void {
    this.#finder.ask(nodes);
  }

  /** Returns the validators of an epoch, if this node has a proof of it. */
  groupAt(epoch: number): Group | undefined {
    return this.#session?.client.groupAt(epoch);
  }

  get validator(): Validator | undefined {
    return this.#lifecycle.validator;
  }

  /** The bytes copied so far, while a replica of this node gets its state from others. */
  get copiedBytes(): number | undefined {
    return (this.validator ?? this.#lifecycle.learner)?.copiedBytes;
  }

  /** When damage was last found in the stores of this node's validator, on the wall clock. */
  get damagedAt(): number | undefined {
    return this.#lifecycle.stores.damagedAt;
  }

  get failure(): QuorateError | undefined {
    return this.#lifecycle.failure;
  }

  get splitBrain(): SplitBrain | undefined {
    return this.#finder.announcements.splitBrain;
  }

  /** What this node waits for, while it knows no group and may found one. */
  get founding(): FoundingStatus | undefined {
    return this.#founding?.status;
  }

  /** True once a caller has had to wait for the group to be found. */
  get isWanted(): boolean {
    return this.#gate.isWanted;
  }

  get refused(): ReadonlyMap<string, number> {
    return this.#traffic.refused;
  }

  neededPeers(): NodeId[] {
    return [...this.#traffic.neededPeers(), ...this.#state.pages.peers(), ...this.values.peers()];
  }

  get pending(): number {
    return this.#session?.client.pending ?? 0;
  }

  get waitingMs(): number {
    return this.#session?.client.waitingMs ?? 0;
  }

  /** The validators that are alive and announce that they validate for this group. */
  get present(): readonly NodeId[] {
    return this.group?.validators.filter((id) => this.#finder.announcements.groupOf(id) === this.#group) ?? [];
  }

  /** Idempotent. Resolves when the log is closed. */
  stop(): Promise<void> {
    this.#stopped ??= this.#stop();
    return this.#stopped;
  }

  async #stop(): Promise<void> {
    this.#stopping.abort(stopped());
    const found = this.#finder.stop();
    this.#founding?.stop();
    this.#switching.stop();
    this.#session?.stop();
    await Promise.all([this.#lifecycle.stop(), this.#logsClosed]);
    this.#traffic.stop();
    this.#state.stop();
    this.values.stop();
    await found;
  }

  #makeFinder(): GroupFinder {
    const { meshName, memory, entries, network, nameOf, log, options, onEvent } = this.#parts;
    return new GroupFinder({
      tools: this.#tools,
      meshName,
      memory,
      entries,
      network,
      founders: options.founders,
      pinned: options.pinned,
      succession: () => this.validator?.catchUp() ?? this.#session?.succession,
      isValidator: (peer) => this.#isValidator(peer),
      onSuccession: (from, succession) => this.#session?.client.receive(from, succession),
      onFound: (definition, from) => {
        if (from.length > 0) {
          const message = `Learned the validators of this mesh from ${from.map(nameOf).join(', ')}.`;
          log('info', message, { group: idOf(definition) });
        }
        this.#open(definition);
      },
      onSplitBrain: (splitBrain) => {
        this.#gate.onSplitBrain();
        this.#switching.onSplitBrain();
        onEvent({ kind: 'splitBrain', splitBrain });
      },
      onConflict: (message) => log('error', message),
    });
  }

  #makeLifecycle(): ValidatorLifecycle {
    return new ValidatorLifecycle({
      ...lifecycleParts(this.#parts, this.#logsClosed),
      tools: this.#tools,
      pages: this.#state.pages,
      announcements: this.#finder.announcements,
      submit: (command) => this.submit(command),
      reconfigure: (validators, f) => this.reconfigure(validators, f),
      onSuccession: (succession) => this.#session?.client.receive(this.self, succession),
    });
  }

  #makeSwitching(): Switching {
    const { entries, options, onEvent, onListenerError } = this.#parts;
    return new Switching({
      tools: this.#tools,
      finder: this.#finder,
      entries,
      trustsMembers: options.trustsMembers === true,
      group: () => this.group,
      held: () => {
        // The replica may know of a change that the client does not, and the other way round.
        const groups = [this.group, this.validator?.group];
        const isRemoved = this.validator !== undefined && groups.every((one) => one && !isValidator(one, this.self));
        return isRemoved ? undefined : this.#lifecycle.logState;
      },
      onSwitched: (former, definition, reason) => {
        this.#session?.stop();
        this.#logsClosed = Promise.all([this.#logsClosed, this.#lifecycle.stop()]);
        this.#lifecycle = this.#makeLifecycle();
        this.#finder.announcements.withdraw();
        onEvent({ kind: 'switched', former: idOf(former), group: idOf(definition), reason });
        this.#resume(definition).catch((error: unknown) =>
          onListenerError(error, 'looking for the log of a validator'),
        );
      },
    });
  }

  /** Starts the validator if this node is a founder, or has a log of the group. */
  async #resume(definition: GroupDefinition): Promise<void> {
    const lifecycle = this.#lifecycle;
    const validates = isValidator(definition.founders, this.self) || (await this.#parts.validatedBefore(definition));
    if (validates) await lifecycle.start(definition);
  }

  #open(definition: GroupDefinition): void {
    const { defer, makeMachine, onEvent } = this.#parts;
    const isSwitch = this.#group !== undefined;
    this.#group = idOf(definition);
    this.#session = new GroupSession({
      tools: this.#tools,
      definition,
      defer,
      machine: makeMachine(),
      onGroup: (group) => {
        onEvent({ kind: 'group', group });
        if (isValidator(group, this.self)) void this.#lifecycle.start(definition);
      },
    });
    for (const one of this.#subscriptions) one.remove = this.#session.events.subscribe(one.topic, one.subscriber);
    if (isSwitch) this.#session.events.useGroup(definition.founders); // Tells the subscribers to read again.
    onEvent({ kind: 'learned', definition });
    if (isValidator(definition.founders, this.self)) void this.#lifecycle.start(definition);
  }

  /** If the validators do not respond, asks the peers whether they have changed. */
  #noteSilence(error: unknown): void {
    if (isQuorateError(error, 'NO_QUORUM') || isQuorateError(error, 'UNKNOWN_OUTCOME')) this.#finder.askAll();
  }

  /** Returns true for the error of a request whose session ended because this node switched to another group. */
  #isCutShort(error: unknown): boolean {
    return isQuorateError(error, 'STOPPED') && !this.#stopping.signal.aborted;
  }

  #recipients(): Recipients {
    const { validator, learner } = this.#lifecycle;
    return {
      traffic: this.#traffic,
      finder: this.#finder,
      group: this.#group,
      session: this.#session,
      validator,
      learner,
    };
  }

  #isValidator(peer: NodeId): boolean {
    return this.group?.validators.includes(peer) === true;
  }
}
