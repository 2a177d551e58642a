/**
 * Notifies the agents that a variable affects. It watches the matching agents, and keeps an `NoticeSender` for each.
 *
 * Every node that defines the variable has an audience, which receives each change. One node notifies each agent.
 */

import { keepNewest } from '../../../base/collections/maps.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { duration } from '../../../base/reporting/figures.ts';
import type { AgentId } from '../../../base/value.ts';
import type { Criteria } from '../../../crdt/registry/criteria.ts';
import type { AgentRecord } from '../../../crdt/registry/record.ts';
import { maxMethodBytes } from '../../messaging/limits.ts';
import type { Registry, RegistryEvent } from '../../registry/registry.ts';
import { ownerOf } from '../../sharing/owner.ts';
import { type AffectedAgents, areIds, hasMethod } from '../variable-options.ts';
import type { VariableWrite } from '../variables.ts';
import type { ValueChange } from './notice-queue.ts';
import { NoticeSender, type SenderTools } from './notice-sender.ts';

export interface AffectedNotifierTools extends SenderTools {
  readonly self: NodeId;
  readonly registry: Pick<Registry<unknown>, 'query' | 'watch'>;
}

export interface AffectedNotifierOptions {
  /** The name of the variable. */
  readonly name: string;
  readonly affects: AffectedAgents;
  /** Returns the live nodes that currently have the definition, possibly including this one. */
  readonly definers: () => readonly NodeId[];
  /** Returns the value to send to a new agent, or to one taken over from another node. Undefined if never set. */
  readonly present: () => ValueChange | undefined;
}

export type Acknowledgements = Pick<VariableWrite<unknown>, 'acknowledged' | 'unacknowledged'>;

/** The maximum number of departed agents for which the last notice is kept, in case they return. */
const maxRemembered = 1_000;

const cancelled = 'the wait was cancelled';
const stopped = 'this node has stopped, or disposed of the variable';

interface Listener {
  readonly node: NodeId;
  readonly claimedAt: number;
  readonly sender: NoticeSender;
}

/** The delay before a failed registry watch is restarted, in milliseconds. */
const againMs = 1_000;

export class AffectedNotifier {
  readonly #tools: AffectedNotifierTools;
  readonly #options: AffectedNotifierOptions;
  readonly #affected: Affected;
  readonly #agents = new Map<AgentId, Listener>();
  /** The last notice sent to each departed agent. It may still arrive, and be stale when the agent returns. */
  readonly #remembered = new Map<AgentId, ValueChange>();
  readonly #over = new AbortController();

  /** Sends the current value to the matching agents, and starts watching for more. Throws `INVALID_CRITERIA`. */
  constructor(tools: AffectedNotifierTools, options: AffectedNotifierOptions) {
    this.#tools = tools;
    this.#options = options;
    this.#affected = affectedAgents(options.affects);
    this.#begin();
  }

