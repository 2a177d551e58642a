/** The page of one run: why it waits, what the user can do, and its steps. */

import { useState } from 'preact/hooks';
import { duration } from '../base/reporting/figures.ts';
import { nameOfWorkflow } from '../base/reporting/run-names.ts';
import type { RunPage, RunWait } from '../control/overview/details.ts';
import { nameOfRun, withoutOwnId } from '../control/overview/names.ts';
import { isBulkChange } from '../control/overview/words.ts';
import { Acts } from './acts.tsx';
import { Chain } from './chain.tsx';
import { Progress } from './change.tsx';
import { Text, Unfolding, Values } from './excerpts.tsx';
import { OperationsOn } from './log.tsx';
import { Ago, Command, count, Dot, NodeName, Problem, plural, RunLink, State, Title } from './pieces.tsx';
import { useAnswer } from './polling.ts';
import { RoundList } from './rounds.tsx';
import { Timeline } from './timeline.tsx';

/** As many as `workflows timeline` returns. */
const stepsPerPage = 100;

export function RunSheet({ id }: { readonly id: string }) {
  /** The last step that is shown. Undefined follows the end of the run. */
  const [upTo, setUpTo] = useState<number>();
  const input = { id, before: upTo && upTo + 1 };
  const { answer: run, problem } = useAnswer<RunPage>('workflows timeline', input);
  const name = nameOfRun({ ...run, id });
  return (
    <>
      <Title sort={run === undefined ? 'run' : `run of ${nameOfWorkflow(run.workflow)}`}>{name}</Title>
      {name !== id && (
        <p class="soft id">
          Id <Command text={id} />
        </p>
      )}
      <Problem text={problem} />
      {run !== undefined && (
        <>
          <Summary {...run} trouble={run.trouble.map((line) => withoutOwnId(line, id))} />
          {isBulkChange(run) && <Progress id={id} />}
          <Unfolding title="Input and result">
            <Values operation="workflows unfold" input={{ id }} version={`${run.state} ${run.continued}`} />
          </Unfolding>
          {run.rounds.length > 0 && (
            <>
              <h3>Rounds</h3>
              <RoundList of={run.rounds} />
            </>
          )}
          <OperationsOn entries={run.operations} />
          <header class="steps">
            <h3>{run.lastStep === 0 ? 'No steps yet' : plural(run.lastStep, 'step')}</h3>
            {run.lastStep > stepsPerPage && <Pages run={run} isAtEnd={upTo === undefined} onShow={setUpTo} />}
          </header>
          {run.steps.length > 0 && <Timeline id={id} run={run} />}
          <Chain id={id} now={run.now} />
        </>
      )}
    </>
  );
}

function Summary(run: RunPage) {
  const { state, node, startedAt, endedAt, now, version, continued, trouble, delay, waits, acts } = run;
  const relatives = {
    'queued behind': run.behind,
    'waits for': run.awaited,
    'child of': run.parent,
    'called by': run.caller,
    'rerun of': run.rerunOf,
    'run again as': run.rerunAs,
  };
  const [first, ...causes] = trouble;
  const tone = state === 'waiting' ? 'doubtful' : 'bad';
  return (
    <>
      <p class="lead">
        <State of={state} /> {node !== undefined && 'on '}
        <NodeName id={node} />
      </p>
      <p class="soft">
        Began {new Date(startedAt).toLocaleString()}, {endedAt === undefined ? 'open for' : 'took'}{' '}
        {duration(Math.max(0, (endedAt ?? now) - startedAt))}
        {version !== undefined && ` · version ${version}`}
        {continued > 0 && ` · continued as new ${continued === 1 ? 'once' : `${count(continued)} times`}`}
        {run.topic !== undefined && ` · for an item of the topic ${run.topic}`}
        {Object.entries(relatives).map(
          ([relation, other]) =>
            other !== undefined && (
              <span key={relation}>
                {` · ${relation} `}
                <RunLink id={other} />
              </span>
            ),
        )}
      </p>
      {run.sent?.map((message) => (
        <p key={message} class="soft">
          Sent <RunLink id={message} />
        </p>
      ))}
      {delay !== undefined && <p>{delay}</p>}
      {acts.length > 0 && <Acts acts={acts} />}
      {(first !== undefined || waits.length > 0) && (
        <ul class="concerns">
          {first !== undefined && (
            <li class={tone}>
              <Dot tone={tone} />
              <div>
                <p>{first}</p>
                {causes.length > 0 && <pre>{causes.join('\n')}</pre>}
              </div>
            </li>
          )}
          {waits.map((wait) => (
            <Wait key={JSON.stringify([wait.kind, wait.name, wait.since, wait.acts[0]?.input])} {...wait} />
          ))}
        </ul>
      )}
    </>
  );
}

function Wait({ kind, name, since, question, acts }: RunWait) {
  return (
    <li>
      <Dot tone="doubtful" />
      <div>
        <h3>{kind === 'approval' ? `It asks: ${name}?` : `It waits for the event ${name}`}</h3>
        {question !== undefined && <Text {...question} />}
        {acts.length > 0 && <Acts acts={acts} isAnswer />}
      </div>
      <Ago at={since} />
    </li>
  );
}

interface PagesProps {
  readonly run: RunPage;
  readonly isAtEnd: boolean;
  readonly onShow: (upTo: number | undefined) => void;
}

function Pages({ run, isAtEnd, onShow }: PagesProps) {
  const { steps, lastStep } = run;
  const [first, last] = [steps[0]?.number ?? 1, steps.at(-1)?.number ?? lastStep];
  const show = (upTo: number): void => onShow(upTo >= lastStep ? undefined : Math.max(stepsPerPage, upTo));
  return (
    <nav class="acts" aria-label="Pages of steps">
      <small>
        {count(first)} to {count(last)}
      </small>
      <button type="button" disabled={first <= 1} onClick={() => show(first - 1)}>
        Earlier
      </button>
      <button type="button" disabled={isAtEnd} onClick={() => show(last + stepsPerPage)}>
        Later
      </button>
      <input
        type="number"
        min={1}
        max={lastStep}
        aria-label="Go to step"
        placeholder="Go to step"
        onKeyDown={({ key, currentTarget: { valueAsNumber } }) => {
          if (key === 'Enter' && Number.isInteger(valueAsNumber)) show(valueAsNumber + stepsPerPage - 1);
        }}
      />
    </nav>
  );
}
