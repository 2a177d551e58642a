import { grantConformance } from '../../src/conformance/coordination-locks.ts';
import { forMeshes } from './meshes.ts';

forMeshes(grantConformance);
