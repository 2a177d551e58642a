/**
 * What a validator remembers outside its log: its own history, and those of its peers (`pbft/vote-history.ts`).
 *
 * Starts are rare, and are saved durably. Votes are many, so the highest of each validator is overwritten in place, and
 * synced later. That can only lag behind the truth, so it never accuses a validator with a sound disk.
 */
import { whenSettled } from '../../../../base/catching.ts';
import { bool, list, record, uint } from '../../../../base/encoding/byte-fields.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import { Alarm } from '../../../../base/runtime/alarm.ts';
import type { Runtime } from '../../../../base/runtime/runtime.ts';
import { decoded, encoded } from '../../../pbft/encoding.ts';
import { maxValidators, nodeId } from '../../../pbft/group.ts';
import {
  furthest,
  type History,
  history,
  lastIdOf,
  origin,
  type Position,
  position,
  type Start,
  withStart,
} from '../../../pbft/vote-history.ts';

/** The content of the two files of one group. One that is missing or damaged is undefined. */
export interface StoredVotes {
  readonly starts: Uint8Array | undefined;
  readonly votes: Uint8Array | undefined;
}

/** Those files, with what they held at opening. They lie outside the folder of the log. */
export interface VoteFiles extends StoredVotes {
  /** Resolves when the content is on disk. Calls do not overlap. */
  saveStarts(content: Uint8Array): Promise<void>;
  /** Returns when the content would outlast this process, but not yet a power cut. */
  writeVotes(content: Uint8Array): void;
  syncVotes(): Promise<void>;
  close(): Promise<void>;
}

/** The histories of this many former validators are kept, for a peer that returns after they have left. */
const maxFormer = 4;
/** This node's own, those of the validators before and after a change, and the former ones. */
export const maxHistories = 1 + 2 * maxValidators + maxFormer;
/** The longest that a peer's vote stays unsynced. */
const syncMs = 100;

const startsFile = record({
  histories: list(maxHistories, history),
  isForked: bool,
  forgetful: nodeId,
});
const votesFile = list(maxHistories, record({ start: uint, reached: position }));

export function readHistories(stored: StoredVotes | undefined): {
  readonly histories: readonly History[];
  readonly forgetful: NodeId | undefined;
} {
  const saved = stored?.starts && decoded(startsFile, stored.starts);
  const votes = (stored?.votes && decoded(votesFile, stored.votes)) ?? [];
  const histories = (saved?.histories ?? []).map((one) => {
    const vote = votes.find(({ start }) => start === lastIdOf(one));
    return { ...one, reached: furthest(one.reached, vote?.reached ?? origin) };
  });
  return { histories, forgetful: saved?.isForked === true ? saved.forgetful : undefined };
}

export class VoteMemory {
  readonly #self: NodeId;
  readonly #runtime: Runtime;
  readonly #files: VoteFiles | undefined;
  readonly #histories = new Map<NodeId, History>();
  readonly #sync: Alarm;
  #forgetful: NodeId | undefined;
  #writing = Promise.resolve();
  #isSaveDue = false;
  #isClosed = false;

  /** Without `files`, the validator's log is in memory too. Its identity then never starts twice. */
  constructor(self: NodeId, runtime: Runtime, files: VoteFiles | undefined) {
    this.#self = self;
    this.#runtime = runtime;
    this.#files = files;
    this.#sync = new Alarm(runtime.clock, () => this.#inBackground(async () => files?.syncVotes()));
    const { histories, forgetful } = readHistories(files);
    for (const one of histories) this.#histories.set(one.node, one);
    this.#forgetful = forgetful;
  }

