import { forMeshes } from './meshes.ts';
import { workflowsConformance } from './suites/workflows.ts';

forMeshes(workflowsConformance);
