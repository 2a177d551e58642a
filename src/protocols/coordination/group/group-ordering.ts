/**
 * Orders commands through the validators of the mesh. Every node is their client (`session.ts`), and a validator also
 * runs a replica (`validator-seat.ts`). Commands and queries wait until the group is found (`finder.ts`).
 */

import { duration } from '../../../duration.ts';
import { isQuorateError, QuorateError, stopped } from '../../../errors.ts';
import type { NodeId } from '../../../node-id.ts';
import type { Network } from '../../../p2p/network.ts';
import { Deadline, firstOf, untilAborted } from '../../../waiting.ts';
import { SignatureVerifier } from '../../pbft/driver/verifier.ts';
import { decodeMessage, encodeMessage } from '../../pbft/encoding.ts';
import { type Group, isValidator } from '../../pbft/group.ts';
import { emptyStatus, messageNumbers } from '../../pbft/messages.ts';
import type { Certificate } from '../certificates/certificate.ts';
import type { Ordering, OrderingOptions, ReadOptions, Subscriber } from '../ordering.ts';
import { type GroupDefinition, idOf } from './definition.ts';
import { type FinderParts, GroupFinder } from './finder.ts';
import type { GroupFrame } from './frames.ts';
import type { Rivalry } from './rivals.ts';
import { GroupSession, type Health } from './session.ts';
import { type GroupTools, GroupTraffic } from './traffic.ts';
import type { Validator } from './validator.ts';
import { isFullDisk, type SeatEvent, type SeatParts, ValidatorSeat } from './validator-seat.ts';

export interface GroupOptions extends Pick<FinderParts, 'founders' | 'pinned'>, Pick<SeatParts, 'trustChanges'> {
  /** The default timeout, in milliseconds. */
  readonly timeoutMs: number;
}

export interface GroupOrderingParts
  extends Pick<FinderParts, 'meshName' | 'memory' | 'entries'>,
    Pick<SeatParts, 'makeMachine' | 'openLog' | 'validatorSince'>,
    Pick<GroupTools, 'identity' | 'clock' | 'nameOf'> {
  readonly network: Network;
  readonly protocolSuffix?: string;
  readonly ensureConnected: (peer: NodeId, signal?: AbortSignal) => Promise<void>;
  /** Returns true if this node was a validator of the group. Its log then shows whether it still is. */
  readonly validatedBefore: (definition: GroupDefinition) => Promise<boolean>;
  readonly verifier?: SignatureVerifier;
  /** As in `ClientDriver`. */
  readonly defer?: (run: () => void) => void;
  readonly options: GroupOptions;
  readonly onMisbehaviour: (peer: NodeId, reason: string) => void;
  readonly onListenerError: (error: unknown, where: string) => void;
  readonly log: (level: 'debug' | 'info' | 'warn' | 'error', message: string, data?: Record<string, unknown>) => void;
  readonly onEvent: (event: GroupEvent) => void;
}

export type GroupEvent =
  | { readonly kind: 'learned'; readonly definition: GroupDefinition }
  | { readonly kind: 'group'; readonly group: Group }
  | SeatEvent
  /** A rival group of validators has appeared in this mesh, or has disappeared. */
  | { readonly kind: 'rivalry'; readonly rivalry: Rivalry | undefined };

export class GroupOrdering implements Ordering {
  readonly #parts: GroupOrderingParts;
  readonly #tools: GroupTools;
  readonly #traffic: GroupTraffic;
  readonly #finder: GroupFinder;
  readonly #seat: ValidatorSeat;
  readonly #stopping = new AbortController();
  #session: GroupSession | undefined;

