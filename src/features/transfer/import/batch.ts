/** Imports some lines on a node: decides what becomes of each, and waits for the agents that are at work. */
import { ignoring } from '../../../base/catching.ts';
import { isQuorateError, QuorateError } from '../../../base/errors.ts';
import { pause } from '../../../base/runtime/clock.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { isReleased, parseReply, type Store, unwrap } from '../../../protocols/store/store.ts';
import type { ImportOptions, ImportProblem, ImportReport } from '../api/import.ts';
import type { LineOf } from '../format/lines.ts';
import {
  type Content,
  type Place,
  type Present,
  placeOf,
  type Write,
  type Written,
  writtenSchema,
} from '../validator/import-commands.ts';
import { checkNames, compare, contentOf, type Loss } from './content.ts';
import { type Destination, look } from './destination.ts';
import { type DataLine, type Group, type Numbered, nameOf } from './grouping.ts';
import { failure, sumOf } from './report.ts';

export interface BatchOptions extends Pick<ImportOptions, 'dryRun' | 'force' | 'waitMs' | 'signal'> {
  /** Throws if the importer may not write this line. */
  admit(line: DataLine): void;
  /** Awaited before each write. */
  beforeWrite(name: string): Promise<void>;
  /** Awaited when an agent has been written. */
  afterAgent(id: string): Promise<void>;
}

type Obstacle = Pick<ImportProblem, 'reason' | 'message'>;
type Outcome = 'created' | 'replaced' | 'unchanged' | 'repeated' | 'erased' | Obstacle;

interface Decision {
  readonly outcome: Outcome;
  readonly loss?: Loss | undefined;
}

const defaultWaitMs = 5_000;
const lookAgainMs = 100;

const changed: Obstacle = {
  reason: 'changed',
  message: 'It has changed since this line was exported. Export it again, or replace it anyway with --force.',
};

const busyWith = (run: string | undefined): Obstacle => ({
  reason: 'busy',
  message:
    run === undefined
      ? 'The agent has not come to rest. Pause it, and import again.'
      : `The agent is in the middle of the action '${run}'. Let that end or cancel it, and import again.`,
});

const supervised: Obstacle = {
  reason: 'busy',
  message: "The mesh keeps this agent running. End it with 'quorate agents stop', import it, and start it again.",
};

function leftOut({ number, line }: Numbered<DataLine>): Partial<ImportReport> {
  const message =
    "It is named after a user who was erased since, and is left out. If it is not theirs, set its 'at' to now.";
  return { erased: 1, problems: [{ line: number, name: nameOf(line), reason: 'erased', message }] };
}

export class ImportBatch {
  readonly #destination: Destination;
  readonly #options: BatchOptions;
  readonly #wait: OrderingOptions;

  constructor(destination: Destination, options: BatchOptions) {
    this.#destination = destination;
    this.#options = options;
    this.#wait = { signal: options.signal };
  }

  /** Groups with the same name are imported in their order, and all others at once, so that they share commits. */
  async run(groups: readonly Group[]): Promise<ImportReport> {
    const results: Partial<ImportReport>[] = [];
    const inOrder = async (alike: readonly Group[]): Promise<void> => {
      for (const group of alike) for await (const result of this.#importGroup(group)) results.push(result);
    };
    await Promise.all(Array.from(Map.groupBy(groups, ({ first }) => nameOf(first.line)).values(), inOrder));
    return sumOf(results);
  }

  async *#importGroup({ first, items, documents }: Group): AsyncGenerator<Partial<ImportReport>, void> {
    const parts = items.map(({ line }) => line);
    const result = await this.#import(first, parts);
    yield result;
    if (result.failed) return;
    for (const { line, ...document } of documents) {
      // If the agent has gone on since this import, then its documents must not go back either.
      const revision = line.revision ?? (result.repeated ? '' : undefined);
      yield result.erased
        ? leftOut({ ...document, line })
        : this.#import({ ...document, line: { ...line, revision } }, []);
    }
  }

