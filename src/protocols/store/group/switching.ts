/**
 * Decides when a running node leaves its group of validators for a rival one (`announcements.ts`).
 *
 * Invariant: a node never leaves data behind by itself. It switches when nothing is lost by that, or when an operator
 * asks for it. A node whose options name its group switches only to a recovery of that group, and only when asked.
 */
import * as v from 'valibot';
import { QuorateError } from '../../../base/errors.ts';
import { every, type Timer } from '../../../base/runtime/clock.ts';
import { Deadline, untilAborted } from '../../../base/runtime/waiting.ts';
import { type Group, quorumOf } from '../../pbft/group.ts';
import { entryKeys } from '../../sharing/entry-keys.ts';
import type { GroupEntries } from './announcements.ts';
import { type GroupDefinition, idOf } from './definition.ts';
import type { GroupFinder } from './finder.ts';
import type { GroupTools } from './traffic.ts';

export type SwitchReason = 'blank' | 'recovered' | 'moved' | 'asked';

/** What a validator holds. */
export interface LogState {
  /** The last sequence in its log. Infinite if the log cannot be read now. */
  readonly last: number;
  /** True if it has executed its whole log, and the state is blank. */
  readonly isBlank: boolean;
}

/** What a node knows while a rival group is present. */
export interface SwitchFacts {
  /** Undefined if this node is not a validator. */
  readonly held: LogState | undefined;
  /** The last sequence in the log of a node that has handed its seat to an only validator. No better copy may be left. */
  readonly handedOver?: number | undefined;
  /** True if the rival takes precedence, or this node's group is absent. */
  readonly givesWay: boolean;
  /** True if a quorum of this node's group announces that it has decided nothing. */
  readonly isGroupBlank: boolean;
  /** For how long this node's group has had no quorum present, in milliseconds; 0 while it has one. */
  readonly absentMs: number;
  /** The last sequence of this node's group that the rival was recovered from, if it was. */
  readonly recoveredAt: number | undefined;
  /** True if so many of this node's validators follow the rival that the others are not a quorum. */
  readonly haveMoved: boolean;
  /** True if an operator has asked for the rival, at any member. */
  readonly isAsked: boolean;
  /** True if any member may become a validator, and so is trusted. */
  readonly trustsMembers: boolean;
  /** True if this node does not belong to the group's home. It has no data there, and no say. */
  readonly isOutsider?: boolean;
}

/** A group counts as absent after this many milliseconds. A node that has just started hears of it sooner. */
export const absentAfterMs = 3_000;

/** Returns why this node follows the rival now, or undefined if it stays. Pure. */
export function reasonToSwitch(facts: SwitchFacts): SwitchReason | undefined {
  const { held, handedOver, recoveredAt } = facts;
  if (facts.isAsked && facts.trustsMembers) return 'asked';
  if (!facts.givesWay) return undefined;
  if (facts.isOutsider === true) return 'moved';
  // A blank replica alone proves nothing: the others may have decided while it was down.
  if (facts.isGroupBlank && held?.isBlank === true) return 'blank';
  if (facts.absentMs < absentAfterMs) return undefined;
  if (recoveredAt !== undefined && (held?.last ?? handedOver ?? 0) <= recoveredAt) return 'recovered';
  if (held?.isBlank === false) return undefined;
  if (facts.haveMoved) return 'moved';
  return facts.isAsked ? 'asked' : undefined;
}

const entriesKey = entryKeys.follow;
/** How long an operator's request stands. It must not decide a later split brain. */
const askedMs = 60_000;
const lookMs = 250;
const askAgainMs = 1_000;
const groupId = v.pipe(v.string(), v.length(64));

export interface SwitchingParts {
  readonly tools: GroupTools;
  readonly finder: GroupFinder;
  readonly entries: GroupEntries;
  readonly trustsMembers: boolean;
  readonly isOutsider: boolean;
  /** Returns the validators of this node's group, as far as it knows them. */
  readonly group: () => Group | undefined;
  readonly copy: () => Pick<SwitchFacts, 'held' | 'handedOver'>;
  readonly onSwitched: (former: GroupDefinition, definition: GroupDefinition, reason: SwitchReason) => void;
}

export class Switching {
  readonly #parts: SwitchingParts;
  #stopLooks: (() => void) | undefined;
  #absentSince: number | undefined;
  #askedPeersAt = Number.NEGATIVE_INFINITY;
  /** The request of this node's operator. */
  #request: { readonly group: string; readonly expiry: Timer } | undefined;
  #changed = Promise.withResolvers<void>();

  constructor(parts: SwitchingParts) {
    this.#parts = parts;
  }

  /** Resolves at the next switch, or the next change of the split brain. */
  get next(): Promise<void> {
    return this.#changed.promise;
  }

