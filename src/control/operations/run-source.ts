/**
 * What the page of a run reads, in this mesh or at a linked site. A site answers the commands that its offer allows,
 * and the page is put together here, so that a site can neither show more nor choose what a button does.
 */
import type * as v from 'valibot';
import type { LoggedOperation } from '../../base/access/attribution.ts';
import type { OperatedSite } from '../../base/links/operations.ts';
import type { Thrown } from '../../base/thrown.ts';
import type { Mesh } from '../../node/mesh.ts';
import { checkAnswer, siteWith } from '../at-sites.ts';
import { failureOf, type Run, type Status } from '../overview/runs.ts';
import * as replies from '../replies.ts';
import { entriesFor } from './log.ts';
import { oneStep, type Step } from './runs.ts';

type Event = Pick<Awaited<ReturnType<Run['history']>>[number], 'value' | 'omittedBytes'>;

interface Shown extends Status {
  readonly error?: Thrown | undefined;
  readonly operations?: readonly LoggedOperation[];
}

export interface RunSource {
  readonly isAtSite: boolean;
  show(): Promise<Shown>;
  /** Without large values. */
  steps(last: number, before: number | undefined): Promise<readonly Step[]>;
  step(number: number, largeValues: boolean): Promise<Step>;
  input(largeValues: boolean): Promise<Event | undefined>;
  lastEvent(largeValues: boolean): Promise<Event | undefined>;
}

export async function sourceOf(mesh: Mesh, id: string, signal: AbortSignal): Promise<RunSource> {
  const site = await siteWith(mesh, { sort: 'values', names: [id] }, { signal, timeoutMs: undefined });
  return site === undefined ? inThisMesh(mesh, mesh.workflows.get(id), signal) : atSite(site, id, signal);
}

function inThisMesh(mesh: Mesh, run: Run, signal: AbortSignal): RunSource {
  return {
    isAtSite: false,
    async show() {
      const status = await run.status({ largeValues: false, signal });
      const reading = [failureOf(run, status, { signal }), entriesFor(mesh, run.id, { signal })] as const;
      const [error, operations] = await Promise.all(reading);
      return { ...status, error, operations };
    },
    steps: (last, before) => run.steps({ last, before, largeValues: false, signal }),
    step: (number, largeValues) => oneStep(run, number, { largeValues, signal }),
    input: async (largeValues) => (await run.history({ first: 1, largeValues, signal }))[0],
    lastEvent: async (largeValues) => (await run.history({ last: 1, largeValues, signal }))[0],
  };
}

function atSite(site: OperatedSite, id: string, signal: AbortSignal): RunSource {
  async function ask<Answer>(command: string, input: object, reply: v.GenericSchema): Promise<Answer> {
    const asked = { name: `workflows ${command}`, input: { id, ...input } };
    return checkAnswer(site, reply, await site.run(asked, { signal, timeoutMs: undefined })) as Answer;
  }
  const show = () => ask<Shown & { readonly history: Event[] }>('show', { last: 1 }, replies.runWithHistory);
  const steps = (input: object) => ask<Step[]>('steps', input, replies.list(replies.step));
  return {
    isAtSite: true,
    async show() {
      const { history: _, ...shown } = await show();
      return { ...shown, id };
    },
    steps: async (last, before) =>
      before === undefined ? steps({ last }) : (await steps({})).filter(({ number }) => number < before).slice(-last),
    step: async (step) => (await steps({ step }))[0] as Step,
    async input() {
      const { input, omittedBytes } = await ask<{ input: Event['value'] } & Event>('input', {}, replies.runInput);
      return { value: input, ...(omittedBytes !== undefined && { omittedBytes }) };
    },
    lastEvent: async () => (await show()).history[0],
  };
}
