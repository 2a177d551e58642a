/** What an operator does with the operations behind the command line, and what those report. */
import { isQuorateError, type Mesh, type WorkflowStatus } from '../../../../src/index.ts';
import type { Deployment, Host } from '../deployment.ts';
import { pick } from '../draws.ts';

let operations: typeof import('../../../../src/control/operations.ts');

/** The functions that load code on demand: today's, and those of 0.4.0. */
const loaders = [
  ['src/features/bulk/service.ts', 'loadBulkChanges'],
  ['src/node/wiring/bulk.ts', 'loadBulkChanges'],
  ['src/features/links/node/lazy-code.ts', 'loadLinks'],
  ['src/node/links/load-side.ts', 'loadLinks'],
  ['src/node/wiring/link-calls.ts', 'loadLinkCalls'],
  ['src/node/wiring/mirrors.ts', 'loadHubMirrors'],
  ['src/node/wiring/mirrors.ts', 'loadSiteMirror'],
] as const;

/** Reading files would take real time in the middle of a run. */
export async function loadLazyParts(has: (file: string) => boolean): Promise<void> {
  operations = await import('../../../../src/control/operations.ts');
  await import('../../../../src/node/access/authority.ts');
  for (const [file, load] of loaders) if (has(file)) await (await import(`../../../../${file}`))[load]();
}

export function on<T>({ programs: [program] }: Host, work: (mesh: Mesh) => Promise<T>): Promise<T> {
  return program!.process.run(() => work(program!.mesh!));
}

/** A release without `isOwed` keeps only the messages that have failed. */
export const isOwed = (run: WorkflowStatus): boolean => run.isOwed ?? (run.state === 'failed' && !run.rerunAs);

const isSale = ({ workflow, caller }: WorkflowStatus): boolean => caller !== undefined && workflow !== 'scout.round';

/** A run may have ended or been run again since it was listed, or its user is banned. */
const unlessRefused = (error: unknown) => (isQuorateError(error, 'NOT_PERMITTED') ? undefined : Promise.reject(error));

type Tallies = readonly { readonly ids: readonly string[] }[];

export class Operator {
  /** The sales that the operator has ended, or was told have ended. */
  readonly ended = new Set<string>();
  /** How many dismissed messages came so late that the operator knows only their ids. */
  endedUnread = 0;
  /** The ids of the runs whose keys were reported as freed, once for each report. */
  readonly freed: string[] = [];
  readonly #deployment: Deployment;
  readonly #hub: Host;

  constructor(deployment: Deployment, hub: Host) {
    this.#deployment = deployment;
    this.#hub = hub;
  }

  async command<Reply>(name: string, input: object, desk = this.#hub): Promise<Reply> {
    this.#deployment.does(`quorate ${name} ${JSON.stringify(input)} on ${desk.name}`);
    const context = { signal: new AbortController().signal } as never;
    const [reply] = await on(desk, (mesh) => Array.fromAsync(operations.ask(mesh, name, input, context)));
    this.#deployment.record.count(name);
    return reply as Reply;
  }

  /** Lists the messages that carry a sale. */
  async messages(): Promise<WorkflowStatus[]> {
    return (await on(this.#hub, ({ workflows }) => workflows.list({ limit: 10_000 }))).filter(isSale);
  }

  /** Returns the sale of each run, by the run's id. */
  salesOf(runs: readonly WorkflowStatus[]): Promise<Map<string, string>> {
    return on(this.#hub, async ({ workflows }) => {
      const read = async (id: string) => [id, `${(await workflows.get(id).history({ first: 1 }))[0]?.value}`] as const;
      return new Map(await Promise.all(runs.map(({ id }) => read(id))));
    });
  }

  /** Cancels an open message, or deletes an owed one. */
  async endOne(how: 'cancel' | 'delete'): Promise<void> {
    const candidates = (await this.messages()).filter((run) => (how === 'cancel' ? !run.endedAt : isOwed(run)));
    if (candidates.length === 0) return;
    for (const [id, sale] of await this.salesOf([pick(this.#deployment.rng, candidates)])) {
      const reply = await this.command(`workflows ${how}`, how === 'cancel' ? { id } : { ids: [id] }).catch(
        unlessRefused,
      );
      if (reply !== undefined) this.ended.add(sale);
    }
  }

  /** Reruns all that is listed as failed or owed, without looking whether somebody has done so before. */
  async rerun(): Promise<void> {
    const runs = (await this.messages()).filter((run) => run.state === 'failed' || isOwed(run));
    await Promise.all(runs.map(({ id }) => this.command('workflows rerun', { id }).catch(unlessRefused)));
  }

  async cleanUp(flags: object): Promise<void> {
    const sales = await this.salesOf((await this.messages()).filter(({ state }) => state !== 'done'));
    const report = await this.command<Record<string, Tallies>>('workflows delete', { ended: true, ...flags });
    const idsIn = (part: string) => report[part]?.flatMap(({ ids }) => ids) ?? [];
    // A report excuses only what the operator has asked for.
    if (!('keepKeys' in flags)) this.freed.push(...idsIn('freedKeys'));
    for (const id of 'includeOwed' in flags ? idsIn('dismissed') : []) {
      if (sales.has(id)) this.ended.add(sales.get(id)!);
      else this.endedUnread += 1;
    }
  }
}
