/** What a service consists of. Those of the core are in `wiring/`, and those of a feature in its `service.ts`. */

import type { Guards } from '../agents/shared/guard/guard.ts';
import type { AgentRows } from '../agents/shared/states/agent-rows.ts';
import type { IsOfLink } from '../agents/shared/states/saves.ts';
import type { Fill } from '../base/reporting/caps.ts';
import type { Finding } from '../base/reporting/finding.ts';
import type { ReducerParts } from '../protocols/coordination/primitives/primitive.ts';
import type { Reducers, RowReducer } from '../protocols/store/declare.ts';
import type { Store } from '../protocols/store/store.ts';
import type { Cipher } from '../storage/encryption/cipher.ts';
import type { OnBan } from '../work/endings/bans.ts';
import type { Pass } from '../work/endings/reducer.ts';
import type { ExplainHold } from '../work/workflows/handles/delay-reader.ts';
import type { WorkWatch } from './health/work-watch.ts';
import type { Assembly } from './parts.ts';
import type { Parts } from './service-parts.ts';
import type { EraseMentions, SubjectData } from './subjects/inventory.ts';

/** `Needed` are the parts that it takes from earlier services, and `Made` those that it adds. */
export interface Service<Needed = Parts, Made = unknown> extends ValidatorSide {
  /** Appears in the log if the service fails to stop. */
  readonly name: string;
  /** The part of the node under whose name it logs, and to which its failing timers are attributed. Default: `node`. */
  readonly logsAs?: string;
  /** `later` gains the parts of the following services as they start, so read it only in callbacks. */
  start?(assembly: Assembly<unknown>, needed: Needed, later: Parts): Made | Promise<Made>;
  /**
   * Services stop in the reverse order of their start. This is called only if `start` has succeeded. A service that
   * starts several things, or may fail halfway, adds each to `assembly.lifecycle` instead.
   */
  stop?(parts: NoInfer<Needed & Made>, assembly: Assembly<unknown>): Promise<void> | void;
  /** Returns the present problems, for `mesh.health()`. It is called every second. */
  findings?(parts: NoInfer<Needed & Made>): Iterable<Finding>;
  /** Returns the problems with the work of this node's own home, which its validators also report to other nodes. */
  homeFindings?(parts: NoInfer<Needed & Made>): Iterable<Finding>;
  /** Returns a watch on the work of one group. A node makes one for the root, and one for its own home. */
  watchWork?(store: Store): WorkWatch;
  /** Tells the status of a run why the service's hold keeps it from going on. */
  readonly explainHold?: ExplainHold;
  /** Says how full its caps are, so that health warns at 80 %. It is called every second, and must read only memory. */
  fills?(parts: NoInfer<Needed & Made>): Iterable<Fill>;
  /** What it stores for a subject, for `access.export` and `access.erase`. */
  readonly subjectData?: readonly SubjectData[];
  readonly eraseMentions?: EraseMentions;
  /** Counts what it has stored and not yet sent, in data that a changed name or setting has left behind. */
  readonly unsent?: {
    /** Reads the agreed state of one group. */
    inGroup?(state: Pick<Store, 'home' | 'client'>): Promise<Unsent>;
    /** Reads its own files in a data directory, without changing them. */
    inDirectory?(path: string, cipher: Cipher | undefined): Promise<Unsent>;
  };
}

export interface Unsent {
  /** In the singular, such as `message`. */
  readonly noun: string;
  readonly count: number;
}

/** What a service adds to the validators' state machine. It must be deterministic, and also runs without a node. */
interface ValidatorSide {
  /** Returns fresh reducers, for one machine. */
  reducers?(parts: ValidatorParts): Reducers;
  /** Sees each reducer of all services. To add requests to one, it returns a reducer that wraps it. */
  extend?(reducer: Reducers[number]): Reducers[number] | undefined;
  /** Who may give each command. No machine can be built while a command lacks a guard. */
  readonly guards?: Guards;
  /** What the service stores for an agent. */
  readonly agentRows?: readonly AgentRows[];
  readonly isOfLink?: IsOfLink;
  readonly onBan?: OnBan;
  /** Ends the service's share of a subject's work, after the subject's runs and tasks. */
  readonly endingPass?: Pass;
}

/** What reducers get, with the declarations of all services joined. */
export interface ValidatorParts extends ReducerParts {
  readonly guard: NonNullable<RowReducer['guard']>;
  readonly agentRows: readonly AgentRows[];
  readonly isOfLink: IsOfLink;
  readonly onBan: OnBan;
  readonly endingPasses: readonly Pass[];
}

/** Infers `Needed` and `Made` from `start`. */
export const defineService = <Needed, Made>(service: Service<Needed, Made>): Service<Needed, Made> => service;

/** The parts after the start of a list of services. If one is listed too early, this names what it lacks instead. */
export type PartsAfter<List, Present> = List extends readonly [Service<infer Needed, infer Made>, ...infer Rest]
  ? Present extends Needed
    ? PartsAfter<Rest, Made extends object ? Present & Made : Present>
    : { readonly neededBeforeItIsMade: Exclude<keyof Needed, keyof Present> }
  : Present;
