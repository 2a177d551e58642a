/**
 * Finds out what the sub-agents of a chat are doing, from their runs. Nothing of that is stored, so it is never stale,
 * and a sub-agent needs no code for it, in any language.
 *
 * It follows calls and children, but not a queue: the run ahead of ours may be another user's.
 */
import { isQuorateError, QuorateError } from '../../../base/errors.ts';
import type { WorkflowStatus, WorkflowStep, Workflows } from '../../../index.ts';
import type { Sight } from '../steps.ts';
import type { SubAgentApproval, SubAgentStatus } from './sub-agent-status.ts';

/** A call of a tool that a sub-agent is working on. */
export interface Delegated extends Sight {
  readonly toolCallId: string;
  readonly toolName: string;
  /** The run that waits for the sub-agent: the turn, or the relay of a call in the background. */
  readonly run: string;
  /** The tag of the turn's call. A relay has only one call, and no tag. */
  readonly tag?: string;
}

/** A status, whose approvals also say where they are asked. */
export interface Sighting extends SubAgentStatus {
  readonly approvals: readonly (SubAgentApproval & { readonly run: string })[];
}

interface OpenRun {
  readonly status: WorkflowStatus;
  readonly calls: readonly WorkflowStep[];
}

/** A home that takes longer shows nothing of its runs for now. Milliseconds. */
const timeoutMs = 2_000;

export class SubAgents {
  readonly #workflows: Workflows;
  /** By run: what lets the next look read only the entries that are new. A look drops those that it has not used. */
  #following = new Map<string, object>();

  /** The tools of which the log has said that their sub-agent is out of sight. */
  readonly #reported = new Set<string>();
  readonly #report: (error: unknown) => void;

  constructor(workflows: Workflows, report: (error: unknown) => void) {
    this.#workflows = workflows;
    this.#report = report;
  }

  /**
   * Leaves out those that have ended, and those that have nothing to show. `onUnread` gets the error for a run that cannot
   * be read now, which shows nothing of itself or of those below it.
   */
  async look(all: readonly Delegated[], onUnread?: (error: unknown) => void): Promise<Sighting[]> {
    const following = new Map<string, object>();
    const reads = new Map<string, ReturnType<Read>>();
    const readFor = (delegated: Delegated, id: string): ReturnType<Read> =>
      reads
        .getOrInsertComputed(id, () => this.#read(id, following))
        .catch((error: unknown) => {
          if (!isQuorateError(error)) throw error;
          if (error.code === 'NOT_FOUND') return 'ended';
          return void (error.code === 'NOT_PERMITTED' ? this.#onAcrossLink(delegated) : onUnread?.(error));
        });
    const found = await Promise.all(all.map((one) => sightingOf(one, (id) => readFor(one, id))));
    this.#following = following;
    return found.filter((one) => one !== undefined);
  }

  /** No grant opens the run of a message across a link, so to ask again would not help. */
  #onAcrossLink({ toolName, showProgress, askUser }: Delegated): void {
    if (!(showProgress || askUser) || this.#reported.has(toolName)) return;
    this.#reported.add(toolName);
    const text = `The tool '${toolName}' has showProgress or askUser, but waits for an agent across a link, whose run the chat cannot read. Host that agent on this side, or decide its questions on the other.`;
    this.#report(new QuorateError('NOT_PERMITTED', text, { tool: toolName }));
  }

  async #read(id: string, following: Map<string, object>): Promise<OpenRun | 'ended'> {
    const run = this.#workflows.get(id);
    const status = await run.status({ timeoutMs });
    if (status.endedAt !== undefined) return 'ended';
    const known = following.getOrInsertComputed(id, () => this.#following.get(id) ?? {});
    return { status, calls: await run.steps({ following: known, largeValues: false, timeoutMs }) };
  }
}

type Read = (id: string) => Promise<OpenRun | 'ended' | undefined>;

async function sightingOf(delegated: Delegated, read: Read): Promise<Sighting | undefined> {
  const { toolCallId, toolName, run, tag, showProgress, askUser = {} } = delegated;
  const caller = await read(run);
  if (caller === 'ended') return undefined;
  const call = caller?.calls.find(({ kind, name }) => kind === 'call' && name.endsWith(tag ? ` (${tag})` : ''));
  const runs = await openBelow(call?.child, read);
  const asked = runs.flatMap(({ status: { id, workflow, waitsFor } }) =>
    waitsFor.flatMap((wait) =>
      wait.kind === 'approval' ? { ...wait, run: id, asker: askerOf(workflow, askUser) } : [],
    ),
  );
  const approvals = asked.flatMap(({ id, name, question, run, asker }) =>
    asker?.includes(name) ? { id, name, question, run } : [],
  );
  const isBackground = tag === undefined;
  if (!isBackground && !showProgress && asked.length === 0) return undefined;
  const [own] = runs;
  const progress = own && { steps: own.status.steps, step: own.calls.findLast(({ kind }) => kind === 'step')?.name };
  const waitsForApproval = asked.length > 0;
  return {
    toolCallId,
    toolName,
    isBackground,
    waitsForApproval,
    approvals,
    ...(showProgress && progress && { progress }),
  };
}

/** Returns the names that are listed for a workflow, or for the kind of an action, which is named `KIND.ACTION`. */
function askerOf(workflow: string, askUser: NonNullable<Sight['askUser']>): readonly string[] | undefined {
  const name = [workflow, workflow.replace(/\.[^.]*$/, '')].find((one) => Object.hasOwn(askUser, one));
  return name === undefined ? undefined : askUser[name];
}

/** Returns an open run, and then all that it waits for, level by level. */
async function openBelow(top: string | undefined, read: Read): Promise<OpenRun[]> {
  const runs: OpenRun[] = [];
  const seen = new Set<string | undefined>([undefined]);
  for (let level = [top]; level.length > 0;) {
    const unseen = [...new Set(level).difference(seen)] as string[];
    for (const id of unseen) seen.add(id);
    const open = (await Promise.all(unseen.map(read))).filter((run) => typeof run === 'object');
    runs.push(...open);
    level = open.flatMap(({ calls }) => calls.map(({ child }) => child));
  }
  return runs;
}

export const withoutRuns = (sightings: readonly Sighting[]): SubAgentStatus[] =>
  sightings.map((one) => ({ ...one, approvals: one.approvals.map(({ run: _run, ...approval }) => approval) }));
