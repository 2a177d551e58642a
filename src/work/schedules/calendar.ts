/** Computes the times of ticks. Zone rules differ between machines, so only nodes do this, and never the reducer. */
import { maxBacklog, maxTime, type Plan, type Span, type Timing } from './commands.ts';

/** The most cron ticks that one plan counts. Each takes about 0.1 ms. */
const maxCounted = 1_000;

export interface Calendar {
  /** Returns the first tick after a time, if there is one. */
  after(time: number): number | undefined;
  /** Returns the last `maxBacklog` ticks after `after` and up to `upTo`, and how many came before those. */
  between(after: number, upTo: number): Pick<Plan, 'ticks' | 'earlier'>;
}

let croner: typeof import('croner') | undefined;

/** Loads the library, which most programs never need. A simulation does that before its time begins to run. */
export async function loadCron(): Promise<typeof import('croner')> {
  croner ??= await import('croner');
  return croner;
}

/** Intervals count from `origin`. Rejects if the expression or the zone is invalid. */
export async function calendarOf(timing: Timing, origin: number): Promise<Calendar> {
  if ('cron' in timing) return cronCalendar(timing);
  if ('everyMs' in timing) return intervalCalendar(timing.everyMs, origin);
  const { at } = timing;
  return {
    after: (time) => (at > time ? at : undefined),
    // The reducer asks for it only once, and it may have been in the past from the start.
    between: (_, upTo) => ({ ticks: at <= upTo ? [at] : [], earlier: 0 }),
  };
}

const ifPossible = (tick: number | undefined): number | undefined =>
  tick !== undefined && tick <= maxTime ? tick : undefined;

function intervalCalendar(everyMs: number, origin: number): Calendar {
  const countUpTo = (time: number): number => Math.floor((time - origin) / everyMs);
  return {
    after: (time) => ifPossible(origin + (countUpTo(time) + 1) * everyMs),
    between(after, upTo) {
      const count = countUpTo(upTo) - countUpTo(after);
      const length = Math.min(count, maxBacklog);
      const ticks = Array.from({ length }, (_, index) => origin + (countUpTo(upTo) - length + 1 + index) * everyMs);
      return { ticks, earlier: count - length };
    },
  };
}

async function cronCalendar({ cron: expression, timeZone }: Extract<Timing, { cron: string }>): Promise<Calendar> {
  const { Cron } = await loadCron();
  // As in Vixie cron, a time without `*` fires once when clocks change: '30 2,14 * * *' as well as '30 2 * * *'.
  const cron = new Cron(expression, { timezone: timeZone, fixedTimeRule: 'no-wildcard' });
  const next = (time: number): number | undefined => ifPossible(cron.nextRun(new Date(time))?.getTime());
  return {
    after: next,
    between(after, upTo) {
      const ticks: number[] = [];
      for (let tick = next(after); tick !== undefined && tick <= upTo; tick = next(tick)) {
        if (ticks.push(tick) === maxCounted) break;
      }
      if (ticks.length === maxCounted) {
        const last = cron.previousRuns(maxBacklog, new Date(upTo - (upTo % 1_000) + 1_000)).map(Number);
        ticks.push(...last.filter((tick) => tick > (ticks.at(-1) as number)).reverse());
      }
      return { ticks: ticks.slice(-maxBacklog), earlier: Math.max(0, ticks.length - maxBacklog) };
    },
  };
}

export async function planOf({ timing, origin, after, upTo }: Span): Promise<Plan> {
  const calendar = await calendarOf(timing, origin);
  return { upTo, ...calendar.between(after, upTo), next: calendar.after(upTo) };
}
