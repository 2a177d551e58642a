import { forMeshes } from './meshes.ts';
import { claimsConformance } from './suites/coordination-claims.ts';

forMeshes(claimsConformance);
