/** A variable as the code of a run uses it. Each call is a step, so a replay reads the same and reports nothing again. */

import { isDeepStrictEqual } from 'node:util';
import * as v from 'valibot';
import { agentOfRun } from '../../../../base/access/owned-ids.ts';
import { ignorePromise } from '../../../../base/catching.ts';
import { checked } from '../../../../base/checks/arguments.ts';
import { isQuorateError } from '../../../../base/errors.ts';
import type { Value } from '../../../../base/value.ts';
import { variableName } from '../../../../protocols/variables/definition.ts';
import type { Caller } from '../../../../protocols/variables/learning/caller.ts';
import type { ObservedVariable } from '../../../../protocols/variables/variables.ts';
import type { Flow } from '../../calls.ts';
import type { FlowServices } from '../../flow-services.ts';
import type { FlowVariable } from '../../mesh-flow.ts';
import { inRun } from '../../run/tenure.ts';

const variableArguments = v.object({ name: variableName });
/** Leaves room for the verb in the name of a step. */
const maxShownLength = 200;
/** The latest values that were suggested to each flow. */
const suggestions = new WeakMap<object, readonly unknown[]>();
const maxSuggestions = 256;

export function flowVariable<T>(
  flow: Pick<Flow, 'step'>,
  services: FlowServices | undefined,
  name: string,
): FlowVariable<T> {
  checked(variableArguments, { name });
  function step<Result>(verb: string, use: (variable: ObservedVariable) => unknown): Promise<Result> {
    const run = async (): Promise<unknown> => {
      // A dry run has no services, but begins no step either.
      using variable = await (services as FlowServices).observe(name);
      return await use(variable);
    };
    const shown = `${verb} variable ${name.slice(0, maxShownLength).toWellFormed()}`;
    const result = inRun.getStore()?.step === undefined ? flow.step(shown, run) : run();
    ignorePromise(result);
    return result as Promise<Result>;
  }
  return {
    get: (options) => step('get', (variable) => variable.get(options)),
    trial: (request) => step('trial', (variable) => variable.trial(request)),
    rate: (id, rating, options) => step('rate', (variable) => variable.rate(id, rating, options)),
    suggest() {
      const suggesting = step<T>('suggest', (variable) => variable.suggest());
      ignorePromise(
        suggesting.then((value) =>
          suggestions.set(flow, [...(suggestions.get(flow) ?? []).slice(-maxSuggestions), value]),
        ),
      );
      return suggesting;
    },
    report: (score, trial) =>
      step('report', (variable) => {
        try {
          variable.report(score, trial as { value: Value });
        } catch (error) {
          // A deploy may have removed the value since, and then its trial teaches nothing.
          const wasSuggested = suggestions.get(flow)?.some((value) => isDeepStrictEqual(value, trial?.value));
          if (!(wasSuggested && isQuorateError(error, 'OUT_OF_RANGE'))) throw error;
        }
      }),
  };
}

/** How many trials each attempt of a step has reported. */
const reported = new WeakMap<object, number>();

/** Tells the variables which run is calling them. */
export function callerInRun(): Caller {
  const place = inRun.getStore();
  if (place === undefined) return undefined;
  const { tenure, step } = place;
  // A timer that a run has started keeps its context after the run has ended.
  if (step === undefined) return tenure.over.aborted ? undefined : 'replayed';
  const { id, subject } = tenure.run;
  return {
    subject,
    by: (tenure.isOfAgent ? agentOfRun(id) : undefined) ?? id,
    nextKey() {
      const earlier = reported.get(step) ?? 0;
      reported.set(step, earlier + 1);
      return `${step.key}#${earlier}`;
    },
  };
}
