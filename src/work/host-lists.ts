/**
 * Which nodes may host the agents of a kind. A kind without a list is open to every member.
 *
 * A list covers all names that begin with `KIND/`: those of agents, and of their runs, streams and documents.
 */
import type { NodeId } from '../base/identity/node-id.ts';
import { type RowReader, table } from '../protocols/store/declare.ts';

/** `by` is the node that pays for the list. */
export const hostLists = table<[kind: string], readonly [nodes: readonly NodeId[], by: NodeId]>('hosts.rule');

/** Returns the part of a name before its first slash, or '' if it has none. */
export const kindAbove = (name: string): string => name.slice(0, Math.max(0, name.indexOf('/')));

export const hostsOfKind = (rows: RowReader, kind: string): readonly NodeId[] | undefined =>
  kind === '' ? undefined : rows.get(hostLists, [kind])?.[0];

/** Returns the nodes that may host an agent, or undefined if all may. */
export const hostsOf = (rows: RowReader, agent: string): readonly NodeId[] | undefined =>
  hostsOfKind(rows, kindAbove(agent));
