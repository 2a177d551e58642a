/** The sections of the page. A section is shown only if the mesh uses its feature. */

import { figure } from '../base/reporting/figures.ts';
import { nameOfWorkflow } from '../base/reporting/run-names.ts';
import type { AgentRow, Hold, Overview } from '../control/overview/overview.ts';
import { censusOf, toneOf } from '../control/overview/words.ts';
import { Acts } from './acts.tsx';
import { Ago, count, Dot, Few, Line, linkTo, ms, NodeName, plural, Section, State, useMesh } from './pieces.tsx';
import { historyOf } from './state.ts';

/** Lists the holders and waiters, with contended resources first. */
export function Held() {
  const { mesh } = useMesh();
  const { holds } = mesh;
  if (holds.length === 0) return null;
  const isWanted = ({ name }: Hold): boolean => holds.some((other) => !other.isHeld && other.name === name);
  const ordered = holds.toSorted(
    (a, b) =>
      Number(isWanted(b)) - Number(isWanted(a)) || a.name.localeCompare(b.name) || Number(b.isHeld) - Number(a.isHeld),
  );
  return (
    <Section title="Who holds what">
      <Few of={ordered} most={8}>
        {(some) => (
          <ul class="rows">
            {some.map((hold) => (
              <Holding
                key={`${hold.sort} ${hold.name} ${hold.run ?? hold.node} ${hold.agent} ${hold.isHeld}`}
                {...hold}
              />
            ))}
          </ul>
        )}
      </Few>
    </Section>
  );
}

function Holding({ sort, name, node, run, agent, purpose, isHeld, since, act }: Hold) {
  return (
    <li>
      <Dot tone={isHeld ? 'good' : 'doubtful'} />
      <div>
        <b>{name}</b> <small>{sort}</small>
        <p>
          {isHeld ? '' : 'wanted by '}
          {run === undefined && agent !== undefined && <>{agent} on </>}
          {run === undefined ? <NodeName id={node} /> : <a href={linkTo('run', run)}>{agent ?? run}</a>}
          {purpose !== undefined && <>: {purpose}</>}
        </p>
      </div>
      <Ago at={since} />
      {act !== undefined && <Acts acts={[act]} />}
    </li>
  );
}

export function Agents() {
  const { mesh } = useMesh();
  const { kinds, calls } = mesh;
  const { others: agents } = censusOf(mesh);
  const groups = new Map<string, AgentRow[]>();
  for (const agent of agents) {
    const names = agent.capabilities.length > 0 ? agent.capabilities : [agent.kind ?? 'without a capability'];
    for (const name of names) groups.set(name, [...(groups.get(name) ?? []), agent]);
  }
  const busy = new Map(calls.mailboxes.map((mailbox) => [mailbox.agent, mailbox]));
  const called = new Map(calls.agents.map((one) => [one.agent, one]));
  const sum = (all: readonly AgentRow[], what: 'running' | 'queued'): number =>
    all.reduce((total, { id }) => total + (busy.get(id)?.[what] ?? 0), 0);
  const ordered = [...groups].sort(([a, all], [b, others]) => others.length - all.length || a.localeCompare(b));
  if (agents.length === 0) return null;
  return (
    <Section title={kinds.length === 0 ? 'Agents' : 'Other agents'} note={plural(agents.length, 'agent')}>
      <Few of={ordered} most={8}>
        {(some) =>
          some.map(([name, all]) => (
            <details key={name} class="group">
              <summary>
                <b>{name}</b>
                <Share states={all.map(({ state }) => state)} />
                <small>
                  {plural(all.length, 'agent')}
                  {rateOf(all.flatMap(({ id }) => called.get(id) ?? []))}
                  {sum(all, 'queued') > 0 && ` · ${sum(all, 'queued')} waiting`}
                </small>
              </summary>
              <Few of={all} most={40}>
                {(agentsShown) => (
                  <ul class="nodes">
                    {agentsShown.map(({ id, state }) => (
                      <li key={id}>
                        <a href={linkTo('agent', id)} class={toneOf(state)}>
                          <Dot tone={toneOf(state)} />
                          <span>{id}</span>
                        </a>
                      </li>
                    ))}
                  </ul>
                )}
              </Few>
            </details>
          ))
        }
      </Few>
    </Section>
  );
}

