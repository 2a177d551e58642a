/**
 * All that a grant without `can` and `methods` allows. For each sort of thing, Eve has the widest such grant and tries
 * every route, with every way to name Bob's things. A new sort, route or verb changes a list here.
 */
import { afterAll, describe, expect, it } from 'vitest';
import { allows, resources, verbs } from '../../src/base/access/grant.ts';
import type { Need, Resource } from '../../src/index.ts';
import { servedRoutes } from '../../src/integrations/http/routes.ts';
import { half } from '../simulation/seeds.ts';
import { transports } from './transports.ts';
import { giveThings, grantOf, inputsFor, meshOfUsers } from './users.ts';

interface Allowed {
  readonly verbs: string;
  /** The routes that change something, and that some input passes. */
  readonly does: string;
  /** The same for those that only read. */
  readonly reads: string;
  /** The routes whose reply has something that Bob has stored. */
  readonly shows: string;
}

const expected: Record<Resource, Allowed> = {
  // The stream is one that the server has written.
  agents: {
    verbs: 'call read',
    does: 'agents/call-each agents/call agents/stream agents/call-all',
    reads:
      'homes/of agents/list agents/search agents/select agents/count agents/attach agents/watch breakers/status workflows/list workflows/status workflows/watch workflows/result workflows/progress streams/list streams/read streams/info',
    shows: 'streams/read',
  },
  workflows: { verbs: 'start read', does: 'workflows/start', reads: 'workflows/list', shows: '' },
  // This sort names runs by their ids, whoever has started them.
  runs: {
    verbs: 'start read',
    does: '',
    reads: 'workflows/list workflows/status workflows/watch workflows/result workflows/progress',
    shows: 'workflows/status workflows/watch',
  },
  tasks: { verbs: 'add read', does: 'tasks/add', reads: 'tasks/get tasks/result', shows: '' },
  streams: { verbs: 'read', does: '', reads: 'streams/list streams/read streams/info', shows: 'streams/read' },
  maps: {
    verbs: 'read',
    does: '',
    reads: 'map/list map/get map/mirror map/watch export',
    shows: 'map/list map/get map/watch',
  },
  // `counter` also reads. With `add` it is refused.
  counters: { verbs: 'read', does: 'counter', reads: 'export', shows: '' },
  variables: {
    verbs: 'read',
    does: '',
    reads:
      'variables/list variables/get variables/mirror variables/watch variables/content variables/verdict variables/suggest',
    shows: '',
  },
  documents: {
    verbs: 'read write',
    does: 'documents/edit documents/present',
    reads: 'export documents/watch',
    shows: 'documents/watch',
  },
  // The purpose of a claim is meant for those who want the same paths.
  locks: {
    verbs: 'hold read',
    does: 'lock/acquire claims/acquire',
    reads: 'lock/show lock/list claims',
    shows: 'claims',
  },
  rateLimits: { verbs: 'use read', does: 'limits/acquire', reads: '', shows: '' },
  votes: { verbs: 'vote read', does: 'votes/cast', reads: 'votes/list votes/result', shows: '' },
  auctions: {
    verbs: 'bid read',
    does: 'auction/bid',
    reads: 'auction/show auction/watch auction/result auction/list',
    shows: '',
  },
  barriers: { verbs: 'arrive read', does: 'barriers/arrive', reads: 'barriers/status', shows: '' },
  rounds: { verbs: 'answer read', does: 'rounds/answer rounds/abstain', reads: 'rounds/list rounds/show', shows: '' },
};

const bare = (resource: Resource) => ({ subject: 'eve', [resource]: [{ prefix: '' }] });

/** Some fields raise what a request needs, and some routes need the term `prefix`. */
function variantsOf(input: object): object[] {
  const plain = Object.entries(input).filter(([field]) => !['add', 'requestsPerSecond'].includes(field));
  const narrowed = 'where' in input ? [{ ...input, where: 'prefix=chat/' }] : [];
  return [input, ...(plain.length < Object.keys(input).length ? [Object.fromEntries(plain)] : []), ...narrowed];
}

describe.each(half(Object.entries(transports)))('over %s', async (_, transport) => {
  const mesh = await meshOfUsers();
  const served = await transport(mesh);
  afterAll(async () => {
    await served.stop();
    await mesh.stop();
  });
  const bob = served.as(await mesh.access.grant(grantOf('bob')));
  const things = await giveThings(mesh, 'bob', 'SECRET', async (route, input) => (await bob(route, input)).body);

  it.each(resources)('a bare grant of %s', async (resource) => {
    const eve = served.as(await mesh.access.grant({ ...bare(resource), limits: { requestsPerSecond: 1e6 } }));
    const [does, reads, shows] = [new Set<string>(), new Set<string>(), new Set<string>()];
    for (const [route, operation] of servedRoutes(true)) {
      const inputs =
        operation.access === 'administration' ? [{}] : inputsFor(route, operation, things).flatMap(variantsOf);
      for (const input of inputs) {
        const { status, body } = await eve(
          route,
          /\/(result|arrive)$/.test(route) ? { ...input, timeoutMs: 5 } : input,
        );
        if (status !== 400 && status !== 403) (operation.isReading ? reads : does).add(route);
        if (/SECRET|U0VDUkVU|NFQ1JFV|TRUNSRV/.test(JSON.stringify(body ?? null))) shows.add(route);
      }
    }
    const own = (verb: string) => ({ verb, resource, name: 'any', part: '~eve:any' }) as Need;
    const found = {
      verbs: verbs[resource].filter((verb) => allows(bare(resource), own(verb))).join(' '),
      does: [...does].join(' '),
      reads: [...reads].join(' '),
      shows: [...shows].join(' '),
    };
    expect(found).toEqual(expected[resource]);
  });
});
