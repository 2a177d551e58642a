/**
 * Durable streams: logs that the validators keep, and that any node reads from an offset, live.
 *
 * A stream is one of two things, depending on how it is first written. With `open` or `pipeFrom` it has one writer at a
 * time, and an end. With `append` it is a topic: it has any number of writers, and no end.
 */
import type { Viewer } from '../../base/access/access.ts';
import type { Thrown } from '../../base/thrown.ts';
import type { ForSubject, OrderingOptions } from '../../protocols/store/options.ts';
import type { AcrossHomes } from '../homes/listing-options.ts';

/** Applied whenever a handle opens the stream or appends to it. An option that is left out stays as it is. */
export interface StreamRetention {
  /**
   * How long a topic keeps each item, or how long another stream is kept after its end. May be `Infinity`. Default: 7
   * days for a topic, and 24 hours otherwise. A default ends early when the storage is short; a chosen time never does.
   *
   * @remarks
   * The storage is short when it is three quarters full. Items always stay for the first minute. An empty topic and
   * its readers' positions stay until you delete it. A topic's default keeps what a named reader or a subscribed agent
   * has not read, even then, and health names that reader.
   */
  readonly keepMs?: number | undefined;
  /** Removes the oldest items while the others have at least this many bytes. Default `Infinity`. */
  readonly keepBytes?: number | undefined;
}

interface StreamPosition {
  /** Pass it as `after` to continue behind this entry. Opaque text that needs no escaping in a URL or a header. */
  readonly offset: string;
  /** When it was stored, in milliseconds since 1970. */
  readonly at: number;
}

export interface StreamItem<T = unknown> extends StreamPosition {
  readonly type: 'item';
  readonly value: T;
}

export interface StreamNotice extends StreamPosition {
  /**
   * - `restart`: a writer began again. Discard the items before this.
   * - `interrupted`: the writer is gone, and did not end the stream. A `restart` follows, or else the stream fails.
   */
  readonly type: 'restart' | 'interrupted';
  readonly value?: undefined;
}

export type StreamEntry<T = unknown> = StreamItem<T> | StreamNotice;

/** To serve server-sent events, send each entry's `offset` as its `id`, and pass `Last-Event-ID` as `after`. */
export interface ReadStreamOptions extends Viewer {
  /** Continues behind the entry with this offset. It takes precedence over `from` and over a stored position. */
  readonly after?: string | undefined;
  /**
   * Where to begin without an offset. `start` (default) is behind the last restart, `oldest` includes the attempts that
   * were abandoned, and `now` skips all that is stored.
   */
  readonly from?: 'start' | 'oldest' | 'now' | undefined;
  /**
   * Stores the position under this name, and continues there. An entry counts as read when the loop asks for the next,
   * so each is read at least once. One loop in the mesh reads under a name at a time; the others wait.
   *
   * @remarks
   * An entry at which you `break` or throw comes again, so use `signal` to stop cleanly. The position is stored every
   * 100 ms, and when the loop ends. If the reader's process dies, the next reader takes over after 10 s.
   */
  readonly as?: string | undefined;
  /** With false, the loop ends behind what was stored when it began. Default true. */
  readonly live?: boolean | undefined;
  /** The longest wait for an entry. Then the loop throws `TIMED_OUT`. Default: no limit. */
  readonly timeoutMs?: number | undefined;
  /** Ends the loop, without an error. */
  readonly signal?: AbortSignal | undefined;
}

