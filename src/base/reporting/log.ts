/**
 * Writes a node's messages to the application's logger. It adds the name of the part, and replaces node ids with
 * readable names. A repeated message is logged only once a minute, with a count.
 */

import { isOneOf } from '../catching.ts';
import { messageOf, stackOf } from '../errors.ts';
import { endOfId, isNodeId } from '../identity/node-id.ts';
import type { Clock, Timer } from '../runtime/clock.ts';
import { describeThrown, withCauses } from '../thrown.ts';
import { withReadableIds } from './run-names.ts';

/** Anything with these four methods, e.g. `console` or a pino logger. */
export interface Logger {
  debug(message: string, data?: Readonly<Record<string, unknown>>): void;
  info(message: string, data?: Readonly<Record<string, unknown>>): void;
  warn(message: string, data?: Readonly<Record<string, unknown>>): void;
  error(message: string, data?: Readonly<Record<string, unknown>>): void;
}

export const logLevels = ['debug', 'info', 'warn', 'error', 'silent'] as const;
/** The minimum severity to log. */
export type LogLevel = (typeof logLevels)[number];

/**
 * The parts of a node that have their own log level. `node` covers starting, stopping and anything that belongs to no
 * other part. Tasks and workflows belong to `coordination`.
 */
export const logParts = [
  'node',
  'network',
  'membership',
  'replication',
  'registry',
  'messaging',
  'coordination',
  'agents',
  'variables',
  'infrastructure',
  'documents',
] as const;
export type LogPart = (typeof logParts)[number];
/** One level for all parts, or a level per part. `rest` applies to the unlisted parts, and defaults to `warn`. */
export type LogLevels = LogLevel | { readonly [Part in LogPart | 'rest']?: LogLevel | undefined };

export interface LogOptions {
  readonly logger: Logger;
  readonly levels: LogLevels;
  readonly clock: Pick<Clock, 'after'>;
  readonly nameOf: (node: string) => string;
}

/** How long repeats of a message are counted instead of logged, in milliseconds. */
const quietMs = 60_000;
/** Maximum number of distinct messages that are tracked. */
const maxKnown = 256;

/** The room for the description of a logged error. */
const maxLoggedBytes = 4_096;

type Level = keyof Logger;

/** Receives what the application's code threw, which travels on without its stack. `what` begins a sentence. */
export type OnThrown = (thrown: unknown, what: string) => void;

export const isMistake = (thrown: unknown): boolean =>
  isOneOf(thrown, TypeError, ReferenceError, RangeError, SyntaxError);

export const loggedStack = (thrown: unknown): string | undefined => stackOf(thrown)?.slice(-maxLoggedBytes);

/** Logs stacks. Most errors are thrown on purpose, so only those that point to a mistake in the code are warnings. */
export const stacksTo =
  (logger: Logger): OnThrown =>
  (thrown, what) => {
    const level = isMistake(thrown) ? 'warn' : 'debug';
    logger[level](`${what} threw: ${messageOf(thrown).slice(0, maxLoggedBytes)}`, { stack: loggedStack(thrown) });
  };

export class Log {
  readonly #options: LogOptions;
  /** For each recent message: how often it was repeated, and the timer that logs this count. */
  readonly #known = new Map<string, { count: number; report(): void; readonly timer: Timer }>();

  constructor(options: LogOptions) {
    this.#options = options;
  }

  of(part: string): Logger {
    const { levels } = this.#options;
    const level = typeof levels === 'string' ? levels : (levels[part as LogPart] ?? levels.rest ?? 'warn');
    const least = logLevels.indexOf(level);
    const at =
      (level: Level): Logger[Level] =>
      (message, data) => {
        if (logLevels.indexOf(level) >= least) this.#write(part, level, withReadableIds(message), data);
      };
    return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') };
  }

  /** Returns a function that logs errors of background work, which has no caller to receive them. */
  errorsOf(part: string): (error: unknown, where: string) => void {
    const logger = this.of(part);
    return (error, where) => {
      const thrown = describeThrown(error, maxLoggedBytes);
      const { cause } = thrown;
      logger.error(withCauses(`${where}: ${messageOf(error)}`, thrown), {
        stack: stackOf(error),
        ...(cause && { cause }),
      });
    };
  }

  /** Logs the pending repeat counts and cancels their timers. */
  stop(): void {
    for (const { count, report, timer } of this.#known.values()) {
      timer.cancel();
      if (count > 0) report();
    }
    this.#known.clear();
  }

  #write(part: string, level: Level, message: string, data: Readonly<Record<string, unknown>> = {}): void {
    const readable = { part, ...(this.#named(data, 3) as object) };
    const key = `${level} ${message} ${Object.values(data).filter((value) => typeof value === 'string')}`;
    const known = this.#known.get(key);
    if (known !== undefined) {
      known.count += 1;
      return;
    }
    this.#options.logger[level](message, readable);
    const [oldest] = this.#known;
    if (this.#known.size >= maxKnown && oldest !== undefined) this.#flush(oldest[0]);
    this.#count(key, (count) => this.#options.logger[level](message, { ...readable, repeated: count }));
  }

  #count(key: string, report: (count: number) => void): void {
    const counted = {
      count: 0,
      report: () => report(counted.count),
      timer: this.#options.clock.after(quietMs, () => {
        // If the message was repeated, keep counting for another period.
        if (this.#flush(key)) this.#count(key, report);
      }),
    };
    this.#known.set(key, counted);
  }

  /** Logs the repeat count of a message and stops tracking it. Returns false if it was not repeated. */
  #flush(key: string): boolean {
    const known = this.#known.get(key);
    this.#known.delete(key);
    known?.timer.cancel();
    if (known === undefined || known.count === 0) return false;
    known.report();
    return true;
  }

  /** Replaces node ids with names, down to `depth` levels. It appends the end of the id, which commands also accept. */
  #named(value: unknown, depth: number): unknown {
    if (typeof value === 'string' && value.startsWith('12D3KooW') && isNodeId(value)) {
      const [name, end] = [this.#options.nameOf(value), endOfId(value)];
      return name.endsWith(end) ? name : `${name} (${end})`;
    }
    if (typeof value !== 'object' || value === null || depth === 0) return value;
    if (Array.isArray(value)) return value.map((item) => this.#named(item, depth - 1));
    if (Object.getPrototypeOf(value) !== Object.prototype) return value;
    return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, this.#named(item, depth - 1)]));
  }
}
