/** Operations that start, stop, move and place supervised agents. `agents` lists them. */
import { QuorateError } from '../../base/errors.ts';
import { byteSize } from '../../base/reporting/byte-size.ts';
import type { Mesh } from '../../node/mesh.ts';
import { argument, flag, json, option, text, timeout, wholeFrom } from '../field.ts';
import { findNode } from '../find-node.ts';
import { type Operation, operation, type Reader } from '../operation.ts';
import { paint, plural, table } from '../text.ts';
import { collect, lacking, limit, without } from './listing.ts';

type Placement = ReturnType<Mesh['agents']['plan']>[number];
type AgentStatus = ReturnType<Mesh['agents']['list']>[number];

const statusOf = ({ agents }: Mesh, agent: string): AgentStatus | undefined =>
  agents.list().find(({ id }) => id === agent);

/** Planning blocks the node's event loop, so the count is limited. */
const maxPlanned = 1_000;

const id = argument('<id>', 'the id of the agent', text);

export const supervision: readonly Operation[] = [
  operation({
    name: 'agents start',
    access: 'administration',
    summary: 'start an agent on a suitable node; the mesh keeps it running',
    input: {
      kind: argument('<kind>', 'a kind that some node has defined with agents.define', text),
      input: argument('[input]', 'the input that the agent receives at every start: JSON, or plain text', json),
      id: option('--id <id>', 'the id of the agent (default: its kind and eight letters)', text),
      timeoutMs: timeout('60000'),
    },
    async run(mesh, { kind, ...options }, { signal }) {
      const started = await mesh.agents.start(kind, { ...options, signal });
      return statusOf(mesh, started.id);
    },
    notice: ({ kind }) => `Waiting until an agent of the kind '${kind}' can be called …`,
    text: describeWhere,
  }),
  operation({
    name: 'agents stop',
    access: 'administration',
    summary: 'stop an agent, and the agents that it started',
    input: { id },
    async run(mesh, { id: agent }, { signal }) {
      if (await mesh.agents.stop(agent, { signal })) return statusOf(mesh, agent);
      const why =
        mesh.registry.lookup(agent) === undefined
          ? `There is no agent '${agent}'. See all with 'quorate agents'.`
          : `A program has registered agent '${agent}'. Only that program can end it.`;
      throw new QuorateError('NOT_FOUND', why, { id: agent });
    },
    text: (_, _reader, { id: agent }) => `${paint.bold(agent)} has ended.\n`,
  }),
  operation({
    name: 'agents delete',
    access: 'administration',
    summary: 'stop an agent, and delete its saved state',
    input: { id, keepDocuments: option('--keep-documents', "leave the agent's documents", flag), timeoutMs: timeout() },
    async run(mesh, { id: agent, ...options }, { signal }) {
      if (await mesh.agents.delete(agent, { ...options, signal })) return true;
      const why = `Agent '${agent}' neither runs nor has a saved state. See 'quorate agents saved'.`;
      throw new QuorateError('NOT_FOUND', why, { id: agent });
    },
    text: () => 'deleted\n',
  }),
  operation({
    name: 'agents saved',
    access: 'administration',
    isReading: true,
    summary: 'list the saved states that the validators store, such as large ones and those of ended agents',
    input: { prefix: option('--prefix <text>', 'only ids with this prefix', text), limit, without },
    run: (mesh, { limit: most, without: homes, ...options }, { signal }) =>
      lacking(homes, (onAbsent) =>
        collect(mesh.agents.saved({ ...options, signal, onAbsent }), { limit: most, narrowing: '--prefix' }),
      ),
    text: (saved) =>
      saved.length === 0
        ? `${paint.dim('No saved state was found.')}\n`
        : table(
            ['AGENT', 'KIND', 'SIZE'],
            saved.map(({ id: agent, kind, bytes }) => [agent, kind, byteSize(bytes)]),
          ),
  }),
  operation({
    name: 'agents move',
    access: 'administration',
    summary: 'move an agent with its state to another node; calls wait meanwhile',
    input: {
      id,
      to: option('--to <node>', 'the name or id of the target node (default: where the agent fits best)', text),
    },
    async run(mesh, { id: agent, to }, { signal }) {
      await mesh.agents.move(agent, { ...(to !== undefined && { to: findNode(mesh, to) }), signal });
      return statusOf(mesh, agent);
    },
    text: describeWhere,
  }),
  operation({
    name: 'agents resume',
    access: 'administration',
    summary: 'start agents that are waiting for stopped nodes, without the state that those nodes saved',
    input: {},
    run: async (mesh) => ({ without: mesh.agents.resume() }),
    text: ({ without }) =>
      without.length === 0
        ? 'Agents wait for no node.\n'
        : `Agents go on without the saves of ${without.join(', ')}.\n`,
    json: (answer) => [answer],
  }),
  operation({
    name: 'place',
    access: 'administration',
    isReading: true,
    summary: 'show where agents of a kind would run',
    input: {
      kind: argument('<kind>', 'the kind of agent', text),
      count: option('--count <n>', 'how many agents (default 1)', wholeFrom(1), () => 1),
    },
    check({ count }) {
      if (count > maxPlanned) throw new QuorateError('INVALID_ARGUMENT', `--count can be ${maxPlanned} at most.`);
    },
    run: async (mesh, { kind, count }) => mesh.agents.plan(kind, count).map(inLines),
    text: (placements) => placements.map(({ lines }) => `${lines.join('\n  ')}\n`).join(''),
    outcome: (placements) => (placements.some(({ node }) => node === undefined) ? 'noMatch' : undefined),
  }),
  operation({
    name: 'rebalance',
    access: 'administration',
    summary: 'spread agents more evenly over the nodes, or show the plan',
    input: { apply: option('--apply', 'move the agents, a tenth at a time, instead of only showing the plan', flag) },
    async run(mesh, { apply = false }, { signal }) {
      const { moves, stuck } = await mesh.agents.rebalance({ dryRun: !apply, signal });
      const waiting = mesh.agents.list().filter(({ state }) => state === 'waiting').length;
      return { moves, stuck: stuck.map(inLines), ...(waiting > 0 && { waiting }) };
    },
    text({ moves, waiting = 0, stuck }, _reader, { apply }) {
      const lines = [...moves.map((move) => move.text), ...stuck.map((agent) => agent.lines.join('\n  '))];
      if (waiting > 0) lines.push(`Waiting for a node: ${plural(waiting, 'agent')}. See 'quorate agents'.`);
      if (lines.length === 0) return `${paint.dim('All agents run where they fit.')}\n`;
      const note = apply ? `${plural(moves.length, 'agent')} moved.` : 'Nothing has moved. Add --apply to move them.';
      return `${lines.join('\n')}\n${paint.dim(note)}\n`;
    },
    json: (answer) => [answer],
  }),
];

