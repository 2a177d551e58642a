import { expect, it, vi } from 'vitest';
import { doctor } from '../../../src/control/operations/doctor.ts';
import { createMesh } from '../../../src/index.ts';

it('doctor says that a node stops, also if that begins during its checks', async () => {
  const mesh = await createMesh();
  vi.spyOn(mesh.infrastructure, 'limits').mockImplementation(() => mesh.stop().then(() => []));
  const context = { facts: { options: {} }, signal: new AbortController().signal };
  expect(await doctor.run(mesh, {}, context as never)).toMatchObject([{ check: 'stopping', level: 'fail' }]);
});
