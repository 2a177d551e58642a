import { describe, expect, it } from 'vitest';
import { type Mesh, majority } from '../../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';
import { bank, stateOf } from './bank.ts';

async function until(mesh: SimulatedMesh, isSo: () => boolean | Promise<boolean>): Promise<void> {
  for (let waited = 0; !(await isSo()); waited += 50) {
    if (waited > 600_000) throw new Error(`Not so after ten minutes: ${isSo}`);
    await mesh.advance(50);
  }
}

/** Every node can run reviewers, and one has a lawyer. */
async function office(): Promise<SimulatedMesh> {
  const mesh = (await simulateMesh({ nodes: 4, seed: 1 })) as SimulatedMesh;
  for (const node of mesh.nodes) {
    node.agents.define('reviewer', ({ id }) => ({
      ask: (text: string) => (id.endsWith('-3') ? 'no' : `${text}: fine`),
    }));
  }
  const [, b] = mesh.nodes as [Mesh, Mesh];
  await b.registry.register('judy', () => 'it depends', { capabilities: ['law'] });
  await mesh.advance(1_000);
  return mesh;
}

describe('a team', () => {
  it('is found and started, answers as one from every node, and ends with what it started', async () => {
    await using mesh = await office();
    const [a, , c] = mesh.nodes as [Mesh, Mesh, Mesh];
    const team = await a.agents.team<string>('contracts', {
      roles: { reviewer: { kind: 'reviewer', count: 3 }, lawyer: { find: { capabilities: 'law' } } },
      answer: (answers) => majority(answers, { quorum: 2 }),
    });
    expect(await team.members()).toEqual({
      reviewer: ['contracts/reviewer-1', 'contracts/reviewer-2', 'contracts/reviewer-3'],
      lawyer: ['judy'],
    });
    expect(await team.ask('rent')).toMatchObject({ value: 'rent: fine' });
    await until(mesh, () => c.registry.lookup(team.id) !== undefined);
    expect(await c.call(team.id, 'lease', { method: 'ask' })).toMatchObject({ value: 'lease: fine' });
    const said: unknown[] = [];
    for await (const answer of await team.askAll('rent', { role: 'lawyer' })) said.push(answer.ok && answer.value);
    expect(said).toEqual(['it depends']);
    await team[Symbol.asyncDispose]();
    await until(mesh, () => mesh.nodes.every((node) => node.registry.count() === 1));
  });

  it('replaces those that it loses, and ends when its node is killed', async () => {
    await using mesh = await office();
    const [a, b, c, d] = mesh.nodes as [Mesh, Mesh, Mesh, Mesh];
    await c.registry.register('jack', () => 'ask judy', { capabilities: ['law'] });
    await mesh.advance(1_000);
    const roles = { reviewer: { kind: 'reviewer', count: 3 }, lawyer: { find: { capabilities: 'law' } } };
    const team = await a.agents.team<string>('contracts', { roles });
    const [lawyer] = (await team.members())['lawyer'] as [string];
    const lost = lawyer === 'judy' ? b : c;
    mesh.crash(lost);
    await until(mesh, () => a.registry.lookup(lawyer) === undefined && a.registry.count({ kind: 'reviewer' }) === 3);
    const now = await team.members();
    expect(now['reviewer']).toHaveLength(3);
    expect(now['lawyer']).toEqual([lawyer === 'judy' ? 'jack' : 'judy']);
    mesh.crash(a);
    await until(mesh, () => d.registry.count({ kind: 'reviewer' }) === 0 && d.registry.lookup(team.id) === undefined);
  });

  it('gives an agent one role, and starts another for a found one that it loses', async () => {
    await using mesh = await office();
    const [a, b] = mesh.nodes as [Mesh, Mesh];
    const lawyer = { find: { capabilities: 'law' }, kind: 'reviewer' };
    const team = await a.agents.team<string>('contracts', { roles: { first: lawyer, second: lawyer } });
    expect(await team.members()).toEqual({ first: ['judy'], second: ['contracts/second-1'] });
    mesh.crash(b);
    await until(mesh, () => a.registry.lookup('judy') === undefined);
    expect(await team.members()).toEqual({ first: ['contracts/first-1'], second: ['contracts/second-1'] });
  });

  it('leaves its name to others when its node is lost, at whatever moment', async () => {
    await using mesh = await office();
    const [a, b] = mesh.nodes as [Mesh, Mesh];
    const roles = { reviewer: { kind: 'reviewer' } };
    await a.agents.team('contracts', { roles });
    mesh.crash(a); // Before the others have heard more of the team than that it starts.
    const next = () => b.agents.team('contracts', { roles }).catch(() => undefined);
    await until(mesh, async () => (await next()) !== undefined);
  });

  it('advises to wait while a node that hangs still has its name', async () => {
    await using mesh = await office();
    const [a, b] = mesh.nodes as [Mesh, Mesh];
    const roles = { reviewer: { kind: 'reviewer' } };
    const { id } = await a.agents.team('contracts', { roles });
    await until(mesh, () => b.registry.lookup(id) !== undefined);
    const seen = () =>
      b.agents.list().find((agent) => agent.id === id && agent.state !== 'ended' && agent.state !== 'failed');
    mesh.pause(a);
    await expect(b.agents.team('contracts', { roles })).rejects.toThrow('try again');
    await until(mesh, () => seen() === undefined);
    const made = b.agents.team('contracts', { roles });
    await until(mesh, () => seen()?.error !== undefined);
    expect(seen()?.error).toContain('starts by itself');
    await made;
  });

  it('can be disposed of after its node has stopped', async () => {
    await using mesh = await office();
    const [a, b] = mesh.nodes as [Mesh, Mesh];
    await b.agents.start('reviewer', { id: 'rita' });
    const team = await a.agents.team('contracts', { roles: { reviewer: { kind: 'reviewer' } } });
    await a.stop();
    await expect(team[Symbol.asyncDispose]()).resolves.toBeUndefined();
  });

  it('says in plain words that it waits for the validators', async () => {
    await using mesh = await office();
    const [a] = mesh.nodes as [Mesh];
    mesh.partition([a]);
    const made = a.agents.team('contracts', { roles: { reviewer: { kind: 'reviewer' } } });
    await expect(made).rejects.toThrow('was not ready within 2 min: Too few validators');
  });

  it('says which role it cannot fill', async () => {
    await using mesh = await office();
    const [a] = mesh.nodes as [Mesh];
    const roles = { lawyer: { find: { capabilities: 'law' }, count: 2 } };
    await expect(a.agents.team('contracts', { roles })).rejects.toMatchObject({
      code: 'AGENT_FAILED',
      message: expect.stringContaining("has 1 of 2 agents for the role 'lawyer'"),
    });
    await expect(a.agents.team('contracts', { roles: { lawyer: {} } })).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
    });
  });
});

it('one mesh has one team of a name, and a second one harms it not', async () => {
  await using mesh = await bank(3);
  const [a, b] = mesh.nodes as [Mesh, Mesh];
  const roles = { clerk: { kind: 'account' } };
  const team = await a.agents.team('t', { roles });
  await expect(b.agents.team('t', { roles })).rejects.toMatchObject({ code: 'ALREADY_EXISTS' });
  await mesh.advance(5_000);
  expect(await team.members()).toEqual({ clerk: ['t/clerk-1'] });
  expect(stateOf(a, 'team/t')?.state).toBe('running');
});
