/**
 * Erasures, exports and bans across links. A device that has no `offer` shares its users with the hub.
 * Any other peer has users of its own, so a notice reaches only what its sender has brought there.
 * So a site that shares its users passes the hub's erasures on to its neighbours, as if they were its own.
 */

import type { Access } from '../../../../base/access/access-control.ts';
import { isMessageId } from '../../../../base/access/owned-ids.ts';
import type { Erasure, ExportedItem, SubjectDataOptions, SubjectItem } from '../../../../base/access/subjects.ts';
import { isQuorateError, QuorateError } from '../../../../base/errors.ts';
import { hubName } from '../../../../base/links/links.ts';
import { linkIn, subjectFrom } from '../../../../base/links/users.ts';
import { firstOf } from '../../../../base/runtime/waiting.ts';
import { eraseBrought, sumOfErasures } from '../../../../node/subjects/erase.ts';
import type { SubjectParts } from '../../../../node/subjects/inventory.ts';
import { reportAbsent } from '../../../../work/homes/listing.ts';
import { answersPrefix } from '../../../../work/workflows/journal/rows/asked.ts';
import type { LinkPeer } from '../../wire/links.ts';
import { mayShareUsers, type Notice, Notices } from './notices.ts';
import type { Peers } from './peers.ts';
import { endUser, exportUser, maxKept, type ReplyOf, relayErasure } from './requests.ts';

export type UserAccess = Pick<Access, 'erase' | 'export' | 'ban' | 'unban'>;

export interface UsersParts extends SubjectParts {
  /** Reaches only this mesh. */
  readonly access: UserAccess;
  readonly stopping: AbortSignal;
  readonly onError: (error: unknown, where: string) => void;
}

/** How long an export waits for a site's next item. Milliseconds. */
const nextItemMs = 60_000;
const maxNamed = 10;

function waitsFor(what: string, absent: readonly string[]): QuorateError {
  const more = absent.length > maxNamed ? ` and ${absent.length - maxNamed} more` : '';
  const text = `No answer came from '${absent.slice(0, maxNamed).join("', '")}'${more}. The ${what} is stored, and takes effect there when the link is back. Repeat it to learn whether it has. For a site that is banned or gone for good, run 'quorate homes forget NAME' at the hub.`;
  return new QuorateError('NO_QUORUM', text, { absent });
}

export const noticesOver = (peers: Peers, parts: UsersParts): Notices =>
  new Notices({
    ...parts,
    peers,
    // Erase again: the user's messages that waited at the peer may have arrived since the first erasure.
    onDone: async (peer, { act, user, kinds }) =>
      act === 'erase' && eraseBrought(parts, subjectFrom(peer, user), { user, kinds }),
  });

export function usersOver(peers: Peers, notices: Notices, parts: UsersParts): UserAccess {
  const { access, warn } = parts;
  const { links } = peers;
  const isForSites = (subject: string): boolean => links.site === undefined && linkIn(links, subject) === undefined;
  const tellSites = async (notice: Notice, what: string): Promise<void> => {
    if (!isForSites(notice.user)) return;
    const { absent } = await notices.post(notice);
    if (absent.length === 0) return;
    if (notice.work === 'cancel') throw waitsFor(what, absent);
    warn(waitsFor(what, absent).message);
  };
  return {
    async erase(user, options = {}) {
      const here = await access.erase(user, options);
      if (linkIn(links, user) !== undefined) return here;
      const { kinds, signal, onAbsent } = options;
      const { done, absent } = await notices.post({ act: 'erase', user, kinds: kinds && [...kinds] }, signal);
      if (absent.length > 0 && onAbsent === undefined) throw waitsFor('erasure', absent);
      for (const peer of absent) onAbsent?.(peer);
      return sumOfErasures([here, ...done]);
    },
    async *export(user, options = {}) {
      yield* access.export(user, options);
      const absent = new Map<string, unknown>();
      for (const site of isForSites(user) ? [...links.names()].filter((one) => mayShareUsers(links, one)) : []) {
        try {
          yield* exportAt(peers, site, user, options);
        } catch (error) {
          options.signal?.throwIfAborted();
          if (!isQuorateError(error, 'NOT_PERMITTED')) absent.set(site, error);
        }
      }
      reportAbsent(absent, options.onAbsent);
    },
    async ban(user, options) {
      await access.ban(user, options);
      await tellSites({ act: 'ban', user, work: options?.work, alarms: options?.alarms }, 'ban');
    },
    async unban(user) {
      await access.unban(user);
      await tellSites({ act: 'unban', user }, 'lifting of the ban');
    },
  };
}

