/** Begins bulk changes, and serves their workflow for as long as this node has a run of it. */

import * as v from 'valibot';
import { reportUnless } from '../../../base/catching.ts';
import { checkCall, functionOf, numberFrom } from '../../../base/checks/arguments.ts';
import { attributionOptions } from '../../../base/checks/attribution.ts';
import { copyPayload } from '../../../base/encoding/payload-copy.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import { pause } from '../../../base/runtime/clock.ts';
import { conditionsOf } from '../../../base/selection/conditions.ts';
import { isUnderWay } from '../../../base/under-way.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import {
  encodedWithin,
  encodeInput,
  givenName,
  isExpected,
  newId,
  orderingOptions,
  type Store,
  subjectField,
  unwrap,
} from '../../../protocols/store/store.ts';
import { widestOf } from '../../../work/homes/homes.ts';
import type { MeshFlow } from '../../../work/workflows/mesh-flow.ts';
import { inRun } from '../../../work/workflows/run/tenure.ts';
import { mayNameSites } from '../../selections/node/sites.ts';
import type { BulkOptions, BulkReport } from '../api/changes.ts';
import { bulkWorkflow } from '../validator/part.ts';
import { changeForHub } from './change-for-hub.ts';
import type { BulkRequest } from './methods.ts';
import { changePauses, namedTargetsOf } from './named-pauses.ts';
import type { Order, Progress } from './order.ts';
import { dryRun, noProgress, prepare } from './planning.ts';
import { readReport, reportOf } from './reports.ts';
import { type BulkInput, digestOf, idOf } from './run-id.ts';
import type { Reach, Turn } from './sites.ts';
import { termsOf } from './terms.ts';
import { type BulkParts, flag } from './verbs/verb.ts';
import { verbs } from './verbs/verbs.ts';
import { runBulkChange } from './workflow.ts';

/**
 * The terms and the input of one bulk change together. More is refused with `PAYLOAD_TOO_LARGE`.
 * @limit Workflows
 */
const maxOrderBytes = 256 * 1024;
/** The workflow stays served for this long without a run, so that a change stays here when it continues as new. Milliseconds. */
const lingerMs = 5_000;
const pollMs = 250;

const commonOptions = {
  ...attributionOptions,
  dryRun: flag,
  // A guess: a small share of what a mesh can do, and 5,000 items in a minute.
  perSecond: v.optional(numberFrom(0.1, 10_000), 100),
  wait: flag,
  onProgress: v.optional(functionOf<BulkOptions['onProgress']>()),
  subject: v.optional(givenName),
  signal: orderingOptions.signal,
};

export class NodeBulkChanges {
  readonly #parts: BulkParts;
  readonly #store: Store;
  readonly #idle: Alarm;
  #stopServing: (() => Promise<unknown>) | undefined;
  #executing = 0;

  constructor(parts: BulkParts) {
    this.#parts = parts;
    this.#store = widestOf(parts.homes).store;
    this.#idle = new Alarm(this.#store.clock, () => this.#onIdle());
  }

