import * as v from 'valibot';
import { describe, expect, it, vi } from 'vitest';
import { isQuorateError, type QuorateError } from '../../src/base/errors.ts';
import { createIdentity } from '../../src/base/identity/identity.ts';
import { createMesh } from '../../src/control/create-mesh.ts';
import type { MeshOptions } from '../../src/node/options.ts';
import { resolveOptions } from '../../src/node/resolve-options.ts';

function problems(options: unknown): Record<string, string> {
  try {
    resolveOptions(options as MeshOptions);
  } catch (error) {
    if (isQuorateError(error, 'INVALID_OPTIONS'))
      return (error as QuorateError).data['fields'] as Record<string, string>;
    throw error;
  }
  return {};
}

describe('options', () => {
  it('fills in every default', () => {
    const resolved = resolveOptions({});
    expect(resolved).toMatchObject({
      mode: 'local',
      mesh: 'default',
      name: undefined,
      zone: 'default',
      listen: ['/ip4/127.0.0.1/tcp/0'],
      bootstrap: [],
      calls: { timeoutMs: 60_000, retryBudget: 0.1, concurrency: 64, mailboxSize: 1_024 },
      membership: { liars: 1 },
    });
    // The default size of a message depends on the release of the peer.
    const open = Object.entries(resolved.calls).filter(([, value]) => value === undefined);
    expect(open.map(([name]) => name)).toEqual(['maxMessageBytes']);
  });

  it('names every wrong field in one error', async () => {
    const options: unknown = {
      mode: 'clustered',
      mesh: 'not a label',
      name: 'n'.repeat(65),
      bootstrap: ['10.0.0.1', '/ip4/10.0.0.1/tcp/4700', '/ip4/999.0.0.1/tcp/4700', '10.0.0.1:4700', 'a:70000'],
      listen: ['/ip4/0.0.0.0/tcp/4701/ws', '/ip4/0.0.0.0/tcp/443/tls/ws'],
      networkKey: 'abc',
      allow: ['somebody'],
      calls: { timeoutMs: Number.POSITIVE_INFINITY, retries: 3 },
      metadata: {},
      logger: { warn: 1 },
      bootsrap: [],
    };
    const wrong = await createMesh(options as MeshOptions).catch((error) => error.data.fields);
    expect(Object.keys(wrong).sort()).toEqual(
      [
        'allow.0',
        'bootsrap',
        'bootstrap.0',
        'bootstrap.2',
        'bootstrap.4',
        'calls.retries',
        'calls.timeoutMs',
        'listen',
        'logger',
        'mesh',
        'metadata',
        'mode',
        'name',
        'networkKey',
      ].sort(),
    );
    expect(wrong['bootsrap']).toBe("is not an option of createMesh (Did you mean 'bootstrap'?)");
  });

  it.each(['listen', 'announce', 'bootstrap'])('refuses an address in %s that only begins like one', async (name) => {
    await expect(
      createMesh({ mode: 'cluster', discover: false, [name]: ['/ip4/127.0.0.1/tpc/1'] }),
    ).rejects.toMatchObject({
      code: 'INVALID_OPTIONS',
      data: { fields: { [`${name}.0`]: expect.stringContaining('or a multiaddr') } },
    });
  });

  it.each(['listen', 'announce', 'bootstrap'] as const)('takes host and port in %s', (name) => {
    const given = ['10.0.0.1:4700', '[::1]:4700', 'ws://node.example:81'];
    expect(resolveOptions({ mode: 'cluster', [name]: given })[name]).toEqual([
      '/ip4/10.0.0.1/tcp/4700',
      '/ip6/::1/tcp/4700',
      '/dns4/node.example/tcp/81/ws',
    ]);
  });

  it('names the option that was meant, in groups too', () => {
    const wrong = problems({ data_dir: './node', calls: { timeout: 5 }, coordination: { validator: [] }, colour: 1 });
    expect(wrong['data_dir']).toContain("Did you mean 'dataDir'?");
    expect(wrong['calls.timeout']).toContain("Did you mean 'timeoutMs'?");
    expect(wrong['coordination.validator']).toContain("Did you mean 'validators'?");
    expect(wrong['colour']).not.toContain('Did you mean');
  });

  it('refuses what only a cluster uses, unless it is one', () => {
    const bootstrap = ['/ip4/10.0.0.1/tcp/4700'];
    const wrong = problems({ bootstrap, coordination: { f: 1, timeoutMs: 100 }, registry: { maxNodes: 5 } });
    expect(Object.keys(wrong).sort()).toEqual(['bootstrap', 'coordination.f', 'registry.maxNodes']);
    expect(wrong['bootstrap']).toContain("mode: 'cluster'");
    expect(problems({ mode: 'local', dataDir: './node' })).toHaveProperty('dataDir');
    expect(problems({ mode: 'cluster', bootstrap })).toEqual({});
    expect(problems({ bootstrap: undefined })).toEqual({});
  });

  it('refuses an empty allow-list, which would refuse everybody', () => {
    expect(problems({ mode: 'cluster', allow: [] })).toHaveProperty('allow');
    expect(problems({ mode: 'cluster', allow: [createIdentity().id] })).toEqual({});
  });

  it('leaves room for the measured capacities, because other nodes would reject a longer entry', () => {
    const capacity = (count: number) => Object.fromEntries(Array.from({ length: count }, (_, n) => [`gpu${n}`, 1]));
    expect(Object.keys(problems({ capacity: capacity(31), measureCapacity: true }))).toEqual(['capacity']);
    expect(problems({ capacity: { ...capacity(30), cpu: 1 }, measureCapacity: true })).toEqual({});
    expect(problems({ capacity: capacity(32) })).toEqual({});
  });

  it('a logger that throws stops nothing, and is told of', () => {
    const written: string[] = [];
    const write = vi.spyOn(process.stderr, 'write').mockImplementation((text) => written.push(String(text)) > 0);
    const broken = (): never => {
      throw new Error('disk full');
    };
    const { logger } = resolveOptions({ logger: { debug: broken, info: broken, warn: broken, error: broken } });
    logger.warn('a peer is gone', { error: new Error('why') });
    resolveOptions({}).logger.warn('a write failed', { error: new Error('why') });
    write.mockRestore();
    expect(written[0]).toMatch(/disk full.*a peer is gone/);
    expect(written[1]).toContain('"error":"why"');
  });

  it('a logger whose promise rejects is told of as well', async () => {
    const written = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
    const broken = async (): Promise<never> => {
      throw new Error('disk full');
    };
    resolveOptions({ logger: { debug: broken, info: broken, warn: broken, error: broken } }).logger.warn('gone');
    await expect.poll(() => written.mock.calls).toEqual([[expect.stringMatching(/disk full.*gone/)]]);
    written.mockRestore();
  });

  it('takes any Standard Schema and any logger with the four methods', () => {
    expect(problems({ metadata: v.object({ model: v.string() }), logger: console })).toEqual({});
  });

  it('says that options must be an object', () => {
    expect(problems('cluster')).toHaveProperty('(options)');
    expect(problems(null)).toHaveProperty('(options)');
  });
});
