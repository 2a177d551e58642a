/**
 * Finds the runs that cannot go on, owed messages and the agents that cannot wake, for health, and logs each cause once.
 *
 * Only a validator looks for runs. It reads its own copy of the state, and only if that has changed. It asks other nodes
 * only to follow a wait that leads there. Every node knows the agents from the shared entries.
 */

import type { Unwakeable } from '../../agents/durable/sleep/wake-failures.ts';
import { isMessageId } from '../../base/access/owned-ids.ts';
import { reportUnless } from '../../base/catching.ts';
import { type Finding, type HaltedWork, warn } from '../../base/reporting/finding.ts';
import { byCause } from '../../base/reporting/halted.ts';
import type { Logger } from '../../base/reporting/log.ts';
import { printable } from '../../base/reporting/printable.ts';
import { nameOfWorkflow } from '../../base/reporting/run-names.ts';
import { type Clock, every } from '../../base/runtime/clock.ts';
import { asWord } from '../../base/terms.ts';
import { kindOfId } from '../../base/value.ts';
import type { OrderingStatus } from '../../protocols/store/status.ts';
import { isExpected, type Store } from '../../protocols/store/store.ts';
import type { FailingCalls } from '../../work/schedules/schedules.ts';
import type { Gap } from '../../work/streams/commands.ts';
import type { Sweep } from '../../work/workflows/deadlocks/deadlocks.ts';
import type { Deadlock } from '../../work/workflows/deadlocks/graph.ts';
import { failureIn } from '../../work/workflows/failures.ts';
import { inDeadlock } from '../../work/workflows/handles/delays.ts';
import type { RunReader } from '../../work/workflows/handles/run-reader.ts';
import type { FailedMessages } from '../../work/workflows/journal/replies.ts';
import type { WorkflowStatus } from '../../work/workflows/workflows.ts';
import type { WorkWatch } from './work-watch.ts';

export interface StuckWorkParts extends Pick<Store, 'self' | 'onError'> {
  readonly clock: Clock;
  readonly logger: Pick<Logger, 'warn' | 'info'>;
  readonly status: () => Pick<OrderingStatus, 'validators' | 'replica'>;
  readonly runs: Pick<RunReader, 'list' | 'owedMessages'>;
  readonly firstGap: () => Promise<Gap | undefined>;
  readonly watches: readonly WorkWatch[];
  readonly sweep: Sweep | undefined;
  readonly unwakeable: () => Unwakeable;
}

const lookMs = 10_000;
/** How long a run must be in each state to be reported. In a deploy, a run may wait for its code to come back. */
const reportedAfterMs = { stuck: lookMs, waiting: 60_000 } as const;
/** The newest runs of each state that are read. */
const maxRuns = 500;
const maxErrorLength = 300;

export class StuckWork {
  readonly #parts: StuckWorkParts;
  readonly #stopLooking: () => void;
  /** When each run was first seen in need of repair. */
  #seenAt = new Map<string, number>();
  #runs: readonly WorkflowStatus[] = [];
  /** The findings about owed messages, by their state. */
  readonly #owed = new Map<string, Finding>();
  #gap: Gap | undefined;
  /** The replica's progress at the last look, if that found no run without an owner. */
  #clearAt: number | undefined;
  #logged: ReadonlySet<string> = new Set();
  #deadlocks: readonly Deadlock[] = [];
  #isLooking = false;

  constructor(parts: StuckWorkParts) {
    this.#parts = parts;
    this.#stopLooking = every(parts.clock, lookMs, () => void this.#look());
  }

