/** The detail sheet for one item. While it is open, it polls the node for data that the overview does not include. */
import { useEffect, useRef, useState } from 'preact/hooks';
import { askOnce } from './link.ts';
import { Ago, Command, count, Dot, figure, Line, moodOf, ms, NodeName, plural, State, useMesh } from './pieces.tsx';
import { historyOf } from './state.ts';

const againMs = 2_000;

/** Polls an operation. `answer` is undefined until the first reply arrives. */
function useAnswer<Answer>(operation: string, input: object): { readonly answer?: Answer; readonly problem?: string } {
  const [state, setState] = useState<{ readonly answer?: Answer; readonly problem?: string }>({});
  const text = JSON.stringify(input);
  useEffect(() => {
    const over = new AbortController();
    const { signal } = over;
    const look = async (): Promise<void> => {
      while (!signal.aborted) {
        const next = await askOnce<Answer>(operation, JSON.parse(text), signal).then(
          (answer) => ({ answer }),
          (error: Error) => ({ problem: error.message }),
        );
        if (!signal.aborted) setState((before) => ('answer' in next ? next : { ...before, ...next }));
        await new Promise((resolve) => setTimeout(resolve, againMs));
      }
    };
    void look();
    return () => over.abort();
  }, [operation, text]);
  return state;
}

const sheets = {
  node: NodeSheet,
  agent: AgentSheet,
  variable: VariableSheet,
  run: RunSheet,
  queue: QueueSheet,
} as const;
export type Thing = { readonly sort: keyof typeof sheets; readonly id: string };

export function thingIn(hash: string): Thing | undefined {
  const [[sort, id] = []] = new URLSearchParams(hash.slice(1));
  return id !== undefined && Object.hasOwn(sheets, sort as string) ? { sort: sort as Thing['sort'], id } : undefined;
}

export function Sheet({ sort, id, onClose }: Thing & { readonly onClose: () => void }) {
  const dialog = useRef<HTMLDialogElement>(null);
  useEffect(() => dialog.current?.showModal(), []);
  const Content = sheets[sort];
  return (
    <dialog
      ref={dialog}
      aria-labelledby="sheet-title"
      onClose={onClose}
      onClick={({ target }) => {
        if (target === dialog.current) dialog.current?.close();
      }}
      onKeyDown={() => undefined}
    >
      <article>
        <button type="button" class="close" aria-label="Close" onClick={() => dialog.current?.close()}>
          ✕
        </button>
        <Content key={id} id={id} />
      </article>
    </dialog>
  );
}

interface Of {
  readonly id: string;
}

function Title({ children, sort }: { readonly children: string; readonly sort: string }) {
  return (
    <header>
      <small>{sort}</small>
      <h2 id="sheet-title">{children}</h2>
    </header>
  );
}

function Facts({ of }: { readonly of: Readonly<Record<string, string | undefined>> }) {
  return (
    <dl class="facts">
      {Object.entries(of).map(([name, value]) =>
        value === undefined || value === '' ? null : (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ),
      )}
    </dl>
  );
}

interface Why {
  readonly accusations: readonly {
    readonly accuser: string;
    readonly at: number;
    readonly evidence: string;
    readonly detail: string;
  }[];
}

function NodeSheet({ id }: Of) {
  const { mesh } = useMesh();
  const member = mesh.members.find((one) => one.id === id);
  const { answer } = useAnswer<Why>('members', { why: id });
  if (member === undefined) return <Title sort="node">{`…${id.slice(-8)}`}</Title>;
  const agents = mesh.agents.filter(({ node }) => node === id);
  const holds = mesh.holds.filter(({ node }) => node === id);
  const { name, state, since, zone, version, rttMs, roles } = member;
  return (
    <>
      <Title sort="node">{name}</Title>
      <p class="lead">
        <State of={state} /> <Ago at={since} />
      </p>
      {answer !== undefined && answer.accusations.length > 0 && (
        <>
          <h3>Why</h3>
          <ul class="rows">
            {answer.accusations.map(({ accuser, at, evidence, detail }) => (
              <li key={accuser}>
                <div>
                  <NodeName id={accuser} /> reports:{' '}
                  {evidence === 'connection-reset' ? 'its process has ended' : 'it does not answer'}
                  <p>{detail}</p>
                </div>
                <Ago at={at} />
              </li>
            ))}
          </ul>
        </>
      )}
      <Facts of={{ Zone: zone, 'Round trip': ms(rttMs), Version: version, Roles: roles.join(', '), Id: id }} />
      {agents.length > 0 && (
        <>
          <h3>{plural(agents.length, 'agent')}</h3>
          <p>
            {agents
              .slice(0, 50)
              .map((agent) => agent.id)
              .join(', ')}
          </p>
        </>
      )}
      {holds.length > 0 && (
        <>
          <h3>Holds</h3>
          <p>{holds.map((hold) => hold.name).join(', ')}</p>
        </>
      )}
    </>
  );
}

interface AgentAnswer {
  readonly description?: string;
  readonly methods?: Readonly<Record<string, { readonly description?: string }>>;
  readonly capacity?: Readonly<Record<string, number>>;
  readonly claimedAt?: number;
}