/** Formats the total call rate and the mean latency. */
function rateOf(calls: Overview['calls']['agents']): string {
  const perSecond = calls.reduce((sum, call) => sum + call.perSecond, 0);
  if (perSecond === 0) return '';
  const mean = calls.reduce((sum, call) => sum + call.ms * call.perSecond, 0) / perSecond;
  return ` · ${figure(Number(perSecond.toPrecision(2)))} calls/s · ${ms(mean)}`;
}

/** Shows the proportion of each mood as a segmented bar. */
function Share({ states }: { readonly states: readonly string[] }) {
  const tones = Map.groupBy(states, toneOf);
  const parts = (['good', 'doubtful', 'bad', 'quiet'] as const).flatMap((tone) => {
    const number = tones.get(tone)?.length ?? 0;
    return number === 0 ? [] : [<i key={tone} class={tone} style={{ flexGrow: number }} />];
  });
  return (
    <span class="share" aria-hidden="true">
      {parts}
    </span>
  );
}

export function Variables() {
  const { mesh } = useMesh();
  if (mesh.variables.length === 0) return null;
  return (
    <Section title="Variables" note="the last ten minutes">
      <Few of={mesh.variables} most={10}>
        {(some) => (
          <ul class="values">
            {some.map(({ name, value, unit, rule, contributions, problem }) => (
              <li key={name}>
                <a href={linkTo('variable', name)}>
                  <b>{name}</b>
                  <small>{problem ?? `from ${plural(contributions, rule === 'learning' ? 'trial' : 'node')}`}</small>
                  <Line points={historyOf(`variable ${name}`)} label={`${name} over time`} />
                  <output>
                    {typeof value === 'number' ? figure(value) : value} {unit !== undefined && <small>{unit}</small>}
                  </output>
                </a>
              </li>
            ))}
          </ul>
        )}
      </Few>
    </Section>
  );
}

export function Agreement() {
  const { mesh } = useMesh();
  const { validators, quorum, f, problem } = mesh.agreement;
  if (validators.length === 0) return null;
  const answering = validators.filter(({ view }) => view !== undefined).length;
  const spare = answering - quorum;
  const crashes = validators.length - quorum;
  const survives =
    f > 0
      ? `tolerates ${plural(f, 'malicious validator')}`
      : crashes > 0 && `tolerates ${crashes === 1 ? 'a crash' : `${crashes} crashes`}`;
  const verdict =
    spare < 0
      ? `${answering} of ${validators.length} validators answer, ${quorum} needed. Nothing can be decided until ${-spare} more ${spare === -1 ? 'answers' : 'answer'}.`
      : `${answering} of ${validators.length} validators answer, ${quorum} needed. ${spare === 0 ? 'One more failure stops decisions.' : `${spare} more may fail.`}`;
  return (
    <Section title="Agreement" note={survives || undefined}>
      <p class={spare < 0 ? 'verdict bad' : 'verdict'}>{verdict}</p>
      {problem !== undefined && <p class="verdict">Locks, tasks and workflow runs may be out of date.</p>}
      <ul class="rows">
        {validators.map(({ id, isPrimary, view, executed, lag = 0, isActive }) => (
          <li key={id}>
            <Dot tone={view === undefined ? 'bad' : lag > 16 || isActive !== true ? 'doubtful' : 'good'} />
            <div>
              <NodeName id={id} /> {isPrimary && <small class="tag">leads</small>}
              <p>
                {view === undefined
                  ? 'does not answer'
                  : lag > 16
                    ? `${count(lag)} batches behind`
                    : isActive
                      ? `batch ${count(executed ?? 0)}`
                      : 'electing a leader'}
              </p>
            </div>
          </li>
        ))}
      </ul>
    </Section>
  );
}

export function SlowCalls() {
  const { mesh } = useMesh();
  const { slowest } = mesh.calls;
  if (slowest.length === 0) return null;
  return (
    <Section title="Slowest calls" note={`from ${mesh.node.name}`}>
      <ul class="events">
        {slowest.slice(0, 6).map(({ at, agent, method, ms: taken, error }) => (
          <li key={`${at} ${agent} ${taken}`}>
            <Dot tone={error === undefined ? 'good' : 'bad'} />
            <p>
              <a href={linkTo('agent', agent)}>{agent}</a> {nameOfWorkflow(method)}{' '}
              {error !== undefined && <small>{error}</small>}
            </p>
            <span>{ms(taken)}</span>
          </li>
        ))}
      </ul>
    </Section>
  );
}

