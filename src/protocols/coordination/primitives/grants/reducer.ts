/** Runs the rules of grants (`rules.ts`) on the machine's rows, deadlines and quota. */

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
import { type GrantCommand, type GrantQuery, grantCommands, grantQueries } from './commands.ts';
import { addEnding, endingOf, expireEndings } from './endings.ts';
import { grace } from './grace.ts';
import { GrantQueries } from './queries.ts';
import { type Continuation, type GrantHost, GrantRules, unconfirmedLeaseMs } from './rules.ts';
import { type Grant, GrantReader, GrantStore, keyOf, payerOf } from './store.ts';

/**
 * A program may need a lock or a leader in order to free space. So the quota refuses a grant only if its node has this
 * many already, or all grants together have this many bytes.
 */
const exemptGrantsPerNode = 4_096;
const exemptBytes = 16 << 20;

/** Ending a grant writes about eight rows. */
const batchSize = 128;
/** Reading and parsing a claim takes as long as this many changes. Measured. */
const workOfClaim = 3;

export class GrantReducer implements RowReducer<GrantCommand, GrantQuery> {
  readonly name = 'grant';
  readonly commands = grantCommands;
  readonly queries = grantQueries;
  readonly renewal = 'grant.renew';
  readonly leases: Leases<GrantCommand & { kind: 'grant.renew' }> = {
    attach: ({ id }, context) => {
      setLease(id, onSession, context);
      return id;
    },
    detach: setLease,
  };

  quotaClassOf({ kind }: GrantCommand): QuotaClass {
    return kind === 'grant.acquire' ? 'new' : 'end';
  }

  apply(command: GrantCommand, context: RowCommandContext): Answer {
    const store = new GrantStore(context.rows);
    const answer = rulesFor(context, store).apply(command, context.client);
    context.worked(store.claimsRead * workOfClaim);
    return answer;
  }

  hasLeases(rows: RowReader): boolean {
    return new GrantReader(rows).hasLeases;
  }

  query(query: GrantQuery, rows: RowReader): Answer {
    return new GrantQueries(new GrantReader(rows), (node, id) => endingOf(rows, node, id)).answer(query);
  }

  /** The key of a timer is that of a grant, or a `Continuation` as JSON. The key of a retention is a node. */
  expire({ kind, key }: RowDeadline, context: RowContext): void {
    const text = String(key);
    if (kind === 'retention') expireEndings(context, text as NodeId);
    else if (text.startsWith('[')) rulesFor(context).resume(JSON.parse(text) as Continuation);
    else rulesFor(context).expire(text);
  }

  lost(node: NodeId, epoch: number, context: RowContext): void {
    rulesFor(context).lost(node, epoch);
  }
}

/** Each wait and each lease is one timer. Only this function sets and clears them. */
export function setDeadline(context: RowContext, grant: Grant, at: number | undefined): void {
  const key = keyOf(grant);
  if (grant.until !== 0) context.unschedule({ at: grant.until, key, kind: 'timer' });
  if (at !== undefined) context.schedule({ at, key, kind: 'timer' }, payerOf(grant.node));
}

function setLease(id: string, until: number, context: RowCommandContext): void {
  const store = new GrantStore(context.rows);
  const grant = store.grant(context.client, id) as Grant;
  setDeadline(context, grant, until);
  store.save({ ...grant, until });
}

function rulesFor(context: RowContext & Partial<RowCommandContext>, store = new GrantStore(context.rows)): GrantRules {
  const { rows, time } = context;
  const host: GrantHost = {
    unconfirmedLeaseMs,
    batchSize,
    stage: () => rows.get(grace, []),
    endingOf: (node, id) => endingOf(rows, node, id, time),
    addEnding: ({ node, id, until }, how) => {
      if (until === onSession) endHolding(context, ['grant', node, id], how);
      addEnding(context, node, id, how, time);
    },
    setDeadline: (grant, at) => setDeadline(context, grant, at),
    defer: (work, node) =>
      context.schedule({ at: Math.floor(time), key: JSON.stringify(work), kind: 'timer' }, payerOf(node)),
    commit: () => context.commit?.(),
    admit: (_name, grants) => {
      if (grants < exemptGrantsPerNode && store.totals().bytes < exemptBytes) context.waiveQuota?.();
      return undefined;
    },
  };
  return new GrantRules(store, host, context);
}