  constructor(parts: GroupOrderingParts) {
    this.#parts = parts;
    const { identity, network, clock, nameOf, ensureConnected, onMisbehaviour, protocolSuffix = '' } = parts;
    const verifier = parts.verifier ?? new SignatureVerifier();
    this.#traffic = new GroupTraffic({
      ...{ self: this.self, network, protocolSuffix, clock, ensureConnected, onMisbehaviour },
      isValidator: (peer) => this.#isValidator(peer),
      onMessage: (from, bytes, number) => this.#onMessage(from, bytes, number),
      onFrame: (from, frame) => this.#onFrame(from, frame),
      onLink: (peer, isOpen) => {
        if (!isOpen) this.validator?.replica.suspect(peer);
        this.#session?.client.onLink(peer, isOpen);
      },
      onOpened: (peer) => this.#session?.events.resubscribe(peer),
      onGone: (peer) => this.validator?.forget(peer),
    });
    this.#tools = {
      ...{ identity, clock, traffic: this.#traffic, verifier, nameOf },
      sign: (bytes) => {
        const signature = identity.sign(bytes);
        verifier.remember({ signer: identity.id, bytes, signature });
        return signature;
      },
      ownFailure: () => this.failure,
      onError: parts.onListenerError,
    };
    this.#finder = this.#makeFinder();
    this.#seat = this.#makeSeat();
  }

  get self(): NodeId {
    return this.#parts.identity.id;
  }

  /** Founds or loads the group, without waiting for peers. Rejects if this node must be a validator and cannot. */
  async start(): Promise<void> {
    const definition = await this.#finder.start();
    if (definition === undefined) return;
    const validates = isValidator(definition.founders, this.self) || (await this.#parts.validatedBefore(definition));
    if (validates) await this.#seat.take(definition);
    // With a full disk the node still starts. It reports the failure, and validates once there is space.
    if (this.failure !== undefined && !isFullDisk(this.failure)) throw this.failure;
  }

  /** Makes this node the only validator, unless it has found a group by now. */
  found(): Promise<void> {
    return this.#finder.found();
  }

  /** Resolves when the validators are known. Rejects with `NO_VALIDATORS` on timeout, or the errors of any command. */
  async known(options: OrderingOptions = {}): Promise<void> {
    await this.#ready(options);
  }

  async submit(command: Uint8Array, options: OrderingOptions = {}): Promise<Uint8Array> {
    const { session, within } = await this.#ready(options);
    this.#requireStanding();
    return this.#answered(session.client.submit(command, within));
  }

  async query(query: Uint8Array, options: ReadOptions = {}): Promise<Uint8Array> {
    const { session, within } = await this.#ready(options);
    const local = options.consistency === 'local';
    if (local && this.validator !== undefined) return this.validator.query(query);
    // A group that yields to a rival orders nothing, not even reads. But its state is frozen, so no read is stale.
    const mayOrder = !local && this.rivalry?.givesWay !== true;
    return this.#answered(session.query(query, mayOrder, within));
  }

  subscribe(topic: string, subscriber: Subscriber): () => void {
    if (this.#session !== undefined) return this.#session.events.subscribe(topic, subscriber);
    // No group is known yet; the subscription is made when one is.
    let remove: (() => void) | undefined;
    let wanted = true;
    void this.#finder.whenFound.then(() => {
      if (wanted) remove = this.#session?.events.subscribe(topic, subscriber);
    });
    return () => {
      wanted = false;
      remove?.();
    };
  }

  async certify(query: Uint8Array, options: OrderingOptions = {}): Promise<Certificate> {
    const { session, within } = await this.#ready(options);
    return session.certify(query, within);
  }

  /** Votes for new validators. Returns the sequence after which they take over, or 0 while votes are missing. */
  async reconfigure(validators: readonly NodeId[], f: number, options: OrderingOptions = {}): Promise<number> {
    const { session, within } = await this.#ready(options);
    this.#requireStanding();
    return session.client.reconfigure(validators, f, within);
  }

  async health(options: OrderingOptions = {}): Promise<ReadonlyMap<NodeId, Health | undefined>> {
    const { session, within } = await this.#ready(options);
    return session.health(within);
  }

  get definition(): GroupDefinition | undefined {
    return this.#finder.definition;
  }

  get group(): Group | undefined {
    return this.#session?.client.group;
  }

  /** Returns the validators of an epoch, if this node has a proof of it. */
  groupAt(epoch: number): Group | undefined {
    return this.#session?.client.groupAt(epoch);
  }

  get validator(): Validator | undefined {
    return this.#seat.validator;
  }

  get failure(): QuorateError | undefined {
    return this.#seat.failure;
  }

  get rivalry(): Rivalry | undefined {
    return this.#finder.rivals.rivalry;
  }

  get refused(): ReadonlyMap<string, number> {
    return this.#traffic.refused;
  }

  neededPeers(): NodeId[] {
    return this.#traffic.neededPeers();
  }

  get pending(): number {
    return this.#session?.client.pending ?? 0;
  }

  get waitingMs(): number {
    return this.#session?.client.waitingMs ?? 0;
  }

  /** The validators that are alive and announce that they validate for this group. */
  get present(): readonly NodeId[] {
    const { definition, group } = this;
    if (definition === undefined || group === undefined) return [];
    const speakers = this.#finder.rivals.speakersOf(idOf(definition));
    return group.validators.filter((id) => speakers.has(id));
  }

  async stop(): Promise<void> {
    if (this.#stopping.signal.aborted) return;
    this.#stopping.abort(stopped());
    const found = this.#finder.stop();
    this.#session?.stop();
    await this.#seat.stop();
    this.#traffic.stop();
    await found;
  }

  #makeFinder(): GroupFinder {
    const { meshName, memory, entries, network, nameOf, log, options, onEvent } = this.#parts;
    return new GroupFinder({
      ...{ tools: this.#tools, meshName, memory, entries, network },
      founders: options.founders,
      pinned: options.pinned,
      succession: () => this.validator?.catchUp() ?? this.#session?.succession,
      onSuccession: (from, succession) => this.#session?.client.receive(from, succession),
      onFound: (definition, from) => {
        if (from.length > 0) {
          const message = `Learned the validators of this mesh from ${from.map(nameOf).join(', ')}.`;
          log('info', message, { group: idOf(definition) });
        }
        this.#open(definition);
      },
      onReplaced: (former, definition) => {
        const message = `From now on this node follows another group of validators for '${meshName}' than at its last start. The locks, tasks and shared data of the former group are not carried over. To go back, see "Two groups of validators" in docs/operations.md.`;
        log('warn', message, { former: idOf(former), group: idOf(definition) });
      },
      onRivalry: (rivalry) => onEvent({ kind: 'rivalry', rivalry }),
      onConflict: (message) => log('error', message),
    });
  }

  #makeSeat(): ValidatorSeat {
    const { makeMachine, openLog, validatorSince, options, onEvent } = this.#parts;
    return new ValidatorSeat({
      ...{ tools: this.#tools, makeMachine, openLog, validatorSince, onEvent },
      trustChanges: options.trustChanges,
      rivals: this.#finder.rivals,
      submit: (command) => this.submit(command),
      reconfigure: (validators, f) => this.reconfigure(validators, f),
      onSuccession: (succession) => this.#session?.client.receive(this.self, succession),
    });
  }

  #open(definition: GroupDefinition): void {
    const { defer, makeMachine, onEvent } = this.#parts;
    this.#session = new GroupSession({
      ...{ tools: this.#tools, definition, defer },
      machine: makeMachine(),
      onGroup: (group) => {
        onEvent({ kind: 'group', group });
        if (isValidator(group, this.self)) void this.#seat.take(definition);
      },
    });
    onEvent({ kind: 'learned', definition });
    if (isValidator(definition.founders, this.self)) void this.#seat.take(definition);
  }

  async #ready(options: OrderingOptions) {
    const { signal, timeoutMs = this.#parts.options.timeoutMs } = options;
    const { clock } = this.#parts;
    signal?.throwIfAborted();
    this.#stopping.signal.throwIfAborted();
    const began = clock.now();
    if (this.#session === undefined) await this.#untilFound(timeoutMs, signal);
    const within = { signal, timeoutMs: Math.max(1, timeoutMs - (clock.now() - began)) };
    return { session: this.#session as GroupSession, within };
  }

  async #untilFound(timeoutMs: number, signal: AbortSignal | undefined): Promise<void> {
    this.#finder.askAll();
    using late = new Deadline(this.#parts.clock, timeoutMs, () => noValidators(this.#finder.asked, timeoutMs));
    await untilAborted(this.#finder.whenFound, firstOf(late.signal, this.#stopping.signal, signal));
  }

  /** Awaits an answer. If the validators do not respond, asks the peers whether they have changed. */
  async #answered<T>(answer: Promise<T>): Promise<T> {
    try {
      return await answer;
    } catch (error) {
      if (isQuorateError(error, 'NO_QUORUM') || isQuorateError(error, 'UNKNOWN_OUTCOME')) this.#finder.askAll();
      throw error;
    }
  }

  #requireStanding(): void {
    const { rivalry, definition } = this;
    if (rivalry?.givesWay !== true || definition === undefined) return;
    const { founders } = this.#parts.options;
    throw twoGroups(definition, rivalry, founders !== undefined);
  }

  #isValidator(peer: NodeId): boolean {
    return this.group?.validators.includes(peer) === true;
  }

  #onMessage(from: NodeId, bytes: Uint8Array, number: number): void {
    if (number === messageNumbers.request && this.rivalry?.givesWay === true) {
      this.#traffic.count('agreement: this group gives way to another');
      return;
    }
    if (forClients.has(number)) this.#session?.client.receive(from, bytes);
    if (number === messageNumbers.reply || number === messageNumbers.readReply) return;
    if (this.validator !== undefined) this.validator.replica.receive(from, bytes);
    else if (number === messageNumbers.status) this.#onStatus(from, bytes);
  }

  /** Requests the succession from a validator of a later epoch, which may have just added this node as a validator. */
  #onStatus(from: NodeId, bytes: Uint8Array): void {
    const { definition, group } = this;
    if (definition === undefined || group === undefined) return;
    const decoded = decodeMessage(bytes, definition.parameters);
    if (typeof decoded === 'string' || decoded.message.type !== 'status') return;
    if (decoded.message.epoch <= group.epoch) return;
    this.#traffic.send(from, encodeMessage(emptyStatus(group.epoch)));
  }

  #onFrame(from: NodeId, frame: GroupFrame): void {
    if (frame.type === 'which') this.#finder.onWhich(from);
    else if (frame.type === 'group') this.#finder.onGroup(from, frame);
    else if (answers.has(frame.type)) this.#session?.onFrame(from, frame);
    else this.validator?.onFrame(from, frame);
  }
}

