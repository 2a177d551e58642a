/**
 * The child of a spread agent is stored in the agent's shard, but any node may define its workflow. So the nodes of each
 * home announce what they define, and another node works there as an *outsider* for those of its workflows that they lack.
 * Where all nodes run the same code, nobody is an outsider.
 */
import { hash } from 'node:crypto';
import * as v from 'valibot';
import { reportUnless } from '../../base/catching.ts';
import { Alarm } from '../../base/runtime/alarm.ts';
import { type EntryKey, entryKeys } from '../../protocols/sharing/entry-keys.ts';
import type { SharedEntries } from '../../protocols/sharing/shared-entries.ts';
import { isExpected, type Store } from '../../protocols/store/store.ts';
import type { Home, Homes } from '../homes/homes.ts';
import { MeshWorkflows } from './mesh-workflows.ts';
import type { Definition } from './worker/definitions.ts';
import type { WorkflowWorker } from './worker/workflow-worker.ts';

/** A process defines its workflows a moment after its node has started. Milliseconds. */
const settleMs = 1_000;

const digestsPerEntry = 2_000;

const entrySchema = v.object({ home: v.string(), defines: v.array(v.string()) });
const keyOfPage = (page: number): EntryKey => (page === 0 ? entryKeys.workflows : entryKeys.moreWorkflows(`${page}`));

/** The names themselves might not fit into an entry. */
const digestOf = ({ name, since, version }: Definition): string =>
  hash('sha256', `${since} ${version} ${name}`, 'base64url').slice(0, 11);

interface ShardWorkParts {
  readonly homes: Homes;
  readonly entries: SharedEntries;
  /** This node's worker in the root. */
  readonly worker: WorkflowWorker;
  readonly storeOf: (home: Home) => Store;
}

export class ShardWork {
  readonly #parts: ShardWorkParts;
  /** By the name of the shard. */
  readonly #outsiders = new Map<string, WorkflowWorker>();
  readonly #alarm: Alarm;
  /** Lets many new definitions share one announcement. */
  readonly #announcement: Alarm;
  #isStopped = false;

  constructor(parts: ShardWorkParts) {
    const { homes, entries, worker } = parts;
    this.#parts = parts;
    this.#alarm = new Alarm(worker.store.clock, () => this.#update());
    this.#announcement = new Alarm(worker.store.clock, () => this.#announce());
    const onChange = (): void => {
      if (this.#spreadKinds().length === 0 || this.#isStopped) return;
      this.#announcement.setBy(worker.store.clock.now());
      this.#updateIn(settleMs);
    };
    worker.onDefinitions = onChange;
    homes.onChange(onChange);
    entries.onAnyKey((key) => {
      if (key === entryKeys.workflows || key.startsWith(entryKeys.moreWorkflows.prefix)) this.#updateIn(settleMs);
    });
    onChange();
  }

  /** Lets running steps finish, and hands the runs over to other nodes. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#alarm.cancel();
    this.#announcement.cancel();
    await Promise.all(this.#outsiders.values().map((outsider) => outsider.stop()));
  }

  #updateIn(ms: number): void {
    if (!this.#isStopped) this.#alarm.setBy(this.#parts.worker.store.clock.now() + ms);
  }

  #spreadKinds(): string[] {
    const { homes } = this.#parts;
    return [...homes.kinds()].filter((kind) => homes.schemeOf(kind) === 'spread');
  }

  #announce(): void {
    const { homes, entries, worker } = this.#parts;
    if (homes.own === undefined) return;
    const digests = Array.from(worker.served, digestOf);
    let page = 0;
    do entries.set(keyOfPage(page++), { home: homes.own.name, defines: digests.splice(0, digestsPerEntry) });
    while (digests.length > 0);
    for (; entries.own(keyOfPage(page)) !== undefined; page++) entries.delete(keyOfPage(page));
  }

  /** Returns this node's definitions that no live node of a shard has. A shard that is down lacks nothing. */
  #lackedBy(shard: string): readonly Definition[] {
    const { homes, entries, worker } = this.#parts;
    const all: unknown[] = [];
    for (let page = 0; entries.of(keyOfPage(page)).size > 0; page++) all.push(...entries.of(keyOfPage(page)).values());
    const pages = all.filter((entry) => v.is(entrySchema, entry)).filter(({ home }) => home === shard);
    if (pages.length === 0 || homes.isForgotten(shard)) return [];
    const defined = new Set(pages.flatMap(({ defines }) => defines));
    return [...worker.served].filter((definition) => !defined.has(digestOf(definition)));
  }

  #update(): void {
    const { homes, worker } = this.#parts;
    const report = reportUnless(worker.store.onError, 'offering workflows to a shard', isExpected);
    for (const [name, outsider] of this.#outsiders) this.#review(name, outsider).catch(report);
    for (const { name, isEdge } of homes.listed()) {
      if (isEdge || this.#outsiders.has(name) || this.#lackedBy(name).length === 0) continue;
      this.#join(homes.at(name));
    }
  }

  #join(shard: Home): void {
    const { worker, storeOf } = this.#parts;
    const outsider = { kinds: () => this.#spreadKinds(), served: () => this.#lackedBy(shard.name) };
    this.#outsiders.set(shard.name, new MeshWorkflows(storeOf(shard), undefined, { beside: worker, outsider }).worker);
  }

  async #review(shard: string, outsider: WorkflowWorker): Promise<void> {
    await outsider.review();
    if (outsider.isLeaving || outsider.served.size > 0) return;
    await outsider.stop();
    this.#outsiders.delete(shard);
    this.#updateIn(settleMs);
  }
}
