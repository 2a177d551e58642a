/** The queues and the runs, and the details of one queue. */

import { agentOfRun } from '../base/access/agent-of-run.ts';
import { nameOfWorkflow } from '../base/reporting/run-names.ts';
import { withoutOwnId } from '../control/overview/names.ts';
import type { GroupLimits, RunRow } from '../control/overview/overview.ts';
import { absenceInWords, heldBackInWords, limitsInWords, notableFirst, toneOf } from '../control/overview/words.ts';
import { Acts } from './acts.tsx';
import { Unfolding, Values } from './excerpts.tsx';
import {
  Ago,
  count,
  Dot,
  Facts,
  Few,
  linkTo,
  NodeName,
  plural,
  RunLink,
  SearchLink,
  Section,
  Title,
  useMesh,
} from './pieces.tsx';
import { useAnswer } from './polling.ts';

const taskStates = ['done', 'running', 'asking', 'ready', 'waiting', 'failed', 'cancelled'] as const;
/** As many as the overview has. */
const newestRuns = 100;

export function Work() {
  const { mesh } = useMesh();
  const { queues, runs } = mesh;
  if (queues.length + runs.length === 0) return null;
  return (
    <Section title="Work" note={absenceInWords(mesh.absent)}>
      {queues.map(({ queue, tasks, isPaused }) => {
        const all = taskStates.reduce((sum, state) => sum + (tasks[state] ?? 0), 0);
        const words = taskStates.flatMap((state) => (tasks[state] ? [`${count(tasks[state])} ${state}`] : []));
        return (
          <a key={queue} class="group" href={linkTo('queue', queue)}>
            <span>
              <b>{queue}</b> {isPaused && <small class="tag">paused</small>}
            </span>
            <span class="share" aria-hidden="true">
              {taskStates.map((state) =>
                tasks[state] ? <i key={state} class={`task-${state}`} style={{ flexGrow: tasks[state] }} /> : null,
              )}
            </span>
            <small>{all === 0 ? 'empty' : words.join(', ')}</small>
          </a>
        );
      })}
      <Runs of={runs} />
      {runs.length >= newestRuns && (
        <p class="soft">
          These are the newest. <SearchLink terms="state=failed">List the failed runs</SearchLink>
        </p>
      )}
    </Section>
  );
}

export function Runs({ of }: { readonly of: readonly RunRow[] }) {
  return (
    <Few of={notableFirst(of)} most={6}>
      {(some) => (
        <ul class="rows">
          {some.map(
            ({
              id,
              workflow,
              state,
              node,
              steps,
              startedAt,
              waitsFor,
              reason,
              error,
              rerunOf,
              rerunAs,
              isRejected,
            }) => (
              <li key={id}>
                <Dot tone={rerunAs === undefined && !isRejected ? toneOf(state) : 'quiet'} />
                <div>
                  <b>
                    <RunLink id={id} workflow={workflow} rerunOf={rerunOf} />
                  </b>{' '}
                  {!agentOfRun(rerunOf ?? id) && <small>{nameOfWorkflow(workflow)}</small>}
                  <p>
                    {isRejected ? 'rejected' : state}
                    {rerunAs !== undefined && ' and run again'}, {plural(steps, 'step')} done
                    {waitsFor.length > 0 && `, waits for ${waitsFor.map(({ name }) => name).join(', ')}`}
                    {node !== undefined && (
                      <>
                        , on <NodeName id={node} />
                      </>
                    )}
                  </p>
                  {(error ?? reason) !== undefined && <p>{error === undefined ? reason : withoutOwnId(error, id)}</p>}
                </div>
                <Ago at={startedAt} />
              </li>
            ),
          )}
        </ul>
      )}
    </Few>
  );
}

export function QueueSheet({ id }: { readonly id: string }) {
  const found = useMesh().mesh.queues.find(({ queue }) => queue === id);
  if (found === undefined) return <Title sort="queue">{`${id} is empty`}</Title>;
  const { tasks, shown, isPaused, perGroup, acts = [] } = found;
  const counts = Object.entries(tasks).map(([state, number]) => [state, number === 0 ? undefined : count(number)]);
  return (
    <>
      <Title sort="queue">{id}</Title>
      {isPaused && <p class="lost">It is paused: no worker takes a task.</p>}
      <Acts acts={acts} />
      <Facts of={{ ...Object.fromEntries(counts), 'each group': limitsInWords(perGroup) }} />
      <Groups queue={id} />
      {shown.length > 0 && <h3>Tasks</h3>}
      <ul class="rows">
        {shown.map(({ key, state, group, node, agent, said, changedAt, acts }) => (
          <li key={key}>
            <Dot tone={toneOf(state)} />
            <div>
              <b>{key}</b> <small>{group === undefined ? state : `${state}, ${group}`}</small>
              <p>
                {agent} {node !== undefined && <NodeName id={node} />} {said}
              </p>
              {state === 'failed' && <Failure queue={id} task={key} version={String(changedAt)} />}
              {acts !== undefined && <Acts acts={acts} />}
            </div>
            <Ago at={changedAt} />
          </li>
        ))}
      </ul>
    </>
  );
}

function Failure({ queue, task, version }: Readonly<Record<'queue' | 'task' | 'version', string>>) {
  return (
    <Unfolding title="Input and error">
      <Values operation="tasks unfold" input={{ queue, key: task }} version={version} />
    </Unfolding>
  );
}

interface Group {
  readonly group?: string;
  readonly running: number;
  readonly ready: number;
  readonly waiting: number;
  readonly limits: GroupLimits;
  readonly heldBack?: keyof typeof heldBackInWords;
}

const maxGroups = 1_000;

function Groups({ queue }: { readonly queue: string }) {
  const { answer = [], problem } = useAnswer<readonly Group[]>('tasks groups', { queue, limit: maxGroups });
  if (answer.length === 0) return problem === undefined ? null : <p class="soft">{problem}</p>;
  return (
    <>
      <h3>Busiest groups {answer.length === maxGroups && <small>of the first {count(maxGroups)} by name</small>}</h3>
      <Few of={answer} most={8}>
        {(some) => (
          <ul class="rows">
            {some.map(({ group, running, ready, waiting, limits, heldBack }) => (
              <li key={group ?? ''}>
                <Dot tone={heldBack === undefined ? 'good' : 'doubtful'} />
                <div>
                  <b>{group ?? 'Without a group'}</b> <small>{limitsInWords(limits)}</small>
                  <p>
                    {count(running)} running, {count(ready)} ready{waiting > 0 && `, ${count(waiting)} waiting`}
                    {heldBack !== undefined && `; held back by ${heldBackInWords[heldBack]}`}
                  </p>
                </div>
              </li>
            ))}
          </ul>
        )}
      </Few>
    </>
  );
}
