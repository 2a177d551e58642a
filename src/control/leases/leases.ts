/** Gives each node a table of leases, and routes a holder's request to the node that has its lease. */
import { isDeepStrictEqual } from 'node:util';
import * as v from 'valibot';
import { isQuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { realClock } from '../../base/runtime/clock.ts';
import { Deadline, firstOf } from '../../base/runtime/waiting.ts';
import type { Mesh } from '../../node/mesh.ts';
import { act, type LeaseRequest, leaseLost, type Renewal, readLeaseId } from './lease.ts';
import { type Bounds, LeaseTable } from './lease-table.ts';

/**
 * Leases that a node gives to clients, including requests that wait for one. More are refused with `LIMIT_EXCEEDED`.
 * The node remembers as many leases that have ended.
 * @limit Clients and HTTP
 */
const maxLeases = 10_000;
/**
 * The input of all tasks that clients have leased from one node. Further leases are refused with `LIMIT_EXCEEDED`.
 * @limit Clients and HTTP
 */
const maxInputBytes = 256 * 1024 * 1024;
const bounds: Bounds = { leases: maxLeases, bytes: maxInputBytes };
/** How long a request waits for news of a node whose table has only just started. */
const newsMs = 3_000;

/** By registry, because `--scope` puts a new proxy around the mesh for each request. */
const tables = new WeakMap<Mesh['registry'], Promise<LeaseTable>>();

const agentOf = (node: string): string => `quorate/leases/${node}`;

/** Returns the table of this node. The first call starts it. */
export function leaseTableOf(mesh: Mesh): Promise<LeaseTable> {
  const known = tables.get(mesh.registry);
  if (known !== undefined) return known;
  const started = start(mesh).catch((error: unknown) => {
    tables.delete(mesh.registry);
    throw error;
  });
  tables.set(mesh.registry, started);
  return started;
}

async function start(mesh: Mesh): Promise<LeaseTable> {
  const table = new LeaseTable(mesh.id, realClock, bounds);
  if (mesh.status().mode === 'local') return table;
  const id = agentOf(mesh.id);
  // A renewal must not queue behind results that wait for the validators.
  mesh.setAgentLimits(id, { concurrency: bounds.leases });
  await mesh.registry.register(id, (message: unknown) => table.act(v.parse(act, message)), {
    description: 'Holds tasks, locks and claims for the HTTP clients of its node',
  });
  return table;
}

/** Does what the holder of a lease asks, on whichever node keeps the lease. */
export async function asHolder(mesh: Mesh, asked: LeaseRequest, signal: AbortSignal): Promise<Renewal | undefined> {
  const subject = readLeaseId(asked.lease);
  try {
    if (subject.node !== mesh.id) return await passOn(mesh, asked, signal);
    const table = await tables.get(mesh.registry);
    if (table === undefined) throw leaseLost(subject, 'unknown');
    return await table.act(asked);
  } catch (error) {
    const { queue, name, scope } = subject;
    if (asked.action !== 'finish' || queue === undefined || !isForgotten(error)) throw error;
    // The node may have died between storing the result and answering. Then what the client asks for is true already.
    const task = await mesh.coordination.tasks(queue, scope && { scope }).get(name, { signal });
    if (task?.state === 'done' && isDeepStrictEqual(task.result, asked.value)) return undefined;
    throw error;
  }
}

const isForgotten = (error: unknown): boolean =>
  isQuorateError(error, 'GRANT_LOST') && (error.data['reason'] === 'unknown' || error.data['reason'] === 'node-lost');

async function passOn(mesh: Mesh, asked: LeaseRequest, signal: AbortSignal): Promise<Renewal | undefined> {
  const subject = readLeaseId(asked.lease);
  const { node } = subject;
  if (isDown(mesh, node) || !(await hasLeaseTable(mesh, node, signal))) throw leaseLost(subject, 'node-lost');
  try {
    return await mesh.call<Renewal | undefined>(agentOf(node), asked, { signal });
  } catch (error) {
    if (isQuorateError(error, 'HANDLER_FAILED') && isQuorateError(error.cause)) throw error.cause;
    // While the node may be alive, so may the lease. The client gets the error of the call, and tries again.
    throw isDown(mesh, node) ? leaseLost(subject, 'node-lost') : error;
  }
}

function isDown(mesh: Mesh, node: string): boolean {
  const state = mesh.membership.get(node as NodeId)?.state;
  return state === 'unreachable' || state === 'removed' || state === 'left';
}

/** Any member can register any id. Only the node itself may see the ids of its leases. */
async function hasLeaseTable({ registry }: Mesh, node: string, signal: AbortSignal): Promise<boolean> {
  const id = agentOf(node);
  const known = await registry.find(id);
  if (known !== undefined) return known.node === node;
  using late = new Deadline(realClock, newsMs);
  for await (const { record } of registry.watch({ id }, { signal: firstOf(signal, late.signal) }))
    return record.node === node;
  signal.throwIfAborted();
  return false;
}