export function Protection() {
  const { mesh } = useMesh();
  const { breakers, limits, monitors } = mesh;
  if (breakers.length + limits.length + monitors.length === 0) return null;
  return (
    <Section title="Protection" note={`as seen from ${mesh.node.name}`}>
      <ul class="rows">
        {breakers.map(({ id, agent, state, failures, calls, reason }) => (
          <li key={`${id} ${agent}`}>
            <Dot tone={toneOf(state)} />
            <div>
              <b>{id}</b> <small>breaker for {agent}</small>
              <p>
                {state}, {failures} of {plural(calls, 'call')} failed{reason !== '' && `: ${reason}`}
              </p>
            </div>
          </li>
        ))}
        {limits.map((limit) => (
          <li key={limit.id}>
            <Dot tone={limit.pausedUntil !== undefined || limit.waiting > 0 ? 'doubtful' : 'good'} />
            <div>
              <b>{limit.id}</b>{' '}
              <small>limit{limit.perSecond !== undefined && ` of ${figure(limit.perSecond)} a second`}</small>
              <p>{limitText(limit)}</p>
            </div>
          </li>
        ))}
        {monitors.map(({ id, metric, aggregation, value, level }) => (
          <li key={id}>
            <Dot tone={toneOf(level)} />
            <div>
              <b>{id}</b> <small>monitor</small>
              <p>
                {aggregation} of {metric}: {value === undefined ? 'no measurement yet' : figure(value)}
              </p>
            </div>
            <State of={level} />
          </li>
        ))}
      </ul>
    </Section>
  );
}

function limitText({ share, demand, refused, waiting, used, perSecond }: Overview['limits'][number]): string {
  return [
    ...(perSecond === undefined ? [] : [`${figure(demand)} a second requested here, ${figure(share)} allowed`]),
    ...(used === undefined ? [] : [used]),
    ...(refused > 0 ? [`${count(refused)} refused`] : []),
    ...(waiting > 0 ? [`${count(waiting)} waiting`] : []),
  ].join(', ');
}

/** Merges consecutive events with the same text, as when all nodes of one machine fail together. */
function together(events: Overview['events']): Overview['events'] {
  const found: Overview['events'][number][] = [];
  for (const event of events) {
    const last = found.at(-1);
    const isSame = last?.text === event.text && event.at - last.at < 10_000;
    if (isSame) found.pop();
    found.push(isSame ? { ...event, what: `${last.what}, ${event.what}` } : event);
  }
  return found;
}

export function RecentEvents() {
  const { mesh } = useMesh();
  const latest = together(mesh.events).toReversed();
  return (
    <Section title="Recent events">
      {latest.length === 0 ? (
        <p class="empty">
          Nothing has happened since {mesh.node.name} started. Nodes that join, leave or fail will be listed here.
        </p>
      ) : (
        <Few of={latest} most={14}>
          {(some) => (
            <ol class="events">
              {some.map(({ nr, at, level, what, text, times }) => (
                <li key={nr}>
                  <Dot tone={toneOf(level)} />
                  <p>
                    <b>{what}</b> {text}
                    {times !== undefined && ` (${count(times)}×)`}
                  </p>
                  <Ago at={at} />
                </li>
              ))}
            </ol>
          )}
        </Few>
      )}
    </Section>
  );
}

/** Lists the features that the mesh does not use yet, with an example of each. */
export function Unused() {
  const { mesh } = useMesh();
  const unused = [
    ...(mesh.agents.length + mesh.kinds.length === 0 ? [['Agents', "mesh.registry.register('ada', handler)"]] : []),
    ...(mesh.queues.length === 0 ? [['Tasks', "mesh.coordination.tasks('builds').add(…)"]] : []),
    ...(mesh.runs.length === 0 ? [['Workflows', "mesh.workflows.define('release', …)"]] : []),
    ...(mesh.schedules.length === 0 ? [['Schedules', "mesh.schedules.set('digest', …)"]] : []),
    ...(mesh.variables.length === 0 ? [['Variables', "mesh.variables.float('temperature', …)"]] : []),
    ...(mesh.breakers.length + mesh.limits.length === 0 ? [['Breakers', 'mesh.infrastructure.circuitBreaker(…)']] : []),
  ];
  if (unused.length === 0) return null;
  return (
    <section class="unused" aria-label="Not used">
      <p>Not used in this mesh so far:</p>
      <dl>
        {unused.map(([name, how]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>
              <code>{how}</code>
            </dd>
          </div>
        ))}
      </dl>
    </section>
  );
}
