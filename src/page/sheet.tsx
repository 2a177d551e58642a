/** The detail sheet for one item. While it is open, it polls the node for data that the overview does not include. */

import { useEffect, useRef } from 'preact/hooks';
import { figure } from '../base/reporting/figures.ts';
import { WorkflowSheet } from './application.tsx';
import { AuctionSheet, VoteSheet } from './decisions.tsx';
import { KeyedSheet, KindSheet } from './keyed.tsx';
import { LogSheet } from './log.tsx';
import { Ago, Command, Facts, ms, NodeName, plural, State, Title, useMesh } from './pieces.tsx';
import { useAnswer } from './polling.ts';
import { RoundSheet } from './round.tsx';
import { RunSheet } from './run.tsx';
import { ScheduleSheet } from './schedules.tsx';
import { VariableSheet } from './variable.tsx';
import { QueueSheet } from './work.tsx';

const sheets = {
  node: NodeSheet,
  agent: AgentSheet,
  kind: KindSheet,
  workflow: WorkflowSheet,
  log: LogSheet,
  variable: VariableSheet,
  run: RunSheet,
  queue: QueueSheet,
  schedule: ScheduleSheet,
  round: RoundSheet,
  vote: VoteSheet,
  auction: AuctionSheet,
} as const;
export type Selection = { readonly sort: keyof typeof sheets; readonly id: string };

export function selectionIn(hash: string): Selection | undefined {
  const [[sort, id] = []] = new URLSearchParams(hash.slice(1));
  return id !== undefined && Object.hasOwn(sheets, sort as string)
    ? { sort: sort as Selection['sort'], id }
    : undefined;
}

export function Sheet({ sort, id, onClose }: Selection & { readonly onClose: () => void }) {
  const dialog = useRef<HTMLDialogElement>(null);
  useEffect(() => dialog.current?.showModal(), []);
  const Content = sheets[sort];
  return (
    <dialog
      ref={dialog}
      class={sort}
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
  const { kinds, agents } = useMesh().mesh;
  // A record outlasts the last host of its kind.
  const isAway = id.includes('/') && !agents.some((one) => one.id === id);
  return isAway || kinds.some(({ kind }) => id.startsWith(`${kind}/`)) ? (
    <KeyedSheet id={id} />
  ) : (
    <RegisteredSheet id={id} />
  );
}

function RegisteredSheet({ id }: Of) {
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