async function* exportAt(
  { links, clock }: Peers,
  site: string,
  user: string,
  { kinds, signal }: SubjectDataOptions,
): AsyncGenerator<ExportedItem, void> {
  const silent = new AbortController();
  const watch = () => clock.after(nextItemMs, () => silent.abort());
  let timer = watch();
  try {
    const over = firstOf(silent.signal, signal);
    for await (const item of links.follow(site, exportUser, { user, kinds: kinds && [...kinds] }, { signal: over })) {
      timer.cancel();
      yield { ...item, link: site } as ExportedItem;
      timer = watch();
    }
    over.throwIfAborted();
  } finally {
    timer.cancel();
  }
}

/** Whether an item may be an answer in a round, and so a sealed bid. `~` marks a hashed name, which may be one. */
function mayBeAnswer({ name }: SubjectItem): boolean {
  return name.split('/').some((part) => isMessageId(part) && (part.startsWith(answersPrefix) || part.startsWith('~')));
}

export function serveUsers({ links }: Peers, notices: Notices, parts: UsersParts): void {
  const { access } = parts;
  const isShared = ({ role, grant }: LinkPeer, user: string): boolean =>
    role === 'hub' && grant === undefined && linkIn(links, user) === undefined;
  const replyOf = ({ erased, kept }: Erasure): ReplyOf<typeof endUser> => ({
    erased,
    kept: kept.slice(0, maxKept),
    isDone: kept.every(({ reason }) => reason !== 'open'),
  });
  /** The peer has chosen the user's name, so no agent counts as named after it. */
  const eraseFrom = async (peer: string, user: string, signal: AbortSignal): Promise<ReplyOf<typeof endUser>> => {
    const reply = replyOf(await eraseBrought(parts, subjectFrom(peer, user), { signal, kinds: [] }));
    const isShown = ({ type, name }: (typeof reply.kept)[number]): boolean =>
      (type === 'agent' || type === 'run') &&
      links.peer(peer)?.principal.may({ verb: 'read', resource: `${type}s`, name }) === true;
    return { ...reply, kept: reply.kept.filter(isShown) };
  };
  links.serve(endUser, async ({ act, user, kinds, work, alarms }, { peer, signal }) => {
    if (act !== 'erase') {
      if (isShared(peer, user)) await (act === 'ban' ? access.ban(user, { work, alarms }) : access.unban(user));
      return replyOf({ erased: 0, kept: [] });
    }
    if (isShared(peer, user)) {
      const erasure = await access.erase(user, { kinds, signal });
      await notices.passOn({ act, user, kinds }, signal);
      return replyOf(erasure);
    }
    return eraseFrom(peer.name, user, signal);
  });
  links.serve(relayErasure, async ({ user, kinds, site }, { peer, signal }) => {
    if (peer.role === 'hub') {
      const isNeighbour = links.isInCrew === true && site !== hubName && linkIn(links, subjectFrom(site, user));
      return isNeighbour ? eraseFrom(site, user, signal) : replyOf({ erased: 0, kept: [] });
    }
    const crew = links.parties.crewOf(peer.name);
    if (crew === undefined || crew !== links.parties.crewOf(site) || site === peer.name) {
      const text = `'${site}' is no neighbour of this site, so the hub passes no erasure on to it.`;
      throw new QuorateError('NOT_PERMITTED', text, { reason: 'not-granted' });
    }
    return (await notices.relay(site, { act: 'erase', user, kinds, from: peer.name }, signal)) ?? null;
  });
  links.serve(exportUser, async function* ({ user, kinds }, { peer, signal }) {
    if (!isShared(peer, user)) {
      const text = 'This site has users of its own, and exports none. Ask its operator.';
      throw new QuorateError('NOT_PERMITTED', text, { reason: 'not-granted' });
    }
    for await (const item of access.export(user, { kinds, signal }))
      yield mayBeAnswer(item) ? { ...item, value: undefined, isShared: true as const } : item;
  });
}
