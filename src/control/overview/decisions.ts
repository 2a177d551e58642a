/** The votes and auctions of the overview. A sealed bid has no amount here until its bidder has revealed it. */
import { latest } from '../../base/forwarding.ts';
import type { Value } from '../../base/value.ts';
import type { Mesh } from '../../node/mesh.ts';
import { defaultHome } from '../default-home.ts';
import { preview, toJson } from '../json.ts';
import { plural } from '../text.ts';
import { Absence } from './absence.ts';
import type { DecisionRow, Decisions, PartyRow } from './overview.ts';

type Read = NonNullable<Mesh['coordination'][typeof latest]>;
type Latest = Awaited<ReturnType<Read>>[number];
type Vote = Latest['votes'][number];
type Auction = Latest['auctions'][number];

const timeoutMs = 2_000;
const maxSubject = 500;
const maxValue = 80;

const mechanisms: Readonly<Record<Auction['terms']['mechanism'], string>> = {
  sealedBidSecondPrice: 'sealed, second price',
  sealedBidFirstPrice: 'sealed, first price',
  english: 'English',
  dutch: 'Dutch',
};

export const noDecisions: Decisions = { rows: [], hasMore: false };

/** Returns those that are open, the most urgent first, and then those that have ended, the latest first. */
export async function readDecisions(mesh: Mesh, signal: AbortSignal, absence = new Absence(mesh)): Promise<Decisions> {
  const read = async (home: string): Promise<Latest[]> =>
    (await mesh.homes.at(home)[latest]?.({ timeoutMs, signal, consistency: 'local' })) ?? [];
  const own = mesh.homes.list().filter(({ isOwn }) => isOwn);
  const homes = new Set([defaultHome(mesh), ...[...own, ...absence.homes].map(({ name }) => name)]);
  const groups = (await Promise.all([...homes].map((home) => absence.or(home, read(home), [])))).flat();
  const rows = groups.flatMap(({ votes, auctions }) => [...votes.map(voteRow), ...auctions.map(auctionRow)]);
  rows.sort((a, b) => Number(b.isOpen) - Number(a.isOpen) || (a.endsAt - b.endsAt) * (a.isOpen ? 1 : -1));
  return { rows, hasMore: groups.some(({ hasMore }) => hasMore) };
}

function voteRow({ proposal: { id, proposal, rule, participants, votes, ...times }, decided }: Vote): DecisionRow {
  const byAgent = new Map(votes.map((vote) => [vote.agent, vote]));
  // Most votes share one value, which may be large.
  const values = new Set([...votes.map(({ value }) => value), decided?.value]);
  const proposed = toJson(proposal ?? null);
  const others = new Set([...values].filter((value) => toJson(value ?? null) !== proposed));
  const instead = (value: Value): string => (others.has(value) ? ` ${preview(value, maxValue)} instead` : '');
  const parties = participants.map(({ agent, weight }): PartyRow => {
    const vote = byAgent.get(agent);
    const weighed = weight === 1 ? '' : ` (weight ${weight})`;
    if (vote === undefined)
      return { agent, tone: 'quiet', said: `${decided ? 'did not vote' : 'has not voted'}${weighed}` };
    const said = vote.accept ? `accepts${instead(vote.value)}` : 'rejects';
    return { agent, tone: vote.accept ? 'good' : 'bad', said: said + weighed, reason: vote.reason };
  });
  const accepting = votes.filter(({ accept }) => accept).length;
  const counts = `${accepting} for, ${votes.length - accepting} against, ${participants.length - votes.length} missing`;
  const outcome = decided?.accepted ? `accepted${instead(decided.value)}` : (decided?.outcome ?? 'open');
  return {
    sort: 'vote',
    id,
    subject: preview(proposal, maxSubject),
    rule: typeof rule === 'string' ? rule : Object.entries(rule).flat().join(' '),
    isOpen: decided === undefined,
    tone:
      decided === undefined ? 'doubtful' : decided.accepted ? 'good' : decided.outcome === 'rejected' ? 'bad' : 'quiet',
    standing: `${outcome}: ${counts}`,
    openedAt: times.openedAt,
    endsAt: decided?.decidedAt ?? times.deadlineAt,
    parties,
  };
}

function auctionRow(auction: Auction): DecisionRow {
  const { id, terms, bids, leader, result, openedAt, endsAt } = auction;
  const best = result === undefined ? leader : result.winner;
  const bidding = bids
    .toSorted((a, b) => (b.amount ?? -1) - (a.amount ?? -1))
    .map(({ agent, node, amount }): PartyRow => {
      if (amount === undefined)
        return result
          ? { agent, tone: 'bad', said: 'did not reveal its bid' }
          : { agent, tone: 'doubtful', said: 'has a sealed bid' };
      const isBest = agent === best?.agent && node === best.node;
      return { agent, tone: isBest ? 'good' : 'doubtful', said: `bids ${amount}` };
    });
  const silent = (terms.bidders ?? [])
    .filter(({ agent }) => !bids.some((bid) => bid.agent === agent))
    .map(({ agent }): PartyRow => ({ agent, tone: 'quiet', said: result ? 'did not bid' : 'has not bid' }));
  const counts = `${plural(bids.length, 'bid')}${silent.length > 0 ? `, ${silent.length} missing` : ''}`;
  return {
    sort: 'auction',
    id,
    subject: preview(terms.resource, maxSubject),
    rule: `${mechanisms[terms.mechanism]}${terms.reserve > 0 ? `, reserve ${terms.reserve}` : ''}`,
    isOpen: result === undefined,
    tone: result === undefined ? 'doubtful' : result.sold ? 'good' : 'quiet',
    standing: `${standingOf(auction)}: ${counts}`,
    openedAt,
    endsAt,
    parties: [...bidding, ...silent],
  };
}

function standingOf({ terms, phase, minimum, leader, result }: Auction): string {
  if (result !== undefined) return result.winner ? `sold to ${result.winner.agent} for ${result.price}` : 'not sold';
  if (terms.mechanism === 'dutch') return `offered for ${minimum}`;
  return leader === undefined ? phase : `${leader.agent} leads with ${leader.amount}`;
}
