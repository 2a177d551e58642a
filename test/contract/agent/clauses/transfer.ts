import assert from 'node:assert/strict';
import { exportData, importData } from '../../../../src/admin.ts';
import type { Mesh } from '../../../../src/index.ts';
import { dayMs } from '../member.ts';
import { type Clauses, eventually } from '../scene.ts';

export const transfer: Clauses = {
  async 'An import rewinds or undeletes an exported agent, between two of its actions'(scene) {
    const { stage, name, ada, bo, interlude } = scene;
    const ask = <T>(operation: (mesh: Mesh) => Promise<T>): Promise<T> =>
      stage.askKeeper?.(ada.id, operation) ?? stage.ask(operation);
    let lines: object[] = [];
    const exportAda = async (): Promise<number> => {
      const all = await ask((mesh) => Array.fromAsync(exportData(mesh, { only: ['agents'], prefix: ada.id })));
      lines = all.filter(({ type }) => type === 'agent');
      return lines.length;
    };
    const importAda = (force: boolean) => async (): Promise<string[]> => {
      const { problems } = await ask((mesh) => importData(mesh, lines, { force, waitMs: 0 }));
      return problems.map(({ reason, message }) => (reason === 'refused' ? message : reason));
    };
    const exported = { total: 1, added: [1], alarms: ['remind'] };

    await ada.act(['add', 1], ['join', name], ['alarm', 'remind', { delayMs: 300 * dayMs }, []]);
    await eventually(stage, exportAda, 1);
    const open = await ada.start(['add', 2], ['join', ''], ['disarm', 'remind'], ['wait']);
    await open.waitsFor('event');
    await interlude(ada);
    await eventually(stage, importAda(true), ['busy']);
    await open.go();
    await open.ends('done');
    await eventually(stage, importAda(false), ['changed']);
    await eventually(stage, importAda(true), []);
    assert.deepEqual(await ada.read(), exported);

    await ada.delete();
    await eventually(stage, importAda(false), []);
    await eventually(stage, () => bo.act(['find', name]), [[ada.id]]);
    assert.deepEqual(await ada.read(), exported);
    await ada.delete();
  },
};
