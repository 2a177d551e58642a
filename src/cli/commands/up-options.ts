import * as v from 'valibot';
import { QuorateError } from '../../base/errors.ts';
import { leastStopSeconds } from '../../base/hosting.ts';
import {
  argument,
  flag,
  flagOrText,
  type Kind,
  names,
  oneOf,
  option,
  period,
  size,
  text,
  wholeFrom,
  words,
} from '../../control/field.ts';
import { given, type Input } from '../../control/operation.ts';
import { networkKeyIn, networkKeyVariable, readNetworkKey } from '../../control/shell/network-key.ts';
import { linkGrant } from '../../features/links/control/grants.ts';
import type { Logger, MeshOptions } from '../../index.ts';
import { projectSettings } from '../../integrations/process/project.ts';
import { anyListenAddress, listenAddress } from '../../integrations/web/mounts.ts';
import { findProject } from '../../storage/project.ts';
import { addresses } from '../addresses.ts';
import { encryptionKeyFile, keyIn } from '../encryption-key.ts';
import { isStandardInput } from '../input.ts';

/** Log levels, written as `info` or `membership=debug,rest=warn`. `createMesh` validates them. */
const levels: Kind<NonNullable<MeshOptions['logLevel']>> = {
  schema: v.any(),
  parse: (typed = '') =>
    typed.includes('=') ? Object.fromEntries(typed.split(',').map((one) => one.split('='))) : typed,
};

/** Leaves the node a minute of the 90 seconds that the templates allow for a stop. */
const longestCommandStopMs = 30_000;

const noTime = 'must be a time from 1s to 1d, with its unit';
const tooShort = 'must be a time of at least 10s, with its unit';
const upToADay: Kind<number> = {
  ...period,
  schema: v.pipe(v.number(noTime), v.minValue(1_000, noTime), v.maxValue(86_400_000, noTime)),
};

