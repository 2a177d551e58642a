/**
 * Deletes agents with all that they own. A deploy can make a kind durable or supervised, so one agent may have left both
 * a record and a spec.
 */

import { hubName } from '../base/links/links.ts';
import { untilAborted } from '../base/runtime/waiting.ts';
import type { AgentId } from '../base/value.ts';
import { kindOfId } from '../base/value.ts';
import { checkAgentId } from '../crdt/registry/record.ts';
import { acrossLink } from '../work/homes/across-link.ts';
import { homesUnder } from '../work/homes/listing.ts';
import type { OwnedResources } from '../work/owned-resources.ts';
import type { DeleteAgentOptions } from './api/agents.ts';
import type { DurableAgents, DurableAgentsParts } from './durable/durable-agents.ts';
import type { AgentRows } from './shared/states/agent-rows.ts';
import type { SupervisedAgents, WaitOptions } from './supervised/supervised-agents.ts';

export interface DeletionParts extends Pick<DurableAgentsParts, 'policies' | 'homes' | 'records' | 'features'> {
  readonly durable: DurableAgents;
  readonly supervised: SupervisedAgents;
  readonly agentRows: readonly AgentRows[];
  readonly settled: () => Promise<void>;
}

type Options = WaitOptions & DeleteAgentOptions;

const canWake = (owned: OwnedResources): boolean => owned.canWake === true;
const batchSize = 256;

/** Resolves with false if there was nothing to delete. */
export async function deleteAgent(parts: DeletionParts, id: AgentId, given: Options): Promise<boolean> {
  const { durable, supervised } = parts;
  checkAgentId(id);
  parts.policies.require(id);
  const { keepDocuments, ...options } = given;
  const { documents } = parts.features;
  // A site's supervised agent has no validators, and so cannot own anything.
  const mayOwn = parts.homes.known(id)?.link === undefined || !supervised.knows(id);
  const resources = mayOwn ? parts.features.resources : [];
  const had = await Promise.all(resources.filter(canWake).map((owned) => owned.delete(id, options)));
  const wasRunning = await (durable.has(id)
    ? durable.stop(id, options, { isDeleted: true })
    : supervised.stop(id, options));
  await supervised.untilEnded(id, options);
  // The agent's resources go first, because an alarm could wake it anew.
  had.push(...(await Promise.all(resources.map((owned) => owned.delete(id, options)))));
  if (mayOwn && !keepDocuments && (wasRunning || (await namesAgent(parts, id, options))))
    had.push(await documents.delete(id, options));
  const { replicator } = supervised.supervisor;
  const sleeps = durable.kinds.mayWake(id) || parts.homes.schemeOf(kindOfId(id)) !== undefined;
  if (!sleeps || supervised.knows(id)) had.push(await untilAborted(replicator.erase(id), options.signal));
  // Without a live host, only its record tells of a durable agent that has never saved.
  const isLeft = !sleeps && mayOwn && !supervised.knows(id) && (await parts.records.get(id, options))?.bytes === 0;
  if (sleeps || isLeft) had.push(await durable.delete(id, options));
  durable.sleep.lastErrors.forget(kindOfId(id), { id, isPrefix: false });
  await parts.settled();
  return wasRunning || had.includes(true);
}

/** Any name can be a document's, so only an agent that exists, or `KIND/KEY` of a known kind, takes documents along. */
async function namesAgent(
  { durable, supervised, records }: DeletionParts,
  id: AgentId,
  options: WaitOptions,
): Promise<boolean> {
  if (durable.kinds.mayWake(id) || durable.kinds.hosts.of(kindOfId(id)).length > 0) return true;
  return supervised.knows(id) || (await records.get(id, options)) !== undefined;
}

/** Deletes the agents of a kind whose ids have the prefix. Resolves with their number. */
export async function deleteAgents(
  parts: DeletionParts,
  kind: string,
  prefix: string,
  given: Options,
): Promise<number> {
  const { durable, supervised, records, features, homes } = parts;
  parts.policies.require(prefix);
  const isUnder = (site: string): boolean => `${kind}/${site}`.startsWith(prefix);
  const link = homes.linksOf(kind).find((peer) => isUnder(peer) && homes.isLinked(peer)) ?? homes.linkOf(prefix);
  if (link !== undefined && (link !== hubName || homes.schemeOf(kind) === undefined)) throw acrossLink(link);
  const { keepDocuments, ...wait } = given;
  const isMeant = (agent: { readonly id: AgentId; readonly kind?: string | undefined }): boolean =>
    agent.kind === kind && agent.id.startsWith(prefix);
  const stopAwake = async (isDeleted: boolean) =>
    inBatches(await durable.awake(kind, prefix, wait), async ({ id, node }) => {
      const wasAwake = await durable.stopAwake({ id, node }, wait, { isDeleted });
      // An agent whose first edits were still on their way has no record now, so `deleteAll` would miss its document.
      if (wasAwake && isDeleted && !keepDocuments) await features.documents.delete(id, wait);
      return wasAwake;
    });
  const deleteOne = ({ id }: { readonly id: AgentId }) => deleteAgent(parts, id, given);
  // An absent home must fail the deletion now, before the agents of other homes have lost their alarms.
  if (homes.schemeOf(kind) !== undefined) await records.requireAll(kind, prefix, wait);
  await Promise.all(features.resources.filter(canWake).map((owned) => owned.deleteAll(prefix, wait)));
  let count = await inBatches(supervised.list().filter(isMeant), deleteOne);
  await stopAwake(true);
  await Promise.all(features.resources.map((owned) => owned.deleteAll(prefix, wait)));
  if (!keepDocuments) await features.documents.deleteAll(prefix, wait);
  count += await records.deleteAll(kind, { prefix, ...wait });
  await stopAwake(false);
  durable.sleep.lastErrors.forget(kind, { id: prefix, isPrefix: true });
  for (const { store } of await homesUnder(homes, prefix, wait))
    for (const { listAgents } of parts.agentRows)
      for await (const id of listAgents?.(store, prefix, wait) ?? []) await deleteOne({ id });
  // Some agents have saves, but have never had a record.
  for await (const saved of records.saved(prefix, wait)) {
    if (isMeant(saved) && (await deleteOne(saved))) count += 1;
  }
  return count;
}

/** Returns how many of the calls resolved with true. */
async function inBatches<T>(all: readonly T[], act: (one: T) => Promise<boolean>): Promise<number> {
  let count = 0;
  for (let at = 0; at < all.length; at += batchSize) {
    count += (await Promise.all(all.slice(at, at + batchSize).map(act))).filter(Boolean).length;
  }
  return count;
}
