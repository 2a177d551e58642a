/**
 * A *hold* keeps an open run from going on. Several may apply at once, and the run's *phase* follows from them.
 * Whatever asks if a run can be assigned, how long it is needed or how it is shown, reads the phase.
 */

import type { RowReader } from '../../../../protocols/store/declare.ts';
import type { Head } from '../replies.ts';
import type { Run } from './run.ts';

/**
 * What a hold denies its run, from the least to the most:
 * - `steps`: the run gets an owner, which begins no step.
 * - `room`: it gets an owner as soon as a worker has room.
 * - `owner`: it gets no further owner. An attempt to assign it looks at the hold again, and may end it.
 * - `assignment`: no such attempt is made.
 */
const denials = ['nothing', 'steps', 'room', 'owner', 'assignment'] as const;
type Denial = (typeof denials)[number];

/** Of several holds, a status shows the one whose state comes last here. */
const openStates = ['waiting', 'running', 'paused', 'stuck'] as const;

export interface Hold {
  readonly name: string;
  applies(run: Run): boolean;
  readonly denies: Exclude<Denial, 'nothing'>;
  /** The run's present owner keeps it. Every other hold begins by taking the run from that. */
  readonly keepsOwner?: true;
  /** A message that has stepped aside stays out of its agent's queue meanwhile (`inboxes.ts`). */
  readonly keepsAside?: true;
  readonly shownAs: (typeof openStates)[number];
  /** What ends the hold. `isInPlace` says whether that can still happen to a run, which `checkRun` demands. */
  readonly end: { readonly by: string; isInPlace(run: Run, rows: RowReader): boolean };
}

export interface Phase {
  /** That of the hold which the status shows. Without one, an open run is `executing`, or `ready` for an owner. */
  readonly name: 'ended' | 'executing' | 'ready' | (string & {});
  readonly holds: readonly Hold[];
  /** The most that one of them denies. */
  readonly denied: Denial;
  readonly state: Head['state'];
  /** The run is open, and has an owner or lacks only its turn or a worker. */
  readonly canGoOn: boolean;
  readonly keepsAside: boolean;
}

const endings = [undefined, 'done', 'failed', 'cancelled'] as const;

/** Returns the `phaseOf` for these holds. Each command asks it several times, so equal phases are one object. */
export function phasesWith(all: readonly Hold[]): (run: Run) => Phase {
  const known = new Map<number, Phase>();
  return (run) => {
    let key = 4 * endings.indexOf(run.ended) + (run.owner === undefined ? 0 : 2) + (run.undoing === undefined ? 0 : 1);
    for (const hold of all) key = 2 * key + (hold.applies(run) ? 1 : 0);
    let phase = known.get(key);
    if (phase === undefined) {
      phase = phaseUnder(
        all.filter((hold) => hold.applies(run)),
        run,
      );
      known.set(key, phase);
    }
    return phase;
  };
}

function phaseUnder(holds: readonly Hold[], { ended, owner, undoing }: Run): Phase {
  const denied = denials.findLast((denial) => holds.some(({ denies }) => denies === denial)) ?? 'nothing';
  const gravest = openStates.findLast((state) => holds.some(({ shownAs }) => shownAs === state)) ?? 'waiting';
  const state = gravest === 'waiting' && owner !== undefined ? 'running' : gravest;
  const shown = holds.find(({ shownAs }) => shownAs === gravest)?.name ?? (owner === undefined ? 'ready' : 'executing');
  return {
    name: ended === undefined ? shown : 'ended',
    holds,
    denied,
    state: ended ?? (state === 'running' && undoing !== undefined ? 'undoing' : state),
    canGoOn: ended === undefined && denied !== 'assignment' && (denied !== 'owner' || owner !== undefined),
    keepsAside: holds.some(({ keepsAside }) => keepsAside),
  };
}
