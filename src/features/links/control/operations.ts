/** The operations with which a hub runs its fleet of sites. A site can only list its links. */

import { QuorateError } from '../../../base/errors.ts';
import type { CommandGroup } from '../../../control/command-group.ts';
import { argument, flag, option, period, text, timeout } from '../../../control/field.ts';
import { type Operation, operation } from '../../../control/operation.ts';
import { checkLinks, diagnoseSite } from './diagnosis.ts';
import { grantOperations, linkGrant, namedGrant, oneGrant } from './grants.ts';
import { listLinks } from './listing.ts';

const site = argument('<name>', 'the name of the site, which is also that of its home', text);
const grantHelp = 'what the site may do here, as JSON';

const operations: readonly Operation[] = [
  operation({
    name: 'invite',
    route: 'links invite',
    access: 'administration',
    // A repeated request runs again, because a kept answer would store the secret invitation.
    repeatable: (input) => input,
    summary: 'print the line with which a site links to this hub',
    help: `
A node of the hub must run with --accept-links. The line admits one device, so
keep it secret until it is used. Start the site with it in QUORATE_LINK.
  quorate invite shop-7 --grant shop.json
  quorate invite shop-7 --replace`,
    input: {
      name: site,
      grant: option('--grant <file>', `${grantHelp}; a new name needs a grant`, linkGrant),
      namedGrant,
      crew: option('--crew <name>', "let the site join this crew from 'quorate crews'", text),
      expiresInMs: option('--expires-in <time>', 'how long the invitation can be redeemed (default: 7 days)', period),
      replace: option('--replace', 'give a name that is in use to a new device, or to one refused as a copy', flag),
      timeoutMs: timeout(),
    },
    run(mesh, input, { signal }) {
      const { name, namedGrant: named, ...options } = input;
      return mesh.links.invite(name, { ...options, ...(named !== undefined && { grant: oneGrant(input) }), signal });
    },
    text: (line) => `${line}\n`,
    isVerbatim: true,
  }),
  listLinks,
  diagnoseSite,
  operation({
    name: 'links grant',
    access: 'administration',
    summary: 'replace the grant of a site, whether or not it is online',
    input: { name: site, grant: option('--grant <file>', grantHelp, linkGrant), namedGrant, timeoutMs: timeout() },
    check: oneGrant,
    async run(mesh, { name, timeoutMs, ...grants }, { signal }) {
      await mesh.links.setGrant(name, oneGrant(grants), { timeoutMs, signal });
      return { granted: name };
    },
    text: ({ granted }) => `The new grant of ${granted} is in force.\n`,
  }),
  ...grantOperations,
  operation({
    name: 'links rotate',
    access: 'local',
    summary: 'give this hub a new key, which sites follow when they are online',
    input: { timeoutMs: timeout() },
    async run(mesh, options, { signal }) {
      await mesh.links.rotateKey({ ...options, signal });
      return { key: await mesh.links.key({ ...options, signal }) };
    },
    text: ({ key }) => `The hub's key is now ${key}.\nTake a backup: sites refuse a hub that has an earlier key.\n`,
  }),
  operation({
    name: 'links key',
    access: 'administration',
    isReading: true,
    summary: 'print the public key of this hub or site',
    input: { timeoutMs: timeout() },
    async run(mesh, options, { signal }) {
      const key = await mesh.links.key({ ...options, signal });
      if (key !== undefined) return key;
      const message = 'There is no key yet. A hub gets one with its first invitation, and a site when it redeems one.';
      throw new QuorateError('NOT_FOUND', message);
    },
    text: (key) => `${key}\n`,
  }),
];

export const links: CommandGroup = {
  name: 'links',
  summary: 'show and manage the sites that are linked to a hub',
  section: 'mesh',
  operations,
  diagnose: checkLinks,
};
