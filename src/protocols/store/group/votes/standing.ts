/**
 * Decides at each start whether this validator may vote, and from which epoch on.
 *
 * One that has forgotten votes runs no replica, and leaves its files alone, until a quorum of the others has told it the
 * present epoch. It then follows them without voting, and they give it a new seat: an epoch with the same validators.
 * One whose log has parted from the group's keeps that log, and waits for the operator.
 */
import { isQuorateError, QuorateError } from '../../../../base/errors.ts';
import type { WriteAheadLog } from '../../../pbft/driver/write-ahead-log.ts';
import { type Group, isValidator } from '../../../pbft/group.ts';
import { groupOfRecords } from '../../../pbft/recovery.ts';
import { votes } from '../../../pbft/state.ts';
import { endOfLog, isBeyond, origin, type Position } from '../../../pbft/vote-history.ts';
import type { Fork, OrderingStatus } from '../../status.ts';
import type { GroupDefinition } from '../definition.ts';
import type { GroupTools } from '../traffic.ts';
import { Renewal, type RenewalParts } from './renewal.ts';
import { type Outcome, RollCall, type RollCallParts } from './roll-call.ts';
import { type VoteFiles, VoteMemory } from './vote-memory.ts';

export type StandingEvent =
  /** `why` is a sentence. */
  { readonly kind: 'forgotten'; readonly why: string } | { readonly kind: 'forked'; readonly fork: Fork };

export interface StandingFiles {
  /** Opens this node's validator log. Rejects if the node may not or cannot have one. */
  readonly openLog: (definition: GroupDefinition) => Promise<WriteAheadLog>;
  /** Renames a log that is damaged, and forgets one that is missing, so that a new one can begin. */
  readonly setLogAside?: ((definition: GroupDefinition) => Promise<void>) | undefined;
  /** Resolves with undefined if the log does not outlast the process. */
  readonly openVotes?: ((definition: GroupDefinition) => Promise<VoteFiles | undefined>) | undefined;
}

export interface StandingParts
  extends StandingFiles,
    Pick<RollCallParts, 'replica'>,
    Pick<RenewalParts, 'reconfigure'> {
  readonly tools: GroupTools;
  /** The validators that this node's client knows. */
  readonly followed: () => Group | undefined;
  /** The validator must stop, and start again. */
  readonly onChange: (definition: GroupDefinition) => void;
  readonly onEvent: (event: StandingEvent) => void;
}

/** What a replica needs to run. Its owner closes the log. */
export interface Seat {
  readonly log: WriteAheadLog;
  readonly firstEpoch: number;
  /** Records the start, and prepares its roll call. */
  begin(): Promise<RollCall>;
}

export class Standing {
  readonly #parts: StandingParts;
  readonly #renewal: Renewal;
  #memory: VoteMemory | undefined;
  #rollCall: RollCall | undefined;
  /** The validators at the last checkpoint of the log, or the founders. */
  #logged: Group | undefined;
  /** How the last roll call has ended, until a start has followed from that. */
  #outcome: Outcome | undefined;
  #isStopped = false;

  constructor(parts: StandingParts) {
    this.#parts = parts;
    this.#renewal = new Renewal({ ...parts, firstEpochOf: (node) => this.#memory?.of(node).starts.at(-1)?.firstEpoch });
  }

  get rollCall(): RollCall | undefined {
    return this.#rollCall;
  }

