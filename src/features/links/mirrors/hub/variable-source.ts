/** Makes the editions of variables. All sites get the same one, and a busy variable gets new ones at a bounded rate. */

import { encodeValue } from '../../../../base/encoding/codec.ts';
import { Alarm } from '../../../../base/runtime/alarm.ts';
import type { Clock } from '../../../../base/runtime/clock.ts';
import { TokenBucket } from '../../../../base/runtime/token-bucket.ts';
import type { Value } from '../../../../base/value.ts';
import type { Atoms } from '../../../../protocols/coordination/primitives/atoms/atoms.ts';
import { keyPart } from '../../../../protocols/sharing/entry-keys.ts';
import type { SharedEntries } from '../../../../protocols/sharing/shared-entries.ts';
import { fromEntry } from '../../../../protocols/variables/agreed/agreements.ts';
import { agreementsMap } from '../../../../protocols/variables/agreed/map-agreements.ts';
import { contributionKey, definitionKey } from '../../../../protocols/variables/entries.ts';
import { brakesKeyOf, brakesPrefix, readBrakes } from '../../../../protocols/variables/learning/brakes/stored.ts';
import { measuresLogOf } from '../../../../protocols/variables/learning/measures/stored.ts';
import { baseKeyOf } from '../../../../protocols/variables/learning/trial-log.ts';
import { sumsMap } from '../../../../protocols/variables/learning/trial-logs.ts';
import { keptKeyOf, keptPrefix } from '../../../../protocols/variables/stored/kept.ts';
import type { StoredDefinitions } from '../../../../protocols/variables/stored/stored-definitions.ts';
import type { Pattern } from '../patterns.ts';
import { checkCount, digestOf, type Head } from '../protocol.ts';
import { editionOf } from '../variables/edition.ts';

/** The rate at which one variable's editions are sent. It costs each site about 1 MB a day. */
const bytesPerSecond = 12;
const burstBytes = 16 * 1024;
/** The traffic of an edition besides its own bytes: its announcement, the request and packet headers. */
const overheadBytes = 600;
/** The longest that the rate holds back a change of contributions. Agreed values and brakes never wait. */
const contributionsMs = 30_000;

interface Edited {
  readonly bytes: Uint8Array;
  readonly head: number;
}

interface Published {
  /** The `keyPart` of the log of its measures. */
  readonly measures: string;
  readonly budget: TokenBucket;
  readonly outdating: Alarm;
  edition?: Promise<Edited | undefined> | undefined;
}

interface SourceParts {
  readonly clock: Clock;
  readonly entries: SharedEntries;
  readonly stored: StoredDefinitions | undefined;
  readonly coordination: Pick<Atoms, 'map'>;
  readonly onChange: (variable: string) => void;
}

export class VariableSource {
  readonly #parts: SourceParts;
  /** By the `keyPart` of the variable's name, because a notice about its sums or brakes has only that. */
  readonly #published = new Map<string, Published>();
  readonly #unsubscribe: () => void;
  readonly #unsubscribeStored: (() => void) | undefined;

