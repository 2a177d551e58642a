/** The operations lie above a node, so `createMesh` hands it those that cross links through this interface. */

import type { Principal } from '../access/access.ts';
import type { Attribution } from '../access/attribution.ts';
import type { Dependent } from '../dependent.ts';

export interface PeerContext {
  readonly client: Principal;
  readonly signal: AbortSignal;
  /** The peer's step that has sent a call, and may send it again. */
  readonly dependent?: Dependent | undefined;
}

/** What an operator's command is about. `values` is a run with its input and the results of its steps. */
export interface Operand {
  readonly sort: 'run' | 'values' | 'chain' | 'agent' | 'home';
  readonly names: readonly string[];
}

/** The context of a command that an operator of the hub has given. */
export interface OperatorContext extends Attribution {
  readonly signal: AbortSignal;
  /** Rejects unless the site's offer covers the operand. */
  permit(operand: Operand): Promise<void>;
}

/** `mesh.workflows` has its `FindSite` under this key. */
export const findSite: unique symbol = Symbol.for('quorate.findSite');

/** Resolves with the linked site that has all of an operand. */
export type FindSite = (operand: Operand, options: Waiting) => Promise<OperatedSite | undefined>;

interface Waiting {
  readonly signal: AbortSignal;
  readonly timeoutMs: number | undefined;
}

export interface OperatedSite {
  readonly name: string;
  /** Its offer lets the hub operate that operand. */
  readonly hasConsented: boolean;
  /** Runs an operation there. Its reply is not checked. */
  run(
    command: Attribution & { readonly name: string; readonly input: Readonly<Record<string, unknown>> },
    options: Waiting,
  ): Promise<unknown>;
}

/** Runs an operation within a peer's grant, and yields its replies. Throws `NOT_PERMITTED` unless it crosses links. */
export type RunForPeer = (
  name: string,
  input: Readonly<Record<string, unknown>>,
  context: PeerContext | OperatorContext,
) => AsyncGenerator<unknown, void>;
