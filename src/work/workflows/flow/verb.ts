/**
 * A *verb* is a method of `flow`. Each is declared once, and listed in `verbs/core-verbs.ts` or `features/verbs.ts`.
 * Flows, dry runs, the contexts of actions and the dispatch for Python all follow from that list.
 */

import type * as v from 'valibot';
import type { ServedCall } from '../../../base/served-calls.ts';
import type { FeatureContext } from '../../../features/api.ts';
import type { MeshFlow } from '../mesh-flow.ts';
import type { CoreRun, FlowRun } from './flow-run.ts';

type Method<Name> = Name extends keyof MeshFlow ? Extract<MeshFlow[Name], AnyMethod> : AnyMethod;
type AnyMethod = (...given: never[]) => unknown;

export interface Verb<Name = string | symbol, Checked = unknown, Run = CoreRun> {
  /** A symbol names a method that only this library calls. */
  readonly name: Name;
  /**
   * A verb that returns a `value` throws a mistake at once. The others reject with it. If the promise of a `wait` loses
   * a race, the first wait that the verb has begun is withdrawn.
   */
  readonly returns: 'value' | 'promise' | 'wait';
  /** Checks the arguments against the verb's schema. */
  check(...given: Parameters<Method<Name>>): Checked;
  /**
   * Runs again in every replay. Once it is released, do not add or remove an `await` in it: that could change the order
   * in which concurrent code makes its calls, and open runs would be stuck.
   */
  perform(run: Run, checked: Checked): ReturnType<Method<Name>>;
  /** How code in a client calls it. Empty if the client needs no call for it. */
  readonly served: readonly ServedCall<MeshFlow>[];
}

/** A verb in the context of an action, such as `send`. Its effect commits with the agent's state. */
export interface ActionVerb extends Pick<Verb, 'served'> {
  readonly name: keyof FeatureContext;
  /** Takes the verb's place in other contexts, such as that of a query, and throws advice. */
  refuse(): never;
  perform(action: Action, ...given: never[]): unknown;
}

export interface Action {
  readonly flow: MeshFlow;
  readonly kind: { readonly name: string; readonly actions: object };
}

export interface Verbs {
  readonly ofFlows: readonly Verb[];
  readonly ofActions: readonly ActionVerb[];
}

/** Gives `check` and `perform` the types of the verb's method in `MeshFlow`. */
export const defineVerb = <Name extends keyof MeshFlow | symbol, Checked, Run extends FlowRun = FlowRun>(
  verb: Verb<Name, Checked, Run>,
): Verb => verb as unknown as Verb;

/** Gives `needs` and `perform` the type that `fields` describe. */
export const servedCall = <const Fields extends v.ObjectEntries>(
  call: ServedCall<MeshFlow, v.InferOutput<v.ObjectSchema<Fields, undefined>>> & { readonly fields: Fields },
): ServedCall<MeshFlow> => call;
