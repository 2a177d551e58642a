/** What a home keeps about the stand-ins of its runs. */
import { type RowReader, type RunCall, table } from '../../../../protocols/store/declare.ts';

export interface Delegation {
  /** The id of the present stand-in. A stand-in that has ended is replaced by one with another id. */
  readonly standIn: string;
  /** An encoded `StandInRequest`. Release 0.3.0 stored none, so its stand-ins cannot be replaced. */
  readonly request?: Uint8Array | undefined;
  /** The name of the lock or semaphore, until the stand-in has answered with a refusal. */
  readonly lock?: string | undefined;
  /** The fence at the time when the stand-in was last replaced. */
  readonly replacedIn?: number;
}

export const held = table<[standIn: string], RunCall>('standIns.held');
export const delegations = table<[holding: string], Delegation>('standIns.delegation');

/** A holding without a row may be a lock, so it counts as one, under its id. */
export const delegationOf = (rows: RowReader, id: string): Delegation =>
  rows.get(delegations, [id]) ?? { standIn: id, lock: id };
