/**
 * Keeps the contributions to one variable beyond their nodes (`kept.ts`). Each node remembers what it has seen, and one
 * stores that with the validators in the background. So `set` needs no quorum.
 */

import { isDeepStrictEqual } from 'node:util';
import { ignoring } from '../../../base/catching.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import type { OrderingOptions } from '../../store/options.ts';
import { isExpected } from '../../store/store.ts';
import type { Definition } from '../definition.ts';
import { validatorsWaitMs } from '../learning/replication/stored-entries.ts';
import type { VariablesTools } from '../tools.ts';
import { type Kept, keptKeyOf, type NodeEntry, nothingKept, readKept, stampOf, withKept } from './kept.ts';

/** The pause after a write, for each entry of the list. Every node gets the whole list, so a long one is written seldom. */
const pauseMs = 1_000;

interface Listener {
  /** Called when the validators' list has changed. */
  onStored(): void;
  /** Called once, when this node may ask the validators. */
  onValidators(): void;
}

export class ContributionKeeper {
  readonly #definition: Pick<Definition<unknown>, 'name' | 'version' | 'digest'>;
  readonly #tools: VariablesTools;
  readonly #listener: Listener;
  readonly #key: string;
  readonly #alarm: Alarm;
  #stored: Kept;
  #present = nothingKept;
  /** `#present` while it is later than `#stored`. Otherwise the validators decide, so that a deletion takes effect. */
  #unstored = nothingKept;
  /** Whether this node is to store `#present`. */
  #isDue = false;
  #pausedUntil: number;
  #unfollow: (() => void) | undefined;
  #hasRead = false;
  #hasStopped = false;

  constructor(
    definition: Pick<Definition<unknown>, 'name' | 'version' | 'digest' | 'scope'>,
    tools: VariablesTools,
    listener: Listener,
  ) {
    const { entries, clock, agreements } = tools;
    this.#definition = definition;
    this.#tools = tools;
    this.#listener = listener;
    this.#key = keptKeyOf(definition.name, definition.scope === 'zone' ? entries.zoneOf(entries.self) : '');
    this.#stored = readKept(agreements?.copyOf(this.#key));
    this.#pausedUntil = clock.now();
    this.#alarm = new Alarm(clock, () => this.proceed());
  }

  /** Takes the entries of the live nodes, and returns them with those of the others that still count. */
  merge(live: readonly NodeEntry[]): readonly NodeEntry[] {
    const stored = this.#stored;
    const present = withKept(live, this.#unstored.at > stored.at ? this.#unstored : stored);
    const isLater = present.at > stored.at;
    this.#present = present;
    this.#unstored = isLater ? present : nothingKept;
    // The node of the latest change stores the list. Once it is gone, any node does.
    const [author] = live.flatMap(([node, entry]) => (stampOf(entry) === present.at ? node : [])).sort();
    const isOwn = author === this.#tools.entries.self;
    this.#isDue = isOwn ? !isDeepStrictEqual(present, stored) : isLater && author === undefined;
    if (this.#isDue && this.#unfollow !== undefined) this.#alarm.setBy(this.#pausedUntil);
    return present.entries;
  }

  /** Follows the validators as soon as this node knows them, and stores what is due. */
  proceed(): void {
    const { agreements, keeping, clock } = this.#tools;
    if (agreements === undefined || keeping === undefined || this.#hasStopped) return;
    if (this.#unfollow === undefined) {
      if (!keeping.knowsValidators()) {
        this.#alarm.set(clock.now() + pauseMs);
        return;
      }
      this.#unfollow = agreements.follow(this.#key, {
        accepts: () => true,
        onAgreed: (agreed) => this.#onStored(readKept(agreed)),
      });
      this.#listener.onValidators();
    }
    if (!this.#isDue) return;
    if (clock.now() >= this.#pausedUntil) this.#store();
    this.#alarm.set(this.#pausedUntil);
  }

  /** Reads the validators' list once, if they answer. */
  async load(options: OrderingOptions): Promise<void> {
    this.proceed();
    if (this.#hasRead || this.#unfollow === undefined) return;
    await this.#tools.agreements?.read(this.#key, options).catch(ignoring(isExpected));
    this.#hasRead = true;
  }

  /** Stores what is due without a pause. */
  stop(): void {
    if (this.#isDue && this.#unfollow !== undefined) this.#store();
    this.#hasStopped = true;
    this.#alarm.cancel();
    this.#unfollow?.();
  }

  #onStored(stored: Kept): void {
    this.#stored = stored;
    if (stored.at >= this.#present.at) this.#pause();
    this.#listener.onStored();
  }

  #pause(): void {
    this.#pausedUntil = this.#tools.clock.now() + pauseMs * Math.max(1, this.#present.entries.length);
  }

  #store(): void {
    const { agreements, keeping, onError } = this.#tools;
    const { name, version, digest } = this.#definition;
    const { at, entries } = this.#present;
    const proposal = { value: entries, definition: { version, digest }, at };
    this.#pause();
    const write = agreements?.propose(this.#key, proposal, { timeoutMs: validatorsWaitMs }).catch((error) => {
      if (isExpected(error)) return;
      this.#isDue = false;
      onError(error, `storing the value of variable '${name}'`);
    });
    keeping?.writes.add(write);
    void write?.then(() => keeping?.writes.delete(write));
  }
}
