/**
 * Handles two groups of validators in one mesh, founded separately before their nodes met. A lock could then have two
 * holders. So one group gives way: it stops ordering commands, and all nodes are notified.
 *
 * Each validator announces its group in its own signed feed. A group counts if a quorum of its validators are alive and
 * announce it. A group that has decided nothing comes last. Otherwise the largest quorum wins, so an attacker must add
 * that many members to displace a group. Ties go to the older group, then to the lower id. A group never gives way on
 * nodes that pin its id. `switching.ts` decides when a node leaves a group that gives way.
 */
import * as v from 'valibot';
import { isNodeId, type NodeId } from '../../../base/identity/node-id.ts';
import type { Clock, Timer } from '../../../base/runtime/clock.ts';
import type { Value } from '../../../base/value.ts';
import { maxValidators, quorum, resilienceProblem } from '../../pbft/group.ts';
import { type Anchor, decodeAnchor, encodeAnchor } from '../../pbft/succession.ts';
import { type EntryKey, entryKeys } from '../../sharing/entry-keys.ts';
import type { SharedEntries } from '../../sharing/shared-entries.ts';
import { bytes, bytesOf, integer, whole } from '../machine/shapes.ts';

export interface PresentGroup {
  /** The hexadecimal id of the group. */
  readonly group: string;
  readonly validators: readonly NodeId[];
  readonly f: number;
  /** When a quorum of the validators had started validating, by their own clocks, in milliseconds since 1970. */
  readonly since: number;
  /** True if all of those validators announce that the group has decided nothing. */
  readonly isBlank: boolean;
}

/** Describes a group in the mesh other than the one that this node follows. */
export interface SplitBrain {
  /** Hexadecimal id of the group that this node follows. */
  readonly own: string;
  readonly other: PresentGroup;
  /** True if this node's group gives way to the other; false if the other gives way. */
  readonly givesWay: boolean;
}

/** The key under which a validator announces its group. */
export const validatorsKey: EntryKey = entryKeys.validators;
/** A group gives way for this long after its rival was last seen, so that a flapping link does not let both groups order. */
const holdMs = 60_000;

const claimSchema = v.object({
  g: bytesOf(32),
  v: v.pipe(v.array(v.custom<NodeId>(isNodeId)), v.maxLength(maxValidators)),
  f: integer,
  s: integer,
  b: v.optional(v.boolean(), false),
});

/** What validators add to their claim once they keep all proofs in their rows. */
const anchorSchema = v.object({ a: bytes(), m: whole(0, maxValidators) });

type Claim = v.InferOutput<typeof claimSchema>;

/** Returns the groups that a quorum announces, in order of precedence. */
export function presentGroups(entries: ReadonlyMap<NodeId, Value>): PresentGroup[] {
  const claims = new Map<string, [Claim, ...Claim[]]>();
  for (const [author, entry] of entries) {
    const parsed = v.safeParse(claimSchema, entry);
    if (!parsed.success || !parsed.output.v.includes(author)) continue;
    const claim = parsed.output;
    const key = `${claim.g.toHex()}/${claim.f}/${claim.v.join()}`;
    claims.set(key, [claim, ...(claims.get(key) ?? [])]);
  }
  const present: PresentGroup[] = [];
  for (const alike of claims.values()) {
    const [{ g, v: validators, f }] = alike;
    if (new Set(validators).size < validators.length || resilienceProblem(validators.length, f) !== undefined) continue;
    const since = alike.map(({ s }) => s).sort((a, b) => a - b)[quorum(validators.length, f) - 1];
    const isBlank = alike.every(({ b }) => b);
    if (since !== undefined) present.push({ group: g.toHex(), validators, f, since, isBlank });
  }
  return present.sort(inOrder);
}

/** Returns the set of validators that most of them announce, also if those are no quorum. */
export function announcedSeats(entries: Pick<GroupEntries, 'of'>): {
  readonly validators: readonly NodeId[];
  readonly present: readonly NodeId[];
  readonly quorum: number;
} {
  const claims = [...entries.of(validatorsKey)].flatMap(([author, entry]) => {
    const { success, output } = v.safeParse(claimSchema, entry);
    const isValid = success && output.v.includes(author) && resilienceProblem(output.v.length, output.f) === undefined;
    return isValid ? [{ author, ...output, g: output.g.toHex() }] : [];
  });
  const alike = [...Map.groupBy(claims, ({ g, v: validators }) => `${g}/${validators.join()}`).values()];
  const [[most] = []] = alike.sort((a, b) => b.length - a.length);
  if (most === undefined) return { validators: [], present: [], quorum: 0 };
  const present = most.v.filter((id) => claims.some(({ author, g }) => author === id && g === most.g));
  return { validators: most.v, present, quorum: quorum(most.v.length, most.f) };
}

function inOrder(a: PresentGroup, b: PresentGroup): number {
  const larger = quorum(b.validators.length, b.f) - quorum(a.validators.length, a.f);
  return Number(a.isBlank) - Number(b.isBlank) || larger || a.since - b.since || (a.group < b.group ? -1 : 1);
}

/** The shared entries in which validators and candidates announce themselves. */
export type GroupEntries = Pick<SharedEntries, 'set' | 'delete' | 'dropHistory' | 'of' | 'onKey'>;

