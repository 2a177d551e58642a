/**
 * A peer may say for which of its users it acts. That claim gives no rights. It becomes part of the subject, as in
 * `link:shop-7/ada`, so that an erasure finds the work, and no peer can pass for a user of this side or of another peer.
 */
import { hash } from 'node:crypto';
import { type KnownLinks, subjectOfLink } from './links.ts';

/** A longer name is replaced by its digest, so that the subject stays within 256 bytes. */
const maxUserBytes = 160;

/** Returns the subject under which this side stores the work of a peer. */
export function subjectFrom(peer: string, user: string | undefined): string {
  return user === undefined ? subjectOfLink(peer) : `${subjectOfLink(peer)}/${shortNameOf(user)}`;
}

/** Returns a user's name as such a subject has it. */
export const shortNameOf = (user: string): string =>
  Buffer.byteLength(user) <= maxUserBytes ? user : `~${hash('sha256', user, 'hex')}`;

/** Returns the peer whose work has this subject, if any. */
export const peerIn = (subject: string | undefined): string | undefined => /^link:([^/]+)/.exec(subject ?? '')?.[1];

/** Like `peerIn`, but only for an actual link. Applications may have subjects of their own that begin with `link:`. */
export function linkIn(
  links: Pick<KnownLinks, 'has' | 'isForgotten'>,
  subject: string | undefined,
): string | undefined {
  const peer = peerIn(subject);
  return peer !== undefined && (links.has(peer) || links.isForgotten(peer)) ? peer : undefined;
}

/** Returns the user whom this side names to a peer, for work with this subject. */
export function userIn(subject: string | undefined): string | undefined {
  const peer = peerIn(subject);
  return peer === undefined ? subject : subject?.slice(subjectOfLink(peer).length + 1) || undefined;
}

/** Returns the short names of all for whom work with this subject is done: itself, and its user and link if it has one. */
export function principalsOf(subject: string): string[] {
  const peer = peerIn(subject);
  return (peer === undefined ? [subject] : [subject, userIn(subject) ?? subject, subjectOfLink(peer)]).map(shortNameOf);
}
