import { forMeshes } from './meshes.ts';
import { agentsConformance } from './suites/agents.ts';

forMeshes(agentsConformance);
