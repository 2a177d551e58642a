import { forMeshes } from './meshes.ts';
import { streamsConformance } from './suites/streams.ts';

forMeshes(streamsConformance);