export const input = {
  program: argument('[command...]', 'your application, after --', words),
  mesh: option('--mesh <name>', 'the mesh to join; meshes with different names never merge (default: default)', text),
  project: option(
    '--project <name>',
    "take the defaults of these flags from a project's .env and environment; the name is the mesh's, unless MESH is set",
    text,
  ),
  name: option('--name <name>', 'the display name of this node (default: the host name and a number)', text),
  release: option('--release <name>', 'the version of your application, e.g. v42 (or in QUORATE_RELEASE)', text),
  zone: option('--zone <zone>', 'where this node is, e.g. eu-west-1a', text),
  home: option('--home <name>', 'the region or shard whose agents this node runs and keeps', text),
  mirrorAccess: option('--mirror-access', "keep serving this home's clients while the root is down", flag),
  hybrid: option('--hybrid', 'keep this zone working while it is cut off from the rest of the mesh', flag),
  link: option('--link <line>', "run as a site, with the line from 'quorate invite' (or in QUORATE_LINK)", text),
  site: option('--site <name>', 'with an enrolment key: the name of this site (or in QUORATE_SITE)', text),
  offer: option(
    '--offer <file>',
    "what the hub may do at this site, as JSON (default: use its home's agents; with --partner, nothing)",
    linkGrant,
  ),
  neighbours: option(
    '--neighbours [addresses]',
    "connect to the site's crew, found by multicast or at these addresses, with commas (or in QUORATE_NEIGHBOURS)",
    flagOrText,
  ),
  acceptNeighbours: option('--accept-neighbours <address...>', 'listen for them here (default: 0.0.0.0:4712)', words),
  multicast: option('--no-multicast', 'do not look for neighbours by multicast', flag),
  partner: option('--partner', "with a link: run in mode 'cluster', with locks and kinds of its own", flag),
  acceptLinks: option(
    '--accept-links <address...>',
    'run as a hub, which sites dial here, e.g. 0.0.0.0:4710',
    addresses,
  ),
  announceLinks: option('--announce-links <address...>', 'tell sites to dial these addresses instead', addresses),
  linkProxy: option('--link-proxy <url>', 'dial the hub through this HTTP proxy (or in QUORATE_LINK_PROXY)', text),
  linkPing: option('--link-ping <time>', "ping a link after this much silence (default: the hub's, or 25s)", period),
  linkPingTimeout: option(
    '--link-ping-timeout <time>',
    "wait this long for the answer (default: the hub's, or 10s)",
    period,
  ),
  dataDir: option(
    '--data-dir <dir>',
    'store the identity and data here (default: a directory per user and mesh)',
    text,
  ),
  ephemeral: option('--ephemeral', 'store nothing, and do not look for other nodes on this machine', flag),
  listen: option(
    '--listen <address...>',
    'where to listen for other nodes: a port, host:port or multiaddr (default: a free port on loopback)',
    addresses,
  ),
  announce: option('--announce <address...>', 'advertise these addresses instead of the listen addresses', addresses),
  relay: option('--no-relay', 'do not relay for members that cannot be dialled', flag),
  bootstrap: option('--bootstrap <address...>', 'addresses of members to join through; one is enough', addresses),
  networkKeyFile: option(
    '--network-key-file <file>',
    `pre-shared key, from 'quorate keygen --network' (or in ${networkKeyVariable})`,
    text,
  ),
  networkKey: option('--no-network-key', 'let anybody who reaches this node join the mesh', flag),
  allow: option('--allow <ids>', 'only these node ids may be members: id,id,…', names),
  validators: option('--validators <ids>', "the first validators of a new mesh: id,id,… ('self' is this node)", names),
  f: option(
    '--f <n>',
    'how many validators may be malicious (default: the most that the group can tolerate; 0 tolerates only crashes)',
    wholeFrom(0),
  ),
  group: option('--group <id>', "accept only this group of validators ('quorate validators' shows its id)", text),
  anchor: option('--anchor <anchor>', "with --group: start at this anchor ('quorate validators' shows it)", text),
  found: option(
    '--found <when>',
    "when to create a new mesh: once a 'majority' of --bootstrap agrees (default), or 'now' (use this for one start only)",
    oneOf('majority', 'now'),
  ),
  promoteUpTo: option(
    '--promote-up-to <n>',
    'how many members become validators (default: 4, or 3 at a site); 1 keeps laptops from becoming any',
    wholeFrom(0),
  ),
  keepAtLeast: option(
    '--keep-at-least <n>',
    'how many validators keep their seats when they stop (default: 3, once there are three); with 1 the last machine goes on alone, with the only copy',
    wholeFrom(1),
  ),
  trustChanges: option(
    '--trust-changes',
    'vote for every change of the validators that another validator votes for',
    flag,
  ),
  durable: option(
    '--no-durable',
    'keep the validator log in memory only; such a validator must never be restarted',
    flag,
  ),
  quotaBytes: option(
    '--quota <size>',
    'how much the mesh, and this home, may store, e.g. 50GB (default: a third of the free disk)',
    size,
  ),
  archive: option(
    '--archive <url>',
    'back up continuously to s3://bucket/prefix or a folder (or in QUORATE_ARCHIVE)',
    text,
  ),
  homeArchive: option('--home-archive <url>', "back up this node's home here instead", text),
  archiveKeep: option('--archive-keep <time>', 'how far back a restore can go (default: 7d)', period),
  coldAfter: option(
    '--cold-after <time>',
    "move large values to the archive when unused for this long (default: 1h), or 'never'",
    period,
  ),
  takeOver: option('--take-over', 'without a lasting disk: take the mesh over through the archive', flag),
  encryptionKeyFile,
  echo: option('--echo [id]', 'register an agent that echoes its messages (default id: echo)', flagOrText),
  load: option(
    '--load <module...>',
    "import this module and call its default export with the mesh; it may also export state machines as 'machines'",
    words,
  ),
  mcp: option('--mcp <port>', "also serve coding agents, as 'quorate mcp --http' does", wholeFrom(0)),
  log: option(
    '--log <levels>',
    'the log level: warn, info or debug, or one for each part, as in membership=debug,rest=warn',
    levels,
  ),
  metrics: option(
    '--metrics <address>',
    'serve /metrics for Prometheus on this port or host:port, such as 9464',
    listenAddress,
  ),
  health: option('--health <address>', 'serve /livez and /readyz on this port or host:port', listenAddress),
  dashboard: option(
    '--dashboard [address]',
    'serve the web dashboard at this address (default: a free port on loopback)',
    anyListenAddress,
  ),
  dashboardChanges: option(
    '--dashboard-changes',
    'allow changes from the dashboard, such as approving, retrying and cancelling',
    flag,
  ),
  http: option(
    '--http <address>',
    'serve the HTTP API and WebSocket clients on this port (loopback only) or host:port',
    listenAddress,
  ),
  httpTokenFile: option(
    '--http-token-file <file>',
    "the HTTP API's own token (default: QUORATE_HTTP_TOKEN, or a generated one in the data directory)",
    text,
  ),
  httpAdmin: option('--http-admin', "also serve the administration routes, which need the API's own token", flag),
  httpOrigins: option(
    '--http-origins <origins>',
    'let web pages of these origins use the HTTP API (CORS): https://app.example,…',
    names,
  ),
  httpKeepAlive: option(
    '--http-keep-alive <time>',
    'keep idle HTTP connections for this long (default: 75s)',
    upToADay,
  ),
  httpHeartbeat: option(
    '--http-heartbeat <time>',
    'between heartbeats on quiet streams and sockets (default: 15s)',
    upToADay,
  ),
  untilIdle: option(
    '--until-idle <time>',
    'stop once the control socket has had no client for this long, e.g. 30s',
    period,
  ),
  stopWithin: option(
    '--stop-within <time>',
    'the time that your platform allows from SIGTERM to SIGKILL, e.g. 10s (default: 90s is enough)',
    { ...period, schema: v.pipe(v.number(tooShort), v.minValue(1_000 * leastStopSeconds, tooShort)) },
  ),
  agentEvents: option('--no-agent-events', 'do not print each agent that comes, changes or goes', flag),
  control: option('--no-control', 'do not open a control socket; other commands then cannot reach this node', flag),
};
export type Options = Input<typeof input>;

