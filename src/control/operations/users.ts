/** Operations on all that one user has caused. */

import * as v from 'valibot';
import type { SubjectItem } from '../../base/access/subjects.ts';
import { ignoring } from '../../base/catching.ts';
import { QuorateError } from '../../base/errors.ts';
import { subjectOfLink } from '../../base/links/links.ts';
import { peerIn } from '../../base/links/users.ts';
import { byteSize } from '../../base/reporting/figures.ts';
import { printable } from '../../base/reporting/printable.ts';
import type { Mesh } from '../../node/mesh.ts';
import { argument, flag, option, text, wholeFrom } from '../field.ts';
import { toJson } from '../json.ts';
import { attributed } from '../logged.ts';
import { type Operation, operation } from '../operation.ts';
import { act } from '../overview/actions.ts';
import { paint, plural, table } from '../text.ts';
import { lacking, without } from './listing.ts';

const subject = argument('<subject>', 'the id of the user', text);
const kinds = option(
  '--kinds <names>',
  "kinds whose agents KIND/SUBJECT are the user's: a,b (default: all, unless the subject is a number)",
  {
    schema: v.array(v.string(), 'must be names of kinds'),
    parse: (typed) => `${typed}`.split(',').map((name) => name.trim()),
  },
);

const reasons = { shared: 'it may have the data of others', open: 'it is still in use; erase again later' };
const notErased =
  "A linked site erases when it is back, unless 'quorate homes forget' gives it up. For another home, repeat this later.";
const nameOf = ({ name, key }: SubjectItem): string => printable(key === undefined ? name : `${name} ${key}`);

const isLink = (name: string): boolean => name === subjectOfLink(peerIn(name) ?? '');

function whereOwed(user: string): string {
  const { command } = act('List', 'workflows list', {}, { flags: { owed: true, subject: user } });
  return `Any message that the ban has ended is kept for a rerun: ${command}\n`;
}

/** A ban of the wrong subject would succeed, and leave a stolen device connected. */
async function refuseMisnamedLink({ links }: Mesh, user: string): Promise<void> {
  // A shard must be able to ban while the root, which lists the links, is down.
  const all = await links.list({ timeoutMs: 3_000 }).catch(ignoring('NO_QUORUM', 'NO_VALIDATORS', 'TIMED_OUT'));
  if (all === undefined) return;
  const names = new Set(all.map(({ name }) => name));
  const refusal = (why: string): QuorateError =>
    new QuorateError('INVALID_ARGUMENT', `Nobody was banned: ${why}. For a user of that name, add --user.`);
  if (names.has(user)) throw refusal(`'${user}' is a link, whose subject is '${subjectOfLink(user)}'`);
  const peer = peerIn(user);
  if (peer !== undefined && !names.has(peer)) throw refusal(`there is no link '${peer}'. 'quorate links' lists them`);
}

