/**
 * Manages the lifecycle of this process's validator. If the system refuses a read or a write, the validator restarts
 * from its log, as after a crash, until that works. It also does so if a store is damaged, and then copies what it lacks
 * from its peers. Any other failure is permanent. `votes/standing.ts` decides at each start whether it may vote.
 *
 * It announces its group to other nodes. If changes of validators are trusted, it seconds the votes of others.
 */

import { codeOf } from '../../../base/catching.ts';
import { isError, messageOf, QuorateError } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Timer } from '../../../base/runtime/clock.ts';
import type { ChunkExchange } from '../../../p2p/chunks/chunk-exchange.ts';
import { RowTree } from '../../../storage/tree/row-tree.ts';
import type { ClientDriver } from '../../pbft/driver/client-driver.ts';
import { canPass } from '../../pbft/driver/log-errors.ts';
import { createMemoryLog, type WriteAheadLog } from '../../pbft/driver/write-ahead-log.ts';
import type { LogRecord, ReplicaEvent } from '../../pbft/effects.ts';
import { decodeOutcome } from '../../pbft/encoding.ts';
import { isValidator } from '../../pbft/group.ts';
import { groupOfRecords } from '../../pbft/recovery.ts';
import type { RequestResult } from '../../pbft/replicated.ts';
import { votes } from '../../pbft/state.ts';
import { anchorOf } from '../../pbft/succession.ts';
import { type CoordinationMachine, FormatNotLoadedError } from '../machine/machine.ts';
import type { GroupAnnouncements } from './announcements.ts';
import { type GroupDefinition, idOf } from './definition.ts';
import type { EventServer } from './event-server.ts';
import { Learner } from './state/learner.ts';
import type { Readiness } from './state/readiness.ts';
import { damageIn, type StoreFiles, ValidatorStores } from './state/stores.ts';
import type { LogState } from './switching.ts';
import type { GroupTools } from './traffic.ts';
import { Validator, type ValidatorParts } from './validator.ts';
import { Standing, type StandingEvent, type StandingFiles } from './votes/standing.ts';

export type ValidatorEvent =
  /** The replica of this process has started. */
  | { readonly kind: 'validating' }
  | Extract<ReplicaEvent, { kind: 'evidence' | 'diverged' }>
  /** A store is damaged. The replica starts again, and repairs it. */
  | { readonly kind: 'repairing'; readonly error: QuorateError }
  /** A chunk of a large value is damaged. The replica goes on, and fetches it again. */
  | { readonly kind: 'damaged' }
  | StandingEvent
  | { readonly kind: 'failed'; readonly error: QuorateError };

export interface LifecycleParts extends StandingFiles {
  readonly tools: GroupTools;
  readonly makeMachine: (tree?: RowTree) => CoordinationMachine;
  /** Replaces `makeMachine` for a replica without a checkpoint, and for one whose machine has thrown `met`. */
  readonly loadMachine?:
    | ((tree: RowTree, met: FormatNotLoadedError | undefined) => Promise<CoordinationMachine>)
    | undefined;
  readonly stores: StoreFiles;
  readonly pages: Pick<ChunkExchange, 'fetch'>;
  /** Returns when this node first became a validator of the group, on the wall clock, in milliseconds since 1970. */
  readonly validatorSince: (definition: GroupDefinition) => Promise<number>;
  /** Second every change of validators that another validator has voted for. */
  readonly trustChanges: boolean;
  /** True if the group keeps its precedence while it has decided nothing, because members may be malicious. */
  readonly isGuarded?: boolean;
  readonly announcements: Pick<GroupAnnouncements, 'claim' | 'withdraw'>;
  readonly submit: (command: Uint8Array) => Promise<unknown>;
  readonly reconfigure: (validators: readonly NodeId[], f: number) => Promise<unknown>;
  /** This node's client of the group. A new replica starts from what it knows, and tells it of changes. */
  readonly client: () => Pick<ClientDriver, 'group' | 'succession' | 'adopt' | 'receive'> | undefined;
  readonly onEvent: (event: ValidatorEvent) => void;
  /** Observes the requests of each executed batch. */
  readonly onExecuted?: ((results: readonly RequestResult[]) => void) | undefined;
}

/** The system's error codes for a full disk. */
const fullDisk: ReadonlySet<string | undefined> = new Set(['ENOSPC', 'EDQUOT']);
/** The interval between restarts while the disk fails, in milliseconds. */
const retryMs = 5_000;
/** Votes for different validators within this time count as simultaneous. Milliseconds; a guess. */
const contestMs = 5_000;
/** Damaged chunks that are found within this many milliseconds of each other are one event. */
const sameDamageMs = 60_000;

