/** Operations that show and control workflow runs. */

import * as v from 'valibot';
import { didYouMean } from '../../base/checks/known-names.ts';
import { isQuorateError } from '../../base/errors.ts';
import type { Mesh } from '../../node/mesh.ts';
import { onRun, rerunning, startingRun } from '../access/owned-work.ts';
import { argument, flag, json, option, overHttp, text, timeout, wholeFrom } from '../field.ts';
import { plainValue } from '../json.ts';
import { decisionFields, decisionOf } from '../logged.ts';
import { type Operation, operation, type Reader } from '../operation.ts';
import { failureOf, type Status, type WaitOptions } from '../overview/runs.ts';
import * as replies from '../replies.ts';
import { askedByRun, askerField } from '../serving/open-runs.ts';
import { stepField, withinStep } from '../serving/open-steps.ts';
import { paint } from '../text.ts';
import { deleteRuns } from './delete-runs.ts';
import { omitted } from './listing.ts';
import { describeEntries, entriesFor } from './log.ts';
import { runList } from './run-list.ts';
import { runPage } from './run-page.ts';
import { describeEvent, describeRun, describeStep, describeSteps, id, oneStep, withCommands } from './runs.ts';

const timeoutMs = timeout();

/** Declares an operation that pauses, resumes or cancels a run, and returns its new status. */
function runCommand(word: 'pause' | 'resume' | 'cancel', summary: string): Operation {
  return operation({
    name: `workflows ${word}`,
    access: onRun(word === 'cancel' ? word : 'manage'),
    acrossLinks: word === 'cancel' ? ['id'] : undefined,
    reply: replies.run,
    summary,
    input: { id, timeoutMs },
    async run({ workflows: all }, { id: wanted, ...options }, { signal }) {
      const run = all.get(wanted);
      await run[word]({ ...options, signal });
      return run.status({ signal });
    },
    text: describeRun,
  });
}

