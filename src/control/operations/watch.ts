/** Changes in the mesh as they happen: members, agents, and the events that an operator acts on. */

import { runnerOf } from '../../base/identity/node-name.ts';
import { Condition } from '../../base/runtime/condition.ts';
import type { Mesh, MeshEvents } from '../../node/mesh.ts';
import { argument, criteria, flag, option } from '../field.ts';
import { operation } from '../operation.ts';
import { type NameOf, paint, paintState } from '../text.ts';

type Member = ReturnType<Mesh['membership']['members']>[number];
type RegistryEvent = ReturnType<Mesh['registry']['watch']> extends AsyncIterable<infer Event> ? Event : never;

export type WatchEvent =
  | RegistryEvent
  | { readonly type: 'member'; readonly member: Member; readonly previous: Member['state'] | undefined }
  | ({ readonly type: 'breaker' } & MeshEvents['breaker'])
  | ({ readonly type: 'alert' } & MeshEvents['alert'])
  | { readonly type: 'definitionConflict'; readonly variable: string; readonly code: string; readonly message: string };

export const watch = operation({
  name: 'watch',
  access: 'administration',
  isReading: true,
  summary: 'print changes to members and agents as they happen',
  input: {
    criteria: argument('[terms...]', 'only agents that match, e.g. capabilities=summarise', criteria),
    members: option('--members', 'only members', flag),
    agents: option('--agents', 'only agents', flag),
    events: option('--events', 'only breakers that open or close, alerts, and variables defined differently', flag),
  },
  isEndless: true,
  async *run(mesh, input, { signal }) {
    const isAll = !input.members && !input.agents && !input.events;
    const isOnlyAgents = isAll && input.criteria !== undefined;
    const backlog = new Backlog();
    const offs: (() => void)[] = [];
    try {
      if (input.members || (isAll && !isOnlyAgents)) {
        for (const member of mesh.membership.members()) backlog.push({ type: 'member', member, previous: undefined });
        offs.push(mesh.on('member', (change) => backlog.push({ type: 'member', ...change })));
      }
      if (input.events || (isAll && !isOnlyAgents)) offs.push(...followEvents(mesh, backlog));
      if (input.agents || isAll) void backlog.follow(mesh.registry.watch(input.criteria, { signal }));
      for await (const event of backlog.read(signal)) yield { at: new Date(), ...event };
    } finally {
      for (const off of offs) off();
    }
  },
  json: (event) => [{ ...event, at: new Date(event.at).toISOString() }],
  text: (event, { nameOf }) =>
    `${paint.dim(new Date(event.at).toLocaleTimeString())} ${describeEvent(event, nameOf)}\n`,
});

function followEvents(mesh: Mesh, backlog: Backlog): (() => void)[] {
  return [
    mesh.on('breaker', (change) => backlog.push({ type: 'breaker', ...change })),
    mesh.on('alert', (alert) => backlog.push({ type: 'alert', ...alert })),
    mesh.on('definitionConflict', ({ variable, error: { code, message } }) =>
      backlog.push({ type: 'definitionConflict', variable, code, message }),
    ),
  ];
}

/** When the backlog is full, the oldest events are dropped. */
const maxBacklog = 10_000;

/** Merges events from several sources for one reader, in arrival order. */
class Backlog {
  readonly #events: WatchEvent[] = [];
  readonly #pushed = new Condition();
  readonly #emptied = new Condition();

  push(event: WatchEvent): void {
    if (this.#events.length >= maxBacklog) this.#events.shift();
    this.#events.push(event);
    this.#pushed.notify();
  }

  /** Forwards events from a source that has its own buffer. Takes each one only after the backlog has drained. */
  async follow(source: AsyncIterable<WatchEvent>): Promise<void> {
    for await (const event of source) {
      this.push(event);
      await this.#emptied.wait();
    }
  }

  async *read(signal: AbortSignal): AsyncGenerator<WatchEvent, void> {
    signal.addEventListener('abort', this.#pushed.notify, { once: true });
    while (!signal.aborted) {
      const event = this.#events.shift();
      if (event !== undefined) yield event;
      else {
        this.#emptied.notify();
        await this.#pushed.wait();
      }
    }
  }
}

export function describeEvent(event: WatchEvent, nameOf: NameOf): string {
  if (event.type === 'member') {
    const { member, previous } = event;
    const runner = runnerOf(member.name);
    if (runner !== undefined && member.state === 'alive' && previous !== 'alive') {
      return `member ${nameOf(member.id)} is ${paintState('alive')}: ${runner} runs the validator of its machine from now on`;
    }
    const before = previous === 'left' ? 'had left' : `was ${previous}`;
    const was = previous === undefined || previous === member.state ? '' : paint.dim(` (${before})`);
    const verb = member.state === 'left' ? 'has' : 'is';
    return `member ${nameOf(member.id)} in zone ${member.zone} ${verb} ${paintState(member.state)}${was}`;
  }
  if (event.type === 'breaker') {
    const { id, agent, state, previous, reason } = event;
    return `breaker ${paint.bold(id)} for ${agent} is ${paintState(state)} (was ${previous}): ${reason}`;
  }
  if (event.type === 'alert') return describeAlert(event);
  if (event.type === 'definitionConflict') {
    return `variable ${paint.bold(event.variable)} ${paint.yellow('in conflict')}: ${event.message}`;
  }
  const { record } = event;
  const agent = `agent  ${paint.bold(record.id)} on ${nameOf(record.node)}`;
  if (event.type === 'down') return `${agent} is ${paint.red('gone')}: ${event.reason}`;
  const can = [
    ...(record.capabilities.length > 0 ? [`can ${record.capabilities.join(', ')}`] : []),
    record.health,
  ].join('; ');
  return event.type === 'up' ? `${agent} is ${paint.green('up')}: ${can}` : `${agent} changed: ${can}`;
}

function describeAlert(alert: MeshEvents['alert']): string {
  const { monitor, level, previous, metric, aggregation, value, threshold } = alert;
  const found = value === undefined ? 'no measurements' : `${aggregation} of ${metric} is ${value}`;
  const over = threshold === undefined ? '' : `, threshold ${threshold}`;
  return `alert  ${paint.bold(monitor)} is ${paintState(level)} (was ${previous}): ${found}${over}`;
}