export const users: readonly Operation[] = [
  operation({
    name: 'access usage',
    access: 'administration',
    isReading: true,
    summary: 'list the users who store most, with their open work',
    input: {
      subject: argument('[subject]', 'only this user', text),
      limit: option('--limit <n>', 'how many users (default 20, at most 100)', wholeFrom(1)),
      without,
    },
    run: ({ access }, { without: homes, ...options }, { signal }) =>
      lacking(homes, (onAbsent) => access.usage({ ...options, signal, onAbsent })),
    text(all) {
      if (all.length === 0) return `${paint.dim('No user has stored anything.')}\n`;
      const rows = all.map((one) => [printable(one.subject), byteSize(one.storedBytes), `${one.openWork}`]);
      return table(['SUBJECT', 'STORED', 'OPEN WORK'], rows);
    },
  }),
  attributed(
    operation({
      name: 'access ban',
      help: `
A user's alarms are suspended until 'access unban'. Her cancelled messages stay
owed, and can be run again then. A link is disconnected, and the messages that
it has delivered take effect, unless you add --cancel-work.`,
      access: 'administration',
      summary: "refuse all present and future tokens of a user, and cancel the user's work",
      input: {
        subject,
        keepWork: option('--keep-work', 'let open calls, runs and tasks go on', flag),
        cancelWork: option('--cancel-work', 'for a link: also cancel the messages that it has delivered', flag),
        deleteAlarms: option('--delete-alarms', 'delete the alarms, instead of suspending them', flag),
        user: option('--user', 'the subject is a user, although it looks like a link', flag),
      },
      check({ keepWork, cancelWork, deleteAlarms }) {
        if (keepWork && (cancelWork || deleteAlarms))
          throw new QuorateError(
            'INVALID_ARGUMENT',
            '--keep-work goes with neither --cancel-work nor --delete-alarms.',
          );
      },
      async run(mesh, { subject: banned, keepWork, cancelWork, deleteAlarms, user: isUser }, { operator: by, reason }) {
        const mayBeLink = !isUser && mesh.status().links !== undefined;
        if (mayBeLink) await refuseMisnamedLink(mesh, banned);
        const byDefault = mayBeLink && isLink(banned) && !cancelWork ? undefined : 'cancel';
        await mesh.access.ban(banned, {
          work: keepWork ? 'keep' : byDefault,
          alarms: deleteAlarms ? 'delete' : undefined,
          by,
          reason,
        });
      },
      text(_answer, _reader, { subject: banned, keepWork, cancelWork, user: isUser }) {
        const keeps = keepWork || (!isUser && isLink(banned) && !cancelWork);
        return keeps ? 'banned\n' : `banned\n${whereOwed(banned)}`;
      },
    }),
  ),
  operation({
    name: 'access unban',
    access: 'administration',
    summary: "lift the ban of a user or link, and resume the user's alarms",
    input: { subject },
    async run({ access }, { subject: user }) {
      // A home must be able to lift its own ban while the root, which lists the bans, is down.
      const bans = await access.banned().catch(ignoring('NO_QUORUM', 'NO_VALIDATORS', 'TIMED_OUT'));
      await access.unban(user);
      return bans?.every((ban) => ban.subject !== user) ? { wasBanned: false } : undefined;
    },
    text(answer, _reader, { subject: user }) {
      if (answer?.wasBanned === false)
        return `'${printable(user)}' was not banned. 'quorate access banned' lists who is.\n`;
      const next = isLink(user) ? 'The site connects at its next attempt' : 'The user needs a new token';
      return `The ban is lifted. ${next}.\n${whereOwed(user)}`;
    },
  }),
  operation({
    name: 'access banned',
    access: 'administration',
    isReading: true,
    summary: 'list the users who are banned',
    input: {},
    run: ({ access }) => access.banned(),
    text(all) {
      const rows = all.map((ban) => [printable(ban.subject), new Date(ban.bannedAt).toISOString()]);
      return all.length === 0 ? `${paint.dim('Nobody is banned.')}\n` : table(['SUBJECT', 'SINCE'], rows);
    },
  }),
  operation({
    name: 'access export',
    access: 'administration',
    isReading: true,
    summary: 'print all data of a user, as one line of JSON for each item',
    input: { subject, kinds, without },
    async *run({ access }, { subject: user, without: homes, ...options }, { signal }) {
      const absent: string[] = [];
      yield* access.export(user, { ...options, signal, onAbsent: (home) => absent.push(home) });
      await lacking(homes, async (onAbsent) => absent.map((home) => onAbsent(home)));
    },
    text: (item) => `${toJson(item)}\n`,
  }),
  operation({
    name: 'access erase',
    access: 'administration',
    // A stored answer would name the user.
    repeatable: (input) => input,
    summary: "revoke a user's tokens, and delete all that is the user's alone",
    input: { subject, kinds, without },
    run: ({ access }, { subject: user, without: homes, ...options }, { signal }) =>
      lacking(homes, (onAbsent) => access.erase(user, { ...options, signal, onAbsent }), notErased),
    text({ erased, kept }) {
      const rows = kept.map((item) => [item.type, nameOf(item), reasons[item.reason]]);
      return `${plural(erased, 'item')} erased\n${rows.length === 0 ? '' : table(['KEPT', 'NAME', 'BECAUSE'], rows)}`;
    },
    outcome: ({ kept }) => (kept.some(({ reason }) => reason === 'open') ? 'notInTime' : undefined),
  }),
];