export class ValidatorLifecycle {
  readonly stores: ValidatorStores;
  readonly standing: Standing;
  readonly #parts: LifecycleParts;
  #validator: Validator | undefined;
  /** The subscriptions at the latest validator. Channels outlast its restart, so no peer would subscribe again. */
  #subscriptions: EventServer | undefined;
  #learner: Learner | undefined;
  #log: WriteAheadLog | undefined;
  /** The machine, for as long as it is blank. */
  #blank: CoordinationMachine | undefined;
  #starting: Promise<void> | undefined;
  #failure: QuorateError | undefined;
  #retry: Timer | undefined;
  #isStopped = false;
  /** When damage was last found, on the monotonic clock. */
  #damagedAt: number | undefined;
  #met: FormatNotLoadedError | undefined;
  /** The change that wins among the recent votes, and the monotonic time until which it prevails. */
  #leading: { readonly change: string; readonly until: number } | undefined;
  /** The last outranked vote. It is seconded later, unless its voter votes again or a change is decided. */
  #outranked: { readonly voter: NodeId; readonly timer: Timer } | undefined;
  /** The change that this node seconded last. That vote may still be in flight, and then replaces its current one. */
  #seconded: string | undefined;
  /** The change whose seconding vote has had no answer yet. */
  #unanswered: string | undefined;

  constructor(parts: LifecycleParts) {
    this.#parts = parts;
    this.stores = new ValidatorStores(parts.stores, parts.tools.clock);
    this.standing = new Standing({
      ...parts,
      followed: () => parts.client()?.group,
      replica: () => this.#validator?.replica.state,
      onChange: (definition) => {
        this.#stopValidator();
        parts.announcements.withdraw();
        this.#starting = this.#start(definition);
      },
    });
  }

  get validator(): Validator | undefined {
    return this.#validator;
  }

  /** The replica that copies the state while this node is a candidate. */
  get learner(): Validator | undefined {
    return this.#learner?.validator;
  }

  get failure(): QuorateError | undefined {
    return this.#failure;
  }

  /** True if a file of the running validator has failed in a way that only a new start of the node examines. */
  get needsRestart(): boolean {
    const failure = this.#failure;
    return failure?.data['code'] === 'DATA_DIR_UNUSABLE' && !this.#mayRetry(failure);
  }

