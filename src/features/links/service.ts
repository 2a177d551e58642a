/** The services of links. The links exist early, because other parts route over them, and connect last. */

import { unguarded } from '../../agents/shared/guard/guard.ts';
import { stopped } from '../../base/errors.ts';
import { hubName } from '../../base/links/links.ts';
import { type Finding, warn } from '../../base/reporting/finding.ts';
import { partOf } from '../../node/parts.ts';
import { defineService } from '../../node/service.ts';
import type { Needs } from '../../node/service-parts.ts';
import { MapReducer } from '../../protocols/coordination/primitives/atoms/map-reducer.ts';
import type { Bulk } from '../bulk/service.ts';
import type { ChannelDrivers } from '../messages/node/drivers.ts';
import type { HomeRounds } from '../rounds/records/home-rounds.ts';
import type { Selections } from '../selections/service.ts';
import { CouriersReducer } from './couriers/reducer.ts';
import { MirroredMaps } from './mirrors/rows/reducer.ts';
import type { SiteMirror } from './mirrors/site/site-mirror.ts';
import { canLink, lazyCode } from './node/lazy-code.ts';
import { callAcrossLinks } from './node/link-calls.ts';
import { NameRoutes } from './node/name-routes.ts';
import { NodeLinks } from './node/node-links.ts';
import type { Vitals } from './node/side.ts';
import { followBanOfPeer, LinksReducer } from './validator/reducer.ts';
import { isOfLink } from './validator/rows.ts';

export const linksService = defineService({
  name: 'links',
  logsAs: 'membership',
  reducers: () => [new LinksReducer(), new CouriersReducer()],
  // On a kind with hosts, a link can only call and read.
  guards: unguarded('links', 'couriers'),
  onBan: followBanOfPeer,
  isOfLink,
  start: (assembly, { platform, entries, policies }: Needs<'platform' | 'entries' | 'policies'>) => ({
    links: new NodeLinks({ ...assembly, entries, policies, networking: platform.member }, platform.former),
    unlinking: new AbortController(),
  }),
  stop({ links, unlinking }) {
    unlinking.abort(stopped());
    return links.stop();
  },
  fills: ({ links }) => links.fills(),
  findings: ({ links }) => links.findings(),
});

type WithLinks<Needed> = Needed & { readonly links: NodeLinks };

export const linkRoutesService = defineService({
  name: 'routes across links',
  start: (_, { links, homes }: WithLinks<Needs<'homes'>>) =>
    links.whenUsed(() => homes.useLinks((parts) => new NameRoutes({ ...parts, links }))),
});

export const siteMirrorService = defineService({
  name: 'mirror',
  extend: (reducer) => (reducer instanceof MapReducer ? new MirroredMaps(reducer) : undefined),
  async start({ lifecycle }, { links, homes, entries }: WithLinks<Needs<'homes' | 'entries'>>) {
    // A partner has a root of its own, and mirrors nothing: a hub must not be able to replace its maps and variables.
    if (!canLink || homes.hasRoot || homes.own === undefined) return { mirror: undefined };
    const mirror = new (await lazyCode.siteMirror()).SiteMirror(links, homes.own, entries);
    lifecycle.add('mirror', () => mirror.stop());
    await mirror.load();
    return { mirror };
  },
  fills: ({ mirror }) => mirror?.fills() ?? [],
  findings: ({ mirror, links }) => mirror?.findings() ?? unmirroredFindings(links),
});

export const inheritanceService = defineService({
  name: 'former groups',
  logsAs: 'coordination',
  async start({ lifecycle, options, clock, rng }, { homes }: Needs<'homes'>) {
    const home = homes.own;
    if (!canLink || options.link === undefined || home?.formerGroups === undefined) return { inheritance: undefined };
    const { Inheritance } = await lazyCode.inheritance();
    const inheritance = new Inheritance({ home, takesMessages: !homes.hasRoot, options, clock, rng });
    lifecycle.add('former groups', () => inheritance.stop());
    return { inheritance };
  },
  findings: ({ inheritance }) => inheritance?.findings() ?? [],
});

/** Warns a partner that the hub has granted it what only a mirror could read. */
function unmirroredFindings(links: NodeLinks): Finding[] {
  const { maps = [], variables = [] } = (links.site !== undefined && links.grantAt(hubName)) || {};
  if (maps.length + variables.length === 0) return [];
  const found = "The hub grants maps or variables, but with mode: 'cluster' those names are this mesh's own.";
  const advice = "Remove them from the grant, and ask an agent of the hub for the values. Or use mode: 'hybrid'.";
  return [warn('mirror', found, advice)];
}

export const hubMirrorsService = defineService({
  name: 'mirrors',
  start({ lifecycle }, parts: WithLinks<Needs<'homes' | 'variableEntries' | 'variables'>>) {
    const { links, homes, variableEntries: entries, variables } = parts;
    if (links.site !== undefined) return;
    let stop: (() => void) | undefined;
    lifecycle.add('mirrors', () => stop?.());
    links.whenUsed(async () => {
      stop = (await lazyCode.hubMirrors()).serveMirrors({ links, root: homes.root, entries, variables });
    });
  },
});

type Crossing = Needs<
  | 'homes'
  | 'registry'
  | 'messaging'
  | 'agents'
  | 'hosts'
  | 'definitions'
  | 'outbox'
  | 'subjects'
  | 'access'
  | 'platform'
  | 'coordination'
  | 'variableEntries'
> & {
  readonly selections: Selections;
  readonly bulk: Bulk;
  readonly links: NodeLinks;
  /** Aborts just before the links stop. */
  readonly unlinking: AbortController;
  readonly channels: ChannelDrivers;
  readonly rounds: HomeRounds;
  readonly survey: Vitals['survey'];
  readonly mirror: SiteMirror | undefined;
};

/** Lets messages and calls cross the links, and connects them. It replaces `access` by one that reaches the peers too. */
export const linkTrafficService = defineService({
  name: 'traffic across links',
  logsAs: 'agents',
  async start(assembly, parts: Crossing) {
    const { links, homes, registry, messaging, agents, hosts, definitions, outbox, rounds, channels, access } = parts;
    links.whenUsed(async () => {
      const { connectMail } = await lazyCode.mail();
      const mail = connectMail({ ...partOf(assembly, 'coordination'), links, parties: links.parties, homes, hosts });
      links.couriers = mail.couriers;
      channels.useCarrier(mail.carrierOf);
    });
    const forCalls = { ...assembly, ...parts.subjects, registry, messaging, definitions, outbox, rounds, access };
    const { selections, bulk, unlinking } = parts;
    const linked = callAcrossLinks({ ...forCalls, links, agents, selections, bulk, stopping: unlinking.signal });
    const vitals: Vitals = {
      survey: parts.survey,
      checkHealth: assembly.checkHealth,
      members: () => parts.platform.membership.members(),
      lookAtStorage: () => parts.coordination.lookAtStorage(),
      mirrorAge: () => parts.mirror?.age,
    };
    const { variableEntries } = parts;
    await links.start({ homes, registry, variableEntries, definitions, vitals, channels: () => channels.statuses() });
    return { access: linked };
  },
});
