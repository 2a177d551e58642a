/** All that a verb sees of its run. */

import type { AgentId, Value } from '../../../base/value.ts';
import type { ChildOptions } from '../calls.ts';
import type { Written } from '../journal/commands.ts';
import type { MeshFlow } from '../mesh-flow.ts';
import type { RunStore, Step, Undo } from '../run/tenure.ts';
import type { OpenCall } from './open-call.ts';
import type { Wait, WaitSpec, Waits } from './waits.ts';

/**
 * `step`, `wait` and `record` each make one numbered call. If the journal has its outcome, that is replayed, and nothing
 * else happens. They throw inside a step.
 */
export interface FlowRun {
  readonly id: string;
  /** The agent whose durable call this run is. */
  readonly agent: AgentId | undefined;
  /** False in a workflow, and in an agent's vote, bid or answer, which commit no state. */
  readonly isAction: boolean;
  /** The store of the run's home. In a dry run, it can only read. */
  readonly store: RunStore;
  /** For verbs that are made of other verbs. */
  readonly flow: MeshFlow;
  /** The position in the journal of the latest outcome that the code has received. */
  readonly lastOutcome: number;
  /** Whether the code has returned, thrown or continued as new. */
  readonly hasReturned: boolean;

  /** Runs a function on this node, and stores its outcome. */
  step(spec: StepSpec): Promise<Value>;
  /** Stores a call as open, until something outside of the run ends it. The run can be parked meanwhile. */
  wait(spec: WaitSpec): Wait;
  /** Makes a call whose outcome `begin` writes or sends itself. An abort of `signal` fails it. */
  record(name: string, begin: (call: OpenCall) => void, signal?: AbortSignal): Promise<void>;
  /**
   * Returns whether a verb may now make a call that stored runs may lack. It may if the journal has that call
   * next, or has no further call. The call must store an entry when it begins.
   */
  mayInsert(name: string): boolean;
  /** Stores an entry that belongs to no call, with the next command that the run sends anyway. */
  piggyback(entry: Written): void;
  /** Lets a verb add to the entry that ends the run well. If `complete` rejects, the run fails. */
  atEnd(complete: (end: Written) => Promise<Ending>): void;

  /** Returns this execution's one instance of a class, in which verbs keep state between their calls. */
  part<T>(Part: new (run: FlowRun) => T): T;
  /** Returns a key that is the same in each replay, and that no other call of any run has. */
  keyOf(call: number, name: string): string;
  /** Throws inside a step, because a replay skips the step and would number the later calls differently. */
  assertOutsideOfSteps(verb: string): void;
  /** Records in the trace that the run sends something. Returns the `traceparent` for its receivers. */
  markSending(name: string, details?: Record<string, string>): string | undefined;
}

export interface StepSpec extends Omit<Step, 'isChild'> {
  readonly undo?: Undo | undefined;
  /** Set by `flow.step`. Only after such a step may the code ask for a replay. */
  readonly isOfCode?: true;
}

export interface Ending {
  readonly end: Written;
  /** Entries to write ahead of the end, with what does not fit into that. */
  readonly ahead?: readonly Written[];
}

/** What only the core's verbs need, which steer the run itself. Each method is that of `Flow`, without its checks. */
export interface CoreRun extends FlowRun {
  readonly waits: Waits;
  child(workflow: string, input: unknown, options: ChildOptions<Value>): Promise<Value>;
  patched(name: string, isRetired: boolean): boolean;
  continueAsNew(input: unknown): void;
  replay(): void;
}
