/** Sums up halted work by its cause, and puts it into words. Pure. */
import { shellTerm, shellWord } from '../terms.ts';
import { duration } from './figures.ts';
import { type Finding, type HaltedWork, warn } from './finding.ts';
import { printable } from './printable.ts';
import { nameOfWorkflow, withReadableIds } from './run-names.ts';

/** How many causes a finding lists and names, and how many steps a cause lists. */
const [maxCauses, maxNamed, maxSteps] = [20, 3, 5];
/** Each run is on one node. All other work is seen by every validator of its group. */
const ofOneNode: ReadonlySet<string> = new Set(['step', 'undo', 'cancel', 'code']);

export const causeOf = ({ sort, name }: HaltedWork): string => `${sort} ${name}`;

/** Returns one item for each cause, the oldest first. The items may come from several nodes. */
export function byCause(items: Iterable<HaltedWork>): HaltedWork[] {
  const all = [...items].sort((a, b) => b.ageMs - a.ageMs);
  const hung = new Set(all.flatMap(({ sort, example }) => (ofOneNode.has(sort) ? example : [])));
  const causes = all.filter(({ sort, example }) => sort !== 'tick' || !hung.has(example));
  return Array.from(Map.groupBy(causes, causeOf).values(), (same) => {
    const oldest = same[0] as HaltedWork;
    const counts = same.map(({ count }) => count);
    const steps = [...new Set(same.flatMap((one) => one.steps ?? []))].slice(0, maxSteps);
    const count = counts.reduce((a, b) => (ofOneNode.has(oldest.sort) ? a + b : Math.max(a, b)));
    return { ...oldest, count, ...(steps.length > 0 && { steps }) };
  }).slice(0, maxCauses);
}

/** `causes` come from `byCause`. The advice is for the oldest. */
export function ofHalted(causes: readonly HaltedWork[]): Finding[] {
  const [oldest] = causes;
  if (oldest === undefined) return [];
  const named = causes.slice(0, maxNamed).map((one) => wordsFor(one).found);
  const rest = causes.slice(maxNamed).map(({ name }) => name);
  const found = [...named, ...(rest.length > 0 ? [`more is halted in ${[...new Set(rest)].join(', ')}`] : [])].join(
    '; ',
  );
  const others = causes.length > 1 ? "'quorate doctor' has advice for each. For the first: " : '';
  return [{ ...warn('halted', printable(found), printable(others + wordsFor(oldest).advice)), halted: causes }];
}

/** Joins the findings `halted` of the nodes of one process. */
export function withOneHalted(findings: readonly Finding[]): Finding[] {
  const { halted = [], others = [] } = Object.groupBy(findings, ({ check }) => (check === 'halted' ? check : 'others'));
  return [...others, ...ofHalted(byCause(halted.flatMap((finding) => finding.halted ?? [])))];
}

const counted = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? '' : 's'}`;

function wordsFor(halted: HaltedWork): { readonly found: string; readonly advice: string } {
  const { sort, name, count, ageMs, usualMs, steps = [], why } = halted;
  const example = withReadableIds(halted.example);
  const usual =
    usualMs === undefined ? '' : `, where ${usualMs < 10_000 ? 'seconds are' : `${duration(usualMs)} is`} usual`;
  const age = `for ${count > 1 ? 'up to ' : ''}${duration(ageMs)}${usual}`;
  const [has, one] = count === 1 ? ['has', `'${example}'`] : ['have', `such as '${example}'`];
  const runs = `${counted(count, 'run')} of ${nameOfWorkflow(name)} (${one})`;
  const step = `step ${steps.map((each) => `'${each}'`).join(', ')}`;
  const cancel = `quorate workflows cancel --where ${shellTerm('workflow', name)} halted=true`;
  const [word, key] = [shellWord(name), shellWord(halted.example)];
  switch (sort) {
    case 'step':
      return {
        found: `${runs} ${has} been in ${step} ${age}`,
        advice: `See what the step waits for, and give it a timeoutMs. A restart of its process runs it again. To give the work up: ${cancel}`,
      };
    case 'cancel':
    case 'undo':
      return {
        found:
          sort === 'undo'
            ? `${runs} ${has} been undoing ${step} ${age}`
            : `${runs} cannot be undone, because ${step} has ignored its signal and has run ${age}`,
        advice: `A further cancel goes on without that ${sort === 'undo' ? 'attempt, and starts the undo again' : 'step'}: ${cancel} state=undoing`,
      };
    case 'code':
      return {
        found: `${runs} ${has} waited outside of any step ${age}`,
        advice: `Move what the code awaits into a step with a timeoutMs. A restart of its process runs it again. To give the work up: ${cancel}`,
      };
    case 'queue':
      return {
        found: `no worker has taken the next task of the queue '${name}' for ${duration(ageMs)}, and ${counted(count, 'task')} ${count === 1 ? 'is' : 'are'} ready`,
        advice: `Start a worker that can take task '${example}'. If the tasks should wait: quorate tasks pause ${word}`,
      };
    case 'task':
      return {
        found: `${counted(count, 'task')} of the queue '${name}' (${one}) ${has} run without a word ${age}`,
        advice: `Let long work call task.progress. To give a task to another worker: quorate tasks retry ${word} ${key}`,
      };
    default:
      return why === undefined
        ? {
            found: `the ticks of the schedule '${name}' do not start, because run '${example}' does not end`,
            advice: `Let it end, or set overlap to 'cancel' or 'allow'. To give it up: quorate workflows cancel --where ${shellTerm('id', halted.example)}`,
          }
        : {
            found: `the schedule '${name}' has not been able to start its work for ${duration(ageMs)}`,
            advice: `It goes on when the cause is mended: ${why}`,
          };
  }
}
