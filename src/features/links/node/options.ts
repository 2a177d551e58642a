/** The option `link`: what it implies for the other options, and which of them contradict it. */

import * as v from 'valibot';
import type { Permission, Resource } from '../../../base/access/access.ts';
import { grantEntries, permissionsOf, resources } from '../../../base/access/grant.ts';
import { asMultiaddr } from '../../../base/addresses.ts';
import { type Problems, problemOf, problemsIn } from '../../../base/checks/arguments.ts';
import { isQuorateError } from '../../../base/errors.ts';
import { paceEntries } from '../../../base/links/pace-schema.ts';
import type { MeshOptions } from '../../../node/options.ts';
import type { ResolvedOptions } from '../../../node/resolved-options.ts';
import { decodeInvitation, type Invitation } from '../wire/invitation.ts';
import { siteName } from '../wire/shapes.ts';

const linkVariable = 'QUORATE_LINK';
const proxyVariable = 'QUORATE_LINK_PROXY';
const neighboursVariable = 'QUORATE_NEIGHBOURS';
export const siteVariable = 'QUORATE_SITE';

export const neighboursPort = 4712;

const noInvitation = "must be the line that 'quorate invite' has printed";

const crossing: readonly Resource[] = [
  'agents',
  'workflows',
  'runs',
  'rounds',
  'tasks',
  'maps',
  'variables',
  'documents',
];

/** Verbs that a link's grant refuses: a site can only `read` its mirror, and `report` its trials. */
const unmirroredVerbs: readonly string[] = ['write', 'rate', 'try'];

const fitsMirror = (permission: Permission): boolean =>
  typeof permission === 'string' || !permission.can?.some((verb) => unmirroredVerbs.includes(verb));

function mirrored(resource: 'maps' | 'variables', verbs: string): v.GenericSchema {
  return v.pipe(
    grantEntries[resource] as v.GenericSchema<readonly Permission[] | undefined>,
    v.check(
      (permissions = []) => permissions.every(fitsMirror),
      `are mirrored across a link, so grant ${verbs}; to change one, call an agent of the hub`,
    ),
  );
}

/** A site merges the hub's copy with its own, so it cannot write a document without reading it. */
const mergedDocuments = v.pipe(
  grantEntries.documents as v.GenericSchema<readonly Permission[] | undefined>,
  v.check(
    (permissions = []) => permissions.every((one) => typeof one === 'string' || one.can?.join() !== 'write'),
    "are merged across a link, so grant 'read' with 'write'",
  ),
);

/** The fields of a link's grant or offer. A permission that could have no effect is refused. */
export const linkGrantEntries = {
  ...grantEntries,
  ...v.entriesFromList(
    resources.filter((resource) => !crossing.includes(resource)),
    v.optional(v.never('do not cross a link; grant the action of an agent that uses them')),
  ),
  maps: mirrored('maps', "'read'"),
  variables: mirrored('variables', "'read' or 'report'"),
  documents: mergedDocuments,
  subject: v.optional(v.never("must be left out, because the subject of a link is 'link:NAME'")),
};

/** The value may hold a password, so this quotes nothing of it. */
const noProxy =
  'must be a URL such as http://USER:PASSWORD@proxy.example:3128, without a path, and with special characters percent-encoded';

function isProxy(given: unknown): boolean {
  const url = typeof given === 'string' ? URL.parse(given) : null;
  return url !== null && /^https?:$/.test(url.protocol) && `${url.pathname}${url.search}${url.hash}` === '/';
}

const portOf = (given: string): string =>
  /^[\w.-]*[a-z.][\w.-]*$|^\[.*\]$/i.test(given) ? `${given}:${neighboursPort}` : given;
const noAddress = `must be an address such as 192.168.1.20, till-1.lan:${neighboursPort} or 0.0.0.0:${neighboursPort}`;
const nearby = v.array(
  v.pipe(
    v.string(noAddress),
    v.trim(),
    v.transform((given) => asMultiaddr(portOf(given))),
    v.regex(/^\/(?:(?:ip[46]|dns[46]?)\/[^/]+\/tcp\/\d{1,5}|memory\/\w+)$/, noAddress),
  ),
  'must be a list of addresses',
);
const neighbourSettings = v.strictObject(
  {
    listen: v.optional(v.pipe(nearby, v.nonEmpty('must have an address'))),
    addresses: v.optional(nearby, []),
    multicast: v.optional(v.boolean('must be true or false'), true),
  },
  'must be true, or an object with listen, addresses or multicast',
);
const neighboursSchema = v.pipe(
  v.unknown(),
  v.transform((given) => (given === true ? {} : given || undefined)),
  v.optional(neighbourSettings),
);

const noNeighbours = 'must be true, false, or addresses such as 192.168.1.20,till-1.lan';
const neighboursInText = v.pipe(
  v.string(),
  // A word such as `yes` or `1` would pass as a host or a port.
  v.regex(/^(true|false)$|[.:/]/),
  v.transform((text): unknown => text === 'true' || (text !== 'false' && { addresses: text.split(',') })),
  neighboursSchema,
);

const linkSchema = v.strictObject({
  ...paceEntries,
  proxy: v.optional(v.custom<string | false>((given) => given === false || isProxy(given), noProxy)),
  invitation: v.pipe(v.string(noInvitation), v.trim()),
  offer: v.optional(
    v.strictObject({
      ...linkGrantEntries,
      agents: permissionsOf('agents', 'operate'),
      documents: v.optional(v.never('need no offer; the site chooses them with documents.keep')),
    }),
  ),
  name: v.optional(siteName),
  neighbours: v.optional(neighboursSchema),
  checkTokensAlone: v.optional(v.boolean('must be true or false')),
});

