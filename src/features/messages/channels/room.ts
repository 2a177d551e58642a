/**
 * How large a backlog may grow. Each is held to a multiple of the room that is still free, like the dynamic thresholds
 * of a switch's shared buffer. So the largest stops first, and however many grow at once, they leave room for the rest.
 */
import { subjectOfLink } from '../../../base/links/links.ts';
import { peerIn } from '../../../base/links/users.ts';
import {
  type Answer,
  aliasesOf,
  type Fill,
  isCrowded,
  largestSubjects,
  type RowReader,
  referencesIn,
  useOf,
} from '../../../protocols/store/declare.ts';
import { backlogOf, largestBacklogs, ofLink } from '../../../work/workflows/journal/rows/backlogs.ts';
import { type LargeBacklogs, type LinkRoom, refused } from './commands.ts';
import { awaitedRows } from './rows.ts';

/** The free room ends at this share of the quota, a little before other work is refused. */
const fullShare = 0.88;
/** A link's messages can wait at their sender, so they get little: a fifth of the room if they are alone. */
const linkFactor = 1 / 4;
/** A sender's messages can wait nowhere else, so they get nearly all: 85 % of the quota if they are alone. */
const senderFactor = 32;
/** For all that a link has stored. It binds only above 86 % of the quota, where no history is left to drop. */
const storedFactor = 64;
/** A sender with less than this share of the quota is never held back. */
const smallShare = 0.05;
/** A sender must leave room for a burst like its last, up to this share of the quota. */
const burstShare = 0.1;
/** An accepted call may go this much further, so that a sender's next call is refused before its last one waits. */
const acceptedShare = 0.01;
/** The most backlogs of a sort, or users of a link, that are looked at. */
const maxRead = 32;

const freeIn = ({ bytes, quota }: Fill): number => Math.floor(quota * fullShare) - bytes;

/** Returns the fill without the large values of a command, which were uploaded ahead of it. */
export function beforeUploads({ bytes, quota }: Fill, inputs: readonly Uint8Array[]): Fill {
  const uploads = new Map(referencesIn(inputs).map((value) => [value.hash, value.bytes]));
  return { quota, bytes: uploads.values().reduce((rest, size) => rest - size, bytes) };
}

export function storedBy(rows: RowReader, peer: string): number {
  const link = subjectOfLink(peer);
  return [link, ...aliasesOf(rows, link).take(maxRead)].reduce((sum, one) => sum + useOf(rows, one)[0], 0);
}

/** `main` is the home to which calls for the peer go. */
export function roomOfLink(rows: RowReader, fill: Fill, peer: string, main: string): LinkRoom {
  const free = freeIn(fill);
  const storage = Math.floor((free * storedFactor - storedBy(rows, peer)) / (storedFactor + 1));
  // The backlog may be waiting for this answer, and the answer for one of the peer's further messages.
  const owesAnswer = rows.first(awaitedRows, [main, 'calls']) !== undefined;
  const [bytes] = backlogOf(rows, ofLink(peer));
  return { storage, backlog: owesAnswer ? storage : Math.floor(free * linkFactor) - bytes };
}

/** Returns a refusal unless messages of these sizes fit. The last may exceed the backlog's room, so none is too large for it. */
export function beyondRoom(room: LinkRoom, peer: string, sizes: readonly number[]): Answer | undefined {
  const bytes = sizes.reduce((sum, size) => sum + size, 0);
  if (bytes > room.storage) return refused('LIMIT_EXCEEDED', { reason: 'link-storage', peer });
  const isBeyond = bytes - (sizes.at(-1) ?? 0) > room.backlog;
  return isBeyond ? refused('LIMIT_EXCEEDED', { reason: 'link-backlog', peer }) : undefined;
}

/**
 * Returns the backlog for which an agent answers. One with a large backlog answers for all of its action's. The others
 * answer together for what is left, so they neither suffer for a large one, nor escape by being many.
 */
function weightOf(rows: RowReader, largeBytes: number, action: string, agent: string): [bytes: number, burst: number] {
  const [ofAll, burstOfAll] = backlogOf(rows, ['sender', action, '']);
  const [own, burst] = backlogOf(rows, ['sender', action, agent]);
  if (own >= largeBytes || ofAll < largeBytes) return [ofAll, burst];
  const ofLarge = largestBacklogs(rows, 'sender', maxRead)
    .flatMap((key) => (key[1] === action && key[2] !== '' ? backlogOf(rows, key)[0] : []))
    .filter((bytes) => bytes >= largeBytes);
  return [ofLarge.reduce((rest, bytes) => rest - bytes, ofAll), burstOfAll];
}

/** Returns whether an action must send no more from this agent. */
export function isSenderHeld(rows: RowReader, fill: Fill, action: string, agent = '', isAccepted = false): boolean {
  const largeBytes = fill.quota * smallShare;
  const [bytes, burst] = weightOf(rows, largeBytes, action, agent);
  const weight = Math.min(bytes, fill.bytes);
  if (!isCrowded(fill) || weight < largeBytes) return false;
  // History makes way for a burst, so the sender needs only its own part of that room.
  const forBurst = (Math.min(burst, fill.quota * burstShare) * weight) / fill.bytes;
  return weight > senderFactor * (freeIn(fill) + (isAccepted ? fill.quota * acceptedShare : -forBurst));
}

/** Lists what health names, the largest first. */
export const largeBacklogs = (rows: RowReader, fill: Fill): LargeBacklogs => ({
  links: largeLinks(rows, fill).sort((a, b) => b.bytes - a.bytes),
  sender: largestSender(rows, fill),
});

/** A link that is held back swings below its limit between its tries. So it is listed from half of that. */
function largeLinks(rows: RowReader, fill: Fill): LargeBacklogs['links'] {
  const free = freeIn(fill);
  const waiting = largestBacklogs(rows, 'link', maxRead)
    .map((key) => ({ peer: key[1], bytes: backlogOf(rows, key)[0], isStored: false }))
    .filter(({ bytes }) => 2 * bytes > free * linkFactor);
  const subjects = isCrowded(fill) ? largestSubjects(rows, maxRead) : [];
  const peers = new Set(subjects.flatMap((subject) => peerIn(subject) ?? []));
  const stored = [...peers.difference(new Set(waiting.map(({ peer }) => peer)))]
    .map((peer) => ({ peer, bytes: storedBy(rows, peer), isStored: true }))
    .filter(({ bytes }) => 2 * bytes > free * storedFactor);
  return [...waiting, ...stored];
}

/** Returns the action with the largest backlog, with the agent that has most of it, if there is one. */
function largestSender(rows: RowReader, fill: Fill): LargeBacklogs['sender'] {
  const all = largestBacklogs(rows, 'sender', maxRead)
    .map((key) => ({ action: key[1], agent: key[2], bytes: backlogOf(rows, key)[0] }))
    .sort((a, b) => b.bytes - a.bytes);
  const whole = all.find(({ agent }) => agent === '');
  if (whole === undefined) return undefined;
  const most = all.find(({ action, agent }) => action === whole.action && agent !== '');
  const named = most !== undefined && 2 * most.bytes > whole.bytes ? most : whole;
  const isLarge = whole.bytes > Math.max(freeIn(fill), fill.quota * smallShare);
  return { ...named, isLarge, isHeld: isSenderHeld(rows, fill, whole.action, most?.agent) };
}
