/**
 * Turns stored agents into lines, and wakes none.
 *
 * One query gives an agent's state with the length and the revision of each list. Later reads name that revision and
 * stop at that length, so they belong to the same moment while the agent goes on. If it replaces items, it is read anew.
 */

import { itemsOf, type ListPart } from '../../../agents/shared/lists/reading.ts';
import { sizeOf } from '../../../agents/shared/states/commands.ts';
import { loadState } from '../../../agents/shared/states/reading.ts';
import { readVersioned } from '../../../agents/shared/states/stored-form.ts';
import { ignorePromise, ignoring } from '../../../base/catching.ts';
import { QuorateError } from '../../../base/errors.ts';
import { stampToMs } from '../../../base/runtime/hlc.ts';
import type { Value } from '../../../base/value.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { type CommandClient, isReleased, parseReply, unwrap } from '../../../protocols/store/store.ts';
import type { Call } from '../../../work/schedules/calls.ts';
import type { ExportedAlarm, ExportLine, LineOf } from '../format/lines.ts';
import { agentsPage, alarmsPage, maxAgents, type StoredAgent, type StoredAlarm } from '../validator/export-queries.ts';
import { inPortions, withoutUndefined } from './portions.ts';
import { missing, omitted } from './source.ts';

type StoredList = StoredAgent['lists'][number];
/** Completes the line of an agent, or resolves with undefined to leave the agent out. */
type Finish = (line: LineOf<'agent'>) => Promise<LineOf<'agent'> | undefined>;

/** The line of an agent has up to this many encoded bytes of its lists. */
const maxListBytes = 1 << 20;
const maxReadings = 10;

/** Yields the lines of one agent, without its documents. There are none if it does not exist. */
export async function* linesOfAgent(
  client: CommandClient,
  id: string,
  options: OrderingOptions = {},
): AsyncGenerator<ExportLine, void> {
  const reader = new AgentReader(client, { options, withLists: true, finish: async (line) => line });
  for await (const agents of reader.stored([id])) yield* reader.lines(agents);
}

interface Reading {
  readonly options: OrderingOptions;
  readonly withLists: boolean;
  readonly finish: Finish;
}

export class AgentReader {
  readonly #client: CommandClient;
  readonly #options: OrderingOptions;
  readonly #withLists: boolean;
  readonly #finish: Finish;

  constructor(client: CommandClient, { options, withLists, finish }: Reading) {
    this.#client = client;
    this.#options = options;
    this.#withLists = withLists;
    this.#finish = finish;
  }

  /** Yields those of the agents that exist, in pages. */
  async *stored(ids: readonly string[]): AsyncGenerator<StoredAgent[], void> {
    for (let done = 0; done < ids.length; ) {
      const query = { kind: 'exports.agents', ids: ids.slice(done, done + maxAgents) };
      const { items } = parseReply(agentsPage, unwrap(await this.#client.query(query, this.#options)));
      done += items.length;
      yield items.filter((agent) => agent !== undefined);
    }
  }

  async *lines(agents: readonly StoredAgent[]): AsyncGenerator<ExportLine, void> {
    const bytesOf = ({ save, lists }: StoredAgent): number => sizeOf(save) + (lists.length > 0 ? maxListBytes : 0);
    for (const portion of inPortions(agents, bytesOf)) {
      const loading = portion.map((agent) => this.#lineOf(agent));
      // Each failure is met when its agent's turn comes.
      for (const line of loading) ignorePromise(line);
      for (const agent of portion) yield* this.#whole(agent, loading.shift());
    }
  }

  /** A line that is followed by another of the same agent, before all its items have come, counts for nothing. */
  async *#whole(first: StoredAgent, loading: ReturnType<Finish> | undefined): AsyncGenerator<ExportLine, void> {
    const { id } = first;
    let agent: StoredAgent | undefined = first;
    for (let readings = 0; readings < maxReadings && agent !== undefined; readings++) {
      try {
        const line = await (readings === 0 ? loading : this.#lineOf(agent));
        if (line === undefined) return;
        yield line;
        for (const list of agent.lists.filter((_, at) => 'length' in (line.lists?.[at] ?? {})))
          for await (const { from, items } of this.#partsOf(id, list))
            yield { type: 'items', id, list: list.name, from, items };
        return;
      } catch (error) {
        ignoring(isReleased)(error);
      }
      [agent] = (await Array.fromAsync(this.stored([id]))).flat();
    }
    yield agent === undefined
      ? omitted(`the agent '${id}', which was deleted while it was read`)
      : missing(
          `the agent '${id}', which changed during each of ${maxReadings} readings. Pause it, and export it again`,
        );
  }

  async #lineOf(agent: StoredAgent): ReturnType<Finish> {
    const { id, save, subject, input, revision } = agent;
    const { version, state, removed } = readVersioned((await loadState(this.#client, id, save, this.#options)).state);
    const line = withoutUndefined<LineOf<'agent'>>({
      type: 'agent',
      id,
      kind: save.kind,
      subject,
      savedAt: save.state && new Date(stampToMs(save.savedAt)),
      stateVersion: save.state && version,
      state,
      removed: removed as string[][] | undefined,
      input: input && (await this.#client.loadValue<Value>(input, this.#options)),
      lists: this.#withLists ? await this.#listsOf(agent) : undefined,
      alarms: await this.#alarmsOf(agent),
      revision,
    });
    return this.#finish(line);
  }

  async #listsOf({ id, lists }: StoredAgent): Promise<LineOf<'agent'>['lists']> {
    const found: LineOf<'agent'>['lists'] = [];
    let room = maxListBytes;
    for (const list of lists) {
      const parts: Value[][] = [];
      let left = room;
      for await (const { items, bytes } of this.#partsOf(id, list)) {
        left -= bytes;
        if (left < 0) break;
        parts.push(items);
      }
      found.push(left < 0 ? { name: list.name, length: list.length } : { name: list.name, items: parts.flat() });
      if (left >= 0) room = left;
    }
    return found;
  }

  /** Throws an error that `isReleased` if the agent has replaced items of the list. */
  async *#partsOf(
    id: string,
    { name: list, length: end, revision, segments }: StoredList,
  ): AsyncGenerator<ListPart, void> {
    let count = 0;
    for await (const part of itemsOf(
      this.#client,
      { kind: 'exports.items', id, list, revision, end },
      this.#options,
      segments,
    )) {
      count += part.items.length;
      yield part;
    }
    if (count < end)
      throw new QuorateError('NOT_FOUND', `The list '${list}' has changed.`, { reason: 'value-released' });
  }

  async #alarmsOf({ id, alarms }: StoredAgent): Promise<ExportedAlarm[]> {
    const all = [...alarms.items];
    for (let page = alarms; page.hasMore; ) {
      const query = { kind: 'exports.alarms', id, after: all.at(-1)?.name ?? '' };
      page = parseReply(alarmsPage, unwrap(await this.#client.query(query, this.#options)));
      all.push(...page.items);
    }
    return Promise.all(all.map((alarm) => this.#alarmOf(alarm)));
  }

  async #alarmOf({ name, timing, call, isPaused, subject }: StoredAlarm): Promise<ExportedAlarm> {
    const { method, message, timeoutMs, lastThrow } = await this.#client.loadValue<Call>(call, this.#options);
    return withoutUndefined({
      name,
      ...timing,
      at: timing.at === undefined ? undefined : new Date(timing.at),
      method,
      input: message as Value,
      timeoutMs,
      attempts: lastThrow,
      isPaused: isPaused || undefined,
      subject,
    });
  }
}