  constructor(parts: SourceParts) {
    this.#parts = parts;
    this.#unsubscribe = parts.entries.onAnyKey((key) => {
      const name = key.slice(key.indexOf('/') + 1);
      if (key === definitionKey(name) || key === contributionKey(name)) this.#onChange(name, contributionsMs);
    });
    this.#unsubscribeStored = parts.stored?.onChange((name) => this.#onChange(name, contributionsMs));
  }

  onNotice(map: string, key: string): void {
    if (map === sumsMap) this.#outdate(this.#ofLog(key.slice(0, key.indexOf('/'))), Number.POSITIVE_INFINITY);
    else if (key.startsWith(brakesPrefix)) this.#outdate(this.#published.get(key.slice(brakesPrefix.length)), 0);
    else if (key.startsWith(keptPrefix))
      this.#outdate(this.#published.get(key.slice(keptPrefix.length, -1)), contributionsMs);
    else this.#onChange(key, 0);
  }

  onGap(): void {
    for (const published of this.#published.values()) published.edition = undefined;
  }

  stop(): void {
    this.#unsubscribe();
    this.#unsubscribeStored?.();
    for (const { outdating } of this.#published.values()) outdating.cancel();
  }

  async list([, start, isPrefix]: Pattern): Promise<Head[]> {
    const heads: Head[] = [];
    for (const name of isPrefix ? await this.#namesWith(start) : [start]) {
      const edited = await this.read(name);
      if (edited !== undefined) heads.push(['variables', name, edited.head]);
    }
    return heads;
  }

  /** Resolves with undefined if the variable has no agreed value, no brakes and no definition. */
  async read(name: string): Promise<Edited | undefined> {
    const published = this.#published.getOrInsertComputed(keyPart(name), () => this.#open(name));
    published.edition ??= this.#edit(name, published);
    let edited: Edited | undefined;
    try {
      edited = await published.edition;
      return edited;
    } finally {
      // Unknown names are not cached, or a site could fill the memory by asking for many.
      if (edited === undefined && this.#published.get(keyPart(name)) === published)
        this.#published.delete(keyPart(name));
    }
  }

  #ofLog(part: string): Published | undefined {
    return this.#published.get(part) ?? this.#published.values().find(({ measures }) => measures === part);
  }

  #open(name: string): Published {
    const { clock, onChange } = this.#parts;
    return {
      measures: keyPart(measuresLogOf(name)),
      budget: new TokenBucket({ rate: bytesPerSecond, capacity: burstBytes, tokens: burstBytes, now: clock.now() }),
      outdating: new Alarm(clock, () => {
        const published = this.#published.get(keyPart(name));
        if (published !== undefined) published.edition = undefined;
        onChange(name);
      }),
    };
  }

  async #edit(name: string, { budget }: Published): Promise<Edited | undefined> {
    const { clock, coordination } = this.#parts;
    const [agreed, base, brakes, measures, kept] = await Promise.all([
      coordination.map(agreementsMap).get(name),
      coordination.map(sumsMap).get(baseKeyOf(name)),
      coordination.map(agreementsMap).get(brakesKeyOf(name)),
      coordination.map(sumsMap).get(baseKeyOf(measuresLogOf(name))),
      coordination.map(agreementsMap).get(keptKeyOf(name)),
    ]);
    const edition = editionOf(name, this.#parts, agreed, base, brakes, measures, kept);
    if (edition === undefined) return undefined;
    const bytes = encodeValue(edition);
    // Urgent editions ignore the budget. Charging them while it is overdrawn could delay others for days.
    if (budget.level(clock.now()) >= 0) budget.spend(bytes.length + overheadBytes, clock.now());
    return { bytes, head: digestOf(bytes) };
  }

  async #namesWith(prefix: string): Promise<Set<string>> {
    const { entries, stored, coordination } = this.#parts;
    const agreements = coordination.map<Value>(agreementsMap);
    const names = new Set(stored?.names().filter((name) => name.startsWith(prefix)));
    for await (const { key } of agreements.entries({ prefix, largeValues: false })) {
      if (!key.startsWith(brakesPrefix) && !key.startsWith(keptPrefix)) checkCount(names.add(key).size);
    }
    for await (const { value, version } of agreements.entries({ prefix: brakesPrefix, largeValues: false })) {
      const name = readBrakes(fromEntry(value, version))?.variable;
      if (name?.startsWith(prefix)) names.add(name);
    }
    for (const key of entries.keys()) {
      if (key.startsWith(definitionKey(prefix))) names.add(key.slice(definitionKey('').length));
    }
    checkCount(names.size);
    return names;
  }

  #onChange(name: string, withinMs: number): void {
    const published = this.#published.get(keyPart(name));
    if (published === undefined) this.#parts.onChange(name);
    else this.#outdate(published, withinMs);
  }

  #outdate(published: Published | undefined, withinMs: number): void {
    const now = this.#parts.clock.now();
    published?.outdating.setBy(now + Math.min(withinMs, published.budget.waitMs(1, 0, now)));
  }
}
