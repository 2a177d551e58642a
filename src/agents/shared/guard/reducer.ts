/**
 * The rules that name the hosts of kinds, and the guard that holds all other reducers to them.
 *
 * Invariants:
 * - A rule changes only by a node that it names before and after the change, or by two thirds of the validators. A node
 *   that it names may also remove it.
 * - A node that a rule does not name holds no record of that kind, or a deadline is due that takes it away.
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
import { hostRules, hostsOf, hostsOfKind } from '../../../work/host-rules.ts';
import { homeRules } from '../homes/rows.ts';
import {
  type HostsCommand,
  type HostsQuery,
  hostsCommands,
  hostsQueries,
  isSameList,
  maxRules,
  maxRulesOfNode,
  refused,
  rulesTopic,
  tooMany,
} from '../policy/host-commands.ts';

/** How long a vote counts. One that an operator has forgotten must not decide a year later. Milliseconds. */
const voteMs = 86_400_000;
/** So many of the longest rules fit into an answer. */
const pageRules = 25;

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
    if (command.nodes.length > 0 && context.rows.has(homeRules, [command.of]))
      return refused('CONFLICT', { reason: 'has-home' });
    return command.kind === 'hosts.set' ? set(command, context) : vote(command, context);
  }

  query({ after }: HostsQuery, rows: RowReader): Answer {
    const range = rows.range(hostRules, [], { after: after === undefined ? undefined : [after] });
    const rules = [...range.take(pageRules).map(([[kind], [nodes]]) => [kind, nodes] as const)];
    return done({ rules, next: rules.length === pageRules ? rules.at(-1)?.[0] : undefined });
  }

  /** The key is an id, at which an eviction goes on, or the kind of a vote. */
  expire({ key, kind }: RowDeadline, context: RowContext): void {
    const { rows, time } = context;
    if (kind === 'timer') evictFrom(String(key), context);
    else for (const [row, [, until]] of rows.range(votes, [String(key)])) if (until <= time) rows.delete(votes, row);
  }

  isBlank(rows: RowReader): boolean {
    return rows.first(hostRules, []) === undefined;
  }
}

/** The guard has refused a node that the present rule does not name. */
function set(command: HostsCommand, context: RowCommandContext): Answer {
  const { of, nodes } = command;
  const { rows, client } = context;
  if (nodes.length > 0 && !nodes.includes(client)) return refused('INVALID_ARGUMENT', { reason: 'locks-out' });
  if (nodes.length > 0 && !rows.has(hostRules, [of])) {
    const own = rows.range(hostRules, []).filter(([, [, by]]) => by === client);
    if ([...own].length >= maxRulesOfNode) return tooMany('host-rules-per-node', maxRulesOfNode);
  }
  return enact(command, context) ?? done();
}

/** A change of the rule leaves the votes standing, or a squatter could undo each of them. */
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

/** Returns a refusal if there is no room for the rule. */
function enact({ of, nodes }: HostsCommand, context: RowCommandContext): Answer | undefined {
  const { rows, client } = context;
  const [before = [], by = client] = rows.get(hostRules, [of]) ?? [];
  if (isSameList(before, nodes)) return undefined;
  if (before.length === 0 && [...rows.range(hostRules, [])].length >= maxRules) return tooMany('host-rules', maxRules);
  if (nodes.length === 0) rows.delete(hostRules, [of]);
  else rows.put(hostRules, [of], [nodes, by], { node: by, name: of });
  evictFrom(`${of}/`, context);
  context.emit(rulesTopic, of);
  return undefined;
}

/** Takes a portion of a kind's records from the nodes that may not hold them. The others follow at a deadline. */
function evictFrom(id: string, context: RowContext): void {
  const nodes = hostsOf(context.rows, id);
  const next = nodes && evict(id, nodes, context);
  if (next !== undefined)
    context.schedule({ at: context.time, key: next, kind: 'timer' }, { node: '' as NodeId, name: '' });
}
