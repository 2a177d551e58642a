/**
 * Keeps a recent copy of the validators' base in the feed of one live node. Every node has the feeds on its disk, so a
 * site that starts without its uplink still knows what was learnt.
 */

import * as v from 'valibot';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import { Alarm } from '../../../../base/runtime/alarm.ts';
import type { Value } from '../../../../base/value.ts';
import { entryKeys, type KeyFamily } from '../../../sharing/entry-keys.ts';
import { SharedFold, type SharedFoldTools } from '../../../sharing/shared-fold.ts';
import { baseCodec, fitted, segmentCodec } from '../sums/codec.ts';

export const baseCopyKey: KeyFamily = entryKeys.trialBase;
/** The copy is at most this much older than the base. A guess: it costs a busy variable 1 KB a second at most. */
const refreshMs = 30_000;
/** Copies leave this much of the feed to definitions and unsaved trials, which exist nowhere else. */
const reservedBytes = 2 ** 21;

type Copy = readonly [version: number, base: Uint8Array];
const copySchema = v.tuple([v.pipe(v.number(), v.safeInteger()), v.instance(Uint8Array)]);
const readCopy = (value: Value): Copy | undefined => (v.is(copySchema, value) ? value : undefined);

export class BaseCopy {
  readonly #tools: SharedFoldTools;
  readonly #onCopy: (base: Uint8Array) => void;
  readonly #feeds: SharedFold<Copy, ReadonlyMap<NodeId, Copy>>;
  readonly #publishing: Alarm;
  #known: Copy | undefined;
  #isFromValidators = false;
  #published: Copy | undefined;
  #refreshFrom = 0;

  /** `onCopy` gets each newer copy, until the validators have answered. */
  constructor(variable: string, tools: SharedFoldTools, onCopy: (base: Uint8Array) => void) {
    this.#tools = tools;
    this.#onCopy = onCopy;
    this.#publishing = new Alarm(tools.clock, () => this.#publish());
    this.#feeds = new SharedFold(tools, {
      key: baseCopyKey(variable),
      scope: 'cluster',
      parse: readCopy,
      fold: (said) => said,
      onChange: () => this.read(),
    });
  }

  /** Takes the newest copy of the live feeds and of `former`, the entries that were on disk at the start. */
  read(former: readonly Value[] = []): void {
    this.#publishing.setBy(0);
    if (this.#isFromValidators) return;
    for (const copy of [...this.#feeds.value.values(), ...former.map(readCopy)]) {
      if (copy === undefined || copy[0] <= (this.#known?.[0] ?? 0)) continue;
      this.#known = copy;
      this.#onCopy(copy[1]);
    }
  }

  onStored(version: number, base: Value): void {
    this.#isFromValidators = true;
    this.#known = readCopy([version, base]);
    this.#publishing.setBy(0);
  }

  stop(): void {
    this.#refreshFrom = 0;
    this.#publish();
    this.#feeds.stop();
    this.#publishing.cancel();
  }

  /** Of two nodes that publish a copy, the one with the lower id goes on. */
  #publish(): void {
    const { entries, clock } = this.#tools;
    const isHolder = this.#published !== undefined;
    const isLeftToOthers = this.#feeds.value.keys().some((node) => node < entries.self || !isHolder);
    const due = isLeftToOthers || entries.roomBytes < reservedBytes ? undefined : this.#known;
    if (due === this.#published) return;
    if (due !== undefined && isHolder && clock.now() < this.#refreshFrom) {
      this.#publishing.set(this.#refreshFrom);
      return;
    }
    this.#published = due;
    this.#refreshFrom = clock.now() + refreshMs;
    if (due === undefined) this.#feeds.withdraw();
    else this.#feeds.tryWrite([due[0], shrunk(due[1])]);
  }
}

/** Compacts a base that is too large for a feed entry. */
function shrunk(bytes: Uint8Array): Uint8Array {
  const { maxBytes } = segmentCodec;
  if (bytes.length <= maxBytes) return bytes;
  const base = baseCodec.decode(bytes);
  return base === undefined ? new Uint8Array() : fitted({ ...baseCodec, maxBytes }, base).bytes;
}
