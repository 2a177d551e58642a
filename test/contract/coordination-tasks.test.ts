import { forMeshes } from './meshes.ts';
import { tasksConformance } from './suites/coordination-tasks.ts';

forMeshes(tasksConformance);
