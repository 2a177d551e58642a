/** Why a site has no link, in the words of its health check. */
import { codeOf } from '../../../../base/catching.ts';
import { isQuorateError, messageOf } from '../../../../base/errors.ts';
import { printable } from '../../../../base/reporting/printable.ts';
import { oldestPeer } from '../../../../base/version.ts';
import type { Refusal } from '../../validator/admission.ts';

export class LinkProblem extends Error {
  override readonly name = 'LinkProblem';
  readonly advice: string;
  /** It lasts until an operator acts. */
  readonly isLasting: boolean;

  constructor(found: string, advice: string, isLasting = false) {
    super(found);
    this.advice = advice;
    this.isLasting = isLasting;
  }
}

const maxShown = 3;
const keepsTrying = 'The site goes on working, and keeps trying.';
const newInvitation = (site: string): string =>
  `run 'quorate invite ${site} --replace' at the hub, and start this device with that line. It keeps its data, and then sends its backlog.`;

/** The text may come from any host, so it is made safe for a log. */
const quoted = (error: unknown): string => printable(messageOf(error).slice(0, 300)).replace(/\.$/, '');
const whyOf = (error: unknown): string => quoted((isQuorateError(error) && error.data['why']) || error);

const waitingTexts = {
  pending: 'this device waits for approval',
  returning: 'the hub was restored from an earlier backup, so this device waits for approval',
  crowded: 'this device waits for approval, behind more others than the hub lists',
};

const refusalTexts: Readonly<Record<Exclude<Refusal, 'banned' | 'overtaken' | keyof typeof waitingTexts>, string>> = {
  unknown:
    'the hub knows neither this device nor its invitation: it has made a later one, or was restored from an earlier backup',
  used: 'another device has redeemed this invitation, or this one has lost its data directory since',
  expired: 'the invitation has expired',
  void: 'the hub has been restored since it made this invitation, which is therefore void',
  replaced: 'another device has replaced this one',
  forgotten: 'the hub has forgotten this site',
  copy: 'this is a clone or an old disk image: another copy of its disk has connected to the hub',
  rejected: "the hub's operator has rejected this device",
  revoked: 'the enrolment key has been revoked',
  exhausted: 'the enrolment key has added as many sites as it may',
  misnamed: 'the enrolment key does not admit this name',
  taken: 'a home of the hub has this name, or another device that waits for approval',
};

export function refusedBy(refusal: string, site: string, device: string): LinkProblem {
  if (Object.hasOwn(waitingTexts, refusal)) {
    const advice = `${keepsTrying} If 'quorate enrolment pending' at the hub lists the device ${device}, run 'quorate enrolment approve ${site}' there.`;
    return new LinkProblem(waitingTexts[refusal as keyof typeof waitingTexts], advice, true);
  }
  if (refusal === 'overtaken') return new LinkProblem('a later connection of this site came first', keepsTrying);
  if (refusal === 'banned')
    return new LinkProblem('the hub has banned this site', `To admit it again, unban 'link:${site}' at the hub.`, true);
  if (!Object.hasOwn(refusalTexts, refusal))
    return new LinkProblem(`the hub refuses this site (${refusal})`, "Ask the hub's operator.", true);
  const found = refusalTexts[refusal as keyof typeof refusalTexts];
  return new LinkProblem(found, `If this device is to be the site, ${newInvitation(site)}`, true);
}

export const connecting = (): LinkProblem => new LinkProblem('it is still connecting', keepsTrying);

export const bannedHub = (): LinkProblem =>
  new LinkProblem('this site has banned its hub', "To connect again, unban 'link:hub' here.");

export const oldHub = (version: string): LinkProblem =>
  new LinkProblem(
    `the hub runs Quorate ${version}, which is too old for this site`,
    `Upgrade the hub to ${oldestPeer} or later. Messages wait on both sides until then. ${keepsTrying}`,
    true,
  );

export const wrongHub = (address: string, site: string): LinkProblem =>
  new LinkProblem(
    `${address} does not have the hub's key: it is another hub, or has lost its data, or was restored with an earlier key`,
    `If that is the right hub, ${newInvitation(site)}`,
    true,
  );

export function unreachable(address: string, error: unknown): LinkProblem {
  const found = `the hub cannot be reached at ${address} (${whyOf(error)})`;
  const advice = isQuorateError(error) && error.data['advice'];
  if (typeof advice === 'string') return new LinkProblem(found, `${advice} ${keepsTrying}`, true);
  return new LinkProblem(found, `${keepsTrying} Check its network, and that a node of the hub accepts links there.`);
}

export const noDetour = (neighbour: string, error: unknown): LinkProblem =>
  new LinkProblem(`the neighbour '${neighbour}' cannot lead to the hub (${whyOf(error)})`, keepsTrying);

/** The hub has neither admitted nor refused the site, so another route may work. */
export class BrokenHandshake extends LinkProblem {}

export const failedAt = (address: string, error: unknown): LinkProblem =>
  new BrokenHandshake(
    `the handshake with ${address} has failed (${quoted(codeOf(error) ?? 'error')}: ${quoted(error)})`,
    `${keepsTrying} If this lasts, run 'quorate doctor' at the hub.`,
  );

export const lost = (reason: Error): LinkProblem =>
  new LinkProblem(`the connection was lost (${whyOf(reason)})`, keepsTrying);

export const failedHere = (error: unknown): LinkProblem =>
  new LinkProblem(`the site cannot use its own store (${quoted(error)})`, "Run 'quorate doctor' here.");

/** Sums up what the hub's addresses have answered. A wrong key counts as lasting only if nothing else is wrong. */
export function mostTelling(problems: readonly LinkProblem[]): LinkProblem {
  const sorted = problems.toSorted((one, other) => Number(other.isLasting) - Number(one.isLasting));
  const [first = connecting()] = sorted;
  const shown = [...new Set(sorted.map(({ message }) => message))].slice(0, maxShown);
  const isLasting = problems.every((problem) => problem.isLasting);
  return problems.length > 1 ? new LinkProblem(shown.join('; '), first.advice, isLasting) : first;
}
