import { forMeshes } from './meshes.ts';
import { grantConformance } from './suites/coordination-locks.ts';

forMeshes(grantConformance);
