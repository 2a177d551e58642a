/** The sites of a hub, as its selections, bulk changes and commands reach them. */
import { QuorateError } from '../../../../base/errors.ts';
import { leftOutInWords } from '../../../../base/links/left-out.ts';
import type { Operand, OperatedSite } from '../../../../base/links/operations.ts';
import { whereOf } from '../../../../base/selection/conditions.ts';
import type { Sites } from '../../../bulk/node/sites.ts';
import { errorFromPeer } from '../calls/errors.ts';
import { ChangeStep } from './change-step.ts';
import { covers } from './consent.ts';
import type { OperatingParts } from './parts.ts';
import { reachOf } from './reach.ts';
import { FleetReader } from './reader.ts';
import { giveCommand } from './requests.ts';

export interface HubSites extends Sites {
  siteOf(operand: Operand): OperatedSite | undefined;
}

export function sitesOf(parts: OperatingParts): HubSites {
  const sentTurns = new Map<string, Promise<unknown>>();
  return {
    reachOf: (...asked) => reachOf(parts, ...asked),
    async readerOf(vocabulary, conditions, options) {
      const of = vocabulary.sort;
      const reach = await reachOf(parts, vocabulary, conditions, options);
      const own = reach.own && parts.selections[of]({}, whereOf(reach.own));
      if (own !== undefined && reach.sites === undefined) return own;
      return new FleetReader(parts, {
        vocabulary,
        conditions,
        own,
        sites: reach.sites ?? { names: [], leftOut: [] },
      });
    },
    advance: (...step) => new ChangeStep({ ...parts, sentTurns }, ...step).run(),
    siteOf: (operand) => siteOf(parts, operand),
  };
}

function siteOf({ homes, links, peers }: OperatingParts, operand: Operand): OperatedSite | undefined {
  const { sort, names } = operand;
  const [site, ...others] = new Set(names.map((name) => (sort === 'home' ? name : homes.linkOf(name))));
  if (site === undefined || others.length > 0 || !homes.isLinked(site)) return undefined;
  const hasConsented = covers(links.grantAt(site), operand);
  return {
    name: site,
    hasConsented,
    async run(command, options) {
      if (!hasConsented && links.peer(site) !== undefined) {
        const text = `The hub cannot run '${command.name}' at this site. ${leftOutInWords([{ site, reason: 'no-consent' }]).join('')}`;
        throw new QuorateError('NOT_PERMITTED', text, { reason: 'across-link', link: site });
      }
      const { value, error } = await peers.ask(site, giveCommand, command, options);
      if (error !== undefined) throw errorFromPeer(site, error, { id: names[0] });
      return value;
    },
  };
}
