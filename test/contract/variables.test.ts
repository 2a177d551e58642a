/** Variables keep the published rules in one process, over simulated entries of several nodes, and over real meshes. */
import { describe, test } from 'vitest';
import { createIdentity } from '../../src/base/identity/identity.ts';
import { realClock } from '../../src/base/runtime/clock.ts';
import { HybridClock } from '../../src/base/runtime/hlc.ts';
import { variablesConformance } from '../../src/conformance/variables.ts';
import { agreedVariablesConformance } from '../../src/conformance/variables-agreed.ts';
import { LocalEntries } from '../../src/protocols/sharing/local-entries.ts';
import { MeshVariables } from '../../src/protocols/variables/mesh-variables.ts';
import { forMeshes } from './meshes.ts';

const rethrow = (error: unknown): never => {
  throw error;
};

describe('over the entries of one process', () => {
  variablesConformance({
    test,
    create: async () => {
      const { id: self } = createIdentity();
      const variables = new MeshVariables({
        entries: new LocalEntries({ self, zone: 'test', nameOf: String, onError: rethrow }),
        hlc: new HybridClock(realClock.wallNow),
        clock: realClock,
        audience: undefined,
        agreements: undefined,
        onError: rethrow,
        onConflict: (_name, error) => rethrow(error),
      });
      return { nodes: [{ variables, id: self }], stop: async () => variables.stop() };
    },
  });
});

forMeshes(variablesConformance, 1);
forMeshes(agreedVariablesConformance, 1);
