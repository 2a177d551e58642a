/** Reads the board from a node and formats it. It shows held claims, waiting claims and open questions for the user. */

import type { TaskQuestion } from '../../admin.ts';
import { overlap, parsePatterns } from '../../base/checks/path-patterns.ts';
import { QuorateError } from '../../base/errors.ts';
import type { ControlClient } from '../../control/client.ts';
import { parseJson } from '../../control/field.ts';
import { plainValue } from '../../control/json.ts';
import { act, answerTo, approvalsOf } from '../../control/overview/actions.ts';
import { readable } from '../../control/shell/readable.ts';
import { few, paint, table } from '../../control/text.ts';
import type { ClaimStatus, Value, WorkflowStatus } from '../../index.ts';
import type { Checkout } from '../sessions/checkout.ts';

/** The number of paths listed for a claim. The rest are only counted. */
const maxPaths = 5;
/** The number of claims listed. The rest are only counted. */
const maxClaims = 30;

interface Work {
  readonly agent: string;
  readonly paths: readonly string[];
  readonly purpose: string;
  /** The agents that hold conflicting claims. Absent if this claim is held. */
  readonly waitsFor?: readonly string[];
}

export interface Question {
  readonly asker: string;
  readonly text: string;
  /** The operation that answers the question. `input` is its input, without the answer itself. */
  readonly operation: 'tasks answer' | 'workflows approve';
  readonly input: Readonly<Record<string, Value>>;
}

export interface Board {
  readonly work: readonly Work[];
  readonly others: number;
  readonly questions: readonly Question[];
}

type Ask = <T>(operation: string, input?: Record<string, Value>) => Promise<readonly T[]>;

export async function readBoard(client: ControlClient, checkout: Checkout): Promise<Board> {
  const ask: Ask = async (operation, input) => (await client.request(operation, input)) as never;
  const [claims, tasks, runs] = await Promise.all([
    ask<ClaimStatus>('claims'),
    ask<TaskQuestion>('tasks questions'),
    ask<WorkflowStatus>('workflows list', { open: true }),
  ]);
  const nameOf = ({ agent, node }: ClaimStatus): string => agent ?? client.nameOf(node);
  const work = claims.slice(0, maxClaims).map((claim) => ({
    agent: nameOf(claim),
    paths: [...new Set(claim.paths.map((path) => checkout.pathOf(path)))],
    purpose: claim.purpose,
    ...(claim.token === undefined ? { waitsFor: holdersOf(claim, claims).map(nameOf) } : {}),
  }));
  return readable({
    work,
    others: Math.max(0, claims.length - maxClaims),
    questions: [...tasks.map(ofTask), ...runs.flatMap(ofRun)],
  });
}

/** Returns one conflicting claim for each other owner that holds some of the paths. */
function holdersOf({ paths, owner }: ClaimStatus, all: readonly ClaimStatus[]): readonly ClaimStatus[] {
  const wanted = parsePatterns(paths) ?? [];
  const held = all.filter((other) => other.token !== undefined && (owner ?? '') !== other.owner);
  const overlapping = held.filter((other) => overlap(parsePatterns(other.paths) ?? [], wanted));
  return [...new Map(overlapping.map((claim) => [claim.owner ?? claim.token, claim])).values()];
}

const ofTask = ({ queue, key, id, holder, question }: TaskQuestion): Question => ({
  asker: holder?.agent ?? `task ${key} of ${queue}`,
  text: question,
  operation: 'tasks answer',
  input: answerTo(queue, key, id).input,
});

const ofRun = ({ id, waitsFor }: WorkflowStatus): readonly Question[] =>
  waitsFor
    .filter(({ kind }) => kind === 'approval')
    .map((wait) => ({
      asker: `workflow ${id}`,
      text: `${wait.name}? ${questionOf(id, wait)} (yes or no, then why)`,
      operation: 'workflows approve',
      input: approvalsOf(id, wait)[0].input,
    }));

function questionOf(run: string, { question, omittedBytes }: WorkflowStatus['waitsFor'][number]): string {
  if (omittedBytes === undefined) return question === undefined ? '' : plainValue(question);
  return `Too long to show here. Read it first: ${act('Show', 'workflows show', { id: run }).command}`;
}

/** Formats the board. `numberOf` returns the number that the user types to answer a question. */
export function describeBoard({ work, others, questions }: Board, numberOf: (question: Question) => number): string {
  const rows = work.map(({ agent, paths, purpose, waitsFor }) => [
    agent,
    waitsFor === undefined ? few(paths, maxPaths) : `waits for ${waitsFor.join(', ')}: ${few(paths, maxPaths)}`,
    purpose,
  ]);
  const working =
    rows.length === 0 ? `${paint.dim('Nobody works here now.')}\n` : table(['AGENT', 'WORKS ON', 'PURPOSE'], rows);
  const more = others === 0 ? '' : paint.dim(`and ${others} more\n`);
  if (questions.length === 0) return working + more;
  const asked = questions.map(
    (one) => `  ${paint.yellow(String(numberOf(one)))}  ${paint.bold(one.asker)}: ${one.text}\n`,
  );
  return `${working}${more}\n${paint.bold('Waiting for you')}\n${asked.join('')}`;
}

/** Matches a word of approval or rejection, followed by an optional reason. */
const decision = /^(?:(yes|y|ok|okay|approved?)|no|n|rejected?)(?:$|[\s,.;:!][\s,.;:!–-]*(.*)$)/i;

/**
 * Sends the user's answer. For a workflow approval, the first word is the decision and the rest is the reason. Rejects
 * with `INVALID_ARGUMENT` if that word means neither yes nor no.
 */
export async function answer(client: ControlClient, { operation, input }: Question, words: string): Promise<void> {
  if (operation === 'tasks answer') {
    await client.request(operation, { ...input, answer: parseJson(words) });
    return;
  }
  const [isClear, approval, note] = decision.exec(words) ?? [];
  if (isClear === undefined) {
    throw new QuorateError('INVALID_ARGUMENT', "Nothing was decided: begin with 'yes' or 'no', then say why.");
  }
  await client.request(operation, {
    ...input,
    reject: approval === undefined,
    ...(note && { note }),
  });
}
