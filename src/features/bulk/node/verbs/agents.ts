/** The verbs that change selected agents. */
import * as v from 'valibot';
import { unlogged } from '../../../../base/access/attribution.ts';
import { runIdOf, startSuffix } from '../../../../base/access/owned-ids.ts';
import { ignoring } from '../../../../base/catching.ts';
import { didYouMean } from '../../../../base/checks/known-names.ts';
import { QuorateError } from '../../../../base/errors.ts';
import { prefixOf } from '../../../../base/selection/agent-filter.ts';
import { valuesOf } from '../../../../base/selection/conditions.ts';
import { ofAgents } from '../../../../base/selection/vocabularies.ts';
import { givenName } from '../../../../protocols/store/store.ts';
import type { SelectedAgent } from '../../../selections/api/agents.ts';
import type { Order } from '../order.ts';
import { done, failed, skipped } from '../outcomes.ts';
import { digestOf } from '../run-id.ts';
import { type Context, flag, outcomeOfRun, pauseOf, type Source, type Verb } from './verb.ts';

const source: Source<SelectedAgent> = {
  vocabulary: ofAgents,
  select: ({ selections, scope }, where) => selections.agents({ scope }, where),
  permit: ({ policies }, { id }, node) => policies.require(id, node),
};

function kindsIn({ conditions }: Order): string[] {
  const [kind = '', key] = prefixOf(conditions).split('/');
  return key !== undefined ? [kind] : (valuesOf(conditions, 'kind')?.filter((one) => typeof one === 'string') ?? []);
}

/** Throws `NOT_FOUND` for a kind that has neither a host nor an agent. */
export async function checkKinds(context: Context, kinds = kindsIn(context.order)): Promise<void> {
  const { agents, homes, hosts, order } = context;
  const isAtSites = (kind: string): boolean => order.sites !== undefined && homes.linksOf(kind).length > 0;
  const hostless = kinds.filter((kind) => hosts.of(kind).length === 0 && !isAtSites(kind));
  if (hostless.length === 0) return;
  const known = (await agents.kinds()).map(({ kind }) => kind);
  const kind = hostless.find((one) => !known.includes(one));
  if (kind === undefined) return;
  const text = `No node hosts the kind '${kind}'${didYouMean(kind, known)}, and none of its agents is stored. Nothing was changed. 'quorate top' lists the kinds.`;
  throw new QuorateError('NOT_FOUND', text, { kind });
}

/** `unlogged` is set because the change itself writes each item's entry in the operations log. */
const attributionOf = ({ by, reason }: Order) => ({ by, reason, [unlogged]: true });

/** Equal calls of all changes have one key, so the validators store one of them for each agent. */
const keyOf = ({ input, key, subject }: Order): string => `bulk.${digestOf([input, key, subject])}`;

/** How long one try may take to store a call. Milliseconds. */
const storedWithinMs = 10_000;

/** A change tries the agent again after this error, because hosts come back after a restart or a deploy. */
const unhosted = (kind: string | undefined): QuorateError =>
  new QuorateError('NOT_DELIVERED', `No node hosts the kind '${kind}'. Repeat the change when one does.`, { kind });

const call: Verb<SelectedAgent> = {
  source,
  options: { action: givenName, input: v.optional(v.unknown()), key: v.optional(givenName) },
  async check(context) {
    const { action = '', subject } = context.order;
    await checkKinds(context);
    for (const kind of kindsIn(context.order)) {
      // Only the hosts say which actions are open to clients.
      if (subject !== undefined && context.hosts.of(kind).length === 0) throw unhosted(kind);
      const actions = context.definitions.actions(`${kind}/key`);
      if (actions === undefined || actions.includes(action)) continue;
      const text = `The kind '${kind}' has no action '${action}'${didYouMean(action, actions)}. Nothing was called.`;
      throw new QuorateError('NOT_FOUND', text, { kind, action });
    }
  },
  async plan({ id, kind, node }, { agents, hosts, definitions, workflows, order, scope }) {
    const { action = '' } = order;
    if (node === undefined && hosts.of(kind ?? '').length === 0) throw unhosted(kind);
    const lacksAction = definitions.actions(id)?.includes(action) === false;
    if (lacksAction || agents.messagingFor(id)?.mayBeDurable !== true) return skipped('it has no such action');
    if (scope?.mayCall(id, action) === false)
      return failed("the site's offer, or the kind's 'clients', lacks this action");
    const run = workflows.get(runIdOf(id, action, keyOf(order)));
    const earlier = await run.status({ largeValues: false }).catch(ignoring('NOT_FOUND'));
    if (earlier === undefined) return done();
    return skipped(`it has had this call already (${earlier.state}); for a second one, add a new --key`);
  },
  async apply({ id, kind }, context) {
    const { agents, workflows, order } = context;
    const { action, input, subject } = order;
    const options = { method: action + startSuffix, idempotencyKey: keyOf(order), subject, timeoutMs: storedWithinMs };
    const run = await agents.messagingFor(id)?.call<string>(id, input, options);
    if (run === undefined) throw unhosted(kind);
    return outcomeOfRun(workflows.get(run), id, context);
  },
};

const pause: Verb = {
  source,
  check: checkKinds,
  plan: async (agent, context) => ((await pauseOf(agent, context))?.id ? skipped('it is paused already') : done()),
  apply: async ({ id }, { agents, order }) => done((await agents.pause({ id }, attributionOf(order))).notes.join(' ')),
};

const unpause: Verb = {
  source,
  check: checkKinds,
  async plan(agent, context) {
    const found = await pauseOf(agent, context);
    if (found === undefined) return skipped('it is not paused');
    return found.id ? done() : skipped(`its whole kind is paused; use 'quorate agents unpause kind=${found.kind}'`);
  },
  apply: async ({ id }, { agents, order }) =>
    done((await agents.unpause({ id }, attributionOf(order))).notes.join(' ')),
};

const remove: Verb = {
  source,
  options: { keepDocuments: flag, includeOwed: flag },
  check: checkKinds,
  async plan({ id }, { workflows, order }) {
    if (!id.includes('/')) return done();
    const [owed] = await workflows.list({ agent: id, owed: true, limit: 1 });
    if (owed && !order.includeOwed) return skipped('it has owed messages; run them again, or add --include-owed');
    const [unfinished] = owed ? [owed] : await workflows.list({ agent: id, open: true, limit: 1 });
    return done(unfinished && 'its unfinished calls and messages will never take effect');
  },
  async apply({ id }, { agents, order }) {
    await agents.delete(id, { keepDocuments: order.keepDocuments === true, ...attributionOf(order) });
  },
};

export const agentVerbs = {
  'agents call': call,
  'agents pause': pause,
  'agents unpause': unpause,
  'agents delete': remove,
};