  status(): Pick<OrderingStatus, 'hasForgotten' | 'fork'> {
    const fork = this.#fork;
    if (fork !== undefined) return { fork };
    const last = this.#memory?.own.starts.at(-1);
    if (last === undefined || this.#logged === undefined) return {};
    const state = this.#parts.replica();
    const lacksSeat = last.abstains || (state !== undefined && !votes(state) && state.group.epoch < last.firstEpoch);
    return lacksSeat && isValidator(this.#latest(), this.#parts.tools.identity.id) ? { hasForgotten: true } : {};
  }

  /** Resolves with undefined if no replica may run for now. Rejects if the only validator has forgotten votes. */
  async open(definition: GroupDefinition): Promise<Seat | undefined> {
    const { tools, openVotes, onEvent } = this.#parts;
    this.pause();
    this.#logged ??= definition.founders;
    this.#memory ??= new VoteMemory(tools.identity.id, tools, await openVotes?.(definition));
    const memory = this.#memory;
    const log = await this.#openLog(definition);
    if (log instanceof QuorateError) return this.#abstain(definition, origin, log);
    this.#logged = groupOfRecords(log.recovered) ?? definition.founders;
    const from = endOfLog(log.recovered);
    const last = memory.own.starts.at(-1);
    const seat = (firstEpoch: number): Seat => ({
      log,
      firstEpoch,
      begin: async () => {
        await memory.begin({ from, abstains: false, firstEpoch, isAlone: this.#isAlone });
        return this.#makeRollCall(definition, memory);
      },
    });
    if (this.#outcome?.kind === 'fenced') return seat(this.#outcome.firstEpoch);
    const loss = this.#lossIn(log, memory);
    if (loss === undefined && memory.forgetful === undefined) return seat(last?.firstEpoch ?? 0);
    await log.close();
    if (loss !== undefined) return this.#abstain(definition, from, loss);
    if (this.#fork !== undefined) onEvent({ kind: 'forked', fork: this.#fork });
    return undefined;
  }

  /** Call it when the replica has entered another epoch. */
  onEpoch(): void {
    this.#renewal.look();
  }

  /** Ends the roll call, because its replica has stopped. */
  pause(): void {
    this.#rollCall?.stop();
    this.#rollCall = undefined;
  }

  stop(): void {
    this.#isStopped = true;
    this.pause();
    this.#renewal.stop();
  }

  async close(): Promise<void> {
    await this.#memory?.close();
  }

  /** Resolves with the error of a log that is missing or damaged. */
  async #openLog(definition: GroupDefinition): Promise<WriteAheadLog | QuorateError> {
    const { openLog, setLogAside } = this.#parts;
    try {
      return await openLog(definition);
    } catch (error) {
      if (!isLostLog(error) || setLogAside === undefined) throw error;
      if (this.#outcome?.kind !== 'fenced') return error;
      await setLogAside(definition);
      return openLog(definition);
    }
  }

  /** Returns the error that says how this validator is known to have lost votes, if it is. */
  #lossIn(log: WriteAheadLog, { own }: VoteMemory): QuorateError | undefined {
    // A log in memory is new at each opening.
    if (log.bytes > 0 && isBeyond(own.reached, endOfLog(log.recovered)))
      return lostVotes('Its log is gone, or ends before its last recorded vote');
    if (this.#outcome?.kind === 'forgotten')
      return lostVotes(`${this.#parts.tools.nameOf(this.#outcome.witness)} remembers a later state of it`);
    return own.starts.at(-1)?.abstains === true ? lostVotes('It found that out at an earlier start') : undefined;
  }

  async #abstain(definition: GroupDefinition, from: Position, loss: QuorateError): Promise<undefined> {
    const memory = this.#memory as VoteMemory;
    // A node that has also lost its anchor does not know whether it is alone.
    if (this.#isAlone && this.#latest().epoch >= memory.own.reached.epoch) throw loss;
    if (memory.own.starts.at(-1)?.abstains !== true)
      await memory.begin({ from, abstains: true, firstEpoch: 0, isAlone: false });
    this.#parts.onEvent({ kind: 'forgotten', why: whyOf(loss) });
    this.#makeRollCall(definition, memory).start();
    return undefined;
  }

  #makeRollCall(definition: GroupDefinition, memory: VoteMemory): RollCall {
    const { tools, replica, onChange } = this.#parts;
    this.#outcome = undefined;
    this.#rollCall = new RollCall({
      tools,
      groupId: definition.id,
      memory,
      replica,
      latest: () => this.#latest(),
      onLearnt: () => this.#renewal.look(),
      onOutcome: (outcome) => {
        this.#outcome = outcome;
        if (outcome.kind === 'forked') memory.noteFork(outcome.forgetful);
        onChange(definition);
      },
    });
    if (this.#isStopped) this.#rollCall.stop();
    return this.#rollCall;
  }

  #latest(): Group {
    const own = this.#parts.replica()?.group ?? (this.#logged as Group);
    const followed = this.#parts.followed();
    return followed !== undefined && followed.epoch > own.epoch ? followed : own;
  }

  get #fork(): Fork | undefined {
    const forgetful = this.#memory?.forgetful;
    return forgetful && { forgetful, intact: this.#parts.tools.identity.id };
  }

  get #isAlone(): boolean {
    return this.#latest().validators.every((id) => id === this.#parts.tools.identity.id);
  }
}

const isLostLog = (error: unknown): error is QuorateError =>
  isQuorateError(error) && (error.data['reason'] === 'log-missing' || error.data['offset'] !== undefined);

function whyOf({ data }: QuorateError): string {
  if (data['reason'] === 'log-missing') return `Its log is gone: ${data['file']}`;
  return data['offset'] === undefined ? String(data['why']) : `Its log is damaged: ${data['file']}`;
}

const lostVotes = (why: string): QuorateError =>
  new QuorateError(
    'VALIDATOR_FAILED',
    `The only validator has lost confirmed writes. ${why}, so its disk has lost data, or an older copy was put back. Put back the files that it last ran with, or restore a backup. To go on with what is left, run 'quorate recover --data-dir' on its directory. To start empty, move the whole data directory away.`,
    { reason: 'forgotten', why },
  );
