/** The sheet of one variable: its value over time, and the contributions or trials behind it. */

import { useState } from 'preact/hooks';
import type { Value } from '../base/value.ts';
import {
  type Braking,
  type Learning,
  labelOf,
  standingHeadings,
  standingRows,
  type Verdict,
} from '../control/overview/standings.ts';
import { type Measures, measureHeadings, measureRows } from '../control/overview/variable-measures.ts';
import { Brakes, type Terms } from './brakes.tsx';
import { Facts, NodeName, Problem, Table, Title, useMesh } from './pieces.tsx';
import { type Change, Plot, textOf } from './plot.tsx';
import { useAnswer } from './polling.ts';
import { seriesOf, Traffic } from './traffic.tsx';

interface Explained {
  readonly history: readonly Change[];
  readonly now: number;
  readonly variable: { readonly terms: Terms };
  readonly explanation: Braking & {
    readonly value: Value;
    readonly summary: string;
    readonly counted: readonly { readonly node: string; readonly value: unknown; readonly share: number }[];
    readonly ignored: readonly { readonly node: string; readonly reason: string }[];
    readonly learnt?: Learning;
    readonly measures?: Measures;
    readonly verdict?: Verdict;
  };
}

export function VariableSheet({ id }: { readonly id: string }) {
  const { mesh } = useMesh();
  const [context, setContext] = useState<string>();
  const variable = mesh.variables.find(({ name }) => name === id);
  const { answer, problem } = useAnswer<Explained>('variables explain', { name: id, context });
  if (variable === undefined) return <Title sort="variable">{`${id} is gone`}</Title>;
  const { value, unit, rule } = variable;
  const learnt = answer?.explanation.learnt;
  // The selected context stays in the list when its trials are gone, so that the user can leave it.
  const contexts = new Set(learnt?.contexts);
  if (context !== undefined) contexts.add(context);
  return (
    <>
      <Title sort="variable">{id}</Title>
      {answer?.explanation.verdict && <p>{answer.explanation.verdict.summary}</p>}
      <p class="figure">
        {learnt ? labelOf(answer?.explanation.value) : textOf(value)} {unit}
      </p>
      {contexts.size > 0 && (
        <select
          aria-label="Context"
          value={context ?? ''}
          onChange={({ currentTarget }) => setContext(currentTarget.value || undefined)}
        >
          <option value="">All contexts</option>
          {[...contexts].map((one) => (
            <option key={one} value={one}>
              {one}
            </option>
          ))}
        </select>
      )}
      <Problem text={problem} />
      <p>{answer?.explanation.summary}</p>
      {learnt && <Trials learnt={learnt} verdict={answer.explanation.verdict} unit={unit} now={answer.now} />}
      {answer?.explanation.measures && <MeasureTable measures={answer.explanation.measures} />}
      {answer && rule === 'learning' && <Brakes name={id} terms={answer.variable.terms} {...answer.explanation} />}
      {answer && context === undefined && (
        <>
          <h3>Value over time</h3>
          <Plot name={id} history={answer.history} now={answer.now} />
        </>
      )}
      {answer && <Contributions {...answer.explanation} />}
      <Facts of={{ Rule: rule, Goal: learnt && `the ${learnt.goal} mean` }} />
    </>
  );
}

interface TrialsProps {
  readonly learnt: Learning;
  readonly verdict: Verdict | undefined;
  readonly unit: string | undefined;
  readonly now: number;
}

/** The table is also the legend of the plot. */
function Trials({ learnt, verdict, unit, now }: TrialsProps) {
  const series = seriesOf(learnt);
  return (
    <>
      <h3>Share of traffic</h3>
      <Traffic learnt={learnt} series={series} now={now} />
      <div class="standings">
        <Table
          title="Trials"
          headings={standingHeadings(verdict)}
          rows={[...standingRows(learnt, unit, verdict).entries()]}
        >
          {([index, cells]) =>
            cells.map((cell, column) => (
              <td key={column}>
                {column === 0 && <i data-series={series.indexOf(index)} />}
                {cell}
              </td>
            ))
          }
        </Table>
      </div>
    </>
  );
}

function MeasureTable({ measures }: { readonly measures: Measures }) {
  return (
    <div class="standings">
      <Table title="Measures" headings={measureHeadings} rows={[...measureRows(measures).entries()]}>
        {([, cells]) => cells.map((cell, column) => <td key={column}>{cell}</td>)}
      </Table>
    </div>
  );
}

function Contributions({ counted, ignored }: Explained['explanation']) {
  return (
    <ul class="shares">
      {counted.map(({ node, value, share }) => (
        <li key={node}>
          <NodeName id={node} />
          <meter min={0} max={1} value={share} aria-label="its share" />
          <output>{textOf(value)}</output>
        </li>
      ))}
      {ignored.map(({ node, reason }) => (
        <li key={node}>
          <NodeName id={node} /> does not count: {reason}
        </li>
      ))}
    </ul>
  );
}
