/** The part of the overview about workflow runs. */
import type { Mesh } from '../../node/mesh.ts';
import { plainValue, preview } from '../json.ts';
import type { RunRow } from './overview.ts';

type Options = NonNullable<Parameters<Mesh['workflows']['list']>[0]>;
type Run = Awaited<ReturnType<Mesh['workflows']['list']>>[number];

const maxRuns = 100;
/** As long as the question of a task may be. */
const maxQuestion = 1_000;

/** Reads the newest runs. Those must not hide an older one that is open, nor open ones one that cannot go on. */
export async function readRuns({ workflows }: Mesh, waitOptions: Options): Promise<RunRow[]> {
  const list = (options: Options): Promise<readonly Run[]> =>
    workflows.list({ limit: maxRuns, ...waitOptions, ...options });
  const newest = await list({});
  const open = newest.length < maxRuns ? [] : await list({ open: true });
  const halted = open.length < maxRuns ? [] : await Promise.all([list({ state: 'stuck' }), list({ state: 'waiting' })]);
  return [...new Map([...newest, ...open, ...halted.flat()].map((run) => [run.id, run])).values()].map(runRow);
}

/** Formats a question, which usually has a few fields: `tag: v2, notes: Faster search`. */
function inWords(value: unknown): string {
  const isPlain = typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype;
  if (!isPlain) return plainValue(value);
  return Object.entries(value)
    .map(([name, field]) => `${name}: ${plainValue(field)}`)
    .join(', ');
}

function runRow({ id, workflow, state, node, steps, startedAt, endedAt, reason, waitsFor }: Run): RunRow {
  const waits = waitsFor.map(({ question, omittedBytes, ...wait }) => {
    const words = question === undefined ? undefined : inWords(question);
    const isCut = omittedBytes !== undefined || (words?.length ?? 0) > maxQuestion;
    return { ...wait, question: words && preview(words, isCut ? 200 : maxQuestion), isCut };
  });
  return { id, workflow, state, node, steps, startedAt, endedAt, reason, waitsFor: waits };
}
