/** `--node`: which of the nodes of this machine is asked. */
import { createServer } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { type ControlServer, serveControl } from '../../../src/admin.ts';
import { controlDirectory } from '../../../src/control/directory.ts';
import { chooseNode } from '../../../src/control/shell/running-node.ts';
import { createMesh, type Mesh } from '../../../src/index.ts';
import { type RuntimeFolder, runtimeFolder } from '../../cli/runtime-folder.ts';

let runtime: RuntimeFolder;
let meshes: Mesh[];
let servers: ControlServer[];

beforeAll(async () => {
  runtime = runtimeFolder('quorate-choice-');
  const all = [
    { mesh: 'lab', name: 'ada' },
    { mesh: 'lab', name: 'bob' },
    { mesh: 'prod', name: 'bob' },
  ];
  meshes = await Promise.all(all.map((options) => createMesh(options)));
  servers = await Promise.all(meshes.map((mesh) => serveControl(mesh)));
});
afterAll(async () => {
  await Promise.all(servers.map((server) => server.stop()));
  await Promise.all(meshes.map((mesh) => mesh.stop()));
  runtime.remove();
});

async function chosen(wanted: string): Promise<string> {
  const { client } = await chooseNode(wanted);
  client.close();
  return client.greeting.node;
}

describe('the node to ask', () => {
  it('is found by its name, by its id, and by its mesh', async () => {
    const [ada = '', , prod = ''] = meshes.map(({ id }): string => id);
    expect(await chosen('ada')).toBe(ada);
    expect(await chosen(ada.slice(-8))).toBe(ada);
    expect(await chosen(`bob…${prod.slice(-8)}`)).toBe(prod);
    expect(await chosen('prod')).toBe(prod);
  });

  it('has to be said when several have that name, or nobody has', async () => {
    const end = meshes[1]?.id.slice(-8);
    await expect(chosen('bob')).rejects.toThrow(
      expect.objectContaining({ message: expect.stringContaining(`--node bob…${end} `) }),
    );
    await expect(chosen('eve')).rejects.toThrow(
      expect.objectContaining({ message: expect.stringContaining('--node ada ') }),
    );
  });

  it('is refused if it is too old for this command', async () => {
    await using old = await createMesh({ mesh: 'old', name: 'cleo' });
    const status = { ...old.status(), version: '0.5.0' };
    vi.spyOn(old, 'status').mockReturnValue(status);
    await using _ = await serveControl(old);
    await expect(chosen('cleo')).rejects.toMatchObject({
      code: 'WRONG_VERSION',
      message: expect.stringMatching(/cleo .* runs quorate 0.5.0, .* needs a node of 0.6.0 or later.* Upgrade/),
    });
  });

  it('comes with a note on those that do not answer', async () => {
    const path = join(controlDirectory(), '1234-stopped.sock');
    const stopped = createServer(() => undefined);
    await new Promise<void>((resolve) => stopped.listen(path, resolve));
    try {
      const { client, note } = await chooseNode('lab');
      client.close();
      expect(note).toContain("2 nodes of mesh 'lab' run here");
      expect(note).toContain(path);
    } finally {
      stopped.close();
    }
  });
});