  #begin(): void {
    const events = this.#tools.registry.watch(this.#affected.criteria, { signal: this.#over.signal });
    this.#addAll();
    void this.#follow(events);
  }

  /** Sends a change to the agents assigned to this node: in the background, in order, at least once. Never throws. */
  notify(news: ValueChange): void {
    for (const { sender } of this.#agents.values()) if (sender.mine) sender.send(news);
  }

  /**
   * Notifies all matching agents, including those assigned to other nodes. Resolves with the acknowledgements when all
   * agents have replied, the timeout expires, or `signal` aborts. Never rejects.
   * An agent that starts matching later is notified in the background and is not listed.
   * An agent that is named by id but not registered is listed as unacknowledged.
   */
  notifyAndWait(
    news: ValueChange,
    { signal, timeoutMs }: { readonly signal?: AbortSignal | undefined; readonly timeoutMs: number },
  ): Promise<Acknowledgements> {
    this.#addAll();
    const acknowledged: AgentId[] = [];
    const unacknowledged = new Map<AgentId, string>();
    for (const id of this.#affected.ids) {
      if (!this.#agents.has(id)) unacknowledged.set(id, 'no agent has this id');
    }
    const open = new Map<AgentId, () => void>();
    const settled = new AbortController();
    return new Promise((resolve) => {
      const end = (why: string): void => {
        if (settled.signal.aborted) return;
        settled.abort();
        timer.cancel();
        for (const [agent, cancel] of open) {
          const trouble = this.#agents.get(agent)?.sender.trouble;
          unacknowledged.set(agent, trouble === undefined ? why : `${why}; ${trouble}`);
          cancel();
        }
        const failures = [...unacknowledged].map(([agent, reason]) => ({ agent, reason }));
        resolve({ acknowledged: acknowledged.sort(), unacknowledged: failures.sort(byAgent) });
      };
      const timer = this.#tools.clock.after(timeoutMs, () => end(`no answer within ${duration(timeoutMs)}`));
      signal?.addEventListener('abort', () => end(cancelled), { signal: settled.signal });
      this.#over.signal.addEventListener('abort', () => end(stopped), { signal: settled.signal });
      const agents = signal?.aborted === true || this.#over.signal.aborted ? [] : [...this.#agents];
      const pending = new Set(agents.map(([agent]) => agent));
      for (const [agent, { sender }] of agents) {
        const cancel = sender.wait(news, (reason) => {
          pending.delete(agent);
          open.delete(agent);
          if (reason === undefined) acknowledged.push(agent);
          else unacknowledged.set(agent, reason);
          if (pending.size === 0) end('');
        });
        if (pending.has(agent)) open.set(agent, cancel);
      }
      if (signal?.aborted === true) for (const agent of this.#agents.keys()) unacknowledged.set(agent, cancelled);
      if (pending.size === 0) end('');
    });
  }

  /** Reassigns the agents after the result of `definers` has changed. */
  definersChanged(): void {
    const definers = this.#options.definers();
    for (const [id, agent] of this.#agents) this.#assign(id, agent, definers, 'another');
  }

  /** Returns the number of matching agents (`affected`), and of this node's unacknowledged notices (`untold`). */
  status(): { readonly affected: number; readonly untold: number } {
    let untold = 0;
    for (const { sender } of this.#agents.values()) untold += sender.waiting;
    return { affected: this.#agents.size, untold };
  }

  /** Stops notifying, and drops all pending notices. */
  stop(): void {
    this.#over.abort();
    for (const { sender } of this.#agents.values()) sender.stop(stopped);
    this.#agents.clear();
    this.#remembered.clear();
  }

  async #follow(events: AsyncIterable<RegistryEvent<unknown>>): Promise<void> {
    try {
      for await (const event of events) {
        if (event.type === 'down') this.#remove(event.record, event.reason);
        else this.#add(event.record, this.#options.definers());
      }
    } catch (error) {
      if (this.#over.signal.aborted) return;
      this.#tools.onError(error, `agents that variable '${this.#options.name}' affects`);
      this.#tools.clock.after(againMs, () => this.#beginAgain());
    }
  }

  #beginAgain(): void {
    if (this.#over.signal.aborted) return;
    const there = new Set(this.#tools.registry.query(this.#affected.criteria).map(({ id }) => id));
    for (const [id, known] of this.#agents) if (!there.has(id)) this.#end(id, known, 'it is gone');
    this.#begin();
  }

  /** Adds all agents that match now, including those that the watch has not reported yet. */
  #addAll(): void {
    if (this.#over.signal.aborted) return;
    try {
      const definers = this.#options.definers();
      for (const record of this.#tools.registry.query(this.#affected.criteria)) this.#add(record, definers);
    } catch (error) {
      // A stopping mesh rejects queries. The agents known so far are still notified.
      if (!(error instanceof QuorateError && error.code === 'STOPPED')) throw error;
    }
  }

  #add(record: AgentRecord<unknown>, definers: readonly NodeId[]): void {
    const { id, node, claimedAt } = record;
    const known = this.#agents.get(id);
    if (known?.node === node && known.claimedAt === claimedAt) return;
    if (known !== undefined) this.#end(id, known, 'it was registered again');
    const { name, present } = this.#options;
    const target = { variable: name, agent: id, method: this.#affected.method, present };
    const agent: Listener = { node, claimedAt, sender: new NoticeSender(this.#tools, target) };
    this.#agents.set(id, agent);
    this.#assign(id, agent, definers, 'nobody');
    const sent = this.#remembered.get(id);
    this.#remembered.delete(id);
    if (sent !== undefined) agent.sender.remember(sent);
  }

  #remove({ id, node, claimedAt }: AgentRecord<unknown>, reason: string): void {
    const known = this.#agents.get(id);
    // Ignore the event if the agent has registered again since.
    if (known === undefined || known.node !== node || known.claimedAt !== claimedAt) return;
    this.#end(id, known, `it is gone (${reason})`);
  }

  #end(id: AgentId, { sender }: Listener, reason: string): void {
    this.#agents.delete(id);
    const { sent } = sender;
    if (sent !== undefined) keepNewest(this.#remembered, id, sent, maxRemembered);
    sender.stop(reason);
  }

  #assign(id: AgentId, agent: Listener, definers: readonly NodeId[], before: 'another' | 'nobody'): void {
    const mine = notifyingNodeOf(id, agent.node, definers) === this.#tools.self;
    if (mine === agent.sender.mine) return;
    if (mine) agent.sender.takeOver(before);
    else agent.sender.release();
  }
}

const byAgent = (a: { readonly agent: AgentId }, b: { readonly agent: AgentId }): number =>
  a.agent < b.agent ? -1 : 1;

export const defaultMethod = 'variableChanged';

export interface Affected {
  readonly criteria: Criteria;
  readonly ids: readonly AgentId[];
  readonly method: string;
}

/**
 * Normalizes the three forms of `affects`: a list of ids (possibly empty), an object with `agents` and an optional
 * method, or criteria, which the registry validates. Throws `INVALID_ARGUMENT`.
 */
export function affectedAgents(affects: AffectedAgents): Affected {
  const { agents, method = defaultMethod } = hasMethod(affects) ? affects : { agents: affects };
  if (typeof method !== 'string' || method === '' || Buffer.byteLength(method) > maxMethodBytes) {
    throw new QuorateError(
      'INVALID_ARGUMENT',
      `The method that affected agents are called with must have 1 to ${maxMethodBytes} bytes.`,
      { method },
    );
  }
  return { ...asked(agents), method };
}

function asked(agents: readonly string[] | Criteria): Pick<Affected, 'criteria' | 'ids'> {
  if (!areIds(agents)) return { criteria: agents as Criteria, ids: [] };
  const ids = [...new Set(agents)];
  return { criteria: { id: ids }, ids };
}

/**
 * Returns the node that notifies an agent: the agent's own node if it defines the variable, which avoids the network,
 * and otherwise the agent's owner among the definers. While views of the definers differ, two nodes may notify the
 * agent. The one that remains responsible then notifies it again.
 */
export function notifyingNodeOf(agent: AgentId, home: NodeId, definers: readonly NodeId[]): NodeId | undefined {
  return definers.includes(home) ? home : ownerOf(agent, definers);
}