export interface AnnouncementsParts {
  readonly entries: GroupEntries;
  readonly clock: Clock;
  /** Hexadecimal id of the group that this node follows, if any. */
  readonly own: () => string | undefined;
  readonly pinned: boolean;
  /** Returns the anchor to announce, if any, and the most validators that the group has had. */
  readonly ownAnchor?: () => { readonly anchor: Anchor; readonly mostSeats: number } | undefined;
  /** Called with the nodes that announce themselves as validators. */
  readonly onEntries: (authors: Iterable<NodeId>) => void;
  /** Called when a rival group appears or disappears, or when precedence changes. */
  readonly onChange: (splitBrain: SplitBrain | undefined) => void;
}

export class GroupAnnouncements {
  readonly #parts: AnnouncementsParts;
  readonly #unsubscribe: () => void;
  #splitBrain: SplitBrain | undefined;
  #holding: Timer | undefined;
  /** This node's claim, as text. */
  #claimed: string | undefined;
  /** A group that this node no longer announces, although it may validate it. */
  #retired: string | undefined;
  /** The group that each live validator announces. Undefined until it is needed after a change. */
  #announced: ReadonlyMap<NodeId, string> | undefined;
  #present: readonly PresentGroup[] | undefined;

  constructor(parts: AnnouncementsParts) {
    this.#parts = parts;
    this.#unsubscribe = parts.entries.onKey(validatorsKey, () => {
      this.#announced = undefined;
      this.#present = undefined;
      this.judge();
      parts.onEntries(parts.entries.of(validatorsKey).keys());
    });
  }

  get splitBrain(): SplitBrain | undefined {
    return this.#splitBrain;
  }

  /** The groups that a quorum announces, in order of precedence. */
  get present(): readonly PresentGroup[] {
    this.#present ??= presentGroups(this.#parts.entries.of(validatorsKey));
    return this.#present;
  }

  get authors(): NodeId[] {
    return [...this.#parts.entries.of(validatorsKey).keys()];
  }

  /** Returns the group for which a live node announces that it validates, if it does. */
  groupOf(node: NodeId): string | undefined {
    this.#announced ??= new Map(
      [...this.#parts.entries.of(validatorsKey)].flatMap(([author, entry]) => {
        const { success, output } = v.safeParse(claimSchema, entry);
        return success ? [[author, output.g.toHex()] as const] : [];
      }),
    );
    return this.#announced.get(node);
  }

  /** Adds the anchors that these validators announce for the group, and the most validators that it has had. */
  withAnchors({ group, validators, f }: Pick<PresentGroup, 'group' | 'validators' | 'f'>) {
    const entries = this.#parts.entries.of(validatorsKey);
    const claims = validators
      .filter((id) => this.groupOf(id) === group)
      .map((id): unknown => entries.get(id))
      .filter((entry) => v.is(anchorSchema, entry));
    const anchors = claims.flatMap(({ a }) => decodeAnchor(a) ?? []);
    return { validators, f, anchors, mostSeats: Math.max(0, ...claims.map(({ m }) => m)) };
  }

  claim({ group, validators, f, since, isBlank }: PresentGroup): void {
    if (group === this.#retired) return;
    const g = new Uint8Array(Buffer.from(group, 'hex'));
    const own = this.#parts.ownAnchor?.();
    const anchor = own && { a: encodeAnchor(own.anchor), m: own.mostSeats };
    this.#parts.entries.set(validatorsKey, { g, v: validators, f, s: since, b: isBlank, ...anchor });
    this.#supersede(JSON.stringify([group, validators, f, since, isBlank, own?.anchor.proof.epoch]));
  }

  withdraw(): void {
    this.#parts.entries.delete(validatorsKey);
    this.#supersede(undefined);
  }

  /** If a rival is present, withdraws the claim for this node's group, and makes no further one. */
  yieldToRival(): void {
    if (this.#splitBrain === undefined) return;
    this.#retired = this.#parts.own();
    if (this.#claimed !== undefined) this.withdraw();
  }

  judge(): void {
    const { own: ownGroup, pinned, clock } = this.#parts;
    const own = ownGroup();
    if (own === undefined) return;
    const { present } = this;
    const other = present.find(({ group }) => group !== own);
    const isHeld = other === undefined && this.#splitBrain?.givesWay === true && this.#splitBrain.own === own;
    if (isHeld) {
      this.#holding ??= clock.after(holdMs, () => this.release());
      return;
    }
    this.#holding?.cancel();
    this.#holding = undefined;
    this.#change(other && { own, other, givesWay: !pinned && present[0]?.group !== own });
  }

  /** Stops giving way to a rival that is no longer present. */
  release(): void {
    this.#holding?.cancel();
    this.#holding = undefined;
    this.#change(undefined);
  }

  stop(): void {
    this.#unsubscribe();
    this.#holding?.cancel();
  }

  /** Nodes act on a claim at once. So one that catches up must not see a group as it was: blank, smaller or given up. */
  #supersede(claim: string | undefined): void {
    if (this.#claimed !== undefined && this.#claimed !== claim) this.#parts.entries.dropHistory();
    this.#claimed = claim;
  }

  #change(splitBrain: SplitBrain | undefined): void {
    const before = this.#splitBrain;
    this.#splitBrain = splitBrain;
    if (before?.givesWay !== splitBrain?.givesWay) this.#parts.onChange(splitBrain);
  }
}
