import { forMeshes } from './meshes.ts';
import { schedulesConformance } from './suites/schedules.ts';

forMeshes(schedulesConformance);
