/**
 * Keeps what the validators know of a kind in step with its code: its description, and the listings of the agents that
 * other code has saved (`states/listing-rows.ts`). It reads their stored states, and wakes none.
 *
 * Of the hosts of a kind in a home, the one that has defined it last does this. So a deploy and a rollback both take
 * effect with their first host.
 */

import { ignoring, isOneOf } from '../../../base/catching.ts';
import type { Timer } from '../../../base/runtime/clock.ts';
import type { Runtime } from '../../../base/runtime/runtime.ts';
import type { AgentId } from '../../../base/value.ts';
import type { SharedEntries } from '../../../protocols/sharing/shared-entries.ts';
import {
  type CommandClient,
  type Following,
  isReleased,
  parseReply,
  type Sent,
  unwrap,
} from '../../../protocols/store/store.ts';
import { kindKey } from '../../shared/hosts/entries.ts';
import { indexerAmong, type KindHosts } from '../../shared/hosts/kind-hosts.ts';
import { encodeDescription } from '../../shared/kinds/metadata.ts';
import type { AgentRecords } from '../../shared/states/agent-records.ts';
import { backlogIds, backlogSchema, maxRelisted, staleTopic } from '../../shared/states/commands.ts';
import { isNewerState, openState } from '../../shared/states/stored-form.ts';
import type { Definition } from '../definition/definition.ts';
import type { KindJob } from '../plugins.ts';

export interface IndexerParts extends Pick<Runtime, 'clock' | 'onError'> {
  /** The name of the home whose validators `client` asks. */
  readonly home: string;
  readonly client: CommandClient;
  readonly records: Pick<AgentRecords, 'peek'>;
  readonly entries: Pick<SharedEntries, 'self' | 'onKey'>;
  readonly hosts: KindHosts;
  readonly jobs: readonly KindJob[];
}

/** How long changes gather: of the hosts, and of agents that hosts with other code keep saving. Milliseconds. */
const gatherMs = 1_000;
/** The interval of polling, which makes up for lost events and for a group that has only now reached the format. */
const pollMs = 10_000;

export class Indexer {
  readonly #parts: IndexerParts;
  readonly #definition: Definition;
  readonly #description: Uint8Array;
  readonly #following: Following;
  readonly #unsubscribe: () => void;
  #gathering: Timer | undefined;
  /** Only the first failure of `metadata` is reported, because it may fail for a million agents. */
  #hasFailed = false;

  constructor(parts: IndexerParts, definition: Definition) {
    this.#parts = parts;
    this.#definition = definition;
    this.#description = encodeDescription(definition.metadata, definition);
    this.#following = parts.client.follow({
      topics: [staleTopic(definition.name)],
      everyMs: pollMs,
      read: (signal) => this.#catchUp(signal),
      onEvent: () => this.#gather(),
      onError: (error) => {
        if (!isOneOf(error, 'STOPPED')) this.#report(error);
      },
    });
    this.#unsubscribe = parts.entries.onKey(kindKey(definition.name), () => this.#gather());
  }

  stop(): void {
    this.#following.stop();
    this.#gathering?.cancel();
    this.#unsubscribe();
  }

  #gather(): void {
    this.#gathering ??= this.#parts.clock.after(gatherMs, () => {
      this.#gathering = undefined;
      this.#following.read();
    });
  }

  async #catchUp(signal: AbortSignal): Promise<void> {
    const { client, entries, hosts, home } = this.#parts;
    const { name: of, metadataSource } = this.#definition;
    const { edition } = metadataSource;
    const description = this.#description;
    const send = async (command: Sent): Promise<void> =>
      void unwrap(await client.repeat({ ...command, of, edition }, { signal }));
    for (let hasDescribed = false; indexerAmong(hosts.serving(of, home))?.node === entries.self;) {
      const backlog = unwrap(await client.query({ kind: 'states.backlog', of }, { signal }));
      const stored = parseReply(backlogSchema, backlog);
      const onDelete = hosts.serving(of, home).some((host) => host.onDelete);
      const isNews = onDelete !== stored.onDelete;
      if (isNews || stored.edition !== edition || !isSameBytes(stored.description, description)) {
        // Two hosts that both take themselves for the last must not overwrite each other without a pause.
        if (hasDescribed) return this.#gather();
        await send({ kind: 'states.describe', description, ...(isNews && { onDelete }) });
        hasDescribed = true;
        continue;
      }
      for (const job of this.#parts.jobs) job.onBacklog(backlog);
      const { ids, step } = stored;
      for (let at = 0; at < ids.length; at += maxRelisted) {
        const agents = await Promise.all(ids.slice(at, at + maxRelisted).map((id) => this.#listingOf(id, signal)));
        await send({ kind: 'states.relist', agents });
      }
      if (step !== undefined) await send({ kind: 'states.relist', agents: [], step });
      else if (ids.length < backlogIds) return ids.length === 0 ? undefined : this.#gather();
    }
  }

  /** Computes an agent's metadata from its stored state. If the result has none, the validators keep the old one. */
  async #listingOf(id: AgentId, signal: AbortSignal): Promise<readonly [AgentId, version: string, metadata?: string]> {
    const definition = this.#definition;
    const { version, load } = await this.#parts.records.peek(id, definition.name, { merge: definition.merge, signal });
    if (definition.metadataSource.edition === 0) return [id, version, ''];
    const found = await load().then((stored) => ({ stored }), ignoring(isReleased));
    // A later save has replaced the state.
    if (found === undefined) return [id, version];
    try {
      return [id, version, definition.metadataSource.of(openState(definition, found.stored).state, `agent '${id}'`)];
    } catch (error) {
      // Only newer code can read this state, and its listing is the best there is.
      if (isNewerState(error)) return [id, version];
      if (!this.#hasFailed) this.#report(error);
      this.#hasFailed = true;
      return [id, version, ''];
    }
  }

  #report(error: unknown): void {
    this.#parts.onError(error, `indexing the agents of kind ${this.#definition.name}`);
  }
}

const isSameBytes = (a: Uint8Array | undefined, b: Uint8Array): boolean =>
  a !== undefined && Buffer.compare(a, b) === 0;
