import { schedulesConformance } from '../../src/conformance/schedules.ts';
import { forMeshes } from './meshes.ts';

forMeshes(schedulesConformance);
