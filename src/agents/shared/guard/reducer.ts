/**
 * The lists that name the hosts of kinds, and the guard that holds all other reducers to them.
 *
 * Invariants:
 * - A list changes only by a node that it names before and after the change, or by two thirds of the validators. A node
 *   that it names may also remove it.
 * - A node that a list does not name holds no record of that kind, or a deadline is due that takes it away.
 */
import type { NodeId } from '../../../base/identity/node-id.ts';
import {
  type Answer,
  done,
  type QuotaClass,
  type RowCommandContext,
  type RowContext,
  type RowDeadline,
  type RowReader,
  type RowReducer,
  since,
  table,
} from '../../../protocols/store/declare.ts';
import { evict } from '../../../work/holds.ts';
import { hostLists, hostsOf, hostsOfKind } from '../../../work/host-lists.ts';
import { homeSchemes } from '../homes/rows.ts';
import {
  type HostsCommand,
  type HostsQuery,
  hostListsTopic,
  hostsCommands,
  hostsQueries,
  isSameList,
  maxHostLists,
  maxHostListsOfNode,
  refused,
  tooMany,
} from '../policy/host-commands.ts';

/** How long a vote counts. One that an operator has forgotten must not decide a year later. Milliseconds. */
const voteMs = 86_400_000;
/** So many of the longest lists fit into an answer. */
const listsPerPage = 25;

const votes = table<[kind: string, validator: NodeId], readonly [nodes: readonly NodeId[], until: number]>(
  'hosts.vote',
);

export class HostsReducer implements RowReducer<HostsCommand, HostsQuery> {
  readonly name = 'hosts';
  readonly commands = since(8, hostsCommands);
  readonly queries = since(8, hostsQueries);
  readonly guard: NonNullable<RowReducer['guard']>;

  constructor(guard: HostsReducer['guard']) {
    this.guard = guard;
  }

  /** A member that has filled the storage must not keep others from protecting their agents. */
  quotaClassOf({ kind }: HostsCommand): QuotaClass {
    return kind === 'hosts.set' ? 'end' : 'open';
  }

  apply(command: HostsCommand, context: RowCommandContext): Answer {
    if (command.nodes.length > 0 && context.rows.has(homeSchemes, [command.of]))
      return refused('CONFLICT', { reason: 'has-home' });
    return command.kind === 'hosts.set' ? set(command, context) : vote(command, context);
  }

  query({ after }: HostsQuery, rows: RowReader): Answer {
    const range = rows.range(hostLists, [], { after: after === undefined ? undefined : [after] });
    const lists = [...range.take(listsPerPage).map(([[kind], [nodes]]) => [kind, nodes] as const)];
    return done({ rules: lists, next: lists.length === listsPerPage ? lists.at(-1)?.[0] : undefined });
  }

  /** The key is an id, at which an eviction goes on, or the kind of a vote. */
  expire({ key, kind }: RowDeadline, context: RowContext): void {
    const { rows, time } = context;
    if (kind === 'timer') evictFrom(String(key), context);
    else for (const [row, [, until]] of rows.range(votes, [String(key)])) if (until <= time) rows.delete(votes, row);
  }

  isBlank(rows: RowReader): boolean {
    return rows.first(hostLists, []) === undefined;
  }
}

/** The guard has refused a node that the present list does not name. */
function set(command: HostsCommand, context: RowCommandContext): Answer {
  const { of, nodes } = command;
  const { rows, client } = context;
  if (nodes.length > 0 && !nodes.includes(client)) return refused('INVALID_ARGUMENT', { reason: 'locks-out' });
  if (nodes.length > 0 && !rows.has(hostLists, [of])) {
    const own = rows.range(hostLists, []).filter(([, [, by]]) => by === client);
    if ([...own].length >= maxHostListsOfNode) return tooMany('host-rules-per-node', maxHostListsOfNode);
  }
  return enact(command, context) ?? done();
}

/** A change of the list leaves the votes standing, or a squatter could undo each of them. */
function vote(command: HostsCommand, context: RowCommandContext): Answer {
  const { of, nodes } = command;
  const { rows, client, validators, time } = context;
  if (!validators.includes(client)) return refused('NOT_PERMITTED', { reason: 'not-a-validator' });
  if (isSameList(hostsOfKind(rows, of) ?? [], nodes)) return done(true);
  const payer = { node: client, name: of };
  rows.put(votes, [of, client], [nodes, time + voteMs], payer);
  context.schedule({ at: time + voteMs, key: of, kind: 'retention' }, payer);
  const cast = [...rows.range(votes, [of])];
  const ayes = cast.filter(
    ([[, by], [wanted, until]]) => validators.includes(by) && until > time && isSameList(wanted, nodes),
  );
  if (3 * ayes.length < 2 * validators.length) return done(false);
  for (const [row] of cast) rows.delete(votes, row);
  return enact(command, context) ?? done(true);
}

/** Returns a refusal if there is no room for the list. */
function enact({ of, nodes }: HostsCommand, context: RowCommandContext): Answer | undefined {
  const { rows, client } = context;
  const [before = [], by = client] = rows.get(hostLists, [of]) ?? [];
  if (isSameList(before, nodes)) return undefined;
  if (before.length === 0 && [...rows.range(hostLists, [])].length >= maxHostLists)
    return tooMany('host-rules', maxHostLists);
  if (nodes.length === 0) rows.delete(hostLists, [of]);
  else rows.put(hostLists, [of], [nodes, by], { node: by, name: of });
  evictFrom(`${of}/`, context);
  context.emit(hostListsTopic, of);
  return undefined;
}

/** Takes a portion of a kind's records from the nodes that may not hold them. The others follow at a deadline. */
function evictFrom(id: string, context: RowContext): void {
  const nodes = hostsOf(context.rows, id);
  const next = nodes && evict(id, nodes, context);
  if (next !== undefined)
    context.schedule({ at: context.time, key: next, kind: 'timer' }, { node: '' as NodeId, name: '' });
}
