/** What a device shows an operator of its crew: the state of each neighbour, and what needs a hand. */
import { hubName, subjectOfLink } from '../../../../../base/links/links.ts';
import { type ChannelStatus, isOld } from '../../../../../base/reporting/channel-status.ts';
import { type Finding, warn } from '../../../../../base/reporting/finding.ts';
import { commandFor } from '../../../../messages/node/findings.ts';
import type { LinkStatus } from '../../../api/mesh-links.ts';
import type { SideParts } from '../../side.ts';
import type { StoredUplink } from '../stored-uplink.ts';
import type { Crew } from './crew.ts';

/** Why the messages for a site cannot arrive by any path, and what lets them. */
interface Obstacle {
  readonly why: string;
  readonly remedy: string;
}

export class Outlook {
  readonly #parts: SideParts;
  readonly #crew: Crew;
  readonly #stored: StoredUplink;
  /** When each neighbour was last connected. That is undefined while it is. */
  readonly #leftAt = new Map<string, number | undefined>();

  constructor(parts: SideParts, crew: Crew, stored: StoredUplink) {
    this.#parts = parts;
    this.#crew = crew;
    this.#stored = stored;
    parts.links.onChange((name) => {
      if (!crew.has(name)) this.#leftAt.delete(name);
      else if (parts.links.isUp(name)) this.#leftAt.set(name, undefined);
      else if (this.#leftAt.has(name)) this.#leftAt.set(name, this.#leftAt.get(name) ?? parts.clock.wallNow());
    });
  }

  stateOf(name: string): LinkStatus['state'] {
    const { roster } = this.#crew;
    if (roster?.banned.has(name) || this.#stored.banned.includes(name)) return 'banned';
    if (roster?.keys.get(name) === undefined) return 'invited';
    return this.#parts.links.isUp(name) ? 'online' : 'offline';
  }

  statusOf(name: string): Omit<LinkStatus, 'backlog'> {
    const { subject: _, ...grant } = { ...this.#crew.peer(name)?.grant };
    const state = this.stateOf(name);
    return {
      name,
      isNeighbour: true,
      state,
      lastSeenAt: state === 'online' ? this.#parts.clock.wallNow() : this.#leftAt.get(name),
      version: undefined,
      key: this.#crew.roster?.keys.get(name),
      grant: structuredClone(grant),
      invitationExpiresAt: undefined,
      problem: undefined,
    };
  }

  findings(): Finding[] {
    return [...this.#ofMembership(), ...this.#ofMessages()];
  }

  /** Before its first contact with the hub, a site cannot know its crew, and the check `link` says why. */
  #ofMembership(): Finding[] {
    const { options, links } = this.#parts;
    const hasReachedHub = this.#stored.row?.enrolment !== undefined;
    if (!options.link?.neighbours || !hasReachedHub || this.#crew.roster !== undefined) return [];
    const advice = `Run 'quorate crews add CREW ${links.site}' at the hub, or leave out that option. A hub needs 0.6.0 for crews, and after a restore it sends no roster until 'quorate enrolment confirm-restore'.`;
    return [warn('crew', 'this device has link.neighbours, but its site is in no crew', advice)];
  }

  /** Messages for a neighbour that is only off, or has no device yet, are normal. */
  #ofMessages(): Finding[] {
    const blocked = this.#parts.channels().flatMap((status) => {
      const obstacle = isOld(status) && this.#obstacleTo(status);
      return obstacle ? [{ status, ...obstacle }] : [];
    });
    const [first, ...others] = blocked;
    if (first === undefined) return [];
    const { status, why, remedy } = first;
    const more = others.length === 0 ? '' : `; 'quorate channels' shows ${others.length} more`;
    const waiting = status.backlog === 1 ? '1 message waits' : `${status.backlog} messages wait`;
    const advice = `They are on disk. ${remedy} To give them up: ${commandFor(status, 'discard', status.to)}`;
    return [warn('crew messages', `${waiting} for the site '${status.to}', ${why}${more}`, advice)];
  }

  #obstacleTo({ link }: ChannelStatus): Obstacle | undefined {
    if (link === undefined || link.name === hubName) return undefined;
    const { name } = link;
    const { roster } = this.#crew;
    const unban = `'quorate access unban ${subjectOfLink(name)}'`;
    if (roster === undefined) {
      const remedy = `They go on after 'quorate crews add CREW ${this.#parts.links.site}' at the hub.`;
      return { why: 'but this one has left the crew', remedy };
    }
    if (!this.#crew.has(name)) {
      const remedy = `They go on after 'quorate crews add ${roster.crew} ${name}' at the hub.`;
      return { why: 'which is no longer in the crew', remedy };
    }
    if (roster.banned.has(name)) {
      const remedy = `They go on after ${unban} at the hub. If the device was stolen, first run 'quorate invite ${name} --replace' there.`;
      return { why: 'which the hub has banned', remedy };
    }
    if (this.#stored.banned.includes(name))
      return { why: 'which this site has banned', remedy: `They go on after ${unban} here.` };
    return undefined;
  }
}
