/**
 * The ids of runs and tasks that name their owner: an agent, or the subject of a client. So any process can find them by
 * their key, and a grant is checked without asking the validators. Users keep these ids.
 */

import { hash } from 'node:crypto';
import { isNodeId } from '../identity/node-id.ts';
import type { AgentId } from '../value.ts';
import { agentOfRun } from './agent-of-run.ts';

export { agentOfRun };

const maxAgentLength = 120;

const digestOf = (text: string): string => `~${hash('sha256', text, 'hex').slice(0, 32)}`;
const short = (text: string): string => (/^[\w.@-]{1,40}$/.test(text) ? text : digestOf(text));

/** Returns an agent as the ids of its runs have it. A shortened one is longer than any other. */
export const agentInIds = (agent: AgentId): string =>
  agent.length <= maxAgentLength ? agent : agent.slice(0, 100).toWellFormed() + digestOf(agent);

/** Returns whether `agentInIds` shortens an id, or may have made it. */
export const isLongId = (agent: AgentId): boolean => agent.length > maxAgentLength;

/** The id of a person is this and a subject. Any node that serves them may speak for them. */
export const personPrefix = 'subject:';

/** The method `NAME.start` stores a durable call, and answers with the id of its run. */
export const startSuffix = '.start';

/** Returns the method that a message runs: `NAME.start` runs `NAME`. Only an agent `KIND/KEY` has actions. */
export const calledMethod = ({ agent, method }: { readonly agent: AgentId; readonly method: string }): string =>
  method.endsWith(startSuffix) && agent.includes('/') ? method.slice(0, -startSuffix.length) : method;

/** Returns the eight hexadecimal digits with which an id of this date begins. They change every 16 seconds. */
export const stampOf = (date: number): string => ((date / 2 ** 14) >>> 0).toString(16).padStart(8, '0');

/** Returns a key that counts only if the method is durable. The caller may not know that. `key` is hexadecimal. */
const tentativeKey = (key: string): string => `\t${key}`;

/**
 * A call without a key gets a generated one, so that it can be resent. Nobody repeats that key later, so its run may be
 * forgotten first. `random` is 32 hexadecimal digits. The clients generate keys of the same form.
 */
export const generatedKey = (random: string): string => `auto.${random}`;

/** Like `generatedKey`, for a tentative key. The mark is not part of the run's id. */
export const generatedTentativeKey = (random: string): string => tentativeKey(`00${random}`);

export const isGeneratedKey = (key: string): boolean => /^(auto\.|\t00)[\da-f]{32}$/.test(key);

const withoutMark = (key: string): string =>
  key.startsWith('\t') && isGeneratedKey(key) ? tentativeKey(key.slice(3)) : key;

/** Returns a call's idempotency key. Hashing keeps it apart from the keys of other subjects, members and outboxes. */
export function callKeyOf(subject: string | undefined, key: string): string {
  const digest = digestOf(JSON.stringify([subject, key])).slice(1);
  return isGeneratedKey(key) ? generatedTentativeKey(digest) : tentativeKey(digest);
}

/** Like `callKeyOf`, for a key from the peer of a link. As among members, its users share it, and it binds any method. */
export function peerKeyOf(peer: string, key: string): string {
  const tentative = callKeyOf(`link:${peer}`, key);
  return key.startsWith('\t') || isGeneratedKey(key) ? tentative : `link.${tentative.slice(1)}`;
}

/** No two durable calls share an id: the last part has one colon and no slash. */
export const runIdOf = (agent: AgentId, method: string, key: string): string =>
  `${agentInIds(agent)}/${short(method)}:${short(withoutMark(key))}`;

/** Reports whether a reply is the id of a run of that method. */
export const isRunOf = (reply: unknown, agent: AgentId, method: string): reply is string =>
  typeof reply === 'string' && reply.startsWith(`${agentInIds(agent)}/${short(method)}:`);

/** Reports whether a run began as a message from another run, or as the item of a topic. */
export const isMessageId = (id: string): boolean => id.endsWith('~m');

/** Like `agentOfRun`, but also for the descendants of a durable call, unless their parents have chosen their ids. */
export const agentBehind = (id: string): string | undefined =>
  agentOfRun(id) ?? (id.includes('/') ? agentBehind(id.slice(0, id.lastIndexOf('/'))) : undefined);

/** Returns the prefix of a subject's task keys and run ids. No prefix begins with another. */
export const prefixOfSubject = (subject: string): string => `~${short(subject)}:`;

export const taskKeyOf = (subject: string, key: string): string =>
  key.startsWith(prefixOfSubject(subject)) ? key : prefixOfSubject(subject) + key;

export const clientRunIdOf = (subject: string, workflow: string, key: string): string =>
  `${prefixOfSubject(subject)}${short(key)}:${workflow}`;

/** Returns the workflow of a run that this subject has started, or undefined for another run. */
export function workflowOfRun(subject: string, id: string): string | undefined {
  const prefix = prefixOfSubject(subject);
  return id.startsWith(prefix) ? /^[^:]+:(.+)$/s.exec(id.slice(prefix.length))?.[1] : undefined;
}

/** Returns the forms in which applications put a subject into a name. */
export const spellingsOf = (subject: string): readonly string[] => [
  ...new Set([subject, encodeURIComponent(subject.toWellFormed())]),
];

/** Reports whether a name has the subject between its slashes, as `chat/ada/7` has. */
export const isNamedAfter = (name: string, subject: string): boolean =>
  spellingsOf(subject).some((spelled) => `/${name}/`.includes(`/${spelled}/`));

/** The map of the answers that are kept for a repeat. The keys of one subject are alike up to their dot. */
export const answersMap = 'quorate/http/keys';
/** Its keys are the time at which a record of that map ends, and the record's key. So the first are those to delete. */
export const answerEndsMap = 'quorate/http/expiries';

export const isAnswersMap = (map: string): boolean => map.replace(/^zone\/[^/]+\//, '') === answersMap;

/** Names a client as a reporter of trials. No subject can pass for an agent or a node, whose ids have no tab. */
export const reporterOf = (subject: string | undefined): string | undefined => subject && `\t${subject}`;

/** Whether the mesh keeps this name for itself. What belongs to a zone is stored below `zone/ZONE/`. */
export function isInternal(name: unknown): boolean {
  if (typeof name !== 'string') return false;
  const outboxOwner = /^(?:zone\/.+\/)?outbox\/(\w+)$/s.exec(name)?.[1];
  return /^(?:zone\/.+\/)?quorate[/\t]/s.test(name) || (outboxOwner !== undefined && isNodeId(outboxOwner));
}
