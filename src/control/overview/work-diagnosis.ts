/**
 * What `quorate doctor` says of the application's work: one finding for each cause. Each node reports its own share of an
 * outage, and the stored runs show it once more, so this joins them. Pure.
 */

import { type ErrorGroup, seriesLength, stepMs } from '../../base/reporting/activity.ts';
import { type Finding, warn } from '../../base/reporting/finding.ts';
import { byCause, ofHalted } from '../../base/reporting/halted.ts';
import { ofErrors } from '../../base/reporting/outage.ts';
import { nameOfWorkflow } from '../../base/reporting/run-names.ts';
import { concernsOfWork, isOutdated } from './concerns.ts';
import type { Concern, RunRow } from './overview.ts';

export interface WorkFacts {
  readonly work: Parameters<typeof concernsOfWork>[0];
  /** The findings of all nodes, and the sum of their recent errors. */
  readonly findings: readonly Finding[];
  readonly errors: readonly ErrorGroup[];
  readonly now: number;
}

export interface WorkDiagnosis {
  readonly findings: Finding[];
  /** Whether those say all that this finding of a node does. */
  covers(finding: Finding): boolean;
}

const adviceOf = ({ advice, acts = [] }: Concern): string =>
  [advice, ...acts.map(({ command }) => command)].join(' ').trim();

export function diagnoseWork({ work, findings, errors, now }: WorkFacts): WorkDiagnosis {
  const halted = byCause(findings.flatMap(({ check, halted: causes = [] }) => (check === 'halted' ? causes : [])));
  const isReported = findings.some(({ check }) => check === 'failures');
  const troubles = errors.filter(({ isTrouble }) => isReported && isTrouble);
  const runs = new Map(work.runs.map((run) => [run.id, run]));
  const runOf = ({ about }: Concern): RunRow | undefined => (about?.sort === 'run' ? runs.get(about.id) : undefined);
  const isIn = (groups: readonly ErrorGroup[], run: RunRow | undefined): boolean =>
    run?.state === 'failed' && groups.some(({ workflow }) => workflow === run.workflow);
  const isHaltedSchedule = ({ about }: Concern): boolean =>
    about?.sort === 'schedule' &&
    halted.some(({ sort, name, example }) =>
      sort === 'tick' ? name === about.id : example.startsWith(`${about.id}@`),
    );
  // Health names only the first pause, but also says who made it, and why.
  const isNamedPause = ({ sort, about }: Concern): boolean =>
    sort === 'stuck' &&
    about?.sort === 'queue' &&
    findings.some(({ check, found }) => check === 'pauses' && found.startsWith(`queue '${about.id}' `));
  const concerns = concernsOfWork(work, now).filter((concern) => !isNamedPause(concern));

  const outages = Array.from(Map.groupBy(troubles, ({ sort, name }) => `${sort} ${name}`).values(), (groups) => {
    const outage = ofErrors(groups, seriesLength * stepMs);
    const repair = concerns.find((concern) => isIn(groups, runOf(concern)));
    return repair === undefined ? outage : { ...outage, advice: `The log has the stack. ${adviceOf(repair)}` };
  });
  const others = concerns.filter((concern) => !isIn(troubles, runOf(concern)) && !isHaltedSchedule(concern));
  const inNeed = others.flatMap((concern) => runOf(concern) ?? []).filter(({ endedAt }) => endedAt === undefined);

  function covers(finding: Finding): boolean {
    const { check, about, halted: causes } = finding;
    if (isOutdated(finding, work)) return true;
    switch (check.replace(/^(zone|home) /, '')) {
      case 'halted':
        return causes !== undefined;
      case 'failures':
        return troubles.some(({ name }) => name === about?.name);
      case 'messages':
        return work.runs.some((run) => run.isOwed === true && isIn(troubles, run));
      case 'runs':
        return causes?.every(({ name }) => inNeed.some(({ workflow }) => nameOfWorkflow(workflow) === name)) === true;
      case 'tasks':
        return work.queues.some(({ tasks }) => (tasks['failed'] ?? 0) > 0);
      case 'backlog':
        return halted.some(({ name }) => name === about?.name || name.startsWith(`${about?.name}.`));
      default:
        return false;
    }
  }

  // These are warnings, because the node itself is healthy.
  const plain = others.map((one) =>
    warn('work', one.why === undefined ? one.what : `${one.what}: ${one.why}`, adviceOf(one)),
  );
  return { findings: [...halted.flatMap((cause) => ofHalted([cause])), ...outages, ...plain], covers };
}
