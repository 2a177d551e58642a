/** What a grant allows. This is the one check of every transport. Names are compared as they are, code unit by code unit. */
import * as v from 'valibot';
import { oneOf, text, wholeFrom } from '../checks/arguments.ts';
import type { AccessGrant, ClientLimits, Need, Permission, Principal, Resource, Verbs } from './access.ts';
import { agentInIds, agentOfRun, prefixOfSubject, workflowOfRun } from './owned-ids.ts';

const ofRuns = ['read', 'approve', 'signal', 'cancel', 'manage'] as const;
const ofData = ['read', 'write', 'manage'] as const;

export const verbs: { readonly [Of in Resource]: readonly Verbs[Of][] } = {
  agents: ['call', 'serve', 'invite', ...ofRuns],
  workflows: ['start', 'serve', ...ofRuns],
  runs: ['start', ...ofRuns],
  tasks: ['add', 'read', 'approve', 'cancel', 'work', 'manage'],
  streams: ofData,
  maps: ofData,
  counters: ofData,
  variables: [...ofData, 'rate', 'try', 'report'],
  documents: ofData,
  locks: ['hold', 'read', 'manage'],
  rateLimits: ['use', 'read', 'manage'],
  votes: ['vote', 'read', 'audit', 'manage'],
  auctions: ['bid', 'read', 'audit', 'manage'],
  barriers: ['arrive', 'read', 'manage'],
  rounds: ['answer', 'read', 'audit', 'manage'],
};
export const resources = Object.keys(verbs) as readonly Resource[];
/** These live with the agent whose id begins their name. A map or a lock of such a name is the root's. */
export const ofAgents: readonly Resource[] = ['agents', 'runs', 'rounds', 'streams', 'documents'];
/** What an entry without `can` allows. Of the data that others rely on, only a document exists to be edited by users. */
const usualVerbs: typeof verbs = {
  agents: ['call', 'read'],
  workflows: ['start', 'read'],
  runs: ['start', 'read'],
  tasks: ['add', 'read'],
  streams: ['read'],
  maps: ['read'],
  counters: ['read'],
  variables: ['read'],
  documents: ['read', 'write'],
  locks: ['hold', 'read'],
  rateLimits: ['use', 'read'],
  votes: ['vote', 'read'],
  auctions: ['bid', 'read'],
  barriers: ['arrive', 'read'],
  rounds: ['answer', 'read'],
};
/** `manage` does not include these. */
const namedVerbs: readonly string[] = ['serve', 'invite', 'operate'];
/** `report` includes these, since it can score any value without them. */
const ticketVerbs: readonly string[] = ['rate', 'try'];

function includesVerb(can: readonly string[], verb: string): boolean {
  if (can.includes(verb)) return true;
  if (can.includes('manage')) return !namedVerbs.includes(verb);
  return can.includes('report') && ticketVerbs.includes(verb);
}

export const defaultLimits: ClientLimits = {
  /**
   * Requests a second of one subject on a node, unless its grant sets `limits`. More get `RATE_LIMITED`.
   * @limit Clients and HTTP
   */
  requestsPerSecond: 100,
  /**
   * Connections of one subject to a node, unless its grant sets `limits`. More get `RATE_LIMITED`.
   * @limit Clients and HTTP
   */
  connections: 32,
  /**
   * Open requests, streams and watches of one subject on a node, unless its grant sets `limits`.
   * @limit Clients and HTTP
   */
  openRequests: 256,
  /**
   * One request of a client, unless its grant sets `limits`. More is refused with `PAYLOAD_TOO_LARGE`.
   * @limit Clients and HTTP
   */
  maxBytes: 8 * 2 ** 20,
  /**
   * What one subject stores in a home, unless its grant sets `limits`. More is refused with `LIMIT_EXCEEDED`.
   * @limit Clients and HTTP
   */
  storedBytes: 2 ** 30,
  /**
   * Open calls, runs and tasks of one subject in a home, unless its grant sets `limits`. More get `LIMIT_EXCEEDED`.
   * @limit Clients and HTTP
   */
  openWork: 100_000,
};

/** The limits of a link hold for all its users together. */
export const defaultLinkLimits: ClientLimits = {
  ...defaultLimits,
  /**
   * What one side of a link stores in a home of the other, unless its grant or offer sets `limits`.
   * @limit Links
   */
  storedBytes: 16 * 2 ** 30,
  /**
   * Open calls and runs of one side of a link in a home of the other, unless its grant or offer sets `limits`.
   * @limit Links
   */
  openWork: 1_000_000,
};

/** Reports whether a grant has chosen `storedBytes` or `openWork`. Only such limits are worth a wait for validators. */
export function hasStoreLimits({ limits, peer }: Principal): boolean {
  const usual = peer === undefined ? defaultLimits : defaultLinkLimits;
  return limits.storedBytes !== usual.storedBytes || limits.openWork !== usual.openWork;
}

const name = text(1_024);
const prefix = v.pipe(
  v.union([v.literal(''), name], 'must be a well-formed string'),
  v.check(
    (given) => !/[\p{L}\p{M}\p{N}]$/u.test(given),
    "must be '' or end with a separator such as '/', because 'notes/al' would also cover 'notes/alice'",
  ),
);
const count = v.optional(wholeFrom(1, 1e9));

