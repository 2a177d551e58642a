/**
 * Finds all open runs that wait for a person or cannot go on, also behind the pages that `readRuns` shows. That passes
 * over every open run, so in a large mesh it is repeated less often.
 */
import type { LoggedOperation } from '../../base/access/attribution.ts';
import { ignoring } from '../../base/catching.ts';
import type { Mesh } from '../../node/mesh.ts';
import { Absence } from './absence.ts';
import type { RunRow } from './overview.ts';
import { maxRuns, restFactor, rowsOf, runRow } from './runs.ts';
import { isBulkChange } from './words.ts';

export interface Census {
  /** The oldest runs of each workflow that wait for an approval. */
  readonly asking: readonly RunRow[];
  /** By workflow: how many approvals the other runs wait for. */
  readonly unlisted: ReadonlyMap<string, number>;
  /** Only for the states that have more runs than a page: the number for each workflow, and some of those runs. */
  readonly counts: readonly { readonly workflow: string; readonly state: string; readonly count: number }[];
  readonly examples: readonly RunRow[];
}

type Options = NonNullable<Parameters<ReturnType<Mesh['workflows']['select']>['start']>[0]>;

const timeoutMs = 2_000;
/** Beyond this many runs, each further workflow lists only one. */
const maxAsking = 500;

export class CensusTaker {
  readonly #mesh: Mesh;
  #last: { readonly census: Census | undefined; readonly signs: string; readonly restsUntil: number } | undefined;

  constructor(mesh: Mesh) {
    this.#mesh = mesh;
  }

  /** What an operator has done to runs ends the rest. Resolves with undefined while the validators cannot select. */
  async read(
    runs: readonly RunRow[],
    operations: readonly LoggedOperation[],
    signal: AbortSignal,
  ): Promise<Census | undefined> {
    const latest = operations.find(({ verb }) => verb.startsWith('workflows '));
    const signs = JSON.stringify([latest?.at, runs.filter(isBulkChange).map(({ endedAt }) => endedAt)]);
    const began = performance.now();
    if (signs === this.#last?.signs && began < this.#last.restsUntil) return this.#last.census;
    const absence = new Absence(this.#mesh);
    const options = { timeoutMs, signal, onAbsent: absence.onAbsent };
    const reading = Promise.all([readAsking(this.#mesh, options), countHalted(this.#mesh, options)]);
    const found = await absence.or('', reading, undefined);
    const census = found && { ...found[0], ...found[1] };
    // The wait for an absent home was no work.
    const restMs = absence.names.length > 0 ? 0 : restFactor * (performance.now() - began);
    this.#last = { census, signs, restsUntil: began + restMs };
    return census;
  }
}

async function readAsking({ workflows }: Mesh, options: Options): Promise<Pick<Census, 'asking' | 'unlisted'>> {
  const selection = workflows.select('approval!=null');
  const listed = new Map<string, RunRow[]>();
  const unlisted = new Map<string, number>();
  let room = maxAsking;
  let after: string | undefined;
  do {
    const page = await selection.page({ ...options, after, oldestFirst: true });
    for (const run of page.items) {
      const rows = listed.getOrInsertComputed(run.workflow, () => []);
      const approvals = run.waitsFor.filter(({ kind }) => kind === 'approval').length;
      const fits = rows.length < (room > 0 ? maxRuns : 1);
      if (fits) rows.push(runRow(run));
      else unlisted.set(run.workflow, (unlisted.get(run.workflow) ?? 0) + approvals);
      room -= Number(fits);
    }
    after = page.next;
  } while (after !== undefined);
  return { asking: [...listed.values()].flat(), unlisted };
}

async function countHalted(mesh: Mesh, options: Options): Promise<Pick<Census, 'counts' | 'examples'>> {
  const { onAbsent: _, ...ofOneRun } = options;
  const selection = mesh.workflows.select('state=stuck,waiting');
  const { groups } = await selection.count({ ...options, by: ['workflow', 'state'] });
  const cut = [...Map.groupBy(groups, ({ values }) => values['state']).values()]
    .filter((some) => some.reduce((sum, { count }) => sum + count, 0) > maxRuns)
    .flat();
  const reading = cut.map(({ example }) =>
    mesh.workflows
      .get(example)
      .status({ largeValues: false, ...ofOneRun })
      .catch(ignoring('NOT_FOUND')),
  );
  const examples = (await Promise.all(reading)).filter((run) => run !== undefined);
  return {
    counts: cut.map(({ values, count }) => ({ workflow: `${values['workflow']}`, state: `${values['state']}`, count })),
    examples: await rowsOf(mesh, examples, ofOneRun),
  };
}
