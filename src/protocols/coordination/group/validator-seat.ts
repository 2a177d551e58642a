/**
 * Manages the lifecycle of this process's validator. It starts once, and a failure is permanent, because a restart does
 * not repair a broken disk. The exception is a full disk: the validator then restarts from its log, as after a crash.
 *
 * The seat announces its group to other nodes. If changes of validators are trusted, it seconds the votes of others.
 */
import type { Timer } from '../../../clock.ts';
import { messageOf, QuorateError } from '../../../errors.ts';
import type { NodeId } from '../../../node-id.ts';
import { codeOf } from '../../../p2p/whole-file.ts';
import type { WriteAheadLog } from '../../pbft/driver/write-ahead-log.ts';
import type { ReplicaEvent } from '../../pbft/effects.ts';
import { isValidator } from '../../pbft/group.ts';
import { decodeOutcome } from '../../pbft/outcome.ts';
import type { CoordinationMachine } from '../machine/machine.ts';
import { type GroupDefinition, idOf } from './definition.ts';
import type { Rivals } from './rivals.ts';
import type { GroupTools } from './traffic.ts';
import { Validator } from './validator.ts';

export type SeatEvent =
  /** The replica of this process has started. */
  | { readonly kind: 'validating' }
  | { readonly kind: 'replica'; readonly event: ReplicaEvent }
  | { readonly kind: 'failed'; readonly error: QuorateError };

export interface SeatParts {
  readonly tools: GroupTools;
  readonly makeMachine: () => CoordinationMachine;
  /** Opens this node's validator log. Rejects if the node may not or cannot have one. */
  readonly openLog: (definition: GroupDefinition) => Promise<WriteAheadLog>;
  /** Returns when this node first became a validator of the group, on the wall clock, in milliseconds since 1970. */
  readonly validatorSince: (definition: GroupDefinition) => Promise<number>;
  /** Second every change of validators that another validator has voted for. */
  readonly trustChanges: boolean;
  readonly rivals: Pick<Rivals, 'claim' | 'withdraw'>;
  readonly submit: (command: Uint8Array) => Promise<unknown>;
  readonly reconfigure: (validators: readonly NodeId[], f: number) => Promise<unknown>;
  /** Called with this replica's succession to the current validators. */
  readonly onSuccession: (succession: Uint8Array) => void;
  readonly onEvent: (event: SeatEvent) => void;
}

/** The system's error codes for a full disk. */
const fullDisk: ReadonlySet<string | undefined> = new Set(['ENOSPC', 'EDQUOT']);
/** The interval between restarts while the disk is full, in milliseconds. */
const retryMs = 5_000;
/** Votes for different validators within this time count as simultaneous. Milliseconds; a guess. */
const contestMs = 5_000;

export class ValidatorSeat {
  readonly #parts: SeatParts;
  #validator: Validator | undefined;
  #log: WriteAheadLog | undefined;
  #starting: Promise<void> | undefined;
  #failure: QuorateError | undefined;
  #retry: Timer | undefined;
  #isStopped = false;
  /** The change that wins among the recent votes, and the monotonic time until which it prevails. */
  #leading: { readonly change: string; readonly until: number } | undefined;
  /** The change that this node seconded last. That vote may still be in flight, and then replaces its current one. */
  #seconded: string | undefined;

  constructor(parts: SeatParts) {
    this.#parts = parts;
  }

  get validator(): Validator | undefined {
    return this.#validator;
  }

  get failure(): QuorateError | undefined {
    return this.#failure;
  }

  /** Starts the validator, unless it was started before. Resolves when it is running or has failed. */
  take(definition: GroupDefinition): Promise<void> {
    this.#starting ??= this.#start(definition);
    return this.#starting;
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#retry?.cancel();
    await this.#starting;
    this.#validator?.stop();
    await this.#log?.close();
  }

