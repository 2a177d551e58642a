/** The options that durable and supervised kinds share: their checks and their defaults. */

import * as v from 'valibot';
import { functionOf, numberFrom, type Problems, text, wholeFrom } from '../../../base/checks/arguments.ts';
import { fieldNames } from '../../../crdt/registry/record-fields.ts';
import { metadataProblems } from '../../../protocols/registry/metadata.ts';
import type { AgentKindOptions } from '../../api/options.ts';
import type { PlacementRules } from '../../api/placement.ts';
import { placementSchema } from '../placement/schema.ts';
import { mergeOfStored, type StateShape } from '../states/stored-form.ts';

export const hourMs = 3_600_000;
/** Long enough for a model's answer, and short enough for a node to stop within a minute. Milliseconds. */
const answerMs = 40_000;
export const flag = v.optional(v.boolean('must be true or false'), false);

/** How a process runs the agents of a kind. */
export const runningOptions = {
  concurrency: v.optional(wholeFrom(1, Number.MAX_SAFE_INTEGER)),
  mailboxSize: v.optional(wholeFrom(1, Number.MAX_SAFE_INTEGER)),
  requires: placementSchema.entries.requires,
  placement: v.optional(v.omit(placementSchema, ['requires']), {}),
  maxFailures: v.optional(wholeFrom(0, 1_000)),
  startTimeoutMs: v.optional(numberFrom(1, hourMs), 30_000),
  stopTimeoutMs: v.optional(numberFrom(1, hourMs)),
};

export const commonOptions = {
  name: text(128),
  stateVersion: v.optional(wholeFrom(1, Number.MAX_SAFE_INTEGER), 1),
  migrate: v.optional(functionOf<NonNullable<AgentKindOptions['migrate']>>()),
  merge: v.optional(functionOf<NonNullable<AgentKindOptions['merge']>>()),
  ...runningOptions,
};
type CommonOptions = Required<v.InferOutput<v.StrictObjectSchema<typeof commonOptions, undefined>>>;

/** The application cannot set an agent's kind, zone or health. */
export const registryFields: readonly string[] = fieldNames.filter(
  (name) => !['kind', 'zone', 'health'].includes(name),
);

/** Returns the entries of a schema that lets these options pass, because other code checks them. */
export const unchecked = <Name extends string>(...names: Name[]) => v.entriesFromList(names, v.optional(v.unknown()));

const metadataIn = (options: object): Record<string, unknown> =>
  Object.fromEntries(
    Object.entries(options).filter(([field, value]) => registryFields.includes(field) && value !== undefined),
  );

export function commonProblems(given: Partial<CommonOptions>): Problems {
  const { migrate, stateVersion = 1 } = given;
  const problems: Problems = { ...metadataProblems(metadataIn(given)) };
  if (migrate === undefined && stateVersion > 1)
    problems['stateVersion'] = 'needs migrate, which is (state) => state if older states still fit';
  return problems;
}

/** Returns the checked options in the form in which instances and their owners read them. */
export function commonConfig(options: CommonOptions) {
  const { name, stateVersion, migrate, merge, concurrency, mailboxSize, requires, placement } = options;
  const { maxFailures, startTimeoutMs, stopTimeoutMs } = options;
  return {
    name,
    stateVersion,
    migrate,
    merge: merge && mergeOfStored(options, merge),
    concurrency,
    mailboxSize,
    maxFailures,
    startTimeoutMs,
    stopTimeoutMs: stopTimeoutMs ?? 5_000,
    /** How long an agent that goes on elsewhere may first finish the calls whose callers wait. */
    answerMs: stopTimeoutMs === undefined ? answerMs : 0,
    /** The registry metadata of each agent. */
    metadata: { capabilities: [], ...metadataIn(options), kind: name },
    rules: (requires === undefined ? placement : { ...placement, requires }) as PlacementRules,
  };
}

/** What is known of any kind that this node hosts. The supervisor runs durable agents too, during a deploy. */
export interface KindConfig extends ReturnType<typeof commonConfig>, Pick<StateShape, 'initialState' | 'isDefined'> {
  readonly replace: boolean;
  readonly restart: NonNullable<AgentKindOptions['restart']>;
  /** Undefined: each agent is strong from its first save on. */
  readonly consistency: AgentKindOptions['consistency'];
  readonly count?: number | undefined;
  readonly perZone?: number | undefined;
  readonly onEveryNode?: boolean;
}