type Options = MeshOptions<unknown, unknown>;

type ReadInvitation = (line: string) => Partial<Pick<Invitation, 'name' | 'prefix' | 'mesh' | 'crew'>>;

interface LinkReading {
  readonly link?: ResolvedOptions['link'];
  readonly implied?: Pick<Options, 'mode' | 'name' | 'home' | 'listen'>;
  readonly problems: Problems;
}

export function readLink(
  options: Options,
  env: NodeJS.ProcessEnv,
  read: ReadInvitation = decodeInvitation,
): LinkReading {
  if (typeof options !== 'object') return { problems: {} };
  const { mode = 'hybrid' } = options;
  const line = (mode !== 'local' && env[linkVariable]) || undefined;
  const { link: given = line } = options;
  if (given === undefined || given === false) return { problems: {} };
  const isLong = typeof given === 'object' && given !== null;
  const long = isLong ? { ...given, invitation: given.invitation ?? line } : { invitation: given };
  const source = line !== undefined && long.invitation === line ? linkVariable : 'link';
  const refused = (problems: Problems): LinkReading => ({ implied: { mode }, problems });
  if (mode === 'local') return refused({ link: "needs a disk and a network; leave out mode: 'local'" });

  const parsed = v.safeParse(linkSchema, long, { message: problemOf });
  if (!parsed.success) {
    const found = Object.entries(problemsIn(parsed.issues));
    return refused(Object.fromEntries(found.map(([path, text]) => [isLong ? `link.${path}` : source, text])));
  }
  const proxy = (parsed.output.proxy ?? env[proxyVariable]) || undefined;
  if (proxy !== undefined && !isProxy(proxy)) return refused({ [proxyVariable]: noProxy });
  const inEnv =
    (!('neighbours' in long && long.neighbours !== undefined) && env[neighboursVariable]?.trim()) || 'false';
  const fromEnv = v.safeParse(neighboursInText, inEnv);
  if (!fromEnv.success) return refused({ [neighboursVariable]: noNeighbours });
  if (fromEnv.output !== undefined && mode === 'cluster')
    return refused({ [neighboursVariable]: "is for the devices of a site; unset it, or use mode: 'hybrid'" });
  const neighbours = parsed.output.neighbours ?? fromEnv.output;
  let invitation: ReturnType<ReadInvitation>;
  try {
    invitation = read(parsed.output.invitation);
  } catch (error) {
    if (!isQuorateError(error)) throw error;
    return refused({ [source]: `cannot be used. ${error.message.replace(/\.$/, '')}` });
  }
  const stated = parsed.output.name ?? (env[siteVariable]?.trim() || undefined);
  const chosen = stated ?? invitation.name ?? options.home ?? (mode === 'hybrid' ? options.zone : undefined);
  const nameSource = stated === parsed.output.name ? 'link.name' : siteVariable;
  // The other options can be checked before `withOwnName` has looked at the disk.
  const name = chosen ?? 'unnamed';
  const [issue] = v.safeParse(siteName, name).issues ?? [];
  if (issue !== undefined) return refused({ [nameSource]: issue.message });
  if (name !== (invitation.name ?? name))
    return refused({
      [nameSource]: `must be '${invitation.name}', as in the invitation; leave it out, or invite '${name}'`,
    });
  const naming = invitation.name === undefined && { given: chosen, prefix: invitation.prefix ?? '' };
  const ofDevice = mode === 'hybrid' && { name: options.name ?? name, listen: options.listen ?? [] };
  return {
    link: {
      ...parsed.output,
      proxy,
      name,
      ...(neighbours && { neighbours }),
      ...(naming && { naming }),
    } as ResolvedOptions['link'],
    implied: { mode, home: name, ...ofDevice },
    problems: conflicts({ ...options, mode }, name, invitation),
  };
}

function conflicts(
  options: Options,
  name: string,
  { name: invited, mesh: meshOfHub, crew }: ReturnType<ReadInvitation>,
): Problems {
  const { mode, mesh = 'default', coordination } = options;
  const problems: Problems = {};
  for (const option of mode === 'hybrid' ? (['zone', 'home'] as const) : (['home'] as const)) {
    if ((options[option] ?? name) !== name)
      problems[option] =
        invited === undefined
          ? `must be '${name}', the name of the site; leave it out`
          : `must be '${name}', as in the invitation; leave it out, or invite '${options[option]}'`;
  }
  if (options.acceptLinks !== undefined)
    problems['acceptLinks'] = `is for a hub, and this node is the site '${name}'; leave it out, or pass link: false`;
  if (mode === 'cluster') {
    for (const option of ['checkTokensAlone', 'neighbours'] as const) {
      if (typeof options.link === 'object' && options.link?.[option])
        problems[`link.${option}`] = "is for the devices of a site; leave it out, or use mode: 'hybrid'";
    }
    if (crew !== undefined)
      problems['mode'] =
        `must be 'hybrid' for a site of the crew '${crew}'; leave it out, or invite the site without one`;
    if (mesh === meshOfHub && options.discover !== false)
      problems['mesh'] =
        `is also the name of the hub's mesh, which this node would join on the same machine; choose another, or pass discover: false`;
    return problems;
  }
  const noRoot = "is about the validators of a whole mesh, and a linked site has only its home's";
  for (const option of ['validators', 'f', 'group'] as const) {
    if (coordination?.[option] !== undefined) problems[`coordination.${option}`] = `${noRoot}; leave it out`;
  }
  if (options.mirrorAccess === true)
    problems['mirrorAccess'] = 'is for members; a linked site signs and checks its own tokens, so leave it out';
  return problems;
}