  async #import(given: Numbered<DataLine>, parts: readonly LineOf<'items'>[]): Promise<Partial<ImportReport>> {
    const { admit, afterAgent, dryRun, signal } = this.#options;
    const failed = (obstacle: Obstacle) => failure({ line: given.number, name: nameOf(given.line), ...obstacle });
    try {
      admit(given.line);
      checkNames(given.line);
      const line = await this.#destination.withoutErased(given.line, this.#wait);
      if (line === undefined) return leftOut(given);
      const store = await this.#destination.storeOf(line, dryRun ? 'find' : 'settle', this.#wait);
      const content = await contentOf(line, parts, store);
      const { outcome, loss } = await store.client.retry(() => this.#decide(line, content, store), this.#wait);
      if (typeof outcome !== 'string') return failed(outcome);
      if (outcome === 'erased') return leftOut(given);
      const isWritten = outcome === 'created' || outcome === 'replaced';
      if (isWritten && !dryRun && line.type === 'agent') await afterAgent(line.id);
      if (!isWritten) return { [outcome]: 1 };
      const losses = loss === undefined ? [] : [{ line: given.number, name: nameOf(line), ...loss }];
      return { [outcome]: 1, overdueAlarms: overdueIn(line, store.clock.wallNow()), withLosses: losses.length, losses };
    } catch (error) {
      signal?.throwIfAborted();
      if (!isQuorateError(error) || error.code === 'STOPPED') throw error;
      return failed({ reason: error.code === 'INVALID_ARGUMENT' ? 'invalid' : 'refused', message: error.message });
    }
  }

  /** It reads before it writes, so it can be repeated after a write whose outcome is unknown. */
  async #decide(line: DataLine, content: Content, store: Store): Promise<Decision> {
    const place = placeOf(content);
    if (place.owner !== undefined && this.#destination.isSupervised(place.owner)) return { outcome: supervised };
    const present = await look(store, place, this.#wait);
    const comparison = await compare(content, present.revision, store, this.#wait).catch(ignoring(isReleased));
    if (comparison?.isSame) return { outcome: 'unchanged' };
    return { outcome: await this.#replace(line, content, present, store), loss: comparison?.loss };
  }

  async #replace(line: DataLine, content: Content, present: Present, store: Store): Promise<Outcome> {
    const { dryRun, force, waitMs = defaultWaitMs, beforeWrite } = this.#options;
    const { revision, action, imported } = present;
    const place = placeOf(content);
    if (!force && content.type === 'agent' && content.digest === imported?.[1]) return 'repeated';
    const expected = force || line.type === 'sequence' ? undefined : line.revision;
    if (revision !== undefined && revision !== (expected ?? revision)) return changed;
    if (!force && revision === undefined && (await this.#destination.isOnlyOnNodes(line))) return changed;
    const until = store.clock.now() + waitMs;
    if (dryRun) {
      const open = action && (await this.#waitForAction(place, store, until));
      if (open !== undefined) return busyWith(open);
      return revision === undefined ? 'created' : 'replaced';
    }
    await beforeWrite(nameOf(line));
    const subject = 'subject' in line ? line.subject : undefined;
    const command: Write = { kind: 'imports.write', content, subject, at: Number(line.at ?? 0), revision: expected };
    return this.#write(command, store, until);
  }

  async #write(command: Write, store: Store, until: number): Promise<Outcome> {
    const place = placeOf(command.content);
    for (;;) {
      let written = await submit(command, store, this.#wait);
      if (written === 'awake') {
        await this.#destination.putToSleep(place.owner as string, this.#wait);
        written = await submit(command, store, this.#wait);
      }
      if (written === 'changed') return changed;
      if (written !== 'busy' && written !== 'awake') return written;
      await pause(store.clock, lookAgainMs, this.#options.signal);
      const action = await this.#waitForAction(place, store, until);
      if (store.clock.now() >= until) return busyWith(action);
    }
  }

  /** Resolves with the action that is still open at `until`, if any. It adds nothing to the validators' log. */
  async #waitForAction(place: Place, store: Store, until: number): Promise<string | undefined> {
    for (;;) {
      const { action } = await look(store, place, this.#wait);
      if (action === undefined || store.clock.now() >= until) return action;
      await pause(store.clock, lookAgainMs, this.#options.signal);
    }
  }
}

async function submit(command: Write, { client }: Store, options: OrderingOptions): Promise<Written> {
  const answer = await client.submit(command, { ...options, hasManyValues: true }).catch((cause: unknown) => {
    if (!isQuorateError(cause, 'PAYLOAD_TOO_LARGE') || command.content.type !== 'agent') throw cause;
    const message = `Its ${command.content.alarms.length} alarms and its lists do not fit into one command. Remove alarms from the line, and let an action set them.`;
    throw new QuorateError('PAYLOAD_TOO_LARGE', message, {}, { cause });
  });
  const written = unwrap(answer, {
    ALREADY_REGISTERED: ({ kind }) => `This id has an agent of the kind '${String(kind)}'. Delete that first.`,
  });
  return parseReply(writtenSchema, written);
}

function overdueIn(line: DataLine, now: number): number {
  const alarms = (line.type === 'agent' && line.alarms) || [];
  return alarms.filter(({ at, isPaused }) => at !== undefined && at.getTime() <= now && !isPaused).length;
}
