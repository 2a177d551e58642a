/** Keeps the bucket of each strict rate in one row, with one deadline. The rules are in `buckets.ts` and `draws.ts`. */
import * as v from 'valibot';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import { TokenBucket } from '../../../../base/runtime/token-bucket.ts';
import {
  type Answer,
  done,
  type QuotaClass,
  type RowCommandContext,
  type RowContext,
  type RowDeadline,
  type RowReader,
  type RowReducer,
  table,
} from '../../../store/declare.ts';
import {
  type Client,
  configQuery,
  fullRate,
  grant,
  isRecent,
  maxClients,
  type QuotasQuery,
  refusalOf,
  type StrictRate,
  takeCommand,
  termsOf,
  unusedAt,
} from './buckets.ts';
import { countRow, payerOf, quotaClassOfName } from './charges.ts';
import { applyDraw, closeOldDraws, type Draw, drawCommand, noteRoom } from './draws.ts';

const commands = v.variant('kind', [takeCommand, drawCommand]);
type QuotasCommand = v.InferOutput<typeof commands>;

interface DrawnRate extends StrictRate {
  /** The open draws, oldest first. */
  readonly draws?: Draw[];
}

type StoredClient = readonly [
  node: NodeId,
  granted: number,
  grantedBefore: number,
  window: number,
  throttledUntil: number,
];

type StoredDraw = readonly [node: NodeId, epoch: number, number: number, at: number, tokens: number, room: number];

const buckets = table<
  [limit: string],
  readonly [
    rate: number,
    capacity: number,
    tokens: number,
    now: number,
    clients: StoredClient[],
    ...draws: StoredDraw[],
  ]
>('quotas.bucket');

export class QuotasReducer implements RowReducer<QuotasCommand, QuotasQuery> {
  readonly name = 'quotas';
  readonly commands = commands;
  readonly queries = configQuery;

  quotaClassOf({ limit }: QuotasCommand): QuotaClass {
    return quotaClassOfName(limit);
  }

  apply(command: QuotasCommand, context: RowCommandContext): Answer {
    const { rows, time, client } = context;
    const known = read(command.limit, rows);
    const want = command.kind === 'quotas.take' ? command.want : 0;
    const refusal = refusalOf({ ...command, want }, known);
    if (refusal !== undefined) return refusal;
    const rate = known ?? { ...fullRate(command, time), draws: [] };
    noteRoom(rate.draws, rate.bucket, time);
    const answer =
      command.kind === 'quotas.take'
        ? grant(rate, client, want, time)
        : applyDraw(rate, rate.draws, command, client, time);
    if (known !== undefined || countRow(rows, 'quotas', command.limit, 1)) context.waiveQuota();
    // An existing deadline stays, and is moved when it comes. So a busy limit writes only its row.
    if (known === undefined) retainRate(command.limit, rate, context);
    else write(command.limit, rate, context);
    return done(answer);
  }

  query({ limit }: QuotasQuery, rows: RowReader): Answer {
    return termsOf(read(limit, rows));
  }

  expire({ key }: RowDeadline, context: RowContext): void {
    const rate = read(String(key), context.rows);
    if (rate !== undefined) retainRate(String(key), rate, context);
  }

  isBlank(rows: RowReader): boolean {
    return rows.first(buckets, []) === undefined;
  }
}

/** Stores a limit that has no deadline, and gives it one. Deletes the limit if it is full and unused. */
export function retainRate(limit: string, rate: DrawnRate, context: RowContext): void {
  const at = unusedAt(rate, rate.bucket.state.now);
  if (at <= context.time) {
    context.rows.delete(buckets, [limit]);
    countRow(context.rows, 'quotas', limit, -1);
    return;
  }
  context.schedule({ at, key: limit, kind: 'retention' }, payerOf(limit));
  write(limit, rate, context);
}

function read(limit: string, rows: RowReader): Required<DrawnRate> | undefined {
  const found = rows.get(buckets, [limit]);
  if (found === undefined) return undefined;
  const [rate, capacity, tokens, now, stored, ...open] = found;
  const clients = new Map<NodeId, Client>();
  for (const [node, granted, grantedBefore, window, throttledUntil] of stored) {
    clients.set(node, { granted, grantedBefore, window, throttledUntil });
  }
  const draws = open.map(([node, epoch, number, at, tokens, room]) => ({ node, epoch, number, at, tokens, room }));
  return { bucket: new TokenBucket({ rate, capacity, tokens, now }), clients, draws };
}

function write(limit: string, { bucket, clients, draws = [] }: DrawnRate, { rows, time }: RowContext): void {
  const { rate, capacity, tokens, now } = bucket.state;
  const stored = [...clients]
    .filter(([, client]) => isRecent(client, time))
    .slice(-maxClients)
    .map(([node, one]): StoredClient => [node, one.granted, one.grantedBefore, one.window, one.throttledUntil]);
  closeOldDraws(draws, bucket, time);
  const open = draws.map((one): StoredDraw => [one.node, one.epoch, one.number, one.at, one.tokens, one.room]);
  rows.put(buckets, [limit], [rate, capacity, tokens, now, stored, ...open], payerOf(limit));
}
