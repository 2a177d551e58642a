/** The services of links. The links exist early, because other parts route over them, and connect last. */

import { unguarded } from '../../agents/shared/guard/guard.ts';
import { stopped } from '../../base/errors.ts';
import { partOf } from '../../node/parts.ts';
import { defineService } from '../../node/service.ts';
import type { Needs } from '../../node/service-parts.ts';
import { MapReducer } from '../../protocols/coordination/primitives/atoms/map-reducer.ts';
import type { ChannelDrivers } from '../messages/node/drivers.ts';
import type { HomeRounds } from '../rounds/records/home-rounds.ts';
import { MirroredMaps } from './mirrors/rows/reducer.ts';
import { callAcrossLinks } from './node/link-calls.ts';
import { loadMail } from './node/load-side.ts';
import { mirrorOfSite, serveMirrorsAtHub, unmirroredFindings } from './node/mirrors.ts';
import { NodeLinks } from './node/node-links.ts';
import { followBanOfPeer, LinksReducer } from './validator/reducer.ts';

export const linksService = defineService({
  name: 'links',
  logsAs: 'membership',
  reducers: () => [new LinksReducer()],
  // On a kind with hosts, a link can only call and read.
  guards: unguarded('links'),
  onBan: followBanOfPeer,
  start: (assembly, { platform, entries, policies }: Needs<'platform' | 'entries' | 'policies'>) => ({
    links: new NodeLinks({ ...assembly, entries, policies, networking: platform.member }, platform.former),
    unlinking: new AbortController(),
  }),
  stop({ links, unlinking }) {
    unlinking.abort(stopped());
    return links.stop();
  },
  findings: ({ links }) => links.findings(),
});

export const siteMirrorService = defineService({
  name: 'mirror',
  extend: (reducer) => (reducer instanceof MapReducer ? new MirroredMaps(reducer) : undefined),
  start: async (assembly, { links, homes, entries }: Needs<'links' | 'homes' | 'entries'>) => ({
    mirror: await mirrorOfSite(assembly, links, homes, entries),
  }),
  findings: ({ mirror, links }) => mirror?.findings() ?? unmirroredFindings(links),
});

export const hubMirrorsService = defineService({
  name: 'mirrors',
  start: (
    assembly,
    { links, homes, variableEntries, variables }: Needs<'links' | 'homes' | 'variableEntries' | 'variables'>,
  ) => serveMirrorsAtHub(assembly, { links, root: homes.root, entries: variableEntries, variables }),
});

interface Crossing
  extends Needs<
    'homes' | 'registry' | 'messaging' | 'agents' | 'hosts' | 'definitions' | 'outbox' | 'subjects' | 'access'
  > {
  readonly links: NodeLinks;
  /** Aborts just before the links stop. */
  readonly unlinking: AbortController;
  readonly channels: ChannelDrivers;
  readonly rounds: HomeRounds;
}

/** Lets messages and calls cross the links, and connects them. It replaces `access` by one that reaches the peers too. */
export const linkTrafficService = defineService({
  name: 'traffic across links',
  logsAs: 'agents',
  async start(assembly, parts: Crossing) {
    const { links, homes, registry, messaging, agents, hosts, definitions, outbox, rounds, channels, access } = parts;
    links.whenUsed(async () => {
      const { clock } = partOf(assembly, 'coordination');
      const mail = await loadMail?.();
      if (mail !== undefined) channels.useCarrier(mail.connectMail({ links, homes, hosts, clock }));
    });
    const forCalls = { ...assembly, ...parts.subjects, registry, messaging, definitions, outbox, rounds, access };
    const linked =
      'hosts' in agents ? callAcrossLinks({ ...forCalls, agents, stopping: parts.unlinking.signal }) : access;
    await links.start({ homes, definitions, channels: () => channels.statuses() });
    return { access: linked };
  },
});