  async #start(definition: GroupDefinition): Promise<void> {
    try {
      await this.#log?.close();
      await this.#run(definition);
    } catch (error) {
      this.#fail(asFailure(error), definition);
    }
  }

  async #run(definition: GroupDefinition): Promise<void> {
    const { tools, makeMachine, openLog, submit, onEvent } = this.#parts;
    const machine = makeMachine();
    const log = await openLog(definition);
    this.#log = log;
    if (this.#isStopped) return;
    const validator = new Validator({
      ...{ tools, definition, machine, log, submit },
      onEvent: (event) => {
        if (event.kind === 'epoch') this.#onValidators(definition);
        if (event.kind === 'executed') this.#second(event);
        onEvent({ kind: 'replica', event });
      },
      onFailed: (error) => this.#fail(error, definition),
    });
    this.#validator = validator;
    validator.start();
    if (this.#validator !== validator) {
      // It failed while replaying its log, and has scheduled a tick since.
      validator.stop();
      return;
    }
    this.#failure = undefined;
    this.#onValidators(definition);
    onEvent({ kind: 'validating' });
  }

  #fail(error: QuorateError, definition: GroupDefinition): void {
    const isNews = this.#failure === undefined;
    this.#failure = error;
    this.#validator?.stop();
    this.#validator = undefined;
    this.#parts.rivals.withdraw();
    if (isNews) this.#parts.onEvent({ kind: 'failed', error });
    if (this.#isStopped || !isFullDisk(error)) return;
    this.#retry = this.#parts.tools.clock.after(retryMs, () => {
      this.#starting = this.#start(definition);
    });
  }

  #onValidators(definition: GroupDefinition): void {
    this.#leading = undefined;
    this.#seconded = undefined;
    const succession = this.#validator?.catchUp();
    if (succession !== undefined) this.#parts.onSuccession(succession);
    void this.#claim(definition);
  }

  async #claim(definition: GroupDefinition): Promise<void> {
    const { rivals, tools, validatorSince } = this.#parts;
    const since = await validatorSince(definition).catch((error: unknown) => {
      tools.onError(error, 'reading when this node became a validator');
      return Math.floor(tools.clock.wallNow());
    });
    const group = this.#validator?.group;
    if (this.#isStopped || group === undefined) return;
    const { validators, f } = group;
    if (isValidator(group, tools.identity.id)) rivals.claim({ group: idOf(definition), validators, f, since });
    else rivals.withdraw();
  }

  #second({ results }: Extract<ReplicaEvent, { kind: 'executed' }>): void {
    const { tools, trustChanges, reconfigure } = this.#parts;
    const self = tools.identity.id;
    if (!trustChanges) return;
    for (const { request, result } of results) {
      const { operation, client } = request;
      if (operation.kind !== 'reconfigure') continue;
      const group = this.#validator?.group;
      const isOpen = group !== undefined && this.#validator?.nextGroup === undefined;
      if (!isOpen || !isValidator(group, client) || !isValidator(group, self)) continue;
      // The others second this node's votes in turn. Seconding a refused or an equal vote would never end.
      const change = `${operation.f} ${operation.validators.join(' ')}`;
      if (decodeOutcome(result)?.kind !== 'voted' || !this.#takesLead(change)) continue;
      if (this.#validator?.votesLike(client) && (this.#seconded ?? change) === change) continue;
      this.#seconded = change;
      reconfigure(operation.validators, operation.f).catch((error: unknown) => {
        tools.onError(error, 'seconding a change of validators');
      });
    }
  }

  /**
   * Records a vote, and returns false if a recent vote for another change prevails. All validators rank changes alike,
   * by their text. Otherwise two validators that vote at once would keep swapping their votes.
   */
  #takesLead(change: string): boolean {
    const now = this.#parts.tools.clock.now();
    if (this.#leading !== undefined && now < this.#leading.until && change < this.#leading.change) return false;
    this.#leading = { change, until: now + contestMs };
    return true;
  }
}

export const isFullDisk = (error: unknown): boolean =>
  error instanceof Error && (fullDisk.has(codeOf(error)) || isFullDisk(error.cause));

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
