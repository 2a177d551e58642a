/**
 * Answers the hooks of coding agents, which ask whether an edit may begin. The hook supplies the session id, so a model
 * cannot impersonate another session. An edit that cannot be checked is allowed with a warning, so that a user who has
 * stopped the node can keep working.
 */

import * as v from 'valibot';
import { warnUnless } from '../../base/catching.ts';
import { isQuorateError, messageOf, QuorateError } from '../../base/errors.ts';
import { realClock } from '../../base/runtime/clock.ts';
import { Deadline, untilAborted } from '../../base/runtime/waiting.ts';
import { readable } from '../../control/shell/readable.ts';
import { few } from '../../control/text.ts';
import { Checkout, realPath } from '../sessions/checkout.ts';
import type { Editor } from '../sessions/edits.ts';
import { answerWithinMs } from '../sessions/session.ts';
import type { Known, Sessions } from '../sessions/sessions.ts';
import { claimed } from '../sessions/tool.ts';
import { warning } from './hook-script.ts';

/** The number of lost files listed. The rest are only counted. */
const maxLost = 5;
/** Codex ends the hook of an interrupt after 3 s. The release goes on after the reply. */
const interruptWithinMs = 2_000;

const text = v.pipe(v.string(), v.maxLength(4_096));
const id = v.pipe(v.string(), v.regex(/^[\w.:-]{1,128}$/));
const input = v.pipe(
  v.object({
    session_id: v.nullish(id),
    /** Cursor's name for the session id. */
    conversation_id: v.nullish(id),
    /** The id of the subagent. In Claude Code and Codex it shares its agent's session. In Cursor it has its own. */
    agent_id: v.nullish(id),
    /** Codex's id of the turn. */
    turn_id: v.nullish(text),
    /** The work that continues after the turn, if the host reports it. */
    background_tasks: v.nullish(v.array(v.object({ type: v.string() }))),
    hook_event_name: text,
    cwd: v.nullish(text),
    tool_name: v.nullish(text, ''),
    tool_use_id: v.nullish(text),
    /** Tools of other servers may have input of any type. */
    tool_input: v.fallback(v.looseObject({}), {}),
  }),
  v.check(({ session_id, conversation_id }) => Boolean(session_id ?? conversation_id)),
);
type HookInput = v.InferOutput<typeof input>;

/** Maps the event names of the different hosts to their meaning. */
const events = new Map<string, 'edit' | 'edited' | 'done' | 'end'>([
  ['PreToolUse', 'edit'],
  ['BeforeTool', 'edit'],
  ['preToolUse', 'edit'],
  /** Cursor shows a hook's message before an edit only if the edit is refused, so it is repeated afterwards. */
  ['postToolUse', 'edited'],
  ['Stop', 'done'],
  /** Claude Code sends this instead of `Stop` when the model's API fails. */
  ['StopFailure', 'done'],
  /** Claude Code is waiting for its user. After an interrupt, this is the only event that it sends. */
  ['Notification', 'done'],
  /** Codex sends this instead of `Stop` when it is interrupted. */
  ['Interrupt', 'done'],
  ['SubagentStop', 'done'],
  ['AfterAgent', 'done'],
  /** Gemini CLI sends nothing when a turn is cancelled or fails. The next prompt shows that the turn is over. */
  ['BeforeAgent', 'done'],
  ['stop', 'done'],
  /** Cursor's agent hands its files to the subagent, which has its own session, and waits. */
  ['subagentStart', 'done'],
  ['SessionEnd', 'end'],
  ['sessionEnd', 'end'],
]);

export interface HookCall {
  /** The calling program, such as `claude`. */
  readonly agent: string;
  /** The repository where the hook was set up. */
  readonly root: string;
  /** The agent's process id. */
  readonly pid?: number;
}

/** Returns the reply to a hook, or undefined if the body is not a valid hook request. */
export async function answerHook(call: HookCall, body: unknown, sessions: Sessions): Promise<object | undefined> {
  const parsed = v.safeParse(input, body);
  if (!parsed.success) return undefined;
  const { tool_name: tool, tool_use_id: use } = parsed.output;
  const cwd = parsed.output.cwd || call.root; // Cursor sends an empty one.
  const session = (parsed.output.session_id ?? parsed.output.conversation_id) as string;
  const event = events.get(parsed.output.hook_event_name);
  const editor = parsed.output.agent_id ?? undefined;
  if (event === 'end' && editor === undefined) {
    sessions.end(session);
    return {};
  }
  const known = sessions.of(call.agent, session);
  if (known === undefined) return unchecked(call.agent, 'too many coding agents work here');
  const checkout = (known.session.checkout ?? Checkout.around(realPath(cwd)) ?? new Checkout(call.root)).movedTo(cwd);
  known.session.checkout = checkout;
  if (call.pid !== undefined) sessions.endWith(session, call.pid);
  const withinMs = parsed.output.hook_event_name === 'Interrupt' ? interruptWithinMs : answerWithinMs;
  const released = releaseFinished(call, parsed.output, known, sessions);
  // A stopped node has released the claims anyway. An edit waits its turn behind the release.
  const over = soon(released, withinMs).catch(warnUnless('releasing claims', isQuorateError));
  if (event !== 'edit' || stoppedBy(parsed.output) !== undefined) {
    await over;
    const why = event === 'edited' ? known.unchecked : undefined;
    if (why === undefined) return {};
    known.unchecked = undefined;
    return unchecked(call.agent, why);
  }
  if (/^mcp/i.test(tool)) {
    for (const name of [use, call.agent]) if (name) sessions.announce(name, session);
    return {};
  }
  const pathLookup = { decodes: call.agent === 'gemini', searches: call.agent === 'gemini' && tool === 'replace' };
  const files = editedFiles(parsed.output);
  const notChecked = (why: string): object => {
    known.unchecked = why;
    return unchecked(call.agent, why);
  };
  if (files.length === 0 && editingTools.test(tool)) return notChecked(`this call of ${tool} names no file`);
  try {
    const named = [...new Set(files.flatMap((file) => checkout.namesOfFile(file, cwd, pathLookup)))];
    const lost = await soon(known.edits.add(named, editor));
    return lost.length === 0
      ? {}
      : denied(
          call.agent,
          `you did not hold ${few(lost, maxLost)} all the time, so others may have changed it. You hold it again: read it again, then edit it.`,
        );
  } catch (error) {
    if (isQuorateError(error, 'ALREADY_EXISTS')) {
      return denied(
        call.agent,
        `${readable(error.message)}. Do something else first; then read the file again before you edit it.`,
      );
    }
    const isTaken = isQuorateError(error, 'TIMED_OUT') && error.data['purpose'] !== undefined;
    if (!isTaken) return notChecked(messageOf(error));
    const advice =
      'Leave these files alone, with other tools too. Do something else first, or wait with claim_files and waitSeconds; then read the file again before you edit it.';
    return denied(call.agent, `${claimed(readable(error.data))}. ${advice}`);
  }
}

