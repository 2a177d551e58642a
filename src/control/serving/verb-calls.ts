/** Performs the calls of verbs that a client's code makes, as each verb has declared (`base/served-calls.ts`). */
import { type ServedCall, type Serving, servedCalls } from '../../base/served-calls.ts';
import type { Mesh } from '../../node/mesh.ts';
import { demand, notGranted } from '../access/guard.ts';
import { refuseInternal } from '../internal-names.ts';

export type Flow = Parameters<Parameters<Mesh['workflows']['define']>[1]>[0];
export type Declared = ServedCall<Flow>;

export interface VerbCall {
  readonly declared: Declared;
  /** The call as the client has sent it. These fields mean the same in each call that declares them. */
  readonly made: {
    readonly call: number;
    readonly name?: string;
    /** What the call works on (docs/protocol/serving-replay.md). */
    readonly marks?: string;
    /** Set if the client can begin a step without asking, and true if it has begun this one. */
    readonly eager?: boolean;
    /** The agent's state, which is saved before the call. */
    readonly state?: unknown;
  };
}

export const declaredCallsOf = ({ workflows }: Mesh): readonly Declared[] => Reflect.get(workflows, servedCalls);

/** Rejects with `NOT_PERMITTED` unless the client has all that the call needs. */
export async function performIfGranted({ declared, made }: VerbCall, by: Serving<Flow>): Promise<unknown> {
  const needs = declared.needs(made, by);
  refuseInternal(declared.names?.(made) ?? { name: needs.map(({ name }) => name) });
  if (by.client !== undefined) {
    for (const { refusal, ...need } of needs) {
      if (refusal === undefined) demand(by.client, need);
      else if (!by.client.may(need)) throw notGranted(refusal, need);
    }
  }
  return declared.perform(made, by);
}