  /** These findings are warnings, because a restart of this node would not help. */
  findings(): Finding[] {
    const { count, some } = this.#parts.unwakeable();
    const [[run], [agent]] = [this.#runs, some];
    const findings: Finding[] = [];
    const [deadlock] = this.#deadlocks;
    if (deadlock !== undefined) {
      const found = `${someOf('run', deadlock.run, this.#deadlocks.length)} cannot go on, because of a deadlock`;
      findings.push(warn('deadlocks', found, printable(inDeadlock(deadlock))));
    }
    if (run !== undefined) {
      const found = `${someOf('run', run.id, this.#runs.length)} cannot go on`;
      findings.push({ ...warn('runs', found, printable(`${run.delay?.message}`)), halted: this.#halted() });
    }
    if (agent !== undefined) {
      const advice = `Deploy code that can run it, or delete the agent. The last error: ${agent.why}`;
      findings.push(warn('wakes', `${someOf('agent', agent.id, count)} cannot wake`, printable(advice)));
    }
    findings.push(...this.#owed.values());
    for (const watch of this.#parts.watches) findings.push(...watch.findings());
    if (this.#gap !== undefined) findings.push(ofGap(this.#gap));
    return findings;
  }

  #halted(): HaltedWork[] {
    const now = this.#parts.clock.now();
    const alike = Map.groupBy(this.#runs, ({ id, workflow }) => `${isMessageId(id)} ${workflow}`);
    const causes = alike.values().map((all): HaltedWork => {
      const { id, workflow } = all[0] as WorkflowStatus;
      const [sort, ageMs] = [isMessageId(id) ? 'message' : 'run', now - (this.#seenAt.get(id) ?? now)] as const;
      return { sort, name: nameOfWorkflow(workflow), count: all.length, ageMs, example: id };
    });
    return byCause(causes);
  }

  stop(): void {
    this.#stopLooking();
  }

  async #look(): Promise<void> {
    if (this.#isLooking) return;
    this.#isLooking = true;
    await this.#readRuns().catch(reportUnless(this.#parts.onError, 'looking for runs that cannot go on', isExpected));
    await this.#sweep().catch(reportUnless(this.#parts.onError, 'looking for deadlocks', isExpected));
    this.#isLooking = false;
    this.#log();
  }

  /** A deadlock may begin or end in another home, so while anything waits, this looks even at an unchanged state. */
  async #sweep(): Promise<void> {
    const { self, status, sweep } = this.#parts;
    const { validators, replica } = status();
    this.#deadlocks = sweep !== undefined && validators.includes(self) ? await sweep.look(replica?.executed) : [];
  }

  async #readRuns(): Promise<void> {
    const { self, clock, status, runs } = this.#parts;
    const { validators, replica } = status();
    if (replica !== undefined && replica.executed === this.#clearAt) return;
    const list = (state: keyof typeof reportedAfterMs) => runs.list({ state, limit: maxRuns, consistency: 'local' });
    // The oldest come first, because the calls behind one have its trouble.
    const halted = validators.includes(self)
      ? [...(await list('stuck')).reverse(), ...(await list('waiting')).reverse()]
      : [];
    if (validators.includes(self)) await this.#readOwed();
    else this.#owed.clear();
    this.#gap = validators.includes(self) ? await this.#parts.firstGap() : undefined;
    if (validators.includes(self)) for (const watch of this.#parts.watches) await watch.look();
    const broken = halted.filter(({ delay }) => delay?.needsRepair);
    const now = clock.now();
    const seenAt = new Map(broken.map(({ id }) => [id, this.#seenAt.get(id) ?? now]));
    const afterMs = ({ state }: WorkflowStatus): number => reportedAfterMs[state as keyof typeof reportedAfterMs];
    this.#runs = broken.filter((run) => now - (seenAt.get(run.id) ?? now) >= afterMs(run));
    this.#seenAt = seenAt;
    this.#clearAt = halted.length === 0 ? replica?.executed : undefined;
  }

  async #readOwed(): Promise<void> {
    const { logger, runs } = this.#parts;
    for (const state of ['failed', 'cancelled'] as const) {
      const owed = await runs.owedMessages(state, { consistency: 'local' });
      if (owed === undefined) this.#owed.delete(state);
      else {
        const finding = ofOwedMessages(state, owed);
        if (!this.#owed.has(state)) logger.warn(`The ${finding.found}. ${finding.advice}`);
        this.#owed.set(state, finding);
      }
    }
  }

  /** Logs a line when the first run of a workflow or the first agent of a kind is in trouble, and one when none is. */
  #log(): void {
    const { logger, unwakeable } = this.#parts;
    const lines = new Map<string, string>();
    const causes = this.#runs.filter(({ delay }) => delay?.kind !== 'queued');
    for (const [workflow, all] of Map.groupBy(causes, (run) => run.workflow)) {
      const { id, delay } = all[0] as WorkflowStatus;
      lines.set(
        `runs of '${nameOfWorkflow(workflow)}'`,
        `${someOf('Run', id, all.length)} cannot go on. ${delay?.message}`,
      );
    }
    for (const deadlock of this.#deadlocks) lines.set('runs in a cycle', inDeadlock(deadlock));
    for (const { id, why } of unwakeable().some.toReversed()) {
      lines.set(`agents of the kind '${kindOfId(id)}'`, `Agent '${id}' cannot wake: ${why}`);
    }
    for (const [subject, line] of lines) if (!this.#logged.has(subject)) logger.warn(printable(line));
    for (const subject of this.#logged) if (!lines.has(subject)) logger.info(printable(`No ${subject} are stuck now.`));
    this.#logged = new Set(lines.keys());
  }
}

function ofOwedMessages(
  state: 'failed' | 'cancelled',
  { id, error, count, hasMore }: NonNullable<FailedMessages>,
): Finding {
  const others = count > 1 ? ` and ${hasMore ? 'at least ' : ''}${count - 1} more have` : ' has';
  const forAll = ` To see what a rerun of all would do: 'quorate workflows rerun --where owed=true state=${state} --again --dry-run'.`;
  const commands = `Run it again with 'quorate workflows rerun ${asWord(id)}', or dismiss it with 'quorate workflows delete ${asWord(id)}'.${count > 1 ? forAll : ''}`;
  if (state === 'cancelled') {
    const found = `message '${id}'${others} been ended by a ban or revocation`;
    return warn('bans', printable(found), printable(`${commands} A rerun is refused until the ban is lifted.`));
  }
  const why = failureIn(error).message.slice(0, maxErrorLength).toWellFormed();
  return warn(
    'messages',
    printable(`message '${id}'${others} failed`),
    printable(`${commands} If a jury could not answer, rerun with --ask-again. Its error: ${why}`),
  );
}

function ofGap(gap: Gap): Finding {
  const { topic } = gap;
  if ('reader' in gap || gap.until === undefined) {
    const [who, remedy] =
      'reader' in gap
        ? [`reader '${gap.reader}'`, `run 'quorate streams delete ${asWord(topic)} --reader ${asWord(gap.reader)}'`]
        : [`agent '${gap.agent}'`, 'unsubscribe or delete the agent'];
    const found = `the topic '${topic}' keeps items beyond its retention, because ${who} has not read them`;
    return warn('topics', printable(found), printable(`They fill the storage. Let it read on, or ${remedy}.`));
  }
  const { agent } = gap;
  const found = printable(`agent '${agent}' has missed items of the topic '${topic}'`);
  const advice =
    "They were removed within the last day, before it got them. 'quorate streams subscriptions' shows who is behind. Raise the topic's keepMs or keepBytes.";
  return warn('topics', found, advice);
}

export function ofAlarms({ count, final, key, error }: FailingCalls): Finding {
  const [fail, are] = count === 1 ? ['an alarm fails', 'is'] : [`${count} alarms fail`, 'are'];
  const found =
    final === 0 || final === count
      ? `${fail}, and ${are}${final > 0 ? ' not' : ''} tried again`
      : `${fail}, ${final} of them for good`;
  return warn('alarms', found, printable(`Mend the cause, or delete the alarm. The last error of ${key}: ${error}`));
}

const someOf = (noun: string, id: string, count: number): string =>
  printable(`${noun} '${id}'${count > 1 ? ` and ${count - 1} more` : ''}`);
