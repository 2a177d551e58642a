/** What a bulk change stores: its order, which never changes, and its progress. */
import { hash } from 'node:crypto';
import { clientRunIdOf } from '../../base/access/owned-ids.ts';
import { encodeValue } from '../../base/encoding/codec.ts';
import type { Condition } from '../../base/selection/conditions.ts';
import type {
  BulkCallOptions,
  BulkDeleteAgentsOptions,
  BulkDeleteRunsOptions,
  BulkGroup,
  BulkRerunOptions,
  BulkVerb,
} from '../../work/bulk/changes.ts';
import { bulkWorkflow } from '../../work/workflows/journal/commands.ts';

type AllOptions = BulkRerunOptions & BulkDeleteRunsOptions & BulkCallOptions & BulkDeleteAgentsOptions;

export interface Order extends Omit<AllOptions, 'dryRun' | 'wait' | 'onProgress' | 'signal'> {
  readonly verb: BulkVerb;
  readonly conditions: readonly Condition[];
  /** The conditions in words. */
  readonly terms: string;
  readonly perSecond: number;
  readonly action?: string;
  readonly input?: unknown;
  /** Sets two equal orders apart. */
  readonly nonce: string;
}

/** The result of each step. */
export interface Progress {
  /** The selection's cursor. It is undefined at the end. */
  readonly after: string | undefined;
  readonly total: number | undefined;
  readonly groups: readonly BulkGroup[];
  readonly notes: readonly string[];
  readonly absent: readonly string[];
  /** The present pace, which overload lowers. */
  readonly perSecond: number;
}

export interface BulkInput {
  readonly order: Order;
  readonly progress: Progress;
  readonly hasContinued?: true;
}

export const digestOf = (value: unknown): string => hash('sha256', encodeValue(value), 'hex').slice(0, 24);

/** The id commits to the order, so a member that takes the run over cannot continue it with another one. */
export const idOf = (order: Order): string =>
  order.subject === undefined ? `bulk-${digestOf(order)}` : clientRunIdOf(order.subject, bulkWorkflow, digestOf(order));
