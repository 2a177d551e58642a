/**
 * Orders commands through the validators of the mesh. Every node is their client (`group-client.ts`), and a validator
 * also runs a replica (`validator-lifecycle.ts`). Commands and queries wait until the group is found (`finder.ts`) or
 * founded (`founding.ts`). When the node switches to another group (`switching.ts`), both are replaced.
 */

import { isQuorateError, QuorateError, stopped } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Fill } from '../../../base/reporting/caps.ts';
import { Deadline, firstOf, untilAborted, within } from '../../../base/runtime/waiting.ts';
import type { ClientRequestOptions } from '../../pbft/driver/client-driver.ts';
import { type Group, isValidator, quorum } from '../../pbft/group.ts';
import { type Certificate, isComplete } from '../certificates/certificate.ts';
import type { CertificateTrust, GroupTrust } from '../certificates/verify.ts';
import type { CommandOptions, Ordering, Subscriber } from '../client/ordering.ts';
import type { OrderingOptions, ReadOptions } from '../options.ts';
import type { OrderingStatus } from '../status.ts';
import { GroupValues } from '../values/group-values.ts';
import { Anchoring } from './anchors/anchoring.ts';
import type { Start } from './anchors/start-search.ts';
import type { PresentGroup, SplitBrain } from './announcements.ts';
import { type GroupDefinition, idOf, trustIn } from './definition.ts';
import { GroupFinder } from './finder.ts';
import type { FoundingStatus } from './founding.ts';
import { FoundingDriver } from './founding-driver.ts';
import { GroupClient, type Health } from './group-client.ts';
import { anchorDisputed, anchorMissing, noneInHome, noValidators, switched, twoGroups } from './group-errors.ts';
import { type GroupOrderingParts, groupTools, lifecycleParts } from './ordering-parts.ts';
import { ReplicaReads } from './replica-reads.ts';
import { type Recipients, routeFrame, routeMessage } from './routing.ts';
import type { Preparation } from './state/preparation.ts';
import { StateLinks } from './state/state-links.ts';
import { absentAfterMs, type LogState, Switching } from './switching.ts';
import { type GroupTools, GroupTraffic } from './traffic.ts';
import type { Validator } from './validator.ts';
import { isFullDisk, ValidatorLifecycle } from './validator-lifecycle.ts';

/** How long calls wait for this node to leave a group that has begun to give way, in milliseconds. */
const switchMs = absentAfterMs + 2_000;

/** The client for a call, and what is left of its time. */
interface Call extends ClientRequestOptions {
  readonly client: GroupClient;
}

interface Subscription {
  readonly topic: string;
  readonly subscriber: Subscriber;
  remove: (() => void) | undefined;
}

export class GroupOrdering implements Ordering {
  /** While this is set, the messages of other nodes are dropped. Their senders repeat them. */
  ignoresPeers = false;
  /** Set when this node begins to stop. Other validators that stop ask for it (`departure.ts`). */
  isStopping = false;
  readonly values: GroupValues;
  readonly replica: ReplicaReads;
  readonly preparation: Preparation;
  readonly anchoring: Anchoring;
  readonly #parts: GroupOrderingParts;
  readonly #tools: GroupTools;
  readonly #traffic: GroupTraffic;
  readonly #state: StateLinks;
  readonly #finder: GroupFinder;
  readonly #founding: FoundingDriver | undefined;
  readonly #switching: Switching;
  readonly #subscriptions = new Set<Subscription>();
  readonly #stopping = new AbortController();
  #client: GroupClient | undefined;
  /** Resolves when there is a client. */
  #opened = Promise.withResolvers<void>();
  #lifecycle: ValidatorLifecycle;
  /** The hexadecimal id of the client's group. */
  #group: string | undefined;
  /** Resolves when the validators of former groups have closed their logs. */
  #logsClosed: Promise<unknown> = Promise.resolve();
  /** When this node's group began to give way. */
  #yieldedAt = 0;
  #isWanted = false;
  #stopped: Promise<void> | undefined;