  /** Starts or stops watching the rival. Call it when one appears or disappears. */
  onSplitBrain(): void {
    const { finder, tools } = this.#parts;
    if (finder.announcements.splitBrain !== undefined && !tools.traffic.isResting)
      this.#stopLooks ??= every(tools.clock, lookMs, () => this.#look());
    else {
      this.#stopLooks?.();
      this.#stopLooks = undefined;
      this.#absentSince = undefined;
    }
    this.#wakeWaiters();
  }

  /** Makes this node follow a present group, and asks the other members to do the same. */
  async follow(group: string, timeoutMs: number, signal: AbortSignal): Promise<void> {
    const { finder, entries, tools } = this.#parts;
    const { splitBrain, present } = finder.announcements;
    // The others cannot follow a group without a quorum, even if it is this node's own.
    if (splitBrain !== undefined && !present.some((one) => one.group === group)) throw notFollowed(group, false);
    this.#request?.expiry.cancel();
    this.#request = { group, expiry: tools.clock.after(askedMs, () => this.#withdraw()) };
    try {
      const withinMs = finder.isNamed ? Math.min(timeoutMs, 3 * askAgainMs) : timeoutMs;
      using late = new Deadline(tools.clock, withinMs, () => notFollowed(group, finder.isNamed));
      while (finder.definition === undefined || idOf(finder.definition) !== group) {
        await untilAborted(this.next, AbortSignal.any([late.signal, signal]));
      }
      entries.set(entriesKey, group);
    } catch (error) {
      this.#withdraw();
      throw error;
    }
  }

  stop(): void {
    this.#stopLooks?.();
    this.#request?.expiry.cancel();
  }

  #withdraw(): void {
    this.#request?.expiry.cancel();
    this.#request = undefined;
    this.#parts.entries.delete(entriesKey);
  }

  #look(): void {
    const { finder, tools, entries, trustsMembers, isOutsider, copy, group: validators } = this.#parts;
    const [former, group, now] = [finder.definition, validators(), tools.clock.now()];
    if (former === undefined || group === undefined) return;
    const { present, splitBrain } = finder.announcements;
    const own = present.find((one) => one.group === idOf(former));
    const others = present.filter((one) => one !== own);
    const asked = new Set([...entries.of(entriesKey).values()].filter((entry) => v.is(groupId, entry)));
    const rival =
      others.find((one) => one.group === this.#request?.group) ??
      others.find((one) => asked.has(one.group)) ??
      others[0];
    this.#absentSince = own === undefined ? (this.#absentSince ?? now) : undefined;
    if (rival === undefined) {
      // The rival was given up, and will not return with a flapping link.
      if (asked.has(idOf(former))) finder.announcements.release();
      return;
    }
    const definition = finder.definitionOf(rival.group);
    if (now - this.#askedPeersAt >= askAgainMs) {
      this.#askedPeersAt = now;
      finder.ask([
        ...(definition === undefined ? rival.validators : []),
        ...(own === undefined ? group.validators : []),
      ]);
    }
    if (definition === undefined) return;
    const stayed = group.validators.filter((id) => finder.groupOf(id) !== rival.group);
    const automatic = reasonToSwitch({
      ...copy(),
      givesWay: splitBrain?.givesWay === true && rival === others[0],
      isGroupBlank: own?.isBlank === true,
      absentMs: now - (this.#absentSince ?? now),
      recoveredAt: definition.recovers.find((one) => one.group === idOf(former))?.seq,
      haveMoved: stayed.length < quorumOf(group),
      isAsked: asked.has(rival.group),
      trustsMembers,
      isOutsider,
    });
    const reason = this.#request?.group === rival.group ? 'asked' : finder.isNamed ? undefined : automatic;
    if (reason !== undefined) this.#switch(former, definition, reason);
  }

  #switch(former: GroupDefinition, definition: GroupDefinition, reason: SwitchReason): void {
    if (this.#request?.group !== idOf(definition)) this.#withdraw();
    this.#absentSince = undefined;
    this.#parts.onSwitched(former, definition, reason);
    this.#parts.finder.switchTo(definition);
    this.#wakeWaiters();
  }

  #wakeWaiters(): void {
    this.#changed.resolve();
    this.#changed = Promise.withResolvers();
  }
}

function notFollowed(group: string, isNamed: boolean): QuorateError {
  const data = { group };
  if (!isNamed) {
    const message = `The validators of group ${group.slice(0, 8)} do not answer, so no node can follow them. Start them, and try again. If their disks are lost, use 'quorate recover'.`;
    return new QuorateError('NO_QUORUM', message, data);
  }
  const message = `This node cannot follow group ${group.slice(0, 8)}, because its options name another one. Start it again without coordination.validators and coordination.group (--validators, --group), and repeat this command.`;
  return new QuorateError('NOT_PERMITTED', message, { ...data, reason: 'named-group' });
}