export const drain = operation({
  name: 'drain',
  access: 'local',
  isAboutNode: true,
  summary: 'move the agents of a node to other nodes',
  input: {},
  async run(mesh) {
    const here = mesh.agents.list().filter(({ node, state }) => node === mesh.id && state !== 'ended');
    await mesh.drain();
    return here.flatMap((agent) => statusOf(mesh, agent.id) ?? []);
  },
  notice: () => 'Moving agents; calls to them wait meanwhile …',
  text(moved, reader) {
    const note = `${moved.length === 0 ? 'No agent had to move. ' : ''}The node accepts no new agents until it is restarted.`;
    return `${moved.map((agent) => describeWhere(agent, reader)).join('')}${paint.dim(note)}\n`;
  },
  // Agents that no other node can take keep running here, which is not a failure.
  outcome: (moved) => (moved.some((agent) => agent.state !== 'running') ? 'failure' : undefined),
});

/** Splits the explanation into lines, because the command line escapes line breaks within a string. */
function inLines({ text: words, ...placement }: Placement) {
  return { ...placement, lines: words.split('\n') };
}

function describeWhere(agent: AgentStatus | undefined, { nameOf }: Reader): string {
  if (agent === undefined) return '';
  const { id: name, state, node } = agent;
  return `${paint.bold(name)} ${node === undefined ? `is ${state}` : `runs on ${nameOf(node)}`}\n`;
}
