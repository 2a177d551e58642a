/** What the owner of a run knows: the run's phase, the table of transitions, and the gates that follow from the state. */

import { type Entry, maxCalls, type Written } from '../../journal/commands.ts';
import type { PatchList } from '../../patches.ts';
import { type Beginning, beginningIn } from './beginning.ts';
import { Calls, type CallTerms, type KeyScheme } from './calls.ts';
import type { CrashCount } from './crashes.ts';
import type { Patches } from './patches.ts';

export type Phase =
  /** The journal is being read, and the code has not begun. */
  | 'loading'
  /** The code runs before the run is assigned, and has no effect. If it ends at once, it needs no assignment. */
  | 'tentative'
  /** The code retraces the recorded calls. It may have changed since, so it has no effect. A dry run stays here. */
  | 'replaying'
  | 'running'
  /** The code's result or error is on its way to the journal. */
  | 'ending'
  /** The code differs from the journal, or an entry has found no room. The run goes back to the validators. */
  | 'stuck'
  /** The run has failed or is cancelled. The code still receives the earlier outcomes, so that it names their undos. */
  | 'unwinding'
  /** The code receives nothing more, and its steps are undone. */
  | 'undoing'
  /** This node no longer executes the run. The code stays suspended for ever, as if the process had exited. */
  | 'over';

export type Transition = 'begin' | 'try' | 'assign' | 'retrace' | 'end' | 'refuse' | 'fail' | 'undo' | 'stop';

/** A transition that a phase does not list leaves the run in that phase. */
export const transitions: Readonly<Record<Phase, Partial<Record<Transition, Phase>>>> = {
  loading: { begin: 'replaying', try: 'tentative', refuse: 'stuck', undo: 'undoing', stop: 'over' },
  // Only an assigned run can be stuck, so the code runs again once it is.
  tentative: { assign: 'running', refuse: 'over', stop: 'over' },
  replaying: { retrace: 'running', refuse: 'stuck', fail: 'unwinding', stop: 'over' },
  running: { end: 'ending', refuse: 'stuck', fail: 'unwinding', stop: 'over' },
  ending: { refuse: 'stuck', fail: 'unwinding', stop: 'over' },
  stuck: { fail: 'undoing', stop: 'over' },
  // A run that has failed does not get stuck: its steps are undone as far as the code matches.
  unwinding: { undo: 'undoing', refuse: 'undoing', stop: 'over' },
  undoing: { stop: 'over' },
  over: {},
};

/** A node may give a run away in any phase. While `draining`, the running steps end and no others begin. */
type Stay = 'staying' | 'draining' | 'leaving';

/**
 * How far the code may be ahead of the journal, which always stays a prefix of what the code has seen.
 *
 * - `none`: the code receives a result when it is stored.
 * - `one`: the code receives a result just before it is sent, so that the last step can share a command with the end.
 *   Further steps and effects wait until it is stored. Actions have this lead.
 * - `many`: further steps go on, up to `maxUnstored` results. This is the option `optimistic`.
 */
export type Lead = 'none' | 'one' | 'many';

/**
 * Finished steps of an optimistic run whose results are not stored yet, and which a crash can therefore repeat.
 * @limit Workflows
 */
export const maxUnstored = 32;

export type Outcome = Extract<Written, { kind: 'done' | 'failed' }>;

export interface RunTerms extends KeyScheme {
  readonly lead: Lead;
  /** A dry run only replays the journal: it begins no step, and writes nothing. */
  readonly isDry: boolean;
  readonly patches: PatchList;
}

/** Only `step` changes the state. `Call` is the driver's object for a call, which the core keeps and hands back. */
export class RunState<Call extends CallTerms = CallTerms> {
  readonly terms: RunTerms;
  phase: Phase = 'loading';
  stay: Stay = 'staying';
  /** False if the code began before the validators had given the run its token and mark, until they have. */
  isAssigned = true;
  /** Whether the code has asked for one of these. */
  needsAssignment = false;
  readonly calls: Calls<Call>;
  /** The entry with which the code ends the run. It is `pending` while the driver prepares that entry. */
  end: Written | 'pending' | undefined;

  /** The owner's copy of the journal. A long value is replaced by its size once the code has received it. */
  readonly entries: Entry[] = [];
  /** The size of the long values in `entries`. */
  heldBytes = 0;
  isPaused = false;
  /** The index of the first entry which says that the run has failed or is cancelled. */
  failure: number | undefined;
  /** The index of the last entry which says that an owner was lost. */
  lastLoss = -1;
  /** Set once an owner has been lost. */
  crashes: CrashCount | undefined;
  /** Set once the journal or the code has named a patch. */
  patches: Patches | undefined;

  /** How many entries the code has received. */
  delivered = 0;
  /** The index of the last outcome that the code has received. */
  lastOutcome = 0;
  /** The agreed date at which the latest call ended. It is 0 before the code begins. */
  now = 0;
  /** Sleeps count from this date: `now`, or the later date at which the run got an owner again. */
  resumedAt = 0;
  /** The date at which the input of a message was recorded, or 0. */
  admittedAt = 0;
  /** Set once the code has read when it began. */
  beginning: Beginning | undefined;