export function permissionsOf<Of extends Resource>(resource: Of, ...furtherVerbs: Verbs[Of][]): v.GenericSchema {
  const detailed = v.pipe(
    v.strictObject({
      name: v.optional(name),
      prefix: v.optional(prefix),
      can: v.optional(v.array(oneOf<string>(...verbs[resource], ...furtherVerbs))),
      methods: v.optional(resource === 'agents' ? v.array(v.string()) : v.never('is only for agents')),
    }),
    v.check((given) => (given.name === undefined) !== (given.prefix === undefined), 'must have a name or a prefix'),
  );
  const one = v.lazy((given) => (typeof given === 'string' ? name : detailed));
  return v.optional(v.array(one, 'must be a list of names, or of { name or prefix, can }'));
}

export const subjectSchema = text(256);
export const grantEntries = {
  subject: subjectSchema,
  limits: v.optional(
    v.strictObject({
      requestsPerSecond: count,
      connections: count,
      openRequests: count,
      bytesPerSecond: count,
      openWork: count,
      storedBytes: v.optional(wholeFrom(1, 2 ** 50)),
      maxBytes: v.optional(wholeFrom(1_024, 128 * 2 ** 20)),
    }),
  ),
  ...(Object.fromEntries(resources.map((of) => [of, permissionsOf(of)])) as Record<Resource, v.GenericSchema>),
};

interface GrantEntry {
  readonly name?: string | undefined;
  readonly prefix?: string | undefined;
  readonly can: readonly string[];
  readonly methods?: readonly string[] | undefined;
}

/** Returns the rules that give a verb on a name. `written` turns an exact name into the form that `wanted` has. */
function entriesFor(
  grant: AccessGrant,
  resource: Resource,
  verb: string,
  wanted: string | undefined,
  written: (name: string) => string = String,
): GrantEntry[] {
  const permissions: readonly Permission[] = grant[resource] ?? [];
  const usual = usualVerbs[resource];
  return permissions
    .map(
      (given): GrantEntry =>
        typeof given === 'string' ? { name: given, can: usual } : { ...given, can: given.can ?? usual },
    )
    .filter(({ name: exact = '', prefix: start, can }) => {
      if (!includesVerb(can, verb)) return false;
      return wanted === undefined || (start === undefined ? wanted === written(exact) : wanted.startsWith(start));
    });
}

/** Returns whether a grant has `call` for an agent, whatever methods it lists. */
export const namesAgent = (grant: AccessGrant, agent: string): boolean =>
  entriesFor(grant, 'agents', 'call', agent).length > 0;

/** What a definition says about its methods. For an agent without one, `clients` are the methods that it describes. */
export type KindMethods = Readonly<Record<'clients' | 'serverOnly' | 'sharedCalls', readonly string[]>>;

/**
 * Decides which methods are open to a client whose grant covers an agent: to `call` one, or to follow a call of it that
 * the `server` or some `other` client has made. `named` is the grant's `methods`.
 * Without a `kind`, this node knows no such agent: a call then fails, or is checked where it arrives.
 */
export function isMethodOpen(
  use: 'call' | 'server' | 'other',
  method: string,
  kind: KindMethods | undefined,
  named?: readonly string[],
): boolean {
  const isListed = (named ?? kind?.clients)?.includes(method) ?? true;
  if (use === 'call') return isListed && !kind?.serverOnly.includes(method);
  return kind?.sharedCalls.includes(method) || (use === 'server' && isListed);
}

export function allows(
  grant: AccessGrant,
  { verb, resource, name: wanted, part = '', mustBeNamed, caller }: Need,
  methodsOf?: (agent: string) => KindMethods | undefined,
): boolean {
  // A2A keeps the messages of all its clients in this queue and these streams.
  if (resource === 'tasks' ? wanted === 'a2a' : resource === 'streams' && wanted?.startsWith('a2a/')) return false;
  const entries = entriesFor(grant, resource, verb, wanted);
  if (verb === 'call') {
    const method = part.replace(/\.start$/, '');
    const eligible = mustBeNamed ? entries.filter(({ methods }) => methods !== undefined) : entries;
    return eligible.some(({ methods }) => isMethodOpen('call', method, methodsOf?.(wanted ?? ''), methods));
  }
  if (resource === 'tasks' && verb !== 'add' && verb !== 'work' && !part.startsWith(prefixOfSubject(grant.subject)))
    return entries.some(({ can }) => can.includes('manage'));
  if (entries.length > 0 || wanted === undefined || verb === 'start') return entries.length > 0;

  const onOwner = (of: Resource, owner: string | undefined): boolean =>
    Boolean(owner) && entriesFor(grant, of, verb, owner).length > 0;
  if (resource === 'runs') {
    const owner = agentOfRun(wanted);
    const reaches = ({ can, methods }: GrantEntry): boolean => {
      // An approver must read the question of a call that somebody else has made.
      const approves = can.includes('approve') && (verb === 'approve' || verb === 'read');
      if (caller === undefined || approves || can.includes('manage')) return true;
      return caller === 'server' && isMethodOpen(caller, part, methodsOf?.(owner ?? ''), methods);
    };
    const isOfAgent = Boolean(owner) && entriesFor(grant, 'agents', verb, owner, agentInIds).some(reaches);
    return isOfAgent || onOwner('workflows', workflowOfRun(grant.subject, wanted));
  }
  // Only an id with a key counts: an agent 'answers' that all users call must not open each stream 'answers/…'.
  const agent = wanted.slice(0, Math.max(0, wanted.lastIndexOf('/')));
  if (resource !== 'streams' || verb !== 'read' || !agent.includes('/')) return false;
  const isOfOthers = caller === 'other' && !isMethodOpen(caller, part, methodsOf?.(agent));
  return entriesFor(grant, 'agents', verb, agent).some(
    ({ can }) => !isOfOthers || can.includes('manage') || can.includes('serve'),
  );
}
