/**
 * Runs the core of locks (`core.ts`) on the machine's rows, deadlines and quota. Permits, leaderships and claims are
 * sorts of lock. Commands, tables and public types have the name `grant` for all of them.
 */

import type { NodeId } from '../../../../base/identity/node-id.ts';
import type {
  Answer,
  Leases,
  QuotaClass,
  RowCommandContext,
  RowContext,
  RowDeadline,
  RowReader,
  RowReducer,
} from '../../../store/declare.ts';
import { endHolding, onSession } from '../../../store/declare.ts';
import { type LockCommand, type LockQuery, lockCommands, lockQueries } from './commands.ts';
import { type Continuation, LockCore, type LockHost, unconfirmedLeaseMs } from './core.ts';
import { addEnding, endingOf, expireEndings } from './endings.ts';
import { grace } from './grace.ts';
import { LockQueries } from './queries.ts';
import { keyOf, type LockEntry, LockReader, LockStore, payerOf } from './store.ts';

/**
 * A program may need a lock or a leader in order to free space. So the quota refuses a lock only if its node has this
 * many already, or all locks together have this many bytes.
 */
const exemptLocksPerNode = 4_096;
const exemptBytes = 16 << 20;

/** Ending a lock writes about eight rows. */
const batchSize = 128;
/** Reading and parsing a claim takes as long as this many changes. Measured. */
const workOfClaim = 3;

export class LockReducer implements RowReducer<LockCommand, LockQuery> {
  readonly name = 'grant';
  readonly commands = lockCommands;
  readonly queries = lockQueries;
  readonly renewal = 'grant.renew';
  readonly leases: Leases<LockCommand & { kind: 'grant.renew' }> = {
    attach: ({ id }, context) => {
      setLease(id, onSession, context);
      return id;
    },
    detach: setLease,
  };

  quotaClassOf({ kind }: LockCommand): QuotaClass {
    return kind === 'grant.acquire' ? 'new' : 'end';
  }

  apply(command: LockCommand, context: RowCommandContext): Answer {
    const store = new LockStore(context.rows);
    const answer = coreFor(context, store).apply(command, context.client);
    context.worked(store.claimsRead * workOfClaim);
    return answer;
  }

  hasLeases(rows: RowReader): boolean {
    return new LockReader(rows).hasLeases;
  }

  query(query: LockQuery, rows: RowReader): Answer {
    return new LockQueries(new LockReader(rows), (node, id) => endingOf(rows, node, id)).answer(query);
  }

  /** The key of a timer is that of a lock, or a `Continuation` as JSON. The key of a retention is a node. */
  expire({ kind, key }: RowDeadline, context: RowContext): void {
    const text = String(key);
    if (kind === 'retention') expireEndings(context, text as NodeId);
    else if (text.startsWith('[')) coreFor(context).resume(JSON.parse(text) as Continuation);
    else coreFor(context).expire(text);
  }

  lost(node: NodeId, epoch: number, context: RowContext): void {
    coreFor(context).lost(node, epoch);
  }
}

/** Each wait and each lease is one timer. Only this function sets and clears them. */
export function setDeadline(context: RowContext, lock: LockEntry, at: number | undefined): void {
  const key = keyOf(lock);
  if (lock.until !== 0) context.unschedule({ at: lock.until, key, kind: 'timer' });
  if (at !== undefined) context.schedule({ at, key, kind: 'timer' }, payerOf(lock.node));
}

function setLease(id: string, until: number, context: RowCommandContext): void {
  const store = new LockStore(context.rows);
  const lock = store.lock(context.client, id) as LockEntry;
  setDeadline(context, lock, until);
  store.save({ ...lock, until });
}

function coreFor(context: RowContext & Partial<RowCommandContext>, store = new LockStore(context.rows)): LockCore {
  const { rows, time } = context;
  const host: LockHost = {
    unconfirmedLeaseMs,
    batchSize,
    stage: () => rows.get(grace, []),
    endingOf: (node, id) => endingOf(rows, node, id, time),
    addEnding: ({ node, id, until }, how) => {
      if (until === onSession) endHolding(context, ['grant', node, id], how);
      addEnding(context, node, id, how, time);
    },
    setDeadline: (lock, at) => setDeadline(context, lock, at),
    defer: (work, node) =>
      context.schedule({ at: Math.floor(time), key: JSON.stringify(work), kind: 'timer' }, payerOf(node)),
    commit: () => context.commit?.(),
    admit: (_name, locks) => {
      if (locks < exemptLocksPerNode && store.totals().bytes < exemptBytes) context.waiveQuota?.();
      return undefined;
    },
  };
  return new LockCore(store, host, context);
}
