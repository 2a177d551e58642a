/** The time in which one node executes one run, and how it ends. The run's code and its steps can find it. */

import type { AsyncLocalStorage } from 'node:async_hooks';
import { invalid } from '../../../base/checks/arguments.ts';
import type { QuorateError } from '../../../base/errors.ts';
import { type RunScope, runScope } from '../../../base/run-scope.ts';
import type { HeldLock, Store } from '../../../protocols/store/store.ts';
import { zoneIn } from '../../homes/names.ts';
import { kindAbove } from '../../host-rules.ts';
import { notOwner, type RunEnd, type StuckReason } from '../failures.ts';
import type { FlowServices } from '../flow-services.ts';
import { type Entry, type Head, isLargeValue, type Written } from '../journal/commands.ts';
import type { Lookahead } from './lookahead.ts';
import type { Optimism } from './optimism.ts';
import { WideAbort } from './wide-abort.ts';

/** Where the calling code runs. Each attempt of a step has its own object. */
export interface PlaceInRun extends RunScope {
  readonly tenure: Tenure;
  readonly step?: {
    readonly call: number;
    readonly key: string;
    readonly isUndo: boolean;
    isRetried(error: unknown): boolean;
    /** Notes what the attempt waits for. Throws if it should wait no longer on this node. */
    holdUp(why: QuorateError): void;
  };
}

export const inRun = runScope as AsyncLocalStorage<PlaceInRun>;

/** Returns a promise if the calling code has seen results that are not stored yet. No other run may hear of those. */
export function untilStored(): Promise<void> | undefined {
  return inRun.getStore()?.tenure.optimism?.stored?.then((isStored) => {
    if (!isStored) throw notOwner();
  });
}

/** What a dry run has found. `end` is the entry with which the code would end the run, if it has got that far. */
export interface Verdict {
  readonly differs?: StuckReason | undefined;
  readonly end?: Written | undefined;
  /** The code needs an effect to go on, so only a real execution can tell whether it fits. */
  readonly isUnknown?: true;
}

/** The fencing token of a dry run, and of its agent. Real tokens begin at 1. */
export const dryToken = 0;

/** A store without services has no mesh around it, as in tests of the journal. */
export type RunStore = Store & { readonly services?: FlowServices };

/** Returns the zone that `scope: 'zone'` means in a run. Throws `INVALID_ARGUMENT` if it has none. */
export function zoneOfRun({ services }: RunStore, id: string): string {
  if (services?.homes.ruleOf(kindAbove(id)) === 'zone') return zoneIn(id);
  throw invalid(`Run '${id}' has no zone`, { scope: "can be 'zone' only in the calls of a kind with home: 'zone'" });
}

/** Whether a name is below a kind that has a rule of homes. */
export const hasHome = ({ services }: RunStore, name: string): boolean =>
  services?.homes.ruleOf(kindAbove(name)) !== undefined;

/** A run that the validators have assigned to this node, with the token that fences its writes. */
export interface OwnedRun extends Pick<Head, 'id' | 'workflow'> {
  readonly store: RunStore;
  readonly token: number;
  readonly subject?: string | undefined;
  /** Set for a dry run, which only replays the journal: it begins no step, and writes nothing (`dry-run.ts`). */
  readonly onVerdict?: ((verdict: Verdict) => void) | undefined;
  /** A dry run throws here when its code is about to send a message outside of a step. */
  readonly onSend?: (() => void) | undefined;
}

export class Tenure {
  readonly run: OwnedRun;
  /** Whether the run is a durable call. */
  readonly isOfAgent: boolean;
  readonly optimism: Optimism | undefined;
  readonly lookahead: Lookahead | undefined;
  /** Aborts when this node stops executing the run. */
  readonly over = new WideAbort();
  /** The run's last entry is on its way to the validators. */
  hasSentEnd = false;
  /** The final state of the run. It is undefined if the run goes on, here or elsewhere. */
  endedAs: Head['state'] | undefined;
  /** Set once the code has asked for a lock of the process (`process-locks.ts`). */
  locks: { readonly isHolding: boolean; add(lock: HeldLock): void; abandon(): string[] } | undefined;
  /** How many things the code listens to that its journal would not wake it for, such as abort signals. */
  listeners = 0;
  /** The run's result or error, if this node wrote it. */
  #end: RunEnd | undefined;

  constructor(run: OwnedRun, isOfAgent: boolean, optimism?: Optimism, lookahead?: Lookahead) {
    this.lookahead = lookahead;
    this.optimism = optimism;
    this.run = run;
    this.isOfAgent = isOfAgent;
  }

  onEnded({ name, value }: Entry): void {
    const { id, workflow } = this.run;
    this.endedAs = name as Head['state'];
    if (this.hasSentEnd && typeof value !== 'number' && !isLargeValue(value))
      this.#end = { head: { id, workflow, state: this.endedAs }, outcome: value };
  }

  /**
   * Resolves when this node stops executing the run: with its end, if this node wrote that. Returns undefined if the end
   * may be stored already, because the id could belong to another run by now.
   */
  whenEnded(signal: AbortSignal | undefined): Promise<RunEnd | undefined> | undefined {
    if (this.hasSentEnd || this.over.aborted || signal?.aborted) return undefined;
    return new Promise((resolve, reject) => {
      const onOver = (): void => {
        signal?.removeEventListener('abort', onAbort);
        resolve(this.#end);
      };
      const onAbort = (): void => {
        this.over.unlisten(onOver);
        reject(signal?.reason);
      };
      this.over.listen(onOver);
      signal?.addEventListener('abort', onAbort, { once: true });
    });
  }
}
