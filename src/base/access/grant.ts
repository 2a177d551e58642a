/** What a grant allows. This is the one check of every transport. Names are compared as they are, code unit by code unit. */
import * as v from 'valibot';
import { oneOf, text, wholeFrom } from '../checks/arguments.ts';
import type { AccessGrant, ClientLimits, Need, Permission, Resource, Verbs } from './access.ts';
import { agentInIds, agentOfRun, prefixOfSubject, workflowOfRun } from './owned-ids.ts';

const ofRuns = ['read', 'approve', 'signal', 'cancel', 'manage'] as const;
const ofData = ['read', 'write', 'manage'] as const;

const verbs: { readonly [Of in Resource]: readonly Verbs[Of][] } = {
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
  votes: ['vote', 'read', 'manage'],
  auctions: ['bid', 'read', 'manage'],
  barriers: ['arrive', 'read', 'manage'],
  rounds: ['answer', 'read', 'manage'],
};
export const resources = Object.keys(verbs) as readonly Resource[];
/** These live with the agent whose id begins their name. A map or a lock of such a name is the root's. */
export const ofAgents: readonly Resource[] = ['agents', 'runs', 'rounds', 'streams', 'documents'];
const usualVerbs: readonly string[] = [
  'read',
  'call',
  'start',
  'add',
  'write',
  'report',
  'hold',
  'use',
  'vote',
  'bid',
  'arrive',
  'answer',
];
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
};

/** The limits of a link hold for all its users together. */
export const defaultLinkLimits: ClientLimits = { ...defaultLimits };

const name = text(1_024);
const count = v.optional(wholeFrom(1, 1e9));

export function permissionsOf<Of extends Resource>(resource: Of, ...furtherVerbs: Verbs[Of][]): v.GenericSchema {
  const detailed = v.pipe(
    v.strictObject({
      name: v.optional(name),
      prefix: v.optional(v.union([v.literal(''), name], 'must be a well-formed string')),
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
  readonly can?: readonly string[] | undefined;
  readonly methods?: readonly string[] | undefined;
}

/** Returns the rules that give a verb on a name. `written` turns an exact name into the form that `wanted` has. */
function entriesFor(
  permissions: readonly Permission[] = [],
  verb: string,
  wanted: string | undefined,
  written: (name: string) => string = String,
): GrantEntry[] {
  return permissions
    .map((given): GrantEntry => (typeof given === 'string' ? { name: given } : given))
    .filter(({ name: exact = '', prefix, can = usualVerbs }) => {
      if (!includesVerb(can, verb)) return false;
      return wanted === undefined || (prefix === undefined ? wanted === written(exact) : wanted.startsWith(prefix));
    });
}

/** Returns whether a grant has `call` for an agent, whatever methods it lists. */
export const namesAgent = ({ agents }: AccessGrant, agent: string): boolean =>
  entriesFor(agents, 'call', agent).length > 0;

/** What the definition of a kind says about its methods. */
export type KindMethods = Readonly<Record<'clients' | 'serverOnly' | 'sharedCalls', readonly string[]>>;

/**
 * Decides which methods are open to a client whose grant covers an agent: to `call` one, or to follow a call of it that
 * the `server` or some `other` client has made. `named` is the grant's `methods`. Only `defineAgent` gives a `kind`.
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
  const entries = entriesFor(grant[resource], verb, wanted);
  if (verb === 'call') {
    const method = part.replace(/\.start$/, '');
    const eligible = mustBeNamed ? entries.filter(({ methods }) => methods !== undefined) : entries;
    return eligible.some(({ methods }) => isMethodOpen('call', method, methodsOf?.(wanted ?? ''), methods));
  }
  if (resource === 'tasks' && verb !== 'add' && verb !== 'work' && !part.startsWith(prefixOfSubject(grant.subject)))
    return entries.some(({ can }) => can?.includes('manage'));
  if (entries.length > 0 || wanted === undefined || verb === 'start') return entries.length > 0;

  const onOwner = (of: Resource, owner: string | undefined): boolean =>
    Boolean(owner) && entriesFor(grant[of], verb, owner).length > 0;
  if (resource === 'runs') {
    const owner = agentOfRun(wanted);
    const reaches = ({ can = usualVerbs, methods }: GrantEntry): boolean => {
      // An approver must read the question of a call that somebody else has made.
      const approves = can.includes('approve') && (verb === 'approve' || verb === 'read');
      if (caller === undefined || approves || can.includes('manage')) return true;
      return caller === 'server' && isMethodOpen(caller, part, methodsOf?.(owner ?? ''), methods);
    };
    const isOfAgent = Boolean(owner) && entriesFor(grant.agents, verb, owner, agentInIds).some(reaches);
    return isOfAgent || onOwner('workflows', workflowOfRun(grant.subject, wanted));
  }
  // Only an id with a key counts: an agent 'answers' that all users call must not open each stream 'answers/…'.
  const agent = wanted.slice(0, Math.max(0, wanted.lastIndexOf('/')));
  return resource === 'streams' && verb === 'read' && agent.includes('/') && onOwner('agents', agent);
}