export const workflows: readonly Operation[] = [
  runList,
  operation({
    name: 'workflows show',
    help: `
Values above 32 KiB are shown only by their size. To read one, use 'workflows
input', 'workflows result' or 'workflows steps --step'.`,
    access: onRun('manage'),
    reply: replies.runWithHistory,
    isReading: true,
    summary: 'show a run with its history',
    input: { id, last: option('--last <n>', 'only the last n events', wholeFrom(1)), timeoutMs },
    async run(mesh, { id: wanted, last, ...options }, { signal, client }) {
      const run = mesh.workflows.get(wanted);
      const status = await run.status({ ...options, signal });
      const error = await failureOf(run, status, { ...options, signal });
      const history = await run.history({ last, largeValues: false, ...options, signal });
      // No grant covers the names and reasons of operators.
      const operations = client === undefined ? await entriesFor(mesh, status.id, { ...options, signal }) : [];
      return { ...status, error, history, ...(operations.length > 0 && { operations }) };
    },
    text: (run, reader) =>
      describeRun(run, reader) +
      run.history.map((event) => describeEvent(event, run.startedAt, reader)).join('') +
      describeEntries(run.operations, reader.nameOf),
  }),
  operation({
    name: 'workflows status',
    access: onRun('read'),
    acrossLinks: ['id'],
    reply: replies.run,
    isReading: true,
    summary: 'read the state of a run, and what it waits for',
    input: { id, timeoutMs },
    run: (mesh, { id: wanted, ...options }, { signal }) => mesh.workflows.get(wanted).status({ ...options, signal }),
  }),
  operation({
    name: 'workflows watch',
    access: onRun('read'),
    acrossLinks: ['id'],
    reply: replies.run,
    isReading: true,
    summary: 'read the state of a run, and then each change until it ends',
    input: { id },
    async *run(mesh, { id: wanted }, { signal }) {
      yield* mesh.workflows.get(wanted).watch({ signal });
    },
  }),
  operation({
    name: 'workflows steps',
    access: onRun('manage'),
    reply: replies.list(replies.step),
    isReading: true,
    summary: 'list the steps of a run with their times, results and errors',
    input: {
      id,
      last: option('--last <n>', 'only the last n steps', wholeFrom(1)),
      step: option('--step <n>', 'only the step with this number, with its whole values and error', wholeFrom(1)),
      timeoutMs,
    },
    async run({ workflows: all }, { id: wanted, last, step, ...options }, { signal }) {
      const [run, waitOptions] = [all.get(wanted), { ...options, signal }];
      return step === undefined
        ? run.steps({ last, largeValues: false, ...waitOptions })
        : [await oneStep(run, step, waitOptions)];
    },
    text: (steps, _, { step }) => (step === undefined ? describeSteps(steps) : steps.map(describeStep).join('')),
  }),
  operation({
    name: 'workflows input',
    access: onRun('manage'),
    reply: replies.runInput,
    isReading: true,
    summary: 'print the input of a run, up to 16 MiB',
    input: { id, timeoutMs },
    async run({ workflows: all }, { id: wanted, ...options }, { signal }) {
      const [started] = await all.get(wanted).history({ first: 1, ...options, signal });
      return { input: started?.value, omittedBytes: started?.omittedBytes };
    },
    text: ({ input, omittedBytes }) => `${omittedBytes === undefined ? plainValue(input) : omitted(omittedBytes)}\n`,
    outcome: ({ omittedBytes }) => (omittedBytes === undefined ? undefined : 'failure'),
  }),
  operation({
    name: 'workflows result',
    access: onRun('read'),
    acrossLinks: ['id'],
    reply: replies.result,
    isReading: true,
    summary: 'wait for a run to end, and print its whole result',
    input: { id, timeoutMs: timeout('none'), inStep: stepField },
    async run(mesh, asked, context) {
      const options = { timeoutMs: asked.timeoutMs, signal: context.signal };
      return { result: await withinStep(mesh, asked, context, () => mesh.workflows.get(asked.id).result(options)) };
    },
    text: ({ result }) => `${plainValue(result)}\n`,
  }),
  operation({
    name: 'workflows start',
    access: startingRun,
    reply: replies.startedRun,
    repeatable: (asked, chosen) => ({ id: chosen, ...asked }),
    summary: 'start a run on a node that defines the workflow',
    largeField: 'input',
    input: {
      workflow: argument('<workflow>', 'the name of the workflow', text),
      input: argument('[input]', 'JSON, or plain text', json),
      id: option('--id <id>', 'the id of the run; the same id and input refer to the same run', text),
      timeoutMs,
      inStep: stepField,
      askedBy: askerField,
    },
    async run(mesh, { workflow, input, inStep, askedBy, ...options }, context) {
      const { signal, client } = context;
      const start = () => mesh.workflows.start(workflow, input, { ...options, signal, subject: client?.subject });
      const run = await withinStep(mesh, { inStep, timeoutMs: options.timeoutMs }, context, () =>
        askedByRun(askedBy, client, start),
      );
      const status = await run.status({ signal });
      return { ...status, ...(status.state === 'waiting' && { defined: await definedBeside(status, mesh, signal) }) };
    },
    text: describeStarted,
    outcome: ({ workflow, defined = [workflow] }) => (defined.includes(workflow) ? undefined : 'noMatch'),
  }),
  runCommand('pause', 'pause a run before its next step'),
  runCommand('resume', 'continue a run that is paused or stuck, or whose node makes no progress'),
  runCommand('cancel', 'cancel a run, and undo its finished steps'),
  operation({
    name: 'workflows rerun',
    help: `
A message takes effect once: repeating this command shows its first rerun.`,
    access: { ...rerunning, help: '`manage` on `runs` for `id`, and `start` for `as` if that is given' },
    reply: replies.run,
    summary: 'start a new run that reuses the early steps of one that has ended or is stuck',
    input: {
      id,
      from: overHttp(
        option(
          '--from <step>',
          'the name or number of the first step to run again (default: the one that failed)',
          text,
        ),
        { schema: v.optional(v.union([text.schema, v.pipe(wholeFrom(1).schema, v.transform(String))])) },
      ),
      askAgain: option('--ask-again', 'repeat the last rounds, votes or auctions that lacked answers', flag),
      newKeys: option('--new-keys', 'give all steps new idempotency keys, which may repeat an effect', flag),
      as: option('--as <id>', 'the id of the new run', text),
      timeoutMs,
    },
    async run({ workflows: all }, { id: wanted, from, as, ...options }, { signal }) {
      const step = /^\d+$/.test(from ?? '') ? Number(from) : from;
      const again = await all.get(wanted).rerun({ from: step, id: as, ...options, signal });
      return again.status({ signal });
    },
    text: describeRun,
  }),
  deleteRuns,
  operation({
    name: 'workflows signal',
    access: onRun('signal'),
    acrossLinks: ['id', 'event', 'value'],
    reply: replies.run,
    summary: 'send an event to a run',
    largeField: 'value',
    input: {
      id,
      event: argument('<event>', 'the name of the event', text),
      value: argument('[value]', 'JSON, or plain text', json),
      timeoutMs,
    },
    async run({ workflows: all }, { id: wanted, event, value, ...options }, { signal, client }) {
      const run = all.get(wanted);
      await run.signal(event, value, { ...options, signal, subject: client?.subject });
      return run.status({ signal });
    },
    text: describeRun,
  }),
  operation({
    name: 'workflows approve',
    help: `
'quorate workflows show' prints this command for each open question. It
includes the id, so a late answer never reaches the next question:
  quorate workflows approve release-2 q7-3fa9c1d2e4b0`,
    access: onRun('approve'),
    acrossLinks: ['id', 'name', 'reject', 'note'],
    reply: replies.run,
    summary: "answer a run's request for approval",
    input: {
      id,
      name: argument(
        '<question>',
        "the id of the question, from 'workflows show'; its name works only the first time that it is asked",
        text,
      ),
      ...decisionFields,
      timeoutMs,
    },
    async run({ workflows: all }, input, context) {
      const run = all.get(input.id);
      const decision = decisionOf(input, context);
      const waitOptions: WaitOptions = { timeoutMs: input.timeoutMs, signal: context.signal };
      try {
        await run.approve(input.name, decision, waitOptions);
      } catch (error) {
        if (!isQuorateError(error, 'NOT_FOUND')) throw error;
        throw await withCommands(error, run, !decision.approved, waitOptions);
      }
      return run.status(waitOptions);
    },
    text: describeRun,
  }),
  ...runPage,
];

/** Each start during a backlog waits, and must not read thousands of names. */
const maxNamesInBacklog = 200;

/** Returns the defined workflows, by which a caller can tell whether a waiting run has a mistyped name. */
async function definedBeside({ workflow, delay }: Status, mesh: Mesh, signal: AbortSignal): Promise<readonly string[]> {
  const limit = delay?.kind === 'host' ? undefined : maxNamesInBacklog;
  const names = await mesh.workflows.defined({ signal, limit });
  return names.length === limit ? [...new Set([...names, workflow])] : names;
}

function describeStarted(
  { defined, ...run }: Status & { readonly defined?: readonly string[] },
  reader: Reader,
): string {
  const { workflow, id: of } = run;
  if (defined === undefined || defined.includes(workflow)) return describeRun(run, reader);
  const meant = didYouMean(workflow, defined);
  return `${describeRun({ ...run, reason: undefined, delay: undefined }, reader)}  ${paint.yellow(`No node defines workflow '${workflow}'${meant}`)}; the run waits until one does, or: quorate workflows cancel ${of}\n`;
}
