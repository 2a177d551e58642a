/** Three honest nodes for the tests of a file, and a new attacker for each test, after which the nodes must be well. */
import { afterAll, afterEach, beforeAll, beforeEach } from 'vitest';
import type { NodeId } from '../../src/base/identity/node-id.ts';
import { Attacker } from './attacker.ts';
import { HonestMesh } from './honest-mesh.ts';

export interface Siege {
  readonly honest: HonestMesh;
  readonly attacker: Attacker;
  /** The first of the honest nodes. */
  readonly victim: NodeId;
}

/** To be called once, outside of the tests, which read what it returns. */
export function besiege(mesh: string): Siege {
  let honest: HonestMesh;
  let attacker: Attacker;
  beforeAll(async () => {
    honest = await HonestMesh.start(mesh);
  });
  beforeEach(async () => {
    attacker = await Attacker.start({ mesh });
    await attacker.join(...honest.addresses);
  });
  afterEach(async () => {
    await attacker.stop();
    await honest.isWell();
    honest.nobodyWasCondemned();
  });
  afterAll(() => honest.stop());
  return {
    get honest() {
      return honest;
    },
    get attacker() {
      return attacker;
    },
    get victim() {
      return honest.node(0).id;
    },
  };
}