  get own(): History {
    return this.of(this.#self);
  }

  of(node: NodeId): History {
    return this.#histories.get(node) ?? { node, starts: [], reached: origin };
  }

  get all(): History[] {
    return [...this.#histories.values()];
  }

  /** The validator that has forgotten votes and voted on, so that this node's log and the group's have parted. */
  get forgetful(): NodeId | undefined {
    return this.#forgetful;
  }

  /** Adds a start of this validator. Resolves when it is on disk, and only then may a peer hear of it. */
  async begin(start: Omit<Start, 'id'>): Promise<void> {
    const { clock, rng } = this.#runtime;
    const date = Math.max(0, Math.floor(clock.wallNow() / 1_000)) % 2 ** 32;
    // A validator that keeps no history must not seem to have lost one.
    const id = this.#files === undefined ? 0 : date * 2 ** 20 + rng.below(2 ** 20);
    await this.#inTurn(async () => {
      const own = withStart(this.own, { ...start, id });
      // A validator that gives up its side of a fork must not hold that side's votes against the others.
      if (this.#forgetful !== undefined) for (const node of this.#othersKnown()) this.#histories.delete(node);
      await this.#save([own, ...this.#othersKnown().map((node) => this.of(node))], undefined);
      this.#histories.set(this.#self, own);
      this.#forgetful = undefined;
    });
  }

  /** Takes a later history of a peer. Of those that `isNeeded` does not name, only the most recent stay. */
  learn(told: History, isNeeded: (node: NodeId) => boolean): void {
    const before = this.#startIds();
    this.#histories.set(told.node, told);
    const former = this.all.filter(({ node }) => node !== this.#self && !isNeeded(node));
    former.sort((a, b) => b.reached.epoch - a.reached.epoch || (a.node < b.node ? -1 : 1));
    for (const { node } of former.slice(maxFormer)) this.#histories.delete(node);
    if (this.#startIds() !== before) this.#saveSoon();
    this.#writeVotes();
  }

  /** Notes a vote that a validator has cast in its last known start. */
  noteVote(node: NodeId, vote: Position): void {
    const known = this.#histories.get(node);
    if (known === undefined) return;
    const reached = furthest(known.reached, vote);
    if (reached === known.reached) return;
    this.#histories.set(node, { node, starts: known.starts, reached });
    this.#writeVotes();
    // An only validator syncs nothing but its log, which spares the flash memory of a device.
    if (node !== this.#self) this.#sync.setBy(this.#runtime.clock.now() + syncMs);
  }

  noteFork(forgetful: NodeId): void {
    this.#forgetful = forgetful;
    this.#saveSoon();
  }

  async close(): Promise<void> {
    if (this.#isClosed) return this.#writing;
    this.#sync.cancel();
    this.#inBackground(async () => this.#files?.close());
    this.#isClosed = true;
    return this.#writing;
  }

  #othersKnown(): NodeId[] {
    return [...this.#histories.keys()].filter((node) => node !== this.#self);
  }

  #startIds(): string {
    return this.all.map(lastIdOf).join();
  }

  #writeVotes(): void {
    if (this.#files === undefined || this.#isClosed) return;
    const votes = this.all.map((one) => ({ start: lastIdOf(one), reached: one.reached }));
    this.#files.writeVotes(encoded(votesFile, votes));
  }

  #saveSoon(): void {
    if (this.#isSaveDue) return;
    this.#isSaveDue = true;
    this.#inBackground(() => {
      this.#isSaveDue = false;
      return this.#save(this.all, this.#forgetful);
    });
  }

  async #save(histories: readonly History[], forgetful: NodeId | undefined): Promise<void> {
    const content = { histories, isForked: forgetful !== undefined, forgetful: forgetful ?? this.#self };
    await this.#files?.saveStarts(encoded(startsFile, content));
  }

  /** A failure here loses evidence, but no vote, so the validator goes on. */
  #inBackground(write: () => Promise<void>): void {
    if (this.#isClosed) return;
    this.#inTurn(write).catch((error: unknown) => this.#runtime.onError(error, 'recording the votes of validators'));
  }

  #inTurn(write: () => Promise<void>): Promise<void> {
    const written = this.#writing.then(write);
    this.#writing = whenSettled(written);
    return written;
  }
}
