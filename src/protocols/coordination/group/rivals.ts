/**
 * Handles two groups of validators in one mesh, founded separately before their nodes met. A lock could then have two
 * holders. So one group gives way: it stops ordering commands, and all nodes are notified.
 *
 * Each validator announces its group in its own signed feed. A group counts if a quorum of its validators are alive and
 * announce it. The group with the largest quorum wins, so an attacker must add that many members to displace it.
 * Ties go to the older group, then to the lower id. A group never gives way on nodes that pin its id.
 */
import * as v from 'valibot';
import type { Clock, Timer } from '../../../clock.ts';
import { isNodeId, type NodeId } from '../../../node-id.ts';
import type { Value } from '../../../value.ts';
import { maxValidators, quorum, resilienceProblem } from '../../pbft/quorum.ts';
import type { SharedEntries } from '../../sharing/shared-entries.ts';
import { bytesOf, integer } from '../machine/shapes.ts';

export interface PresentGroup {
  /** Hexadecimal. */
  readonly group: string;
  readonly validators: readonly NodeId[];
  readonly f: number;
  /** When a quorum of the validators had started validating, by their own clocks, in milliseconds since 1970. */
  readonly since: number;
}

/** Describes a group in the mesh other than the one that this node follows. */
export interface Rivalry {
  readonly other: PresentGroup;
  /** True if this node's group gives way to the other; false if the other gives way. */
  readonly givesWay: boolean;
}

const entriesKey = 'validators';
/** A rival counts for this long after it was last seen, so that a flapping link does not let both groups order. */
const holdMs = 60_000;

const claimSchema = v.object({
  g: bytesOf(32),
  v: v.pipe(v.array(v.custom<NodeId>(isNodeId)), v.maxLength(maxValidators)),
  f: integer,
  s: integer,
});

/** Returns the groups that a quorum announces, in order of precedence. */
export function presentGroups(entries: ReadonlyMap<NodeId, Value>): PresentGroup[] {
  const claims = new Map<string, { readonly claim: v.InferOutput<typeof claimSchema>; readonly since: number[] }>();
  for (const [author, entry] of entries) {
    const parsed = v.safeParse(claimSchema, entry);
    if (!parsed.success || !parsed.output.v.includes(author)) continue;
    const claim = parsed.output;
    const key = `${Buffer.from(claim.g).toString('hex')}/${claim.f}/${claim.v.join()}`;
    const alike = claims.get(key) ?? { claim, since: [] };
    alike.since.push(claim.s);
    claims.set(key, alike);
  }
  const present: PresentGroup[] = [];
  for (const { claim, since } of claims.values()) {
    const { g, v: validators, f } = claim;
    if (new Set(validators).size < validators.length || resilienceProblem(validators.length, f) !== undefined) continue;
    const began = since.sort((a, b) => a - b)[quorum(validators.length, f) - 1];
    if (began !== undefined) present.push({ group: Buffer.from(g).toString('hex'), validators, f, since: began });
  }
  return present.sort(inOrder);
}

function inOrder(a: PresentGroup, b: PresentGroup): number {
  const larger = quorum(b.validators.length, b.f) - quorum(a.validators.length, a.f);
  return larger || a.since - b.since || (a.group < b.group ? -1 : 1);
}

/** The shared entries in which validators and candidates announce themselves. */
export type GroupEntries = Pick<SharedEntries, 'set' | 'delete' | 'of' | 'onKey'>;

export interface RivalsParts {
  readonly entries: GroupEntries;
  readonly clock: Clock;
  /** Hexadecimal id of the group that this node follows, if any. */
  readonly own: () => string | undefined;
  readonly pinned: boolean;
  /** Called with the nodes that announce themselves as validators. */
  readonly onEntries: (authors: Iterable<NodeId>) => void;
  /** Called when a rival group appears or disappears, or when precedence changes. */
  readonly onChange: (rivalry: Rivalry | undefined) => void;
}

export class Rivals {
  readonly #parts: RivalsParts;
  readonly #unsubscribe: () => void;
  #rivalry: Rivalry | undefined;
  #holding: Timer | undefined;

  constructor(parts: RivalsParts) {
    this.#parts = parts;
    this.#unsubscribe = parts.entries.onKey(entriesKey, () => {
      this.judge();
      parts.onEntries(parts.entries.of(entriesKey).keys());
    });
  }

  get rivalry(): Rivalry | undefined {
    return this.#rivalry;
  }

  get standing(): PresentGroup | undefined {
    return presentGroups(this.#parts.entries.of(entriesKey))[0];
  }

  /** Returns the live nodes that announce themselves as validators of a group. */
  speakersOf(group: string): ReadonlySet<NodeId> {
    const claims = [...this.#parts.entries.of(entriesKey)].filter(([, entry]) => {
      const { success, output } = v.safeParse(claimSchema, entry);
      return success && Buffer.from(output.g).toString('hex') === group;
    });
    return new Set(claims.map(([author]) => author));
  }

  claim({ group, validators, f, since }: PresentGroup): void {
    this.#parts.entries.set(entriesKey, { g: new Uint8Array(Buffer.from(group, 'hex')), v: validators, f, s: since });
  }

  withdraw(): void {
    this.#parts.entries.delete(entriesKey);
  }

  judge(): void {
    const { entries, own: ownGroup, pinned, clock } = this.#parts;
    const own = ownGroup();
    if (own === undefined) return;
    const present = presentGroups(entries.of(entriesKey));
    const other = present.find(({ group }) => group !== own);
    if (other !== undefined) {
      this.#holding?.cancel();
      this.#holding = undefined;
      this.#change({ other, givesWay: !pinned && present[0]?.group !== own });
    } else if (this.#rivalry !== undefined) this.#holding ??= clock.after(holdMs, () => this.#change(undefined));
  }

  stop(): void {
    this.#unsubscribe();
    this.#holding?.cancel();
  }

  #change(rivalry: Rivalry | undefined): void {
    const before = this.#rivalry;
    this.#rivalry = rivalry;
    if (before?.givesWay !== rivalry?.givesWay) this.#parts.onChange(rivalry);
  }
}