  constructor(parts: GroupOrderingParts) {
    this.#parts = parts;
    const { network, clock, ensureConnected, onMisbehaviour } = parts;
    const links = {
      network,
      clock,
      ensureConnected,
      onError: parts.onListenerError,
      onMalformed: (peer: NodeId) => this.#traffic.refuse(peer, 'malformed'),
      group: (epoch?: number) => (epoch === undefined ? this.group : this.#client?.driver.groupAt(epoch)),
    };
    this.#traffic = new GroupTraffic({
      ...links,
      self: this.self,
      defer: parts.defer,
      onMisbehaviour,
      isValidator: (peer) => this.#isValidator(peer),
      onMessage: (from, packet) => {
        if (!this.ignoresPeers || from === this.self) routeMessage(this.#recipients(), from, packet);
      },
      onFrame: (from, frame) => routeFrame(this.#recipients(), from, frame),
      onLink: (peer, isOpen) => {
        if (!isOpen) this.validator?.replica.suspect(peer);
        this.#client?.driver.onLink(peer, isOpen);
      },
      onOpened: (peer) => this.#client?.events.resubscribe(peer),
      onGone: (peer) => this.#lifecycle.forget(peer),
    });
    this.replica = new ReplicaReads(this, parts);
    this.#tools = groupTools(parts, {
      traffic: this.#traffic,
      ownFailure: () => this.failure,
      ownEvents: () => this.replica.ownEvents,
      replicateValues: (kept) => this.values.replicatorFor(kept),
    });
    this.#state = new StateLinks({
      ...links,
      tools: this.#tools,
      timeoutMs: parts.options.timeoutMs,
      signal: this.#stopping.signal,
      isStopping: () => this.isStopping,
      lifecycle: () => this.#lifecycle,
      definition: () => this.definition,
    });
    this.values = new GroupValues({
      ...links,
      replicator: () => (this.validator ?? this.#lifecycle.learner)?.values,
      query: (query, signal) => this.query(query, { signal }),
    });
    this.preparation = this.#state.preparation;
    this.#finder = this.#makeFinder();
    this.anchoring = this.#makeAnchoring();
    this.#lifecycle = this.#makeLifecycle();
    this.#switching = this.#makeSwitching();
    this.#founding = parts.founding && new FoundingDriver({ ...links, ...parts.founding, finder: this.#finder });
  }

  get self(): NodeId {
    return this.#parts.identity.id;
  }

  /** Founds or loads the group, without waiting for peers. Rejects if this node must be a validator and cannot. */
  async start(): Promise<void> {
    await this.anchoring.load();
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
    await this.#callWhenReady(options);
  }

  /** Rejects as `submit` would before it sends anything. */
  async requireWritable(options: OrderingOptions = {}): Promise<void> {
    await this.#callWhenReady(options);
    this.#assertWritable();
  }

  async submit(command: Uint8Array, options: CommandOptions = {}): Promise<Uint8Array> {
    const call = this.#callNow(options) ?? (await this.#callWhenReady(options));
    this.#assertWritable();
    try {
      return await call.client.driver.submit(command, call, options.isUrgent);
    } catch (error) {
      this.#noteSilence(error);
      throw this.#isCutShort(error) ? switched(error) : error;
    }
  }

  async query(query: Uint8Array, options: ReadOptions = {}): Promise<Uint8Array> {
    const call = this.#callNow(options) ?? (await this.#callWhenReady(options));
    const { client } = call;
    const local = options.consistency === 'local';
    const own = local && this.validator?.servesIn(client.driver.group) ? this.validator.query(query) : undefined;
    if (own !== undefined) return own;
    try {
      return await client.query(query, !local, call);
    } catch (error) {
      this.#noteSilence(error);
      if (this.#isCutShort(error)) return this.query(query, options);
      throw error;
    }
  }

  fills(): readonly Fill[] {
    return this.validator?.fills() ?? [];
  }

  subscribe(topic: string, subscriber: Subscriber): () => void {
    const one: Subscription = { topic, subscriber, remove: this.#client?.events.subscribe(topic, subscriber) };
    this.#subscriptions.add(one);
    return () => {
      if (this.#subscriptions.delete(one)) one.remove?.();
    };
  }

  async certify(query: Uint8Array, options: OrderingOptions = {}): Promise<Certificate> {
    const { client, ...within } = await this.#callWhenReady(options);
    return client.certify(query, within);
  }

  async complete(certificate: Certificate, options: OrderingOptions = {}): Promise<Certificate> {
    if (isComplete(certificate)) return certificate;
    const { client, ...within } = await this.#callWhenReady(options);
    return client.complete(certificate, within);
  }

  /** Returns the validators of a recent certificate's epoch, with which it needs no succession. Throws like `trust`. */
  trustFor({ epoch }: Certificate): CertificateTrust {
    const [id, driver] = [this.definition?.id, this.#client?.driver];
    return id && driver ? { id, epoch: driver.groupAt(epoch) ?? driver.group } : this.trust();
  }

  trust(): GroupTrust {
    const { definition } = this;
    if (definition === undefined) throw new QuorateError('NO_VALIDATORS', 'No validators of this mesh are known yet.');
    return trustIn(definition);
  }

  /** Votes for new validators. Returns the sequence after which they take over, or 0 while votes are missing. */
  async reconfigure(validators: readonly NodeId[], f: number, options: OrderingOptions = {}): Promise<number> {
    const { client, ...within } = await this.#callWhenReady(options);
    this.#assertWritable();
    return client.driver.reconfigure(validators, f, within);
  }

  async health(options: OrderingOptions = {}): Promise<ReadonlyMap<NodeId, Health | undefined>> {
    const { client, ...within } = await this.#callWhenReady(options);
    return client.health(within);
  }

  get definition(): GroupDefinition | undefined {
    return this.#finder.definition;
  }

  /** The client that calls use now. Undefined while they would wait for a group. */
  get currentClient(): GroupClient | undefined {
    return this.#isLeaving ? undefined : this.#client;
  }

  get group(): Group | undefined {
    return this.#client?.driver.group;
  }

  /** Like `group`, but undefined while this node has proof that those validators were replaced. */
  get latestGroup(): Group | undefined {
    return this.#client?.isBehind === true ? undefined : this.group;
  }

  /** The id of the latest anchor. */
  get anchor(): string | undefined {
    return this.anchoring.keeper?.id;
  }

  /** Asks these nodes for the proof of later validators. */
  askForGroup(nodes: readonly NodeId[]): void {
    this.#finder.ask(nodes);
  }

  /** Lets a rival that is present prevail, whatever its size and age. */
  yieldToRival(): void {
    this.#finder.announcements.yieldToRival();
  }

  /** Returns the validators of an epoch if they are at hand. Those of a past one are otherwise read (`onLookedUp`). */
  lookUp(epoch: number): Group | undefined {
    return this.#client?.history.lookUp(epoch);
  }

  get validator(): Validator | undefined {
    return this.#lifecycle.validator;
  }

  get logState(): LogState | undefined {
    return this.#lifecycle.logState;
  }

  /** The bytes copied so far, while a replica of this node gets its state from others. */
  get copiedBytes(): number | undefined {
    return (this.validator ?? this.#lifecycle.learner)?.copiedBytes;
  }

  /** When damage was last found in the stores of this node's validator, on the wall clock. */
  get damagedAt(): number | undefined {
    return this.#lifecycle.stores.damagedAt;
  }

  /** Resolves when this node's validators of former groups have closed their files. */
  get logsClosed(): Promise<unknown> {
    return this.#logsClosed;
  }

  get failure(): QuorateError | undefined {
    return this.#lifecycle.failure;
  }

  get standing(): Pick<OrderingStatus, 'hasForgotten' | 'fork' | 'needsRestart'> {
    const { standing, needsRestart } = this.#lifecycle;
    return { ...standing.status(), ...(needsRestart && { needsRestart }) };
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
    return this.#isWanted;
  }

  get refused(): ReadonlyMap<string, number> {
    return this.#traffic.refused;
  }

  neededPeers(): NodeId[] {
    return [...this.#traffic.neededPeers(), ...this.#state.pages.peers(), ...this.values.peers()];
  }

  get pending(): number {
    return this.#client?.driver.pending ?? 0;
  }

  get waitingMs(): number {
    return this.#client?.driver.waitingMs ?? 0;
  }

  /** The validators that are alive and announce that they validate for this group. */
  get present(): readonly NodeId[] {
    return this.presentIn(this.#group, this.group?.validators ?? []);
  }

  hasQuorum(): boolean {
    const { group } = this;
    return group !== undefined && this.present.length >= quorum(group.validators.length, group.f);
  }

  presentIn(group: string | undefined, validators: readonly NodeId[]): readonly NodeId[] {
    return validators.filter((id) => this.#finder.announcements.groupOf(id) === group);
  }

  /** The prevailing group of those that a quorum announces, whether or not this node follows it. */
  get announced(): PresentGroup | undefined {
    return this.#finder.announcements.present[0];
  }

  /** Stops the client and the validator, and resolves when the log is closed. It is idempotent. */
  stop(): Promise<void> {
    this.#stopped ??= this.#stop();
    return this.#stopped;
  }

  /** Ends the channels and timers of a client that has no calls and no subscribers. */
  protected rest(): void {
    this.#traffic.rest();
    this.#client?.events.stop();
    this.#switching.onSplitBrain();
  }

  /** Ends the rest, and asks what has changed meanwhile. */
  protected wake(): void {
    if (!this.#traffic.isResting) return;
    this.#traffic.wake();
    this.#yieldedAt = this.#parts.clock.now();
    this.#switching.onSplitBrain();
    this.askValidators();
  }

  protected askValidators(): void {
    this.#finder.ask(this.#finder.announcements.authors);
  }

  async #stop(): Promise<void> {
    this.#stopping.abort(stopped());
    const found = Promise.all([this.#finder.stop(), this.anchoring.stop()]);
    this.#founding?.stop();
    this.#switching.stop();
    this.#client?.stop();
    await Promise.all([this.#lifecycle.stop(), this.#logsClosed]);
    this.#traffic.stop();
    this.#state.stop();
    this.values.stop();
    await found;
  }

  /** Returns undefined while this node knows no group, or is about to leave it. Throws after an abort or a stop. */
  #callNow({ signal, timeoutMs = this.#parts.options.timeoutMs }: OrderingOptions): Call | undefined {
    signal?.throwIfAborted();
    this.#stopping.signal.throwIfAborted();
    const client = this.currentClient;
    return client && { client, signal, timeoutMs: Math.max(1, timeoutMs) };
  }

  /** Waits for a group to call. Throws like `#callNow`, and `NO_VALIDATORS` on timeout. */
  async #callWhenReady(options: OrderingOptions): Promise<Call> {
    const call = this.#callNow(options);
    if (call !== undefined) return call;
    const { clock } = this.#parts;
    const { signal, timeoutMs = this.#parts.options.timeoutMs } = options;
    const until = clock.now() + timeoutMs;
    if (this.#client === undefined) await this.#untilFound(timeoutMs, signal);
    // A group that this node is about to leave must not answer: a blank one would say that nothing is there.
    while (this.#isLeaving) {
      const waitMs = Math.min(until, this.#yieldedAt + switchMs) - clock.now();
      if (waitMs < 1) break;
      await untilAborted(within(clock, waitMs, this.#switching.next), firstOf(this.#stopping.signal, signal));
    }
    // After a switch, the node may still be looking for its anchor.
    while (this.#client === undefined) await this.#untilFound(Math.max(1, until - clock.now()), signal);
    return { client: this.#client, signal, timeoutMs: Math.max(1, until - clock.now()) };
  }

  /** Throws if this node's group gives way to another, and so takes no command. */
  #assertWritable(): void {
    const dispute = this.anchoring.keeper?.dispute;
    if (dispute?.givesWay === true) throw anchorDisputed(dispute.validators);
    const { splitBrain } = this;
    if (splitBrain?.givesWay !== true || this.definition === undefined) return;
    throw twoGroups(this.definition.name, splitBrain, this.#finder.isNamed);
  }

  get #isLeaving(): boolean {
    return this.#finder.announcements.splitBrain?.givesWay === true && !this.#finder.isNamed;
  }

  async #untilFound(timeoutMs: number, signal: AbortSignal | undefined): Promise<void> {
    this.#isWanted = true;
    this.#finder.askAll();
    const { home } = this.#parts;
    const why = (): QuorateError => {
      const missing = this.anchoring.search?.missing;
      if (missing !== undefined) return anchorMissing(missing, timeoutMs);
      return home === undefined
        ? noValidators(this.#finder.asked, timeoutMs, this.founding)
        : noneInHome(home, timeoutMs);
    };
    using late = new Deadline(this.#parts.clock, timeoutMs, why);
    await untilAborted(this.#opened.promise, firstOf(late.signal, this.#stopping.signal, signal));
  }

  #makeFinder(): GroupFinder {
    const { nameOf, log, options, onEvent } = this.#parts;
    return new GroupFinder({
      ...this.#parts,
      ...options,
      tools: this.#tools,
      succession: () => this.#client && this.anchoring.successionOf(this.#client),
      ownAnchor: () => this.anchoring.claimOf(this.validator),
      onHeard: () => this.anchoring.look(),
      isValidator: (peer) => this.#isValidator(peer),
      onSuccession: (from, succession) => this.#client?.onSuccession(from, succession),
      onFound: (definition, from) => {
        if (from.length > 0) {
          const message = `Learned the validators of this mesh from ${from.map(nameOf).join(', ')}.`;
          log('info', message, { group: idOf(definition) });
        }
        if (this.#client !== undefined) this.#opened = Promise.withResolvers();
        this.#client?.stop();
        this.#client = undefined;
        this.#group = idOf(definition);
        this.anchoring.follow(definition, from);
      },
      onSplitBrain: (splitBrain) => {
        this.#yieldedAt = this.#parts.clock.now();
        this.#switching.onSplitBrain();
        onEvent({ kind: 'splitBrain', splitBrain });
      },
      onConflict: (message) => log('error', message),
    });
  }

  #makeAnchoring(): Anchoring {
    const { options, anchorMemory: memory, isOutsider } = this.#parts;
    return new Anchoring({
      tools: this.#tools,
      finder: this.#finder,
      options,
      memory,
      open: (definition, start) => this.#open(definition, start),
      onDisputed: (definition) => {
        // An outsider follows whichever validators prevail, so it starts again from the founders.
        if (isOutsider === true) this.#finder.switchTo(definition);
      },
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
      client: () => this.#client?.driver,
    });
  }

  #makeSwitching(): Switching {
    const { entries, options, onEvent, onListenerError } = this.#parts;
    return new Switching({
      tools: this.#tools,
      finder: this.#finder,
      entries,
      trustsMembers: options.trustsMembers === true,
      isOutsider: this.#parts.isOutsider === true,
      group: () => this.group,
      copy: () => {
        // The replica may know of a change that the client does not, and the other way round.
        const groups = [this.group, this.validator?.group];
        const isRemoved = this.validator !== undefined && groups.every((one) => one && !isValidator(one, this.self));
        const { logState } = this;
        if (!isRemoved) return { held: logState };
        return { held: undefined, handedOver: this.group?.validators.length === 1 ? logState?.last : undefined };
      },
      onSwitched: (former, definition, reason) => {
        this.#client?.stop();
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
    const validates = this.#isFounder(definition) || (await this.#parts.validatedBefore(definition));
    if (validates) await lifecycle.start(definition);
  }

  #open(definition: GroupDefinition, { needed = [] }: Start): GroupClient {
    const { defer, makeMachine, onEvent } = this.#parts;
    const isSwitch = this.#subscriptions.values().some(({ remove }) => remove !== undefined);
    this.#client = new GroupClient({
      tools: this.#tools,
      definition,
      defer,
      machine: makeMachine(),
      needed,
      onNeeded: () => this.anchoring.keeper?.save(),
      onLookedUp: () => this.#parts.onLookedUp?.(),
      onGroup: (group) => {
        this.anchoring.keeper?.onGroup();
        onEvent({ kind: 'group', group });
        if (this.#hasSeat(group)) void this.#lifecycle.start(definition);
      },
    });
    for (const one of this.#subscriptions) one.remove = this.#client.events.subscribe(one.topic, one.subscriber);
    if (isSwitch) this.#client.events.useGroup(definition.founders); // Tells the subscribers to read again.
    onEvent({ kind: 'learned', definition });
    if (this.#isFounder(definition)) void this.#lifecycle.start(definition);
    this.#opened.resolve();
    return this.#client;
  }

  /** If the validators do not respond, asks the peers whether they have changed. */
  #noteSilence(error: unknown): void {
    if (isQuorateError(error, 'NO_QUORUM') || isQuorateError(error, 'UNKNOWN_OUTCOME')) this.#finder.askAll();
  }

  /** Returns true for the error of a request whose client ended because this node switched to another group. */
  #isCutShort(error: unknown): boolean {
    return isQuorateError(error, 'STOPPED') && !this.#stopping.signal.aborted;
  }

  #recipients(): Recipients {
    const { validator, learner, standing } = this.#lifecycle;
    return {
      traffic: this.#traffic,
      finder: this.#finder,
      group: this.#group,
      search: this.anchoring.search,
      client: this.#client,
      validator,
      learner,
      rollCall: standing.rollCall,
    };
  }

  /** A sole founder would decide alone on an empty disk, so it gives up its seat once peers report later validators. */
  #isFounder(definition: GroupDefinition): boolean {
    const { founders } = definition;
    return this.#hasSeat(founders) && !(founders.validators.length === 1 && this.#finder.hasHeardOfChanges(definition));
  }

  /** An outsider may have belonged to the home before, and still be listed. */
  #hasSeat(group: Group): boolean {
    return this.#parts.isOutsider !== true && isValidator(group, this.self);
  }

  #isValidator(peer: NodeId): boolean {
    return this.group?.validators.includes(peer) === true;
  }
}