  async change(request: BulkRequest): Promise<BulkReport> {
    const { order: asked, isDry, wait, onProgress, signal } = this.#checkRequest(request);
    const { source, narrow } = verbs[asked.verb];
    const conditions = [...asked.conditions, ...(narrow?.(asked.conditions, this.#store.clock.wallNow()) ?? [])];
    const hub = mayNameSites(conditions, source.vocabulary) ? await this.#parts.loadSites({ signal }) : undefined;
    const { own, sites }: Reach = (await hub?.reachOf(source.vocabulary, conditions, { signal })) ?? {
      own: conditions,
    };
    const order = {
      ...asked,
      conditions: own ?? conditions,
      ...(sites && { sites: { names: sites.names, conditions } }),
    };
    encodedWithin(maxOrderBytes, 'A bulk change with its terms and input', order);
    let progress = own === undefined ? noProgress(order) : await this.#beginHere(order, isDry, { onProgress, signal });
    if (hub && sites) {
      progress = { ...progress, sites: { begun: 0, open: [] }, sitesLeftOut: sites.leftOut };
      progress = isDry ? await hub.advance(order, progress, undefined, signal) : { ...progress, total: undefined };
    }
    if (progress.after === undefined && progress.sites === undefined) {
      const report = reportOf(order, isDry ? 'planned' : 'done', progress);
      onProgress?.(report);
      return report;
    }
    const report = { ...reportOf(order, 'running', progress), id: await this.#start({ order, progress }, signal) };
    onProgress?.(report);
    return wait ? this.#follow(report, { onProgress, signal }) : report;
  }

  /** Does this site's next part of a change of the hub. The result counts only the items of this turn. */
  async changeForHub(request: BulkRequest, turn: Turn): Promise<Progress> {
    const { order } = this.#checkRequest(request);
    // All turns of a change share one entry in the operations log, so its id must not depend on the pace of one.
    const nonce = digestOf([turn.id, { ...order, nonce: '', perSecond: 0 }]);
    return changeForHub({ ...this.#parts, order: { ...order, nonce } }, turn);
  }

  #checkRequest({ verb, where, options, beside }: BulkRequest): BulkOptions & { order: Order; isDry: boolean } {
    const { source, options: own } = verbs[verb];
    const schema = v.object({ ...own, ...commonOptions });
    const {
      dryRun: isDry = false,
      wait = true,
      onProgress,
      signal,
      ...rest
    } = checkCall(verb, schema, options, beside);
    const conditions = conditionsOf(where, source.vocabulary, this.#store.clock.wallNow());
    const terms = termsOf(conditions, source.vocabulary);
    const order = copyPayload({ ...rest, verb, conditions, terms, nonce: newId(this.#store) }) as unknown as Order;
    return { order, isDry, wait, onProgress, signal };
  }

  /** Returns the first progress in this mesh's own homes. For a dry run or a named pause, that is also the last. */
  async #beginHere(order: Order, isDry: boolean, { onProgress, signal }: BulkOptions): Promise<Progress> {
    const context = { ...this.#parts, order };
    const targets = namedTargetsOf(order);
    if (targets !== undefined) return changePauses(context, targets, { isDry, signal });
    await verbs[order.verb].check?.(context);
    if (!isDry) return prepare(context, { isDry, signal });
    return dryRun(context, signal, (progress) => onProgress?.(reportOf(order, 'planned', progress)));
  }

  progress(id: string, options?: OrderingOptions): Promise<BulkReport> {
    return readReport(this.#parts.workflows.get(id), options);
  }

  async #start({ order, progress }: BulkInput, signal: AbortSignal | undefined): Promise<string> {
    const { client } = this.#store;
    const id = idOf(order);
    const input = encodeInput('A bulk change', { order, progress });
    // This node serves first, because it may be among the `hosts` of a kind where the validators are not.
    this.serve();
    const fields = { id, workflow: bulkWorkflow, input, generated: true, bulk: true, ...subjectField(order.subject) };
    unwrap(await client.repeat({ kind: 'journal.start', ...fields }, { signal }));
    return id;
  }

  async #follow(first: BulkReport & { readonly id: string }, { onProgress, signal }: BulkOptions): Promise<BulkReport> {
    const { client, clock } = this.#store;
    const patiently = { signal, withinMs: 60_000, retryUnsent: true };
    let last: BulkReport = first;
    while (isUnderWay(last)) {
      await pause(clock, pollMs, signal);
      const report = await client.retry((within) => this.progress(first.id, within), patiently);
      if (digestOf(report) !== digestOf(last)) onProgress?.(report);
      last = report;
    }
    return last;
  }

  serve(): void {
    const { workflows, homes } = this.#parts;
    const { worker } = workflows.at(widestOf(homes));
    this.#stopServing ??= worker.serveReserved(bulkWorkflow, (flow, input: BulkInput) => this.#execute(flow, input));
    this.#linger();
  }

  #execute(flow: MeshFlow, input: BulkInput): Promise<unknown> {
    this.#executing += 1;
    inRun.getStore()?.tenure.over.listen(() => {
      this.#executing -= 1;
      this.#linger();
    });
    return runBulkChange(this.#parts, flow, input);
  }

  #linger(): void {
    this.#idle.set(this.#store.clock.now() + lingerMs);
  }

  #onIdle(): void {
    if (this.#executing > 0) return;
    this.#stopServing?.().catch(reportUnless(this.#store.onError, 'ending the work on bulk changes', isExpected));
    this.#stopServing = undefined;
  }

  stop(): void {
    this.#idle.cancel();
  }
}