  /** The code has retraced the journal once it has received this many entries. */
  replayLength = 0;
  /** The highest call that earlier owners have recorded. */
  highestCall = -1;
  /** The entries that the code has caused while it may have no effect. They are dropped if the code differs. */
  heldWrites: Written[] | undefined;
  /** Makes the note that is stored before the next call begins. */
  premise: (() => Written) | undefined;
  /** The entries that need no commit of their own, by the write that takes them along. */
  piggybacked: { readonly next: Written[]; readonly end: Written[] } | undefined;
  /** How many notes must be stored before a step may begin. */
  dueNotes = 0;

  /** The calls whose results the code gets ahead of the journal, until they are stored. */
  readonly unstored: number[] = [];
  /** The latest of those results, until the code has received it. */
  early: (Outcome & { readonly at: number }) | undefined;
  /** Whether the code has yet to come to rest after that result. */
  isReacting = false;
  /** The length of the journal when it last caught up with the code. */
  caughtUpAt = 0;
  /** How many more results are stored before the code receives them, whatever its lead. */
  cautious = 0;

  constructor(terms: RunTerms) {
    this.terms = terms;
    this.calls = new Calls(terms);
  }
}

/** Returns whether the code can make no more calls, and receives no more outcomes. */
export const isFrozen = ({ phase }: RunState): boolean => phase === 'stuck' || phase === 'undoing' || phase === 'over';

/** Returns whether only undos may still begin. */
export const isHalted = ({ phase, failure }: RunState): boolean => failure !== undefined || phase === 'over';

/** Returns whether the code has received every entry of the journal. */
export const isLevel = ({ now, delivered, entries }: RunState): boolean => now > 0 && delivered === entries.length;

/** Returns the date at which the code began. Only the input `beginning` has it stored. */
export const beganAt = ({ beginning, entries, admittedAt }: RunState): number =>
  (beginning ?? beginningIn(entries, admittedAt)).at;

/** Returns whether a lost owner had come as far as the code has now. It may have begun steps that it did not record. */
export const wasLostHere = ({ lastLoss, lastOutcome }: RunState): boolean => lastLoss > lastOutcome;

/** Returns whether the code waits for the journal to catch up with a lead of one result. */
export const isOneAhead = ({ terms, unstored, delivered, caughtUpAt }: RunState): boolean =>
  terms.lead === 'one' && (unstored.length > 0 || delivered < caughtUpAt);

type Clearance = 'go' | 'wait' | 'never';

/** All that the driver holds back waits at one of these gates. Work that is told `never` is dropped. */
export const gates = {
  /** An entry that the code has caused goes to the journal. */
  write({ phase, terms }: RunState): Clearance {
    if (phase === 'stuck' || phase === 'over') return 'never';
    return phase === 'replaying' || phase === 'tentative' || terms.isDry ? 'wait' : 'go';
  },
  /** A step, a child or a claim begins. */
  step(state: RunState): Clearance {
    const writing = gates.write(state);
    if (writing !== 'go') return writing;
    if (isOneAhead(state)) return isHalted(state) ? 'never' : 'wait';
    return state.dueNotes > 0 ? 'wait' : 'go';
  },
  /** An optimistic run does what a later owner or another run will rely on, such as starting a child. */
  firm(state: RunState): Clearance {
    if (state.terms.lead !== 'many' || state.unstored.length === 0) return 'go';
    return isHalted(state) ? 'never' : 'wait';
  },
  /** One attempt of a step or an undo begins. */
  attempt({ phase, isPaused }: RunState): Clearance {
    if (phase === 'over') return 'never';
    return isPaused ? 'wait' : 'go';
  },
  /** The undos begin. The callees have been cancelled with this run, and undo their own steps first. */
  undo({ phase, calls }: RunState): Clearance {
    if (phase === 'over') return 'never';
    const isAwaited = ([number, call]: [number, CallTerms]) =>
      call.hasCallee && calls.waitingSince(number) !== undefined;
    return calls.open.entries().some(isAwaited) ? 'wait' : 'go';
  },
  /** The code sends a command between its steps. */
  effect(state: RunState): Clearance {
    if (state.isAssigned && !isOneAhead(state)) return 'go';
    if (state.phase !== 'over') return 'wait';
    // Once the run has ended, no other owner can get another result.
    return state.entries.at(-1)?.kind === 'ended' ? 'go' : 'never';
  },
  /** The queued entries are sent. A result waits for the code's reaction, because the end may join it. */
  send({ phase, terms, isReacting }: RunState): Clearance {
    if (phase === 'over') return 'never';
    return phase === 'tentative' || (isReacting && terms.lead === 'one') ? 'wait' : 'go';
  },
};

export type Gate = keyof typeof gates;

/** Returns whether a client may begin its next step before it makes the call, because nothing could hold that back. */
export function mayBeginUnasked(state: RunState): boolean {
  const { calls, patches, crashes } = state;
  if (isHalted(state) || state.stay !== 'staying' || state.isPaused || gates.step(state) !== 'go') return false;
  const owesNotes = (state.premise ?? state.beginning?.note) !== undefined || Boolean(patches?.unstored.length);
  // A client cannot foresee the keys that the run has kept.
  return calls.open.size === 0 && calls.made < maxCalls && !owesNotes && !crashes?.count && calls.kept === undefined;
}
