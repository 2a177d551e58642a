/** What the validators know of a kind of wait (`wait-kind.ts` has the rest), and the labels by which a journal names one. */

import * as v from 'valibot';
import { integer, type RowReader } from '../../../../protocols/store/declare.ts';
import type { Run } from './run.ts';

/** A command with which a wait takes something in another reducer, which then answers the wait (`holdings.ts`). */
export interface Holding {
  readonly take: string;
  /** The first format in which `journal.hold` accepts `take`. */
  readonly since: number;
  /** The command that gives the thing back. It gets the same `id` as `take`. */
  readonly free: string;
  /** True if nothing is left to free once the wait is answered. */
  readonly endsWithAnswer: boolean;
  /** True if `free` gets `isLost` when the run was cancelled. */
  readonly reportsLoss: boolean;
}

export const targetSchema = v.object({
  /**
   * A `standIn` is one that waits, and a `principal` is the run for which a stand-in holds a lock. A `gathering` waits
   * for participants, as a barrier or a vote does. A `participant` is an agent or a run, by its name in a gathering.
   */
  of: v.picklist(['run', 'lock', 'standIn', 'principal', 'gathering', 'participant']),
  id: v.string(),
  /** Set if it is known to be in another home. */
  home: v.optional(v.string()),
  /** For a principal: its agent. */
  agent: v.optional(v.string()),
  /** For the run of a `flow.call`: the number of that call, and the date at which it began. */
  call: v.optional(v.object({ number: integer, at: v.number() })),
  /** For a gathering that the waiting run may end early: the weight of the answers that it needs before that. */
  lacks: v.optional(v.number()),
});
/** Whom or what something waits for. */
export type Target = v.InferOutput<typeof targetSchema>;

export interface StoredWait {
  readonly run: number;
  readonly call: number;
  /** The date at which the wait began. */
  readonly at: number;
  /** The command and the id of its holding, if it has one. */
  readonly holding: readonly [take: string, id: string] | undefined;
}

/** `Change` is that of the journal. It is a parameter because a change has the list of these kinds. */
export interface JournalWait<Change> {
  /** The first word of its labels. It is stored, so it never changes. */
  readonly name: string;
  /** Each way in which such a wait takes something. The journal frees that when the wait fails or the run ends. */
  readonly holdings: readonly Holding[];
  /** Ends what the wait has begun besides a holding. It is called for the failed calls of all kinds, and skips others. */
  readonly withdraw: ((change: Change, run: Run, call: number) => void) | undefined;
  /** Without it, or without a result, anybody may end the wait. For a wait through a stand-in, it gets the stand-in's. */
  readonly waitsFor: ((wait: StoredWait, rows: RowReader) => Target | undefined) | undefined;
  /** Says what a `began` note with its label means. Without a result, it is that of a working step with such a name. */
  readonly meaningOfNote: ((note: Uint8Array) => 'sleeps' | 'waits' | undefined) | undefined;
  /** Set if such a wait is only noted while it sleeps. Returns the agent in its name, which `journal.named` then lists. */
  readonly agentOfNote: ((name: string) => string | undefined) | undefined;
  /** Whether a stored timeout is one that the caller has chosen, or the deadline of the gathering. */
  readonly timeout: 'chosen' | 'deadline';
  /**
   * Who begins a search for a deadlock at such a wait: the run's `owner` at once, so that a call can fail, or the
   * `validators` in their sweep of holdings. `nobody` needs to if each of its cycles passes a lock or an agent's queue.
   */
  readonly searchedBy: 'owner' | 'validators' | 'nobody';
}

interface Named {
  readonly name: string;
}

/** The two kinds of wait that the journal answers itself. */
export const events: Named = { name: 'event' };
export const approvals: Named = { name: 'approval' };

export const labelOf = (kind: Named, name: string): string => `${kind.name} ${name}`;

export const isOfKind = (kind: Named, label: string): boolean => label.startsWith(labelOf(kind, ''));

/** Returns the kind and the name in a label. A label of none of these kinds is all name. */
export function parseLabel<Kind extends Named>(
  kinds: readonly Kind[],
  label: string,
): { readonly kind: Kind | undefined; readonly name: string } {
  const kind = kinds.find((one) => isOfKind(one, label));
  return { kind, name: kind === undefined ? label : label.slice(kind.name.length + 1) };
}

/** The id of a gathering is a label, so that a search knows which kind reads its participants. */
export const gatheringOf = (kind: Named, id: string): Target => ({ of: 'gathering', id: labelOf(kind, id) });