function AgentSheet({ id }: Of) {
  const { mesh } = useMesh();
  const agent = mesh.agents.find((one) => one.id === id);
  const { answer } = useAnswer<readonly AgentAnswer[]>('agents', { criteria: { id } });
  const [about] = answer ?? [];
  const mailbox = mesh.calls.mailboxes.find((one) => one.agent === id);
  if (agent === undefined) return <Title sort="agent">{`${id} is gone`}</Title>;
  return (
    <>
      <Title sort="agent">{id}</Title>
      <p class="lead">
        <State of={agent.state} /> on <NodeName id={agent.node} />
      </p>
      {agent.error !== undefined && <p>{agent.error}</p>}
      {about?.description !== undefined && <p>{about.description}</p>}
      <Facts
        of={{
          Capabilities: agent.capabilities.join(', '),
          Kind: agent.kind,
          Free: Object.entries(about?.capacity ?? {})
            .map(([name, free]) => `${name} ${figure(free)}`)
            .join(', '),
          Handling: mailbox && plural(mailbox.running, 'message'),
          Waiting: mailbox && plural(mailbox.queued, 'message'),
          Methods: Object.keys(about?.methods ?? {}).join(', '),
        }}
      />
      <Command text={`quorate call ${/^[\w.:-]+$/.test(id) ? id : `'${id.replaceAll("'", "'\\''")}'`} '…'`} />
    </>
  );
}

interface Explained {
  readonly explanation: {
    readonly summary: string;
    readonly counted: readonly { readonly node: string; readonly value: unknown; readonly share: number }[];
    readonly ignored: readonly { readonly node: string; readonly reason: string }[];
  };
}

function VariableSheet({ id }: Of) {
  const { mesh } = useMesh();
  const variable = mesh.variables.find(({ name }) => name === id);
  const { answer, problem } = useAnswer<Explained>('variables explain', { name: id });
  if (variable === undefined) return <Title sort="variable">{`${id} is gone`}</Title>;
  const { value, unit, rule } = variable;
  const text = (given: unknown): string =>
    typeof given === 'number' ? figure(given) : typeof given === 'string' ? given : JSON.stringify(given);
  return (
    <>
      <Title sort="variable">{id}</Title>
      <p class="figure">
        {text(value)} {unit}
      </p>
      <Line points={historyOf(`variable ${id}`)} label={`${id} in the last minutes`} />
      <p>{answer?.explanation.summary ?? problem}</p>
      <ul class="shares">
        {answer?.explanation.counted.map(({ node, value: given, share }) => (
          <li key={node}>
            <NodeName id={node} />
            <meter min={0} max={1} value={share} aria-label="its share" />
            <output>{text(given)}</output>
          </li>
        ))}
        {answer?.explanation.ignored.map(({ node, reason }) => (
          <li key={node}>
            <NodeName id={node} /> does not count: {reason}
          </li>
        ))}
      </ul>
      <Facts of={{ Rule: rule }} />
    </>
  );
}

interface Run {
  readonly startedAt: number;
  readonly history: readonly {
    readonly at: number;
    readonly what: string;
    readonly name?: string;
    readonly node: string;
    readonly tries?: number;
  }[];
}

const maxEvents = 500;

function RunSheet({ id }: Of) {
  const { mesh } = useMesh();
  const run = mesh.runs.find((one) => one.id === id);
  const { answer, problem } = useAnswer<Run>('workflows show', { id, last: maxEvents });
  return (
    <>
      <Title sort={run?.workflow ?? 'run'}>{id}</Title>
      {run !== undefined && (
        <p class="lead">
          <State of={run.state} /> {plural(run.steps, 'step')} done
        </p>
      )}
      {problem !== undefined && <p>{problem}</p>}
      <ol class="events">
        {answer?.history.toReversed().map(({ at, what, name, node, tries = 1 }) => (
          <li key={`${at} ${what} ${name}`}>
            <Dot mood={moodOf(what)} />
            <p>
              <b>{what}</b> {name ?? <NodeName id={node} />} {tries > 1 && `after ${tries} tries`}
            </p>
            <span>{figure((at - answer.startedAt) / 1_000)} s</span>
          </li>
        ))}
      </ol>
      {answer?.history.length === maxEvents && <p>These are the last {maxEvents} events.</p>}
    </>
  );
}

function QueueSheet({ id }: Of) {
  const { mesh } = useMesh();
  const found = mesh.queues.find(({ queue }) => queue === id);
  if (found === undefined) return <Title sort="queue">{`${id} is empty`}</Title>;
  return (
    <>
      <Title sort="queue">{id}</Title>
      <Facts
        of={Object.fromEntries(
          Object.entries(found.tasks).map(([state, number]) => [state, number === 0 ? undefined : count(number)]),
        )}
      />
      <ul class="rows">
        {found.shown.map(({ key, state, node, agent, said, changedAt }) => (
          <li key={key}>
            <Dot mood={moodOf(state)} />
            <div>
              <b>{key}</b> <small>{state}</small>
              <p>
                {agent} {node !== undefined && <NodeName id={node} />} {said}
              </p>
            </div>
            <Ago at={changedAt} />
          </li>
        ))}
      </ul>
    </>
  );
}
