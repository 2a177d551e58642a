/** The concerns about approvals and the questions of tasks. Many of one workflow or queue are one concern. Pure. */
import { agentOfRun } from '../../base/access/owned-ids.ts';
import { nameOfWorkflow } from '../../base/reporting/run-names.ts';
import { termFor } from '../../base/terms.ts';
import { few, plural } from '../text.ts';
import { type Asked, act, answerTo, approvalsOf, approvalsOfAll } from './actions.ts';
import { nameOfRun } from './names.ts';
import type { Concern, Overview, QueueRow, RunRow } from './overview.ts';
import { maxNamed, type OpenRuns } from './work-concerns.ts';

/** From so many on, questions are grouped. Fewer fit the screen of a phone one by one. */
const manyQuestions = 3;
/** The ids and names in one bulk answer, in characters. Even if all need escapes, it fits a request of the page. */
const maxNamedLength = 10_000;

type Wait = RunRow['waitsFor'][number];
type Approval = readonly [run: RunRow, wait: Wait];

export function* ofQuestions({ runs, census, queues }: OpenRuns & Pick<Overview, 'queues'>): Generator<Concern> {
  const all = (census?.asking ?? runs).flatMap((run) =>
    run.waitsFor.flatMap((wait) => (wait.kind === 'approval' ? [[run, wait] as const] : [])),
  );
  for (const [workflow, some] of Map.groupBy(all, ([run]) => run.workflow)) {
    const total = some.length + (census?.unlisted.get(workflow) ?? 0);
    const isFew = total === some.length && total < manyQuestions;
    yield* isFew ? some.map(ofApproval) : [ofApprovals(nameOfWorkflow(workflow), some, total)];
  }
  for (const row of queues) yield* ofAskingTasks(row);
}

function ofApproval([{ id, workflow }, wait]: Approval): Concern {
  const { name, since, question, isCut } = wait;
  const asked = {
    sort: 'decide',
    what: `${agentOfRun(id) ?? id} asks: ${name}?`,
    since,
    about: { sort: 'run', id },
  } as const;
  if (!isCut) return { ...asked, why: question ?? `A run of ${nameOfWorkflow(workflow)}`, acts: approvalsOf(id, wait) };
  // Nobody should approve what they could not read.
  const { command } = act('Show', 'workflows show', { id }, { flags: { last: '1' } });
  return { ...asked, why: question, advice: `The question is too long to show here. Read it first: ${command}` };
}

function ofApprovals(workflow: string, given: readonly Approval[], total: number): Concern {
  const all = given.toSorted(([, a], [, b]) => a.since - b.since);
  const answered = answerable(all);
  const names = few([...new Set(all.map(([, { name }]) => name))], maxNamed);
  const left = all.length - answered.length;
  const advice = [
    total > all.length && `These are the oldest ${all.length}. Others follow as you answer them.`,
    left > 0 && `Answer ${left} of them singly. The buttons for all leave out long questions, and very many.`,
  ];
  // An action is no workflow that can be opened or paused by itself.
  const kinds = all.map(([{ id, rerunOf = id }]) => agentOfRun(rerunOf)?.split('/', 1)[0]);
  const kind = kinds.find((one) => one !== undefined && workflow.startsWith(`${one}.`));
  return {
    sort: 'decide',
    what: `${workflow} has ${plural(total, 'open approval')}: ${names}`,
    advice: advice.filter(Boolean).join(' ') || undefined,
    since: all[0]?.[1].since,
    acts: answered.length > 0 ? approvalsOfAll(workflow, answered) : [],
    items: all.map(ofApproval),
    things: total,
    input: { where: `${termFor('workflow', workflow)} approval!=null` },
    about: kind === undefined ? { sort: 'workflow', id: workflow } : { sort: 'kind', id: kind },
  };
}

/** A bulk answer names runs, so it takes only those of which all questions can be read, and then all of those. */
function answerable(all: readonly Approval[]): Asked[] {
  const found: Asked[] = [];
  let room = maxNamedLength;
  for (const [run, some] of Map.groupBy(all, ([one]) => one)) {
    if (some.some(([, { isCut }]) => isCut)) continue;
    room -= some.reduce((sum, [, { name }]) => sum + name.length, run.id.length);
    if (room < 0) break;
    for (const [, { name, since, question }] of some) {
      const words = `${nameOfRun(run)} asks: ${name}?${question === undefined ? '' : ` ${question}`}`;
      found.push({ run: run.id, name, since, words });
    }
  }
  return found;
}

/** Each of these needs an answer of its own, so their group has no buttons. */
function ofAskingTasks({ queue, tasks, shown }: QueueRow): Concern[] {
  const items = shown
    .filter(({ state }) => state === 'asking')
    .map(({ key, said = 'A task has a question.', questionId, changedAt: since }): Concern => {
      const acts = [answerTo(queue, key, questionId)];
      return { sort: 'decide', what: said, why: `Task ${key} of ${queue}`, since, acts };
    });
  const things = Math.max(items.length, tasks['asking'] ?? 0);
  if (things === items.length && things < manyQuestions) return items;
  const what = `${plural(things, 'task')} of ${queue} ${things === 1 ? 'has' : 'have'} a question`;
  return [{ sort: 'decide', what, things, since: items[0]?.since, items, about: { sort: 'queue', id: queue } }];
}