/** Adds the settings of `--project`, where no flag is given. */
export function withProject(options: Options): Options {
  if (options.project === undefined) return options;
  const { mesh, release, listen, announce, bootstrap, dataDir, archive, stopWithinMs } = projectSettings(
    options.project,
  );
  const lists = Object.entries({ listen, announce, bootstrap }).filter(([, list]) => list?.length);
  const others = given({ mesh, release, dataDir, takeOver: archive && true, stopWithin: stopWithinMs });
  return { ...Object.fromEntries(lists), ...others, ...given(options) } as Options;
}

/** Outside a project, a node without code of its own is only a tool. It joins the unnamed mesh of whichever project. */
export function withMesh(options: Options): Options {
  const hasCode = (options.load ?? options.program ?? options.untilIdle) !== undefined;
  return hasCode || findProject() !== undefined ? options : { mesh: 'default', ...options };
}

/** Returns how long the command after `--` has for its stop. It does the work, so it gets all that the node can spare. */
export function commandStopMs({ stopWithin = Number.POSITIVE_INFINITY, program }: Options): number {
  return program === undefined ? 0 : Math.min(longestCommandStopMs, stopWithin - (1_000 * leastStopSeconds) / 2);
}

function neighboursIn({ neighbours, acceptNeighbours: listen, multicast }: Options) {
  const settings = given({ listen, multicast: multicast === false ? false : undefined });
  if (neighbours) return { ...settings, addresses: neighbours === true ? [] : neighbours.split(',') };
  if (Object.keys(settings).length === 0) return undefined;
  throw new QuorateError('INVALID_ARGUMENT', '--accept-neighbours and --no-multicast need --neighbours.');
}

function modeAndLinks(options: Options): Pick<MeshOptions, 'mode' | 'link' | 'acceptLinks'> {
  const { hybrid, link, site, offer, partner, acceptLinks, announceLinks } = options;
  const neighbours = neighboursIn(options);
  const isSite = (link ?? site ?? offer ?? partner ?? neighbours) !== undefined || Boolean(process.env['QUORATE_LINK']);
  const pace = given({ pingMs: options.linkPing, pingTimeoutMs: options.linkPingTimeout });
  if (!isSite && options.linkProxy !== undefined)
    throw new QuorateError('INVALID_ARGUMENT', '--link-proxy is for a site: add --link, or set QUORATE_LINK.');
  if (!isSite && acceptLinks === undefined && Object.keys(pace).length > 0)
    throw new QuorateError('INVALID_ARGUMENT', 'The flags of the ping need a link: add --link or --accept-links.');
  return {
    mode: hybrid || (isSite && !partner) ? 'hybrid' : 'cluster',
    ...(isSite && {
      link: given({ invitation: link, name: site, proxy: options.linkProxy, ...pace, offer, neighbours }),
    }),
    ...(acceptLinks && { acceptLinks: { listen: acceptLinks, ...pace, ...given({ announce: announceLinks }) } }),
  };
}

/** Converts the flags to mesh options. Does not validate them, because `createMesh` does. */
export function meshOptions(options: Options, logger: Logger, piped: string): MeshOptions {
  const { mesh, name, zone, dataDir, listen, announce: announced, relay, bootstrap, allow } = options;
  const { home, release, validators, f, group, anchor, found, durable, trustChanges } = options;
  const coordination = {
    validators,
    f,
    group,
    anchor,
    found,
    promoteUpTo: options.promoteUpTo,
    keepAtLeast: options.keepAtLeast,
    quotaBytes: options.quotaBytes,
    durable: durable === false || (options.ephemeral && dataDir === undefined) ? false : undefined,
    changes: trustChanges ? 'trust' : undefined,
  };
  const chosen = { mesh, name, zone, home, dataDir, listen, announce: announced, relay, bootstrap, allow };
  const discover = options.ephemeral ? false : undefined;
  const { networkKeyFile: keyFile } = options;
  const readKey = () => (isStandardInput(keyFile) ? networkKeyIn(piped, 'standard input') : readNetworkKey(keyFile));
  const networkKey = options.networkKey === false ? false : readKey();
  const archive = given({
    url: options.archive,
    homeUrl: options.homeArchive,
    keepMs: options.archiveKeep,
    coldAfterMs: options.coldAfter,
    takeOver: options.takeOver,
  });
  return {
    ...modeAndLinks(options),
    logger,
    logLevel: options.log ?? 'warn',
    ...(options.mirrorAccess && { mirrorAccess: true }),
    ...(Object.keys(archive).length > 0 && { archive }),
    ...(options.stopWithin !== undefined && { stopWithinMs: options.stopWithin - commandStopMs(options) }),
    ...keyIn(options.encryptionKeyFile),
    ...given({ ...chosen, release, discover, networkKey, coordination: given(coordination) }),
  } as MeshOptions;
}
