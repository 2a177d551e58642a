import { streamsConformance } from '../../src/conformance/streams.ts';
import { forMeshes } from './meshes.ts';

forMeshes(streamsConformance);
