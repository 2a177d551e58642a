/** The input and the id of a bulk change's run. */
import { hash } from 'node:crypto';
import { clientRunIdOf } from '../../../base/access/owned-ids.ts';
import { encodeValue } from '../../../base/encoding/codec.ts';
import { bulkWorkflow } from '../validator/part.ts';
import type { Order, Progress } from './order.ts';

export interface BulkInput {
  readonly order: Order;
  readonly progress: Progress;
  readonly hasContinued?: true;
}

export const digestOf = (value: unknown): string => hash('sha256', encodeValue(value), 'hex').slice(0, 24);

/** The id is a digest of the order, so a member that takes the run over cannot continue it with another one. */
export const idOf = (order: Order): string =>
  order.subject === undefined ? `bulk-${digestOf(order)}` : clientRunIdOf(order.subject, bulkWorkflow, digestOf(order));
