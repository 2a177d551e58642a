/**
 * Records how locks ended, so that an acquire that is ordered after its own withdrawal does not wait without a caller.
 * All endings of a node share one row, so a release writes one row for this, and no node evicts another's.
 */
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { RowContext } from '../../../store/declare.ts';
import { type RowReader, table } from '../../../store/declare.ts';
import { type Ending, endingSchema } from './commands.ts';
import { payerOf } from './store.ts';

/** Longer than a command can be in flight. */
export const rememberMs = 120_000;
export const maxEndingsPerNode = 128;

/** Records, the oldest first: the ending (1 byte), the id (16), and the agreed time until which it counts (8). */
const endings = table<[node: NodeId], Uint8Array>('grant.endings');
const recordBytes = 25;

const expiryAt = (row: Uint8Array, at: number): number => new DataView(row.buffer, row.byteOffset).getFloat64(at + 17);

/** A query has no `time`. It finds an ending for as long as that is stored. */
export function endingOf(rows: RowReader, node: NodeId, id: string, time = 0): Ending | undefined {
  const row = rows.get(endings, [node]);
  if (row === undefined) return undefined;
  const wanted = Buffer.from(id, 'hex');
  for (let at = row.length - recordBytes; at >= 0; at -= recordBytes) {
    let same = 0;
    while (same < wanted.length && row[at + 1 + same] === wanted[same]) same++;
    if (same === wanted.length) return expiryAt(row, at) > time ? endingSchema.options[row[at] as number] : undefined;
  }
  return undefined;
}

export function addEnding(context: RowContext, node: NodeId, id: string, how: Ending, time: number): void {
  const before = context.rows.get(endings, [node]);
  const kept = before?.subarray(-recordBytes * (maxEndingsPerNode - 1)) ?? [];
  // From Node's pool: allocating so many bytes takes longer than writing a row.
  const { buffer, byteOffset, length } = Buffer.allocUnsafe(kept.length + recordBytes);
  const row = new Uint8Array(buffer, byteOffset, length);
  row.set(kept);
  row[kept.length] = endingSchema.options.indexOf(how);
  row.set(Buffer.from(id, 'hex'), kept.length + 1);
  new DataView(buffer, byteOffset).setFloat64(kept.length + 17, time + rememberMs);
  context.rows.put(endings, [node], row, payerOf(node));
  if (before === undefined) expireAt(context, node, time + rememberMs);
}

/** Deletes the row of a node once its latest ending is old. */
export function expireEndings(context: RowContext, node: NodeId): void {
  const row = context.rows.get(endings, [node]);
  const expiry = row === undefined ? 0 : expiryAt(row, row.length - recordBytes);
  if (expiry > context.time) expireAt(context, node, expiry);
  else context.rows.delete(endings, [node]);
}

const expireAt = (context: RowContext, node: NodeId, at: number): void =>
  context.schedule({ at, key: node, kind: 'retention' }, payerOf(node));