  /** The state of this node's log of the group, or undefined if it has none. */
  get logState(): LogState | undefined {
    const state = this.#validator?.replica.state;
    if (state === undefined) return this.#starting && { last: Number.POSITIVE_INFINITY, isBlank: false };
    const last = Math.max(state.log.highest, state.replicated.executed);
    return { last, isBlank: this.#blank?.isBlank() === true && last === state.replicated.executed };
  }

  /** Starts the validator, unless it was started before. Resolves when it is running or has failed. */
  start(definition: GroupDefinition): Promise<void> {
    if (!this.#isStopped) this.#starting ??= this.#start(definition);
    return this.#starting ?? Promise.resolve();
  }

  /** Returns whether this node has the state of `seq`. A node without a validator starts to copy it. */
  readiness(definition: GroupDefinition, seq: number): Readiness {
    if (this.#starting === undefined && !this.#isStopped) {
      this.#learner ??= this.#makeLearner(definition);
      this.#learner.want();
    }
    const replica = this.#validator ?? this.learner;
    const isReady = replica?.holds(seq) === true;
    return {
      isReady,
      checkedBytes: replica?.checkedBytes,
      bytes: this.stores.bytes,
      failure: this.#failure?.message ?? this.#learner?.failure,
    };
  }

  forget(peer: NodeId): void {
    this.#subscriptions?.forget(peer);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#retry?.cancel();
    this.#outranked?.timer.cancel();
    this.#validator?.stop();
    this.standing.stop();
    await Promise.all([this.#starting, this.#learner?.stop()]);
    await this.#log?.close();
    await this.standing.close();
    await this.stores.close();
  }

  async #start(definition: GroupDefinition): Promise<void> {
    try {
      await this.#log?.close();
      await this.#run(definition);
    } catch (error) {
      if (this.#beginsMigration(error) || this.#beginsRepair(error)) await this.#start(definition);
      else this.#fail(asFailure(error), definition);
    }
  }

  async #run(definition: GroupDefinition): Promise<void> {
    const { tools, onEvent } = this.#parts;
    const inherited = this.learner?.wholeRoots ?? [];
    if (this.#learner !== undefined) await this.#learner.stop();
    this.#learner = undefined;
    const seat = await this.standing.open(definition);
    if (seat === undefined) {
      this.#failure = undefined;
      return;
    }
    const { log, firstEpoch } = seat;
    this.#log = log;
    const { validators } = groupOfRecords(log.recovered) ?? definition.founders;
    const hasPeers = validators.some((id) => id !== tools.identity.id);
    const common = await this.#commonParts(definition, hasPeers, log.recovered.some(isCheckpoint));
    const { machine } = common;
    const rollCall = await seat.begin();
    if (this.#isStopped) return;
    const validator = new Validator({
      ...common,
      log,
      firstEpoch,
      rollCall,
      inherited,
      isLearner: false,
      isSuspect: this.#damagedAt !== undefined,
      onEvent: (event) => {
        if (event.kind === 'epoch') this.#onValidators(definition);
        if (event.kind === 'executed') this.#onExecuted(event);
        if (this.#blank?.isBlank() === false) {
          this.#blank = undefined;
          void this.#claim(definition);
        }
        if (event.kind === 'evidence' || event.kind === 'diverged') onEvent(event);
      },
      onFailed: (error) => {
        if (this.#beginsMigration(error.cause) || this.#beginsRepair(error)) this.#starting = this.#start(definition);
        else this.#fail(error, definition);
      },
    });
    this.#blank = validator.replica.state.isDamaged || !machine.isBlank() ? undefined : machine;
    this.#validator = validator;
    rollCall.start();
    validator.start();
    if (this.#validator !== validator) {
      // The validator failed while replaying its log, and has scheduled a tick since.
      validator.stop();
      return;
    }
    if (this.#subscriptions !== undefined) validator.events.inherit(this.#subscriptions);
    this.#subscriptions = validator.events;
    this.#failure = undefined;
    this.#onValidators(definition);
    onEvent({ kind: 'validating' });
  }

  async #commonParts(definition: GroupDefinition, hasPeers: boolean, hasCheckpoint = false) {
    const { tools, makeMachine, loadMachine, pages, submit } = this.#parts;
    const stores = await this.stores.open(definition, hasPeers);
    const tree = new RowTree(stores.rows);
    const mustLoad = loadMachine !== undefined && (!hasCheckpoint || this.#met !== undefined);
    const machine = mustLoad ? await loadMachine(tree, this.#met) : makeMachine(tree);
    const servedAt = (): number => this.stores.servedAt;
    const own = {
      hasPeers,
      servedAt,
      trusted: this.#parts.client()?.succession,
      pageBudget: this.#parts.stores.pageBudget,
      onDamage: () => this.#onDamagedChunk(),
    };
    return { tools, definition, machine, stores, pages, submit, ...own } satisfies Partial<ValidatorParts>;
  }

  #onDamagedChunk(): void {
    const { damagedAt = Number.NEGATIVE_INFINITY } = this.stores;
    this.stores.noteDamage();
    if (this.#parts.tools.clock.wallNow() - damagedAt > sameDamageMs) this.#parts.onEvent({ kind: 'damaged' });
  }

  #makeLearner(definition: GroupDefinition): Learner {
    return new Learner({
      clock: this.#parts.tools.clock,
      make: async (isSuspect, onFailed) => {
        const common = await this.#commonParts(definition, true);
        const own = { log: createMemoryLog(), inherited: [], isLearner: true, onEvent: () => undefined };
        return new Validator({ ...common, ...own, isSuspect, onFailed });
      },
    });
  }

  /** Returns true if the validator must start again, with a machine that reads the state which caused this error. */
  #beginsMigration(error: unknown): boolean {
    if (!(error instanceof FormatNotLoadedError) || error.message === this.#met?.message) return false;
    this.#met = error;
    this.#stopValidator();
    return true;
  }

  /** Returns true if the validator must start again at once, to repair the damage which caused this error. */
  #beginsRepair(error: unknown): boolean {
    const damage = this.#repairable(error);
    if (damage === undefined || this.#isStopped) return false;
    const now = this.#parts.tools.clock.now();
    const isRepeated = now < (this.#damagedAt ?? Number.NEGATIVE_INFINITY) + retryMs;
    this.#damagedAt = now;
    this.stores.noteDamage();
    if (isRepeated) return false;
    this.#stopValidator();
    this.#parts.onEvent({ kind: 'repairing', error: damage });
    return true;
  }

  /** A log in memory has no size. It would forget its votes in a restart. */
  #repairable(error: unknown): QuorateError | undefined {
    return this.#log?.bytes === 0 ? undefined : damageIn(error);
  }

  #fail(error: QuorateError, definition: GroupDefinition): void {
    const isNews = this.#failure === undefined;
    this.#failure = error;
    this.#stopValidator();
    if (this.#isStopped) return;
    this.#parts.announcements.withdraw();
    if (isNews) this.#parts.onEvent({ kind: 'failed', error });
    if (!this.#mayRetry(error)) return;
    this.#retry = this.#parts.tools.clock.after(retryMs, () => {
      this.#starting = this.#start(definition);
    });
  }

  #mayRetry(error: QuorateError): boolean {
    return canPass(error) || this.#repairable(error) !== undefined;
  }

  #stopValidator(): void {
    this.#validator?.stop();
    this.#validator = undefined;
    this.standing.pause();
  }

  #onValidators(definition: GroupDefinition): void {
    this.standing.onEpoch();
    this.#leading = undefined;
    this.#outranked?.timer.cancel();
    this.#seconded = undefined;
    if (this.#validator !== undefined) this.#informClient(this.#validator);
    void this.#claim(definition);
  }

  /** A client that knows only the founders takes the replica's word. Any other gets the proofs. */
  #informClient(validator: Validator): void {
    const client = this.#parts.client();
    if (client === undefined) return;
    const { succession } = validator.replica.state;
    const anchor = client.group.epoch === 0 && succession.base.epoch > 0 ? anchorOf(succession) : undefined;
    if (anchor !== undefined) client.adopt(anchor);
    const proofs = validator.catchUp(client.group.epoch);
    if (proofs !== undefined) client.receive(this.#parts.tools.identity.id, proofs);
  }

  async #claim(definition: GroupDefinition): Promise<void> {
    const { announcements, tools, validatorSince } = this.#parts;
    const since = await validatorSince(definition).catch((error: unknown) => {
      tools.onError(error, 'reading when this node became a validator');
      return Math.floor(tools.clock.wallNow());
    });
    const state = this.#validator?.replica.state;
    if (this.#isStopped || state === undefined) return;
    const { validators, f } = state.group;
    const isBlank = this.#parts.isGuarded !== true && this.#blank?.isBlank() === true;
    if (votes(state)) announcements.claim({ group: idOf(definition), validators, f, since, isBlank });
    else announcements.withdraw();
  }

  #onExecuted({ results }: Extract<ReplicaEvent, { kind: 'executed' }>): void {
    this.#parts.onExecuted?.(results);
    if (!this.#parts.trustChanges) return;
    for (const { request, result } of results) {
      const { operation, client } = request;
      // The others second this node's votes in turn. Seconding a refused vote would never end.
      if (operation.kind !== 'reconfigure' || decodeOutcome(result)?.kind !== 'voted') continue;
      if (this.#outranked?.voter === client) this.#outranked.timer.cancel();
      this.#second(client, operation.validators, operation.f);
    }
  }

  /**
   * Seconds a vote. If a recent vote for another change outranks it, it must wait. All validators rank changes alike,
   * by their text. Otherwise two validators that vote at once would keep swapping their votes.
   */
  #second(voter: NodeId, validators: readonly NodeId[], f: number): void {
    const { tools, reconfigure } = this.#parts;
    const validator = this.#validator;
    if (this.#isStopped || validator === undefined || validator.nextGroup !== undefined) return;
    if (!isValidator(validator.group, voter) || !isValidator(validator.group, tools.identity.id)) return;
    const change = `${f} ${validators.join(' ')}`;
    const now = tools.clock.now();
    if (this.#leading !== undefined && now < this.#leading.until && change < this.#leading.change) {
      this.#outranked?.timer.cancel();
      const timer = tools.clock.after(this.#leading.until - now, () => this.#second(voter, validators, f));
      this.#outranked = { voter, timer };
      return;
    }
    this.#leading = { change, until: now + contestMs };
    // Seconding an equal vote would never end either.
    if (validator.votesLike(voter) && (this.#seconded ?? change) === change) return;
    if (this.#unanswered === change) return;
    this.#seconded = change;
    this.#unanswered = change;
    void reconfigure(validators, f)
      .catch((error: unknown) => tools.onError(error, 'seconding a change of validators'))
      .finally(() => {
        if (this.#unanswered === change) this.#unanswered = undefined;
      });
  }
}

const isCheckpoint = ({ kind }: LogRecord): boolean => kind === 'checkpoint';

export const isFullDisk = (error: unknown): boolean =>
  fullDisk.has(codeOf(error)) || (isError(error) && isFullDisk(error.cause));

function asFailure(error: unknown): QuorateError {
  if (error instanceof QuorateError) return error;
  const why = messageOf(error);
  return new QuorateError(
    'VALIDATOR_FAILED',
    `The validator of this process cannot run: ${why}`,
    { reason: why },
    { cause: error },
  );
}
