/** `flow.find`: a search of agents as one step, so that a replay gets the agents that the first execution got. */

import * as v from 'valibot';
import { homesInWords } from '../../../../base/absent-homes.ts';
import { checkCall, oneOf, wholeFrom } from '../../../../base/checks/arguments.ts';
import { defensiveCopy } from '../../../../base/encoding/payload-copy.ts';
import { QuorateError } from '../../../../base/errors.ts';
import { pause } from '../../../../base/runtime/clock.ts';
import { wire } from '../../../../base/served-calls.ts';
import { type Criteria, compileCriteria } from '../../../../crdt/registry/criteria.ts';
import { type FindOptions, type FoundAgent, type FoundAgents, maxFound } from '../../../../crdt/registry/search.ts';
import type { FlowServices } from '../../flow-services.ts';
import { heldUp } from '../../handles/delays.ts';
import { inRun, type RunStore, zoneOfRun } from '../../run/tenure.ts';
import type { FlowRun } from '../flow-run.ts';
import { defineVerb, servedCall } from '../verb.ts';

const findArguments = v.object({
  first: v.optional(wholeFrom(1, maxFound)),
  partial: v.optional(v.boolean('must be true or false'), false),
  scope: v.optional(oneOf('cluster', 'home', 'zone'), 'cluster'),
});
/** With pauses that grow to a minute, these outlast the indexing of a million agents, or an upgrade of the validators. */
const retries = 120;
const againMs = 2_000;

export const findVerb = defineVerb({
  name: 'find',
  returns: 'promise',
  check: (criteria, options) => ({ criteria, options: checkCall('flow.find', findArguments, options) }),
  perform: (run, { criteria, options }) => findAll(run, criteria, options),
  served: [
    servedCall({
      type: 'find',
      fields: { criteria: v.any(), options: v.object(wire.unchecked('first', 'partial', 'scope')) },
      needs: () => [{ verb: 'read', resource: 'agents', name: undefined }],
      perform: async ({ criteria, options }, { flow, maySee }) =>
        (await flow.find(criteria, options)).filter(({ id }) => maySee(id)),
    }),
  ],
});

async function findAll(
  { id, store, flow }: FlowRun,
  given: Criteria,
  { first, scope, partial }: v.InferOutput<typeof findArguments>,
): Promise<readonly FoundAgent[]> {
  const home = scope !== 'cluster' ? zoneOfRun(store, id) : undefined;
  const criteria = defensiveCopy(given);
  compileCriteria(criteria); // A mistake is thrown at once, and not retried.
  const run = ({ signal }: { readonly signal?: AbortSignal }) =>
    search(store, criteria, first, partial, { home, signal });
  const found = await (inRun.getStore()?.step === undefined ? flow.step('find agents', run, { retries }) : run({}));
  if (found !== undefined) return found;
  const text = `More than ${maxFound} agents match the criteria of flow.find. Narrow them, ask for some with { first: 10 }, or read the pages of agents.find in steps.`;
  throw new QuorateError('LIMIT_EXCEEDED', text, { limit: maxFound });
}

/** Resolves with undefined if all matches are wanted, and they are too many. */
async function search(
  store: RunStore,
  criteria: Criteria,
  first: number | undefined,
  isPartial: boolean,
  within: Pick<FindOptions, 'home' | 'signal'>,
): Promise<FoundAgent[] | undefined> {
  const wanted = first ?? maxFound + 1;
  const found: FoundAgent[] = [];
  let after: string | undefined;
  do {
    const limit = Math.min(wanted - found.length, maxFound);
    const page: FoundAgents = await pageOf(store, criteria, isPartial, { limit, after, ...within });
    const [kind] = page.indexing;
    // The journal would keep a wrong result for good.
    if (kind !== undefined) {
      const text = `The metadata of the agents of '${kind}' is still being indexed after a deploy. That needs a running host of the kind.`;
      throw new QuorateError('NOT_SETTLED', text, { kind });
    }
    found.push(...page.agents);
    after = page.next;
  } while (after !== undefined && found.length < wanted);
  return found.length > maxFound ? undefined : found;
}

/** Unless a part is enough, waits for absent homes, however long that takes, and lets the run's status name them. */
async function pageOf(
  { services, clock }: RunStore,
  criteria: Criteria,
  isPartial: boolean,
  options: FindOptions,
): Promise<FoundAgents> {
  // A dry run has no services, but begins no step either.
  const { find, homes } = services as FlowServices;
  for (let page: FoundAgents | undefined; ; await pause(clock, againMs, options.signal)) {
    // While a linked site is away, asking only that one spares the uplinks of the others.
    const peers = new Set(page && homes.linksOf());
    const home = page?.absent?.find((name) => peers.has(name));
    const isAway = home !== undefined && (await find(criteria, { ...options, home })).absent !== undefined;
    if (page === undefined || !isAway) page = await find(criteria, options);
    const { absent } = page;
    if (absent === undefined || isPartial) return page;
    const text = `The validators of ${homesInWords(absent)} do not answer. To search without them, pass partial: true, or narrow the criteria.`;
    inRun.getStore()?.step?.holdUp(new QuorateError('NO_QUORUM', text, { absent, reason: heldUp }));
  }
}