/** Releases the files of those whom the event shows to have stopped. */
function releaseFinished(call: HookCall, given: HookInput, known: Known, sessions: Sessions): Promise<unknown> {
  const { edits } = known;
  const editor = given.agent_id ?? undefined;
  const event = events.get(given.hook_event_name);
  const releases: Promise<void>[] = [];
  if (editor === undefined && given.turn_id) {
    // Codex sends nothing when a turn fails. A prompt alone proves nothing, because it may steer the running turn.
    if ((known.turn ?? given.turn_id) !== given.turn_id) releases.push(edits.end((one) => one === undefined));
    known.turn = given.turn_id;
  }
  if (event === 'done' || event === 'end') {
    known.hasTurns = true;
    releases.push(edits.end((one) => one === editor));
    if (editor === undefined && !subagentsGoOn(call, given, known)) releases.push(edits.drop(() => true));
  }
  const stopped = stoppedBy(given);
  if (stopped !== undefined) releases.push(edits.drop(stopped));
  if (given.hook_event_name === 'subagentStop') releases.push(sessions.endSubagentsOf(known));
  return Promise.all(releases);
}

/**
 * If the tool stops a subagent, which then sends no event, returns a test for the subagents that it may stop. Codex
 * accepts a task name too, and no event says which id has that name.
 */
function stoppedBy({
  tool_name: tool,
  tool_input: given,
  agent_id: by,
}: HookInput): ((one: Editor) => boolean) | undefined {
  if (tool === 'TaskStop') return (one) => one !== undefined && one === given['task_id'];
  if (!/^(?!mcp).*(interrupt|close)_agent$/i.test(tool)) return undefined;
  const target = given['target'] ?? given['id'];
  return v.is(threadId, target) ? (one) => one === target : (one) => one !== undefined && one !== by;
}

const threadId = v.pipe(v.string(), v.uuid());

/**
 * Reports whether subagents keep working after their agent's turn. Claude Code reports this at the end of a turn, but
 * not in an idle notification. Codex never reports it.
 */
function subagentsGoOn(
  { agent }: HookCall,
  { hook_event_name: event, background_tasks: tasks }: HookInput,
  known: Known,
): boolean {
  if (tasks) known.subagentsGoOn = tasks.some(({ type }) => /agent|teammate|workflow/.test(type));
  return known.subagentsGoOn || (agent === 'codex' && event === 'Stop');
}

/** Times out before the hook does, because the agent would then continue without any warning. */
async function soon<T>(done: Promise<T>, withinMs = answerWithinMs): Promise<T> {
  const late = `no answer came within ${withinMs / 1000} s. Is another machine of the mesh gone?`;
  using deadline = new Deadline(realClock, withinMs, () => new QuorateError('TIMED_OUT', late));
  return await untilAborted(done, deadline.signal);
}

/** The tools that always write a file. The hosts' matchers also let others through, such as `TodoWrite`. */
const editingTools = /^(Edit|MultiEdit|Write|NotebookEdit|Delete|apply_patch|write_file|replace)$/;

/** A line of a patch that names a file. */
const patched = /^\*\*\* (?:(?:Add|Update|Delete) File|Move to): (.+)$/s;

/** Returns the files that a tool is about to write. Codex names them in a patch, and allows spaces around such a line. */
function editedFiles({ tool_input: given }: HookInput): readonly string[] {
  const { file_path: file, notebook_path: notebook, path, command } = given;
  const lines = typeof command === 'string' ? command.split('\n') : [];
  const inPatch = lines.map((line) => patched.exec(line.trim())?.[1]);
  return [file, notebook, path, ...inPatch].filter((one) => typeof one === 'string');
}

function denied(program: string, why: string): object {
  const reason = `Not edited: ${why}`;
  if (program === 'gemini') return { decision: 'deny', reason };
  if (program === 'cursor') return { permission: 'deny', user_message: reason, agent_message: reason };
  return {
    hookSpecificOutput: {
      hookEventName: 'PreToolUse',
      permissionDecision: 'deny',
      permissionDecisionReason: reason,
    },
  };
}

const unchecked = (agent: string, why: string): object =>
  warning(agent, `quorate did not check whether another agent edits this file: ${readable(why)}`);