/** Messages of the agreement that clients read; `catchUp` and `status` are for replicas as well. */
const forClients: ReadonlySet<number> = new Set([
  messageNumbers.reply,
  messageNumbers.readReply,
  messageNumbers.catchUp,
  messageNumbers.status,
]);
/** The frames that validators send to clients. */
const answers: ReadonlySet<string> = new Set(['certified', 'healthy', 'subscribed', 'event', 'gap']);

function twoGroups(definition: GroupDefinition, { other }: Rivalry, isNamed: boolean): QuorateError {
  const own = idOf(definition);
  const cure = isNamed
    ? 'Restart this node without `coordination.validators`'
    : 'Stop this node, delete the file `validators` in its data directory, and start it while the others can be reached';
  return new QuorateError(
    'REJECTED',
    `There are two groups of validators for '${definition.name}', which were founded separately. The one that this node follows, ${own.slice(0, 8)}, gives way to ${other.group.slice(0, 8)} and orders nothing more; what it holds can be read. ${cure}: then it follows the other.`,
    { reason: 'two-groups', group: own, other: other.group, validators: other.validators },
  );
}

function noValidators(asked: readonly NodeId[], afterMs: number): QuorateError {
  const why =
    asked.length === 0
      ? "This node has reached no other member. 'quorate doctor' says which addresses it tried."
      : `It asked ${asked.length === 1 ? '1 member' : `${asked.length} members`}. The mesh gets validators from the first node with mode: 'cluster' that starts without a bootstrap address: start it, or correct the address that the others were given. Nodes with mode: 'hybrid' decide only for their zones (scope: 'zone').`;
  return new QuorateError(
    'NO_VALIDATORS',
    `This node found no validators of its mesh within ${duration(afterMs)}. ${why} A node with discover: false (--ephemeral) decides only if you name it: coordination.validators: ['self'] (--validators self).`,
    { asked, afterMs },
  );
}
