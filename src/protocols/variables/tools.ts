/** The dependencies of a node's variables. */

import type { QuorateError } from '../../base/errors.ts';
import type { Clock, Rng } from '../../base/runtime/clock.ts';
import type { HybridClock } from '../../base/runtime/hlc.ts';
import type { Value } from '../../base/value.ts';
import type { Atoms } from '../coordination/primitives/atoms/atoms.ts';
import type { SharedEntries } from '../sharing/shared-entries.ts';
import type { AffectedNotifierTools } from './affected/affected-notifier.ts';
import type { MapAgreements } from './agreed/map-agreements.ts';
import type { BrakeTools } from './learning/brakes/shared-brakes.ts';
import type { Caller } from './learning/caller.ts';
import type { ChoiceTools } from './learning/choices/shared-choices.ts';
import type { FitBudget } from './learning/fit-budget.ts';
import type { Seals } from './learning/seals.ts';
import type { TrialLogs } from './learning/trial-logs.ts';
import type { VariableMirror } from './mirror.ts';
import type { StoredDefinitions } from './stored/stored-definitions.ts';

export interface LearningTools {
  readonly logs: Pick<TrialLogs, 'of'>;
  /** That of the validators which store the sums. */
  readonly coordination: Pick<Atoms, 'map'>;
  readonly budget: FitBudget;
  readonly braking: BrakeTools;
  readonly choosing: ChoiceTools;
  readonly seals: Seals;
  readonly rng: Rng;
  readonly caller: () => Caller;
}

export interface VariablesTools {
  /** The store `variables`. */
  readonly entries: SharedEntries;
  readonly hlc: HybridClock;
  readonly clock: Clock;
  /** If undefined, no agents are notified. */
  readonly audience: AffectedNotifierTools | undefined;
  /** If undefined, `coordinate` and writes to strong variables fail. */
  readonly agreements: MapAgreements | undefined;
  /** If undefined, no variable can have `learn`. */
  readonly learning?: LearningTools | undefined;
  /** If undefined, a definition lasts only while a node has it. */
  readonly definitions?: StoredDefinitions | undefined;
  /** If undefined, contributions are not stored with the validators. */
  readonly keeping?:
    | {
        /** A node that asks for validators which it does not know is not ready. */
        readonly knowsValidators: () => boolean;
        /** This node's entries when it last ran. Each is taken once. */
        readonly former: Map<string, Value>;
        /** Resolves when this node's entries are sent, and on its disk. */
        readonly settled: () => Promise<void>;
        /** The writes under way, for which a stop waits. */
        readonly writes: Set<unknown>;
      }
    | undefined;
  /** Set at a linked site. */
  readonly mirror?: VariableMirror | undefined;
  /** Logs errors that have no caller to be thrown to. */
  readonly onError: (error: unknown, where: string) => void;
  /** Called when another node's differing definition prevails over a local one. */
  readonly onConflict: (name: string, error: QuorateError) => void;
}
