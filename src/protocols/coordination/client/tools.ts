/** The dependencies of the coordination handles (locks, barriers, auctions …). */

import type { NodeId } from '../../../base/identity/node-id.ts';
import type { OnThrown } from '../../../base/reporting/log.ts';
import type { Telemetry } from '../../../base/reporting/telemetry.ts';
import type { Clock, Rng } from '../../../base/runtime/clock.ts';
import type { AgentId } from '../../../base/value.ts';
import type { AgentRecord } from '../../../crdt/registry/record.ts';
import type { CommandClient } from './client.ts';
import type { Sessions } from './session.ts';
import type { Suspects } from './suspects.ts';

/** An agent as the local registry has it: its whole record, or at least its location. */
export type KnownAgent = Pick<AgentRecord, 'node' | 'zone'> & Partial<AgentRecord>;

/** Returns a random unique id of 32 hexadecimal digits. */
export const newId = ({ rng }: Pick<CoordinationTools, 'rng'>): string => Buffer.from(rng.bytes(16)).toString('hex');

export interface CoordinationTools {
  readonly self: NodeId;
  /** Higher at each start of this node. */
  readonly epoch: number;
  readonly zone: string;
  readonly client: CommandClient;
  readonly sessions: Sessions;
  readonly clock: Clock;
  readonly rng: Rng;
  readonly suspects: Suspects;
  /** The default timeout, in milliseconds. */
  readonly timeoutMs: number;
  /** Looks up an agent in the local registry. */
  locate(agent: AgentId): KnownAgent | undefined;
  /** Returns a node's display name (`Membership.nameOf`). */
  readonly nameOf: (node: string) => string;
  readonly telemetry?: Telemetry | undefined;
  sign(bytes: Uint8Array): Uint8Array;
  readonly onError: (error: unknown, where: string) => void;
  readonly onThrown?: OnThrown | undefined;
}