export interface OpenStreamOptions {
  /** The fencing token of a step or task. Rejects with `STALE_TOKEN` if the stream was opened with a higher one. */
  readonly token?: number | undefined;
  /**
   * How long an interrupted stream waits for another writer before it fails. Without it, a stream that a run, task or
   * alarm has opened waits while that may write again, and fails with it. Any other waits for 60,000.
   *
   * @remarks
   * With this option the stream belongs to no run, task or alarm. Use it for a stream that several runs write.
   */
  readonly graceMs?: number | undefined;
  /** Interrupts the stream. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * Disposing of a writer that has not ended its stream interrupts it, so that a half answer never looks whole.
 *
 * @remarks
 * A writer waits 30 s for validators that are down. Its stream is interrupted when its process exits, or after 30 s if
 * the process is only silent.
 */
export interface StreamWriter<T = unknown> extends AsyncDisposable {
  /** Aborts when the writer is found to be fenced, or cannot store an item. Pass it to the source of the items. */
  readonly signal: AbortSignal;
  /**
   * Resolves when the item is stored. It need not be awaited: if an item cannot be stored, no later one is, and the next
   * `write` or `end` reports why. Throws at once, and takes nothing, if the writer has failed (`GRANT_LOST`,
   * `NO_QUORUM` …), if too much is waiting (`LIMIT_EXCEEDED`), or for `UNSUPPORTED_VALUE` and `PAYLOAD_TOO_LARGE`.
   */
  write(value: T): Promise<void>;
  /** Ends the stream. Resolves when all items and the end are stored. */
  end(): Promise<void>;
  /** Ends the stream with an error. Its readers throw `HANDLER_FAILED`, with that error as the `cause`. */
  fail(error: unknown): Promise<void>;
}

/** The stored position of `read({ as })`. */
export interface StreamReaderInfo {
  readonly name: string;
  readonly offset: string;
  /** How many entries it has not read. */
  readonly lag: number;
  /** How many of those retention has removed. Unless this is 0, its loop throws `OUT_OF_RANGE`. */
  readonly missed: number;
  /** When the position was stored. */
  readonly at: number;
}

export interface StreamStatus {
  readonly name: string;
  readonly state: 'topic' | 'open' | 'interrupted' | 'ended' | 'failed';
  /** How many items are kept, those of abandoned attempts included. */
  readonly items: number;
  /** Their encoded size. */
  readonly bytes: number;
  /** How often a writer began again. */
  readonly restarts: number;
  /** As `after`, it reads all that is kept. */
  readonly firstOffset: string;
  /** As `after`, it reads what comes next. */
  readonly lastOffset: string;
  readonly createdAt: number;
  readonly changedAt: number;
  /** Undefined if the default applies. */
  readonly keepMs: number | undefined;
  readonly keepBytes: number | undefined;
  /** Why it failed or was interrupted, if the writer said so. */
  readonly error: Thrown | undefined;
}

export interface StreamInfo extends StreamStatus {
  readonly readers: readonly StreamReaderInfo[];
}

/** A handle. The stream exists from its first `open` or `append`. Items are values of up to 64 MiB; `T` is not checked. */
export interface Stream<T = unknown> {
  /** Its name in `mesh.streams`. */
  readonly name: string;
  /**
   * Becomes the writer. An earlier writer is fenced, and readers get a `restart`, even if the stream had ended. Rejects
   * with `STALE_TOKEN`, with `CONFLICT` for a topic, and with `LIMIT_EXCEEDED` if the storage is full.
   *
   * @remarks
   * A stream belongs to the work that opened it: the run of a workflow or action, the handler of an alarm, or
   * the task whose `token` it was given. It waits only for work of its own home. In a browser, a step must open it before its first `await` for that.
   *
   * An interrupted stream waits for as long as its work is paused, stuck, or waiting for a retry or a host. It fails
   * within 10 s if the work fails for good or is cancelled. If the work is done or deleted, or has gone past the step,
   * the stream waits about a minute for another writer, and then fails. It also waits that minute after a failure if
   * it was opened with `token`, except in an action, so that a fallback can write it again.
   *
   * Always end a writer. If its work ends first, the outcome depends on where it was opened. *Unused* means that no
   * `pipeFrom` is running, and nothing writes within 30 s.
   * - In an action, the stream fails, unless the method has returned and a `pipeFrom` continues.
   * - In a workflow with `token`, it fails a minute after the run. If the run has returned, it fails if unused.
   * - In a workflow without `token`, it fails only if the run failed or was cancelled, and it is unused.
   * - In a task, or in an agent's handler that throws, it is interrupted if unused.
   *
   * @example
   * await using writer = await answer.open();
   * for await (const token of model) writer.write(token);
   * await writer.end();
   */
  open(options?: OpenStreamOptions): Promise<StreamWriter<T>>;
  /**
   * Opens the stream, writes all of `source`, and ends it. If `source` throws, this rejects with its error and the stream
   * fails. With a `token`, or in a step or alarm that is tried again, it is only interrupted, so that readers wait.
   * A `NonRetryableError` always fails it. The source is slowed down to the speed at which items are stored.
   */
  pipeFrom(source: AsyncIterable<T> | Iterable<T>, options?: OpenStreamOptions): Promise<void>;
  /**
   * Adds an item to a topic, and resolves with its offset. The items of one handle keep their order without being
   * awaited. Rejects with `CONFLICT` if the stream was opened, and with `LIMIT_EXCEEDED`.
   * Each item is stored once. If one fails, so do those that wait behind it.
   */
  append(value: T): Promise<string>;
  /** The items of different subjects may overtake each other. In an agent's own topic, a call's subject is the default. */
  append(value: T, options: AppendOptions | undefined): Promise<string>;
  /**
   * Yields what is stored, and then what is written, until the stream ends. It waits for a stream that does not exist
   * yet, and for validators that are down. Throws `HANDLER_FAILED` if the stream failed, `TIMED_OUT` if it was
   * interrupted and not reopened, `NOT_FOUND` if it was deleted, and `OUT_OF_RANGE` if retention removed unread items
   * or a restore has lost the entry of the offset.
   *
   * @remarks
   * A slow reader buffers a few hundred KiB, and never slows the writer. When the mesh stops, a live loop over a topic
   * or with `as` ends, and others throw `STOPPED`.
   *
   * The `reason` of `TIMED_OUT` is `abandoned`, or `silent` after `timeoutMs`. That of `OUT_OF_RANGE` is `removed` for
   * retention: continue with `after: error.data.firstOffset`.
   *
   * After a restore, the offset of a lost entry gives the reason `ahead` or `restored`, even if the stream has grown
   * past it again. Read from an earlier offset. Positions stored with `as` go back with their stream. A writer that has
   * lost items gets `GRANT_LOST`, and its stream is interrupted.
   *
   * @example
   * for await (const entry of answer.read({ after: lastOffset })) {
   *   if (entry.type === 'restart') text = '';
   *   if (entry.type === 'item') text += entry.value;
   * }
   */
  read(options?: ReadStreamOptions): AsyncIterable<StreamEntry<T>>;
  /**
   * Like `read`, without the notices: for topics, and for readers that cannot take an item back. Throws `CONFLICT` if a
   * writer begins again after items were read.
   *
   * @example
   * for await (const { value } of orders.items({ as: 'billing' })) await bill(value);
   */
  items(options?: ReadStreamOptions): AsyncIterable<StreamItem<T>>;
  /** Resolves with undefined if the stream does not exist. */
  info(options?: OrderingOptions & Viewer): Promise<StreamInfo | undefined>;
  /** Forgets a stored position. Resolves with false if there was none. */
  deleteReader(name: string, options?: OrderingOptions): Promise<boolean>;
  /** Deletes the stream and its positions. Resolves with false if it did not exist. */
  delete(options?: OrderingOptions): Promise<boolean>;
}

export interface SubscribeOptions {
  /**
   * `now`, the default, begins with the first item that is appended after the action's end. A topic in another home
   * begins a second earlier, because clocks differ. `start` begins with the oldest item that is kept.
   */
  readonly from?: 'now' | 'start' | undefined;
}

/** An agent's subscription, as the home of its topic knows it. */
export interface TopicSubscription {
  readonly topic: string;
  readonly agent: string;
  readonly action: string;
  /** How many items the agent has not finished. It reports that after at most 32 items. */
  readonly lag: number;
  /** Retention has removed at least this many items before the agent got them. */
  readonly missed: number;
}

export interface ListStreamsOptions extends OrderingOptions, AcrossHomes, Viewer {
  /** Only names that start with this. */
  readonly prefix?: string | undefined;
  /** Starts behind this name. */
  readonly after?: string | undefined;
}

/**
 * The durable streams of the whole mesh. A name has 1 to 400 characters.
 *
 * @remarks
 * A stream below the id of an agent is in that agent's home. A hybrid node needs its link for those of others. When the storage is full, `open` and `append` are refused, but open writers
 * can finish. `coordination.storage()` groups streams by the part of their names before the first slash.
 */
export interface Streams {
  /** Returns a handle, without asking the validators. Throws `INVALID_ARGUMENT`. */
  get<T = unknown>(name: string, retention?: StreamRetention): Stream<T>;
  /** Yields the streams by name. It reads a page at a time. */
  list(options?: ListStreamsOptions): AsyncIterable<StreamStatus>;
  /** Yields the subscriptions of agents, by the name of their topic. That topic need not exist. */
  subscriptions(options?: Omit<ListStreamsOptions, 'after'>): AsyncIterable<TopicSubscription>;
  /**
   * Deletes the streams whose names start with `prefix`, which must not be empty. Resolves with their number. If a home
   * does not answer, it deletes those of the others, and rejects with `NO_QUORUM` and `data.absent`.
   */
  deleteAll(prefix: string, options?: OrderingOptions): Promise<number>;
}

/** The streams of one agent. They are deleted with it, and their writers are interrupted when this instance ends. */
export interface AgentStreams {
  /** Returns the stream `<agent id>/<name>` of `mesh.streams`. `name` has no slash. */
  get<T = unknown>(name: string, retention?: StreamRetention): Stream<T>;
  /** Yields this agent's streams, with their full names. `prefix` and `after` leave out the agent's id. */
  list(options?: ListStreamsOptions): AsyncIterable<StreamStatus>;
}

export interface AppendOptions extends ForSubject {
  /** The item belongs to work that was accepted, so no limit of the subject refuses it. @internal */
  readonly hasBegun?: boolean | undefined;
  /** All clients of the agent may read the item, whichever call appends it. @internal */
  readonly isForAll?: boolean | undefined;
}
